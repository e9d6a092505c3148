//! Keeps the last rotated file of a path open. Its writer may reopen the log much later, as the old workers of
//! a reloaded server do, or never.

use std::time::Instant;

use crate::content::FileContent;
use crate::follow::Follower;
use crate::options::Options;
use crate::position_index::PositionIndex;
use crate::reader::{FileReader, open_files};

/// Rotated files stay open only while this many times the open files are within their limit.
const OPEN_FILES_MARGIN: usize = 2;

impl Follower {
    /// Takes the reader of a rotated file that is idle and acknowledged. It replaces the previous one, unless
    /// it is empty: the writer has then not moved on.
    pub fn retire(&mut self, reader: FileReader, index: &mut PositionIndex, options: &Options) {
        let has_capacity = open_files().saturating_mul(OPEN_FILES_MARGIN) <= options.max_files;
        let is_unused = reader.offset == 0 && self.retired.is_some();

        // On Windows, an open file would block the next rotation.
        if cfg!(unix) && has_capacity && !is_unused && !reader.is_deleted() {
            self.close_retired(index);
            self.retired = Some(Box::new(reader));
        } else {
            close(reader, index);
        }
    }

    /// Resumes the retired file if it has grown, and closes it if it is gone.
    pub fn poll_retired(&mut self, index: &mut PositionIndex, now: Instant) {
        let Some(mut reader) = self.retired.take() else { return };
        let FileContent::Plain(file) = &reader.content else { return };

        match platform::fs::fstat(file) {
            Ok(status) if status.len() > reader.offset && reader.is_unchanged().unwrap_or(false) => {
                reader.rotated_at = Some(now);
                self.readers.push_front(*reader);
            }
            Ok(status) if status.len() == reader.offset && status.nlink() > 0 => self.retired = Some(reader),
            _ => close(*reader, index),
        }
    }

    /// Closes the retired file, and releases its position.
    pub fn close_retired(&mut self, index: &mut PositionIndex) {
        if let Some(reader) = self.retired.take() {
            close(*reader, index);
        }
    }
}

/// Marks a file as finished, so that no later start searches for it.
fn close(mut reader: FileReader, index: &mut PositionIndex) {
    reader.mark.is_done = true;
    reader.update_position(&mut index.positions);
}
