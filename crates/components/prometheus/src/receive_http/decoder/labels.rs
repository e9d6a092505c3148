//! Decodes the labels of uncached series, validates them as Prometheus does, and normalizes them for chunks.

use std::sync::Arc;

use model::labels::METRIC_NAME;
use model::{Labels, Metadata, MetricType};

use super::parsed::{MetadataRefs, Series, Symbol, malformed_series};
use super::{Version, v1, v2};
use proto::wire::{Malformed, Reader};

/// Names and values of a series' labels.
type Pairs<'a> = Vec<(&'a str, &'a str)>;

/// The maximum number of labels of a series in a chunk (`model::ChunkBuilder::push`).
const MAX_LABELS: usize = 32_767;
/// The maximum number of characters in an exemplar's label names and values (OpenMetrics 1.0, "Exemplars").
/// Prometheus drops longer exemplars.
const MAX_EXEMPLAR_CHARS: usize = 128;

/// The labels for a metric's type and unit.
const TYPE: &str = "__type__";
const UNIT: &str = "__unit__";

/// The request data that labels are read from.
#[derive(Clone, Copy)]
pub(super) struct LabelReader<'a> {
    pub request: &'a [u8],
    pub symbols: &'a [Symbol],
    pub version: Version,
}

/// A label's raw name and value.
type Pair<'a> = (&'a [u8], &'a [u8]);

impl<'a> LabelReader<'a> {
    /// Returns the labels of a message, up to one more than the limit. References have already been
    /// validated.
    fn pairs(&self, message: Reader<'a>) -> Result<Vec<Pair<'a>>, Malformed> {
        let mut pairs = Vec::new();
        let mut push = |name, value| {
            if pairs.len() <= MAX_LABELS {
                pairs.push((name, value));
            }
        };
        match self.version {
            Version::V1 => v1::for_each_label(message, push)?,
            Version::V2 => {
                v2::for_each_label(message, |name, value| push(self.symbol(name), self.symbol(value)))?;
            }
        }
        Ok(pairs)
    }

    fn symbol(&self, number: u64) -> &'a [u8] {
        v2::text(self.request, self.symbols, number).unwrap_or_default()
    }

    /// Returns the sorted, validated, non-empty labels of a series. With `type_and_unit`, labels derived from
    /// metadata replace existing ones.
    ///
    /// # Errors
    /// Fails if the labels are malformed or invalid.
    pub fn series_labels(&self, series: &Series, type_and_unit: bool) -> Result<Pairs<'a>, String> {
        let message = Reader::part(self.request, series.from as usize, series.to as usize);
        let mut pairs = self.pairs(message).map_err(malformed_series)?;

        let kind = metric_type(series.metadata_refs.kind);
        let unit = self.symbol(u64::from(series.metadata_refs.unit));
        if type_and_unit && (kind != MetricType::Unknown || !unit.is_empty()) {
            pairs.retain(|(name, _)| *name != TYPE.as_bytes() && *name != UNIT.as_bytes());
            if kind != MetricType::Unknown {
                pairs.push((TYPE.as_bytes(), kind.name().as_bytes()));
            }
            pairs.push((UNIT.as_bytes(), unit)); // removed below if empty
        }
        validate(pairs)
    }

    /// Returns the metadata of a series, if its message has any.
    pub fn metadata(&self, refs: MetadataRefs, name: &str) -> Option<Arc<Metadata>> {
        let text = |number: u32| std::str::from_utf8(self.symbol(u64::from(number))).unwrap_or_default();
        let kind = metric_type(refs.kind);
        let help = text(refs.help);
        let unit = text(refs.unit);
        if kind == MetricType::Unknown && help.is_empty() && unit.is_empty() {
            return None;
        }
        Some(
            Metadata { family: family(name, kind).into(), kind, help: help.into(), unit: unit.into() }
                .shared(),
        )
    }

    /// Returns the labels of an exemplar, or `None` if Prometheus would drop it.
    pub fn exemplar_labels(&self, message: Reader<'a>) -> Result<Option<Labels>, Malformed> {
        let pairs = self.pairs(message)?;
        let mut labels = Vec::with_capacity(pairs.len().min(MAX_EXEMPLAR_CHARS));
        let mut characters = 0;
        for (name, value) in pairs {
            let (Ok(name), Ok(value)) = (std::str::from_utf8(name), std::str::from_utf8(value)) else {
                return Ok(None);
            };
            characters += name.chars().count() + value.chars().count();
            if characters > MAX_EXEMPLAR_CHARS {
                return Ok(None);
            }
            labels.push((name, value));
        }
        Ok(Some(labels.into_iter().collect()))
    }
}

fn validate(mut pairs: Vec<Pair<'_>>) -> Result<Vec<(&str, &str)>, String> {
    if pairs.len() > MAX_LABELS {
        return Err(format!("a series has more than {MAX_LABELS} labels"));
    }
    if !pairs.is_sorted_by(|a, b| a.0 < b.0) {
        pairs.sort_by(|a, b| a.0.cmp(b.0));
    }
    let mut labels: Vec<(&str, &str)> = Vec::with_capacity(pairs.len());
    for pair in &pairs {
        let (Ok(name), Ok(value)) = (std::str::from_utf8(pair.0), std::str::from_utf8(pair.1)) else {
            return Err(format!("labels are not valid UTF-8: {}", format_labels(&pairs)));
        };
        labels.push((name, value));
    }
    if let Some(duplicate) = labels.windows(2).find(|pair| pair[0].0 == pair[1].0) {
        return Err(format!("duplicate label {:?} in {}", duplicate[0].0, format_labels(&pairs)));
    }
    if labels.first().is_some_and(|(name, _)| name.is_empty()) {
        return Err(format!("empty label name in {}", format_labels(&pairs)));
    }
    labels.retain(|(_, value)| !value.is_empty());
    if !labels.iter().any(|(name, _)| *name == METRIC_NAME) {
        return Err(format!("missing metric name in {}", format_labels(&pairs)));
    }
    Ok(labels)
}

/// Formats and truncates labels for an error message.
fn format_labels(pairs: &[Pair<'_>]) -> String {
    const MAX_LEN: usize = 200;
    let mut text = String::from("{");
    for (name, value) in pairs {
        if text.len() > MAX_LEN {
            text.push('…');
            break;
        }
        let truncate =
            |bytes: &[u8]| String::from_utf8_lossy(&bytes[..bytes.len().min(MAX_LEN)]).into_owned();
        text.push_str(&format!("{}={:?}, ", truncate(name), truncate(value)));
    }
    format!("{}}}", text.trim_end_matches(", "))
}

fn metric_type(kind: u8) -> MetricType {
    match kind {
        1 => MetricType::Counter,
        2 => MetricType::Gauge,
        3 => MetricType::Histogram,
        4 => MetricType::GaugeHistogram,
        5 => MetricType::Summary,
        6 => MetricType::Info,
        7 => MetricType::StateSet,
        _ => MetricType::Unknown,
    }
}

/// Derives the family name, which the message does not include.
fn family(name: &str, kind: MetricType) -> &str {
    let suffixes: &[&str] = match kind {
        MetricType::Histogram => &["_bucket", "_count", "_sum"],
        MetricType::GaugeHistogram => &["_bucket", "_gcount", "_gsum"],
        MetricType::Summary => &["_count", "_sum"],
        _ => &[],
    };
    suffixes
        .iter()
        .find_map(|suffix| name.strip_suffix(suffix))
        .filter(|family| !family.is_empty())
        .unwrap_or(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check<'a>(pairs: &[(&'a str, &'a str)]) -> Result<Vec<(&'a str, &'a str)>, String> {
        validate(pairs.iter().map(|(name, value)| (name.as_bytes(), value.as_bytes())).collect())
    }

    #[test]
    fn labels_are_sorted_and_empty_values_dropped() {
        assert_eq!(
            check(&[("b", "2"), ("__name__", "m"), ("c", ""), ("a", "1")]).unwrap(),
            [("__name__", "m"), ("a", "1"), ("b", "2")]
        );
    }

    #[test]
    fn invalid_labels_are_rejected_with_reason() {
        for (labels, reason) in [
            (&[("a", "1")][..], "missing metric name"),
            (&[("__name__", "")], "missing metric name"),
            (&[], "missing metric name"),
            (&[("__name__", "m"), ("", "1")], "empty label name"),
            (&[("__name__", "m"), ("a", "1"), ("a", "")], "duplicate label \"a\""),
        ] {
            let error = check(labels).unwrap_err();
            assert!(error.contains(reason), "{labels:?}: {error}");
        }
        assert!(validate(vec![(b"__name__", b"m"), (b"a", b"\xff")]).unwrap_err().contains("UTF-8"));
        let wide: Vec<(String, String)> =
            (0..=MAX_LABELS).map(|n| (format!("n{n:05}"), "v".to_owned())).collect();
        let pairs = wide.iter().map(|(name, value)| (name.as_bytes(), value.as_bytes())).collect();
        assert!(validate(pairs).unwrap_err().contains("32767 labels"));
    }

    #[test]
    fn errors_truncate_long_labels() {
        let value = "v".repeat(1 << 20);
        let error = check(&[("a", &value), ("b", &value), ("c", &value)]).unwrap_err();
        assert!(error.len() < 1000 && error.contains('…'), "{} bytes", error.len());
    }

    #[test]
    fn family_name_strips_only_suffixes_of_its_type() {
        assert_eq!(family("http_seconds_bucket", MetricType::Histogram), "http_seconds");
        assert_eq!(family("http_seconds", MetricType::Histogram), "http_seconds");
        assert_eq!(family("rpc_sum", MetricType::Summary), "rpc");
        assert_eq!(family("word_count", MetricType::Gauge), "word_count");
        assert_eq!(family("_sum", MetricType::Summary), "_sum");
    }
}
