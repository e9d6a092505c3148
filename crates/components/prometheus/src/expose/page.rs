//! Writes a snapshot in text format 0.0.4 or OpenMetrics 1.0.

use std::borrow::Cow;
use std::fmt::Write as _;

use go_compat::float::Decimal;
use model::{Exemplar, MetricType};

use super::series::{Sample, SampleValue, Series};
use super::store::Snapshot;
use crate::text_format::{escape, format_seconds, is_legacy_name, write_series};

/// The estimated bytes of a line apart from its name and labels.
const VALUE_BYTES: usize = 40;

/// An exposition format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Format {
    Text,
    OpenMetrics,
}

/// How names that are invalid in the legacy scheme are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Names {
    Quoted,
    Underscores,
}

/// The format and escaping of a page.
#[derive(Clone, Copy, Debug)]
pub(super) struct Encoding {
    pub(super) format: Format,
    pub(super) names: Names,
}

impl Encoding {
    /// Selects the encoding for an `Accept` header. Every scraper that lists OpenMetrics can parse it, so
    /// the weights are not evaluated.
    pub(super) fn negotiate(accept: &str, enable_open_metrics: bool) -> Self {
        let is_open_metrics = enable_open_metrics && accept.contains("application/openmetrics-text");

        Self {
            format: if is_open_metrics { Format::OpenMetrics } else { Format::Text },
            names: if accept.contains("escaping=allow-utf-8") { Names::Quoted } else { Names::Underscores },
        }
    }

    /// Returns the value of the `Content-Type` header.
    pub(super) const fn content_type(self) -> &'static str {
        match self.format {
            Format::Text => "text/plain; version=0.0.4; charset=utf-8",
            Format::OpenMetrics => "application/openmetrics-text; version=1.0.0; charset=utf-8",
        }
    }
}

/// Returns the estimated size of a snapshot's page in bytes.
pub(super) fn estimate_bytes(snapshot: &Snapshot) -> usize {
    snapshot.rows.iter().map(|(series, _)| series.text_bytes() + VALUE_BYTES).sum()
}

/// Writes the page.
pub(super) fn write(mut snapshot: Snapshot, encoding: Encoding) -> String {
    snapshot.rows.sort_unstable_by(|(left, _), (right, _)| left.page_order(right));

    let mut page = Page {
        text: String::with_capacity(estimate_bytes(&snapshot)),
        encoding,
        has_timestamps: snapshot.arguments.include_timestamps,
    };
    for family in snapshot.rows.chunk_by(|(left, _), (right, _)| left.family() == right.family()) {
        page.header(&family[0].0);
        family.iter().for_each(|(series, sample)| page.sample(series, sample));
    }

    if encoding.format == Format::OpenMetrics {
        page.text.push_str("# EOF\n");
    }
    page.text
}

/// A page that is being written. Writing to a string cannot fail, so those results are ignored.
struct Page {
    text: String,
    encoding: Encoding,
    has_timestamps: bool,
}

impl Page {
    /// Writes the comments of the family that `first` begins.
    fn header(&mut self, first: &Series) {
        let family = first.family();
        let (family, kind) = match (self.encoding.format, first.kind) {
            (Format::Text, MetricType::Unknown) => (family, "untyped"),
            // OpenMetrics requires this suffix of a counter's samples, and omits it from the family.
            (Format::OpenMetrics, MetricType::Counter) => match family.strip_suffix("_total") {
                Some(stem) if !stem.is_empty() => (stem, "counter"),
                _ => (family, "unknown"),
            },
            (_, kind) => (family, kind.name()),
        };

        let mut family = metric_name(family, self.encoding.names);
        if !is_legacy_name(&family) {
            family = format!("\"{}\"", escape(&family)).into();
        }

        if let Some(metadata) = first.metadata.as_ref().filter(|metadata| !metadata.help.is_empty()) {
            let help = match self.encoding.format {
                Format::Text => metadata.help.replace('\\', "\\\\").replace('\n', "\\n"),
                Format::OpenMetrics => escape(&metadata.help),
            };
            let _ = writeln!(self.text, "# HELP {family} {help}");
        }
        let _ = writeln!(self.text, "# TYPE {family} {kind}");
    }

    fn sample(&mut self, series: &Series, sample: &Sample) {
        let name = &series.name;
        let exemplar = sample.exemplar.as_deref();

        match sample.value {
            SampleValue::Float(value) => {
                let bound = series.bound.as_ref().map(|bound| (bound.label, &*bound.text));
                let allows_exemplar = match series.kind {
                    MetricType::Counter => name.ends_with("_total"),
                    MetricType::Histogram => bound.is_some(),
                    _ => false,
                };

                self.series(name, series, bound);
                self.value(value, sample.timestamp, exemplar.filter(|_| allows_exemplar));
            }
            // The formats have no native histograms. As in Prometheus' encoder, the buckets are omitted.
            SampleValue::NativeHistogram { count, sum } => {
                self.series(&format!("{name}_bucket"), series, Some(("le", "+Inf")));
                self.value(count, sample.timestamp, exemplar);

                for (suffix, value) in [("_count", count), ("_sum", sum)] {
                    self.series(&format!("{name}{suffix}"), series, None);
                    self.value(value, sample.timestamp, None);
                }
            }
        }
    }

    fn series(&mut self, name: &str, series: &Series, bound: Option<(&str, &str)>) {
        let name = metric_name(name, self.encoding.names);
        let mut labels: Vec<(&str, &str)> = series.labels.iter().collect();
        labels.extend(bound);

        self.name_and_labels(&name, &labels);
    }

    fn name_and_labels(&mut self, name: &str, labels: &[(&str, &str)]) {
        let names = self.encoding.names;
        let labels: Vec<_> = labels.iter().map(|(label, value)| (label_name(label, names), *value)).collect();

        write_series(&mut self.text, name, labels.iter().map(|(label, value)| (&**label, *value)));
    }

    fn value(&mut self, value: f64, timestamp: i64, exemplar: Option<&Exemplar>) {
        let _ = write!(self.text, " {}", Decimal(value));

        if self.has_timestamps {
            let _ = match self.encoding.format {
                Format::Text => write!(self.text, " {timestamp}"),
                Format::OpenMetrics => write!(self.text, " {}", format_seconds(timestamp)),
            };
        }
        if let Some(exemplar) = exemplar.filter(|_| self.encoding.format == Format::OpenMetrics) {
            self.exemplar(exemplar);
        }

        self.text.push('\n');
    }

    fn exemplar(&mut self, exemplar: &Exemplar) {
        self.text.push_str(if exemplar.labels.is_empty() { " # {}" } else { " # " });
        self.name_and_labels("", &exemplar.labels.iter().collect::<Vec<_>>());

        let _ = write!(self.text, " {}", Decimal(exemplar.value));
        if let Some(timestamp) = exemplar.timestamp {
            let _ = write!(self.text, " {}", format_seconds(timestamp));
        }
    }
}

fn metric_name(name: &str, names: Names) -> Cow<'_, str> {
    escape_name(name, names, &['_', ':'])
}

fn label_name(name: &str, names: Names) -> Cow<'_, str> {
    escape_name(name, names, &['_'])
}

/// Replaces the characters that the legacy scheme does not allow with underscores, unless names are quoted.
fn escape_name<'a>(name: &'a str, names: Names, punctuation: &[char]) -> Cow<'a, str> {
    let is_valid = |(index, character): (usize, char)| {
        character.is_ascii_alphabetic()
            || punctuation.contains(&character)
            || (index > 0 && character.is_ascii_digit())
    };
    if names == Names::Quoted || name.char_indices().all(is_valid) {
        return name.into();
    }

    name.char_indices().map(|entry| if is_valid(entry) { entry.1 } else { '_' }).collect()
}
