//! Encodes numbered log records, and tracks which were sent, acknowledged and received.

use std::ops::Range;

use bytes::Bytes;
use loadtest::clock::now_ms;
use loadtest::receiver::wire::RequestCounts;
use loadtest::receiver::{WriteHandler, WriteRejection};
use otlp::{Kind, RequestWriter, Telemetry, Value};
use parking_lot::Mutex;

use super::report::OtlpReport;

/// The rest of a body, after the stream and the record number.
const MESSAGE: &str = "level=info method=GET path=/api/v1/items status=200 msg=\"request completed\"";

/// Encodes an `ExportLogsServiceRequest` with one record for each number.
pub(super) fn encode(stream: usize, numbers: Range<u64>) -> Vec<u8> {
    let time_ns = now_ms().unsigned_abs() * 1_000_000;
    let mut request = Vec::new();
    RequestWriter::new(&mut request).resource_group(|group| {
        group.scope_group(|group| {
            for number in numbers {
                let body = format!("{stream} {number} {MESSAGE}");
                group.log_record(|record| {
                    record.time(time_ns);
                    record.body(&body.into());
                });
            }
        });
    });
    request
}

/// Returns the stream and the number of an unmodified body.
fn parse(body: &str) -> Option<(usize, u64)> {
    let text = body.strip_suffix(MESSAGE)?;
    let (stream, number) = text.trim_end().split_once(' ')?;
    Some((stream.parse().ok()?, number.parse().ok()?))
}

/// The records of one sender, numbered from 0.
#[derive(Clone, Debug, Default)]
struct Stream {
    sent: u64,
    acknowledged: u64,
    received: u64,
    /// One bit for each sent record.
    seen: Vec<u64>,
}

impl Stream {
    fn has(&self, number: u64) -> bool {
        self.seen[(number / 64) as usize] & (1 << (number % 64)) != 0
    }
}

#[derive(Debug, Default)]
struct State {
    streams: Vec<Stream>,
    duplicates: u64,
    unrecognized: u64,
}

/// The state of all records. It is also the handler of the receiver.
#[derive(Debug)]
pub(super) struct RecordStates(Mutex<State>);

impl RecordStates {
    pub(super) fn new(streams: usize) -> Self {
        Self(Mutex::new(State { streams: vec![Stream::default(); streams], ..State::default() }))
    }

    /// Returns the next `count` numbers of a stream.
    pub(super) fn allocate(&self, stream: usize, count: u64) -> Range<u64> {
        let mut state = self.0.lock();
        let stream = &mut state.streams[stream];
        stream.sent += count;
        stream.seen.resize(stream.sent.div_ceil(64) as usize, 0);
        stream.sent - count..stream.sent
    }

    /// Marks all sent records of a stream as acknowledged.
    pub(super) fn acknowledge(&self, stream: usize) {
        let mut state = self.0.lock();
        let stream = &mut state.streams[stream];
        stream.acknowledged = stream.sent;
    }

    /// Returns the number of sent records that have not been received.
    pub(super) fn pending(&self) -> u64 {
        self.0.lock().streams.iter().map(|stream| stream.sent - stream.received).sum()
    }

    pub(super) fn report(&self) -> OtlpReport {
        let state = self.0.lock();
        let mut report = OtlpReport {
            duplicates: state.duplicates,
            unrecognized: state.unrecognized,
            ..OtlpReport::default()
        };
        for stream in &state.streams {
            report.acknowledged += stream.acknowledged;
            report.unacknowledged += stream.sent - stream.acknowledged;
            report.received += stream.received;
            report.lost += (0..stream.acknowledged).filter(|number| !stream.has(*number)).count() as u64;
        }
        report.passed =
            report.acknowledged > 0 && [report.lost, report.unacknowledged, report.unrecognized] == [0; 3];
        report
    }
}

impl WriteHandler for RecordStates {
    fn path(&self) -> &'static str {
        "/v1/logs"
    }

    fn is_otlp(&self) -> bool {
        true
    }

    fn accept(&self, request: &[u8], _: i64) -> Result<RequestCounts, WriteRejection> {
        let logs = Telemetry::validate(Kind::Logs, Bytes::copy_from_slice(request))
            .map_err(|error| WriteRejection::Otlp(error.0))?;
        let mut guard = self.0.lock();
        let State { streams, duplicates, unrecognized } = &mut *guard;
        for record in logs.log_records() {
            let Some(Value::Text(body)) = record.body() else { continue };
            let was_sent = |&(stream, number): &(usize, u64)| {
                streams.get(stream).is_some_and(|stream| number < stream.sent)
            };
            let Some((stream, number)) = parse(&body).filter(was_sent) else {
                *unrecognized += 1;
                continue;
            };
            let stream = &mut streams[stream];
            if stream.has(number) {
                *duplicates += 1;
            } else {
                stream.seen[(number / 64) as usize] |= 1 << (number % 64);
                stream.received += 1;
            }
        }
        Ok(RequestCounts::default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_lost_duplicate_and_unrecognized_records() {
        let ledger = RecordStates::new(2);
        assert_eq!(ledger.allocate(1, 100), 0..100);
        ledger.acknowledge(1);
        ledger.accept(&encode(1, 0..70), 0).unwrap();
        assert_eq!((ledger.report().lost, ledger.report().passed), (30, false));
        ledger.accept(&encode(1, 60..100), 0).unwrap();
        assert_eq!((ledger.report().duplicates, ledger.report().passed), (10, true));
        ledger.accept(&encode(0, 0..1), 0).unwrap();
        assert_eq!((ledger.report().unrecognized, ledger.report().passed), (1, false));
    }

    #[test]
    fn request_that_is_never_acknowledged_fails_the_run() {
        let ledger = RecordStates::new(1);
        ledger.accept(&encode(0, ledger.allocate(0, 5)), 0).unwrap();
        ledger.acknowledge(0);
        ledger.allocate(0, 5);
        let report = ledger.report();
        assert_eq!((report.lost, report.unacknowledged, report.passed), (0, 5, false));
    }
}
