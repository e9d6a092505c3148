//! Extracts an archive of a released version's working directory.
//!
//! An archive holds the storage directory `data/`, a `config.alloy` that opens it, and the files that its
//! sources read. Read positions have the placeholder `DIRECTORY` instead of the working directory.

use std::collections::HashMap;
use std::fmt::Write as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use tempfile::TempDir;
use tokio::process::Command;

use crate::released::fixture;

/// Extracts `tests/released/<name>.tar.gz` into a new directory, as if the release had run there.
pub async fn extract(name: &str) -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    let root = directory.path().canonicalize().unwrap();

    let mut tar = Command::new("tar");
    tar.arg("-xzf").arg(fixture(&format!("{name}.tar.gz"))).current_dir(&root);
    assert!(tar.status().await.unwrap().success(), "failed to extract {name}");

    for file in position_files(&root.join("data")) {
        relocate_positions(&file, &root);
    }
    directory
}

/// Returns the paths of all `positions.v1` files below a directory.
fn position_files(directory: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            files.extend(position_files(&path));
        } else if path.ends_with("positions.v1") {
            files.push(path);
        }
    }
    files
}

/// Extraction gives each log file a new path and inode. Writes them into a positions file.
///
/// This deliberately does not use the collector's code, which may write a newer format.
fn relocate_positions(file: &Path, root: &Path) {
    let original = std::fs::read_to_string(file).unwrap().replace("DIRECTORY", root.to_str().unwrap());
    let mut inodes: HashMap<&str, u64> = HashMap::new();
    let mut relocated = String::new();

    for line in original.lines().filter(|line| !line.is_empty()) {
        let (_checksum, record) = line.split_once(' ').unwrap();
        let (entry, change) = record.split_at(record.find(['=', ' ', '-']).unwrap());

        // The description of a file starts with its path. Other sources have no inode.
        if let Some(description) = change.strip_prefix('=') {
            let path = description.split("\\n").next().unwrap();
            if let Some(metadata) = root.join(path).metadata().ok().filter(std::fs::Metadata::is_file) {
                inodes.insert(entry, metadata.ino());
            }
        }

        let position = change.strip_prefix(' ').and_then(|position| position.split_once(' '));
        let record = match (inodes.get(entry), position) {
            (Some(inode), Some((_old_inode, rest))) => format!("{entry} {inode} {rest}"),
            _ => record.to_owned(),
        };

        let mut checksum = flate2::Crc::new();
        checksum.update(record.as_bytes());
        write!(relocated, "\n{:08x} {record}", checksum.sum()).unwrap();
    }

    std::fs::write(file, relocated + "\n").unwrap();
}
