//! File identity: which file a stored position belongs to.
//!
//! A position belongs to the file that contains the bytes that were read. Two hashes check this: one of the
//! start of the file ([`Fingerprint`](crate::content::Fingerprint)), and one of the bytes just before the
//! furthest offset that was read ([`Checkpoint`]). Inodes, names and file times never replace this check.
//! They only select among files that pass it, and identify rotated files that have no position yet.

use std::cell::RefCell;
use std::io;
use std::path::Path;
use std::time::Duration;

use platform::fs::Stat;
use xxhash_rust::xxh3::xxh3_64;

use crate::aliases::has_rotated_file_name;
use crate::content::{Buffer, FileContent};
use crate::generations::{self, FileId, Generation};
use crate::mark::Mark;
use crate::position_index::{PositionClaim, PositionIndex, PositionLookup};

/// The number of bytes that a checkpoint covers.
pub(crate) const CHECKPOINT_WINDOW: usize = 1024;
/// Unrelated logs can share a header, but not one of this size.
pub(crate) const MAX_HEADER: u64 = 64 << 10;
/// How long a file may still be written after it was copied, in nanoseconds.
const COPY_LAG: i64 = Duration::from_secs(10).as_nanos() as i64;
/// Late writes can reorder only the most recent rotated files.
const RECENT_FILES: usize = 4;

/// A hash of the [`CHECKPOINT_WINDOW`] bytes before an offset, or of all bytes before it if there are fewer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Checkpoint {
    /// The offset; 0 if there is no checkpoint.
    pub end: u64,
    pub hash: u64,
}

impl Checkpoint {
    /// Reads the checkpoint at `end`. Returns `None` if the file is shorter.
    pub fn read(content: &mut FileContent, end: u64) -> io::Result<Option<Self>> {
        let length = end.min(CHECKPOINT_WINDOW as u64);
        let mut window = Buffer::default();
        content.read(end - length, length as usize, &mut window)?;
        Ok((window.len() as u64 == length).then(|| Self { end, hash: xxh3_64(&window) }))
    }

    /// Moves the checkpoint of an uncompressed file past any header, ahead of reading. This identifies a
    /// file whose lines are held back by backpressure.
    fn read_ahead(&mut self, content: &mut FileContent) -> io::Result<()> {
        if self.end > MAX_HEADER {
            return Ok(());
        }
        let Some(size) = content.size()?.filter(|size| *size > self.end) else { return Ok(()) };
        let end = size.min(MAX_HEADER + 1);
        let length = end.min(CHECKPOINT_WINDOW as u64);
        let mut window = Buffer::default();
        content.read(end - length, length as usize, &mut window)?;
        // Preallocated space and an unfinished last line may still be overwritten.
        let is_final = window.last().is_some_and(|last| *last == b'\n' || (*last != 0 && end < size));
        if is_final && window.len() as u64 == length {
            *self = Self { end, hash: xxh3_64(&window) };
        }
        Ok(())
    }

    /// Moves the checkpoint to `end`, the end of `piece`. `window` holds the bytes that it covers now.
    /// The checkpoint stays where it is if the two do not cover the new window.
    pub fn advance(&mut self, window: &[u8], piece: &[u8], end: u64) {
        let Some(added) = end.checked_sub(self.end).filter(|added| *added > 0) else { return };
        let length = end.min(CHECKPOINT_WINDOW as u64) as usize;
        if piece.len() >= length {
            *self = Self { end, hash: xxh3_64(&piece[piece.len() - length..]) };
        } else if added <= piece.len() as u64 && window.len() + added as usize >= length {
            let (added, mut bytes) = (added as usize, [0; CHECKPOINT_WINDOW]);
            let retained = length - added;
            bytes[..retained].copy_from_slice(&window[window.len() - retained..]);
            bytes[retained..length].copy_from_slice(&piece[piece.len() - added..]);
            *self = Self { end, hash: xxh3_64(&bytes[..length]) };
        }
    }
}

impl Mark {
    /// Moves the checkpoint ahead of reading, unless the file has been truncated since its head was hashed.
    /// Both hashes must describe the same content, or no file would match the position.
    pub fn read_ahead(&mut self, content: &mut FileContent) -> io::Result<()> {
        let mut checkpoint = self.checkpoint;
        checkpoint.read_ahead(content)?;
        if checkpoint != self.checkpoint && self.head.matches(&content.head()?) {
            self.checkpoint = checkpoint;
        }
        Ok(())
    }
}

/// How the content of a file relates to a position.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ContentMatch {
    /// The file contains the bytes that were read.
    Same,
    /// The file has the same start, but ends before the position.
    Shorter,
    Different,
}

/// Compares a file, whose first bytes are `head`, with a position.
pub(crate) fn compare(mark: &Mark, head: &[u8], content: &mut FileContent) -> io::Result<ContentMatch> {
    if !mark.head.matches(head) {
        return Ok(ContentMatch::Different);
    }
    // Positions that were stored without a checkpoint allow only a check of the length.
    let has_checkpoint = mark.checkpoint.end > 0;
    let end = if has_checkpoint { mark.checkpoint.end } else { mark.acknowledged };
    Ok(match Checkpoint::read(content, end)? {
        None => ContentMatch::Shorter,
        Some(result) if has_checkpoint && result != mark.checkpoint => ContentMatch::Different,
        Some(_) => ContentMatch::Same,
    })
}

/// Whether `other` starts with the whole content of the uncompressed file `part`.
pub(crate) fn is_prefix(part: &mut FileContent, other: &mut FileContent) -> io::Result<bool> {
    let Some(size) = part.size()? else { return Ok(false) };
    Ok(other.head()?.starts_with(&part.head()?)
        && Checkpoint::read(part, size)? == Checkpoint::read(other, size)?)
}

/// The file that a target's path currently refers to.
pub(crate) struct CurrentFile {
    pub id: FileId,
    /// Nanoseconds since the epoch; `None` if the file system does not record it.
    created: Option<i64>,
    pub head: Vec<u8>,
    pub content: FileContent,
}

impl CurrentFile {
    pub fn new(metadata: &Stat, head: Vec<u8>, content: FileContent) -> Self {
        Self {
            id: FileId::from_metadata(metadata),
            created: generations::creation_time(metadata),
            head,
            content,
        }
    }

    pub fn matches(&mut self, mark: &Mark) -> io::Result<bool> {
        Ok(compare(mark, &self.head, &mut self.content)? == ContentMatch::Same)
    }

    /// Finds the file's position: by inode, or else by path if the file has a new inode, as after a restore.
    pub fn find(
        &mut self,
        index: &mut PositionIndex,
        labels: &str,
        path: &str,
    ) -> io::Result<PositionLookup> {
        let mut result = index.find(labels, path, self.id, &mut |mark| self.matches(mark))?;
        if matches!(&result, PositionLookup::Idle(claim, mark) if self.reuses_inode(path, &claim.path, mark))
        {
            result = PositionLookup::NotFound;
        }

        // Deleting or compressing a file frees its inode for the next file, which may have the same header.
        // The position of an archive is done even though the archive still exists.
        let is_plain = matches!(self.content, FileContent::Plain(_));
        if let PositionLookup::Idle(claim, mark) = &result
            && *claim.path == *path
            && (1..=MAX_HEADER).contains(&mark.checkpoint.end)
            && self.created.is_some_and(|created| mark.modified > 0 && created > mark.modified)
            && ((is_plain && mark.is_done) || self.is_rotated(mark, index, labels, path))
        {
            return Ok(PositionLookup::NotFound);
        }
        if !matches!(result, PositionLookup::NotFound) {
            return Ok(result);
        }
        let restored = match self.restored(index, labels, path)? {
            None => self.find_restored_after_rotation(index, labels, path)?,
            restored => restored,
        };
        let Some((claim, mark)) = restored else { return Ok(PositionLookup::NotFound) };
        let mark = mark.with_inode(self.id.inode);
        index.record_move(claim.slot, labels, self.id);
        index.positions.set(claim.slot, &mark.encode());
        Ok(PositionLookup::Idle(claim, mark))
    }

    /// Whether this file, at `path`, has only the inode and the header of the file that was read at
    /// `stored_path`. A rename keeps the creation time, but a rotation may make a copy.
    fn reuses_inode(&self, path: &str, stored_path: &str, mark: &Mark) -> bool {
        stored_path != path
            && matches!(self.content, FileContent::Plain(_))
            && (1..=MAX_HEADER).contains(&mark.checkpoint.end)
            && self.created.is_some_and(|created| created > mark.modified.max(mark.newest_time))
            && !has_rotated_file_name(stored_path, path)
    }

    /// The latest position of this path, if this file matches it and the original no longer exists.
    fn restored(
        &mut self,
        index: &mut PositionIndex,
        labels: &str,
        path: &str,
    ) -> io::Result<Option<(PositionClaim, Mark)>> {
        let Some(stored) = index.stored_positions(labels, path).into_iter().next() else { return Ok(None) };
        let mark = &stored.mark;
        // A short match is common among the runs of one job, so it does not count for a file whose deletion
        // or rotation was observed.
        let is_conclusive = mark.head.is_full() || mark.inode == self.id.inode || !mark.is_done;
        if stored.is_held || mark.head.length == 0 || !is_conclusive || !self.matches(mark)? {
            return Ok(None);
        }
        if self.is_rotated(mark, index, labels, path) || generations::is_renamed(Path::new(path), mark) {
            return Ok(None);
        }
        Ok(Some((index.claim(stored.slot), stored.mark)))
    }

    /// Whether a rotated file, rather than this one, continues a position.
    fn is_rotated(&self, mark: &Mark, index: &mut PositionIndex, labels: &str, path: &str) -> bool {
        generations::search(Path::new(path), |mut files| {
            files.retain(|file| file.modified >= mark.modified);
            let rotated = RotatedFiles::new(files, self.id.inode, index.marks(labels, path));
            rotated
                .locate(mark, index, labels, path)
                .is_some_and(|(_, match_kind)| match_kind == ContentMatch::Same)
        })
    }

    /// The position that this file got under the name it had before its rotation.
    fn find_restored_after_rotation(
        &mut self,
        index: &mut PositionIndex,
        labels: &str,
        path: &str,
    ) -> io::Result<Option<(PositionClaim, Mark)>> {
        for origin in generations::possible_origins(Path::new(path)) {
            for stored in index.stored_positions(labels, &origin) {
                let is_candidate = stored.is_from_disk && !stored.is_held && stored.mark.head.length > 0;
                if !is_candidate || !self.matches(&stored.mark)? {
                    continue;
                }
                // A separate log with a numbered name may start with all that was read from a short file.
                let is_conclusive = |file: &Generation| {
                    file.has_rotated_name
                        || file.modified == stored.mark.modified
                        || stored.mark.checkpoint.end > MAX_HEADER
                };
                let is_located = generations::search(Path::new(&origin), |files| {
                    let rotated = RotatedFiles::new(files, 0, index.marks(labels, &origin));
                    let located = rotated.locate(&stored.mark, index, labels, &origin);
                    located.is_some_and(|(file, _)| file.id == self.id && is_conclusive(file))
                });
                if is_located {
                    return Ok(Some((index.claim(stored.slot), stored.mark)));
                }
            }
        }
        Ok(None)
    }

    /// Whether this file can be the copy that `copytruncate` makes of a file that is being read. The reader
    /// of the original takes the copy over when it detects the truncation.
    pub fn may_be_copy(&mut self, index: &PositionIndex, labels: &str, path: &str) -> bool {
        generations::possible_origins(Path::new(path)).iter().any(|origin| {
            let Some(stored) =
                index.stored_positions(labels, origin).into_iter().find(|stored| stored.is_held)
            else {
                return false;
            };
            let mut check = || -> io::Result<bool> {
                let mut original = FileContent::open(Path::new(origin), None)?;
                Ok(is_prefix(&mut self.content, &mut original)?
                    || compare(&stored.mark, &original.head()?, &mut original)? != ContentMatch::Same)
            };
            check().unwrap_or(false)
        })
    }
}

/// The files next to a log file whose names suggest that they are rotated parts of it.
pub(crate) struct RotatedFiles {
    /// From the oldest to the newest.
    files: Vec<Generation>,
    /// The positions of the log's path, from the newest to the oldest.
    marks: Vec<Mark>,
    /// Files that have been assigned to a position which is not updated yet.
    claimed: RefCell<Vec<FileId>>,
}

impl RotatedFiles {
    /// Takes the files, except the one with the inode `current`.
    pub fn new(mut files: Vec<Generation>, current: u64, marks: Vec<Mark>) -> Self {
        files.retain(|file| file.id.inode != current);
        Self { files, marks, claimed: RefCell::default() }
    }

    /// Prevents a file from being located as the copy for a second position.
    pub fn claim(&self, id: FileId) {
        self.claimed.borrow_mut().push(id);
    }

    /// Finds the file of a position: the original under its new name, or else a copy of it.
    pub fn locate(
        &self,
        mark: &Mark,
        index: &mut PositionIndex,
        labels: &str,
        path: &str,
    ) -> Option<(&Generation, ContentMatch)> {
        let is_original = |file: &&Generation| file.id.inode == mark.inode && self.has_position(file, mark);
        if let Some(original) = self.files.iter().find(is_original) {
            return Some((original, ContentMatch::Same));
        }
        let (mut same, mut shorter) = (None, None);
        for file in &self.files {
            // A file with an ambiguous name, such as `app-2.log`, may just share a header with the original.
            let is_plausible = file.modified >= mark.modified.saturating_sub(COPY_LAG)
                && (file.has_rotated_name
                    || mark.checkpoint.end > MAX_HEADER
                    || !file.is_created_before(mark.modified));
            let result = if is_plausible { file.compare(mark) } else { ContentMatch::Different };
            if result == ContentMatch::Different || self.has_own_position(file, index, labels, path) {
                continue;
            }
            // Of several positions that match a file, the one that covers the most bytes owns it.
            let is_better = |other: &Mark| {
                let is_longer = other.checkpoint.end > mark.checkpoint.end;
                (is_longer || result == ContentMatch::Shorter) && file.matches(other)
            };
            if self.marks.iter().any(is_better) {
                continue;
            }
            match result {
                ContentMatch::Same if mark.modified > 0 && file.modified >= mark.modified => {
                    return Some((file, result));
                }
                ContentMatch::Same => same = Some((file, result)),
                _ if file.may_be_early_copy(mark) => shorter = Some((file, result)),
                _ => {}
            }
        }
        same.or(shorter)
    }

    /// Whether `mark`, which has the inode of `file`, is the position of that file. Compressing the original
    /// frees its inode for a later file, which matches too if only a header was read.
    fn has_position(&self, file: &Generation, mark: &Mark) -> bool {
        let may_reuse_inode = (1..=MAX_HEADER).contains(&mark.checkpoint.end)
            && file.created.is_some_and(|created| mark.modified > 0 && created > mark.modified);
        let mut older = self.files.iter().take_while(|older| older.id != file.id);
        let is_original = |older: &Generation| {
            older.has_rotated_name && older.modified >= mark.modified && older.matches(mark)
        };
        file.matches(mark) && !(may_reuse_inode && older.any(is_original))
    }

    /// Whether a file has a position under its own inode.
    fn has_own_position(
        &self,
        file: &Generation,
        index: &mut PositionIndex,
        labels: &str,
        path: &str,
    ) -> bool {
        let result = index.find(labels, path, file.id, &mut |mark| Ok(self.has_position(file, mark)));
        !matches!(result, Ok(PositionLookup::NotFound)) || self.claimed.borrow().contains(&file.id)
    }

    /// The files that were at the path after all files with a position, from the oldest to the newest.
    pub fn missed(&self, index: &mut PositionIndex, labels: &str, path: &str) -> Vec<&Generation> {
        let Some(last_seen) = self.marks.iter().map(|mark| mark.modified).max() else { return Vec::new() };
        let last = self.marks.iter().find_map(|mark| match self.locate(mark, index, labels, path) {
            Some((file, _)) => Some((file, true)),
            None => self.files.iter().find(|file| file.is_renamed_empty(mark)).map(|file| (file, false)),
        });
        let mut missed: Vec<&Generation> = match last {
            // A file that is known to be a rotated part shows how the rotation names files.
            Some((last, is_read)) => {
                let later =
                    self.files.iter().skip_while(|file| file.id != last.id).skip(usize::from(is_read));
                let has_same_scheme = |file: &&Generation| {
                    file.scheme == last.scheme && file.has_rotated_name == last.has_rotated_name
                };
                later.filter(has_same_scheme).collect()
            }
            None => {
                let newest_line_time =
                    self.marks.iter().map(|mark| mark.newest_time).max().unwrap_or(i64::MAX);
                self.written_after(newest_line_time, last_seen)
            }
        };
        // A file that existed while another one was at the path is a separate log. The exception is a file
        // that was empty when it was last seen at the path.
        let was_empty = |file: &Generation| {
            self.marks.iter().any(|mark| (mark.inode, mark.head.length) == (file.id.inode, 0))
        };
        missed.retain(|file| {
            (!file.is_created_before(last_seen) || was_empty(file))
                && !self.has_own_position(file, index, labels, path)
        });
        for mark in self.marks.iter().take(RECENT_FILES) {
            if missed.iter().any(|file| file.matches(mark))
                && let Some((located, _)) = self.locate(mark, index, labels, path)
            {
                missed.retain(|file| file.id != located.id);
            }
        }
        missed
    }

    /// Returns the files with a rotated name that were written after `time`. An archive may have the time of
    /// its compression, so it is excluded if a later file dates from before `time` or `last_seen`.
    fn written_after(&self, time: i64, last_seen: i64) -> Vec<&Generation> {
        let mut written: Vec<&Generation> = Vec::new();

        for file in self.files.iter().filter(|file| file.has_rotated_name) {
            if file.modified <= time || file.is_created_before(last_seen) {
                written.retain(|earlier| earlier.format.is_none() || earlier.scheme != file.scheme);
            }
            if file.modified > time {
                written.push(file);
            }
        }
        written
    }
}

impl Generation {
    /// Whether this is the file of a position that was stored while the file was empty. No hash can confirm
    /// this, so the creation time must rule out a reused inode.
    fn is_renamed_empty(&self, mark: &Mark) -> bool {
        (mark.inode, mark.head.length) == (self.id.inode, 0)
            && self.format.is_none()
            && self.created.is_some_and(|created| created <= mark.modified)
    }

    /// Whether a file that ends before a position can be a copy whose original was written again before its
    /// truncation. The checkpoint cannot confirm this, so the name and the times must.
    fn may_be_early_copy(&self, mark: &Mark) -> bool {
        let is_recent = !self.is_created_before(mark.modified.saturating_sub(COPY_LAG));
        self.modified <= mark.modified
            && (self.has_rotated_name || (is_recent && mark.checkpoint.end > MAX_HEADER))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn advanced_checkpoint_equals_a_freshly_read_one(
            pieces in proptest::collection::vec((1_usize..1500, 0_usize..300), 1..12),
        ) {
            let text: Vec<u8> = (0..5000_u32).flat_map(u32::to_le_bytes).collect();
            let window = |end: usize| &text[end.saturating_sub(CHECKPOINT_WINDOW)..end];
            let (mut checkpoint, mut end) = (Checkpoint::default(), 0_usize);
            for (length, overlap) in pieces {
                let piece = &text[end.saturating_sub(overlap)..end + length];
                checkpoint.advance(window(end), piece, (end + length) as u64);
                end += length;
                prop_assert_eq!(checkpoint, Checkpoint { end: end as u64, hash: xxh3_64(window(end)) });
            }
        }
    }
}
