//! The selector of `stage.match`: a LogQL stream selector with line filters, such as `{app="a",
//! level=~"warn|error"} |= "text" !~ "expression"`.

use ::regex::Regex;
use component::ClassifiedError;
use memchr::memmem::Finder;
use model::{MatchOperator, re2};
use syntax::Mistake;

use super::regex::compile;
use super::row::Row;

/// A parsed selector.
pub(super) struct Selector {
    labels: Vec<(String, Matcher)>,
    line_filters: Vec<Matcher>,
}

struct Matcher {
    kind: MatchKind,
    /// Whether the test is negated.
    is_negated: bool,
}

enum MatchKind {
    Equals(String),
    Contains(Box<Finder<'static>>),
    Matches(Regex),
}

impl Matcher {
    fn matches(&self, text: &str) -> bool {
        let is_match = match &self.kind {
            MatchKind::Equals(expected) => expected == text,
            MatchKind::Contains(part) => part.find(text.as_bytes()).is_some(),
            MatchKind::Matches(regex) => regex.is_match(text),
        };
        is_match != self.is_negated
    }
}

impl Selector {
    pub fn parse(text: &str) -> Result<Self, ClassifiedError> {
        let syntax_error = |rest: &str, expected: &str| {
            format!("selector {text:?}: expected {expected} at position {}", text.len() - rest.len() + 1)
        };
        let mut rest = skip_space(text);
        let Some(after_brace) = rest.strip_prefix('{') else {
            return Err(Mistake::SelectorWithoutBraces.error(syntax_error(rest, "{")));
        };
        rest = skip_space(after_brace);

        let mut labels = Vec::new();
        loop {
            let end = rest.find(|char: char| !(char.is_ascii_alphanumeric() || "_:.".contains(char)));
            let (name, after) = rest.split_at(end.unwrap_or(rest.len()));
            if name.is_empty() {
                return Err(syntax_error(rest, "a label name").into());
            }
            let after = skip_space(after);
            let (operator, after_operator) =
                MatchOperator::split(after).ok_or_else(|| syntax_error(after, "=, !=, =~ or !~"))?;
            let value = skip_space(after_operator);
            let (value, after) =
                parse_quoted(value, operator).ok_or_else(|| syntax_error(value, "a quoted string"))?;
            let kind = if operator.is_regex() {
                let regex = re2::translate_anchored(&value).and_then(|translation| translation.compile());
                MatchKind::Matches(regex.map_err(|error| format!("selector {text:?}: {error}"))?)
            } else {
                MatchKind::Equals(value)
            };
            labels.push((name.to_owned(), Matcher { kind, is_negated: operator.is_negated() }));
            rest = skip_space(after);
            if let Some(after) = rest.strip_prefix('}') {
                rest = skip_space(after);
                break;
            }
            rest = skip_space(rest.strip_prefix(',').ok_or_else(|| syntax_error(rest, ", or }"))?);
        }
        let mut line_filters = Vec::new();
        while !rest.is_empty() {
            let (operator, after_operator) =
                split_filter_operator(rest).ok_or_else(|| syntax_error(rest, "|=, |~, !=, !~ or the end"))?;
            let value = skip_space(after_operator);
            let (value, after) =
                parse_quoted(value, operator).ok_or_else(|| syntax_error(value, "a quoted string"))?;
            let kind = if operator.is_regex() {
                MatchKind::Matches(compile(&value).map_err(|error| format!("selector {text:?}: {error}"))?)
            } else {
                MatchKind::Contains(Box::new(Finder::new(&value).into_owned()))
            };
            line_filters.push(Matcher { kind, is_negated: operator.is_negated() });
            rest = skip_space(after);
        }
        Ok(Self { labels, line_filters })
    }

    pub fn selects(&self, row: &Row<'_>) -> bool {
        self.labels.iter().all(|(name, matcher)| matcher.matches(&row.labels.get(name).unwrap_or_default()))
            && self.line_filters.iter().all(|matcher| matcher.matches(&row.line))
    }
}

/// Like [`MatchOperator::split`], for a line filter. Its equality operators test for a substring.
fn split_filter_operator(text: &str) -> Option<(MatchOperator, &str)> {
    let (symbol, rest) = text.split_at_checked(2)?;

    let operator = match symbol {
        "|=" => MatchOperator::Equal,
        "!=" => MatchOperator::NotEqual,
        "|~" => MatchOperator::Regex,
        "!~" => MatchOperator::NotRegex,
        _ => return None,
    };
    Some((operator, rest))
}

/// Skips whitespace and comments, which have Go's syntax.
fn skip_space(text: &str) -> &str {
    let mut rest = text.trim_start();
    loop {
        let after = if let Some(comment) = rest.strip_prefix("//") {
            comment.split_once('\n').unwrap_or_default().1
        } else if let Some((_, after)) = rest.strip_prefix("/*").and_then(|comment| comment.split_once("*/"))
        {
            after
        } else {
            return rest;
        };
        rest = after.trim_start();
    }
}

/// Parses the operand of `operator`, in double quotes or backquotes, and returns it with the remaining input.
fn parse_quoted(text: &str, operator: MatchOperator) -> Option<(String, &str)> {
    if text.starts_with('\'') {
        return None;
    }

    let (literal, rest) = go_compat::string::split_literal(text)?;
    let bytes = if literal.starts_with('"') && operator.is_regex() {
        syntax::string_value(&preserve_regex_escapes(literal))
    } else {
        syntax::string_value(literal)
    };
    Some((String::from_utf8_lossy(&bytes).into_owned(), rest))
}

/// Doubles each backslash that does not start a string escape. Otherwise, `"\d"` would match the letter `d`.
fn preserve_regex_escapes(literal: &str) -> String {
    let mut output = String::with_capacity(literal.len());
    let mut escaped = false;
    for char in literal.chars() {
        if escaped && !"abfnrtvxuU01234567\\\"".contains(char) {
            output.push('\\');
        }
        output.push(char);
        escaped = char == '\\' && !escaped;
    }
    output
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::{Labels, Receipt};
    use proptest::prelude::*;

    #[test]
    fn lines_are_selected_as_in_logql() {
        let labels: Labels = [("app", "a"), ("level", "warning")].into_iter().collect();
        let receipt = Receipt::default();
        let row = Row::new(0, "a \"quoted\" line", &labels, &[], &receipt);
        let selects = |text: &str| Selector::parse(text).unwrap().selects(&row);
        for text in [
            r#"{app="a"}"#,
            r#" { app = "a" , level =~ "warn.*" , none = "" } |= "quoted" |~ "l.ne$" != "x" !~ "^l" "#,
            r#"{app!="b",level!~"warn"} |= `"quoted"`"#,
            r#"{app="a"} |= "\"quoted\"""#,
            r#"{level=~"\w+"} |~ "^a\s\"\\w+\"\x20" !~ "\d""#,
        ] {
            assert!(selects(text), "{text}");
        }
        for text in [r#"{app="b"}"#, r#"{level=~"warn"}"#, r#"{app="a"} |= "x""#, r#"{none!=""}"#] {
            assert!(!selects(text), "{text}");
        }
    }

    #[test]
    fn invalid_selectors_are_rejected_with_their_position() {
        for (text, part) in [
            ("", "expected { at position 1"),
            ("{}", "a label name at position 2"),
            ("{a}", "expected =, !=, =~ or !~ at position 3"),
            ("{a=b}", "a quoted string at position 4"),
            ("{a=\"b\" c", "expected , or } at position 8"),
            ("{a=\"b\"} | json", "the end at position 9"),
            ("{a=~\"(\"}", "missing closing )"),
        ] {
            let error = Selector::parse(text).err().unwrap();
            assert!(error.message.contains(part), "{text}: {error}");
        }
    }

    proptest! {
        #[test]
        fn arbitrary_text_does_not_panic(text in "[{}a=~!|,\"` \\\\]{0,20}|.*") {
            let _ = Selector::parse(&text);
        }
    }
}
