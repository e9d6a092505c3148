//! Sources of samples and log lines, and the decoding of what arrives.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use prost::Message as _;
use proto::prometheus::{Label, Sample, TimeSeries, WriteRequest};
use testkit::server::{Server, build_response};

/// `count` series of the metric `name`, each with one sample.
pub fn series(name: &str, count: usize) -> Vec<TimeSeries> {
    let label = |name: &str, value: String| Label { name: name.into(), value };
    let make_series = |number: usize| TimeSeries {
        labels: vec![label("__name__", name.into()), label("number", number.to_string())],
        samples: vec![Sample { value: 1.0, timestamp: loadtest::clock::now_ms() }],
        ..TimeSeries::default()
    };
    (0..count).map(make_series).collect()
}

/// The body of a remote write 1.0 request.
pub fn write_request(timeseries: Vec<TimeSeries>) -> Vec<u8> {
    let request = WriteRequest { timeseries, metadata: Vec::new() };
    snap::raw::Encoder::new().compress_vec(&request.encode_to_vec()).unwrap()
}

/// Whether `bytes` contains `text`.
pub fn contains(bytes: &[u8], text: &str) -> bool {
    bytes.windows(text.len()).any(|window| window == text.as_bytes())
}

/// Returns the values of `scrape_number` in the body of a remote-write request.
pub fn scrape_numbers(body: &[u8]) -> Vec<u64> {
    let body = snap::raw::Decoder::new().decompress_vec(body).unwrap();
    let series = WriteRequest::decode(&body[..]).unwrap().timeseries;

    let numbered = series.iter().filter(|series| series.labels[0].value == "scrape_number");
    numbered.flat_map(|series| &series.samples).map(|sample| sample.value as u64).collect()
}

/// Starts a target with the series `scrape_number` and `padding` others. Also returns its count of scrapes.
pub async fn counting_target(padding: usize) -> (Server, Arc<AtomicU64>) {
    let scrapes = Arc::new(AtomicU64::new(0));
    let count = scrapes.clone();
    let others: Vec<String> = (0..padding).map(|number| format!("other_{number} 1\n")).collect();

    let target = Server::start(move |_| {
        let body = format!("scrape_number {}\n{}", count.fetch_add(1, Relaxed), others.concat());
        let mut response = build_response(200, body);
        response.headers_mut().insert("content-type", "text/plain".parse().unwrap());
        response
    });
    (target.await, scrapes)
}

/// Returns a `loki.source.api` block that listens on `port` and forwards to `to`.
pub fn api_source_config(port: u16, to: &str) -> String {
    format!(
        "loki.source.api \"in\" {{\nforward_to = [{to}]\nuse_incoming_timestamp = true\n\
         http {{\nlisten_address = \"127.0.0.1\"\nlisten_port = {port}\n}}\n}}\n"
    )
}
