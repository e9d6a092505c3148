//! A mock of Mimir and Loki that records data in order of arrival and can simulate an outage.

use std::net::ToSocketAddrs as _;
use std::sync::Arc;

use anyhow::Result;
use http::StatusCode;
use loadtest::logs::push::PushRequest;
use parking_lot::Mutex;
use prost::Message;
use proto::prometheus::WriteRequest;

use super::server::serve;
use crate::records::{Line, PADDING, Records, SCRAPE_COUNTER, Sample, now};

struct Receiver {
    /// The start of the lines that this namespace's targets print.
    prefix: String,
    is_down: bool,
    records: Records,
}

pub async fn run(namespace: &str) -> Result<()> {
    let prefix = format!("e2e {namespace} ");
    let receiver = Mutex::new(Receiver { prefix, is_down: false, records: Records::default() });
    let handler: super::server::Handler = Arc::new(move |client, request| {
        let path = request.uri().path();
        // Lets a scenario put a response into the cluster's DNS cache.
        if let Some(name) = path.strip_prefix("/resolve/") {
            let count = (name, 0).to_socket_addrs().map_or(0, Iterator::count);
            return Ok((StatusCode::OK, count.to_string()));
        }
        receiver.lock().handle(&client.to_string(), path, request.body())
    });
    serve(8080, None, handler).await
}

impl Receiver {
    fn handle(&mut self, sender: &str, path: &str, body: &[u8]) -> Result<(StatusCode, String)> {
        let mut status = StatusCode::OK;
        match (path, self.is_down) {
            ("/api/v1/push", false) => self.record_samples(sender, &decode(body)?),
            ("/loki/api/v1/push", false) => self.record_lines(sender, &decode(body)?),
            ("/api/v1/push", true) => {
                self.records.rejected_writes += 1;
                status = StatusCode::SERVICE_UNAVAILABLE;
            }
            ("/loki/api/v1/push", true) => {
                self.records.rejected_pushes += 1;
                status = StatusCode::SERVICE_UNAVAILABLE;
            }
            ("/outage/start" | "/outage/end", _) => {
                self.is_down = path == "/outage/start";
                (self.records.rejected_writes, self.records.rejected_pushes) = (0, 0);
            }
            ("/now", _) => return Ok((status, now().to_string())),
            ("/records", _) => {
                self.records.now = now();
                return Ok((status, serde_json::to_string(&self.records)?));
            }
            _ => status = StatusCode::NOT_FOUND,
        }
        Ok((status, String::new()))
    }

    fn record_samples(&mut self, sender: &str, request: &WriteRequest) {
        for series in &request.timeseries {
            let Some(name) = series.labels.iter().find(|label| label.name == "__name__") else { continue };
            if name.value == PADDING {
                for sample in &series.samples {
                    *self.records.padding_samples.entry(sample.timestamp).or_default() += 1;
                }
                continue;
            }

            let key = || {
                let labels = series.labels.iter().filter(|label| label.name != "__name__");
                let labels: Vec<_> = labels.map(|label| format!("{}={}", label.name, label.value)).collect();
                format!("{{{}}}", labels.join(","))
            };
            let instance = series.labels.iter().find(|label| label.name == "instance");
            let instance = instance.map(|label| label.value.as_str());
            for sample in &series.samples {
                let aggregation = &mut self.records.aggregation;
                aggregation.record(SCRAPE_COUNTER, &name.value, instance, sample.timestamp, sample.value);
            }
            if name.value == SCRAPE_COUNTER {
                let samples = series.samples.iter().map(|sample| Sample {
                    timestamp: sample.timestamp,
                    arrival: now(),
                    number: (!sample.value.is_nan()).then_some(sample.value as u64),
                    sender: sender.to_owned(),
                });
                self.records.series.entry(key()).or_default().extend(samples);
            } else if name.value == "collector_scale_load_ratio" {
                self.records.load_series.insert(key());
            }
        }
    }

    fn record_lines(&mut self, sender: &str, request: &PushRequest) {
        for entry in request.streams.iter().flat_map(|stream| &stream.entries) {
            let fields = entry.line.strip_prefix(&self.prefix).and_then(|rest| rest.split_once(' '));
            // A damaged line is not recorded, so it is reported as missing.
            let Some((pod, Ok(number))) = fields.map(|(pod, number)| (pod, number.trim_end().parse())) else {
                continue;
            };
            let timestamp = entry.timestamp.seconds * 1000 + i64::from(entry.timestamp.nanos) / 1_000_000;
            let line = Line { timestamp, number, sender: sender.to_owned() };
            self.records.streams.entry(pod.to_owned()).or_default().push(line);
        }
    }
}

/// Decodes a Snappy-compressed request.
pub(super) fn decode<M: Message + Default>(body: &[u8]) -> Result<M> {
    Ok(M::decode(snap::raw::Decoder::new().decompress_vec(body)?.as_slice())?)
}
