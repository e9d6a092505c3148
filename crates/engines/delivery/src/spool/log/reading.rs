//! Reads the records of a log: in order at the cursor, singly for parked payloads, and all for an index.

use std::io;

use tracing::{Span, warn};

use super::Log;
use crate::files;
use crate::payload::Payload;
use crate::queue::{DiskIndex, Parked};
use crate::range_set::RangeSet;
use crate::spool::damage::{Damage, DamageCause, Losses, LostRows};
use crate::spool::segment::{LogPosition, Reader};

impl<P: Payload> Log<P> {
    /// Reads about `max_bytes` of batches in order, with their record numbers. An I/O error ends the call
    /// early and skips nothing.
    pub fn read(&mut self, max_bytes: usize, losses: &mut Losses) -> Vec<(u64, P)> {
        self.read_error = None;
        let mut read = Vec::new();
        let mut bytes = 0;

        while bytes < max_bytes
            && self.is_behind()
            && let Some(index) = self.segment_of(self.cursor.record)
        {
            match self.next_batch(index, losses) {
                Ok(batch) => {
                    bytes += batch.as_ref().map_or(0, |(_, payload)| payload.footprint());
                    read.extend(batch);
                }
                Err(error) => {
                    self.reader = None;
                    let error = files::with_path(&self.segments[index].path, &error);
                    let is_missing =
                        matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::UnexpectedEof);

                    // Retrying cannot restore a deleted or truncated segment. Once `verify` has recorded the
                    // damage, reading continues past it.
                    if !(is_missing && self.verify(losses).unwrap_or(false)) {
                        self.read_error = Some(error);
                        break;
                    }
                }
            }
        }
        read
    }

    /// Returns the index of the segment that `record` was written to.
    fn segment_of(&self, record: u64) -> Option<usize> {
        self.segments.iter().rposition(|segment| segment.start.record <= record)
    }

    /// Advances one step in segment `index`. Returns a batch to send, or `None` if the step produced none.
    fn next_batch(&mut self, index: usize, losses: &mut Losses) -> io::Result<Option<(u64, P)>> {
        let end = self.end_of(index);
        let segment = &mut self.segments[index];
        if segment.is_deleted {
            self.skip_to(end);
            return Ok(None);
        }

        let reader = Reader::reuse(&mut self.reader, segment, self.cursor.record)?;
        let earlier_corruption = reader.corruption;
        // A failed write can leave records behind whose numbers the next segment uses again.
        let header = reader.seek(segment, self.cursor.record)?.filter(|header| header.record < end.record);

        let skipped = self.cursor.record..header.map_or(end.record, |header| header.record);
        if reader.corruption != earlier_corruption || !skipped.is_empty() {
            let is_audited = segment.audited_bytes.is_some_and(|bytes| reader.offset() <= bytes);
            if !is_audited || self.acknowledged.count_missing(skipped) > 0 {
                return self.audit(index, losses).map(|()| None);
            }
        }

        let Some(header) = header else {
            self.skip_to(end);
            return Ok(None);
        };

        let is_in_memory = self.overtakers.contains(header.record);
        let is_resolved = is_in_memory || self.acknowledged.contains(header.record);
        let bytes = reader.content.len() as u64;
        let payload = if is_resolved { None } else { reader.decode()? };

        self.cursor = if header.record + 1 == end.record { end } else { self.cursor.after(header) };
        self.overtakers.insert(0..self.cursor.record); // frees the ranges before the cursor
        if is_in_memory {
            segment.overtaker_rows = segment.overtaker_rows.saturating_sub(header.rows.into());
        }

        if !is_resolved && payload.is_none() {
            self.discard_unreadable(header.record, header.rows, bytes, losses);
        }
        Ok(payload
            .map(|whole| (header.record, self.remainders.get(&header.record).cloned().unwrap_or(whole))))
    }

    /// Advances the cursor to the end of its segment without reading, and acknowledges the skipped records.
    pub(super) fn skip_to(&mut self, end: LogPosition) {
        self.acknowledged.insert(self.cursor.record..end.record);
        self.cursor = end;
        self.reader = None;
    }

    /// Counts a record that cannot be read as lost, and acknowledges it.
    fn discard_unreadable(&mut self, record: u64, rows: u32, bytes: u64, losses: &mut Losses) {
        let segment = self.segment_of(record).map(|index| &self.segments[index]);
        let file = segment.map_or(&self.directory.path, |segment| &segment.path).clone();
        let exists = segment.is_some_and(|segment| !segment.is_deleted);
        let cause = if exists { DamageCause::Corrupt } else { DamageCause::Deleted };

        losses.corrupt_records += u64::from(exists);
        losses.add(Damage { file, cause, bytes, lost: LostRows::Exactly(rows.into()) }, rows.into());
        self.acknowledge(&[record]);
    }

    /// Returns the first record that [`Log::reread`] reaches without starting over.
    pub(crate) fn reread_position(&self) -> u64 {
        self.rereader.as_ref().map_or(0, |reader| reader.next_record)
    }

    /// Reads parked payloads. One whose record is lost is counted, and returned as `None`. An I/O error ends
    /// the call early.
    pub(crate) fn reread(&mut self, wanted: &[Parked], losses: &mut Losses) -> Vec<(Parked, Option<P>)> {
        let mut payloads = Vec::with_capacity(wanted.len());
        for &parked in wanted {
            let payload = match self.reread_record(parked.record) {
                Ok(payload) => self.remainders.get(&parked.record).cloned().or(payload),
                Err(error) => {
                    self.rereader = None;
                    self.read_error = Some(error);
                    break;
                }
            };

            if parked.record < self.evicted_below {
                losses.dropped += u64::from(parked.rows);
            } else if payload.is_none() {
                self.discard_unreadable(parked.record, parked.rows, 0, losses);
            }
            payloads.push((parked, payload));
        }
        payloads
    }

    /// Returns the payload of `record`, or `None` if it is corrupt or missing.
    fn reread_record(&mut self, record: u64) -> io::Result<Option<P>> {
        let segment = self.segment_of(record).map(|index| &self.segments[index]);
        let Some(segment) = segment.filter(|segment| !segment.is_deleted) else { return Ok(None) };

        let payload = Reader::reuse(&mut self.rereader, segment, record).and_then(|reader| {
            let is_found = reader.seek(segment, record)?.is_some_and(|header| header.record == record);
            if is_found { reader.decode() } else { Ok(None) }
        });
        payload.map_err(|error| files::with_path(&segment.path, &error))
    }

    /// Indexes the unacknowledged records. It skips the rest of a segment that cannot be read; the spool
    /// reports that segment when it gets there.
    pub(crate) fn index(&self) -> DiskIndex {
        let mut index = DiskIndex::default();
        for (position, segment) in self.segments.iter().enumerate() {
            let Ok(mut reader) = Reader::open(segment) else { continue };

            while let Ok(Some(header)) = reader.next(segment) {
                if header.record < self.end_of(position).record && self.is_pending(header.record) {
                    index.push(header.source, header.record, header.time);
                }
            }
        }
        index
    }

    /// Moves the cursor to the oldest record, so that batches that are also in memory are read too.
    pub fn rewind(&mut self) {
        self.cursor = self.segments.front().map_or(self.end, |segment| segment.start);
        self.overtakers = RangeSet::default();
        self.segments.iter_mut().for_each(|segment| segment.overtaker_rows = 0);
    }

    /// Like [`Log::read`]. The spool has stopped, so this method logs damage and read errors itself.
    pub fn read_remaining(&mut self, max_bytes: usize) -> Vec<(u64, P)> {
        let mut losses = Losses::default();
        let read = self.read(max_bytes, &mut losses);

        losses.damage.iter().for_each(|damage| damage.log(&Span::current(), None, P::ROW_NAME));
        if let Some(error) = &self.read_error {
            warn!(%error, "failed to read the disk queue; the remaining data stays on disk");
        }
        read
    }
}
