//! Files of a journal that can't be read. The library passes over them without a word while it can open
//! another one.

use std::fs::{self, File};
use std::io::{ErrorKind, Read as _};
use std::path::{Path, PathBuf};

/// A file begins with this, four bytes of flags that a reader may ignore, and four that it has to know
/// (<https://systemd.io/JOURNAL_FILE_FORMAT/#header>).
const SIGNATURE: &[u8] = b"LPKSHHRH";
/// Those that sdjournal 0.1.15 knows (`src/format.rs`): xz, LZ4, keyed hashes, zstd, compact.
const KNOWN_FLAGS: u32 = 0x1f;

pub(super) const RIGHTS: &str = "may not be read: add the collector's user to the group systemd-journal";

/// Each with its cause. Journals lie in these folders, or in one of their machine below.
pub(super) fn files(folders: &[PathBuf]) -> Vec<String> {
    let list = |folder: &Path| fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
    let near: Vec<PathBuf> = folders.iter().flat_map(|folder| list(folder)).collect();
    let is_machine = |path: &&PathBuf| path.file_name().is_some_and(|name| name.len() == 32);
    let below = near.iter().filter(is_machine).flat_map(|folder| list(folder));
    let journals =
        near.iter().cloned().chain(below).filter(|path| path.extension().is_some_and(|end| end == "journal"));
    let mut told: Vec<_> =
        journals.filter_map(|path| Some(format!("{} {}", path.display(), cause(&path)?))).collect();
    told.sort();
    told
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
