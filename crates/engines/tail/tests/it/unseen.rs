//! Files that are written and rotated before their path becomes a target.

use std::collections::HashMap;
use std::fs::{self, File};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use tail::Bookmark;

use crate::support::Fixture;

const HOUR: Duration = Duration::from_secs(3600);
const ROTATIONS: [fn(&mut Fixture); 3] = [Fixture::rotate_by_rename, Fixture::copy_and_truncate, compress];

fn compress(log: &mut Fixture) {
    log.rotate_by_rename();
    log.compress(1);
}

fn make_old(path: &Path) {
    File::options().write(true).open(path).unwrap().set_modified(SystemTime::now() - HOUR).unwrap();
}

/// Returns a log with `old_text` and an older rotated file. `targets` get the bookmark of the log.
fn ignored_log(old_text: &str, targets: &[&str]) -> Fixture {
    let mut log = Fixture::new();
    log.append_to("app.log.1", "older\n");
    log.append(old_text);
    make_old(&log.file("app.log.1"));
    make_old(&log.log());

    let bookmark = Bookmark::read(&log.log(), old_text.len() as u64).unwrap();
    assert_eq!(Bookmark::parse(&bookmark.to_string()).as_ref(), Some(&bookmark));

    let paths = targets.iter().map(|name| log.file(name).to_str().unwrap().to_owned());
    log.options.bookmarks = Arc::new(paths.map(|path| (path, bookmark.clone())).collect::<HashMap<_, _>>());
    log
}

/// Starts the reader after all writes so far, and returns its lines.
fn read(log: &mut Fixture) -> Vec<String> {
    log.start_now();

    for _ in 0..3 {
        log.poll_until_idle();
        log.sink.acknowledge();
        log.advance_time(Duration::from_secs(20));
    }
    log.sink.lines()
}

#[test]
fn ignored_file_that_is_written_and_rotated_is_read() {
    let cases = [
        (true, "old\n", &["new", "next"][..]),
        (true, "", &["new", "next"]),
        (false, "old\n", &["old", "new", "next"]),
    ];

    for (from_end, old_text, expected) in cases {
        for (rotation, rotate) in ROTATIONS.into_iter().enumerate() {
            let mut log = ignored_log(old_text, &["app.log"]);
            log.options.from_end = from_end;

            log.append("new\n");
            rotate(&mut log);
            log.append("next\n");

            assert_eq!(read(&mut log), expected, "from_end: {from_end}, {old_text:?}, rotation {rotation}");
        }
    }
}

#[test]
fn ignored_file_that_is_renamed_without_a_write_stays_ignored() {
    for from_end in [true, false] {
        let mut log = ignored_log("old\n", &["app.log"]);
        log.options.from_end = from_end;

        log.rotate_by_rename();
        log.append("next\n");

        assert_eq!(read(&mut log), ["next"], "from_end: {from_end}");
    }
}

#[test]
fn ignored_file_that_is_truncated_and_grows_past_its_size_is_read_from_its_start() {
    let mut log = ignored_log("old\n", &["app.log"]);
    log.options.from_end = true;

    fs::write(log.log(), "new\nnext\n").unwrap();

    assert_eq!(read(&mut log), ["new", "next"]);
}

#[test]
fn rotated_target_continues_at_the_bookmark_of_its_log() {
    for (next_text, expected) in [(None, &["new"][..]), (Some("next\n"), &["new", "next"])] {
        let mut log = ignored_log("old\n", &["app.log", "app.log.1"]);
        log.options.from_end = true;
        log.extra_targets = vec!["app.log.1"];

        log.append("new\n");
        log.rotate_by_rename();
        if let Some(text) = next_text {
            log.append(text);
        }

        assert_eq!(read(&mut log), expected);
    }
}

#[test]
fn file_without_a_recorded_end_is_read_with_its_newer_rotated_files() {
    let mut log = ignored_log("old\n", &[]);
    let bookmark = Bookmark::unknown(&log.log(), SystemTime::now() - HOUR / 2);
    log.options.bookmarks = Arc::new(HashMap::from([(log.log().to_str().unwrap().to_owned(), bookmark)]));
    log.options.from_end = true;

    log.append("new\n");
    log.copy_and_truncate();
    log.append("next\n");

    assert_eq!(read(&mut log), ["old", "new", "next"]);
}

#[test]
fn file_that_is_created_and_rotated_during_a_downtime_is_read() {
    for from_end in [true, false] {
        for (rotation, rotate) in ROTATIONS.into_iter().enumerate() {
            let mut log = Fixture::new();
            log.options.from_end = from_end;
            log.options.started_at = SystemTime::now() - HOUR;
            log.poll_until_idle();
            log.kill();

            log.append("new\n");
            rotate(&mut log);
            log.append("next\n");

            assert_eq!(read(&mut log), ["new", "next"], "from_end: {from_end}, rotation {rotation}");
        }
    }
}

#[test]
fn file_that_was_rotated_long_before_its_path_appears_is_read_unless_the_path_may_be_newly_configured() {
    for (is_reloaded, expected) in [(false, &["older", "new", "next"][..]), (true, &["new", "next"])] {
        let mut log = Fixture::new();
        log.options.started_at = SystemTime::now() - 2 * HOUR;
        log.poll_until_idle();

        log.append_to("app.log.2", "older\n");
        make_old(&log.file("app.log.2"));
        log.append_to("app.log.1", "new\n");
        log.append("next\n");

        if is_reloaded {
            log.reload();
        }
        log.discover();

        assert_eq!(read(&mut log), expected);
    }
}

#[test]
fn change_of_labels_repeats_no_rotated_file() {
    for is_restarted in [false, true] {
        for (rotation, rotate) in ROTATIONS.into_iter().enumerate() {
            let mut log = Fixture::new();
            log.options.started_at = SystemTime::now() - HOUR;
            log.append("old\n");
            log.poll_until_idle();

            rotate(&mut log);
            log.append("current\n");
            assert_eq!(read(&mut log), ["old", "current"]);

            if is_restarted {
                log.kill();
            }
            log.app = "b";
            log.discover();

            assert_eq!(read(&mut log)[2..], ["current"], "restarted: {is_restarted}, rotation {rotation}");
        }
    }
}

#[test]
fn file_from_before_the_first_start_is_not_read_after_its_compression() {
    let mut log = Fixture::new();
    log.append_to("app.log.2", "oldest\n");
    log.append_to("app.log.1", "old\n");
    log.wait_for_mtime_change();

    log.options.from_end = true;
    log.options.started_at = SystemTime::now();
    log.poll_until_idle();
    log.wait_for_mtime_change();

    // The kubelet gives an archive the time of its compression.
    log.compress(2);
    File::options()
        .write(true)
        .open(log.file("app.log.2.gz"))
        .unwrap()
        .set_modified(SystemTime::now())
        .unwrap();
    log.append("new\n");
    log.discover();

    assert_eq!(read(&mut log), ["new"]);
}
