//! Follows a path across rotations. Earlier files of the path are read to their end first, including files
//! that were created and rotated between two polls.

mod identify;
mod read;

use std::collections::VecDeque;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use model::Labels;
use platform::fs::Stat;

use crate::content::FileContent;
use crate::lines::TextProblem;
use crate::options::Options;
use crate::position_index::PositionIndex;
use crate::quiet::Detection;
use crate::reader::FileReader;
use crate::skipped::{ReadProblem, SkipReason, SkippedFile};
use crate::slots::Slot;

/// How long a rotated file must be idle before its last line is complete and it is retired.
const ROTATION_GRACE: Duration = Duration::from_secs(10);
/// The poll interval is the idle time divided by this, so a file that was idle for a minute is polled about
/// once a second.
const IDLE_DIVISOR: u32 = 64;
const MAX_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The labels of a target, which the files of a pattern share.
pub(crate) struct TargetLabels {
    pub labels: Labels,
    /// The labels as text, for the position store.
    pub key: Box<str>,
}

/// A path and the labels of its lines. There can be tens of thousands, so rarely used fields are boxed.
pub(crate) struct Follower {
    pub path: Arc<str>,
    pub target_labels: Arc<TargetLabels>,
    /// The readers, from the oldest file to the current one.
    pub readers: VecDeque<FileReader>,
    /// The idle rotated files, from the one that has been idle for longest.
    pub retired: Vec<FileReader>,
    pub problem: Option<Box<ReadProblem>>,
    /// A problem with the current file's encoding or line endings.
    pub text_problem: Option<TextProblem>,
    skipped: Option<Box<SkippedFile>>,
    /// Since when the file has not been read because it may be a copy of another target.
    deferred_since: Option<Instant>,
    /// How many polls in a row a rotation has interrupted.
    interrupted_polls: u8,
    /// When the file was last seen to grow.
    pub last_growth: Instant,
    /// When content was last read, in nanoseconds since the epoch, or 0 if none was.
    pub last_read: i64,
    /// Whether the path did not exist at the last poll.
    pub is_missing: bool,
    pub next_poll: Instant,
    pub detection: Detection,
    /// Whether unread data remains because of the time limit or backpressure.
    pub has_more: bool,
    /// Whether the path was in the last target update.
    pub is_targeted: bool,
    /// Whether no round has run since the path became a target.
    pub is_new: bool,
    /// Whether the path was a symbolic link when it was last examined.
    is_link: bool,
}

impl Follower {
    pub fn new(path: Arc<str>, target_labels: Arc<TargetLabels>, now: Instant) -> Self {
        Self {
            path,
            target_labels,
            readers: VecDeque::with_capacity(1),
            retired: Vec::new(),
            problem: None,
            text_problem: None,
            skipped: None,
            deferred_since: None,
            interrupted_polls: 0,
            last_growth: now,
            last_read: 0,
            is_missing: false,
            next_poll: now,
            detection: Detection::Polling(now),
            has_more: false,
            is_targeted: true,
            is_new: true,
            is_link: false,
        }
    }

    /// Returns whether this is the follower of a target.
    pub fn follows(&self, path: &str, labels: &Labels) -> bool {
        &*self.path == path && self.target_labels.labels == *labels
    }

    /// Returns whether the last poll found one ordinary file, of which every byte is forwarded.
    pub fn is_caught_up(&self) -> bool {
        self.readers.len() == 1
            && self.readers[0].is_caught_up()
            && self.problem.is_none()
            && self.skipped.is_none()
            && self.interrupted_polls == 0
    }

    /// Returns whether all forwarded lines are acknowledged.
    pub fn is_acknowledged(&self) -> bool {
        self.readers.iter().all(|reader| reader.is_acknowledged())
    }

    /// Returns the inode and size of the current file, if all of its content is acknowledged.
    pub fn acknowledged_file(&self) -> Option<(u64, u64)> {
        if let Some(skipped) = &self.skipped {
            let is_complete = matches!(skipped.reason, SkipReason::Finished);
            return is_complete.then_some((skipped.inode, skipped.size));
        }
        let reader = self.readers.back().filter(|reader| matches!(reader.content, FileContent::Plain(_)))?;
        (reader.mark.acknowledged > 0).then_some((reader.mark.inode, reader.mark.acknowledged))
    }

    /// Re-examines a skipped file, because another follower may have released it.
    pub fn recheck_skipped(&mut self, index: &PositionIndex) {
        self.skipped.take_if(|skipped| skipped.needs_recheck(index));
    }

    /// Orders the paths of one file by preference: symbolic links last, and then by length and name.
    pub fn rank(&self) -> (bool, usize, &str) {
        (self.is_link, self.path.len(), &self.path)
    }

    /// Updates [`Self::rank`].
    pub fn examine_link(&mut self) {
        self.is_link = Path::new(&*self.path).is_symlink();
    }

    /// Returns the position of the file at the path, if the reader of another path holds it.
    pub fn awaited_position(&self) -> Option<Slot> {
        match self.skipped.as_ref()?.reason {
            SkipReason::Held(slot) => Some(slot),
            _ => None,
        }
    }

    /// Continues the reader of another path, whose file this path refers to.
    pub fn take_over(&mut self, mut reader: FileReader, index: &mut PositionIndex) {
        if reader.claim.path != self.path {
            index.rename(&mut reader.claim, &self.path, &self.target_labels.key, &reader.mark);
        }
        reader.rotated_at = None;
        reader.stream = None;
        self.skipped = None;
        self.has_more = true;
        self.readers.push_back(reader);
    }

    /// Returns the inode of the file at the path, if that file is not being read.
    pub fn skipped_inode(&self) -> Option<u64> {
        self.skipped.as_ref().map(|skipped| skipped.inode)
    }

    /// Returns the unread size of the open files at their last poll. It is unknown for an archive.
    pub fn unread_bytes(&self) -> Option<u64> {
        let plain = self.readers.iter().filter(|reader| matches!(reader.content, FileContent::Plain(_)));
        plain.map(|reader| reader.last_stat.0.saturating_sub(reader.offset)).reduce(u64::saturating_add)
    }

    /// Polls the path.
    pub fn poll(&mut self, index: &mut PositionIndex, options: &Options, now: Instant) {
        self.is_missing = false;
        self.poll_retired(index, now);
        let result = match platform::fs::stat(&*self.path) {
            Ok(metadata) if metadata.is_file() => match self.check_file(&metadata, index, options, now) {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {
                    self.interrupted_polls = self.interrupted_polls.saturating_add(1);
                    self.next_poll = now + options.min_poll_interval;
                    return;
                }
                result => result.map_err(ReadProblem::fault),
            },
            Ok(metadata) => {
                self.mark_rotated(now);
                Err(ReadProblem::fault(if metadata.is_dir() {
                    "the path is a directory"
                } else {
                    "the path is not a regular file"
                }))
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                self.is_missing = true;
                self.mark_rotated(now);
                Ok(())
            }
            Err(error) => Err(ReadProblem::fault(error)),
        };
        self.interrupted_polls = 0;
        let skipped = self.skipped.as_ref().and_then(|skipped| skipped.problem().cloned());
        self.problem = result.err().or(skipped).map(Box::new);
        self.schedule_poll(options, now);
    }

    /// Sets the time of the next poll.
    pub fn schedule_poll(&mut self, options: &Options, now: Instant) {
        let idle_interval = now.saturating_duration_since(self.last_growth) / IDLE_DIVISOR;
        self.next_poll = now
            + idle_interval
                .min(MAX_POLL_INTERVAL.max(options.max_poll_interval))
                .max(options.min_poll_interval);
    }

    /// Records that the path no longer refers to the previous file.
    fn mark_rotated(&mut self, now: Instant) {
        self.skipped = None;
        if let Some(last) = self.readers.back_mut() {
            last.rotated_at.get_or_insert(now);
        }
    }
}

pub(crate) fn modified(metadata: &Stat) -> i64 {
    metadata.modified().map_or(0, unix_nanos)
}

pub(crate) fn unix_nanos(time: SystemTime) -> i64 {
    let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_nanos()).unwrap_or(i64::MAX)
}
