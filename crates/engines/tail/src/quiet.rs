//! Replaces the polls of a quiet file with a watch. An event only causes a poll, so files are identified and
//! rotations are handled in one way.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::follow::Follower;
use crate::options::Options;
use crate::position_index::PositionIndex;
use crate::watch::{PathChange, PathWatch, WatchKey, Watches};

/// How long a file must be idle before it is watched. Adding a watch costs about as much as these polls.
const QUIET_TIME: Duration = Duration::from_secs(5);
/// The delay after a path could not be watched.
const WATCH_RETRY: Duration = Duration::from_secs(60);

/// How a follower learns of changes.
pub(crate) enum Detection {
    /// It polls, and adds no watch before this time.
    Polling(Instant),
    Watching {
        watch: PathWatch,
        /// Whether the path may have changed since the last poll.
        needs_poll: bool,
    },
}

impl Follower {
    /// Takes the change that the watch has detected, if any, and makes the follower due.
    pub fn take_change(&mut self, now: Instant) {
        let Detection::Watching { watch, .. } = &self.detection else { return };

        match watch.take_change() {
            Some(PathChange::Written) => self.request_poll(now),
            Some(PathChange::Replaced) => (self.detection, self.next_poll) = (Detection::Polling(now), now),
            None => {}
        }
    }

    /// Makes the next round poll a watched path.
    pub fn request_poll(&mut self, now: Instant) {
        if let Detection::Watching { needs_poll, .. } = &mut self.detection {
            (*needs_poll, self.next_poll) = (true, now);
        }
    }

    /// Polls the path, unless its watch shows that it has not changed.
    pub fn poll_if_needed(
        &mut self,
        watches: &Arc<Watches>,
        index: &mut PositionIndex,
        options: &Options,
        now: Instant,
    ) {
        let previous_growth = self.last_growth;

        match self.detection {
            Detection::Watching { needs_poll: false, .. } => return self.schedule_poll(options, now),
            Detection::Watching { ref mut needs_poll, .. } => *needs_poll = false,
            // The watch precedes the poll, so that no write falls between them.
            Detection::Polling(earliest) => {
                if now >= earliest.max(previous_growth + QUIET_TIME) && self.is_caught_up() {
                    self.detection = match watches.watch(Path::new(&*self.path)) {
                        Some(watch) => Detection::Watching { watch, needs_poll: false },
                        None => Detection::Polling(now + WATCH_RETRY),
                    };
                }
            }
        }
        self.poll(index, options, now);

        // A file that grows in consecutive rounds would cause an event for each line.
        if self.last_growth != previous_growth && now < previous_growth + 2 * options.min_poll_interval {
            self.stop_watching(now);
        }
    }

    /// Returns to polling.
    pub fn stop_watching(&mut self, now: Instant) {
        if matches!(self.detection, Detection::Watching { .. }) {
            self.detection = Detection::Polling(now);
        }
    }

    /// Ends a round. Returns the key of the watch if only a change of the path can cause further work.
    pub fn rest(&mut self, now: Instant) -> Option<WatchKey> {
        let Detection::Watching { watch, needs_poll } = &self.detection else { return None };
        if !self.is_caught_up() {
            self.stop_watching(now);
            return None;
        }

        // The order matters, because a receipt may be acknowledged between these calls.
        let is_stored = self.is_acknowledged() && !self.readers.iter().any(|reader| reader.has_new_acks());
        (is_stored && !needs_poll && !self.has_more).then_some(watch.key)
    }
}
