//! A stage that buffers or delays the lines of one file does not affect other files.

use std::io::Write as _;
use std::path::Path;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use model::flow::{Consume, Visitor};
use model::logs::{Lines, Logs};
use model::{Labels, PauseGuard, Receipt};
use tail::{Options, TailedFiles, Target};

use crate::support::{MockSink, NoopObserver};

/// Buffers the lines that start with `held`, pauses their file, and acknowledges all other lines.
#[derive(Default)]
struct Stage {
    sink: MockSink,
    held: Mutex<Vec<(Receipt, Vec<PauseGuard>)>>,
}

impl Consume<Logs> for Stage {
    fn consume(&self, lines: Lines<'_>) {
        for entry in lines.entries.iter().filter(|entry| entry.line.starts_with("held")) {
            let receipt = lines.receipt.for_stream(entry.stream);
            self.held.lock().unwrap().push((receipt.clone(), receipt.pause_sources().collect()));
        }
        self.sink.consume(lines);
        self.sink.acknowledge();
    }

    fn walk(&self, (): (), _: &mut dyn Visitor) {}
}

/// Starts to follow `job.log` and `web.log` at their saved positions.
fn open(directory: &Path, now: Instant) -> TailedFiles {
    let target =
        |name| Target { path: directory.join(name).to_str().unwrap().into(), labels: Labels::empty() };
    let mut files = TailedFiles::open(&directory.join("data"), Options::default()).unwrap();
    files.follow(["job.log", "web.log"].map(target), now);
    files
}

#[test]
fn only_the_file_with_a_buffered_line_is_reread_after_crash() {
    let (directory, now) = (tempfile::tempdir().unwrap(), Instant::now());
    std::fs::write(directory.path().join("job.log"), "held\n").unwrap();
    std::fs::write(directory.path().join("web.log"), "delivered\n").unwrap();
    let (before, after) = (Stage::default(), MockSink::default());
    open(directory.path(), now).poll_round(now, &before, &mut NoopObserver);
    assert_eq!(before.sink.lines().len(), 2);
    open(directory.path(), now).poll_round(now, &after, &mut NoopObserver);
    assert_eq!(after.lines(), ["held"]);
}

#[test]
fn paused_file_waits_while_other_files_are_read() {
    let (directory, mut now) = (tempfile::tempdir().unwrap(), Instant::now());
    let backlog = format!("held\n{}", format!("{}\n", "x".repeat(99)).repeat(5000));
    std::fs::write(directory.path().join("job.log"), backlog).unwrap();
    let (mut files, stage) = (open(directory.path(), now), Stage::default());
    let mut round = || {
        now += Duration::from_secs(2);
        files.poll_round(now, &stage, &mut NoopObserver)
    };
    round();
    let first = stage.sink.lines().len();
    assert!((1..2000).contains(&first), "expected one piece, got {first} lines");
    std::fs::write(directory.path().join("web.log"), "delivered\n").unwrap();
    assert!(!round().is_zero(), "a paused file does not cause a busy loop");
    assert_eq!(stage.sink.lines()[first..], ["delivered"]);
    stage.held.lock().unwrap().drain(..).for_each(|(receipt, _)| receipt.acknowledge());
    round();
    assert_eq!(stage.sink.lines().len(), 5002);
}

#[test]
fn file_with_a_backlog_counts_as_paused_between_turns() {
    let (directory, mut now) = (tempfile::tempdir().unwrap(), Instant::now());
    let backlog = format!("held\n{}", format!("{}\n", "x".repeat(99)).repeat(15_000));
    std::fs::write(directory.path().join("job.log"), backlog).unwrap();
    let (mut files, stage) = (open(directory.path(), now), Stage::default());
    let mut round = || {
        now += Duration::from_secs(2);
        files.poll_round(now, &stage, &mut NoopObserver)
    };
    round();
    // The stage keeps the line, as for an incomplete record, but stops pausing the file.
    let (receipt, pauses) = stage.held.lock().unwrap().pop().unwrap();
    drop(pauses);

    assert!(round().is_zero(), "the next turn is not delayed");
    assert!(stage.sink.lines().len() < 15_001);
    assert!(receipt.is_source_paused());

    round();
    assert_eq!(stage.sink.lines().len(), 15_001);
    assert!(!receipt.is_source_paused());
}

#[test]
fn line_that_is_acknowledged_during_the_last_save_is_not_read_again() {
    let directory = tempfile::tempdir().unwrap();
    let mut log = std::fs::File::create(directory.path().join("job.log")).unwrap();
    let now = Instant::now();

    // Each restart is one chance for the acknowledgment to fall between two steps of the save.
    for restart in 0..200 {
        writeln!(log, "line {restart}").unwrap();
        let sink = MockSink::default();
        let mut files = open(directory.path(), now);
        files.poll_round(now, &sink, &mut NoopObserver);
        assert_eq!(sink.lines(), [format!("line {restart}")]);

        std::thread::scope(|scope| {
            scope.spawn(|| sink.acknowledge());
            while !files.save_acknowledged() {}
        });
    }
}
