//! Appends records to a log.

use std::io;
use std::ops::Range;

use super::Log;
use crate::files;
use crate::payload::Payload;
use crate::spool::damage::Losses;
use crate::spool::segment::{Segment, Writer};

impl<P: Payload> Log<P> {
    /// Writes all of these batches or none. Each has a flag for whether it stays in memory. Returns the first
    /// of their consecutive record numbers.
    pub fn append(&mut self, payloads: &[(&P, bool)], losses: &mut Losses) -> io::Result<u64> {
        let first = self.end.record;
        let stored = self.store(payloads, losses);
        if !matches!(stored, Ok(true)) {
            self.writer = None; // its codec state no longer matches the file
        }
        let is_stored = stored?;

        for &(payload, is_in_memory) in payloads {
            let record = self.end.record;
            let rows = payload.rows() as u64;
            let was_behind = self.is_behind();

            self.end.record += 1;
            if is_stored {
                self.end.rows += rows;
            } else {
                losses.dropped += if is_in_memory { 0 } else { rows };
                self.acknowledged.insert(record..record + 1);
            }

            // Only the stored batches that leave memory are to be read.
            if !was_behind && (is_in_memory || !is_stored) {
                self.cursor = self.end;
            } else if let Some(segment) = self.segments.back_mut().filter(|_| is_in_memory && is_stored) {
                self.overtakers.insert(record..record + 1);
                segment.overtaker_rows += rows;
            }
        }
        Ok(first)
    }

    /// Like [`Log::append`], but writes only the first batches if all of them together exceed the log's
    /// limit. Returns their records. Records can be much larger than batches in memory.
    pub(crate) fn append_prefix(
        &mut self,
        batches: &[(&P, bool)],
        losses: &mut Losses,
    ) -> io::Result<Range<u64>> {
        match self.append(batches, losses) {
            Err(error) if error.kind() == io::ErrorKind::FileTooLarge && batches.len() > 1 => {
                self.append_prefix(&batches[..batches.len() / 2], losses)
            }
            appended => Ok(appended?..self.end.record),
        }
    }

    /// Writes records for `payloads`. Returns false if a single payload is larger than the whole quota.
    fn store(&mut self, payloads: &[(&P, bool)], losses: &mut Losses) -> io::Result<bool> {
        loop {
            self.open_segment()?;
            let Some(writer) = &mut self.writer else { continue };

            let (records, protected_bytes) =
                writer.encode(self.end.record, payloads.iter().map(|(payload, _)| *payload));
            let bytes = records.len() as u64;
            if payloads.len() > 1 && bytes > self.account.limit() {
                return Err(io::ErrorKind::FileTooLarge.into());
            }
            if bytes > self.account.quota.max_bytes() {
                return Ok(false);
            }
            self.reserve(bytes, losses)?;

            // If the current segment was dropped, the records must be encoded again for a new one.
            if let Some((writer, segment)) = self.writer.as_mut().zip(self.segments.back_mut()) {
                let written = writer.write(&records, segment);
                if written.is_ok() {
                    segment.protected_bytes += protected_bytes;
                }
                self.unsynced_from.get_or_insert(self.end.record);
                self.update_account();
                return written.map(|()| true);
            }
        }
    }

    /// Ensures that there is a writer whose segment is not full.
    fn open_segment(&mut self) -> io::Result<()> {
        if self.writer.is_some() && self.segments.back().is_some_and(|last| last.bytes < self.segment_bytes())
        {
            return Ok(());
        }
        self.restore_directory()?;

        if let Some(unused) = self.segments.back().filter(|last| last.start.record == self.end.record) {
            files::remove(&unused.path)?; // it is empty, so its name can be reused
            self.segments.pop_back();
            self.update_account();
        }

        let mut segment = Segment::new(&self.directory.path, self.end);
        self.writer = Some(Writer::create(&mut segment)?);
        self.segments.push_back(segment);
        Ok(())
    }
}
