//! The test syntax for a sample or log line: `http_requests_total{pod="web-0"} 7`, `{job="web"} the line`.

use go_compat::string::split_literal;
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
            text if is_metric => {
                sample_value(text).map_or_else(|| text.to_owned(), |value| value.to_string())
            }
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

/// Parses a sample's value. A timestamp and an exemplar may follow, as on a metrics page, and are ignored.
fn sample_value(text: &str) -> Option<f64> {
    let sample = text.split_once(" # {").map_or(text, |(sample, _)| sample);
    let words: Vec<&str> = sample.split_whitespace().collect();
    match words.as_slice() {
        [value] => value.parse().ok(),
        [value, timestamp] if timestamp.parse::<f64>().is_ok() => value.parse().ok(),
        _ => None,
    }
}

/// Whether a log line is quoted. Quotes are needed for line breaks, surrounding whitespace or surrounding
/// quotes.
fn is_quoted(text: &str) -> bool {
    text.len() > 1 && text.starts_with('"') && text.ends_with('"')
}

/// Parses `a="b", "c.d"="e"}`, and returns the rest. A quoted string without a value is the metric name.
fn read_labels<'a>(mut rest: &'a str, labels: &mut Vec<(String, String)>) -> Option<&'a str> {
    loop {
        rest = rest.trim_start_matches([' ', ',']);
        if let Some(after) = rest.strip_prefix('}') {
            return Some(after);
        }
        let (name, after_name) = if rest.starts_with('"') {
            read_string(rest)?
        } else {
            let (name, after) = rest.split_at(rest.find('=')?);
            (name.trim().to_owned(), after)
        };
        if let Some(value) = after_name.trim_start().strip_prefix('=') {
            let (value, after) = read_string(value.trim_start())?;
            labels.push((name, value));
            rest = after;
        } else if labels.iter().any(|(label, _)| label == METRIC_NAME) {
            return None;
        } else {
            labels.push((METRIC_NAME.to_owned(), name));
            rest = after_name;
        }
    }
}

/// Parses the string literal at the start of `text`, and returns its value and the rest.
fn read_string(text: &str) -> Option<(String, &str)> {
    if !text.starts_with('"') {
        return None;
    }
    let (literal, rest) = split_literal(text)?;
    Some((String::from_utf8(string_value(literal)).ok()?, rest))
}

/// Whether a metric or label name can be parsed only if it is quoted.
fn name_needs_quotes(name: &str) -> bool {
    name.contains(|character: char| character.is_whitespace() || "{}=,\"".contains(character))
}

impl std::fmt::Display for Line {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let name = self.labels.iter().find(|(name, _)| name == METRIC_NAME).map_or("", |(_, name)| name);
        let other_labels = self.labels.iter().filter(|(name, _)| name != METRIC_NAME);
        let format_name = |name: &str| if name_needs_quotes(name) { quoted(name) } else { name.to_owned() };
        let mut other_labels: Vec<String> =
            other_labels.map(|(name, value)| format!("{}={}", format_name(name), quoted(value))).collect();
        if name_needs_quotes(name) {
            other_labels.insert(0, quoted(name));
            return write!(f, "{{{}}} {}", other_labels.join(", "), self.content);
        }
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
            ("m{a=\"b\"} 7 1700000000000", "m{a=\"b\"} 7"),
            ("m 7 1700000000.5 # {trace_id=\"a\"} 1", "m 7"),
            ("{\"my.metric\", \"service.name\"=\"a\"} 1", "my.metric{service.name=\"a\"} 1"),
            ("{\"my metric\",\"a=b\"=\"c\"} 1", "{\"my metric\", \"a=b\"=\"c\"} 1"),
            ("{job=\"a\"} 7 8", "{job=\"a\"} 7 8"),
            ("{} \"\\tat Bar\"", "{} \"\\tat Bar\""),
            ("{} \"first\\nsecond\"", "{} \"first\\nsecond\""),
        ] {
            assert_eq!(Line::parse(input).unwrap().to_string(), expected);
        }
        assert!(Line::parse("m{a=1} 2").is_err() && Line::parse("m{a=\"1\" 2").is_err());
    }
}
