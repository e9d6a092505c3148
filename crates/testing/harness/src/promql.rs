//! Extracts the metric names from a PromQL expression. Instead of parsing, it removes everything that is not
//! a metric name.

use std::collections::BTreeSet;

/// Words that are neither metrics nor functions.
const KEYWORDS: [&str; 8] = ["and", "or", "unless", "bool", "offset", "inf", "nan", "atan2"];
/// Keywords that are followed by a label list.
const LABEL_LIST_KEYWORDS: [&str; 6] = ["by", "without", "on", "ignoring", "group_left", "group_right"];

/// The metrics that `expression` reads.
pub fn metrics(expression: &str) -> BTreeSet<String> {
    let stripped = without_labels(&without_quoted(expression));
    let mut names = BTreeSet::new();
    let mut rest = stripped.as_str();
    while let Some(start) = rest.find(is_word) {
        let word_and_rest = &rest[start..];
        let end = word_and_rest.find(|character| !is_word(character)).unwrap_or(word_and_rest.len());
        let (word, after) = word_and_rest.split_at(end);
        rest = after;
        let is_function = after.trim_start().starts_with('(');
        let is_name = word.starts_with(|first: char| first.is_ascii_alphabetic() || first == '_');
        if is_name && !is_function && !KEYWORDS.contains(&word.to_ascii_lowercase().as_str()) {
            names.insert(word.to_owned());
        }
    }
    names
}

fn is_word(character: char) -> bool {
    character.is_ascii_alphanumeric() || character == '_' || character == ':'
}

/// Removes strings, label matchers and ranges.
fn without_quoted(expression: &str) -> String {
    let mut stripped = String::new();
    let (mut quote, mut depth, mut escaped) = (None, 0_u32, false);
    for character in expression.chars() {
        match quote {
            Some(open) => {
                if character == open && !escaped {
                    quote = None;
                }
                escaped = character == '\\' && !escaped;
            }
            None => match character {
                '"' | '\'' | '`' => quote = Some(character),
                '{' | '[' => depth += 1,
                '}' | ']' => depth -= 1,
                character if depth == 0 => stripped.push(character),
                _ => {}
            },
        }
    }
    stripped
}

/// Removes `by (…)` and similar clauses.
fn without_labels(expression: &str) -> String {
    let mut stripped = String::new();
    let mut rest = expression;
    while let Some(start) = rest.find(is_word) {
        let (before, from_word) = rest.split_at(start);
        stripped.push_str(before);
        let end = from_word.find(|character| !is_word(character)).unwrap_or(from_word.len());
        let (word, after) = from_word.split_at(end);
        rest = after;
        if !LABEL_LIST_KEYWORDS.contains(&word) {
            stripped.push_str(word);
            continue;
        }
        if let Some(labels) = after.trim_start().strip_prefix('(') {
            // The label list is optional. If present, it ends at the first closing parenthesis.
            rest = labels.split_once(')').map_or("", |(_, rest)| rest);
        }
    }
    stripped.push_str(rest);
    stripped
}

#[test]
fn only_metric_names_are_extracted() {
    let names = |expression| metrics(expression).into_iter().collect::<Vec<_>>();
    assert_eq!(
        names("rate(a_total{job=~\"$job\", x=\"b\\\"}c\"}[5m]) > 0.5 or b:c:sum offset 5m"),
        ["a_total", "b:c:sum"]
    );
    assert_eq!(names("sum without (state) (a) != on (job) group_left count by (job, x) (b)"), ["a", "b"]);
    assert_eq!(names("a and on (job) b unless c == bool 1e3 or vector(0)"), ["a", "b", "c"]);
}
