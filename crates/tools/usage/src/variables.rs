//! Replaces the variables of a Grafana query according to their positions, so that it can be parsed.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use regex::Regex;

use crate::selector::VARIABLE;

/// The most queries that the options of variables may give. Beyond that, they count as unknown.
const MAX_EXPANSIONS: usize = 256;
/// The most rounds of replacement. An option can refer to a variable, even to its own.
const MAX_ROUNDS: usize = 16;
/// Grafana makes these ranges at least four scrape intervals long.
const LONG_RANGES: [&str; 2] = ["__rate_interval", "__range"];
/// The variables of a data link that hold the clicked data. Grafana's other variables with `__` are numbers.
const LINK_VARIABLES: [&str; 4] = ["__data", "__field", "__series", "__value"];

/// `${name:format}`, `[[name:format]]` or `$name`.
static REFERENCE: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"\$\{(\w+)[^}]*\}|\[\[(\w+)(?::\w+)?\]\]|\$(\w+)"));
/// `${name}` or `$NAME`. Other text after a dollar sign is common in label values, as in `Outer$Inner`.
static PLACEHOLDER: LazyLock<Regex> = LazyLock::new(|| pattern(r"\$\{\w[^}]*\}|\$_*[A-Z][A-Z0-9_]*\b"));
/// The start of a variable that has a format.
static FORMATTED_REFERENCE: LazyLock<Regex> = LazyLock::new(|| pattern(r"\$\{[^}]*:|\[\[\w+:"));
/// A string or a comment.
pub(crate) static OPAQUE: LazyLock<Regex> =
    LazyLock::new(|| pattern(r#"(?s)"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|`[^`]*`|#[^\n]*"#));
/// The text before the value of a matcher on the metric name.
static NAME_MATCHER: LazyLock<Regex> = LazyLock::new(|| pattern(r#"__name__"?\s*=~?\s*$"#));
/// The text before a number.
static NUMBER: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"(?i)(@|(topk|bottomk|quantile|quantile_over_time|vector)\s*\()\s*(0?\.)?$"));

/// Compiles a constant pattern.
#[expect(clippy::unwrap_used, reason = "the tests use every pattern")]
pub(crate) fn pattern(text: &str) -> Regex {
    Regex::new(text).unwrap()
}

/// The options of the variables that have a fixed list, by name.
#[derive(Default)]
pub(crate) struct Variables(pub(crate) BTreeMap<String, Vec<String>>);

/// Where a variable stands.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Position {
    LabelValue,
    Range,
    Offset,
    Number,
    Other,
}

/// One use of a variable.
struct Reference<'a> {
    name: &'a str,
    span: std::ops::Range<usize>,
    position: Position,
}

impl Variables {
    /// Returns one query for each combination of the options that affect more than a value.
    pub(crate) fn expand(&self, query: &str) -> Vec<String> {
        let mut queries = vec![query.to_owned()];

        for _ in 0..MAX_ROUNDS {
            let next: Vec<String> = queries.iter().flat_map(|query| self.expand_first(query)).collect();
            let bytes: usize = next.iter().map(String::len).sum();
            if next == queries || next.len() > MAX_EXPANSIONS || bytes > MAX_EXPANSIONS << 12 {
                break;
            }
            queries = next;
        }
        queries.iter().map(|query| insert_placeholders(query)).collect()
    }

    fn expand_first(&self, query: &str) -> Vec<String> {
        let mut references = references(query);
        references.retain(|reference| reference.position == Position::Other);
        let Some((name, options)) =
            references.iter().find_map(|reference| self.0.get_key_value(reference.name))
        else {
            return vec![query.to_owned()];
        };

        let with_option = |option: &String| {
            let mut expanded = query.to_owned();
            for reference in references.iter().rev().filter(|reference| reference.name == name) {
                // A number in a name may be the default of a text box, and a format can select other text.
                let is_suffix =
                    query[..reference.span.start].ends_with(|char: char| char.is_alphabetic() || char == '_');
                let is_unknown = is_suffix && option.parse::<f64>().is_ok()
                    || query[reference.span.clone()].contains(":text");
                expanded.replace_range(reference.span.clone(), if is_unknown { VARIABLE } else { option });
            }
            expanded
        };
        options.iter().map(with_option).collect()
    }
}

/// Returns the name of the first variable in a text.
pub(crate) fn first_name(text: &str) -> Option<&str> {
    references(text).first().map(|reference| reference.name)
}

/// Whether a text has a variable with a format, such as `${name:doublequote}`.
pub(crate) fn has_format(text: &str) -> bool {
    FORMATTED_REFERENCE.is_match(text)
}

/// Replaces each variable with [`VARIABLE`].
pub(crate) fn as_wildcards(text: &str) -> String {
    REFERENCE.replace_all(text, VARIABLE).into_owned()
}

/// Replaces each placeholder, such as those for `envsubst` in a rule file, with [`VARIABLE`].
pub(crate) fn placeholders_as_wildcards(text: &str) -> String {
    PLACEHOLDER.replace_all(text, VARIABLE).into_owned()
}

fn references(query: &str) -> Vec<Reference<'_>> {
    let opaque: Vec<_> = OPAQUE.find_iter(query).map(|found| found.range()).collect();

    let position_of = |name: &str, start: usize| {
        let before = query[..start].trim_end();
        let before_duration =
            before.trim_end_matches(|char: char| char.is_alphanumeric() || " :$_{}".contains(char));

        match opaque.iter().find(|span| span.contains(&start)) {
            Some(string) if NAME_MATCHER.is_match(&query[..string.start]) => Position::Other,
            Some(_) => Position::LabelValue,
            None if before_duration.ends_with('[') => Position::Range,
            None if before.trim_end_matches(['-', ' ']).ends_with(" offset") => Position::Offset,
            None if NUMBER.is_match(before) => Position::Number,
            None if name.starts_with("__") && !LINK_VARIABLES.contains(&name) => Position::Number,
            None => Position::Other,
        }
    };

    let reference = |captures: regex::Captures<'_>| {
        let span = captures.get(0)?.range();
        let name = &query[captures.iter().flatten().nth(1)?.range()];
        Some(Reference { name, position: position_of(name, span.start), span })
    };
    REFERENCE.captures_iter(query).filter_map(reference).collect()
}

fn insert_placeholders(query: &str) -> String {
    let mut result = query.to_owned();

    for Reference { name, span, position } in references(query).into_iter().rev() {
        let has_unit = query[span.end..].starts_with(char::is_alphabetic);
        let placeholder = match position {
            Position::LabelValue | Position::Other => VARIABLE,
            Position::Number => "1",
            Position::Range | Position::Offset if has_unit => "1",
            Position::Range if LONG_RANGES.contains(&name) => "1y",
            Position::Range | Position::Offset => "1ms",
        };
        result.replace_range(span, placeholder);
    }
    result
}
