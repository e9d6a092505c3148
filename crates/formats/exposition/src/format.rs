//! The supported text formats. The caller selects one from the body's `Content-Type`.

use std::borrow::Cow;

use crate::buffer::unescape_into;
use crate::visitor::unescape_help;

/// A text format. Versions of a format differ only in what exporters emit; Prometheus parses them
/// identically.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Format {
    /// `text/plain`, versions 0.0.4 and 1.0.0.
    #[default]
    PrometheusText,
    /// `application/openmetrics-text`, versions 0.0.1 and 1.0.0.
    OpenMetrics {
        /// Whether the `_created` lines of counters, histograms and summaries are reported through
        /// [`crate::Visitor::created`] instead of as samples (Prometheus: `OpenMetricsSkipSTSeries`, which
        /// its scrape loop sets for start timestamps).
        skip_created: bool,
    },
}

impl Format {
    /// Unescapes the text of an [`crate::Entry::Help`]: `\\` and `\n`, and also `\"` in OpenMetrics.
    #[must_use]
    pub fn unescape_help(self, text: &str) -> Cow<'_, str> {
        if self == Self::PrometheusText || !text.contains('\\') {
            return unescape_help(text);
        }
        let mut out = String::with_capacity(text.len());
        unescape_into(&mut out, text);
        Cow::Owned(out)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn help_unescapes_quotes_only_in_open_metrics() {
        let text = r#"a\nb\\n\"c\t"#;
        assert_eq!(Format::OpenMetrics { skip_created: false }.unescape_help(text), "a\nb\\n\"c\\t");
        assert_eq!(Format::PrometheusText.unescape_help(text), "a\nb\\n\\\"c\\t");
        assert!(matches!(
            Format::OpenMetrics { skip_created: true }.unescape_help("plain"),
            Cow::Borrowed("plain")
        ));
    }
}
