//! The harness that the fuzz targets share. The first byte of an input selects one of a target's parsers.

use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::{env, fs, process};

/// A parser and its seed inputs.
pub struct Parser {
    /// The prefix of the seed file names.
    pub name: &'static str,
    /// Parses an input. A panic is a finding.
    pub run: fn(&[u8]),
    /// Returns the seed inputs, without the selector byte.
    pub seeds: fn() -> Vec<Vec<u8>>,
}

/// Runs the parser that the first byte selects on the remaining bytes.
pub fn run(parsers: &[Parser], input: &[u8]) {
    if let Some((selector, data)) = input.split_first() {
        let parser = &parsers[usize::from(*selector) % parsers.len()];

        if is_included(parser) {
            (parser.run)(data);
        }
    }
}

/// Returns whether a parser is part of this run. `FUZZ_PARSER` limits the run to one.
fn is_included(parser: &Parser) -> bool {
    static ONLY: LazyLock<Option<String>> = LazyLock::new(|| env::var("FUZZ_PARSER").ok());

    ONLY.as_ref().is_none_or(|name| name == parser.name)
}

/// Writes the seeds into `corpus/<target>`, where cargo-fuzz keeps the corpus.
pub fn write_seeds(target: &str, parsers: &[Parser]) {
    if !parsers.iter().any(is_included) {
        let names: Vec<_> = parsers.iter().map(|parser| parser.name).collect();
        eprintln!("{target} has no such parser; use one of {}", names.join(", "));
        process::exit(2);
    }

    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("corpus").join(target);
    fs::create_dir_all(&directory).expect("failed to create the corpus directory");
    for (selector, parser) in parsers.iter().enumerate() {
        for (number, mut seed) in (parser.seeds)().into_iter().enumerate() {
            seed.insert(0, selector as u8);
            fs::write(directory.join(format!("{}-{number}", parser.name)), seed)
                .expect("failed to write a seed");
        }
    }
}

/// Writes a file into a temporary directory of this process, and returns its path.
pub fn temporary_file(name: &str, content: &[u8]) -> PathBuf {
    static DIRECTORY: LazyLock<PathBuf> = LazyLock::new(|| {
        let directory = env::temp_dir().join(format!("collector-fuzz-{}", process::id()));
        fs::create_dir_all(&directory).expect("failed to create the temporary directory");
        directory
    });
    let path = DIRECTORY.join(name);
    fs::create_dir_all(path.parent().unwrap()).expect("failed to create a temporary directory");
    fs::write(&path, content).expect("failed to write a temporary file");
    path
}

/// Concatenates values that can be viewed as bytes.
#[macro_export]
macro_rules! join {
    ($($part:expr),* $(,)?) => {{
        let mut joined: Vec<u8> = Vec::new();
        $(joined.extend_from_slice(AsRef::<[u8]>::as_ref(&$part));)*
        joined
    }};
}

/// Returns a queue record as a seed for its codec, and as a seed for the transfer frame.
pub fn queue_record_seeds(record: Vec<u8>) -> Vec<Vec<u8>> {
    let frame = join![words(&[1]), 0_u32.to_le_bytes(), (record.len() as u32).to_le_bytes(), record];
    vec![with_length(record), frame]
}

/// Converts text to seeds.
pub fn texts(texts: &[&str]) -> Vec<Vec<u8>> {
    texts.iter().map(|text| text.as_bytes().to_vec()).collect()
}

/// Returns whether text may contain a counted repetition such as `a{1000}`. Compiling such a regular
/// expression without optimization can exceed the timeout.
pub fn has_counted_repetition(text: &str) -> bool {
    text.as_bytes().windows(2).any(|pair| pair[0] == b'{' && pair[1].is_ascii_digit())
}

/// Encodes a length-delimited protobuf field.
pub fn field(number: u32, content: impl AsRef<[u8]>) -> Vec<u8> {
    let mut out = Vec::new();
    proto::write::bytes(number, content.as_ref(), &mut out);
    out
}

/// Encodes a varint protobuf field.
pub fn varint(number: u32, value: u64) -> Vec<u8> {
    let mut out = Vec::new();
    proto::write::number(number, value, &mut out);
    out
}

/// Encodes a double protobuf field.
pub fn double(number: u32, value: f64) -> Vec<u8> {
    let mut out = Vec::new();
    proto::write::fixed64(number, value.to_bits(), &mut out);
    out
}

/// Encodes little-endian 64-bit numbers.
pub fn words(values: &[u64]) -> Vec<u8> {
    values.iter().flat_map(|value| value.to_le_bytes()).collect()
}

/// Prefixes content of less than 128 bytes with its length.
pub fn with_length(content: Vec<u8>) -> Vec<u8> {
    assert!(content.len() < 128, "the seed is too long for a length prefix of one byte");
    join![[content.len() as u8], content]
}

/// OTLP JSON requests, in the order of `otlp::Kind::ALL`: traces, metrics and logs.
pub const OTLP_JSON: [&str; 3] = [
    r#"{"resourceSpans":[{"resource":{"attributes":[{"key":"a","value":{"stringValue":"b"}}]},
        "scopeSpans":[{"scope":{"name":"s"},"spans":[{"traceId":"0123456789abcdef0123456789abcdef",
        "spanId":"0123456789abcdef","name":"GET /","kind":2,"startTimeUnixNano":"1","status":{"code":2},
        "attributes":[{"key":"n","value":{"intValue":"7"}}],"events":[{"name":"e"}]}]}]}]}"#,
    r#"{"resourceMetrics":[{"scopeMetrics":[{"metrics":[
        {"name":"a","sum":{"aggregationTemporality":2,"isMonotonic":true,"dataPoints":[{"asDouble":1.5}]}},
        {"name":"b","histogram":{"dataPoints":[{"count":"3","bucketCounts":["1","2"],"explicitBounds":[1]}]}},
        {"name":"c","exponentialHistogram":{"dataPoints":[{"scale":1,"positive":{"bucketCounts":["1"]}}]}},
        {"name":"d","summary":{"dataPoints":[{"quantileValues":[{"quantile":0.5,"value":2}]}]}}]}]}]}"#,
    r#"{"resourceLogs":[{"scopeLogs":[{"logRecords":[{"timeUnixNano":"1","body":{"stringValue":"a=1 b=2"},
        "attributes":[{"key":"m","value":{"kvlistValue":{"values":[{"key":"l","value":{"arrayValue":
        {"values":[{"boolValue":true},{"bytesValue":"AQI="},{"doubleValue":0.5}]}}}]}}}]}]}]}]}"#,
];
