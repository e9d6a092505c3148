//! Follows a path across rotations. Earlier files of the path are read to their end first, including files
//! that were created and rotated between two polls.

use std::collections::VecDeque;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use model::Labels;
use platform::fs::Stat;

use crate::aliases::is_rotation;
use crate::archive::{Original, find_original};
use crate::content::{FileContent, Fingerprint, Format, SIGNATURE_LEN};
use crate::generations::{self, FileId};
use crate::identity::{Checkpoint, ContentMatch, CurrentFile, is_prefix};
use crate::lines::TextProblem;
use crate::mark::Mark;
use crate::options::{Options, StartPosition};
use crate::position_index::{PositionClaim, PositionIndex, PositionLookup};
use crate::quiet::Detection;
use crate::reader::{FileReader, PollRound, open_files};
use crate::recovery::{OpenedFile, Recovery, recover};
use crate::skipped::{ReadProblem, SkipReason, SkippedFile};
use crate::slots::Slot;
use crate::start::{last_line_offset, start_position};

/// How long a rotated file must be idle before its last line is complete and it is retired.
const ROTATION_GRACE: Duration = Duration::from_secs(10);
/// The poll interval is the idle time divided by this, so a file that was idle for a minute is polled about
/// once a second.
const IDLE_DIVISOR: u32 = 64;
const MAX_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// After this many polls in a row were interrupted by a rotation, the next one uses what it finds. Otherwise
/// a directory that never stops changing would block the log.
const MAX_INTERRUPTED: u8 = 8;

/// The labels of a target, which the files of a pattern share.
pub(crate) struct TargetLabels {
    pub labels: Labels,
    /// The labels as text, for the position store.
    pub key: Box<str>,
}

/// A path and the labels of its lines. There can be tens of thousands, so rarely used fields are boxed.
pub(crate) struct Follower {
    pub path: Arc<str>,
    pub target_labels: Arc<TargetLabels>,
    /// The readers, from the oldest file to the current one.
    pub readers: VecDeque<FileReader>,
    /// The idle rotated files, from the one that has been idle for longest.
    pub retired: Vec<FileReader>,
    pub problem: Option<Box<ReadProblem>>,
    /// A problem with the current file's encoding or line endings.
    pub text_problem: Option<TextProblem>,
    skipped: Option<Box<SkippedFile>>,
    /// Since when the file has not been read because it may be a copy of another target.
    deferred_since: Option<Instant>,
    /// How many polls in a row a rotation has interrupted.
    interrupted_polls: u8,
    /// When the file was last seen to grow.
    pub last_growth: Instant,
    /// When content was last read, in nanoseconds since the epoch, or 0 if none was.
    pub last_read: i64,
    /// Whether the path did not exist at the last poll.
    pub is_missing: bool,
    pub next_poll: Instant,
    pub detection: Detection,
    /// Whether unread data remains because of the time limit or backpressure.
    pub has_more: bool,
    /// Whether the path was in the last target update.
    pub is_targeted: bool,
    /// Whether no round has run since the path became a target.
    pub is_new: bool,
    /// Whether the path was a symbolic link when it was last examined.
    is_link: bool,
}

impl Follower {
    pub fn new(path: Arc<str>, target_labels: Arc<TargetLabels>, now: Instant) -> Self {
        Self {
            path,
            target_labels,
            readers: VecDeque::with_capacity(1),
            retired: Vec::new(),
            problem: None,
            text_problem: None,
            skipped: None,
            deferred_since: None,
            interrupted_polls: 0,
            last_growth: now,
            last_read: 0,
            is_missing: false,
            next_poll: now,
            detection: Detection::Polling(now),
            has_more: false,
            is_targeted: true,
            is_new: true,
            is_link: false,
        }
    }

    /// Returns whether this is the follower of a target.
    pub fn follows(&self, path: &str, labels: &Labels) -> bool {
        &*self.path == path && self.target_labels.labels == *labels
    }

    /// Returns whether the last poll found one ordinary file, of which every byte is forwarded.
    pub fn is_caught_up(&self) -> bool {
        self.readers.len() == 1
            && self.readers[0].is_caught_up()
            && self.problem.is_none()
            && self.skipped.is_none()
            && self.interrupted_polls == 0
    }

    /// Returns whether all forwarded lines are acknowledged.
    pub fn is_acknowledged(&self) -> bool {
        self.readers.iter().all(|reader| reader.is_acknowledged())
    }

    /// Returns the inode and size of the current file, if all of its content is acknowledged.
    pub fn acknowledged_file(&self) -> Option<(u64, u64)> {
        if let Some(skipped) = &self.skipped {
            let is_complete = matches!(skipped.reason, SkipReason::Finished);
            return is_complete.then_some((skipped.inode, skipped.size));
        }
        let reader = self.readers.back().filter(|reader| matches!(reader.content, FileContent::Plain(_)))?;
        (reader.mark.acknowledged > 0).then_some((reader.mark.inode, reader.mark.acknowledged))
    }

    /// Re-examines a skipped file, because another follower may have released it.
    pub fn recheck_skipped(&mut self, index: &PositionIndex) {
        self.skipped.take_if(|skipped| skipped.needs_recheck(index));
    }

    /// Orders the paths of one file by preference: symbolic links last, and then by length and name.
    pub fn rank(&self) -> (bool, usize, &str) {
        (self.is_link, self.path.len(), &self.path)
    }

    /// Updates [`Self::rank`].
    pub fn examine_link(&mut self) {
        self.is_link = Path::new(&*self.path).is_symlink();
    }

    /// Returns the position of the file at the path, if the reader of another path holds it.
    pub fn awaited_position(&self) -> Option<Slot> {
        match self.skipped.as_ref()?.reason {
            SkipReason::Held(slot) => Some(slot),
            _ => None,
        }
    }

    /// Continues the reader of another path, whose file this path refers to.
    pub fn take_over(&mut self, mut reader: FileReader, index: &mut PositionIndex) {
        if reader.claim.path != self.path {
            index.rename(&mut reader.claim, &self.path, &self.target_labels.key, &reader.mark);
        }
        reader.rotated_at = None;
        reader.stream = None;
        self.skipped = None;
        self.has_more = true;
        self.readers.push_back(reader);
    }

    /// Returns the inode of the file at the path, if that file is not being read.
    pub fn skipped_inode(&self) -> Option<u64> {
        self.skipped.as_ref().map(|skipped| skipped.inode)
    }

    /// Returns the unread size of the open files at their last poll. It is unknown for an archive.
    pub fn unread_bytes(&self) -> Option<u64> {
        let plain = self.readers.iter().filter(|reader| matches!(reader.content, FileContent::Plain(_)));
        plain.map(|reader| reader.last_stat.0.saturating_sub(reader.offset)).reduce(u64::saturating_add)
    }

    /// Polls the path.
    pub fn poll(&mut self, index: &mut PositionIndex, options: &Options, now: Instant) {
        self.is_missing = false;
        self.poll_retired(index, now);
        let result = match platform::fs::stat(&*self.path) {
            Ok(metadata) if metadata.is_file() => match self.check_file(&metadata, index, options, now) {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {
                    self.interrupted_polls = self.interrupted_polls.saturating_add(1);
                    self.next_poll = now + options.min_poll_interval;
                    return;
                }
                result => result.map_err(ReadProblem::fault),
            },
            Ok(metadata) => {
                self.mark_rotated(now);
                Err(ReadProblem::fault(if metadata.is_dir() {
                    "the path is a directory"
                } else {
                    "the path is not a regular file"
                }))
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                self.is_missing = true;
                self.mark_rotated(now);
                Ok(())
            }
            Err(error) => Err(ReadProblem::fault(error)),
        };
        self.interrupted_polls = 0;
        let skipped = self.skipped.as_ref().and_then(|skipped| skipped.problem().cloned());
        self.problem = result.err().or(skipped).map(Box::new);
        self.schedule_poll(options, now);
    }

    /// Sets the time of the next poll.
    pub fn schedule_poll(&mut self, options: &Options, now: Instant) {
        let idle_interval = now.saturating_duration_since(self.last_growth) / IDLE_DIVISOR;
        self.next_poll = now
            + idle_interval
                .min(MAX_POLL_INTERVAL.max(options.max_poll_interval))
                .max(options.min_poll_interval);
    }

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

    /// Records that the path no longer refers to the previous file.
    fn mark_rotated(&mut self, now: Instant) {
        self.skipped = None;
        if let Some(last) = self.readers.back_mut() {
            last.rotated_at.get_or_insert(now);
        }
    }

    fn check_file(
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

    /// Reads the available lines, oldest file first. `is_last` marks the final read, which ends a deleted
    /// file.
    pub fn read(
        &mut self,
        index: &mut PositionIndex,
        options: &Options,
        now: Instant,
        is_last: bool,
        round: &mut PollRound<'_>,
    ) {
        let is_compressed = options.format_of(&self.path).is_some();
        // A renamed file may still be written until a newer file exists.
        let is_finished = |reader: &FileReader, has_next: bool| {
            let is_past_grace =
                is_last || reader.rotated_at.is_some_and(|rotated_at| rotated_at + ROTATION_GRACE <= now);
            is_compressed || (is_past_grace && (reader.is_deleted() || (has_next && !is_last)))
        };
        self.has_more = false;
        let mut last = self.readers.len().saturating_sub(1);
        let mut newest = 0;
        let idle_time = now.saturating_duration_since(self.last_growth);
        let is_idle = options.partial_line_timeout.is_some_and(|timeout| idle_time >= timeout);
        for (position, reader) in self.readers.iter_mut().enumerate() {
            // Files that are read in one round must not share timestamps, or Loki drops their equal lines.
            reader.mark.newest_time = reader.mark.newest_time.max(newest);
            let (previous_offset, was_at_end) = (reader.offset, reader.at_end);
            let has_partial_line = reader.at_end && reader.offset < reader.last_stat.0;
            let is_finished = is_finished(reader, position < last) || (is_idle && has_partial_line);
            if let Err(error) =
                reader.read(&self.target_labels.labels, &mut index.positions, is_finished, round)
            {
                let problem = ReadProblem::fault(error);
                self.problem = Some(Box::new(problem.clone()));
                if !is_compressed {
                    return;
                }
                // A corrupt archive is skipped until it changes. It is finished once its lines are
                // acknowledged.
                self.skipped = Some(skipped_archive(reader, SkipReason::Incomplete(problem)));
                reader.at_end = true;
            }
            newest = reader.mark.newest_time;
            self.text_problem = reader.text_problem;
            if reader.offset > previous_offset {
                self.last_read = round.now;
                self.last_growth = now;
                if was_at_end && let Some(rotated_at) = &mut reader.rotated_at {
                    *rotated_at = now;
                }
            }
            self.has_more = !reader.at_end;
            if self.has_more {
                break;
            }
        }

        // A file that is still written does not keep the later ones open.
        let mut position = 0;
        while let Some(reader) = self.readers.get_mut(position)
            && reader.at_end
        {
            if !is_finished(reader, position < last) || !reader.is_acknowledged() {
                position += 1;
                continue;
            }
            reader.update_position(&mut index.positions);
            if is_compressed {
                self.skipped.get_or_insert_with(|| skipped_archive(reader, SkipReason::Finished));
            }
            if let Some(reader) = self.readers.remove(position) {
                self.retire(reader, index, options);
            }
            self.readers.shrink_to(1);
            last = last.saturating_sub(1);
        }
        // Without a later file, a resumed one would be taken for the current one.
        if self.readers.is_empty() {
            self.close_retired(index, |_| true);
        }
    }
}

fn skipped_archive(reader: &FileReader, reason: SkipReason) -> Box<SkippedFile> {
    Box::new(SkippedFile { inode: reader.mark.inode, size: reader.last_stat.0, reason })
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

pub(crate) fn modified(metadata: &Stat) -> i64 {
    metadata.modified().map_or(0, unix_nanos)
}

/// Returns whether a file was created recently.
fn is_recently_created(metadata: &Stat) -> bool {
    metadata.created().is_ok_and(|created| created.elapsed().is_ok_and(|age| age < ROTATION_GRACE))
}

pub(crate) fn unix_nanos(time: SystemTime) -> i64 {
    let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_nanos()).unwrap_or(i64::MAX)
}
