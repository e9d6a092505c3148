//! Extracts an archive of a released version's working directory.
//!
//! An archive holds the storage directory `data/`, a `config.alloy` that opens it, and the files that its
//! sources read. Read positions have two placeholders: `DIRECTORY` for the working directory, and
//! `TIME_RANGE` for the start and the end of a partly read Cloudflare range.

use std::collections::HashMap;
use std::fmt::Write as _;
use std::fs::Metadata;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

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

/// Replaces a placeholder in the `config.alloy` of an extracted archive.
pub fn fill_placeholder(root: &Path, placeholder: &str, value: &str) {
    let file = root.join("config.alloy");
    let config = std::fs::read_to_string(&file).unwrap();

    std::fs::write(file, config.replace(placeholder, value)).unwrap();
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

/// Extraction gives each log file a new path, inode and creation time. Writes them into a positions file.
///
/// This deliberately does not use the collector's code, which may write a newer format.
fn relocate_positions(file: &Path, root: &Path) {
    let original = std::fs::read_to_string(file)
        .unwrap()
        .replace("DIRECTORY", root.to_str().unwrap())
        .replace("TIME_RANGE", &last_hour());
    let format = IdentityFormat::of(file);

    let mut log_files: HashMap<&str, Metadata> = HashMap::new();
    let mut relocated = String::new();

    for line in original.lines().filter(|line| !line.is_empty()) {
        let (_checksum, record) = line.split_once(' ').unwrap();
        let (entry, change) = record.split_at(record.find(['=', ' ', '-']).unwrap());

        // The description of a file starts with its path. Other sources have no inode.
        if let Some(description) = change.strip_prefix('=') {
            let path = description.split("\\n").next().unwrap();
            if let Some(metadata) = root.join(path).metadata().ok().filter(Metadata::is_file) {
                log_files.insert(entry, metadata);
            }
        }

        let position = change.strip_prefix(' ').and_then(|position| position.split_once(' '));
        let record = match (log_files.get(entry), position) {
            (Some(metadata), Some((old_inode, rest))) => {
                // A bookmark repeats the inode.
                let rest = rest.replace(&format!(" {old_inode} "), &format!(" {} ", metadata.ino()));
                format!("{entry} {}", format.relocate(&rest, metadata))
            }
            _ => record.to_owned(),
        };

        let mut checksum = flate2::Crc::new();
        checksum.update(record.as_bytes());
        write!(relocated, "\n{:08x} {record}", checksum.sum()).unwrap();
    }

    std::fs::write(file, relocated + "\n").unwrap();
}

/// The leading fields of a position, which identify its file.
#[derive(Clone, Copy)]
enum IdentityFormat {
    /// The format of the log sources.
    Inode,
    /// The format of `local.file_match`.
    InodeAndCreationTime,
}

impl IdentityFormat {
    /// Returns the format of a positions file, which is in the directory of its component.
    fn of(positions_file: &Path) -> Self {
        let directory = positions_file.parent().and_then(Path::file_name).unwrap();

        if directory.to_string_lossy().starts_with("local.file_match.") {
            Self::InodeAndCreationTime
        } else {
            Self::Inode
        }
    }

    /// Returns the position in the extracted file, from the stored fields that follow the inode.
    fn relocate(self, after_inode: &str, extracted: &Metadata) -> String {
        let inode = extracted.ino();

        match self {
            Self::Inode => format!("{inode} {after_inode}"),
            Self::InodeAndCreationTime => {
                let (_old_time, rest) = after_inode.split_once(' ').unwrap();
                let created = extracted.created().map_or(0, unix_nanos);
                format!("{inode} {created} {rest}")
            }
        }
    }
}

/// Returns the last hour as `<start>:<end>`. The original range would be skipped after seven days.
fn last_hour() -> String {
    let end = SystemTime::now();
    let start = end - Duration::from_secs(3600);

    format!("{}:{}", unix_nanos(start), unix_nanos(end))
}

fn unix_nanos(time: SystemTime) -> u128 {
    time.duration_since(UNIX_EPOCH).unwrap().as_nanos()
}
