//! Recognizes an archive as the compressed form of a log that was read as plain text, so that it continues
//! at the position of that log.

use std::cmp::Reverse;
use std::io;
use std::path::Path;

use error_kind::ErrorKind;

use crate::content::FileContent;
use crate::generations::log_names;
use crate::identity::{Checkpoint, ContentMatch, CurrentFile, MAX_HEADER, compare};
use crate::mark::Mark;
use crate::options::Options;
use crate::position_index::{PositionClaim, PositionIndex};
use crate::skipped::{ReadProblem, SkipReason};
use crate::slots::Slot;

/// The result of the search for the log that an archive was made from.
pub(crate) enum Original {
    /// The archive has taken over the log's position.
    Continued(PositionClaim, Mark),
    /// The archive cannot be read yet without repeating lines.
    Pending(SkipReason),
    /// No log that was read has the archive's content.
    Unknown,
}

/// The position of a plain file that starts like the archive.
struct Candidate {
    slot: Slot,
    path: String,
    mark: Mark,
}

/// Searches for the original of the archive at `path`, which has no position of its own.
pub(crate) fn find_original(
    archive: &mut CurrentFile,
    path: &str,
    labels: &str,
    index: &mut PositionIndex,
    options: &Options,
) -> Original {
    for candidate in candidates(archive, path, labels, index, options) {
        match is_original(&candidate, archive) {
            Ok(true) => return take_over(candidate, archive, labels, index),
            Ok(false) => {}
            Err(error) => {
                let message = format!("the archive is corrupt or still being written: {error}");
                let problem = ReadProblem { message, needs_action: false, kind: ErrorKind::Other };
                return Original::Pending(SkipReason::Incomplete(problem));
            }
        }
    }

    Original::Unknown
}

/// Returns the positions that may belong to the original, starting with the one that covers the most bytes.
fn candidates(
    archive: &CurrentFile,
    path: &str,
    labels: &str,
    index: &PositionIndex,
    options: &Options,
) -> Vec<Candidate> {
    let archive_names = log_names(path);

    let mut candidates = Vec::new();
    for (slot, stored_path) in index.paths(labels) {
        if options.format_of(stored_path).is_some() {
            continue;
        }
        let Some(mark) = index.mark(slot) else { continue };
        if mark.head.length == 0 || !mark.head.matches(&archive.head) {
            continue;
        }

        // Unrelated logs can share a header, so the names must confirm a short match.
        let is_related = mark.checkpoint.end > MAX_HEADER
            || log_names(stored_path).iter().any(|name| archive_names.contains(name));
        if is_related {
            candidates.push(Candidate { slot, path: stored_path.to_owned(), mark });
        }
    }

    candidates.sort_by_key(|candidate| Reverse((candidate.mark.checkpoint.end, candidate.slot)));
    candidates
}

fn is_original(candidate: &Candidate, archive: &mut CurrentFile) -> io::Result<bool> {
    if !archive.matches(&candidate.mark)? {
        return Ok(false);
    }

    // An archive that is longer than a log which still exists only shares its header with that log.
    match size_at_path(candidate) {
        Some(size) => Ok(Checkpoint::read(&mut archive.content, size + 1)?.is_none()),
        None => Ok(true),
    }
}

/// Returns the size of the candidate's file, if it is still at its path.
fn size_at_path(candidate: &Candidate) -> Option<u64> {
    let mut content = FileContent::open(Path::new(&candidate.path), None).ok()?;
    let head = content.head().ok()?;

    let is_same = content.inode().ok()? == candidate.mark.inode
        && compare(&candidate.mark, &head, &mut content).ok()? == ContentMatch::Same;
    content.size().ok()?.filter(|_| is_same)
}

fn take_over(
    candidate: Candidate,
    archive: &CurrentFile,
    labels: &str,
    index: &mut PositionIndex,
) -> Original {
    // The reader has the original open, and reads the rest even if the file has been deleted.
    if index.is_held(candidate.slot) {
        return Original::Pending(SkipReason::OriginalIsHeld(candidate.slot));
    }

    let mark = candidate.mark.with_inode(archive.id.inode);
    index.record_move(candidate.slot, labels, archive.id);
    index.positions.set(candidate.slot, &mark.encode());
    Original::Continued(index.claim(candidate.slot), mark)
}
