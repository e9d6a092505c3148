//! Decodes the requests that a mock has received, and the files that were exported, into single items.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::io::Read as _;
use std::path::Path;

use bytes::Bytes;
use model::stale::is_stale;
use otlp::Kind;
use prost::Message as _;
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};
use proto::prometheus::WriteRequest;

// Paths of protobuf field numbers, from the request to a text.
const LOKI_LINE: &[u32] = &[1, 2, 2];
const SPAN_NAME: &[u32] = &[1, 2, 2, 5];
const METRIC_NAME: &[u32] = &[1, 2, 2, 1];
const LOG_RECORD_BODY: &[u32] = &[1, 2, 2, 5, 1];

/// The directory of the files that `otelcol.exporter.file` writes, relative to the working directory.
const EXPORT_DIRECTORY: &str = "exported";

/// What the collector has delivered.
#[derive(Default)]
pub struct ReceivedData {
    /// The samples of remote write requests.
    pub samples: Vec<Sample>,
    /// The items of all other signals.
    pub texts: Vec<Text>,
    /// The items in the files of [`EXPORT_DIRECTORY`].
    exported: Vec<Text>,
}

/// The path and the tenant of a request, or the path of a file.
#[derive(Clone)]
struct Destination {
    path: String,
    tenant: Option<String>,
}

/// A sample of a remote write request.
pub struct Sample {
    destination: Destination,
    /// The labels of the series, including its name.
    pub labels: BTreeMap<String, String>,
    /// The time in milliseconds since the epoch.
    pub timestamp: i64,
    /// The value, which can be a staleness marker.
    pub value: f64,
}

/// An item that a text identifies.
pub struct Text {
    destination: Destination,
    /// A log line, the name or body of an OTLP item, or the name of a profile.
    pub content: String,
}

impl ReceivedData {
    /// Adds the items of a request.
    pub fn add(&mut self, request: &http::Request<Bytes>) {
        let path = request.uri().path();
        let tenant = request.headers().get("x-scope-orgid").map(|value| value.to_str().unwrap().to_owned());
        let destination = Destination { path: path.to_owned(), tenant };
        let body = gunzip_body(request);

        let contents = match path {
            "/write" => return self.add_samples(&destination, &decompress_snappy(&body)),
            "/loki" => texts(&decompress_snappy(&body), LOKI_LINE),
            "/v1/traces" => texts(&body, SPAN_NAME),
            "/v1/metrics" => texts(&body, METRIC_NAME),
            "/v1/logs" => texts(&body, LOG_RECORD_BODY),
            "/ingest" => profile_names(&body),
            _ => return,
        };
        for content in contents {
            self.texts.push(Text { destination: destination.clone(), content });
        }
    }

    /// Replaces the exported items with those that are now in the files of a working directory.
    pub fn read_exported_files(&mut self, root: &Path) {
        self.exported.clear();

        // Most archives have no such directory.
        let Ok(files) = std::fs::read_dir(root.join(EXPORT_DIRECTORY)) else { return };

        for file in files {
            let file = file.unwrap();
            let path = format!("{EXPORT_DIRECTORY}/{}", file.file_name().display());
            let destination = Destination { path, tenant: None };

            // The last line may still be incomplete.
            let text = std::fs::read_to_string(file.path()).unwrap();
            let lines = text.split_inclusive('\n').filter(|line| line.ends_with('\n'));

            for content in lines.flat_map(json_texts) {
                self.exported.push(Text { destination: destination.clone(), content });
            }
        }
    }

    /// Returns one line per item: the path of its request or file, its tenant or `-`, and its content. The
    /// content of a sample is its labels, followed by its timestamp and value, or by `stale`.
    pub fn listing(&self) -> Vec<String> {
        let samples = self.samples.iter().map(ToString::to_string);
        let texts = self.texts.iter().chain(&self.exported);

        samples.chain(texts.map(|text| format!("{} {}", text.destination, text.content))).collect()
    }

    /// Returns one line per series: that of its samples in [`Self::listing`], up to the end of the labels.
    pub fn series_listing(&self) -> Vec<String> {
        let distinct: BTreeSet<String> = self.samples.iter().map(Sample::series).collect();
        distinct.into_iter().collect()
    }

    fn add_samples(&mut self, destination: &Destination, message: &[u8]) {
        for series in WriteRequest::decode(message).unwrap().timeseries {
            let labels: BTreeMap<String, String> =
                series.labels.into_iter().map(|label| (label.name, label.value)).collect();
            self.samples.extend(series.samples.iter().map(|sample| Sample {
                destination: destination.clone(),
                labels: labels.clone(),
                timestamp: sample.timestamp,
                value: sample.value,
            }));
        }
    }
}

impl Sample {
    /// Returns the destination and the labels.
    fn series(&self) -> String {
        let labels: Vec<String> = self.labels.iter().map(|(name, value)| format!("{name}={value}")).collect();
        format!("{} {}", self.destination, labels.join(","))
    }
}

impl fmt::Display for Destination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.path, self.tenant.as_deref().unwrap_or("-"))
    }
}

impl fmt::Display for Sample {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ", self.series())?;

        // The marker that ends a restored aggregate has the time of the test run, which no file can list.
        if is_stale(self.value) {
            return f.write_str("stale");
        }

        write!(f, "{} {}", self.timestamp, self.value)
    }
}

/// Returns the body of a request, decompressed if its encoding is gzip.
fn gunzip_body(request: &http::Request<Bytes>) -> Vec<u8> {
    if request.headers().get("content-encoding").is_none_or(|encoding| encoding != "gzip") {
        return request.body().to_vec();
    }

    let mut body = Vec::new();
    flate2::read::GzDecoder::new(&request.body()[..]).read_to_end(&mut body).unwrap();
    body
}

fn decompress_snappy(body: &[u8]) -> Vec<u8> {
    snap::raw::Decoder::new().decompress_vec(body).unwrap()
}

/// Finds the names `profile0` to `profile9` in a request to Pyroscope.
fn profile_names(body: &[u8]) -> Vec<String> {
    let body = String::from_utf8_lossy(body);
    let digits = body.split("profile").skip(1).filter_map(|rest| rest.chars().next()?.to_digit(10));
    digits.map(|digit| format!("profile{digit}")).collect()
}

/// Returns the names or bodies of the items in an OTLP export request in JSON.
fn json_texts(request: &str) -> Vec<String> {
    let (kind, path) = match request.split('"').nth(1) {
        Some("resourceSpans") => (Kind::Traces, SPAN_NAME),
        Some("resourceMetrics") => (Kind::Metrics, METRIC_NAME),
        Some("resourceLogs") => (Kind::Logs, LOG_RECORD_BODY),
        _ => panic!("not an export request: {request}"),
    };

    texts(&otlp::from_json(kind, request.as_bytes()).unwrap(), path)
}

/// The strings of a protobuf message at a path of field numbers.
fn texts(mut message: &[u8], path: &[u32]) -> Vec<String> {
    let Some((field_number, rest)) = path.split_first() else {
        return vec![String::from_utf8_lossy(message).into_owned()];
    };

    let mut found = Vec::new();
    while !message.is_empty() {
        let (number, kind) = decode_key(&mut message).unwrap();
        if (number, kind) == (*field_number, WireType::LengthDelimited) {
            let length = decode_varint(&mut message).unwrap() as usize;
            found.extend(texts(message.split_off(..length).unwrap(), rest));
        } else {
            skip_field(kind, number, &mut message, DecodeContext::default()).unwrap();
        }
    }
    found
}
