//! Reads the files of a path in their order, and retires those that are finished.

use std::time::Instant;

use super::{Follower, ROTATION_GRACE};
use crate::options::Options;
use crate::position_index::PositionIndex;
use crate::reader::{FileReader, PollRound};
use crate::skipped::{ReadProblem, SkipReason, SkippedFile};

impl Follower {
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
