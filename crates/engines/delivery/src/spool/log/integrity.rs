//! Detects and quantifies damage to a log: at start, while reading, and when files disappear.
//!
//! Only a failed checksum, a missing record or a missing file is damage. Any other I/O error is returned
//! without changing the log, so that the operation can be retried.

use std::io;
use std::ops::Range;

use super::{Log, Losses};
use crate::files;
use crate::payload::Payload;
use crate::spool::checkpoint::Checkpoint;
use crate::spool::damage::{Damage, DamageCause, LostRows};
use crate::spool::segment::{Reader, SegmentEntry};

impl Losses {
    /// Adds damage that cost `rows` known rows, and merges it with an earlier report for the same file.
    pub(super) fn add(&mut self, damage: Damage, rows: u64) {
        self.corrupt_samples += if damage.is_loss() { rows } else { 0 };
        match self.damage.last_mut().filter(|last| last.file == damage.file && last.cause == damage.cause) {
            Some(last) => (last.bytes, last.lost) = (last.bytes + damage.bytes, last.lost.plus(damage.lost)),
            None => self.damage.push(damage),
        }
    }
}

impl<P: Payload> Log<P> {
    /// Finds the number of the next record and the rows before it, from the checkpoint and the newest
    /// segment.
    pub(super) fn find_end(&mut self, checkpoint: Checkpoint, losses: &mut Losses) -> io::Result<()> {
        let Some(last) = self.segments.back_mut() else {
            (self.next, self.samples) = (checkpoint.next, checkpoint.rows);
            return Ok(());
        };
        let start = Checkpoint { next: last.first, rows: last.rows_before };
        let mut end =
            if checkpoint.next > start.next && checkpoint.rows >= start.rows { checkpoint } else { start };
        let path = last.path.clone();
        let with_path = |error: io::Error| files::with_path(&path, &error);
        let mut reader = Reader::open(last).map_err(with_path)?;
        // The record after the last intact one, and the corruption before that one.
        let (mut intact_end, mut earlier_corruption) = (last.first, reader.corruption());
        loop {
            match reader.next(last).map_err(with_path)? {
                SegmentEntry::End => break,
                SegmentEntry::Corrupt => {}
                SegmentEntry::Payload(header, _) => {
                    (intact_end, earlier_corruption) = (header.record + 1, reader.corruption());
                    if header.record >= end.next {
                        last.rows_are_known &= header.record == end.next;
                        end = Checkpoint { next: header.record + 1, rows: end.rows + u64::from(header.rows) };
                    }
                }
            }
        }
        (self.next, self.samples) = (end.next, end.rows);
        // Reading stops at the last known record, so it never reports corruption after that record.
        let tail = reader.corruption().since(earlier_corruption);
        if tail.records > 0 && intact_end == end.next {
            losses.corrupt_records += tail.records;
            let (cause, lost) = (DamageCause::Corrupt, LostRows::Unknown);
            losses.add(Damage { file: path, cause, bytes: tail.bytes, lost }, 0);
        }
        Ok(())
    }

    /// Scans segment `index`, reports all of its corruption and missing records at once, and marks those
    /// records as done. The lost rows are the difference between the rows written and the rows found.
    pub(super) fn audit(&mut self, index: usize, losses: &mut Losses) -> io::Result<()> {
        // Reading starts again, because the reader's buffer can differ from what the scan finds.
        self.reader = None;
        let (end, end_rows) = self.end_of(index);
        let segment = &self.segments[index];
        let mut reader = Reader::open(segment)?;
        let (mut expected, mut found_rows, mut gaps) = (self.cursor, 0, Vec::new());
        while expected < end {
            match reader.next(segment)? {
                SegmentEntry::End => break,
                SegmentEntry::Payload(header, _) if header.record >= end => break,
                SegmentEntry::Payload(header, _) if header.record >= expected => {
                    if header.record > expected {
                        gaps.push(expected..header.record);
                    }
                    (expected, found_rows) = (header.record + 1, found_rows + u64::from(header.rows));
                }
                SegmentEntry::Payload(..) | SegmentEntry::Corrupt => {}
            }
        }
        gaps.push(expected..end);
        let rows = end_rows.saturating_sub(self.cursor_samples + found_rows);
        let (records, lost) = self.mark_lost(index, &gaps, rows);
        self.cursor_samples += rows;

        let segment = &mut self.segments[index];
        let corruption = reader.corruption().since(segment.reported);
        (segment.audited_bytes, segment.reported) = (Some(segment.bytes), reader.corruption());
        if records > 0 || corruption.records > 0 {
            losses.corrupt_records += records.max(corruption.records);
            let (file, cause) = (segment.path.clone(), DamageCause::Corrupt);
            losses.add(Damage { file, cause, bytes: corruption.bytes, lost }, rows);
        }
        Ok(())
    }

    /// Marks lost records of segment `index`, which had `rows` rows, as done. Returns how many of the records
    /// were undelivered, and the rows that this cost.
    fn mark_lost(&mut self, index: usize, gaps: &[Range<u64>], rows: u64) -> (u64, LostRows) {
        let records: u64 = gaps.iter().map(|gap| gap.end.saturating_sub(gap.start)).sum();
        let pending: u64 = gaps.iter().map(|gap| self.acknowledged.count_missing(gap.start, gap.end)).sum();
        gaps.iter().for_each(|gap| self.acknowledged.insert(gap.start, gap.end));
        self.unsaved = true;
        let lost = match pending {
            0 => LostRows::Exactly(0),
            _ if rows == 0 || !self.segments[index].rows_are_known => LostRows::Unknown,
            _ if pending < records => LostRows::AtMost(rows),
            _ => LostRows::Exactly(rows),
        };
        (pending, lost)
    }

    /// Returns whether the newest segment still exists with its full length. This is the inexpensive part of
    /// [`Log::verify`].
    pub(crate) fn newest_is_intact(&self) -> bool {
        let newest = self.segments.back().filter(|last| !last.is_deleted);
        newest.is_none_or(|last| files::size(&last.path).is_ok_and(|size| size >= Some(last.bytes)))
    }

    /// Recreates the directory if it was deleted, and detects segments that were deleted or truncated.
    /// Returns whether any segment was.
    pub fn verify(&mut self, losses: &mut Losses) -> io::Result<bool> {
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
            self.remove_acknowledged();
            self.account.set_stored(self.bytes());
        }
        Ok(changed)
    }

    /// Counts the unread rows of a deleted segment as lost. The rows before the cursor are in memory or done.
    fn handle_deleted_segment(&mut self, index: usize, losses: &mut Losses) {
        let (end, end_rows) = self.end_of(index);
        let segment = &mut self.segments[index];
        let (first, file, bytes) = (segment.first, segment.path.clone(), std::mem::take(&mut segment.bytes));
        segment.is_deleted = true;
        let rows_before = if self.cursor >= first { self.cursor_samples } else { segment.rows_before };
        let rows = end_rows.saturating_sub(rows_before);
        let unread = self.cursor.max(first)..end;
        let (_, lost) = self.mark_lost(index, &[unread], rows);
        losses.add(Damage { file, cause: DamageCause::Deleted, bytes, lost }, rows);
        self.acknowledged.insert(first, end);
        if (first..end).contains(&self.cursor) {
            self.skip_to(end, end_rows);
        }
    }

    /// Recreates the directory if it was deleted.
    pub(super) fn restore_directory(&mut self) -> io::Result<()> {
        if self.directory.restore()? {
            (self.unsaved, self.checkpoint) = (true, Checkpoint::default());
        }
        Ok(())
    }
}
