//! Tests of individual rotation and restart scenarios.

use std::time::Duration;

use crate::support::Scene;

/// Checks that each line arrived once and in order.
fn check_once(scene: &Scene) {
    scene.check();
    let lines = scene.sink.lines();
    assert!(lines.is_sorted(), "out of order or duplicated: {lines:?}");
    assert_eq!(lines.len(), scene.sink.unique().len());
}

#[test]
fn line_is_forwarded_once_it_is_terminated() {
    let mut scene = Scene::new();
    scene.append("a\nb");
    scene.round();
    assert_eq!(scene.sink.lines(), ["a"]);
    scene.append("c\n\n");
    scene.round();
    assert_eq!(scene.sink.lines(), ["a", "bc", ""]);
}

#[test]
fn unterminated_last_line_of_deleted_file_is_forwarded() {
    let mut scene = Scene::new();
    scene.append("a\nb");
    scene.round();
    std::fs::remove_file(scene.log()).unwrap();
    scene.round();
    assert_eq!(scene.sink.lines(), ["a"]);
    scene.wait(Duration::from_secs(10));
    scene.round();
    assert_eq!(scene.sink.lines(), ["a", "b"]);
}

#[test]
fn lines_around_a_rotation_arrive_once() {
    let mut scene = Scene::new();
    scene.write(100);
    scene.round();
    for _ in 0..3 {
        scene.write(50);
        scene.rename();
        scene.write(50);
        scene.round();
    }
    check_once(&scene);
}

#[test]
fn files_created_and_rotated_between_polls_are_read() {
    let mut scene = Scene::new();
    scene.write(100);
    scene.round();
    for _ in 0..3 {
        scene.write(30);
        scene.rename();
    }
    scene.compress(2);
    scene.write(30);
    scene.round();
    check_once(&scene);
}

#[test]
fn rotations_while_stopped_lose_nothing() {
    let mut scene = Scene::new();
    scene.write(100);
    scene.round();
    scene.sink.settle();
    scene.round();
    scene.kill();
    scene.write(30);
    scene.rename();
    scene.write(30);
    scene.rename();
    scene.compress(2);
    scene.write(30);
    scene.round();
    check_once(&scene);
}

#[test]
fn copytruncate_remainder_is_read_from_the_copy() {
    let mut scene = Scene::new();
    scene.write(100);
    scene.round();
    scene.write(30);
    scene.copy_and_truncate();
    scene.write(5);
    scene.round();
    scene.write(300);
    scene.copy_and_truncate();
    scene.write(600);
    scene.round();
    check_once(&scene);
}

#[test]
fn file_truncated_and_rewritten_to_same_length_is_new() {
    let mut scene = Scene::new();
    scene.write(100);
    scene.round();
    let length = std::fs::metadata(scene.log()).unwrap().len();
    scene.write(10);
    scene.copy_and_truncate();
    while std::fs::metadata(scene.log()).unwrap().len() <= length {
        scene.write(1);
    }
    scene.round();
    check_once(&scene);
}

#[test]
fn file_replaced_by_a_longer_one_is_read_immediately() {
    let mut scene = Scene::new();
    scene.write(100);
    scene.append("no end");
    scene.round();
    scene.round();
    let new = scene.folder.path().join("new");
    std::fs::write(&new, std::fs::read_to_string(scene.log()).unwrap() + " yet\nmore\n").unwrap();
    std::fs::rename(new, scene.log()).unwrap();
    scene.round();
    let lines = scene.sink.unique();
    assert!(lines.len() == 102 && lines.contains_key("no end yet") && lines.contains_key("more"));
}

#[test]
fn files_rotated_before_first_start_are_ignored() {
    let mut scene = Scene::new();
    scene.append("old\n");
    scene.rename();
    scene.append("new\n");
    scene.round();
    assert_eq!(scene.sink.lines(), ["new"]);
}

#[test]
fn from_end_skips_only_existing_lines() {
    let mut scene = Scene::new();
    scene.append("old\npart");
    scene.options.from_end = true;
    scene.options.began = std::time::SystemTime::now() + Duration::from_secs(1);
    scene.round();
    scene.append(" of a line\n");
    scene.rename();
    scene.append("new\n");
    scene.round();
    assert_eq!(scene.sink.lines(), ["part of a line", "new"]);
}

#[test]
fn lost_lines_are_resent() {
    let mut scene = Scene::new();
    scene.write(10);
    scene.round();
    scene.sink.settle();
    scene.write(10);
    scene.round();
    scene.sink.lose();
    scene.round();
    scene.check();
    assert_eq!(scene.sink.lines().len(), 30);
}

#[test]
fn nothing_is_read_under_backpressure() {
    let mut scene = Scene::new();
    scene.sink.set_full(true);
    scene.write(10);
    scene.round();
    assert_eq!(scene.sink.lines().len(), 0);
    scene.rename();
    scene.write(10);
    scene.round();
    scene.sink.set_full(false);
    scene.round();
    check_once(&scene);
}

#[test]
fn overlong_line_is_split() {
    let mut scene = Scene::new();
    let long = "ü".repeat(1_300_000);
    scene.append(&format!("a\n{long}\nb\n"));
    scene.round();
    let lines = scene.sink.lines();
    assert_eq!((lines.len(), lines[1].len()), (5, 1 << 20));
    assert_eq!(lines[1..4].concat(), long);
}

#[test]
fn line_of_maximum_length_is_not_split() {
    let mut scene = Scene::new();
    scene.append(&format!("{}\r\nb\n", "x".repeat(1 << 20)));
    scene.round();
    assert_eq!(scene.sink.lines().iter().map(String::len).collect::<Vec<_>>(), [1 << 20, 1]);
}

#[test]
fn copy_made_while_stopped_is_not_reread_as_a_new_target() {
    let mut scene = Scene::new();
    scene.with_older = true;
    // Repeat, because the result once depended on the polling order of the paths.
    for _ in 0..12 {
        scene.write(50);
        scene.round();
        scene.sink.settle();
        scene.round();
        scene.kill();
        scene.write(5);
        scene.copy_and_truncate();
    }
    scene.round();
    scene.check();
    assert_eq!(scene.sink.lines().len(), 12 * 55);
}

#[test]
fn unreadable_paths_are_reported() {
    let mut scene = Scene::new();
    std::fs::create_dir(scene.log()).unwrap();
    scene.round();
    assert_eq!(scene.trouble().unwrap(), "the path is a directory");
    std::fs::remove_dir(scene.log()).unwrap();
    std::os::unix::fs::symlink(scene.log(), scene.log()).unwrap();
    scene.round();
    assert!(scene.trouble().unwrap().contains("symbolic links"));
    std::fs::remove_file(scene.log()).unwrap();
    std::fs::write(scene.log(), [0x1f, 0x8b, 8, 0, 1, 2, 3]).unwrap();
    scene.round();
    assert!(scene.trouble().unwrap().contains("compressed"));
    std::fs::remove_file(scene.log()).unwrap();
    scene.write(1);
    scene.round();
    assert_eq!(scene.trouble(), None);
    check_once(&scene);
}

#[test]
fn compressed_files_are_read_once() {
    let mut scene = Scene::new();
    scene.append("a\nb");
    scene.rename();
    scene.compress(1);
    std::fs::rename(scene.log().with_extension("log.1.gz"), scene.log()).unwrap();
    scene.options.format = Some(tail::Format::Gzip);
    scene.round();
    scene.sink.settle();
    scene.round();
    scene.kill();
    scene.round();
    assert_eq!(scene.sink.lines(), ["a", "b"]);
    let whole = std::fs::read(scene.log()).unwrap();
    std::fs::write(scene.log(), &whole[..whole.len() - 9]).unwrap();
    scene.round();
    assert!(scene.trouble().is_some());
}

#[test]
fn valid_prefix_of_corrupt_archive_is_read_once() {
    let mut scene = Scene::new();
    scene.write(20_000);
    scene.rename();
    scene.compress(1);
    let whole = std::fs::read(scene.log().with_extension("log.1.gz")).unwrap();
    std::fs::write(scene.log(), &whole[..whole.len() / 2]).unwrap();
    scene.options.format = Some(tail::Format::Gzip);
    for is_restarted in [false, false, false, true, false] {
        scene.round();
        scene.sink.settle();
        scene.find();
        scene.round();
        assert!(scene.trouble().is_some());
        if is_restarted {
            scene.kill();
        }
    }
    let lines = scene.sink.lines().len();
    assert!(lines > 1000 && lines == scene.sink.unique().len(), "{lines}");
}

#[test]
fn copy_of_short_file_is_not_reread_as_a_new_target() {
    let mut scene = Scene::new();
    scene.with_older = true;
    for _ in 0..12 {
        scene.write(5);
        scene.round();
        scene.copy_and_truncate();
        scene.find();
        scene.round();
    }
    scene.check();
    assert_eq!(scene.sink.lines().len(), 12 * 5);
}

#[test]
fn briefly_missing_path_continues_as_the_same_log() {
    let mut scene = Scene::new();
    scene.write(100);
    scene.round();
    for _ in 0..3 {
        scene.write(50);
        scene.rename();
        scene.find();
        scene.round();
        scene.write(50);
        scene.round();
        scene.find();
        scene.write(10);
        scene.round();
        scene.round();
        scene.sink.settle();
        scene.write(10);
        scene.round();
    }
    check_once(&scene);
}

#[test]
fn file_rotated_after_previous_one_finished_is_read() {
    let mut scene = Scene::new();
    scene.write(100);
    scene.round();
    scene.sink.settle();
    scene.rename();
    scene.find();
    scene.round();
    scene.wait(Duration::from_secs(10));
    scene.round();
    scene.write(50);
    scene.rename();
    scene.write(10);
    scene.find();
    scene.round();
    check_once(&scene);
}

#[test]
fn path_missing_at_startup_is_followed_later() {
    let mut scene = Scene::new();
    scene.write(100);
    scene.round();
    scene.sink.settle();
    scene.round();
    scene.write(10);
    scene.kill();
    scene.rename();
    scene.round();
    for _ in 0..3 {
        scene.write(10);
        scene.rename();
        scene.find();
        scene.round();
    }
    scene.write(10);
    scene.find();
    scene.round();
    scene.round();
    scene.check();
}

#[test]
fn symlinked_log_is_rotated_in_its_target_directory() {
    let mut scene = Scene::new();
    let log = scene.log();
    let real = scene.folder.path().join("real");
    std::fs::create_dir(&real).unwrap();
    let file = |name: &str| real.join(name);
    std::fs::write(file("0.log"), "a\n").unwrap();
    std::os::unix::fs::symlink(file("0.log"), &log).unwrap();
    scene.round();
    scene.kill();
    std::fs::write(file("0.log"), "a\nb\n").unwrap();
    std::fs::rename(file("0.log"), file("0.log.20261222-140500")).unwrap();
    std::fs::write(file("0.log"), "c\n").unwrap();
    scene.round();
    scene.kill();
    std::fs::write(file("0.log"), "c\nd\n").unwrap();
    std::fs::write(file("next"), "e\n").unwrap();
    std::fs::remove_file(&log).unwrap();
    std::os::unix::fs::symlink(file("next"), &log).unwrap();
    scene.round();
    assert_eq!(scene.sink.unique().into_keys().collect::<String>(), "abcde");
}

#[test]
fn renamed_file_is_read_until_a_new_file_appears() {
    let mut scene = Scene::new();
    scene.write(10);
    scene.round();
    scene.sink.settle();
    let older = scene.folder.path().join("logs/app.log.1");
    std::fs::rename(scene.log(), &older).unwrap();
    scene.round();
    scene.wait(Duration::from_secs(12));
    scene.round();
    scene.write(5);
    scene.round();
    assert_eq!(scene.sink.lines().len(), 15);
}

#[test]
fn last_line_of_deleted_file_arrives_after_target_removal() {
    let mut scene = Scene::new();
    scene.append("a\npanic");
    scene.round();
    std::fs::remove_file(scene.log()).unwrap();
    scene.find();
    scene.round();
    scene.wait(Duration::from_secs(3));
    scene.round();
    assert_eq!(scene.sink.lines(), ["a", "panic"]);
}
