//! Receives Loki push requests and records the timestamp and any duplicates of each line.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use proto::wire::{Malformed, Reader, Value};
use serde::Serialize;

use super::line;
use crate::receiver::wire::RequestCounts;
use crate::receiver::{WriteHandler, WriteRejection};

/// Nanoseconds in a second.
const NANOS_PER_SECOND: i64 = 1_000_000_000;

/// Counts of the lines received so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct LineCounts {
    /// Distinct lines received.
    pub received: usize,
    /// Duplicates with the same timestamp.
    pub duplicates: usize,
    /// Duplicates with a different timestamp, which a receiver cannot deduplicate.
    pub retimed_duplicates: usize,
    /// Lines that arrived after a later line of the same file.
    pub out_of_order: usize,
    /// Lines that do not match any written line.
    pub unrecognized: usize,
}

/// The missing lines of a file. Lines are numbered from 1, across all rotations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct MissingLines {
    /// The number in the file's name.
    pub file: usize,
    /// The number of missing lines.
    pub lines: usize,
    /// The first missing line.
    pub first: usize,
    /// The last missing line.
    pub last: usize,
}

/// The verifier of one run.
pub(super) struct LogVerifier {
    state: Mutex<State>,
}

struct State {
    /// The timestamp of each received line, in nanoseconds.
    times: Vec<Option<i64>>,
    /// The newest line of each file. Line `n` is in file `n % files`.
    newest: Vec<usize>,
    tally: LineCounts,
    scratch: String,
}

impl LogVerifier {
    pub fn new(files: usize, lines: usize) -> Self {
        let state = State {
            times: vec![None; lines],
            newest: vec![0; files],
            tally: LineCounts::default(),
            scratch: String::new(),
        };
        Self { state: Mutex::new(state) }
    }

    pub fn tally(&self) -> LineCounts {
        self.state.lock().tally
    }

    /// Returns the missing lines among the first `written`, by file.
    pub fn missing(&self, written: usize) -> Vec<MissingLines> {
        let state = self.state.lock();
        let files = state.newest.len();
        let mut missing: BTreeMap<usize, MissingLines> = BTreeMap::new();
        for (number, _) in state.times.iter().take(written).enumerate().filter(|(_, time)| time.is_none()) {
            let (file, line) = (number % files, number / files + 1);
            let missing =
                missing.entry(file).or_insert(MissingLines { file, lines: 0, first: line, last: line });
            (missing.lines, missing.last) = (missing.lines + 1, line);
        }
        missing.into_values().collect()
    }
}

impl State {
    fn record(&mut self, line: &str, time: i64) {
        let number = line::number(line, &mut self.scratch);
        let Some((number, timestamp)) = number.and_then(|number| Some((number, self.times.get_mut(number)?)))
        else {
            self.tally.unrecognized += 1;
            return;
        };
        match timestamp {
            None => {
                *timestamp = Some(time);
                self.tally.received += 1;
                let files = self.newest.len();
                let newest = &mut self.newest[number % files];
                self.tally.out_of_order += usize::from(number < *newest);
                *newest = number.max(*newest);
            }
            Some(timestamp) if *timestamp == time => self.tally.duplicates += 1,
            Some(_) => self.tally.retimed_duplicates += 1,
        }
    }

    /// A `StreamAdapter` of Loki's `pkg/push/push.proto`: its entries are field 2.
    fn stream(&mut self, mut stream: Reader<'_>) -> Result<u64, Malformed> {
        let mut entries = 0;
        while let Some((number, value)) = stream.field()? {
            if number == 2 {
                self.entry(value.bytes()?)?;
                entries += 1;
            }
        }
        Ok(entries)
    }

    /// An `EntryAdapter`: a `Timestamp` and a line.
    fn entry(&mut self, mut entry: Reader<'_>) -> Result<(), Malformed> {
        let (mut time, mut line) = (0, "");
        while let Some((number, value)) = entry.field()? {
            match (number, value) {
                (1, value) => {
                    let mut timestamp_reader = value.bytes()?;
                    while let Some((number, value)) = timestamp_field(&mut timestamp_reader)? {
                        time += value * if number == 1 { NANOS_PER_SECOND } else { 1 };
                    }
                }
                (2, value) => {
                    let text = std::str::from_utf8(value.bytes()?.rest());
                    line = text.map_err(|_| Malformed("a line is not UTF-8"))?;
                }
                _ => {}
            }
        }
        self.record(line, time);
        Ok(())
    }
}

/// Seconds are field 1 of a `Timestamp`, nanoseconds field 2.
fn timestamp_field(timestamp_reader: &mut Reader<'_>) -> Result<Option<(u32, i64)>, Malformed> {
    timestamp_reader.field()?.map(|(number, value)| Ok((number, value.varint()?.cast_signed()))).transpose()
}

impl WriteHandler for LogVerifier {
    fn path(&self) -> &'static str {
        "/loki/api/v1/push"
    }

    fn accept(&self, request: &[u8], _: i64) -> Result<RequestCounts, WriteRejection> {
        let malformed = |Malformed(reason): Malformed| WriteRejection::Lines(reason);
        let mut state = self.state.lock();
        let mut request = Reader::new(request);
        let mut counts = RequestCounts::default();
        while let Some((number, value)) = request.field().map_err(malformed)? {
            if let (1, Value::Bytes(stream)) = (number, value) {
                counts.series += 1;
                counts.samples += state.stream(stream).map_err(malformed)?;
            }
        }
        Ok(counts)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_missing_duplicate_and_out_of_order_lines() {
        let verifier = LogVerifier::new(2, 6);
        let text = |number| {
            let mut text = String::new();
            line::write(&mut text, number);
            text
        };
        for (number, time) in [(0, 5), (3, 6), (4, 7), (2, 8), (3, 6), (4, 9), (1, 9)] {
            verifier.state.lock().record(&text(number), time);
        }
        verifier.state.lock().record(&(text(5) + "x"), 1);
        verifier.state.lock().record(&text(6), 1);
        let expected = LineCounts {
            received: 5,
            duplicates: 1,
            retimed_duplicates: 1,
            out_of_order: 2,
            unrecognized: 2,
        };
        assert_eq!(verifier.tally(), expected);
        assert_eq!(verifier.missing(6), [MissingLines { file: 1, lines: 1, first: 3, last: 3 }]);
    }
}
