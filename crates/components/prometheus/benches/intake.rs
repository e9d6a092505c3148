//! Benchmarks decoding remote-write requests into batches: known series, new series, and requests with
//! shifting boundaries. Each request has 2000 series of two targets, like a collector's. Compare the
//! `fastest` column, because the machine may be shared.
#![allow(clippy::unwrap_used)] // benchmarks may panic

use divan::Bencher;
use divan::counter::ItemsCount;
use prometheus_components::receive_http::decoder::{
    Compression, Options, Rejections, RequestDecoder, Version,
};
use prost::Message;
use proto::prometheus::{Label, Sample, TimeSeries, WriteRequest};
use proto::write_v2;

const NOW: i64 = 1_763_637_480_000;
/// The maximum number of series that `prometheus.remote_write` sends in a request.
const SERIES_PER_REQUEST: usize = 2000;

fn main() {
    // Skip this if a single benchmark is selected, for example under a profiler.
    if std::env::args().skip(1).all(|argument| argument.starts_with("--")) {
        print_shifting_hit_rate();
    }
    divan::main();
}

/// Labels of the `n`th of a target's 1000 series, shaped like those of a node exporter.
fn labels(target: usize, n: usize) -> Vec<(String, String)> {
    let modes = ["idle", "iowait", "irq", "nice", "softirq", "steal", "system", "user"];
    let pair = |name: &str, value: String| (name.to_owned(), value);
    vec![
        pair(
            "__name__",
            format!("node_{}_seconds_total", ["cpu", "disk_io", "network_receive", "systemd_unit"][n / 250]),
        ),
        pair("cluster", "production-eu-1".into()),
        pair("cpu", (n / 8 % 48).to_string()),
        pair("device", format!("nvme{}n1", n % 3)),
        pair("instance", format!("10.0.{}.{}:9100", target / 250, target % 250)),
        pair("job", "integrations/node_exporter".into()),
        pair("mode", modes[n % 8].into()),
        pair("number", n.to_string()),
    ]
}

fn series(index: usize) -> TimeSeries {
    let labels = labels(index / 1000, index % 1000).into_iter().map(|(name, value)| Label { name, value });
    let sample = Sample { value: index as f64 * 1.25, timestamp: NOW + (index / 1000) as i64 };
    TimeSeries { labels: labels.collect(), samples: vec![sample], ..TimeSeries::default() }
}

fn v1(from: usize, to: usize) -> Vec<u8> {
    WriteRequest { timeseries: (from..to).map(series).collect(), metadata: vec![] }.encode_to_vec()
}

fn sample(index: usize) -> write_v2::Sample {
    let Sample { value, timestamp } = series(index).samples[0];
    write_v2::Sample { value, timestamp, start_timestamp: 0 }
}

fn v2(from: usize, to: usize) -> Vec<u8> {
    let mut symbols = vec![String::new()];
    let mut numbers = std::collections::HashMap::new();
    let mut number = |text: String| {
        *numbers.entry(text.clone()).or_insert_with(|| {
            symbols.push(text);
            symbols.len() as u32 - 1
        })
    };
    let all = (from..to).map(|index| {
        let series = series(index);
        let labels_refs =
            series.labels.into_iter().flat_map(|label| [label.name, label.value]).map(&mut number).collect();
        write_v2::TimeSeries { labels_refs, samples: vec![sample(index)], ..write_v2::TimeSeries::default() }
    });
    let timeseries = all.collect();
    write_v2::Request { symbols, timeseries }.encode_to_vec()
}

fn compress(request: &[u8]) -> Vec<u8> {
    snap::raw::Encoder::new().compress_vec(request).unwrap()
}

fn new_decoder() -> RequestDecoder {
    RequestDecoder::new(Options::default())
}

fn decode(decoder: &RequestDecoder, body: &[u8], version: Version) -> usize {
    let decoded = decoder
        .decode(divan::black_box(body), Compression::Snappy, version, NOW, &mut Rejections::default())
        .unwrap();
    decoded.batches.iter().map(model::Batch::len).sum()
}

/// Prints the cache hit rate when 200 targets of 847 series are split into requests of 2000 series, at
/// different offsets in each round.
fn print_shifting_hit_rate() {
    let decoder = new_decoder();
    let all: Vec<TimeSeries> =
        (0..200).flat_map(|target| (0..847).map(move |n| series(target * 1000 + n))).collect();
    for round in 0..6 {
        let before = decoder.stats();
        let mut index = 0;
        let mut next = 400 * round + 1;
        while index < all.len() {
            let end = next.min(all.len());
            let request = WriteRequest { timeseries: all[index..end].to_vec(), metadata: vec![] };
            decoder
                .decode_uncompressed(&request.encode_to_vec(), Version::V1, NOW, &mut Rejections::default())
                .unwrap();
            (index, next) = (end, end + SERIES_PER_REQUEST);
        }
        let now = decoder.stats();
        let hit_rate = (now.cached - before.cached) as f64 / all.len() as f64;
        println!(
            "round {round}: {:.1} % of series cached, {:.1} B of cache per series",
            100.0 * hit_rate,
            now.bytes as f64 / all.len() as f64
        );
    }
}

/// Decompression alone, which the other benchmarks include.
#[divan::bench]
fn decompress_v1(bencher: Bencher<'_, '_>) {
    let body = compress(&v1(0, SERIES_PER_REQUEST));
    let mut buffer = vec![0; snap::raw::decompress_len(&body).unwrap()];
    bencher
        .counter(ItemsCount::new(SERIES_PER_REQUEST))
        .bench_local(|| snap::raw::Decoder::new().decompress(divan::black_box(&body), &mut buffer).unwrap());
}

#[divan::bench]
fn decompress_v2(bencher: Bencher<'_, '_>) {
    let body = compress(&v2(0, SERIES_PER_REQUEST));
    let mut buffer = vec![0; snap::raw::decompress_len(&body).unwrap()];
    bencher
        .counter(ItemsCount::new(SERIES_PER_REQUEST))
        .bench_local(|| snap::raw::Decoder::new().decompress(divan::black_box(&body), &mut buffer).unwrap());
}

/// Baseline: decoding into generated types, without decompression or conversion.
#[divan::bench]
fn generated_types_v1(bencher: Bencher<'_, '_>) {
    let request = v1(0, SERIES_PER_REQUEST);
    bencher
        .counter(ItemsCount::new(SERIES_PER_REQUEST))
        .bench_local(|| WriteRequest::decode(divan::black_box(&request[..])).unwrap());
}

#[divan::bench]
fn known_v1(bencher: Bencher<'_, '_>) {
    bench_cached(bencher, &compress(&v1(0, SERIES_PER_REQUEST)), Version::V1);
}

#[divan::bench]
fn known_v2(bencher: Bencher<'_, '_>) {
    bench_cached(bencher, &compress(&v2(0, SERIES_PER_REQUEST)), Version::V2);
}

fn bench_cached(bencher: Bencher<'_, '_>, body: &[u8], version: Version) {
    let decoder = new_decoder();
    for _ in 0..3 {
        decode(&decoder, body, version);
    }
    bencher.counter(ItemsCount::new(SERIES_PER_REQUEST)).bench_local(|| decode(&decoder, body, version));
}

#[divan::bench]
fn new_v1(bencher: Bencher<'_, '_>) {
    new(bencher, &compress(&v1(0, SERIES_PER_REQUEST)), Version::V1);
}

#[divan::bench]
fn new_v2(bencher: Bencher<'_, '_>) {
    new(bencher, &compress(&v2(0, SERIES_PER_REQUEST)), Version::V2);
}

fn new(bencher: Bencher<'_, '_>, body: &[u8], version: Version) {
    bencher
        .counter(ItemsCount::new(SERIES_PER_REQUEST))
        .with_inputs(new_decoder)
        .bench_local_refs(|decoder| decode(decoder, body, version));
}
