//! Identifies the file at a path, and finds the earlier files that a rotation has moved or copied.

use std::io;
use std::path::Path;
use std::time::{Instant, SystemTime};

use platform::fs::Stat;

use super::{Follower, ROTATION_GRACE, modified, unix_nanos};
use crate::aliases::is_rotation;
use crate::archive::{Original, find_original};
use crate::content::{FileContent, Fingerprint, Format, SIGNATURE_LEN};
use crate::generations::{self, FileId};
use crate::identity::{Checkpoint, ContentMatch, CurrentFile, is_prefix};
use crate::mark::Mark;
use crate::options::{Options, StartPosition};
use crate::position_index::{PositionClaim, PositionIndex, PositionLookup};
use crate::reader::{FileReader, open_files};
use crate::recovery::{OpenedFile, Recovery, recover};
use crate::skipped::{ReadProblem, SkipReason, SkippedFile};
use crate::start::{last_line_offset, start_position};

/// After this many polls in a row were interrupted by a rotation, the next one uses what it finds. Otherwise
/// a directory that never stops changing would block the log.
const MAX_INTERRUPTED: u8 = 8;

impl Follower {
    /// Interrupts the poll if a rotation has invalidated its findings. The next poll starts over.
    fn ensure_consistent(&self, is_consistent: bool) -> io::Result<()> {
        if is_consistent || self.interrupted_polls >= MAX_INTERRUPTED {
            Ok(())
        } else {
            Err(io::ErrorKind::Interrupted.into())
        }
    }

    /// Opens the file at the path, which must still be the one that `metadata` describes.
    fn open(&self, metadata: &Stat, format: Option<Format>) -> io::Result<FileContent> {
        let content = FileContent::open(Path::new(&*self.path), format);
        self.ensure_consistent(
            !content.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::NotFound),
        )?;
        let content = content?;
        self.ensure_consistent(content.inode()? == metadata.ino())?;
        Ok(content)
    }

    /// Looks up rotated files with unread lines; see [`recover`].
    fn recover(
        &self,
        metadata: &Stat,
        unfinished: &[&Mark],
        index: &mut PositionIndex,
    ) -> io::Result<Recovery> {
        let recovered = recover(index, &self.target_labels.key, &self.path, metadata.ino(), unfinished);
        self.ensure_consistent(recovered.is_consistent)?;
        Ok(recovered)
    }

    /// Compares the file at the path with the last one, and adds the readers that a change requires.
    pub(super) fn check_file(
        &mut self,
        metadata: &Stat,
        index: &mut PositionIndex,
        options: &Options,
        now: Instant,
    ) -> io::Result<()> {
        if self
            .skipped
            .as_ref()
            .is_some_and(|skipped| (skipped.inode, skipped.size) == (metadata.ino(), metadata.len()))
        {
            return Ok(());
        }
        self.skipped = None;
        let Some(last) = self.readers.back_mut() else {
            return self.open_current(metadata, index, options, now);
        };
        if last.mark.inode != metadata.ino() {
            return self.handle_replacement(metadata, index, options, now);
        }
        last.rotated_at = None;
        let current_stat = (metadata.len(), modified(metadata));
        if options.format_of(&self.path).is_some() || last.last_stat == current_stat {
            return Ok(());
        }
        let is_shorter = metadata.len() < last.offset.max(last.last_stat.0);
        self.last_growth = now;
        if is_shorter || !last.is_unchanged()? {
            let edited = if is_shorter { None } else { last.edited_checkpoint()? };
            last.update_position(&mut index.positions);
            return self.handle_truncation(metadata, edited, index, options, now);
        }
        let old_head = last.mark.head;
        if old_head.length > 0 {
            last.extend_head()?;
        } else if last.mark.modified != current_stat.1 || metadata.len() > 0 {
            self.read_unseen_copies(metadata, index, options, now)?;
        }
        let Some(last) = self.readers.back_mut() else { return Ok(()) };
        (last.last_stat, last.mark.modified, last.at_end) = (current_stat, current_stat.1, false);
        if self.has_more {
            last.mark.read_ahead(&mut last.content)?;
        }
        if self.has_more || !old_head.is_full() {
            last.update_position(&mut index.positions);
        }
        Ok(())
    }

    /// Identifies a file that was empty at the last poll, and reads the copies that were made of it since.
    /// No hash can detect that such a file was written, copied and truncated.
    fn read_unseen_copies(
        &mut self,
        metadata: &Stat,
        index: &mut PositionIndex,
        options: &Options,
        now: Instant,
    ) -> io::Result<()> {
        let mut content = self.open(metadata, None)?;
        // The head is read before the lookup, so that the next poll detects any later truncation.
        let head = Fingerprint::from_bytes(&content.head()?);
        let mut copies = self.recover(metadata, &[], index)?.missed;
        copies.retain(|copy| copy.has_rotated_name);
        let Some(last) = self.readers.back_mut() else { return Ok(()) };
        if copies.is_empty() {
            last.mark.head = head;
            return Ok(());
        }
        // The file gets a new position, because positions are ordered by age.
        index.remove(last.claim.slot);
        self.readers.pop_back();
        self.read_missed(copies, index, options, now);
        let id = FileId::from_metadata(metadata);
        self.start_new_reader(content, id, new_mark(id, head, 0, modified(metadata)), index, options);
        Ok(())
    }

    /// Handles a path that refers to a different file than before.
    fn handle_replacement(
        &mut self,
        metadata: &Stat,
        index: &mut PositionIndex,
        options: &Options,
        now: Instant,
    ) -> io::Result<()> {
        // While the file is open, a later one cannot reuse its inode.
        let _pinned = self.open(metadata, None)?;
        let format = options.format_of(&self.path);
        let mut content = self.open(metadata, format)?;
        let Some(last) = self.readers.back_mut() else { return Ok(()) };
        let path = Path::new(&*self.path);

        // Editors and rsync replace a file with one that starts with all of its content. After a rotation,
        // the new file is a separate one even if it starts the same way. That is common among short logs, so
        // a short file counts as rotated if it still exists under any name.
        let is_identifiable = last.mark.head.is_full() || (last.mark.head.length > 0 && last.is_deleted());
        if last.rotated_at.is_none() && is_identifiable {
            let mut current = CurrentFile::new(metadata, content.head()?, content);
            if current.matches(&last.mark)?
                && (format.is_some() || is_prefix(&mut last.content, &mut current.content)?)
                && !generations::search(path, |files| {
                    files.iter().any(|file| file.modified >= last.mark.modified && file.matches(&last.mark))
                })
            {
                last.replace(current.content, metadata.ino());
                index.record_move(last.claim.slot, &self.target_labels.key, current.id);
                last.update_position(&mut index.positions);
                return Ok(());
            }
        }
        self.catch_up(Vec::new(), metadata, index, options, now)?;
        self.open_current(metadata, index, options, now)
    }

    /// Opens the file at the path. If it is unknown, the files that were rotated away unobserved are read
    /// first.
    fn open_current(
        &mut self,
        metadata: &Stat,
        index: &mut PositionIndex,
        options: &Options,
        now: Instant,
    ) -> io::Result<()> {
        if open_files() >= options.max_files {
            return Err(io::Error::other(format!(
                "the limit of open files is reached ({} open); raise it with ulimit -n or LimitNOFILE",
                open_files()
            )));
        }
        let path = self.path.clone();
        let is_recent = |mtime: SystemTime| mtime.elapsed().is_ok_and(|age| age < options.initial_delay);
        // A compressor creates its file before it writes the signature.
        let is_incomplete = metadata.len() < SIGNATURE_LEN && generations::has_compressed_name(&path);
        if is_incomplete || metadata.modified().is_ok_and(is_recent) {
            return Ok(());
        }
        self.last_growth = now;
        self.examine_link();
        let format = options.format_of(&path);
        let mut content = self.open(metadata, format)?;
        let head = content.head()?;
        if format.is_none()
            && let Some(problem) = ReadProblem::unexpected_compression(&head)
        {
            self.skip(metadata, SkipReason::Unreadable(problem));
            return Ok(());
        }

        let mut current = CurrentFile::new(metadata, head, content);
        let mut position = current.find(index, &self.target_labels.key, &path)?;
        if format.is_some() && matches!(position, PositionLookup::NotFound) {
            match find_original(&mut current, &path, &self.target_labels.key, index, options) {
                Original::Continued(claim, mark) => position = PositionLookup::Idle(claim, mark),
                Original::Unknown => {}
                Original::Pending(reason) => {
                    self.skip(metadata, reason);
                    return Ok(());
                }
            }
        }

        let is_unknown = matches!(position, PositionLookup::NotFound);
        if self.readers.is_empty() {
            let unfinished = index.claim_unfinished(&self.target_labels.key, &path);
            // The last known file may be finished, and another one may have been created and rotated since.
            let is_new_file = is_unknown && !index.marks(&self.target_labels.key, &path).is_empty();
            if is_new_file || !unfinished.is_empty() {
                self.catch_up(unfinished, metadata, index, options, now)?;
            }
        }
        // A copy appears before its original is truncated. The original's follower then claims the copy.
        if is_unknown
            && is_recently_created(metadata)
            && current.may_be_copy(index, &self.target_labels.key, &path)
            && now < *self.deferred_since.get_or_insert(now) + ROTATION_GRACE
        {
            return Ok(());
        }
        self.deferred_since = None;

        match position {
            PositionLookup::Held(slot) => self.skip(metadata, SkipReason::Held(slot)),
            PositionLookup::Idle(mut claim, mut mark) => {
                if format.is_none() {
                    // A copy can end before the offset that was read in its original.
                    mark.acknowledged = mark.acknowledged.min(metadata.len());
                    if claim.path != path && !is_rotation(&claim.path, &path) {
                        index.rename(&mut claim, &path, &self.target_labels.key, &mark);
                    }
                    // The file can grow again, and be compressed before it is next seen.
                    if std::mem::take(&mut mark.is_done) {
                        index.positions.set(claim.slot, &mark.encode());
                    }
                }
                self.add_reader(current.content, claim, mark, options);
            }
            PositionLookup::NotFound => self.open_unknown(current, metadata, index, options)?,
        }

        // A compressed file is not decompressed again while it has this size.
        if format.is_some()
            && let Some(reader) = self.readers.back_mut()
            && reader.mark.inode == metadata.ino()
        {
            reader.last_stat.0 = metadata.len();
        }
        Ok(())
    }

    /// Chooses the start of a file at the path that has no position.
    fn open_unknown(
        &mut self,
        file: CurrentFile,
        metadata: &Stat,
        index: &mut PositionIndex,
        options: &Options,
    ) -> io::Result<()> {
        let CurrentFile { id, head, mut content, .. } = file;
        let labels = &self.target_labels.key;
        let is_first = self.readers.is_empty() && index.marks(labels, &self.path).is_empty();
        let start = if is_first {
            start_position(&self.path, labels, metadata, index.first_start, options)
        } else {
            StartPosition::At(0)
        };

        let start_offset = match start {
            StartPosition::At(offset) => offset,
            StartPosition::End => last_line_offset(&mut content, metadata.len(), &head, options)?,
            StartPosition::Skip => {
                let problem = ReadProblem::fault("failed to read the file's previous position");
                self.skip(metadata, SkipReason::Unreadable(problem));
                return Ok(());
            }
        };

        let mark = new_mark(id, Fingerprint::from_bytes(&head), start_offset, modified(metadata));
        self.start_new_reader(content, id, mark, index, options);
        Ok(())
    }

    fn skip(&mut self, metadata: &Stat, reason: SkipReason) {
        self.skipped = Some(Box::new(SkippedFile { inode: metadata.ino(), size: metadata.len(), reason }));
    }

    fn add_reader(&mut self, content: FileContent, mut claim: PositionClaim, mark: Mark, options: &Options) {
        if claim.path == self.path {
            claim.path = self.path.clone(); // share the allocation
        }
        self.readers.push_back(FileReader::new(content, claim, mark, options.encoding, options.code_page));
    }

    /// Starts reading a file that has no stored position.
    fn start_new_reader(
        &mut self,
        mut content: FileContent,
        id: FileId,
        mut mark: Mark,
        index: &mut PositionIndex,
        options: &Options,
    ) {
        // An error here is reported when the lines are read.
        let _ = mark.read_ahead(&mut content);
        let claim = index.add(&self.path, &self.target_labels.key, &mark, id);
        self.add_reader(content, claim, mark, options);
    }

    /// Finds the earlier files of the path: those that were not read to their end, and those that were
    /// created and rotated since. `metadata` describes the current file.
    fn catch_up(
        &mut self,
        unfinished: Vec<(PositionClaim, Mark)>,
        metadata: &Stat,
        index: &mut PositionIndex,
        options: &Options,
        now: Instant,
    ) -> io::Result<()> {
        self.mark_rotated(now);
        if options.format_of(&self.path).is_some() {
            return Ok(());
        }
        // An open file that was empty at the last poll needs hashes, or its archive looks like a missed file.
        for reader in self.readers.iter_mut().filter(|reader| reader.mark.head.length == 0) {
            // An error here is reported when the lines are read.
            let _ = reader.extend_head().and_then(|()| reader.mark.read_ahead(&mut reader.content));
            reader.update_position(&mut index.positions);
        }
        let marks: Vec<&Mark> = unfinished.iter().map(|(_, mark)| mark).collect();
        let Recovery { located, missed, .. } = self.recover(metadata, &marks, index)?;
        for ((claim, mut mark), located) in unfinished.into_iter().zip(located) {
            let Some((OpenedFile { id, mut content, .. }, match_kind)) = located else { continue };
            move_to_copy(&mut mark, &mut content, id, match_kind);
            index.record_move(claim.slot, &self.target_labels.key, id);
            index.positions.set(claim.slot, &mark.encode());
            self.add_reader(content, claim, mark, options);
            self.mark_rotated(now);
        }
        self.read_missed(missed, index, options, now);
        Ok(())
    }

    /// Reads rotated files that were never seen at the path.
    fn read_missed(
        &mut self,
        missed: Vec<OpenedFile>,
        index: &mut PositionIndex,
        options: &Options,
        now: Instant,
    ) {
        for OpenedFile { id, head, content, .. } in missed {
            // Its modification time is not one at which it is known to have been at the path.
            self.start_new_reader(content, id, new_mark(id, head, 0, 0), index, options);
            self.mark_rotated(now);
        }
    }

    /// Handles a truncated file. If it was copied first, the unread lines are in the copy. If that happened
    /// several times since the last poll, the later copies are read too.
    fn handle_truncation(
        &mut self,
        metadata: &Stat,
        edited: Option<Checkpoint>,
        index: &mut PositionIndex,
        options: &Options,
        now: Instant,
    ) -> io::Result<()> {
        let mut content = self.open(metadata, None)?;
        // The head is read before the lookup, so that the next poll detects any later truncation.
        let head = Fingerprint::from_bytes(&content.head()?);
        let Some(last) = self.readers.back() else { return Ok(()) };
        let Recovery { mut located, missed, .. } = self.recover(metadata, &[&last.mark], index)?;
        let Some(mut last) = self.readers.pop_back() else { return Ok(()) };
        match located.pop().flatten() {
            Some((OpenedFile { id, mut content, .. }, match_kind)) => {
                move_to_copy(&mut last.mark, &mut content, id, match_kind);
                last.replace(content, id.inode);
                last.rotated_at = Some(now);
                index.record_move(last.claim.slot, &self.target_labels.key, id);
                last.update_position(&mut index.positions);
                self.readers.push_back(last);
            }
            // Without a copy, a large file that has not shrunk was edited in place, like a footer that each
            // append overwrites. Reading it again would repeat all of it.
            None if let Some(checkpoint) = edited => {
                (last.mark.checkpoint, last.mark.modified) = (checkpoint, modified(metadata));
                (last.last_stat, last.at_end) = ((metadata.len(), modified(metadata)), false);
                last.update_position(&mut index.positions);
                self.readers.push_back(last);
                return Ok(());
            }
            None => index.remove(last.claim.slot),
        }
        self.read_missed(missed, index, options, now);
        let mark = new_mark(FileId::from_metadata(metadata), head, 0, modified(metadata));
        self.start_new_reader(content, FileId::from_metadata(metadata), mark, index, options);
        Ok(())
    }
}

/// The position of a file that has none yet.
fn new_mark(id: FileId, head: Fingerprint, start_offset: u64, modified: i64) -> Mark {
    let mut mark = Mark::new(id.inode, head, start_offset, unix_nanos(SystemTime::now()));
    mark.modified = modified;
    mark
}

/// Transfers a position to the rotated file that was found for it.
fn move_to_copy(mark: &mut Mark, copy: &mut FileContent, id: FileId, match_kind: ContentMatch) {
    mark.inode = id.inode;
    if match_kind == ContentMatch::Shorter {
        let end = copy.size().ok().flatten();
        mark.checkpoint = end.and_then(|end| Checkpoint::read(copy, end).ok()?).unwrap_or_default();
    }
}

/// Returns whether a file was created recently.
fn is_recently_created(metadata: &Stat) -> bool {
    metadata.created().is_ok_and(|created| created.elapsed().is_ok_and(|age| age < ROTATION_GRACE))
}
