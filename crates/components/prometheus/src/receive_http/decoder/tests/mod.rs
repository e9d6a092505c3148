//! Decoder tests, with requests built from generated or hand-written message types.

mod bounds;
mod cache;
mod messages;
mod v1;
mod v2;

use model::Batch;
use prost::Message;
use proto::prometheus::{Label, Sample, TimeSeries, WriteRequest};

use super::*;

const NOW: i64 = 1_763_637_480_000;

fn compress(message: &impl Message) -> Vec<u8> {
    snap::raw::Encoder::new().compress_vec(&message.encode_to_vec()).unwrap()
}

fn new_decoder() -> RequestDecoder {
    RequestDecoder::new(Options::default())
}

fn decode(message: &impl Message, version: Version) -> (Result<DecodedRequest, InvalidRequest>, Rejections) {
    decode_with(&new_decoder(), message, version)
}

fn decode_with(
    decoder: &RequestDecoder,
    message: &impl Message,
    version: Version,
) -> (Result<DecodedRequest, InvalidRequest>, Rejections) {
    let mut rejections = Rejections::default();
    let decoded = decoder.decode(&compress(message), Compression::Snappy, version, NOW, &mut rejections);
    (decoded, rejections)
}

fn label(name: &str, value: &str) -> Label {
    Label { name: name.into(), value: value.into() }
}

/// A series of `name{a="b",…}` with samples.
fn series(labels: &[(&str, &str)], samples: &[(f64, i64)]) -> TimeSeries {
    TimeSeries {
        labels: labels.iter().map(|(name, value)| label(name, value)).collect(),
        samples: samples.iter().map(|&(value, timestamp)| Sample { value, timestamp }).collect(),
        ..TimeSeries::default()
    }
}

fn request(timeseries: Vec<TimeSeries>) -> WriteRequest {
    WriteRequest { timeseries, metadata: vec![] }
}

/// Formats all samples as `labels value time`, in batch order.
fn lines(batches: &[Batch]) -> Vec<String> {
    let batch_lines = |batch: &Batch| {
        let line = |(series, timestamp, value): (model::SeriesRef<'_>, i64, f64)| {
            format!("{} {value} {}", series.to_labels(), timestamp - NOW)
        };
        batch.iter().map(line).collect::<Vec<_>>()
    };
    batches.iter().flat_map(batch_lines).collect()
}

fn sorted_lines(batches: &[Batch]) -> Vec<String> {
    let mut lines = lines(batches);
    lines.sort();
    lines
}
