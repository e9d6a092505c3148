//! Sends a case's input to the agent.

use std::io::Write as _;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};
use compare::{Record, transport};
use prost::Message as _;
use proto::prometheus::{Label, Sample, TimeSeries, WriteRequest};
use regex::{Captures, Regex};
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt as _;
use tokio::net::{TcpStream, UdpSocket};

use crate::case::{Data, Entry, HttpRequest, Line, Step};

/// Log lines get consecutive seconds from this time (2023-11-14), so that each can be identified.
const FIRST_LINE_SECONDS: usize = 1_700_000_000;
/// Alloy opens some listeners after it reports that it is ready.
const LISTEN_TIMEOUT: Duration = Duration::from_secs(8);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);

/// `${NOW}` or `${NOW+3}`, in nanoseconds.
static NOW: LazyLock<Option<Regex>> = LazyLock::new(|| Regex::new(r"\$\{NOW([+-]\d+)?\}").ok());

/// The state of one case's input.
pub struct Sender<'a> {
    pub default_address: SocketAddr,
    /// The directory of the case file.
    pub case_directory: &'a Path,
    /// The agent's working directory.
    pub directory: &'a Path,
    /// Replaces the case's address variables in files.
    pub expand: &'a dyn Fn(&str) -> String,
    /// The value of `${NOW}`.
    pub now: jiff::Timestamp,
    pub lines_sent: usize,
}

impl Sender<'_> {
    /// Performs a step, and returns the response, if it has one.
    pub async fn send(&mut self, step: &Step, number: usize) -> Result<Option<Record>> {
        let address = step.to.as_deref().map(str::parse).transpose()?.unwrap_or(self.default_address);
        let name = format!("step {number}");
        if let Some(seconds) = step.sleep {
            tokio::time::sleep(Duration::from_secs_f64(seconds)).await;
        } else if let Some(files) = &step.append {
            for (file, data) in files {
                let mut file =
                    std::fs::File::options().create(true).append(true).open(self.directory.join(file))?;
                file.write_all(&self.bytes(data)?)?;
            }
        } else if !is_listening(address, step.udp.is_some()).await {
            return Ok(Some(Record::new("response", name).with("status", "not listening")));
        } else if let Some(data) = &step.udp {
            UdpSocket::bind("127.0.0.1:0").await?.send_to(&self.bytes(data)?, address).await?;
            // Without a pause, a burst overflows the receiver's socket buffer.
            tokio::time::sleep(Duration::from_millis(2)).await;
        } else if let Some(data) = &step.tcp {
            let bytes = self.bytes(data)?;
            // The agent may close the connection on invalid input, which its output shows.
            let _ = TcpStream::connect(address).await?.write_all(&bytes).await;
        } else {
            return self.request(step, address, name).await.map(Some);
        }
        Ok(None)
    }

    async fn request(&mut self, step: &Step, address: SocketAddr, name: String) -> Result<Record> {
        let (http, media_type, body) = self.content(step)?;
        let mut request = http::Request::builder()
            .method(http.method.as_deref().unwrap_or("POST"))
            .uri(&http.path)
            .header("host", address.to_string())
            .header("content-type", media_type)
            .body(body.into())?;
        if step.samples.is_some() {
            request.headers_mut().insert("content-encoding", "snappy".parse()?);
        }
        for (name, value) in &step.headers {
            request
                .headers_mut()
                .insert(name.parse::<http::HeaderName>()?, http::HeaderValue::from_bytes(value.as_bytes())?);
        }
        let record = Record::new("response", name);
        let Ok(Ok(response)) =
            tokio::time::timeout(RESPONSE_TIMEOUT, transport::send(address, request)).await
        else {
            return Ok(record.with("status", "no response"));
        };
        Ok(http.record.iter().fold(record.with("status", response.status().as_str()), |record, name| {
            let header = response.headers().get(name).map(http::HeaderValue::as_bytes).unwrap_or_default();
            record.with(name, String::from_utf8_lossy(if name == "body" { response.body() } else { header }))
        }))
    }

    fn content(&mut self, step: &Step) -> Result<(HttpRequest, &'static str, Vec<u8>)> {
        const JSON: &str = "application/json";
        let post = |path: &str| HttpRequest { path: path.to_owned(), ..HttpRequest::default() };
        Ok(if let Some(lines) = &step.logs {
            let streams: Vec<_> = lines.iter().map(|line| self.stream(line)).collect();
            (post("/loki/api/v1/push"), JSON, self.bytes(&Data::Json { json: json!({"streams": streams}) })?)
        } else if let Some(request) = &step.otlp {
            let signals =
                [("resourceSpans", "traces"), ("resourceMetrics", "metrics"), ("resourceLogs", "logs")];
            let signal = signals
                .iter()
                .find(|(key, _)| request.get(key).is_some())
                .context("otlp has no resources")?;
            (post(&format!("/v1/{}", signal.1)), JSON, self.bytes(&Data::Json { json: request.clone() })?)
        } else if let Some(samples) = &step.samples {
            let timeseries = samples.iter().map(|sample| TimeSeries {
                labels: sample
                    .labels
                    .clone()
                    .into_iter()
                    .map(|(name, value)| Label { name, value })
                    .collect(),
                samples: vec![Sample {
                    value: sample.value,
                    timestamp: jiff::Timestamp::now().as_millisecond() + 2000,
                }],
                ..TimeSeries::default()
            });
            let request = WriteRequest { timeseries: timeseries.collect(), metadata: Vec::new() };
            let body = snap::raw::Encoder::new().compress_vec(&request.encode_to_vec())?;
            (post("/api/v1/metrics/write"), "application/x-protobuf", body)
        } else if let Some(http) = &step.http {
            (
                http.clone(),
                JSON,
                http.body.as_ref().map(|body| self.bytes(body)).transpose()?.unwrap_or_default(),
            )
        } else {
            bail!("a step has no action")
        })
    }

    fn stream(&mut self, line: &Line) -> Value {
        let Entry { line, labels, metadata, timestamp } = match line {
            Line::Text(line) => Entry { line: line.clone(), ..Entry::default() },
            Line::Entry(entry) => entry.clone(),
        };
        let timestamp =
            timestamp.unwrap_or_else(|| format!("{}000000000", FIRST_LINE_SECONDS + self.lines_sent));
        self.lines_sent += 1;
        let labels = labels.map_or_else(|| json!({"job": "test"}), |labels| json!(labels));
        let entry =
            if metadata.is_empty() { json!([timestamp, line]) } else { json!([timestamp, line, metadata]) };
        json!({"stream": labels, "values": [entry]})
    }

    fn bytes(&self, data: &Data) -> Result<Vec<u8>> {
        let time = |captures: &Captures<'_>| {
            let seconds: i128 = captures.get(1).and_then(|it| it.as_str().parse().ok()).unwrap_or_default();
            (self.now.as_nanosecond() + seconds * 1_000_000_000).to_string()
        };
        data.bytes(self.case_directory, &|text| {
            let text = (self.expand)(text);
            NOW.as_ref().map_or_else(|| text.clone(), |now| now.replace_all(&text, time).into_owned())
        })
    }
}

async fn is_listening(address: SocketAddr, is_udp: bool) -> bool {
    let deadline = Instant::now() + LISTEN_TIMEOUT;
    while Instant::now() < deadline {
        if if is_udp { is_udp_bound(address) } else { TcpStream::connect(address).await.is_ok() } {
            return true;
        }
        tokio::time::sleep(Duration::from_millis(30)).await;
    }
    false
}

fn is_udp_bound(address: SocketAddr) -> bool {
    let IpAddr::V4(ip) = address.ip() else { return true };
    let local = format!(" {:08X}:{:04X} ", u32::from_ne_bytes(ip.octets()), address.port());
    std::fs::read_to_string("/proc/net/udp").map_or(true, |table| table.contains(&local))
}
