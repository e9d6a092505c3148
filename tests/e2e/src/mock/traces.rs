//! Sends traces whose spans reach different pods, and records the traces and span metrics that come back.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use http::StatusCode;
use parking_lot::Mutex;
use proto::prometheus::WriteRequest;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::receiver::decode;
use super::server::{Handler, serve};
use crate::records::now;

const ROUND: Duration = Duration::from_millis(200);
const TRACES_PER_ROUND: u64 = 10;
/// The server spans of a round are sent this many rounds after its client spans.
const SERVER_LAG_ROUNDS: usize = 10;
const TIMEOUT: Duration = Duration::from_secs(30);

/// The two spans of a trace. The values are their span IDs.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Side {
    Client = 1,
    Server = 2,
}

/// What was sent and what has arrived.
#[derive(Debug, Default, Deserialize, Serialize)]
pub struct TraceReport {
    /// Whether some traces still lack their server span.
    pub is_sending: bool,
    /// The traces of which both spans were accepted. Every second one has an error.
    pub sent: u64,
    /// The requests that the Service did not accept at the first attempt.
    pub failed_requests: u64,
    /// The error traces of which each span has arrived once.
    pub whole: u64,
    /// The spans that have arrived again, or that belong to a trace without an error.
    pub surplus_spans: u64,
    /// The samples that were not newer than the previous one of their series.
    pub out_of_order: u64,
    /// The increase of all series by metric name, as PromQL computes it.
    pub increases: BTreeMap<String, f64>,
}

#[derive(Default)]
struct State {
    is_started: bool,
    report: TraceReport,
    /// The number of arrivals by trace and span ID.
    spans: HashMap<(u64, u64), u64>,
    /// The last timestamp and value of each series.
    series: HashMap<String, (i64, f64)>,
}

/// Sends to `service` between requests to `/start` and `/stop`, and serves a [`TraceReport`] at `/report`.
pub async fn run(service: String) -> Result<()> {
    let state = Arc::new(Mutex::new(State::default()));

    let sender = Arc::clone(&state);
    std::thread::spawn(move || send_rounds(&service, &sender));

    let handler: Handler = Arc::new(move |_, request| {
        let mut state = state.lock();
        match request.uri().path() {
            "/v1/traces" => state.record_spans(&serde_json::from_slice(request.body())?)?,
            "/api/v1/push" => state.record_samples(&decode(request.body())?),
            "/start" => state.is_started = true,
            "/stop" => state.is_started = false,
            "/report" => return Ok((StatusCode::OK, serde_json::to_string(state.report())?)),
            _ => return Ok((StatusCode::NOT_FOUND, String::new())),
        }
        Ok((StatusCode::OK, "{}".to_owned()))
    });
    serve(8080, None, handler).await
}

const fn has_error(trace: u64) -> bool {
    trace.is_multiple_of(2)
}

impl State {
    fn record_spans(&mut self, request: &Value) -> Result<()> {
        fn list<'a>(parent: &'a Value, name: &str) -> &'a [Value] {
            parent[name].as_array().map_or(&[], Vec::as_slice)
        }
        let number = |id: &Value| -> Result<u64> {
            let digits = id.as_str().and_then(|id| id.get(..16)).context("a span has no ID")?;
            Ok(u64::from_str_radix(digits, 16)?)
        };

        let scopes = list(request, "resourceSpans").iter().flat_map(|group| list(group, "scopeSpans"));
        for span in scopes.flat_map(|scope| list(scope, "spans")) {
            let trace = number(&span["traceId"])?;
            let arrivals = self.spans.entry((trace, number(&span["spanId"])?)).or_default();

            *arrivals += 1;
            self.report.surplus_spans += u64::from(*arrivals > 1 || !has_error(trace));
        }
        Ok(())
    }

    fn record_samples(&mut self, request: &WriteRequest) {
        for series in &request.timeseries {
            let Some(name) = series.labels.iter().find(|label| label.name == "__name__") else { continue };
            let key = format!("{:?}", series.labels);

            for sample in series.samples.iter().filter(|sample| !sample.value.is_nan()) {
                let previous = self.series.insert(key.clone(), (sample.timestamp, sample.value));
                let Some((timestamp, value)) = previous else { continue };

                self.report.out_of_order += u64::from(sample.timestamp <= timestamp);
                *self.report.increases.entry(name.value.clone()).or_default() +=
                    if sample.value < value { sample.value } else { sample.value - value };
            }
        }
    }

    fn report(&mut self) -> &TraceReport {
        let has_arrived = |trace, side: Side| self.spans.get(&(trace, side as u64)) == Some(&1);
        let is_whole = |&trace: &u64| has_arrived(trace, Side::Client) && has_arrived(trace, Side::Server);

        self.report.whole =
            (0..self.report.sent).filter(|&trace| has_error(trace)).filter(is_whole).count() as u64;
        &self.report
    }
}

fn send_rounds(service: &str, state: &Mutex<State>) {
    let mut open = VecDeque::new();
    let mut next_trace = 0;
    let send = |traces: Range<u64>, side| {
        let body = export_request(traces, side).to_string();
        for attempt in 0.. {
            let Err(error) = post(service, &body) else { return };

            eprintln!("{} request failed: {error:#}", now());
            state.lock().report.failed_requests += u64::from(attempt == 0);
            std::thread::sleep(ROUND);
        }
    };

    loop {
        std::thread::sleep(ROUND);
        let is_started = state.lock().is_started;
        state.lock().report.is_sending = is_started || !open.is_empty();

        if is_started {
            let traces = next_trace..next_trace + TRACES_PER_ROUND;
            next_trace = traces.end;
            send(traces.clone(), Side::Client);
            open.push_back(traces);
        }
        if (!is_started || open.len() > SERVER_LAG_ROUNDS)
            && let Some(traces) = open.pop_front()
        {
            send(traces.clone(), Side::Server);
            state.lock().report.sent = traces.end;
        }
    }
}

/// Returns one span of each trace. Only a server span has the error.
fn export_request(traces: Range<u64>, side: Side) -> Value {
    let (service, kind, parent) = match side {
        Side::Client => ("shop", 3, String::new()),
        Side::Server => ("payment", 2, format!("{:016x}", Side::Client as u64)),
    };
    let end = now() * 1_000_000;
    let span = |trace: u64| {
        json!({
            // The first half is the trace's number. The second half varies like that of a random ID.
            "traceId": format!("{trace:016x}{:016x}", (trace + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15)),
            "spanId": format!("{:016x}", side as u64),
            "parentSpanId": parent,
            "name": "pay",
            "kind": kind,
            "status": {"code": if side == Side::Server && has_error(trace) { 2 } else { 0 }},
            "startTimeUnixNano": (end - 20_000_000).to_string(),
            "endTimeUnixNano": end.to_string(),
        })
    };

    let resource = json!({"attributes": [{"key": "service.name", "value": {"stringValue": service}}]});
    let spans = Vec::from_iter(traces.map(span));
    json!({"resourceSpans": [{"resource": resource, "scopeSpans": [{"spans": spans}]}]})
}

/// Posts on a new connection, so that the Service selects a pod for each request.
fn post(service: &str, body: &str) -> Result<()> {
    let mut stream = TcpStream::connect(service)?;
    stream.set_read_timeout(Some(TIMEOUT))?;

    let request = format!(
        "POST /v1/traces HTTP/1.0\r\nContent-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    stream.write_all(request.as_bytes())?;

    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    ensure!(response.split(' ').nth(1) == Some("200"), "unexpected response: {response}");
    Ok(())
}
