//! Tests that rotate a log in the middle of a poll, before each file system access in turn.

use std::cell::RefCell;
use std::fs::{self, File};
use std::io::Write as _;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use flate2::write::GzEncoder;
use testkit::{CollectedLines, MockQueue};

use crate::{Observer, Options, TailedFiles, Target};

thread_local! {
    pub(crate) static HOOK: RefCell<Option<Box<dyn FnMut()>>> = const { RefCell::new(None) };
}

/// Marks a file system access, before which a test can change the files.
pub(crate) fn before_fs_access() {
    HOOK.with_borrow_mut(|hook| hook.as_mut().map(|hook| hook()));
}

#[derive(Clone, Copy, Debug)]
enum Step {
    Write,
    /// Increments the number of each rotated file.
    Shift,
    Rename,
    Create,
    /// Writes the first half of the archive.
    StartArchive,
    /// Completes the archive and removes its source.
    FinishArchive,
    Copy,
    Truncate,
}

/// Writes and rotates `app.log`, one step at a time.
struct Writer {
    directory: PathBuf,
    cycle: &'static [Step],
    steps: usize,
    lines: Vec<String>,
}

impl Writer {
    fn path(&self, suffix: &str) -> PathBuf {
        self.directory.join(format!("app.log{suffix}"))
    }

    fn advance(&mut self, steps: usize) {
        for _ in 0..steps {
            self.perform(self.cycle[self.steps % self.cycle.len()]);
            self.steps += 1;
        }
    }

    fn perform(&mut self, step: Step) {
        match step {
            Step::Write => {
                let line = format!("line {:03}", self.lines.len());
                let mut file = File::options().append(true).create(true).open(self.path("")).unwrap();
                writeln!(file, "{line}").unwrap();
                self.lines.push(line);
            }
            Step::Shift => {
                for number in (1..=self.steps / self.cycle.len()).rev() {
                    let extension = if self.path(&format!(".{number}")).exists() { "" } else { ".gz" };
                    let name = |number: usize| self.path(&format!(".{number}{extension}"));
                    fs::rename(name(number), name(number + 1)).unwrap();
                }
            }
            Step::Rename => fs::rename(self.path(""), self.path(".1")).unwrap(),
            Step::Create | Step::Truncate => fs::write(self.path(""), "").unwrap(),
            Step::StartArchive => {
                let archive = self.archive();
                fs::write(self.path(".1.gz"), &archive[..archive.len() / 2]).unwrap();
            }
            Step::FinishArchive => {
                let archive = self.archive();
                let mut file = File::options().append(true).open(self.path(".1.gz")).unwrap();
                file.write_all(&archive[archive.len() / 2..]).unwrap();
                fs::remove_file(self.path(".1")).unwrap();
            }
            Step::Copy => fs::write(self.path(".1"), fs::read(self.path("")).unwrap()).unwrap(),
        }
    }

    fn archive(&self) -> Vec<u8> {
        let mut encoder = GzEncoder::new(Vec::new(), flate2::Compression::fast());
        encoder.write_all(&fs::read(self.path(".1")).unwrap()).unwrap();
        encoder.finish().unwrap()
    }
}

pub(crate) struct NoopObserver;

impl Observer for NoopObserver {
    fn on_read(&mut self, _: &Arc<str>, _: u64, _: u64, _: u64) {}

    fn on_removed(&mut self, _: &str) {}
}

/// The numbers of steps that the writer takes in each phase of a run.
#[derive(Clone, Copy, Debug)]
struct Case {
    /// While the collector polls after each step.
    observed: usize,
    /// While the collector is stopped or stalled.
    unobserved: usize,
    /// In the middle of the next poll.
    concurrent: usize,
    is_restarted: bool,
}

/// Runs the concurrent steps before access number `access_index`. Returns false if the poll has fewer
/// accesses.
fn run(cycle: &'static [Step], case: Case, access_index: usize) -> bool {
    let directory = tempfile::tempdir().unwrap();
    let mut writer = Writer { directory: directory.path().to_owned(), cycle, steps: 0, lines: Vec::new() };
    // The first rotated file is older than the first start, and must not be read.
    writer.advance(cycle.len());
    let skipped_lines = writer.lines.len();
    let target = Target { path: writer.path("").to_str().unwrap().into(), labels: model::Labels::default() };
    let (sink, mut now) = (CollectedLines::with(MockQueue::default()), Instant::now());
    let start = |now| {
        let mut files = TailedFiles::open(&directory.path().join("data"), Options::default()).unwrap();
        files.follow([target.clone()], now);
        files
    };
    let mut files = start(now);
    let mut poll = |files: &mut TailedFiles| {
        now += Duration::from_secs(1);
        files.poll_round(now, &sink, &mut NoopObserver);
    };
    for _ in 0..case.observed {
        writer.advance(1);
        poll(&mut files);
    }
    writer.advance(case.unobserved);
    if case.is_restarted {
        drop(files);
        files = start(Instant::now());
    }

    let steps = writer.steps;
    let writer = Rc::new(RefCell::new(writer));
    let (shared, mut accesses) = (writer.clone(), 0);
    HOOK.set(Some(Box::new(move || {
        if accesses == access_index {
            shared.borrow_mut().advance(case.concurrent);
        }
        accesses += 1;
    })));
    poll(&mut files);
    HOOK.set(None);

    let mut writer = writer.borrow_mut();
    let is_reached = writer.steps > steps;
    poll(&mut files);
    while !writer.steps.is_multiple_of(cycle.len()) {
        writer.advance(1);
    }
    // The size changes too, in case the clock of the file system has not advanced.
    writer.perform(Step::Write);
    writer.perform(Step::Write);
    poll(&mut files);
    poll(&mut files);
    let lines: Vec<String> = sink.take().into_iter().map(|line| line.text).collect();
    assert_eq!(lines, writer.lines[skipped_lines..], "{case:?}, access {access_index}");
    is_reached
}

/// Starts the poll at each step of a rotation, and interrupts it with one step or with a whole rotation.
fn interleave(cycle: &'static [Step], is_restarted: bool) {
    let length = cycle.len();
    // The last poll finds a file with one line, or an empty one.
    for observed in [1, length] {
        for unobserved in length..2 * length {
            for concurrent in [1, length] {
                let case = Case { observed, unobserved, concurrent, is_restarted };
                let mut access_index = 0;
                while run(cycle, case, access_index) {
                    access_index += 1;
                }
            }
        }
    }
}

const RENAME: &[Step] = &[Step::Write, Step::Shift, Step::Rename, Step::Create];
const COMPRESS: &[Step] =
    &[Step::Write, Step::Shift, Step::Rename, Step::Create, Step::StartArchive, Step::FinishArchive];
const COPY: &[Step] = &[Step::Write, Step::Shift, Step::Copy, Step::Truncate];

#[test]
fn compression_during_first_poll_after_restart_loses_nothing() {
    interleave(COMPRESS, true);
}

#[test]
fn compression_during_a_late_poll_loses_nothing() {
    interleave(COMPRESS, false);
}

#[test]
fn renaming_during_the_first_poll_after_a_restart_loses_nothing() {
    interleave(RENAME, true);
}

#[test]
fn renaming_during_a_late_poll_loses_nothing() {
    interleave(RENAME, false);
}

#[test]
fn copytruncate_during_the_first_poll_after_a_restart_loses_nothing() {
    interleave(COPY, true);
}

#[test]
fn copytruncate_during_a_late_poll_loses_nothing() {
    interleave(COPY, false);
}
