//! Files that were rotated while the collector was stopped or stalled.

use std::fs::{self, File};
use std::time::SystemTime;

use crate::support::Fixture;

/// The number of lines that are read first, and the number of rotations after that.
const CASES: [(usize, usize); 5] = [(0, 1), (0, 3), (30, 1), (30, 2), (30, 4)];

/// Reads the new lines and stores the position.
fn read_and_acknowledge(fixture: &mut Fixture) {
    fixture.poll_until_idle();
    fixture.sink.acknowledge();
    fixture.poll_until_idle();
    fixture.wait_for_mtime_change();
}

/// Checks that each numbered line has arrived once and in order, and nothing else.
fn assert_delivered_in_order(fixture: &Fixture) {
    fixture.assert_all_received();
    let lines = fixture.sink.lines();
    assert!(lines.iter().all(|line| line.starts_with("line ")), "{lines:?}");
    assert!(lines.is_sorted_by(|a, b| a < b), "{lines:?}");
}

/// Compresses a rotated file without preserving its modification time.
fn compress_with_new_time(fixture: &Fixture, number: usize) {
    fixture.wait_for_mtime_change();
    fixture.compress(number);
    if let Ok(archive) = File::open(fixture.file(&format!("app.log.{number}.gz"))) {
        archive.set_modified(SystemTime::now()).unwrap();
    }
    fixture.wait_for_mtime_change();
}

/// Rotates the log several times between two polls. An older rotated file exists and must not be read.
fn rotate_unobserved(cases: &[(usize, usize)], rotate: impl Fn(&mut Fixture)) {
    for &(read_lines, rotations) in cases {
        for is_stopped in [false, true] {
            println!("{read_lines} lines read, {rotations} rotations, stopped: {is_stopped}");
            let mut fixture = Fixture::new();
            fixture.append("old\n");
            rotate(&mut fixture);
            fixture.start_now();
            fixture.wait_for_mtime_change();
            fixture.write(read_lines);
            read_and_acknowledge(&mut fixture);
            if is_stopped {
                fixture.kill();
            }
            for _ in 0..rotations {
                fixture.write(30);
                rotate(&mut fixture);
                fixture.wait_for_mtime_change();
            }
            fixture.write(30);
            read_and_acknowledge(&mut fixture);
            assert_delivered_in_order(&fixture);
            fixture.kill();
            read_and_acknowledge(&mut fixture);
            assert_delivered_in_order(&fixture);
        }
    }
}

#[test]
fn every_renamed_file_is_read() {
    rotate_unobserved(&CASES, Fixture::rotate_by_rename);
}

#[test]
fn every_compressed_file_is_read() {
    // Each compression frees an inode, which the next file reuses on most file systems.
    rotate_unobserved(&CASES, |fixture| {
        fixture.rotate_by_rename();
        compress_with_new_time(fixture, 1);
    });
}

#[test]
fn every_copy_is_read() {
    rotate_unobserved(&CASES, Fixture::copy_and_truncate);
    rotate_unobserved(&CASES, |fixture| {
        fixture.copy_and_truncate();
        fixture.compress(1);
    });
}

#[test]
fn delayed_compression_with_new_mtime_keeps_file_order() {
    // Nothing identifies the archive of a file that was empty, so that case is left out.
    rotate_unobserved(&[(0, 1), (30, 1), (30, 2), (30, 4)], |fixture| {
        fixture.rotate_by_rename();
        compress_with_new_time(fixture, 2);
    });
}

#[test]
fn file_empty_at_shutdown_is_found_under_a_dated_name() {
    let mut fixture = Fixture::new();
    if fs::metadata(fixture.dir.path()).unwrap().created().is_err() {
        return testkit::outcome::missing_prerequisite(
            "the file system does not record creation times; set TMPDIR to a directory on ext4",
        );
    }
    fixture.append("");
    read_and_acknowledge(&mut fixture);
    fixture.kill();
    for name in ["app-2026-01-30.log", "app-2026-01-31.log"] {
        fixture.write(30);
        fixture.rotate_by_rename();
        fs::rename(fixture.file("app.log.1"), fixture.file(name)).unwrap();
    }
    fixture.write(30);
    read_and_acknowledge(&mut fixture);
    assert_delivered_in_order(&fixture);
}

#[test]
fn rotated_files_are_not_read_without_a_saved_position() {
    let mut fixture = Fixture::new();
    for _ in 0..2 {
        fixture.append("old\n");
        fixture.rotate_by_rename();
        fixture.compress(1);
    }
    fixture.start_now();
    fixture.write(30);
    read_and_acknowledge(&mut fixture);
    fixture.copy_and_truncate();
    fixture.write(30);
    read_and_acknowledge(&mut fixture);
    assert_delivered_in_order(&fixture);
}

#[cfg(unix)]
#[test]
fn file_that_was_rotated_into_another_directory_is_read() {
    let mut fixture = Fixture::new();
    fixture.write(30);
    read_and_acknowledge(&mut fixture);
    fixture.kill();

    fixture.write(30);
    fixture.rotate_by_rename();
    fs::create_dir(fixture.file("old")).unwrap();
    fs::rename(fixture.file("app.log.1"), fixture.file("old/app.log.1")).unwrap();
    fixture.write(30);
    read_and_acknowledge(&mut fixture);
    assert_delivered_in_order(&fixture);
}
