//! Resends a rejected 1.0 request as 2.0.
//!
//! If the time of one sample is invalid, Prometheus rolls back a whole 1.0 request without naming it. Of a
//! 2.0 request, it stores all valid samples (`storage/remote/write_handler.go`). One request thus replaces a
//! search that takes two for each rejected sample.

use std::time::Duration;

use bytes::Bytes;
use hashbrown::HashMap;
use prost::Message as _;
use proto::prometheus::{Label, TimeSeries, WriteRequest};
use proto::write_v2;
use tokio::time::Instant;

/// The delay before a receiver that has not understood 2.0 gets another such request.
const UNSUPPORTED_DELAY: Duration = Duration::from_secs(60);
/// Prometheus logs every sample that it rejects. Requests without a valid sample are therefore limited to one
/// sample per this time. They arise by the million if another sender writes the same series.
const INTERVAL_PER_SAMPLE: Duration = Duration::from_millis(1);
/// That limit allows a burst of this length.
const BURST: Duration = Duration::from_secs(20);

/// Decides whether an endpoint resends a request. It does no I/O.
#[derive(Default)]
pub(crate) enum PartialWrites {
    /// The receiver has not been tested.
    #[default]
    Untested,
    /// It has not understood the last request.
    Unsupported { retry_at: Instant },
    /// It has reported what it stored. The whole burst is available again at `refilled_at`.
    Supported { refilled_at: Instant },
}

impl PartialWrites {
    /// Returns whether a request may be resent.
    pub fn is_allowed(&self, now: Instant) -> bool {
        match *self {
            Self::Untested => true,
            Self::Unsupported { retry_at } => retry_at <= now,
            Self::Supported { refilled_at } => refilled_at < now + BURST,
        }
    }

    /// Returns whether the receiver has understood the last request.
    pub const fn is_supported(&self) -> bool {
        matches!(self, Self::Supported { .. })
    }

    /// Records a response that does not report what was stored.
    pub fn record_unsupported(&mut self, now: Instant) {
        *self = Self::Unsupported { retry_at: now + UNSUPPORTED_DELAY };
    }

    /// Records that the receiver has `rejected` this many of the `sent` samples, and stored the others.
    pub fn record_result(&mut self, sent: usize, rejected: usize, now: Instant) {
        let refilled_at = match *self {
            Self::Supported { refilled_at } => refilled_at.max(now),
            _ => now,
        };

        let wasted = if rejected < sent { 0 } else { u32::try_from(rejected).unwrap_or(u32::MAX) };
        *self = Self::Supported { refilled_at: refilled_at + INTERVAL_PER_SAMPLE * wasted };
    }
}

/// Converts the snappy body of a 1.0 request. The result has no metadata and no start timestamps, from which
/// a receiver could derive other labels or samples than from the original.
pub(crate) fn convert_to_v2(body: &[u8]) -> Option<Bytes> {
    let message = snap::raw::Decoder::new().decompress_vec(body).ok()?;
    let request = WriteRequest::decode(&message[..]).ok()?;

    let mut symbols = Symbols::default();
    let converted = request.timeseries.iter().map(|series| convert_series(series, &mut symbols));
    let timeseries = attach_exemplars(converted.collect::<Option<_>>()?);

    let message = write_v2::Request { symbols: symbols.strings, timeseries }.encode_to_vec();
    snap::raw::Encoder::new().compress_vec(&message).ok().map(Bytes::from)
}

fn convert_series<'a>(series: &'a TimeSeries, symbols: &mut Symbols<'a>) -> Option<write_v2::TimeSeries> {
    let mut converted = write_v2::TimeSeries { labels_refs: symbols.refs(&series.labels), ..<_>::default() };

    for sample in &series.samples {
        let sample =
            write_v2::Sample { value: sample.value, timestamp: sample.timestamp, start_timestamp: 0 };
        converted.samples.push(sample);
    }

    // Both versions have the same fields.
    for histogram in &series.histograms {
        converted.histograms.push(write_v2::Histogram::decode(&histogram.encode_to_vec()[..]).ok()?);
    }

    for exemplar in &series.exemplars {
        converted.exemplars.push(write_v2::Exemplar {
            labels_refs: symbols.refs(&exemplar.labels),
            value: exemplar.value,
            timestamp: exemplar.timestamp,
        });
    }

    Some(converted)
}

/// Moves exemplars to an entry that has a sample of their series, because 2.0 allows no entry without one.
fn attach_exemplars(entries: Vec<write_v2::TimeSeries>) -> Vec<write_v2::TimeSeries> {
    let has_sample = |entry: &write_v2::TimeSeries| !entry.samples.is_empty() || !entry.histograms.is_empty();
    let (mut with_samples, without_samples): (Vec<_>, Vec<_>) = entries.into_iter().partition(has_sample);

    let mut exemplars: HashMap<Vec<u32>, Vec<write_v2::Exemplar>> = HashMap::new();
    for entry in without_samples {
        exemplars.entry(entry.labels_refs).or_default().extend(entry.exemplars);
    }

    for entry in &mut with_samples {
        entry.exemplars.extend(exemplars.remove(&entry.labels_refs).unwrap_or_default());
    }
    with_samples
}

/// The strings of a request, in order of first use.
struct Symbols<'a> {
    strings: Vec<String>,
    indexes: HashMap<&'a str, u32>,
}

impl Default for Symbols<'_> {
    /// Starts with the empty string, as the protocol requires.
    fn default() -> Self {
        Self { strings: vec![String::new()], indexes: HashMap::from_iter([("", 0)]) }
    }
}

impl<'a> Symbols<'a> {
    fn refs(&mut self, labels: &'a [Label]) -> Vec<u32> {
        let strings = labels.iter().flat_map(|label| [&label.name, &label.value]);
        strings.map(|text| self.intern(text)).collect()
    }

    fn intern(&mut self, text: &'a str) -> u32 {
        *self.indexes.entry(text).or_insert_with(|| {
            self.strings.push(text.to_owned());
            self.strings.len() as u32 - 1
        })
    }
}

#[cfg(test)]
mod tests {
    use proto::prometheus::{Exemplar, Histogram, Sample};

    use super::*;

    fn labels(name: &str, value: &str) -> Vec<Label> {
        vec![Label { name: name.to_owned(), value: value.to_owned() }]
    }

    #[test]
    fn conversion_keeps_samples_histograms_and_exemplars() {
        let named = |name| TimeSeries { labels: labels("__name__", name), ..TimeSeries::default() };
        let exemplar = Exemplar { labels: labels("trace", "a"), value: 2.0, timestamp: 4 };
        let histogram = Histogram { sum: 3.0, positive_deltas: vec![1, -1], timestamp: 6, ..<_>::default() };
        let timeseries = vec![
            TimeSeries { exemplars: vec![exemplar], ..named("a") },
            TimeSeries { samples: vec![Sample { value: 1.0, timestamp: 5 }], ..named("a") },
            TimeSeries { histograms: vec![histogram], ..named("b") },
        ];
        let message = WriteRequest { timeseries, metadata: Vec::new() }.encode_to_vec();

        let body = convert_to_v2(&snap::raw::Encoder::new().compress_vec(&message).unwrap()).unwrap();

        let message = snap::raw::Decoder::new().decompress_vec(&body).unwrap();
        let request = write_v2::Request::decode(&message[..]).unwrap();
        assert_eq!(request.symbols, ["", "__name__", "a", "trace", "b"]);

        let floats = write_v2::TimeSeries {
            labels_refs: vec![1, 2],
            samples: vec![write_v2::Sample { value: 1.0, timestamp: 5, start_timestamp: 0 }],
            exemplars: vec![write_v2::Exemplar { labels_refs: vec![3, 2], value: 2.0, timestamp: 4 }],
            ..<_>::default()
        };
        let histogram =
            write_v2::Histogram { sum: 3.0, positive_deltas: vec![1, -1], timestamp: 6, ..<_>::default() };
        let histograms =
            write_v2::TimeSeries { labels_refs: vec![1, 4], histograms: vec![histogram], ..<_>::default() };
        assert_eq!(request.timeseries, [floats, histograms]);
    }

    #[test]
    fn only_requests_without_valid_samples_are_limited() {
        let now = Instant::now();
        let mut writes = PartialWrites::default();

        writes.record_result(1_000_000, 999_999, now);
        assert!(writes.is_allowed(now));

        writes.record_result(21_000, 21_000, now);
        assert!(!writes.is_allowed(now + Duration::from_secs(1)));
        assert!(writes.is_allowed(now + Duration::from_secs(2)));
    }

    #[test]
    fn receiver_without_support_is_tested_again_later() {
        let now = Instant::now();
        let mut writes = PartialWrites::default();

        writes.record_unsupported(now);

        assert!(!writes.is_allowed(now + UNSUPPORTED_DELAY / 2));
        assert!(writes.is_allowed(now + UNSUPPORTED_DELAY));
    }
}
