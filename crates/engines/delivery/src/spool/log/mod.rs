//! The on-disk log of a queue: a directory of segments and the acknowledged records. Writes append to the
//! end, and reads start at the front. All operations block, so `spooler` runs them off the data path.
//!
//! Records are numbered in write order. Reads skip the records that are also in memory.

mod eviction;
mod integrity;
mod reading;
pub(super) mod remainders;
mod writing;

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::path::Path;
use std::sync::Arc;

use tracing::warn;

use super::damage::Losses;
use super::directory::LockedDirectory;
use super::segment::{LogPosition, Reader, Segment, Writer};
use super::state_files::{load_acknowledged, load_checkpoint, save_acknowledged, save_checkpoint};
use crate::budget::{DiskShare, Quota};
use crate::files;
use crate::payload::Payload;
use crate::queue::DiskBacklog;
use crate::range_set::RangeSet;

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

/// An append-only log of payloads on disk.
pub struct Log<P: Payload> {
    directory: LockedDirectory,
    /// This log's part of the quota.
    pub(crate) account: Arc<DiskShare>,
    /// The first record that may not survive a power loss.
    unsynced_from: Option<u64>,
    /// Oldest first.
    segments: VecDeque<Segment<P::Codec>>,
    /// Appends to the last segment.
    writer: Option<Writer<P::Codec>>,
    /// Reads at the cursor.
    reader: Option<Reader<P::Codec>>,
    /// Reads before the cursor, for payloads that the queue has parked.
    rereader: Option<Reader<P::Codec>>,
    /// The size limit has dropped the segments before this record.
    evicted_below: u64,
    /// The write position.
    end: LogPosition,
    /// The read position. Earlier records are in memory, parked or resolved.
    cursor: LogPosition,
    /// The records after the cursor whose batches never left memory, because they overtook the backlog.
    /// Reading skips them.
    overtakers: RangeSet,
    acknowledged: RangeSet,
    /// The payloads that replace those of some pending records.
    remainders: BTreeMap<u64, P>,
    /// The acknowledgements that are on disk, unless they must be saved again in any case.
    saved_acknowledged: Option<RangeSet>,
    /// The checkpoint that is on disk.
    checkpoint: LogPosition,
    /// Why the last read stopped early. The next read continues at the same record.
    pub(crate) read_error: Option<io::Error>,
}

impl<P: Payload> Log<P> {
    /// Opens and locks a directory that has a quota of `max_bytes` to itself, and creates it if it is
    /// missing. `None` selects the default quota. [`Log::recover`] must follow.
    pub fn open(directory: &Path, max_bytes: impl Into<Option<u64>>) -> io::Result<Self> {
        Self::open_shared(directory, &Quota::new(directory, max_bytes.into())?)
    }

    /// Like [`Log::open`], for a directory on the volume of `quota`.
    pub(crate) fn open_shared(directory: &Path, quota: &Arc<Quota>) -> io::Result<Self> {
        let directory = LockedDirectory::lock(directory)?;
        let segments = Segment::list(&directory.path)?;
        directory.make_private(&segments);

        // This file of 1.1.0 holds only record numbers, which would be outdated after a downgrade.
        let _ = std::fs::remove_file(directory.path.join("unconfirmed"));

        Ok(Self {
            account: quota.open_account(&directory.path, segments.iter().map(|segment| segment.bytes).sum()),
            directory,
            unsynced_from: None,
            segments: segments.into(),
            writer: None,
            reader: None,
            rereader: None,
            evicted_below: 0,
            end: LogPosition::default(),
            cursor: LogPosition::default(),
            overtakers: RangeSet::default(),
            acknowledged: RangeSet::default(),
            remainders: BTreeMap::new(),
            saved_acknowledged: Some(RangeSet::default()),
            checkpoint: LogPosition::default(),
            read_error: None,
        })
    }

    /// Recovers the position at which an earlier process stopped, by reading the newest segment. It can be
    /// called again after an error.
    pub fn recover(&mut self, losses: &mut Losses) -> io::Result<()> {
        self.restore_directory()?;
        let directory = &self.directory.path;
        self.segments = Segment::list(directory)?.into();
        self.update_account();

        self.acknowledged = load_acknowledged(directory)?.unwrap_or_else(|| {
            warn!(directory = %directory.display(), "acknowledgment file is corrupt; resending all data on disk");
            RangeSet::default()
        });
        self.saved_acknowledged = Some(self.acknowledged.clone());
        self.checkpoint = load_checkpoint(directory)?;

        // A new record must not reuse the number of an acknowledged one whose segment is gone.
        self.end = self.find_end(losses)?;
        let last_range = self.acknowledged.ranges().next_back();
        self.end.record =
            self.end.record.max(last_range.map_or(self.acknowledged.watermark(), |last| last.end));

        self.rewind();
        self.acknowledged.insert(0..self.cursor.record);
        let _ = self.remove_acknowledged(); // `save` tries again and returns the error
        self.find_protected();
        self.load_remainders()
    }

    /// Returns whether there are unread records.
    pub fn is_behind(&self) -> bool {
        self.cursor.record < self.end.record
    }

    /// Returns [`Log::is_behind`] as the state of a queue.
    pub(crate) fn backlog(&self) -> DiskBacklog {
        if self.is_behind() { DiskBacklog::Unread } else { DiskBacklog::Drained }
    }

    /// Returns the number of rows in unread records.
    pub fn unread_samples(&self) -> u64 {
        (0..self.segments.len()).map(|index| self.unread_rows(index)).sum()
    }

    /// Returns the rows of segment `index` that are after the cursor and not in memory.
    fn unread_rows(&self, index: usize) -> u64 {
        let segment = &self.segments[index];
        let not_to_read = self.cursor.max(segment.start).rows + segment.overtaker_rows + segment.evicted_rows;
        if segment.is_deleted { 0 } else { self.end_of(index).rows.saturating_sub(not_to_read) }
    }

    /// Returns the size at which a new segment starts. Data is dropped one segment at a time, so a segment is
    /// a small part of the log's fair share.
    fn segment_bytes(&self) -> u64 {
        let from_share = self.account.guaranteed_bytes() / MIN_SEGMENTS;
        from_share.clamp(MIN_SEGMENT_BYTES, SEGMENT_BYTES).min(self.account.quota.max_bytes() / MIN_SEGMENTS)
    }

    /// Returns whether the log is within two segments of its limit, so that eviction is imminent or ongoing.
    pub(crate) fn is_full(&self) -> bool {
        self.bytes() + 2 * self.segment_bytes() > self.account.limit()
    }

    /// Returns the first record on disk.
    pub(crate) fn first_record(&self) -> u64 {
        self.segments.front().map_or(self.end, |segment| segment.start).record
    }

    /// Returns the position after segment `index`.
    fn end_of(&self, index: usize) -> LogPosition {
        self.segments.get(index + 1).map_or(self.end, |next| next.start)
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

    /// Reports the size of the log to its quota, which releases the space that a failed write has reserved.
    pub(crate) fn update_account(&self) {
        self.account.set_stored(
            self.bytes(),
            self.segments.iter().map(|segment| segment.protected_bytes.min(segment.bytes)).sum(),
        );
    }

    /// Acknowledges these records, and removes the segments that are no longer needed.
    pub fn acknowledge(&mut self, records: &[u64]) {
        records.iter().for_each(|&record| self.acknowledged.insert(record..record + 1));
        self.remainders.retain(|record, _| !self.acknowledged.contains(*record));
        let _ = self.remove_acknowledged(); // `save` tries again and returns the error
    }

    fn remove_acknowledged(&mut self) -> io::Result<()> {
        while self.is_first_segment_obsolete() {
            self.remove_first()?;
        }
        Ok(())
    }

    fn is_first_segment_obsolete(&self) -> bool {
        if !self.has_segments() || self.end_of(0).record > self.acknowledged.watermark() {
            return false;
        }

        let is_being_written = self.segments.len() == 1 && self.writer.is_some();
        !is_being_written || self.bytes() >= REPLACE_BYTES.min(self.segment_bytes())
    }

    /// Deletes the oldest segment, whatever it contains.
    fn remove_first(&mut self) -> io::Result<()> {
        let Some(segment) = self.segments.front() else { return Ok(()) };
        if !segment.is_deleted {
            files::remove(&segment.path).map_err(|error| files::with_path(&segment.path, &error))?;
        }

        // An open file would keep its space.
        self.reader.take_if(|reader| reader.start == segment.start);
        self.rereader.take_if(|reader| reader.start == segment.start);
        self.writer.take_if(|_| self.segments.len() == 1);

        self.cursor = self.cursor.max(self.end_of(0));
        self.segments.pop_front();
        self.update_account();
        Ok(())
    }

    /// Closes the log and deletes its directory.
    pub(crate) fn delete(self) -> io::Result<()> {
        let directory = self.directory.path.clone();
        drop(self);
        std::fs::remove_dir_all(directory)
    }

    /// Forces the next [`Log::save`] to write, even if nothing changed.
    pub(crate) fn mark_dirty(&mut self) {
        self.saved_acknowledged = None;
    }

    /// Returns whether [`Log::save`] would do something.
    pub(crate) fn is_unsaved(&self) -> bool {
        self.saved_acknowledged.as_ref() != Some(&self.acknowledged)
            || self.checkpoint != self.end
            || self.is_first_segment_obsolete()
    }

    /// Saves the acknowledgements and the checkpoint if they changed.
    pub fn save(&mut self) -> io::Result<()> {
        if !self.is_unsaved() {
            return Ok(());
        }
        self.restore_directory()?;

        // Removal comes first, because it frees space for the other files.
        let removed = self.remove_acknowledged();
        if self.saved_acknowledged.as_ref() != Some(&self.acknowledged) {
            save_acknowledged(&self.directory.path, &self.acknowledged)?;
            self.saved_acknowledged = Some(self.acknowledged.clone());
        }
        if self.checkpoint != self.end {
            save_checkpoint(&self.directory.path, self.end)?;
            self.checkpoint = self.end;
        }

        removed
    }

    /// Returns whether [`Log::sync`] would do something.
    pub(crate) const fn is_unsynced(&self) -> bool {
        self.unsynced_from.is_some()
    }

    /// Makes the written records survive a power loss.
    pub(crate) fn sync(&mut self) -> io::Result<()> {
        let Some(first) = self.unsynced_from else { return Ok(()) };

        let mut has_new_file = false;
        for (index, segment) in self.segments.iter().enumerate() {
            if self.end_of(index).record > first && !segment.is_deleted {
                files::if_found(files::sync(&segment.path))?;
                has_new_file |= segment.start.record >= first;
            }
        }
        if has_new_file {
            files::sync_directory(&self.directory.path)?;
        }

        self.unsynced_from = None;
        Ok(())
    }
}
