//! Tests of individual rotation and restart scenarios.

use std::time::Duration;

use crate::support::Fixture;

/// Checks that each line arrived once and in order.
fn assert_delivered_once(fixture: &Fixture) {
    fixture.assert_all_received();
    let lines = fixture.sink.lines();
    assert!(lines.is_sorted(), "out of order or duplicated: {lines:?}");
    assert_eq!(lines.len(), fixture.sink.unique().len());
}

#[test]
fn line_is_forwarded_once_it_is_terminated() {
    let mut fixture = Fixture::new();
    fixture.append("a\nb");
    fixture.poll_until_idle();
    assert_eq!(fixture.sink.lines(), ["a"]);
    fixture.append("c\n\n");
    fixture.poll_until_idle();
    assert_eq!(fixture.sink.lines(), ["a", "bc", ""]);
}

#[test]
fn unterminated_last_line_of_deleted_file_is_forwarded() {
    let mut fixture = Fixture::new();
    fixture.append("a\nb");
    fixture.poll_until_idle();
    std::fs::remove_file(fixture.log()).unwrap();
    fixture.poll_until_idle();
    assert_eq!(fixture.sink.lines(), ["a"]);
    fixture.advance_time(Duration::from_secs(10));
    fixture.poll_until_idle();
    assert_eq!(fixture.sink.lines(), ["a", "b"]);
}

#[test]
fn lines_around_a_rotation_arrive_once() {
    let mut fixture = Fixture::new();
    fixture.write(100);
    fixture.poll_until_idle();
    for _ in 0..3 {
        fixture.write(50);
        fixture.rotate_by_rename();
        fixture.write(50);
        fixture.poll_until_idle();
    }
    assert_delivered_once(&fixture);
}

#[test]
fn files_created_and_rotated_between_polls_are_read() {
    let mut fixture = Fixture::new();
    fixture.write(100);
    fixture.poll_until_idle();
    for _ in 0..3 {
        fixture.write(30);
        fixture.rotate_by_rename();
    }
    fixture.compress(2);
    fixture.write(30);
    fixture.poll_until_idle();
    assert_delivered_once(&fixture);
}

#[test]
fn rotations_while_stopped_lose_nothing() {
    let mut fixture = Fixture::new();
    fixture.write(100);
    fixture.poll_until_idle();
    fixture.sink.acknowledge();
    fixture.poll_until_idle();
    fixture.kill();
    fixture.write(30);
    fixture.rotate_by_rename();
    fixture.write(30);
    fixture.rotate_by_rename();
    fixture.compress(2);
    fixture.write(30);
    fixture.poll_until_idle();
    assert_delivered_once(&fixture);
}

#[test]
fn copytruncate_remainder_is_read_from_the_copy() {
    let mut fixture = Fixture::new();
    fixture.write(100);
    fixture.poll_until_idle();
    fixture.write(30);
    fixture.copy_and_truncate();
    fixture.write(5);
    fixture.poll_until_idle();
    fixture.write(300);
    fixture.copy_and_truncate();
    fixture.write(600);
    fixture.poll_until_idle();
    assert_delivered_once(&fixture);
}

#[test]
fn file_truncated_and_rewritten_to_same_length_is_new() {
    let mut fixture = Fixture::new();
    fixture.write(100);
    fixture.poll_until_idle();
    let length = std::fs::metadata(fixture.log()).unwrap().len();
    fixture.write(10);
    fixture.copy_and_truncate();
    while std::fs::metadata(fixture.log()).unwrap().len() <= length {
        fixture.write(1);
    }
    fixture.poll_until_idle();
    assert_delivered_once(&fixture);
}

#[test]
fn file_replaced_by_a_longer_one_is_read_immediately() {
    let mut fixture = Fixture::new();
    fixture.write(100);
    fixture.append("no end");
    fixture.poll_until_idle();
    fixture.poll_until_idle();
    let new = fixture.dir.path().join("new");
    std::fs::write(&new, std::fs::read_to_string(fixture.log()).unwrap() + " yet\nmore\n").unwrap();
    std::fs::rename(new, fixture.log()).unwrap();
    fixture.poll_until_idle();
    let lines = fixture.sink.unique();
    assert!(lines.len() == 102 && lines.contains_key("no end yet") && lines.contains_key("more"));
}

#[test]
fn files_rotated_before_first_start_are_ignored() {
    let mut fixture = Fixture::new();
    fixture.append("old\n");
    fixture.rotate_by_rename();
    fixture.start_now();
    fixture.append("new\n");
    fixture.poll_until_idle();
    assert_eq!(fixture.sink.lines(), ["new"]);
}

#[test]
fn from_end_skips_only_existing_lines() {
    let mut fixture = Fixture::new();
    fixture.append("old\npart");
    fixture.options.from_end = true;
    fixture.options.started_at = std::time::SystemTime::now() + Duration::from_secs(1);
    fixture.poll_until_idle();
    fixture.append(" of a line\n");
    fixture.rotate_by_rename();
    fixture.append("new\n");
    fixture.poll_until_idle();
    assert_eq!(fixture.sink.lines(), ["part of a line", "new"]);
}

#[test]
fn lost_lines_are_resent() {
    let mut fixture = Fixture::new();
    fixture.write(10);
    fixture.poll_until_idle();
    fixture.sink.acknowledge();
    fixture.write(10);
    fixture.poll_until_idle();
    fixture.sink.drop_receipts();
    fixture.poll_until_idle();
    fixture.assert_all_received();
    assert_eq!(fixture.sink.lines().len(), 30);
}

#[test]
fn repeated_losses_are_resent_with_a_growing_backoff() {
    let mut fixture = Fixture::new();
    fixture.write(1);

    // The rounds are 2 s apart.
    let mut rounds_with_a_send = Vec::new();
    for round in 0..50 {
        let sent_before = fixture.sink.lines().len();
        fixture.poll_until_idle();
        fixture.sink.drop_receipts();
        if fixture.sink.lines().len() > sent_before {
            rounds_with_a_send.push(round);
        }
    }
    assert_eq!(rounds_with_a_send, [0, 1, 2, 3, 5, 9, 17, 32, 47]);

    // A successful delivery resets the backoff.
    fixture.advance_time(Duration::from_secs(30));
    fixture.poll_until_idle();
    fixture.sink.acknowledge();
    fixture.write(1);
    fixture.poll_until_idle();
    fixture.sink.drop_receipts();
    fixture.poll_until_idle();
    assert_eq!(fixture.sink.lines().len(), 12);
}

#[test]
fn from_end_reads_a_file_that_was_created_during_a_restart() {
    let mut fixture = Fixture::new();
    if std::fs::metadata(fixture.dir.path()).unwrap().created().is_err() {
        return testkit::outcome::missing_prerequisite(
            "the file system does not record creation times; set TMPDIR to a directory on ext4",
        );
    }
    fixture.options.from_end = true;
    fixture.options.started_at -= Duration::from_secs(1);
    fixture.poll_until_idle();
    fixture.kill();

    fixture.write(3);
    fixture.options.started_at = std::time::SystemTime::now() + Duration::from_secs(1);
    fixture.poll_until_idle();

    assert_delivered_once(&fixture);
}

#[test]
fn nothing_is_read_under_backpressure() {
    let mut fixture = Fixture::new();
    fixture.sink.set_full(true);
    fixture.write(10);
    fixture.poll_until_idle();
    assert_eq!(fixture.sink.lines().len(), 0);
    fixture.rotate_by_rename();
    fixture.write(10);
    fixture.poll_until_idle();
    fixture.sink.set_full(false);
    fixture.poll_until_idle();
    assert_delivered_once(&fixture);
}

#[test]
fn overlong_line_is_split() {
    let mut fixture = Fixture::new();
    let long = "ü".repeat(1_300_000);
    fixture.append(&format!("a\n{long}\nb\n"));
    fixture.poll_until_idle();
    let lines = fixture.sink.lines();
    assert_eq!((lines.len(), lines[1].len()), (5, 1 << 20));
    assert_eq!(lines[1..4].concat(), long);
}

#[test]
fn line_of_maximum_length_is_not_split() {
    let mut fixture = Fixture::new();
    fixture.append(&format!("{}\r\nb\n", "x".repeat(1 << 20)));
    fixture.poll_until_idle();
    assert_eq!(fixture.sink.lines().iter().map(String::len).collect::<Vec<_>>(), [1 << 20, 1]);
}

#[test]
fn copy_made_while_stopped_is_not_reread_as_a_new_target() {
    let mut fixture = Fixture::new();
    fixture.includes_rotated = true;
    // Repeat, because the result once depended on the polling order of the paths.
    for _ in 0..12 {
        fixture.write(50);
        fixture.poll_until_idle();
        fixture.sink.acknowledge();
        fixture.poll_until_idle();
        fixture.kill();
        fixture.write(5);
        fixture.copy_and_truncate();
    }
    fixture.poll_until_idle();
    fixture.assert_all_received();
    assert_eq!(fixture.sink.lines().len(), 12 * 55);
}

#[test]
fn unreadable_paths_are_reported() {
    let mut fixture = Fixture::new();
    std::fs::create_dir(fixture.log()).unwrap();
    fixture.poll_until_idle();
    assert_eq!(fixture.problem().unwrap(), "the path is a directory");
    std::fs::remove_dir(fixture.log()).unwrap();
    std::os::unix::fs::symlink(fixture.log(), fixture.log()).unwrap();
    fixture.poll_until_idle();
    assert!(fixture.problem().unwrap().contains("symbolic links"));
    std::fs::remove_file(fixture.log()).unwrap();
    std::fs::write(fixture.log(), [0x1f, 0x8b, 8, 0, 1, 2, 3]).unwrap();
    fixture.poll_until_idle();
    assert!(fixture.problem().unwrap().contains("compressed"));
    std::fs::remove_file(fixture.log()).unwrap();
    fixture.write(1);
    fixture.poll_until_idle();
    assert_eq!(fixture.problem(), None);
    assert_delivered_once(&fixture);
}

#[test]
fn compressed_files_are_read_once() {
    let mut fixture = Fixture::new();
    fixture.append("a\nb");
    fixture.rotate_by_rename();
    fixture.compress(1);
    std::fs::rename(fixture.log().with_extension("log.1.gz"), fixture.log()).unwrap();
    fixture.options.format = Some(tail::Format::Gzip);
    fixture.poll_until_idle();
    fixture.sink.acknowledge();
    fixture.poll_until_idle();
    fixture.kill();
    fixture.poll_until_idle();
    assert_eq!(fixture.sink.lines(), ["a", "b"]);
    let archive = std::fs::read(fixture.log()).unwrap();
    std::fs::write(fixture.log(), &archive[..archive.len() - 9]).unwrap();
    fixture.poll_until_idle();
    assert!(fixture.problem().is_some());
}

#[test]
fn valid_prefix_of_corrupt_archive_is_read_once() {
    let mut fixture = Fixture::new();
    fixture.write(20_000);
    fixture.rotate_by_rename();
    fixture.compress(1);
    let archive = std::fs::read(fixture.log().with_extension("log.1.gz")).unwrap();
    std::fs::write(fixture.log(), &archive[..archive.len() / 2]).unwrap();
    fixture.options.format = Some(tail::Format::Gzip);
    for is_restarted in [false, false, false, true, false] {
        fixture.poll_until_idle();
        fixture.sink.acknowledge();
        fixture.discover();
        fixture.poll_until_idle();
        assert!(fixture.problem().is_some());
        if is_restarted {
            fixture.kill();
        }
    }
    let lines = fixture.sink.lines().len();
    assert!(lines > 1000 && lines == fixture.sink.unique().len(), "{lines}");
}

#[test]
fn copy_of_short_file_is_not_reread_as_a_new_target() {
    let mut fixture = Fixture::new();
    fixture.includes_rotated = true;
    for _ in 0..12 {
        fixture.write(5);
        fixture.poll_until_idle();
        fixture.copy_and_truncate();
        fixture.discover();
        fixture.poll_until_idle();
    }
    fixture.assert_all_received();
    assert_eq!(fixture.sink.lines().len(), 12 * 5);
}

#[test]
fn briefly_missing_path_continues_as_the_same_log() {
    let mut fixture = Fixture::new();
    fixture.write(100);
    fixture.poll_until_idle();
    for _ in 0..3 {
        fixture.write(50);
        fixture.rotate_by_rename();
        fixture.discover();
        fixture.poll_until_idle();
        fixture.write(50);
        fixture.poll_until_idle();
        fixture.discover();
        fixture.write(10);
        fixture.poll_until_idle();
        fixture.poll_until_idle();
        fixture.sink.acknowledge();
        fixture.write(10);
        fixture.poll_until_idle();
    }
    assert_delivered_once(&fixture);
}

#[test]
fn file_rotated_after_previous_one_finished_is_read() {
    let mut fixture = Fixture::new();
    fixture.write(100);
    fixture.poll_until_idle();
    fixture.sink.acknowledge();
    fixture.rotate_by_rename();
    fixture.discover();
    fixture.poll_until_idle();
    fixture.advance_time(Duration::from_secs(10));
    fixture.poll_until_idle();
    fixture.write(50);
    fixture.rotate_by_rename();
    fixture.write(10);
    fixture.discover();
    fixture.poll_until_idle();
    assert_delivered_once(&fixture);
}

#[test]
fn path_missing_at_startup_is_followed_later() {
    let mut fixture = Fixture::new();
    fixture.write(100);
    fixture.poll_until_idle();
    fixture.sink.acknowledge();
    fixture.poll_until_idle();
    fixture.write(10);
    fixture.kill();
    fixture.rotate_by_rename();
    fixture.poll_until_idle();
    for _ in 0..3 {
        fixture.write(10);
        fixture.rotate_by_rename();
        fixture.discover();
        fixture.poll_until_idle();
    }
    fixture.write(10);
    fixture.discover();
    fixture.poll_until_idle();
    fixture.poll_until_idle();
    fixture.assert_all_received();
}

#[test]
fn symlinked_log_is_rotated_in_its_target_directory() {
    let mut fixture = Fixture::new();
    let log = fixture.log();
    let real = fixture.dir.path().join("real");
    std::fs::create_dir(&real).unwrap();
    let file = |name: &str| real.join(name);
    std::fs::write(file("0.log"), "a\n").unwrap();
    std::os::unix::fs::symlink(file("0.log"), &log).unwrap();
    fixture.poll_until_idle();
    fixture.kill();
    std::fs::write(file("0.log"), "a\nb\n").unwrap();
    std::fs::rename(file("0.log"), file("0.log.20261222-140500")).unwrap();
    std::fs::write(file("0.log"), "c\n").unwrap();
    fixture.poll_until_idle();
    fixture.kill();
    std::fs::write(file("0.log"), "c\nd\n").unwrap();
    std::fs::write(file("next"), "e\n").unwrap();
    std::fs::remove_file(&log).unwrap();
    std::os::unix::fs::symlink(file("next"), &log).unwrap();
    fixture.poll_until_idle();
    assert_eq!(fixture.sink.unique().into_keys().collect::<String>(), "abcde");
}

#[test]
fn renamed_file_is_read_until_a_new_file_appears() {
    let mut fixture = Fixture::new();
    fixture.write(10);
    fixture.poll_until_idle();
    fixture.sink.acknowledge();
    let older = fixture.dir.path().join("logs/app.log.1");
    std::fs::rename(fixture.log(), &older).unwrap();
    fixture.poll_until_idle();
    fixture.advance_time(Duration::from_secs(12));
    fixture.poll_until_idle();
    fixture.write(5);
    fixture.poll_until_idle();
    assert_eq!(fixture.sink.lines().len(), 15);
}

/// Lets `seconds` pass, in which all lines are acknowledged.
fn run_for(fixture: &mut Fixture, seconds: u64) {
    for _ in 0..seconds.div_ceil(2) {
        fixture.poll_until_idle();
        fixture.sink.acknowledge();
    }
}

#[test]
fn writer_that_keeps_the_renamed_file_open_loses_nothing() {
    for (has_new_lines, includes_rotated) in [(false, false), (true, false), (true, true)] {
        let mut fixture = Fixture::new();
        fixture.includes_rotated = includes_rotated;
        fixture.append("a\n");
        run_for(&mut fixture, 2);
        fixture.rotate_by_rename();
        fixture.append(if has_new_lines { "new\n" } else { "" });

        for line in ["b\n", "c\n"] {
            for _ in 0..6 {
                fixture.discover();
                run_for(&mut fixture, 10);
            }
            fixture.append_to("app.log.1", line);
        }
        run_for(&mut fixture, 12);
        fixture.kill();
        fixture.append_to("app.log.1", "d\n");
        run_for(&mut fixture, 4);

        let mut lines = fixture.sink.lines();
        lines.retain(|line| line != "new");
        assert_eq!(lines, ["a", "b", "c", "d"], "{has_new_lines} {includes_rotated}");
        assert_eq!(fixture.sink.lines().len(), 4 + usize::from(has_new_lines));
    }
}

#[test]
fn writer_that_never_reopens_its_file_is_followed_through_further_rotations() {
    let mut fixture = Fixture::new();
    fixture.append("a\n");
    for _ in 0..3 {
        run_for(&mut fixture, 30);
        fixture.rotate_by_rename();
        fixture.append("");
    }
    run_for(&mut fixture, 30);

    fixture.append_to("app.log.3", "b\n");
    run_for(&mut fixture, 12);
    assert_eq!(fixture.sink.lines(), ["a", "b"]);
}

#[test]
fn old_worker_is_followed_while_others_write_to_later_files() {
    for includes_rotated in [false, true] {
        let mut fixture = Fixture::new();
        fixture.includes_rotated = includes_rotated;
        fixture.write(1);

        for number in 1..=15 {
            fixture.discover();
            run_for(&mut fixture, 30);
            fixture.rotate_by_rename();
            fixture.write(1);
            fixture.discover();
            run_for(&mut fixture, 30);
            if number % 5 == 0 {
                fixture.append_to(&format!("app.log.{number}"), "old\n");
            }
        }
        run_for(&mut fixture, 30);

        let lines = fixture.sink.lines();
        assert_eq!(lines.iter().filter(|line| *line == "old").count(), 3, "{includes_rotated}");
        assert_eq!(lines.len(), 19, "{includes_rotated}");
    }
}

#[cfg(unix)]
#[test]
fn files_between_an_old_workers_file_and_the_current_one_are_read() {
    for (is_stopped, written_late) in [(false, &[4][..]), (true, &[4]), (true, &[2, 3, 4])] {
        let mut fixture = Fixture::new();
        fixture.write(1);
        run_for(&mut fixture, 4);
        if is_stopped {
            fixture.kill();
        }

        for _ in 0..4 {
            fixture.wait_for_mtime_change();
            fixture.rotate_by_rename();
            fixture.write(1);
        }
        for number in written_late {
            fixture.wait_for_mtime_change();
            fixture.append_to(&format!("app.log.{number}"), "old\n");
        }
        run_for(&mut fixture, 30);

        let (old, numbered): (Vec<_>, Vec<_>) =
            fixture.sink.lines().into_iter().partition(|line| line == "old");
        assert_eq!((old.len(), numbered.len()), (written_late.len(), 5), "{is_stopped}");
        assert!(numbered.is_sorted(), "{numbered:?}");
    }
}

#[cfg(unix)]
#[test]
fn files_after_the_archive_of_an_old_workers_file_are_read() {
    for further_rotations in 1..=3 {
        let mut fixture = Fixture::new();
        fixture.write(1);
        run_for(&mut fixture, 4);
        fixture.kill();

        fixture.wait_for_mtime_change();
        fixture.rotate_by_rename();
        fixture.write(1);
        fixture.wait_for_mtime_change();
        fixture.append_to("app.log.1", "old\n");
        for _ in 0..further_rotations {
            fixture.wait_for_mtime_change();
            fixture.rotate_by_rename();
            fixture.compress(2);
            fixture.write(1);
        }
        run_for(&mut fixture, 30);

        assert_eq!(fixture.sink.lines().len(), 3 + further_rotations, "{:?}", fixture.sink.lines());
    }
}

#[test]
fn rotated_file_that_grows_and_is_compressed_during_a_stop_is_finished() {
    for includes_rotated in [false, true] {
        let mut fixture = Fixture::new();
        fixture.includes_rotated = includes_rotated;
        fixture.append("a\n");
        run_for(&mut fixture, 2);
        fixture.rotate_by_rename();
        fixture.append("new\n");
        for _ in 0..4 {
            fixture.discover();
            run_for(&mut fixture, 10);
        }

        fixture.kill();
        fixture.append_to("app.log.1", "b\n");
        fixture.compress(1);
        run_for(&mut fixture, 30);
        fixture.kill();
        run_for(&mut fixture, 4);

        assert_eq!(fixture.sink.lines(), ["a", "new", "b"], "{includes_rotated}");
    }
}

#[test]
fn line_that_is_written_in_parts_to_a_renamed_file_stays_whole() {
    let mut fixture = Fixture::new();
    fixture.append("a\n");
    run_for(&mut fixture, 2);
    fixture.rotate_by_rename();
    fixture.append("");

    fixture.append_to("app.log.1", "sp");
    for _ in 0..10 {
        run_for(&mut fixture, 4);
        fixture.append_to("app.log.1", "lit\nsp");
    }
    run_for(&mut fixture, 2);
    assert_eq!(fixture.sink.lines()[1..], ["split"; 10]);
}

#[cfg(target_os = "linux")]
#[test]
fn only_eight_renamed_files_stay_open_until_their_deletion() {
    let open_files = |fixture: &Fixture| {
        let links = std::fs::read_dir("/proc/self/fd").unwrap();
        let targets = links.filter_map(|link| std::fs::read_link(link.ok()?.path()).ok());
        targets.filter(|target| target.starts_with(fixture.log().parent().unwrap())).count()
    };
    let mut fixture = Fixture::new();
    for _ in 0..12 {
        fixture.rotate_by_rename();
        fixture.append_to("app.log", "line\n");
        run_for(&mut fixture, 20);
    }
    assert_eq!(open_files(&fixture), 9);

    std::fs::remove_file(fixture.file("app.log.1")).unwrap();
    run_for(&mut fixture, 12);
    assert_eq!(open_files(&fixture), 8);
}

#[test]
fn last_line_of_deleted_file_arrives_after_target_removal() {
    let mut fixture = Fixture::new();
    fixture.append("a\npanic");
    fixture.poll_until_idle();
    std::fs::remove_file(fixture.log()).unwrap();
    fixture.discover();
    fixture.poll_until_idle();
    fixture.advance_time(Duration::from_secs(3));
    fixture.poll_until_idle();
    assert_eq!(fixture.sink.lines(), ["a", "panic"]);
}
