//! Test helpers that run lines through stages.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use component::{Admission as _, Buffering as _, Fanout, Flush, Receiver, Services, Setup, Transform};
use model::flow::{Capacity, Consume, Visitor};
use model::logs::{Entry, Lines, Logs};
use model::{Labels, Receipt};
use parking_lot::Mutex;

use super::{Arguments, Process};

/// The output of a run.
pub(super) struct RunOutput {
    rows: Vec<Row>,
    setup: Setup,
    is_acknowledged: bool,
    is_full: bool,
    /// Keeps the stages' metrics alive.
    _process: Process,
}

#[derive(Clone)]
pub(super) struct Row {
    line: String,
    time: i64,
    labels: Labels,
    metadata: Vec<(String, String)>,
}

#[derive(Clone, Default)]
struct Sink(Arc<Mutex<Vec<Row>>>);

impl Consume<Logs> for Sink {
    fn consume(&self, lines: Lines<'_>) {
        let row = |entry: &Entry<'_>| Row {
            line: entry.line.to_owned(),
            time: entry.time,
            labels: lines.streams[entry.stream as usize].clone(),
            metadata: lines
                .metadata_of(entry)
                .iter()
                .map(|(n, v)| ((*n).to_owned(), (*v).to_owned()))
                .collect(),
        };
        self.0.lock().extend(lines.entries.iter().map(row));
    }

    fn walk(&self, (): (), _: &mut dyn Visitor) {}
}

/// Runs one batch of lines with the label `app="a"` through `stages`, then flushes them.
pub(super) fn run(stages: &str, lines: &[&str]) -> RunOutput {
    let setup = setup();
    let process = process(stages, &setup);
    let (rows, is_acknowledged, is_full) = send_lines(&process, &setup, lines);
    RunOutput { rows, setup, is_acknowledged, is_full, _process: process }
}

pub(super) fn process(stages: &str, setup: &Setup) -> Process {
    let arguments = format!("forward_to = []\n{stages}");
    let arguments: Arguments = syntax::decode_str(&arguments, &syntax::Scope::new()).unwrap();
    Process::new(&arguments, setup).unwrap()
}

pub(super) fn setup() -> Setup {
    Setup::detached("loki.process.x", Path::new("/nowhere"), Services::default())
}

/// Sends lines to a component. Returns the output, whether the receipt was acknowledged, and whether the
/// component applied backpressure.
pub(super) fn send_lines(process: &Process, setup: &Setup, lines: &[&str]) -> (Vec<Row>, bool, bool) {
    let (sink, receiver) = (Sink::default(), Receiver::new("sink"));
    receiver.fill(sink.clone());
    let next = Fanout::new(vec![receiver], setup).unwrap();
    let is_acknowledged = Arc::new(AtomicBool::new(false));
    let acknowledged = is_acknowledged.clone();
    let receipt = Receipt::new(move |is_acked| acknowledged.store(is_acked, Ordering::Relaxed));
    let now = crate::now();
    let entry = |line| Entry { time: now, line, stream: 0, metadata: 0 };
    let entries: Vec<Entry<'_>> = lines.iter().copied().map(entry).collect();
    let streams = [[("app", "a")].into_iter().collect::<Labels>()];
    process.apply(Lines { entries: &entries, streams: &streams, metadata: &[], receipt: &receipt }, &next);
    receipt.acknowledge();
    let is_full = process.capacity() != Capacity::Available;
    process.release(Flush::All, &next);
    let rows = sink.0.lock().clone();
    (rows, is_acknowledged.load(Ordering::Relaxed), is_full)
}

/// Returns the error message for invalid `stages`.
pub(super) fn config_error(stages: &str) -> String {
    let arguments = format!("forward_to = []\n{stages}");
    let error = syntax::decode_str::<Arguments>(&arguments, &syntax::Scope::new()).unwrap_err();
    error.iter().map(|diagnostic| diagnostic.message.clone()).collect::<Vec<_>>().join("; ")
}

impl RunOutput {
    pub fn lines(&self) -> Vec<String> {
        self.rows.iter().map(|row| row.line.clone()).collect()
    }

    pub fn times(&self) -> Vec<i64> {
        self.rows.iter().map(|row| row.time).collect()
    }

    pub fn labels(&self, row: usize) -> String {
        self.rows[row].labels.to_string()
    }

    pub fn metadata(&self, row: usize) -> Vec<(&str, &str)> {
        self.rows[row].metadata.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect()
    }

    /// Returns the number of distinct label sets.
    pub fn streams(&self) -> usize {
        self.rows.iter().map(|row| &row.labels).collect::<std::collections::BTreeSet<_>>().len()
    }

    pub fn metrics(&self) -> String {
        self.setup.metrics().text()
    }

    /// Returns whether the receipt of the input was acknowledged.
    pub fn is_acknowledged(&self) -> bool {
        self.is_acknowledged
    }

    /// Returns whether the component applied backpressure.
    pub fn is_full(&self) -> bool {
        self.is_full
    }
}
