//! Keeps the rotated files of a path open. A writer may reopen the log much later, as the old workers of a
//! reloaded server do, or never.

use std::time::Instant;

use crate::content::FileContent;
use crate::follow::Follower;
use crate::options::Options;
use crate::position_index::PositionIndex;
use crate::reader::{FileReader, open_files};

/// Rotated files stay open only while this many times the open files are within their limit.
const OPEN_FILES_MARGIN: usize = 2;
/// The most idle files of a path, each of which costs a system call per poll. A writer is thus followed if it
/// writes once a week to a log that is rotated daily.
const MAX_RETIRED: usize = 8;

impl Follower {
    /// Takes the reader of a rotated file that is idle and acknowledged. At a limit, it displaces an empty
    /// file, or else the one that has been idle for longest.
    pub fn retire(&mut self, reader: FileReader, index: &mut PositionIndex, options: &Options) {
        // On Windows, an open file would block the next rotation.
        if !cfg!(unix) || reader.is_deleted() || !matches!(reader.content, FileContent::Plain(_)) {
            return close(reader, index);
        }

        self.retired.reserve_exact(1);
        self.retired.push(reader);

        let has_capacity = || open_files().saturating_mul(OPEN_FILES_MARGIN) <= options.max_files;
        while self.retired.len() > if has_capacity() { MAX_RETIRED } else { 0 } {
            let position = self.retired.iter().position(|reader| reader.offset == 0).unwrap_or(0);
            close(self.retired.remove(position), index);
        }
    }

    /// Resumes the retired files that have grown, and closes those that are gone.
    pub fn poll_retired(&mut self, index: &mut PositionIndex, now: Instant) {
        for position in (0..self.retired.len()).rev() {
            let reader = &mut self.retired[position];
            let FileContent::Plain(file) = &reader.content else { continue };

            match platform::fs::fstat(file) {
                Ok(status) if status.len() == reader.offset && status.nlink() > 0 => {}
                Ok(status) if status.len() > reader.offset && reader.is_unchanged().unwrap_or(false) => {
                    reader.rotated_at = Some(now);
                    self.readers.push_front(self.retired.remove(position));
                }
                _ => close(self.retired.remove(position), index),
            }
        }
    }

    /// Closes the retired files that `selects` accepts, and releases their positions.
    pub fn close_retired(&mut self, index: &mut PositionIndex, selects: impl FnMut(&mut FileReader) -> bool) {
        self.retired.extract_if(.., selects).for_each(|reader| close(reader, index));
    }
}

/// Marks a file as finished, so that no later start searches for it.
fn close(mut reader: FileReader, index: &mut PositionIndex) {
    reader.mark.is_done = true;
    reader.update_position(&mut index.positions);
}
