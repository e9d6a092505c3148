//! A single sample or log line, as shown in live debugging.

use std::borrow::Cow;

use crate::logs::Pairs;
use crate::stale::is_stale;
use crate::{Labels, LabelsBuilder};

/// The maximum number of bytes of a line that are kept.
const MAX_LINE_BYTES: usize = 16 << 10;

/// A borrowed item.
#[derive(Debug)]
pub struct ItemRef<'a> {
    /// Milliseconds since the epoch.
    pub time: i64,
    /// The item's labels.
    pub labels: Vec<(Cow<'a, str>, Cow<'a, str>)>,
    /// The item's structured metadata.
    pub metadata: Pairs<'a>,
    /// The item's value or text.
    pub content: Content<'a>,
}

/// The value or text of an item.
#[derive(Clone, Debug)]
pub enum Content<'a> {
    /// A float sample.
    Value(f64),
    /// A native histogram.
    Histogram {
        /// The number of observations.
        count: f64,
        /// The sum of observations.
        sum: f64,
    },
    /// A line.
    Text(Cow<'a, str>),
}

/// An owned item.
#[derive(Clone, Debug, PartialEq)]
pub struct Item {
    /// Milliseconds since the epoch.
    pub time: i64,
    /// The item's labels.
    pub labels: Labels,
    /// The item's structured metadata.
    pub metadata: Vec<(String, String)>,
    /// The item's content as text.
    pub text: String,
}

/// Returns whether `text` occurs in the line or in any value. Text of the form `name=value` also matches if
/// `value` occurs in the value of `name`.
fn matches_text<'a>(text: &str, line: &str, pairs: impl Iterator<Item = (&'a str, &'a str)> + Clone) -> bool {
    let matches_label = |(name, needle): (&str, &str)| {
        // A value in quotes, as the rows print it, must be equal.
        let exact = needle.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
        let needle = needle.trim_start_matches('"');
        let matches_value =
            |value: &str| exact.map_or_else(|| value.contains(needle), |exact| value == exact);
        pairs.clone().any(|(label_name, value)| label_name == name && matches_value(value))
    };
    line.contains(text)
        || pairs.clone().any(|(_, value)| value.contains(text))
        || text.split_once('=').is_some_and(matches_label)
}

impl Item {
    /// Returns whether `text` occurs in the line or in a label. `name=value` searches the label with that
    /// name.
    #[must_use]
    pub fn contains_text(&self, text: &str) -> bool {
        let metadata = self.metadata.iter().map(|(name, value)| (&**name, &**value));
        matches_text(text, &self.text, self.labels.iter().chain(metadata))
    }
}

impl<'a> ItemRef<'a> {
    /// Creates an item with borrowed labels.
    pub fn new(
        time: i64,
        labels: impl Iterator<Item = (&'a str, &'a str)>,
        metadata: Pairs<'a>,
        content: Content<'a>,
    ) -> Self {
        let labels = labels.map(|(name, value)| (name.into(), value.into())).collect();
        Self { time, labels, metadata, content }
    }

    /// See [`Item::contains_text`].
    #[must_use]
    pub fn contains_text(&self, text: &str) -> bool {
        let line = if let Content::Text(line) = &self.content { line } else { "" };
        let labels = self.labels.iter().map(|(name, value)| (&**name, &**value));
        matches_text(text, line, labels.chain(self.metadata.iter().copied()))
    }

    /// Returns an owned copy.
    #[must_use]
    pub fn to_item(&self) -> Item {
        let to_owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
        let text = match &self.content {
            Content::Value(value) if is_stale(*value) => "stale".to_owned(),
            Content::Value(value) => value.to_string(),
            Content::Histogram { count, sum } => format!("count {count}, sum {sum}"),
            Content::Text(line) => truncate(line),
        };
        Item {
            time: self.time,
            labels: self
                .labels
                .iter()
                .map(|(name, value)| (&**name, &**value))
                .collect::<LabelsBuilder>()
                .build(),
            metadata: self.metadata.iter().map(to_owned).collect(),
            text,
        }
    }
}

/// Truncates a line for display. Lines can be a megabyte long.
fn truncate(line: &str) -> String {
    let end = line.floor_char_boundary(MAX_LINE_BYTES);
    if end < line.len() { format!("{}…", &line[..end]) } else { line.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stale::STALE_NAN;

    fn item(content: Content<'_>) -> ItemRef<'_> {
        ItemRef::new(1, [("job", "cart")].into_iter(), &[("trace", "7a")], content)
    }

    #[test]
    fn items_are_found_by_text_and_by_label() {
        let line = item(Content::Text("GET /index".into()));
        for needle in ["", "index", "car", "job=cart", "trace=7", "7a"] {
            assert!(line.contains_text(needle) && line.to_item().contains_text(needle), "{needle}");
        }
        for other in ["POST", "job=web", "trace=cart"] {
            assert!(!line.contains_text(other) && !line.to_item().contains_text(other), "{other}");
        }
    }

    #[test]
    fn formats_values_and_histograms() {
        let text = |content| item(content).to_item().text;
        assert_eq!([text(Content::Value(1.5)), text(Content::Value(STALE_NAN))], ["1.5", "stale"]);
        assert_eq!(text(Content::Histogram { count: 2.0, sum: 3.5 }), "count 2, sum 3.5");
    }
}
