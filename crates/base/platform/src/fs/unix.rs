//! File functions on Unix.

use std::fs::{self, DirEntry, File, Metadata, Permissions};
use std::io;
pub use std::os::unix::fs::{DirBuilderExt, FileExt, OpenOptionsExt};
use std::os::unix::fs::{DirEntryExt as _, MetadataExt as _, PermissionsExt as _};
use std::path::Path;

use super::{Space, Stat};

/// The bits of `st_mode` that do not encode the file type.
const PERMISSION_BITS: u32 = 0o7777;

fn with_identity(metadata: Metadata) -> Stat {
    Stat { dev: metadata.dev(), ino: metadata.ino(), nlink: metadata.nlink(), metadata }
}

pub(super) fn stat(path: &Path) -> io::Result<Stat> {
    fs::metadata(path).map(with_identity)
}

pub(super) fn fstat(file: &File) -> io::Result<Stat> {
    file.metadata().map(with_identity)
}

pub(super) fn entry_ino(entry: &DirEntry) -> Option<u64> {
    Some(entry.ino())
}

pub(super) fn mode(metadata: &Metadata) -> Option<u32> {
    Some(metadata.mode() & PERMISSION_BITS)
}

pub(super) fn set_mode(path: &Path, mode: u32) -> io::Result<()> {
    fs::set_permissions(path, Permissions::from_mode(mode))
}

pub(super) fn symlink(original: &Path, link: &Path) -> io::Result<()> {
    std::os::unix::fs::symlink(original, link)
}

pub(super) fn sync_directory(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}

pub(super) fn space(path: &Path) -> io::Result<Space> {
    let volume = rustix::fs::statvfs(path)?;
    let bytes = |blocks: u64| blocks.saturating_mul(volume.f_frsize);
    Ok(Space {
        total: bytes(volume.f_blocks),
        available: bytes(volume.f_bavail),
        is_in_memory: is_in_memory(path),
    })
}

#[cfg(target_os = "linux")]
fn is_in_memory(path: &Path) -> bool {
    /// The types of tmpfs and ramfs (`statfs(2)`).
    const TYPES: [u32; 2] = [0x0102_1994, 0x8584_58f6];

    rustix::fs::statfs(path).is_ok_and(|volume| TYPES.contains(&(volume.f_type as u32)))
}

#[cfg(not(target_os = "linux"))]
fn is_in_memory(_: &Path) -> bool {
    false
}

pub(super) fn storage_full_error() -> io::Error {
    rustix::io::Errno::NOSPC.into()
}
