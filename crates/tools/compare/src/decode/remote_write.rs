//! Decodes remote write 1.0 and 2.0 into series, exemplars and metadata.

use anyhow::{Context as _, Result};
use prost::Message;
use proto::prometheus::{self as v1, Histogram, Label, TimeSeries, histogram, metric_metadata::MetricType};
use proto::write_v2 as v2;

use super::Observation;
use crate::record::{Fields, Record};
use crate::time::{Period, UnixNanos};

/// The NaN that marks a series as stale.
const STALE_BITS: u64 = 0x7ff0_0000_0000_0002;

pub fn version_1(body: &[u8], period: Period) -> Result<Vec<Observation>> {
    let request = v1::WriteRequest::decode(body)?;
    let series = request.timeseries.iter().flat_map(|series| series_observations(series, period));
    let metadata = request
        .metadata
        .iter()
        .filter_map(|entry| metadata(&entry.metric_family_name, entry.r#type, &entry.help, &entry.unit));
    Ok(series.chain(metadata).collect())
}

pub fn version_2(body: &[u8], period: Period) -> Result<Vec<Observation>> {
    let v2::Request { symbols, timeseries } = v2::Request::decode(body)?;
    let symbol =
        |index: u32| symbols.get(index as usize).cloned().context("a symbol reference is out of range");
    let labels = |references: &[u32]| -> Result<Vec<Label>> {
        let pairs = references.as_chunks().0.iter();
        pairs.map(|&[name, value]| Ok(Label { name: symbol(name)?, value: symbol(value)? })).collect()
    };
    let mut observations = Vec::new();
    for series in timeseries {
        let mut converted = TimeSeries { labels: labels(&series.labels_refs)?, ..TimeSeries::default() };
        for v2::Sample { value, timestamp, .. } in series.samples {
            converted.samples.push(v1::Sample { value, timestamp });
        }
        for v2::Exemplar { labels_refs, value, timestamp } in series.exemplars {
            converted.exemplars.push(v1::Exemplar { labels: labels(&labels_refs)?, value, timestamp });
        }
        for histogram in series.histograms {
            // Both versions encode histograms with the same field numbers.
            converted.histograms.push(Histogram::decode(histogram.encode_to_vec().as_slice())?);
        }
        observations.extend(series_observations(&converted, period));
        if let Some(entry) = series.metadata {
            let name = identity("series", &converted.labels).name;
            observations.extend(metadata(
                &name,
                entry.r#type,
                &symbol(entry.help_ref)?,
                &symbol(entry.unit_ref)?,
            ));
        }
    }
    Ok(observations)
}

/// Returns `None` for an entry without information, which agents may or may not send.
fn metadata(name: &str, metric_type: i32, help: &str, unit: &str) -> Option<Observation> {
    let metric_type = MetricType::try_from(metric_type).ok().filter(|known| *known != MetricType::Unknown);
    let metric_type = metric_type.map(|known| known.as_str_name().to_lowercase()).unwrap_or_default();
    let identity =
        Record::new("metadata", name).with("type", metric_type).with("help", help).with("unit", unit);
    (!identity.fields.is_empty()).then(|| Observation::State { identity, values: Fields::new(), time: None })
}

fn identity(kind: &str, labels: &[Label]) -> Record {
    labels.iter().fold(Record::new(kind, ""), |record, label| match label.name.as_str() {
        "__name__" => Record { name: label.value.clone(), ..record },
        name => record.with(&format!("labels[{name}]"), &label.value),
    })
}

fn series_observations(series: &TimeSeries, period: Period) -> Vec<Observation> {
    let state = |identity: Record, timestamp: i64, value: String| {
        let time = Some(UnixNanos::from_milliseconds(timestamp));
        let timestamp = period.format(i128::from(timestamp) * 1_000_000);
        let values = [("timestamp".to_owned(), timestamp), ("value".to_owned(), value)].into();
        Observation::State { identity, values, time }
    };
    let float = identity("series", &series.labels);
    let samples = series.samples.iter().map(|it| state(float.clone(), it.timestamp, number(it.value)));
    let histograms = series
        .histograms
        .iter()
        .map(|it| state(float.clone().with("type", "native histogram"), it.timestamp, histogram_text(it)));
    let exemplars = series.exemplars.iter().map(|exemplar| {
        let mut labels: Vec<_> =
            exemplar.labels.iter().map(|it| format!("{}={}", it.name, it.value)).collect();
        labels.sort();
        let value = format!("{} {{{}}}", number(exemplar.value), labels.join(","));
        state(identity("exemplar", &series.labels), exemplar.timestamp, value)
    });
    samples.chain(histograms).chain(exemplars).collect()
}

fn number(value: f64) -> String {
    match value.to_bits() {
        STALE_BITS => "stale".to_owned(),
        // Protobuf encoders differ in whether they omit a negative zero.
        _ if value == 0.0 => "0".to_owned(),
        _ => format!("{value:?}").trim_end_matches(".0").to_owned(),
    }
}

/// Lists the populated buckets, so that the span layout and the integer or float encoding do not matter.
fn histogram_text(histogram: &Histogram) -> String {
    let count = match histogram.count {
        Some(histogram::Count::CountInt(count)) => count as f64,
        Some(histogram::Count::CountFloat(count)) => count,
        None => 0.0,
    };
    let zeros = match histogram.zero_count {
        Some(histogram::ZeroCount::ZeroCountInt(count)) => count as f64,
        Some(histogram::ZeroCount::ZeroCountFloat(count)) => count,
        None => 0.0,
    };
    let Histogram { schema, zero_threshold, custom_values, .. } = histogram;
    let positive = buckets(&histogram.positive_spans, &histogram.positive_deltas, &histogram.positive_counts);
    let negative = buckets(&histogram.negative_spans, &histogram.negative_deltas, &histogram.negative_counts);
    format!(
        "count={count} sum={} schema={schema} zero={zeros}@{zero_threshold:?} positive={positive:?} \
         negative={negative:?} bounds={custom_values:?} gauge={}",
        number(histogram.sum),
        histogram.reset_hint() == histogram::ResetHint::Gauge,
    )
}

fn buckets(spans: &[v1::BucketSpan], deltas: &[i64], counts: &[f64]) -> Vec<(i64, f64)> {
    let mut next = 0;
    let indexes = spans.iter().flat_map(|span| {
        let start = next + i64::from(span.offset);
        next = start + i64::from(span.length);
        start..next
    });
    let absolute = deltas.iter().scan(0_i64, |count, delta| {
        *count = count.wrapping_add(*delta);
        Some(*count as f64)
    });
    indexes.zip(absolute.chain(counts.iter().copied())).filter(|(_, count)| *count != 0.0).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bucket_layout_and_encoding_do_not_matter() {
        let span = |offset, length| v1::BucketSpan { offset, length };
        let dense = buckets(&[span(-1, 3)], &[2, -2, 5], &[]);
        assert_eq!(dense, [(-1, 2.0), (1, 5.0)]);
        assert_eq!(buckets(&[span(-1, 1), span(1, 1)], &[], &[2.0, 5.0]), dense);
    }

    #[test]
    fn invalid_symbol_is_an_error() {
        let series = v2::TimeSeries { labels_refs: vec![1, 7], ..Default::default() };
        let request = v2::Request { symbols: vec![String::new(), "a".into()], timeseries: vec![series] };
        assert!(version_2(&request.encode_to_vec(), Period::starting_now()).is_err());
    }
}
