//! Tests that watched files are read as polled ones are, and that files without a watch are still polled.

use std::fs::{self, File};
use std::io::Write as _;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use model::flow::{Consume, Visitor};
use model::logs::{Lines, Logs};
use model::{Labels, Receipt};
use parking_lot::Mutex;
use platform::file_events::{FileSystem, file_system};
use proptest::prelude::*;

use crate::followers::Followers;
use crate::races::NoopObserver;
use crate::watch::Watches;
use crate::{Options, TailedFiles, Target};

const ROUND: Duration = Duration::from_millis(250);

#[derive(Default)]
struct Sink {
    lines: Mutex<Vec<String>>,
    receipts: Mutex<Vec<Receipt>>,
}

impl Consume<Logs> for Sink {
    fn consume(&self, lines: Lines<'_>) {
        self.lines.lock().extend(lines.entries.iter().map(|entry| entry.line.to_owned()));
        self.receipts.lock().push(lines.receipt.clone());
    }

    fn walk(&self, (): (), _: &mut dyn Visitor) {}
}

/// Tails some paths, with a simulated clock.
struct Tailer {
    files: TailedFiles,
    sink: Sink,
    now: Instant,
    data: tempfile::TempDir,
}

impl Tailer {
    fn new(paths: &[PathBuf], watches: Arc<Watches>) -> Self {
        Self::open(paths, watches, tempfile::tempdir().unwrap())
    }

    fn open(paths: &[PathBuf], watches: Arc<Watches>, data: tempfile::TempDir) -> Self {
        let mut files = TailedFiles::open(data.path(), Options::default()).unwrap();
        files.followers = Followers::new(watches);

        let now = Instant::now();
        let target = |path: &PathBuf| Target { path: path.to_str().unwrap().into(), labels: Labels::empty() };
        files.follow(paths.iter().map(target), now);
        Self { files, sink: Sink::default(), now, data }
    }

    fn watching(paths: &[PathBuf]) -> Self {
        Self::new(paths, Watches::new(usize::MAX, file_system))
    }

    /// Acknowledges the earlier lines, runs a round after `delay`, and returns its lines.
    fn round_after(&mut self, delay: Duration) -> Vec<String> {
        self.sink.receipts.lock().drain(..).for_each(Receipt::acknowledge);
        self.now += delay;
        self.files.poll_round(self.now, &self.sink, &mut NoopObserver);
        std::mem::take(&mut self.sink.lines.lock())
    }

    fn rounds(&mut self, count: usize) -> Vec<String> {
        (0..count).flat_map(|_| self.round_after(ROUND)).collect()
    }

    /// Runs for 72 seconds, after which polls have their longest interval and no safeguard poll is near.
    fn become_quiet(&mut self) {
        self.rounds(288);
    }

    fn active_count(&self) -> usize {
        self.files.followers.active.len()
    }
}

/// Returns a directory on a file system that can be watched, even in a container.
fn local_dir() -> tempfile::TempDir {
    tempfile::tempdir_in("/dev/shm").unwrap()
}

fn append(path: &Path, line: &str) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    writeln!(File::options().append(true).create(true).open(path).unwrap(), "{line}").unwrap();
}

fn create_logs(dir: &Path, count: usize) -> Vec<PathBuf> {
    let paths: Vec<_> = (0..count).map(|number| dir.join(format!("pod{number}/app.log"))).collect();
    paths.iter().for_each(|path| append(path, "old"));
    paths
}

fn relink(target: &str, link: &Path) {
    let temporary = link.with_extension("new");
    symlink(target, &temporary).unwrap();
    fs::rename(temporary, link).unwrap();
}

#[test]
fn each_change_of_a_quiet_path_is_read_in_the_next_round() {
    const FILE: &str = "releases/1/logs/a.log";
    let changes: [fn(&Path); 9] = [
        |_| {},
        |root| fs::rename(root.join(FILE), root.join("releases/1/logs/a.log.1")).unwrap(),
        |root| fs::remove_file(root.join(FILE)).unwrap(),
        |root| fs::write(root.join(FILE), "").unwrap(),
        |root| fs::rename(root.join("releases/1/logs"), root.join("old")).unwrap(),
        |root| fs::rename(root.join("releases"), root.join("old")).unwrap(),
        |root| relink("releases/2", &root.join("current")),
        |root| relink("logs/b.log", &root.join("releases/1/app.log")),
        |root| {
            fs::write(root.join("other"), "").unwrap();
            fs::rename(root.join("other"), root.join(FILE)).unwrap();
        },
    ];

    for (number, change) in changes.into_iter().enumerate() {
        let root = local_dir();
        let path = root.path().join("current/app.log");
        append(&root.path().join(FILE), "an old line");
        symlink("releases/1", root.path().join("current")).unwrap();
        symlink("../1/logs/a.log", &path).unwrap();

        let mut tailer = Tailer::watching(std::slice::from_ref(&path));
        tailer.become_quiet();
        assert_eq!(tailer.active_count(), 0);

        change(root.path());
        for dir in ["releases/1/logs", "releases/2"] {
            fs::create_dir_all(root.path().join(dir)).unwrap();
        }
        append(&path, "new");
        assert_eq!(tailer.rounds(1), ["new"], "change {number}");

        tailer.become_quiet();
        assert_eq!(tailer.active_count(), 0, "change {number}");
        append(&path, "later");
        assert_eq!(tailer.rounds(1), ["later"], "change {number}");
    }
}

#[test]
fn files_without_a_watch_are_read_within_a_second() {
    let one_is_remote =
        |path: &Path| if path.ends_with("pod0") { FileSystem::Other } else { FileSystem::Local };

    for (case, watches, polled) in [
        ("network file system", Watches::new(usize::MAX, |_| FileSystem::Other), 3),
        ("overlay", Watches::new(usize::MAX, |_| FileSystem::Overlay), 3),
        ("network directory in the path", Watches::new(usize::MAX, one_is_remote), 1),
        ("no watches", Watches::new(0, file_system), 3),
        ("watches for one file", Watches::new(6, file_system), 2),
    ] {
        let root = local_dir();
        let paths = create_logs(root.path(), 3);
        let mut tailer = Tailer::new(&paths, watches);
        tailer.become_quiet();
        assert_eq!(tailer.active_count(), polled, "{case}");

        paths.iter().for_each(|path| append(path, "new"));
        assert_eq!(tailer.rounds(4), ["new"; 3], "{case}");
    }
}

#[test]
fn write_is_read_although_its_event_is_lost_in_an_overflow() {
    let root = local_dir();
    let paths = create_logs(root.path(), 3);
    let mut tailer = Tailer::watching(&paths);
    tailer.become_quiet();

    // The kernel merges only consecutive events of one file.
    let mut busy = [0, 1].map(|at| File::options().append(true).open(&paths[at]).unwrap());
    (0..20_000).for_each(|number| busy[number % 2].write_all(b"x\n").unwrap());
    append(&paths[2], "quiet");

    let lines = tailer.rounds(1);
    assert!(lines.len() == 20_001 && lines.iter().any(|line| line == "quiet"));
}

#[test]
fn lost_line_of_a_watched_file_is_read_again() {
    let root = local_dir();
    let paths = create_logs(root.path(), 1);
    let mut tailer = Tailer::watching(&paths);
    tailer.become_quiet();

    append(&paths[0], "new");
    assert_eq!(tailer.rounds(1), ["new"]);
    tailer.sink.receipts.lock().clear();
    assert_eq!(tailer.rounds(4), ["new"]);
}

#[test]
fn watch_ends_when_its_file_is_busy_or_no_longer_a_target() {
    let root = local_dir();
    let paths = create_logs(root.path(), 2);
    let watches = Watches::new(usize::MAX, file_system);
    let mut tailer = Tailer::new(&paths, watches.clone());
    tailer.become_quiet();
    let inodes = watches.inode_count();

    for _ in 0..2 {
        append(&paths[0], "new");
        assert_eq!(tailer.rounds(1), ["new"]);
    }
    assert_eq!(watches.inode_count(), inodes - 2, "the file and its directory");

    tailer.files.follow([], tailer.now);
    assert_eq!(watches.inode_count(), 0);
}

#[test]
fn components_that_share_a_file_each_get_its_events() {
    let root = local_dir();
    let paths = create_logs(root.path(), 1);
    let watches = Watches::new(usize::MAX, file_system);
    let mut tailers = [(); 3].map(|()| Tailer::new(&paths, watches.clone()));
    tailers.iter_mut().for_each(Tailer::become_quiet);

    let [mut first, mut second, stopped] = tailers;
    drop(stopped);
    append(&paths[0], "new");
    assert_eq!([first.rounds(1), second.rounds(1)], [["new"], ["new"]]);
}

#[test]
fn change_without_an_event_is_found_by_the_safeguard_poll() {
    let root = local_dir();
    let paths = create_logs(root.path(), 1);
    let watches = Watches::new(usize::MAX, file_system);
    let mut tailer = Tailer::new(&paths, watches.clone());
    tailer.become_quiet();

    append(&paths[0], "new");
    watches.discard_events();
    assert!(tailer.rounds(4).is_empty());
    assert_eq!(tailer.rounds(36), ["new"]);
}

#[test]
fn write_through_a_hard_link_is_read_in_the_next_round() {
    let root = local_dir();
    let (paths, link) = (create_logs(root.path(), 1), root.path().join("link"));
    fs::hard_link(&paths[0], &link).unwrap();
    let mut tailer = Tailer::watching(&paths);
    tailer.become_quiet();
    assert_eq!(tailer.active_count(), 0);

    append(&link, "new");
    assert_eq!(tailer.rounds(1), ["new"]);
}

#[test]
fn file_with_space_for_a_memory_mapping_is_polled() {
    let root = local_dir();
    let paths = create_logs(root.path(), 1);
    let watches = Watches::new(usize::MAX, file_system);
    let mut tailer = Tailer::new(&paths, watches.clone());
    tailer.become_quiet();
    assert_eq!(tailer.active_count(), 0);

    File::options().write(true).open(&paths[0]).unwrap().set_len(4096).unwrap();
    tailer.become_quiet();
    assert_eq!((tailer.active_count(), watches.inode_count()), (1, 0));
}

#[test]
fn position_of_a_watched_file_is_stored_after_a_late_acknowledgment() {
    let root = local_dir();
    let paths = create_logs(root.path(), 1);
    let mut tailer = Tailer::watching(&paths);
    tailer.become_quiet();

    append(&paths[0], "new");
    assert_eq!(tailer.rounds(1), ["new"]);
    let receipts = std::mem::take(&mut *tailer.sink.receipts.lock());
    tailer.become_quiet();
    receipts.into_iter().for_each(Receipt::acknowledge);
    assert!(tailer.files.save_acknowledged());

    let Tailer { files, data, .. } = tailer;
    drop(files);
    append(&paths[0], "later");
    assert_eq!(Tailer::open(&paths, Watches::new(0, file_system), data).rounds(1), ["later"]);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn watching_yields_the_lines_of_polling_in_the_same_rounds(
        steps in proptest::collection::vec((0..10_u8, 0..12_usize), 1..25),
    ) {
        let root = local_dir();
        let paths = create_logs(root.path(), 1);
        let (log, dir) = (&paths[0], paths[0].parent().unwrap());
        let mut watching = Tailer::watching(&paths);
        let mut polling = Tailer::new(&paths, Watches::new(0, file_system));

        for (number, (operation, rounds)) in steps.into_iter().enumerate() {
            let rotated = dir.join(format!("app.log-202601{:02}", number + 1));
            let _ = match operation {
                0 => fs::rename(log, rotated),
                1 => fs::copy(log, rotated).and_then(|_| fs::write(log, "")),
                2 => fs::remove_file(log),
                3 => fs::rename(dir, root.path().join(format!("old{number}"))),
                4 => File::options().append(true).open(log).and_then(|mut file| file.write_all(b"part ")),
                _ => {
                    append(log, &format!("line {number}"));
                    Ok(())
                }
            };

            // At this interval, each round polls a file that has no watch.
            for _ in 0..rounds {
                let second = Duration::from_secs(1);
                prop_assert_eq!(watching.round_after(second), polling.round_after(second));
            }
        }
    }
}
