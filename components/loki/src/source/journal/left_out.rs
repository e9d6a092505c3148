//! Files of a journal that can't be read. The library passes over them without a word while it can open
//! another one.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{ErrorKind, Read as _};
use std::os::unix::fs::DirEntryExt as _;
use std::path::{Path, PathBuf};

/// A file begins with this, four bytes of flags that a reader may ignore, and four that it has to know
/// (<https://systemd.io/JOURNAL_FILE_FORMAT/#header>).
const SIGNATURE: &[u8] = b"LPKSHHRH";
/// Those that sdjournal 0.1.15 knows (`src/format.rs`): xz, LZ4, keyed hashes, zstd, compact.
const KNOWN_FLAGS: u32 = 0x1f;

pub(super) const RIGHTS: &str = "may not be read: add the collector's user to the group systemd-journal";

/// All files with their inodes. Journals lie in these folders, or in one of their machine below.
pub(super) fn listing(folders: &[PathBuf]) -> BTreeMap<PathBuf, u64> {
    let list = |folder: &PathBuf| {
        fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| (entry.path(), entry.ino()))
    };
    let mut all: BTreeMap<PathBuf, u64> = folders.iter().flat_map(list).collect();
    let is_machine = |path: &&PathBuf| path.file_name().is_some_and(|name| name.len() == 32);
    let below: Vec<_> = all.keys().filter(is_machine).flat_map(list).collect();
    all.extend(below);
    all
}

/// Each with its cause.
pub(super) fn files(folders: &[PathBuf]) -> Vec<String> {
    let journals =
        listing(folders).into_keys().filter(|path| path.extension().is_some_and(|end| end == "journal"));
    journals.filter_map(|path| Some(format!("{} {}", path.display(), cause(&path)?))).collect()
}

fn cause(path: &Path) -> Option<&'static str> {
    let mut head = [0; 16];
    if let Err(error) = File::open(path).and_then(|mut file| file.read_exact(&mut head)) {
        // Else journald has just removed it, or not written it yet.
        return (error.kind() == ErrorKind::PermissionDenied).then_some(RIGHTS);
    }
    let flags = u32::from_le_bytes([head[12], head[13], head[14], head[15]]);
    let is_newer = head.starts_with(SIGNATURE) && flags & !KNOWN_FLAGS != 0;
    is_newer.then_some("is of a newer format: look for a newer collector")
}
