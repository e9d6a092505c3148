//! The on-disk log of a queue: a directory of segments and the acknowledged records. Writes append to the
//! end, and reads start at the front. All operations block, so `spool` runs them off the data path.
//!
//! Records are numbered in write order. Reads skip the records that are also in memory.

mod integrity;
mod overtakers;
mod remaining;
mod reread;

use std::collections::VecDeque;
use std::io;
use std::path::Path;
use std::sync::Arc;

use tracing::warn;

use super::acknowledged::AckSet;
use super::checkpoint::Checkpoint;
use super::damage::{Damage, DamageCause, LostRows};
use super::directory::LockedDirectory;
use super::segment::{Reader, Segment, SegmentEntry, Writer};
use crate::budget::{Account, Admission, Quota};
use crate::files;
use crate::payload::Payload;
use overtakers::Overtakers;
use reread::Rereader;

/// The maximum segment size. It amortises repeating the layouts of a million series (about 20 MB). The
/// default limit holds 64 segments, and eviction drops one segment at a time.
pub(crate) const SEGMENT_BYTES: u64 = 128 << 20;
/// With a small limit, the segment size is the limit divided by this.
pub(crate) const MIN_SEGMENTS: u64 = 8;
/// Sharing the budget with other logs does not make segments smaller than this.
const MIN_SEGMENT_BYTES: u64 = 16 << 10;
/// A fully acknowledged segment is replaced once it reaches this size. Smaller ones are not worth the file
/// operations.
const REPLACE_BYTES: u64 = 1 << 20;

/// The name of the directory's lock file.
pub(super) const LOCK: &str = "lock";

/// An append-only log of payloads on disk.
pub struct Log<P: Payload> {
    directory: LockedDirectory,
    account: Arc<Account>,
    /// Whether writes are synced, so that they survive a power loss.
    fsync: bool,
    /// Oldest first.
    segments: VecDeque<Segment<P>>,
    /// Appends to the last segment.
    writer: Option<Writer<P>>,
    /// The current reader, with the first record of its segment.
    reader: Option<(u64, Reader<P>)>,
    rereader: Option<Rereader<P>>,
    /// The size limit has dropped the segments before this record.
    evicted_below: u64,
    /// Number of the next record to be written.
    next: u64,
    /// The total number of rows written.
    samples: u64,
    /// The read position. Earlier records are in memory, parked or resolved.
    cursor: u64,
    /// The total number of rows written before the cursor.
    cursor_samples: u64,
    overtakers: Overtakers,
    acknowledged: AckSet,
    unsaved: bool,
    /// The checkpoint that is on disk.
    checkpoint: Checkpoint,
    /// Whether a segment was created since the directory was last synchronized.
    directory_unsynced: bool,
    /// Why the last read stopped early.
    read_error: Option<io::Error>,
}

/// The data lost during log operations.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Losses {
    /// Samples dropped with the oldest segments because of the size limit.
    pub dropped: u64,
    /// Records that could not be read.
    pub corrupt_records: u64,
    /// Samples in records that could not be read.
    pub corrupt_samples: u64,
    /// The files that were corrupt, truncated or deleted.
    pub damage: Vec<Damage>,
}

impl<P: Payload> Log<P> {
    /// Opens a log that has a quota of `max_bytes` to itself. See [`Log::open_shared`].
    pub fn open(directory: &Path, max_bytes: u64, fsync: bool) -> io::Result<Self> {
        Self::open_shared(directory, &Quota::new(directory, Some(max_bytes))?, fsync)
    }

    /// Opens and locks a directory on the volume of `quota`, and creates it if it is missing.
    /// [`Log::recover`] must follow.
    pub fn open_shared(directory: &Path, quota: &Quota, fsync: bool) -> io::Result<Self> {
        let directory = LockedDirectory::lock(directory)?;
        let segments = Segment::<P>::list(directory.path())?;
        directory.make_private(&segments);
        Ok(Self {
            account: quota.open_account(directory.path(), segments.iter().map(|segment| segment.bytes).sum()),
            directory,
            fsync,
            segments: segments.into(),
            writer: None,
            reader: None,
            rereader: None,
            evicted_below: 0,
            next: 0,
            samples: 0,
            cursor: 0,
            cursor_samples: 0,
            overtakers: Overtakers::default(),
            acknowledged: AckSet::default(),
            unsaved: false,
            checkpoint: Checkpoint::default(),
            directory_unsynced: false,
            read_error: None,
        })
    }

    /// Recovers the position at which an earlier process stopped, by reading the newest segment. It can be
    /// called again after an error.
    pub fn recover(&mut self, losses: &mut Losses) -> io::Result<()> {
        self.restore_directory()?;
        self.segments = Segment::list(self.directory.path())?.into();
        self.account.set_stored(self.bytes());
        self.acknowledged = AckSet::load(self.directory.path()).or_else(|error| match error.kind() {
            io::ErrorKind::InvalidData => {
                warn!(directory = %self.directory.path().display(), "acknowledgment file is corrupt; resending all data on disk");
                Ok(AckSet::default())
            }
            _ => Err(error),
        })?;
        self.checkpoint = Checkpoint::load(self.directory.path())?;
        self.find_end(self.checkpoint, losses)?;
        self.next = self.next.max(self.acknowledged.end());
        let first = self.segments.front();
        self.cursor = first.map_or(self.next, |segment| segment.first);
        self.cursor_samples = first.map_or(self.samples, |segment| segment.rows_before);
        self.acknowledged.insert(0, self.cursor);
        self.remove_acknowledged();
        Ok(())
    }

    /// Returns whether there are unread records.
    pub fn is_behind(&self) -> bool {
        self.cursor < self.next
    }

    /// Returns the number of rows in unread records.
    pub fn unread_samples(&self) -> u64 {
        let mut deleted = 0;
        for (index, segment) in self.segments.iter().enumerate() {
            if segment.first >= self.cursor && segment.is_deleted {
                let (_, end_rows) = self.end_of(index);
                deleted += end_rows.saturating_sub(segment.rows_before);
            }
        }

        let in_memory = self.overtakers.rows_within(self.cursor..self.next);
        self.samples.saturating_sub(self.cursor_samples + deleted + in_memory)
    }

    /// Returns the quota that this log counts against.
    pub fn quota(&self) -> &Quota {
        self.account.quota()
    }

    /// Returns this log's part of the quota.
    pub(crate) fn account(&self) -> &Arc<Account> {
        &self.account
    }

    /// Returns the size at which a new segment starts. Data is dropped one segment at a time, so a segment is
    /// a small part of the log's fair share.
    fn segment_bytes(&self) -> u64 {
        let from_share =
            (self.account.guaranteed_bytes() / MIN_SEGMENTS).clamp(MIN_SEGMENT_BYTES, SEGMENT_BYTES);
        from_share.min(self.quota().max_bytes() / MIN_SEGMENTS)
    }

    /// Returns whether the log is within two segments of its limit, so that eviction is imminent or ongoing.
    pub fn is_full(&self) -> bool {
        self.bytes() + 2 * self.segment_bytes() > self.account.limit()
    }

    /// Returns the first record on disk.
    pub fn first_record(&self) -> u64 {
        self.segments.front().map_or(self.next, |segment| segment.first)
    }

    /// Returns whether a record would be read again after a restart.
    pub(crate) fn is_pending(&self, record: u64) -> bool {
        !self.acknowledged.contains(record)
    }

    /// Returns whether the log has any segment.
    pub(crate) fn has_segments(&self) -> bool {
        !self.segments.is_empty()
    }

    /// Bytes of all segments.
    pub fn bytes(&self) -> u64 {
        self.segments.iter().map(|segment| segment.bytes).sum()
    }

    /// Writes all of these batches or none. Each has a flag for whether it stays in memory. Returns the first
    /// of their consecutive record numbers.
    pub fn append(&mut self, payloads: &[(&P, bool)], losses: &mut Losses) -> io::Result<u64> {
        let written = self.write(payloads, losses);
        if written.is_err() {
            self.writer = None; // its codec state no longer matches the file
        }
        written
    }

    /// Like [`Log::append`], but writes only the first batches if all of them together exceed the log's
    /// limit. Also returns how many were written. Records can be much larger than batches in memory.
    pub(crate) fn append_prefix(
        &mut self,
        mut payloads: &[(&P, bool)],
        losses: &mut Losses,
    ) -> io::Result<(u64, usize)> {
        loop {
            match self.append(payloads, losses) {
                Err(error) if error.kind() == io::ErrorKind::FileTooLarge && payloads.len() > 1 => {
                    payloads = &payloads[..payloads.len() / 2];
                }
                written => return written.map(|first| (first, payloads.len())),
            }
        }
    }

    /// Ensures that there is a writer whose segment is not full.
    fn open_segment(&mut self) -> io::Result<()> {
        if self.segments.back().is_some_and(|segment| segment.bytes >= self.segment_bytes())
            && let Some(mut full) = self.writer.take()
            && self.fsync
        {
            full.sync()?;
        }
        if self.writer.is_none() {
            self.restore_directory()?;
            if let Some(unused) = self.segments.back().filter(|last| last.first == self.next) {
                files::remove(&unused.path)?; // it is empty, so its name can be reused
                self.segments.pop_back();
                self.account.set_stored(self.bytes());
            }
            let mut segment = Segment::new(self.directory.path(), self.next, self.samples);
            self.writer = Some(Writer::create(&mut segment)?);
            self.segments.push_back(segment);
            self.directory_unsynced = self.fsync;
        }
        Ok(())
    }

    /// Writes records for `payloads`. Returns false if a single payload is larger than the whole quota.
    fn store(&mut self, payloads: &[(&P, bool)], losses: &mut Losses) -> io::Result<bool> {
        loop {
            self.open_segment()?;
            let Some(writer) = &mut self.writer else { continue };
            for (record, (payload, _)) in (self.next..).zip(payloads) {
                writer.prepare(record, payload);
            }
            let bytes = writer.prepared() as u64;
            if payloads.len() > 1 && bytes > self.account.limit() {
                return Err(io::ErrorKind::FileTooLarge.into());
            }
            if bytes > self.quota().max_bytes() {
                self.writer = None; // discards the prepared records
                return Ok(false);
            }
            self.reserve(bytes, losses)?;
            // If the current segment was dropped, the records must be encoded again for a new one.
            if let (Some(writer), Some(segment)) = (&mut self.writer, self.segments.back_mut()) {
                let written = writer.write(segment);
                self.account.set_stored(self.bytes());
                return written.map(|()| true);
            }
        }
    }

    /// Reserves space for a write, and drops the oldest segments while the log is above its fair share.
    fn reserve(&mut self, bytes: u64, losses: &mut Losses) -> io::Result<()> {
        loop {
            match self.account.reserve(bytes) {
                Admission::Granted => return Ok(()),
                Admission::Evict if !self.segments.is_empty() => self.drop_oldest(losses)?,
                Admission::Evict | Admission::Full => return Err(platform::fs::storage_full_error()),
            }
        }
    }

    /// Drops the oldest segments while another log needs their space.
    pub fn evict(&mut self, losses: &mut Losses) -> io::Result<()> {
        while !self.segments.is_empty() && self.account.must_evict() {
            self.drop_oldest(losses)?;
        }
        Ok(())
    }

    /// Releases the space that a failed [`Log::append`] reserved for its retry.
    pub(crate) fn cancel_reservation(&self) {
        self.account.set_stored(self.bytes());
    }

    fn write(&mut self, payloads: &[(&P, bool)], losses: &mut Losses) -> io::Result<u64> {
        let first = self.next;
        let too_large = !self.store(payloads, losses)?;
        for (payload, in_memory) in payloads {
            let samples = payload.rows() as u64;
            if too_large {
                losses.dropped += if *in_memory { 0 } else { samples };
                self.acknowledged.insert(self.next, self.next + 1);
            }
            let advances_cursor = self.cursor == self.next && (*in_memory || too_large);
            if *in_memory && !advances_cursor && !too_large {
                self.overtakers.push(self.next, samples);
            }

            self.next += 1;
            self.samples += if too_large { 0 } else { samples };
            if advances_cursor {
                (self.cursor, self.cursor_samples) = (self.next, self.samples);
            }
        }
        Ok(first)
    }

    /// Reads about `max_bytes` of batches in order, with their record numbers. An I/O error ends the call
    /// early and skips nothing; see [`Log::take_read_error`].
    pub fn read(&mut self, max_bytes: usize, losses: &mut Losses) -> Vec<(u64, P)> {
        self.read_error = None;
        let mut read = Vec::new();
        let mut bytes = 0;
        while bytes < max_bytes && self.is_behind() {
            let Some(index) = self.segments.iter().rposition(|segment| segment.first <= self.cursor) else {
                break;
            };
            match self.next_batch(index, losses) {
                Ok(Some((record, payload))) => {
                    bytes += payload.bytes();
                    read.push((record, payload));
                }
                Ok(None) => {}
                Err(error) => {
                    self.reader = None;
                    let error = files::with_path(&self.segments[index].path, &error);
                    let is_missing =
                        matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::UnexpectedEof);
                    if !(is_missing && self.verify(losses).unwrap_or(false)) {
                        self.read_error = Some(error);
                        break;
                    }
                }
            }
        }
        read
    }

    /// Returns the I/O error that ended the last read. The next read continues at the same record.
    pub fn take_read_error(&mut self) -> Option<io::Error> {
        self.read_error.take()
    }

    /// Advances one step in segment `index`. Returns a batch to send, or `None` if the step produced none.
    fn next_batch(&mut self, index: usize, losses: &mut Losses) -> io::Result<Option<(u64, P)>> {
        let (end, end_rows) = self.end_of(index);
        let segment = &self.segments[index];
        if segment.is_deleted {
            self.skip_to(end, end_rows);
            return Ok(None);
        }
        let reader = match &mut self.reader {
            Some((first, reader)) if *first == segment.first => reader,
            reader => &mut reader.insert((segment.first, Reader::open(segment)?)).1,
        };
        let (entry, resumes_at) = match reader.next(segment)? {
            SegmentEntry::Payload(header, content) if header.record < end => {
                (SegmentEntry::Payload(header, content), header.record)
            }
            SegmentEntry::Corrupt => (SegmentEntry::Corrupt, self.cursor),
            // A failed write can leave records behind whose numbers the next segment uses again.
            SegmentEntry::Payload(..) | SegmentEntry::End => (SegmentEntry::End, end),
        };
        if matches!(entry, SegmentEntry::Corrupt) || resumes_at > self.cursor {
            let is_audited = segment.audited_bytes.is_some_and(|bytes| reader.position() <= bytes);
            if !is_audited || self.acknowledged.count_missing(self.cursor, resumes_at) > 0 {
                return self.audit(index, losses).map(|()| None);
            }
        }
        match entry {
            SegmentEntry::Payload(header, content) if header.record >= self.cursor => {
                let is_resolved =
                    self.overtakers.advance_to(header.record) || self.acknowledged.contains(header.record);
                let payload = if is_resolved { None } else { reader.decode(&content)? };

                let rows = u64::from(header.rows);
                self.cursor = header.record + 1;
                self.cursor_samples = if self.cursor == end { end_rows } else { self.cursor_samples + rows };
                if is_resolved || payload.is_some() {
                    return Ok(payload.map(|payload| (header.record, payload)));
                }

                losses.corrupt_records += 1;
                let (file, cause, lost) =
                    (segment.path.clone(), DamageCause::Corrupt, LostRows::Exactly(rows));
                losses.add(Damage { file, cause, bytes: content.len() as u64, lost }, rows);
                self.acknowledge(&[header.record]);
            }
            SegmentEntry::Payload(..) | SegmentEntry::Corrupt => {}
            SegmentEntry::End => {
                self.reader = None;
                self.skip_to(end, end_rows);
            }
        }
        Ok(None)
    }

    /// Returns the first record number after segment `index`, and the rows written before that record.
    fn end_of(&self, index: usize) -> (u64, u64) {
        self.segments.get(index + 1).map_or((self.next, self.samples), |next| (next.first, next.rows_before))
    }

    /// Advances the cursor without reading, and acknowledges the skipped records.
    fn skip_to(&mut self, end: u64, samples: u64) {
        self.acknowledged.insert(self.cursor, end);
        self.unsaved = true;
        (self.cursor, self.cursor_samples) = (end, samples);
    }

    /// Acknowledges these records, and removes the segments that are no longer needed.
    pub fn acknowledge(&mut self, records: &[u64]) {
        for &record in records {
            self.acknowledged.insert(record, record + 1);
            self.unsaved = true;
        }
        self.remove_acknowledged();
    }

    /// After a failure, [`Log::save`] tries again and returns the error.
    fn remove_acknowledged(&mut self) {
        self.unsaved |= self.try_remove_acknowledged().is_err();
    }

    fn try_remove_acknowledged(&mut self) -> io::Result<()> {
        while let Some(first) = self.segments.front() {
            let (end, samples) = self.end_of(0);
            let in_use = self.segments.len() == 1
                && self.writer.is_some()
                && first.bytes < REPLACE_BYTES.min(self.segment_bytes());
            if end > self.acknowledged.watermark() || in_use {
                break;
            }
            self.remove_first()?;
            if self.cursor < end {
                (self.cursor, self.cursor_samples) = (end, samples);
            }
        }
        Ok(())
    }

    fn drop_oldest(&mut self, losses: &mut Losses) -> io::Result<()> {
        let (end, samples) = self.end_of(0);
        self.remove_first()?;
        self.evicted_below = end;

        if self.acknowledged.count_missing(self.cursor, end) > 0 {
            let in_memory = self.overtakers.rows_within(self.cursor..end);
            losses.dropped += samples.saturating_sub(self.cursor_samples + in_memory);
        }
        if self.cursor < end {
            self.skip_to(end, samples);
        }
        self.acknowledged.insert(0, end); // includes the records that are now only in memory
        self.unsaved = true;
        self.remove_acknowledged();
        Ok(())
    }

    fn remove_first(&mut self) -> io::Result<()> {
        let Some(segment) = self.segments.front() else { return Ok(()) };
        if !segment.is_deleted {
            files::remove(&segment.path).map_err(|error| files::with_path(&segment.path, &error))?;
        }
        self.reader.take_if(|(first, _)| *first == segment.first);
        self.rereader.take_if(|rereader| rereader.segment == segment.first);
        self.segments.pop_front();
        if self.segments.is_empty() {
            self.writer = None;
        }
        self.account.set_stored(self.bytes());
        Ok(())
    }

    /// Forces the next [`Log::save`] to write, even if nothing changed.
    pub fn mark_dirty(&mut self) {
        self.unsaved = true;
    }

    /// Saves the acknowledgements and the checkpoint, if they changed.
    pub fn save(&mut self) -> io::Result<()> {
        if !self.unsaved && self.checkpoint == self.end() {
            return Ok(());
        }
        self.restore_directory()?;
        // Removal comes first, because it frees space for the other files.
        let removed = self.try_remove_acknowledged();
        if self.unsaved {
            self.acknowledged.save(self.directory.path())?;
        }
        self.unsaved = removed.is_err();
        if self.checkpoint != self.end() {
            self.end().save(self.directory.path())?;
            self.checkpoint = self.end();
        }
        removed
    }

    fn end(&self) -> Checkpoint {
        Checkpoint { next: self.next, rows: self.samples }
    }

    /// Syncs the written data to disk if `fsync` is enabled.
    pub fn sync(&mut self) -> io::Result<()> {
        if self.fsync
            && let Some(writer) = &mut self.writer
        {
            writer.sync()?;
        }
        if self.directory_unsynced {
            self.directory.sync()?;
            self.directory_unsynced = false;
        }
        Ok(())
    }

    /// Makes writing fail until a new segment is begun.
    #[doc(hidden)] // for tests of codecs
    pub fn break_writer(&mut self) {
        if let (Some(writer), Some(segment)) = (&mut self.writer, self.segments.back()) {
            writer.break_file(segment);
        }
    }

    /// Whether [`Log::save`] or [`Log::sync`] would do something.
    pub fn is_unsaved(&self) -> bool {
        self.unsaved
            || self.checkpoint != self.end()
            || self.directory_unsynced
            || self.writer.as_ref().is_some_and(|writer| self.fsync && writer.is_unsynced())
    }
}
