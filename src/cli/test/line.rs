//! The test syntax for a sample or log line: `http_requests_total{pod="web-0"} 7`, `{job="web"} the line`.

use model::{Item, Labels};
use syntax::{quoted, string_value};

/// The label that holds a metric's name.
const METRIC_NAME: &str = "__name__";

/// A line with sorted labels.
#[derive(Clone, Debug, PartialEq)]
pub struct Line {
    pub labels: Vec<(String, String)>,
    /// The value or the text.
    pub content: String,
}

impl Line {
    /// Parses a line.
    ///
    /// # Errors
    /// The labels are malformed.
    pub fn parse(text: &str) -> Result<Self, String> {
        let text = text.trim();
        let name_end =
            text.find(|character: char| character == '{' || character.is_whitespace()).unwrap_or(text.len());
        let (name, mut content) = text.split_at(name_end);
        let mut labels = Vec::new();
        if !name.is_empty() {
            labels.push((METRIC_NAME.to_owned(), name.to_owned()));
        }
        if let Some(label_text) = content.strip_prefix('{') {
            content = read_labels(label_text, &mut labels)
                .ok_or_else(|| format!("failed to parse the labels of {text:?}"))?;
        }
        labels.sort();
        let is_metric = labels.iter().any(|(name, _)| name == METRIC_NAME);
        let content = match content.trim() {
            // Normalize numbers such as 1e3, 1.0 and +Inf to the format of received samples.
            number if is_metric => number.parse().map_or(number.to_owned(), |number: f64| number.to_string()),
            text if is_quoted(text) => String::from_utf8(string_value(text)).unwrap_or(text.to_owned()),
            text => text.to_owned(),
        };
        Ok(Self { labels, content })
    }

    /// Converts a received item.
    pub fn from_item(item: &Item) -> Self {
        let to_pairs = |labels: &Labels| {
            labels.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
        };
        let mut labels: Vec<(String, String)> = to_pairs(&item.labels);
        labels.extend(item.metadata.iter().cloned());
        labels.sort();
        Self { labels, content: item.text.clone() }
    }
}

/// Whether a log line is quoted. Quotes are needed for line breaks, surrounding whitespace or surrounding
/// quotes.
fn is_quoted(text: &str) -> bool {
    text.len() > 1 && text.starts_with('"') && text.ends_with('"')
}

/// Parses `a="b", c="d"}`, and returns the rest.
fn read_labels<'a>(mut rest: &'a str, labels: &mut Vec<(String, String)>) -> Option<&'a str> {
    loop {
        rest = rest.trim_start_matches([' ', ',']);
        if let Some(after) = rest.strip_prefix('}') {
            return Some(after);
        }
        let (name, value) = rest.split_once('=')?;
        let end = closing_quote(value)? + 1;
        labels.push((name.trim().to_owned(), String::from_utf8(string_value(&value[..end])).ok()?));
        rest = &value[end..];
    }
}

/// Returns the index of the quote that ends the string literal at the start of `text`.
fn closing_quote(text: &str) -> Option<usize> {
    let mut is_escaped = false;
    for (index, character) in text.char_indices().skip(1) {
        if character == '"' && !is_escaped {
            return Some(index);
        }
        is_escaped = character == '\\' && !is_escaped;
    }
    None
}

impl std::fmt::Display for Line {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let name = self.labels.iter().find(|(name, _)| name == METRIC_NAME).map_or("", |(_, name)| name);
        let other_labels = self.labels.iter().filter(|(name, _)| name != METRIC_NAME);
        let other_labels: Vec<String> =
            other_labels.map(|(name, value)| format!("{name}={}", quoted(value))).collect();
        let has_whitespace = self.content.contains('\n') || self.content.trim() != self.content;
        let needs_quotes = name.is_empty() && (has_whitespace || is_quoted(&self.content));
        let content = if needs_quotes { quoted(&self.content) } else { self.content.clone() };
        match (name, &*other_labels.join(", ")) {
            ("", "") => write!(f, "{{}} {content}"),
            (name, "") => write!(f, "{name} {content}"),
            (name, labels) => write!(f, "{name}{{{labels}}} {content}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_round_trip() {
        for (input, expected) in [
            ("up 1", "up 1"),
            ("  m{b=\"x\", a=\"y\"}   2.5", "m{a=\"y\", b=\"x\"} 2.5"),
            ("{job=\"w}e\\\"b\"} GET {\"a\": 1}", "{job=\"w}e\\\"b\"} GET {\"a\": 1}"),
            ("{} plain", "{} plain"),
            ("m 1e3", "m 1000"),
            ("{} \"\\tat Bar\"", "{} \"\\tat Bar\""),
            ("{} \"first\\nsecond\"", "{} \"first\\nsecond\""),
        ] {
            assert_eq!(Line::parse(input).unwrap().to_string(), expected);
        }
        assert!(Line::parse("m{a=1} 2").is_err() && Line::parse("m{a=\"1\" 2").is_err());
    }
}
