//! Keeps a log within its quota. It drops its oldest records, except for the protected ones.
//!
//! A segment with protected records is *thinned*: it is rewritten with only those, under the first of its
//! record numbers, and the other numbers are acknowledged. The log thus keeps its order and its format.

use std::io;

use super::Log;
use crate::budget::SpaceGrant;
use crate::files;
use crate::payload::{Codec, Payload};
use crate::spool::damage::Losses;
use crate::spool::segment::{Reader, Segment, Writer};

/// The copy that replaces a segment.
const THINNED: &str = "thinned";

impl<P: Payload> Log<P> {
    /// Reserves space for a write, and drops old records while the log is above its fair share.
    pub(super) fn reserve(&mut self, bytes: u64, losses: &mut Losses) -> io::Result<()> {
        loop {
            match self.account.reserve(bytes) {
                SpaceGrant::Granted => return Ok(()),
                SpaceGrant::Evict if self.has_segments() => self.evict_once(losses)?,
                SpaceGrant::Evict | SpaceGrant::Full => return Err(platform::fs::storage_full_error()),
            }
        }
    }

    /// Drops old records while another log needs their space.
    pub(crate) fn evict(&mut self, losses: &mut Losses) -> io::Result<()> {
        while self.has_segments() && self.account.must_evict() {
            self.evict_once(losses)?;
        }
        Ok(())
    }

    /// Measures the protected and the evicted records of the segments that an earlier process has left. It
    /// skips what cannot be read; the spool reports that when it gets there.
    pub(super) fn find_protected(&mut self) {
        for index in (0..self.segments.len()).filter(|_| P::Codec::HAS_PROTECTED_RECORDS) {
            let end = self.end_of(index);
            let segment = &mut self.segments[index];
            let Ok(mut reader) = Reader::open(segment) else { continue };

            let (mut found, mut offset) = (segment.start, 0);
            while let Ok(Some(header)) = reader.next(segment) {
                let bytes = reader.offset() - std::mem::replace(&mut offset, reader.offset());
                if P::Codec::is_protected(&reader.content) {
                    segment.protected_bytes += bytes;
                }
                found = found.after(header);
            }

            segment.is_thinned = segment.protected_bytes == segment.bytes;
            if found.record < end.record && self.acknowledged.count_missing(found.record..end.record) == 0 {
                segment.evicted_rows = end.rows.saturating_sub(found.rows);
            }
        }
        self.update_account();
    }

    /// Drops the unprotected records of the oldest segment that allows it, or else the oldest segment.
    fn evict_once(&mut self, losses: &mut Losses) -> io::Result<()> {
        if !self.account.has_excess_protected() && self.starts_with_protected()? {
            let index = (0..self.segments.len()).find(|index| self.can_thin(*index));
            if let Some(index) = index {
                return self.thin(index, losses);
            }
        }
        self.drop_oldest(losses)
    }

    /// Returns whether the oldest segment has a protected record that is still to be delivered.
    fn starts_with_protected(&self) -> io::Result<bool> {
        let first = self.segments.front().filter(|first| first.protected_bytes > 0 && !first.is_deleted);
        let Some(segment) = first else { return Ok(false) };

        let mut reader = Reader::open(segment)?;
        while let Some(header) = reader.next(segment)? {
            if P::Codec::is_protected(&reader.content) && self.is_pending(header.record) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns whether a segment may have unprotected records, and nothing refers to its record numbers.
    fn can_thin(&self, index: usize) -> bool {
        let segment = &self.segments[index];
        let records = segment.start.record..self.end_of(index).record;
        let count = records.end - records.start;

        !(segment.is_thinned || segment.is_deleted || records.is_empty())
            && self.cursor.record <= records.start
            && self.overtakers.count_missing(records.clone()) == count
            && self.acknowledged.count_missing(records) == count
    }

    fn thin(&mut self, index: usize, losses: &mut Losses) -> io::Result<()> {
        let end = self.end_of(index);
        let rows = self.unread_rows(index);
        let start = self.segments[index].start;

        let mut copy = Segment { path: self.directory.path.join(THINNED), start, ..Segment::default() };
        let replaced = self.replace_with_protected(index, &mut copy);
        let (records, kept_rows) = replaced.inspect_err(|_| drop(files::remove(&copy.path)))?;

        self.reader.take_if(|reader| reader.start == start);
        self.rereader.take_if(|reader| reader.start == start);
        self.writer.take_if(|_| index + 1 == self.segments.len());

        let evicted_rows = rows.saturating_sub(kept_rows);
        losses.dropped += evicted_rows;
        self.acknowledged.insert(start.record + records..end.record);

        let path = std::mem::take(&mut self.segments[index].path);
        if records == 0 && index > 0 {
            // The previous segment now extends to the next one.
            self.segments.remove(index);
            self.segments[index - 1].evicted_rows += end.rows - start.rows;
        } else {
            self.segments[index] =
                Segment { path, evicted_rows, protected_bytes: copy.bytes, is_thinned: true, ..copy };
        }

        self.update_account();
        Ok(())
    }

    /// Replaces the file of a segment with a `copy` of its protected records, or deletes it if a previous
    /// segment exists and there are none. Returns the records and the rows that stay.
    fn replace_with_protected(&self, index: usize, copy: &mut Segment<P::Codec>) -> io::Result<(u64, u64)> {
        let segment = &self.segments[index];
        let end = self.end_of(index).record;
        let (mut records, mut rows) = (0, 0);

        files::remove(&copy.path)?;
        let mut writer = Writer::create(copy)?;
        let mut reader = Reader::open(segment)?;

        while segment.protected_bytes > 0
            && let Some(header) = reader.next(segment)?.filter(|header| header.record < end)
        {
            if P::Codec::is_protected(&reader.content)
                && let Some(payload) = reader.decode()?
            {
                let (encoded, _) = writer.encode(segment.start.record + records, std::iter::once(&payload));
                writer.write(&encoded, copy)?;
                records += 1;
                rows += u64::from(header.rows);
            }
        }
        drop((writer, reader));

        if records == 0 && index > 0 {
            files::remove(&copy.path)?;
            files::remove(&segment.path)?;
        } else {
            files::sync(&copy.path)?;
            files::rename(&copy.path, &segment.path)?;
        }
        Ok((records, rows))
    }

    fn drop_oldest(&mut self, losses: &mut Losses) -> io::Result<()> {
        let end = self.end_of(0);
        let has_pending = self.acknowledged.count_missing(self.cursor.record..end.record) > 0;
        let dropped = if has_pending { self.unread_rows(0) } else { 0 };

        self.remove_first()?;
        self.evicted_below = end.record;
        losses.dropped += dropped;

        self.acknowledged.insert(0..end.record); // includes the records that are now only in memory
        let _ = self.remove_acknowledged(); // `save` tries again and returns the error
        Ok(())
    }
}
