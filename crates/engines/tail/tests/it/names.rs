//! The path that lines are labeled with, after renames and with links.

use std::fs;
use std::os::unix::fs::{MetadataExt as _, symlink};

use crate::support::Fixture;

/// Updates the targets, reads the new lines and stores the positions.
fn read(fixture: &mut Fixture) {
    fixture.discover();
    for _ in 0..3 {
        fixture.poll_until_idle();
        fixture.sink.acknowledge();
    }
    fixture.wait_for_mtime_change();
}

/// Returns each line after the path that it is labeled with, relative to the directory of the logs.
fn labeled(fixture: &Fixture) -> Vec<String> {
    let lines = fixture.sink.labeled_lines().into_iter();
    lines.map(|(path, line)| format!("{} {line}", path.rsplit_once("/logs/").unwrap().1)).collect()
}

#[test]
fn lines_of_a_renamed_directory_get_the_new_path() {
    for is_stopped in [false, true] {
        let mut fixture = Fixture::new();
        fixture.extra_targets = vec!["staging/a.log", "production/a.log"];
        fs::create_dir(fixture.file("staging")).unwrap();
        fixture.append_to("staging/a.log", "1\n");
        read(&mut fixture);

        for (number, [from, to]) in (2..).zip([["staging", "production"], ["production", "staging"]]) {
            if is_stopped {
                fixture.kill();
            }
            fs::rename(fixture.file(from), fixture.file(to)).unwrap();
            read(&mut fixture);
            fixture.append_to(&format!("{to}/a.log"), &format!("{number}\n"));
            read(&mut fixture);
        }
        fixture.kill();
        fixture.append_to("staging/a.log", "4\n");
        read(&mut fixture);

        let expected = ["staging/a.log 1", "production/a.log 2", "staging/a.log 3", "staging/a.log 4"];
        assert_eq!(labeled(&fixture), expected, "stopped: {is_stopped}");
    }
}

#[test]
fn files_that_swap_their_names_swap_their_labels() {
    let mut fixture = Fixture::new();
    fixture.extra_targets = vec!["a.log", "b.log"];
    fixture.append_to("a.log", "1\n");
    fixture.append_to("b.log", "2\n");
    read(&mut fixture);

    for [from, to] in [["a.log", "c"], ["b.log", "a.log"], ["c", "b.log"]] {
        fs::rename(fixture.file(from), fixture.file(to)).unwrap();
    }
    read(&mut fixture);
    fixture.append_to("a.log", "3\n");
    read(&mut fixture);
    fixture.append_to("b.log", "4\n");
    read(&mut fixture);

    assert_eq!(labeled(&fixture), ["a.log 1", "b.log 2", "a.log 3", "b.log 4"]);
}

#[test]
fn a_rotated_target_keeps_the_name_of_its_log() {
    let mut fixture = Fixture::new();
    fixture.includes_rotated = true;
    fixture.append("1\n");
    read(&mut fixture);
    fixture.rotate_by_rename();
    fixture.append("2\n");
    read(&mut fixture);
    fixture.append_to("app.log.1", "3\n");
    read(&mut fixture);

    assert_eq!(labeled(&fixture), ["app.log 1", "app.log 2", "app.log 3"]);
}

#[test]
fn a_file_is_preferred_to_its_symbolic_link() {
    let mut fixture = Fixture::new();
    fixture.extra_targets = vec!["a"];
    symlink(fixture.log(), fixture.file("a")).unwrap();
    for number in 1..=3 {
        fixture.rotate_by_rename();
        fixture.append(&format!("{number}\n"));
        read(&mut fixture);
    }

    assert_eq!(labeled(&fixture), ["app.log 1", "app.log 2", "app.log 3"]);
}

#[test]
fn the_shortest_hard_link_continues_a_file() {
    for is_stopped in [false, true] {
        let mut fixture = Fixture::new();
        fixture.extra_targets = vec!["b", "a"];
        fixture.append("1\n");
        read(&mut fixture);

        if is_stopped {
            fixture.kill();
        }
        for name in ["b", "a"] {
            fs::hard_link(fixture.log(), fixture.file(name)).unwrap();
        }
        read(&mut fixture);
        fixture.append("2\n");
        read(&mut fixture);
        fs::remove_file(fixture.file("a")).unwrap();
        read(&mut fixture);
        fixture.append("3\n");
        read(&mut fixture);

        assert_eq!(labeled(&fixture), ["app.log 1", "a 2", "b 3"], "stopped: {is_stopped}");
    }
}

#[test]
fn a_file_with_the_inode_and_first_line_of_a_deleted_one_is_new() {
    let mut fixture = Fixture::new();
    fixture.extra_targets = vec!["run1.log", "run2.log"];
    fixture.append_to("run1.log", "starting\n");
    read(&mut fixture);
    fixture.kill();

    fs::remove_file(fixture.file("run1.log")).unwrap();
    fixture.append_to("run2.log", "starting\nready\n");
    // Not every file system reuses the inode at once.
    let metadata = fs::metadata(fixture.file("run2.log")).unwrap();
    let mut positions = tail::Positions::open(&fixture.dir.path().join("data")).unwrap();
    let (slot, entry) = positions.iter().find(|(_, entry)| entry.key.contains("run1.log")).unwrap();
    let value = format!("{} {}", metadata.ino(), entry.value.split_once(' ').unwrap().1);
    positions.set(slot, &value);
    positions.save().unwrap();
    read(&mut fixture);

    // Without creation times, this cannot be distinguished from a rename.
    let expected: &[&str] = match metadata.created() {
        Ok(_) => &["run1.log starting", "run2.log starting", "run2.log ready"],
        Err(_) => &["run1.log starting", "run2.log ready"],
    };
    assert_eq!(labeled(&fixture), expected);
}
