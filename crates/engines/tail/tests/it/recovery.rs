//! Files that were rotated while the collector was stopped or stalled.

use std::fs::{self, File};
use std::time::SystemTime;

use crate::support::Scene;

/// The number of lines that are read first, and the number of rotations after that.
const CASES: [(usize, usize); 5] = [(0, 1), (0, 3), (30, 1), (30, 2), (30, 4)];

/// Reads the new lines and stores the position.
fn read(scene: &mut Scene) {
    scene.round();
    scene.sink.settle();
    scene.round();
    scene.tick();
}

/// Checks that each numbered line has arrived once and in order, and nothing else.
fn check(scene: &Scene) {
    scene.check();
    let lines = scene.sink.lines();
    assert!(lines.iter().all(|line| line.starts_with("line ")), "{lines:?}");
    assert!(lines.is_sorted_by(|a, b| a < b), "{lines:?}");
}

/// Compresses a rotated file without preserving its modification time.
fn compress_with_new_time(scene: &Scene, number: usize) {
    scene.tick();
    scene.compress(number);
    if let Ok(archive) = File::open(scene.file(&format!("app.log.{number}.gz"))) {
        archive.set_modified(SystemTime::now()).unwrap();
    }
    scene.tick();
}

/// Rotates the log several times between two polls. An older rotated file exists and must not be read.
fn rotate_unobserved(cases: &[(usize, usize)], rotate: impl Fn(&mut Scene)) {
    for &(read_lines, rotations) in cases {
        for is_stopped in [false, true] {
            println!("{read_lines} lines read, {rotations} rotations, stopped: {is_stopped}");
            let mut scene = Scene::new();
            scene.append("old\n");
            rotate(&mut scene);
            scene.tick();
            scene.write(read_lines);
            read(&mut scene);
            if is_stopped {
                scene.kill();
            }
            for _ in 0..rotations {
                scene.write(30);
                rotate(&mut scene);
                scene.tick();
            }
            scene.write(30);
            read(&mut scene);
            check(&scene);
            scene.kill();
            read(&mut scene);
            check(&scene);
        }
    }
}

#[test]
fn every_renamed_file_is_read() {
    rotate_unobserved(&CASES, Scene::rename);
}

#[test]
fn every_compressed_file_is_read() {
    // Each compression frees an inode, which the next file reuses on most file systems.
    rotate_unobserved(&CASES, |scene| {
        scene.rename();
        compress_with_new_time(scene, 1);
    });
}

#[test]
fn every_copy_is_read() {
    rotate_unobserved(&CASES, Scene::copy_and_truncate);
    rotate_unobserved(&CASES, |scene| {
        scene.copy_and_truncate();
        scene.compress(1);
    });
}

#[test]
fn delayed_compression_with_new_mtime_keeps_file_order() {
    // Nothing identifies the archive of a file that was empty, so that case is left out.
    rotate_unobserved(&[(0, 1), (30, 1), (30, 2), (30, 4)], |scene| {
        scene.rename();
        compress_with_new_time(scene, 2);
    });
}

#[test]
fn file_empty_at_shutdown_is_found_under_a_dated_name() {
    let mut scene = Scene::new();
    if fs::metadata(scene.folder.path()).unwrap().created().is_err() {
        return println!("skipped: the file system does not record creation times");
    }
    scene.append("");
    read(&mut scene);
    scene.kill();
    for name in ["app-2026-01-30.log", "app-2026-01-31.log"] {
        scene.write(30);
        scene.rename();
        fs::rename(scene.file("app.log.1"), scene.file(name)).unwrap();
    }
    scene.write(30);
    read(&mut scene);
    check(&scene);
}

#[test]
fn rotated_files_are_not_read_without_a_saved_position() {
    let mut scene = Scene::new();
    for _ in 0..2 {
        scene.append("old\n");
        scene.rename();
        scene.compress(1);
    }
    scene.write(30);
    read(&mut scene);
    scene.copy_and_truncate();
    scene.write(30);
    read(&mut scene);
    check(&scene);
}
