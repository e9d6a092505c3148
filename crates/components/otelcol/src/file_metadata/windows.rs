//! File metadata on Windows. `unix.rs` has the same functions.

use std::fs::Metadata;
use std::io;
use std::time::{SystemTime, UNIX_EPOCH};

/// Returns the Unix time of the last access.
pub fn accessed(metadata: &Metadata) -> i64 {
    unix_seconds(metadata.accessed())
}

/// Returns the Unix time of the creation or the last write, whichever is later.
pub fn changed(metadata: &Metadata) -> i64 {
    unix_seconds(metadata.created()).max(modified(metadata))
}

/// Returns the Unix time of the last write.
pub fn modified(metadata: &Metadata) -> i64 {
    unix_seconds(metadata.modified())
}

/// Derives permission bits from the read-only attribute, as Go does.
pub fn mode(metadata: &Metadata) -> u32 {
    let access = if metadata.permissions().readonly() { 0o444 } else { 0o666 };
    if metadata.is_dir() { access | 0o111 } else { access }
}

/// Returns `None`: the metadata does not include the owner.
pub fn owner(_: &Metadata) -> Option<String> {
    None
}

/// Returns `None`: the metadata does not include the group.
pub fn group(_: &Metadata) -> Option<String> {
    None
}

/// Returns 0 for a time that is unknown or before the epoch.
fn unix_seconds(time: io::Result<SystemTime>) -> i64 {
    time.ok().and_then(|time| time.duration_since(UNIX_EPOCH).ok()).map_or(0, |age| age.as_secs() as i64)
}
