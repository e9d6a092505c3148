//! File metadata on Unix. `windows.rs` has the same functions.

use std::fs::{self, Metadata};
use std::os::unix::fs::MetadataExt as _;

/// Returns the Unix time of the last access.
pub fn accessed(metadata: &Metadata) -> i64 {
    metadata.atime()
}

/// Returns the Unix time of the last change to the content or the metadata.
pub fn changed(metadata: &Metadata) -> i64 {
    metadata.ctime()
}

/// Returns the Unix time of the last write.
pub fn modified(metadata: &Metadata) -> i64 {
    metadata.mtime()
}

/// Returns the permission bits.
pub fn mode(metadata: &Metadata) -> u32 {
    metadata.mode() & 0o777
}

/// Returns the name of the owner.
pub fn owner(metadata: &Metadata) -> Option<String> {
    Some(account_name("/etc/passwd", metadata.uid()))
}

/// Returns the name of the group.
pub fn group(metadata: &Metadata) -> Option<String> {
    Some(account_name("/etc/group", metadata.gid()))
}

/// Returns the name of a user or group, or its ID if the database has no entry for it.
fn account_name(database: &str, id: u32) -> String {
    let (text, id) = (fs::read_to_string(database).unwrap_or_default(), id.to_string());
    let line = text.lines().find(|line| line.split(':').nth(2) == Some(id.as_str()));
    line.and_then(|line| line.split(':').next()).map_or(id, str::to_owned)
}
