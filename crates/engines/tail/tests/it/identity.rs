//! Which file a position belongs to, among files with similar names, the same header or new inodes.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::time::Duration;

use crate::support::{Scene, header};

/// Reads the new lines and stores the position.
fn read(scene: &mut Scene) {
    scene.round();
    scene.sink.settle();
    scene.round();
    scene.tick();
}

/// Checks that each numbered line and each of `headers` headers has arrived once, and nothing else.
fn check(scene: &Scene, headers: usize) {
    scene.check();
    let (lines, unique) = (scene.sink.lines(), scene.sink.unique());
    assert!(unique.keys().all(|line| line.starts_with("line ")), "{unique:?}");
    assert_eq!((scene.sink.headers(), lines.len()), (headers, unique.len() + 20 * headers));
}

#[test]
fn a_file_with_a_new_inode_resumes_after_a_restart() {
    for lines in [1, 100] {
        let mut scene = Scene::new();
        for _ in 0..3 {
            scene.write(lines);
            read(&mut scene);
            scene.kill();
            scene.restore();
        }
        check(&scene, 0);
    }
}

#[test]
fn overwriting_a_footer_does_not_repeat_a_large_file() {
    let mut scene = Scene::new();
    let mut records: String = (0..2000).map(|number| format!("{number:050}\n")).collect();
    fs::write(scene.log(), format!("{records}]\n")).unwrap();
    read(&mut scene);
    let before = scene.sink.lines().len();
    records.push_str("  one more\n");
    let mut file = fs::OpenOptions::new().write(true).open(scene.log()).unwrap();
    std::io::Write::write_all(&mut file, format!("{records}]\n").as_bytes()).unwrap();
    read(&mut scene);
    assert_eq!((before, scene.sink.lines().len()), (2001, 2003));
}

#[test]
fn rotated_targets_with_new_inodes_are_not_reread() {
    let mut scene = Scene::new();
    (scene.with_older, scene.header) = (true, header());
    for _ in 0..3 {
        scene.rename();
        scene.write(5);
        read(&mut scene);
        scene.wait(Duration::from_secs(10));
        read(&mut scene);
    }
    scene.kill();
    scene.restore();
    scene.write(5);
    read(&mut scene);
    check(&scene, 3);
}

#[test]
fn a_new_file_with_the_same_header_is_read_from_its_start() {
    let rotations: [fn(&mut Scene); 4] = [
        Scene::rename,
        Scene::copy_and_truncate,
        |scene| {
            scene.rename();
            scene.compress(1);
        },
        |scene| {
            scene.rename();
            fs::rename(scene.file("app.log.1"), scene.file("previous")).unwrap();
        },
    ];
    // With 0 lines, only the header has been read, and the new file contains all of that.
    for (read_lines, is_stopped) in [(5, false), (5, true), (0, false), (0, true)] {
        for (number, rotate) in rotations.iter().enumerate() {
            if read_lines == 0 && number == 1 {
                continue; // the same inode with the same bytes is the same file
            }
            println!("rotation {number}, {read_lines} lines read, stopped: {is_stopped}");
            let mut scene = Scene::new();
            scene.header = header();
            scene.write(read_lines);
            read(&mut scene);
            if is_stopped {
                scene.kill();
            }
            scene.write(2);
            rotate(&mut scene);
            scene.write(50);
            read(&mut scene);
            check(&scene, 2);
        }
    }
}

#[test]
fn same_header_files_rotated_while_stopped_are_read() {
    for read_lines in [0, 5] {
        let mut scene = Scene::new();
        scene.header = header();
        scene.write(read_lines);
        read(&mut scene);
        scene.kill();
        for _ in 0..3 {
            scene.write(10);
            scene.rename();
            scene.compress(1);
            scene.tick();
        }
        scene.write(10);
        read(&mut scene);
        check(&scene, 4);
    }
}

#[test]
fn a_truncation_is_detected_under_backpressure() {
    let mut scene = Scene::new();
    scene.header = header();
    scene.sink.set_full(true);
    scene.write(5);
    read(&mut scene);
    scene.copy_and_truncate();
    scene.write(50);
    scene.sink.set_full(false);
    read(&mut scene);
    check(&scene, 2);
}

#[test]
fn short_file_recreated_with_same_content_is_reread() {
    let mut scene = Scene::new();
    scene.append("done\n");
    read(&mut scene);
    scene.delete();
    scene.append("done\n");
    read(&mut scene);
    assert_eq!(scene.sink.lines(), ["done", "done"]);
}

#[test]
fn a_numbered_target_with_the_same_header_is_read() {
    let mut scene = Scene::new();
    (scene.others, scene.header) = (vec!["app-2.log", "app-3.log"], header());
    scene.write(5);
    read(&mut scene);
    scene.append_to("app-2.log", &(header() + "second\n"));
    scene.append_to("app-3.log", &header());
    scene.find();
    read(&mut scene);
    assert!(scene.sink.unique().contains_key("second"));
    assert_eq!(scene.sink.lines().len(), 46, "app-3.log may still be a copy that is being written");
    scene.wait(Duration::from_secs(10));
    read(&mut scene);
    assert_eq!(scene.sink.lines().len(), 66);
}

#[test]
fn copy_found_before_truncation_is_not_reread() {
    // The log may be written between the copy and the truncation.
    for (lines, late_lines) in [(3, 0), (100, 0), (100, 3)] {
        let mut scene = Scene::new();
        scene.with_older = true;
        scene.write(lines);
        read(&mut scene);
        fs::copy(scene.log(), scene.file("app.log.1")).unwrap();
        scene.write(late_lines);
        scene.find();
        read(&mut scene);
        fs::write(scene.log(), "").unwrap();
        scene.write(2);
        for _ in 0..3 {
            read(&mut scene);
            scene.wait(Duration::from_secs(10));
            scene.find();
        }
        check(&scene, 0);
    }
}

#[test]
fn neighbor_is_not_read_when_target_is_recreated() {
    for (name, is_older) in [("app.log_8443", true), ("app.log_8443", false), ("app.log.2", true)] {
        let mut scene = Scene::new();
        if is_older {
            scene.append_to(name, "foreign\n");
            scene.tick();
        }
        scene.write(1);
        read(&mut scene);
        scene.tick();
        scene.append_to(name, "foreign\n");
        scene.delete();
        scene.write(1);
        read(&mut scene);
        check(&scene, 0);
    }
}

#[test]
fn same_header_neighbor_is_not_read_when_target_is_truncated() {
    for read_lines in [0, 2] {
        let mut scene = Scene::new();
        scene.header = header();
        scene.append_to("app-2.log", &header());
        scene.tick();
        scene.write(read_lines);
        read(&mut scene);
        scene.append_to("app-2.log", &"foreign\n".repeat(50));
        fs::write(scene.log(), "").unwrap();
        read(&mut scene);
        scene.write(2);
        read(&mut scene);
        check(&scene, 2);
    }
}

#[test]
fn the_rest_of_a_file_is_found_in_its_xz_archive() {
    let mut scene = Scene::new();
    scene.others = vec!["app.log.1.xz"];
    scene.write(30);
    read(&mut scene);
    scene.kill();
    scene.write(30);
    scene.rename();
    scene.compress_xz(1);
    scene.write(30);
    read(&mut scene);
    check(&scene, 0);
}

#[test]
fn compressed_bytes_are_not_sent_as_lines() {
    let signatures: [&[u8]; 3] = [b"\xfd7zXZ\0", b"PK\x03\x04", b"\x04\x22\x4d\x18"];
    for signature in signatures {
        let mut scene = Scene::new();
        scene.others = vec!["app.log.1.xz"];
        // The compressor has not written anything yet.
        scene.append_to("app.log.1.xz", "");
        read(&mut scene);
        fs::write(scene.file("app.log.1.xz"), [signature, b"bytes\n"].concat()).unwrap();
        read(&mut scene);
        assert_eq!(scene.sink.lines().len(), 0);
        assert!(scene.trouble().unwrap().contains("compressed"));
    }
}

#[test]
fn a_position_without_a_checkpoint_resumes() {
    for is_restored in [false, true] {
        let mut scene = Scene::new();
        scene.append("old\nnew\n");
        let inode = fs::metadata(scene.log()).unwrap().ino();
        let hash = xxhash_rust::xxh3::xxh3_64(b"old\n");
        let mut positions = tail::Positions::open(&scene.folder.path().join("data")).unwrap();
        let labels = [("app", "a")].into_iter().collect::<model::Labels>();
        positions
            .add(&format!("{}\n{labels}", scene.log().display()), &format!("{inode} 4 {hash:x} 4 9 4-8@5"));
        positions.save().unwrap();
        if is_restored {
            scene.restore();
        }
        read(&mut scene);
        assert_eq!(scene.sink.unique().into_iter().collect::<Vec<_>>(), [("new".to_owned(), 5)]);
    }
}

/// Writes and rotates the log between two polls, three times. Each poll finds an empty file.
fn rotate_between_polls(rotate: impl Fn(&mut Scene)) {
    for header in [String::new(), header()] {
        let mut scene = Scene::new();
        scene.header = header;
        scene.write(30);
        read(&mut scene);
        for lines in [0, 40, 1, 40] {
            scene.write(lines);
            rotate(&mut scene);
            read(&mut scene);
            scene.wait(Duration::from_secs(6));
        }
        scene.write(30);
        read(&mut scene);
        check(&scene, scene.headers_written);
        scene.kill();
        read(&mut scene);
        check(&scene, scene.headers_written);
    }
}

#[test]
fn the_copy_of_a_file_that_was_empty_at_the_last_poll_is_read() {
    rotate_between_polls(Scene::copy_and_truncate);
    rotate_between_polls(|scene| {
        scene.copy_and_truncate();
        scene.compress(1);
    });
}

#[test]
fn copy_of_previously_empty_file_waits_for_truncation() {
    let mut scene = Scene::new();
    scene.append("");
    read(&mut scene);
    scene.write(30);
    fs::copy(scene.log(), scene.file("app.log.1")).unwrap();
    read(&mut scene);
    fs::write(scene.log(), "").unwrap();
    read(&mut scene);
    scene.write(30);
    read(&mut scene);
    check(&scene, 0);
}

#[test]
fn archive_of_previously_empty_open_file_is_not_read() {
    rotate_between_polls(|scene| {
        scene.rename();
        scene.append("");
        scene.compress(1);
    });
}
