//! The log lines of one run of a collector.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use component::Fanout;
use model::logs::{Entry, Lines, Logs};
use model::{Labels, Receipt};
use serde::Serialize;

const LINES_PER_BATCH: usize = 256;
const BACKPRESSURE_DELAY: Duration = Duration::from_millis(250);

pub struct Line {
    /// The value of the `op` label.
    pub op: &'static str,
    /// Nanoseconds since the epoch.
    pub time: i64,
    pub text: String,
}

/// A buffer of lines within the memory budget.
pub struct Output {
    pub lines: Vec<Line>,
    /// Set if lines were dropped.
    pub error: Option<String>,
    reservation: memory::Reservation,
}

impl Output {
    pub fn new() -> Self {
        Self { lines: Vec::new(), error: None, reservation: memory::budget().empty_reservation() }
    }

    /// Adds a logfmt line with the current time.
    pub fn push(&mut self, op: &'static str, fields: &[(&str, &str)]) {
        let now = i64::try_from(jiff::Timestamp::now().as_nanosecond()).unwrap_or_default();
        self.push_at(op, now, fields);
    }

    pub fn push_at(&mut self, op: &'static str, time: i64, fields: &[(&str, &str)]) {
        let mut text = "level=\"info\"".to_owned();
        for (name, value) in fields {
            text.push_str(&format!(" {name}={}", syntax::quoted(value)));
        }
        let total = self.reservation.bytes() + size_of::<Line>() + text.capacity();
        match self.reservation.resize(total) {
            Ok(()) => self.lines.push(Line { op, time, text }),
            Err(error) => self.error = Some(format!("dropped log lines: {error}")),
        }
    }

    pub fn push_health(&mut self, check: &str, result: bool, value: &str) {
        self.push("health_status", &[("check", check), ("result", bool_text(result)), ("value", value)]);
    }

    /// Adds the health check that reports the collector's version.
    pub fn push_version(&mut self) {
        let has_passed = true;
        self.push_health("AlloyVersion", has_passed, env!("CARGO_PKG_VERSION"));
    }

    /// Forwards the lines, and waits while the queues downstream have no capacity.
    pub async fn forward(self, labels: &[(&str, &str)], fanout: &Fanout<Logs>) {
        for batch in self.lines.chunks(LINES_PER_BATCH) {
            while !send(batch, labels, fanout) {
                tokio::time::sleep(BACKPRESSURE_DELAY).await;
            }
        }
    }
}

fn send(batch: &[Line], labels: &[(&str, &str)], fanout: &Fanout<Logs>) -> bool {
    let mut ops: Vec<&str> = Vec::new();
    let mut streams: Vec<Labels> = Vec::new();
    let mut entries = Vec::new();
    for line in batch {
        let stream = ops.iter().position(|op| *op == line.op).unwrap_or(ops.len());
        if stream == ops.len() {
            ops.push(line.op);
            streams.push(labels.iter().copied().chain([("op", line.op)]).collect());
        }
        entries.push(Entry { time: line.time, line: &line.text, stream: stream as u32, metadata: 0 });
    }
    let receipt = Receipt::default();
    fanout.send(Lines { entries: &entries, streams: &streams, metadata: &[], receipt: &receipt }).is_ok()
}

pub fn bool_text(value: bool) -> &'static str {
    if value { "true" } else { "false" }
}

/// Encodes a value as base64 of its JSON, with the HTML escapes of Go's encoder.
pub fn base64_json(value: &impl Serialize) -> String {
    let json = serde_json::to_string(value).unwrap_or_default(); // the types have only string keys
    STANDARD.encode(go_compat::json::escape_html(&json))
}
