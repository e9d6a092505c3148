//! Detects and quantifies damage to a log: at start, while reading, and when files disappear.
//!
//! Only a failed checksum, a missing record or a missing file is damage. Any other I/O error is returned
//! without changing the log, so that the operation can be retried.

use std::io;
use std::ops::Range;

use super::Log;
use crate::files;
use crate::payload::Payload;
use crate::spool::damage::{Damage, DamageCause, Losses, LostRows};
use crate::spool::segment::{LogPosition, Reader};

impl<P: Payload> Log<P> {
    /// Finds the end of the log, from the checkpoint and the newest segment.
    pub(super) fn find_end(&mut self, losses: &mut Losses) -> io::Result<LogPosition> {
        let checkpoint = self.checkpoint;
        let Some(last) = self.segments.back_mut() else { return Ok(checkpoint) };
        let is_in_last = checkpoint.record > last.start.record && checkpoint.rows >= last.start.rows;
        let mut end = if is_in_last { checkpoint } else { last.start };

        let file = last.path.clone();
        let mut reader = Reader::open(last).map_err(|error| files::with_path(&file, &error))?;
        // The record after the last intact one, and the corruption before that one.
        let mut intact_end = last.start.record;
        let mut earlier_corruption = reader.corruption;
        while let Some(header) = reader.next(last).map_err(|error| files::with_path(&file, &error))? {
            intact_end = header.record + 1;
            earlier_corruption = reader.corruption;
            if header.record >= end.record {
                last.has_uncounted_rows |= header.record != end.record;
                end = end.after(header);
            }
        }

        // Reading stops at the last known record, so it never reports corruption after that record.
        let tail = reader.corruption.since(earlier_corruption);
        if tail.records > 0 && intact_end == end.record {
            losses.corrupt_records += tail.records;
            let lost = LostRows::Unknown;
            losses.add(Damage { file, cause: DamageCause::Corrupt, bytes: tail.bytes, lost }, 0);
        }
        Ok(end)
    }

    /// Scans segment `index`, reports all of its corruption and missing records at once, and marks those
    /// records as done. The lost rows are the difference between the rows written and the rows found.
    pub(super) fn audit(&mut self, index: usize, losses: &mut Losses) -> io::Result<()> {
        // Reading starts again, because the reader's buffer can differ from what the scan finds.
        self.reader = None;
        let end = self.end_of(index);
        let segment = &self.segments[index];
        let mut reader = Reader::open(segment)?;

        let mut found = self.cursor;
        let mut gaps = Vec::new();
        while found.record < end.record
            && let Some(header) = reader.seek(segment, found.record)?.filter(|next| next.record < end.record)
        {
            gaps.extend(Some(found.record..header.record).filter(|gap| !gap.is_empty()));
            found = found.after(header);
        }
        gaps.push(found.record..end.record);

        let rows = end.rows.saturating_sub(found.rows);
        let (records, lost) = self.mark_lost(index, &gaps, rows);
        self.cursor.rows += rows;

        let segment = &mut self.segments[index];
        let corruption = reader.corruption.since(segment.reported);
        segment.audited_bytes = Some(segment.bytes);
        segment.reported = reader.corruption;
        if records > 0 || corruption.records > 0 {
            let file = segment.path.clone();
            losses.corrupt_records += records.max(corruption.records);
            losses.add(Damage { file, cause: DamageCause::Corrupt, bytes: corruption.bytes, lost }, rows);
        }
        Ok(())
    }

    /// Marks lost records of segment `index`, which had `rows` rows, as done. Returns how many of the records
    /// were undelivered, and the rows that this cost.
    fn mark_lost(&mut self, index: usize, gaps: &[Range<u64>], rows: u64) -> (u64, LostRows) {
        let records: u64 = gaps.iter().map(|gap| gap.end.saturating_sub(gap.start)).sum();
        let pending: u64 = gaps.iter().map(|gap| self.acknowledged.count_missing(gap.clone())).sum();
        gaps.iter().for_each(|gap| self.acknowledged.insert(gap.clone()));

        let lost = match pending {
            0 => LostRows::Exactly(0),
            _ if rows == 0 || self.segments[index].has_uncounted_rows => LostRows::Unknown,
            _ if pending < records => LostRows::AtMost(rows),
            _ => LostRows::Exactly(rows),
        };
        (pending, lost)
    }

    /// Recreates the directory if it was deleted, and detects segments that were deleted or truncated.
    /// Returns whether any segment was.
    pub(crate) fn verify(&mut self, losses: &mut Losses) -> io::Result<bool> {
        self.restore_directory()?;
        let sizes = self.segments.iter().map(|segment| files::size(&segment.path));
        let sizes: Vec<Option<u64>> = sizes.collect::<io::Result<_>>()?;

        let mut changed = false;
        for (index, size) in sizes.into_iter().enumerate() {
            match size {
                _ if self.segments[index].is_deleted => continue,
                Some(size) if size >= self.segments[index].bytes => continue,
                Some(size) => self.segments[index].bytes = size, // reading reports the missing records
                None => self.handle_deleted_segment(index, losses),
            }
            changed = true;
            if index + 1 == self.segments.len() {
                self.writer = None;
            }
        }

        if changed {
            self.reader = None;
            self.rereader = None;
            self.update_account();
            let _ = self.remove_acknowledged(); // `save` tries again and returns the error
        }
        Ok(changed)
    }

    /// Counts the unread rows of a deleted segment as lost. The rows before the cursor are in memory or done.
    fn handle_deleted_segment(&mut self, index: usize, losses: &mut Losses) {
        let end = self.end_of(index);
        let rows = self.unread_rows(index);

        let segment = &mut self.segments[index];
        let start = segment.start;
        let file = segment.path.clone();
        let bytes = std::mem::take(&mut segment.bytes);
        segment.is_deleted = true;

        let unread = self.cursor.max(start).record..end.record;
        let (_, lost) = self.mark_lost(index, &[unread], rows);
        losses.add(Damage { file, cause: DamageCause::Deleted, bytes, lost }, rows);

        self.acknowledged.insert(start.record..end.record);
        if (start.record..end.record).contains(&self.cursor.record) {
            self.skip_to(end);
        }
    }

    /// Recreates the directory if it was deleted.
    pub(super) fn restore_directory(&mut self) -> io::Result<()> {
        if self.directory.restore()? {
            self.mark_dirty();
            self.checkpoint = LogPosition::default();
        }
        Ok(())
    }
}
