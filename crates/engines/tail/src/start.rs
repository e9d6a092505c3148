//! Where reading starts in a file that has no stored position.

use std::io;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use platform::fs::Stat;

use crate::content::{Buffer, FileContent};
use crate::follow::unix_nanos;
use crate::lines::TextEncoding;
use crate::options::{Options, StartPosition};
use crate::positions::Positions;

/// The key of the entry that stores the time of the first start. The keys of files contain a newline.
const FIRST_START_KEY: &str = "first start";
/// The number of trailing bytes that are searched for the start of the last line.
const LAST_LINE_SEARCH_BYTES: u64 = 64 << 10;

/// Returns when the component first started with these positions, and stores that time if it is missing.
pub(crate) fn load_first_start(positions: &mut Positions, started_at: SystemTime) -> SystemTime {
    let stored = positions.iter().find(|(_, entry)| &*entry.key == FIRST_START_KEY);
    if let Some(nanos) = stored.and_then(|(_, entry)| entry.value.parse().ok()) {
        return UNIX_EPOCH + Duration::from_nanos(nanos);
    }

    // Release 1.0.0 did not store the time, but it was running when it created the positions file.
    let first_start = positions.created_at().unwrap_or(started_at);
    positions.add(FIRST_START_KEY, &unix_nanos(first_start).to_string());
    first_start
}

/// Returns the start for the first file that is found at a path. `labels` is the key of the target's labels.
pub(crate) fn start_position(
    path: &str,
    labels: &str,
    metadata: &Stat,
    first_start: SystemTime,
    options: &Options,
) -> StartPosition {
    // A file that is younger than the component has no old lines.
    if is_created_since(metadata, options.started_at) {
        return StartPosition::At(0);
    }

    let is_plain = options.format_of(path).is_none();
    // The old content of a file with a bookmark has a position, so a file without one is entirely new.
    let is_new = is_created_since(metadata, first_start) || options.bookmarks.contains_key(path);
    let skips_existing = is_plain && options.from_end && !is_new;
    match (options.legacy_positions)(path, labels) {
        Some(StartPosition::At(offset)) if is_plain && offset > metadata.len() => StartPosition::At(0),
        Some(start_position) if is_plain || start_position != StartPosition::End => start_position,
        None if skips_existing => StartPosition::End,
        _ => StartPosition::At(0),
    }
}

fn is_created_since(metadata: &Stat, time: SystemTime) -> bool {
    metadata.created().is_ok_and(|created| created >= time)
}

/// Returns the offset at which the last line of a file starts.
pub(crate) fn last_line_offset(
    content: &mut FileContent,
    size: u64,
    head: &[u8],
    options: &Options,
) -> io::Result<u64> {
    let from = size.saturating_sub(LAST_LINE_SEARCH_BYTES) & !1;
    let mut last = Buffer::default();
    content.read(from, LAST_LINE_SEARCH_BYTES as usize, &mut last)?;

    Ok(from + TextEncoding::detect(head, options.encoding).complete_len(&last) as u64)
}
