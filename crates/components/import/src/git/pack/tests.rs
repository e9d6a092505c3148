//! Compares the pack reader with Git.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use super::*;

fn git(dir: &Path, arguments: &[&str]) -> String {
    let identity = ["-c", "user.name=a", "-c", "user.email=a@b"];
    let output = Command::new("git").current_dir(dir).args(identity).args(arguments).output().unwrap();

    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

fn scratch(dir: &Path) -> Scratch {
    Scratch::new(dir.join("scratch"), Arc::default())
}

/// Each version replaces another part of the previous one, so Git stores a chain of deltas.
fn version(number: usize, lines: usize) -> String {
    let line = |line: usize| {
        let is_replaced = line * 10 / lines < number;
        format!("{:016x}\n", (line as u64 + u64::from(is_replaced) * 999_983).wrapping_mul(0x9e37_79b9_7f4b))
    };
    (0..lines).map(line).collect()
}

/// Commits four versions of a file.
fn create_history(dir: &Path, lines: usize) {
    git(dir, &["init", "-q"]);
    for number in 0..4 {
        fs::write(dir.join("file"), version(number, lines)).unwrap();
        fs::write(dir.join("empty"), "").unwrap();
        git(dir, &["add", "file", "empty"]);
        git(dir, &["commit", "-qm", "version"]);
    }
}

/// Moves all objects to one pack, for which Git writes an index of version 1. Returns the pack's path.
fn repack(dir: &Path, uses_offsets: bool) -> PathBuf {
    let offsets = format!("repack.useDeltaBaseOffset={uses_offsets}");
    git(dir, &["-c", "pack.indexVersion=1", "-c", &offsets, "repack", "-adfq"]);

    let files = fs::read_dir(dir.join(".git/objects/pack")).unwrap();
    let mut paths = files.map(|file| file.unwrap().path());
    paths.find(|path| path.extension().unwrap() == "pack").unwrap()
}

fn assert_versions_are_read(dir: &Path, lines: usize) {
    let repository = crate::git::fetch::open(dir).unwrap();

    for number in 0..4 {
        let id = git(dir, &["rev-parse", &format!("HEAD~{}:file", 3 - number)]).parse().unwrap();
        let mut bytes = Vec::new();
        read_large_object(&repository, id, &scratch(dir)).unwrap().copy_to(&mut bytes).unwrap();

        assert!(bytes == version(number, lines).as_bytes(), "version {number}");
    }
}

#[test]
fn index_and_objects_match_git() {
    // The larger objects are kept in files.
    for lines in [100, 20_000] {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        create_history(dir, lines);
        assert_versions_are_read(dir, lines);

        for uses_offsets in [true, false] {
            let pack = repack(dir, uses_offsets);
            let index = pack.with_extension("idx");
            assert!(git(dir, &["verify-pack", "-s", index.to_str().unwrap()]).contains("chain length"));
            assert_versions_are_read(dir, lines);

            let expected = fs::read(&index).unwrap();
            fs::remove_file(&index).unwrap();
            write_index(&pack, &scratch(dir)).unwrap();
            assert!(fs::read(&index).unwrap() == expected);
        }

        assert_eq!(fs::read_dir(dir.join("scratch")).into_iter().flatten().count(), 0);
    }
}

#[test]
fn truncated_pack_is_rejected_and_changed_pack_causes_no_panic() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    create_history(dir, 20);
    let valid = fs::read(repack(dir, true)).unwrap();
    let path = dir.join("damaged.pack");

    for position in (0..valid.len()).step_by(3) {
        fs::write(&path, &valid[..position]).unwrap();
        assert!(write_index(&path, &scratch(dir)).is_err(), "{position}");

        let mut changed = valid.clone();
        changed[position] ^= 0xa5;
        fs::write(&path, changed).unwrap();
        drop(write_index(&path, &scratch(dir)));
    }
}

#[test]
fn invalid_deltas_are_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let scratch = scratch(dir.path());
    let mut base = scratch.store(3, |output| io::copy(&mut &b"abc"[..], output)).unwrap();

    let cases: [(&[u8], &str); 7] = [
        (b"\x04\x01\x01x", "does not match its base"),
        (b"\x03\x01\x02xy", "exceeds its declared size"),
        (b"\x03\x02\x01x", "does not have its declared size"),
        (b"\x03\x02\x91\x02\x02", "beyond the end of its base"),
        (b"\x03\x01\x00", "reserved instruction"),
        (b"\x03\xff\xff\xff\xff\x7f", "exceeds 512 MiB"),
        (&[0xff; 11], "invalid size"),
    ];
    for (mut invalid, cause) in cases {
        let error = delta::apply(&mut invalid, &mut base, &scratch).err().unwrap();
        assert!(error.to_string().contains(cause), "{error}");
    }
}
