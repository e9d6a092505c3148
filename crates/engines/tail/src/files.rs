//! The set of files that a component tails, and the polling round over them.

use std::fs;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use error_kind::{ClassifiedError, ErrorKind};
use hashbrown::hash_table::Entry;
use hashbrown::{HashMap, HashSet};
use model::Labels;
use model::flow::{Capacity, Consume, Downstream as _};
use model::logs::Logs;

use crate::aliases::move_readers;
use crate::bundle::Bundle;
use crate::content::Buffer;
use crate::follow::{Follower, TargetLabels, unix_nanos};
use crate::followers::Followers;
use crate::generations::has_compressed_name;
use crate::lines::TextProblem;
use crate::options::Options;
use crate::position_index::PositionIndex;
use crate::positions::Positions;
use crate::reader::PollRound;
use crate::skipped::ReadProblem;
use crate::unseen::UnseenFiles;
use crate::watch::Watches;

/// The retry interval under backpressure.
const BACKPRESSURE_RETRY: Duration = Duration::from_millis(50);
/// How often the positions of deleted files are removed within [`Options::position_retention`].
const CLEANUPS_PER_RETENTION: u32 = 24;
/// How long a removed target is still read. Its last lines may have been written just before, for example by
/// a container that exited.
const DRAIN_TIME: Duration = Duration::from_secs(2);
/// The memory of a followed file with its position and its metrics, most of which its first poll allocates.
const FILE_BYTES: usize = 2048;
/// The files of a component may use the memory limit divided by this.
const MEMORY_DIVISOR: usize = 2;

/// A file to tail: its path, and the labels of its lines.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Target {
    /// The path of the file.
    pub path: Arc<str>,
    /// The labels.
    pub labels: Labels,
}

/// Receives progress notifications for files.
pub trait Observer {
    /// Called after lines of a path were forwarded. `read` and `size` are in bytes.
    fn on_read(&mut self, path: &Arc<str>, lines: u64, read: u64, size: u64);

    /// Called when a path is no longer tailed.
    fn on_removed(&mut self, path: &str);
}

/// The state of a tailed file.
#[derive(Clone, Debug)]
pub struct FileState<'a> {
    /// The path of the file.
    pub path: &'a str,
    /// The labels of its lines.
    pub labels: &'a Labels,
    /// The read offset, or `None` if the file is not being read.
    pub offset: Option<u64>,
    /// The bytes that remain to be read, including those of rotated files. `None` for an archive, and if the
    /// file is not being read.
    pub unread_bytes: Option<u64>,
    /// When content was last read, in milliseconds since the epoch, or 0 if none was since the start.
    pub last_read_ms: i64,
    /// Whether the path does not exist.
    pub is_missing: bool,
    /// Whether the file is read under another path, as a link or a rotated file is.
    pub is_alias: bool,
    /// The reason why the file is not being read.
    pub error: Option<&'a ReadProblem>,
    /// A problem with the file's encoding or line endings.
    pub text_problem: Option<TextProblem>,
}

/// The follower of a removed target.
struct DrainingTarget {
    follower: Box<Follower>,
    deadline: Instant,
    /// Whether it has done its last read.
    is_finished: bool,
}

/// Files that are followed.
pub struct TailedFiles {
    index: PositionIndex,
    options: Options,
    /// When the options were last set. The caller's patterns have not changed since.
    configured_at: SystemTime,
    pub(crate) followers: Followers,
    /// Whether followers were added since the last round.
    has_new_followers: bool,
    /// Removed targets that are still read until a deadline. A path is briefly missing during a rotation.
    draining: HashMap<Target, DrainingTarget>,
    buffer: Buffer,
    bundle: Bundle,
    last_cleanup: Instant,
    split_lines: u64,
    save_error: Option<io::Error>,
    max_followers: usize,
    /// The number of targets that were beyond `max_followers`.
    omitted: usize,
}

impl TailedFiles {
    /// Resumes from the positions stored in `dir`.
    ///
    /// # Errors
    /// Fails if the positions cannot be read.
    pub fn open(dir: &Path, options: Options) -> io::Result<Self> {
        Ok(Self::new(Positions::open(dir)?, options))
    }

    /// Resumes from `positions`.
    #[must_use]
    pub fn new(positions: Positions, options: Options) -> Self {
        Self {
            index: PositionIndex::new(positions, options.started_at),
            configured_at: options.started_at,
            options,
            followers: Followers::new(Watches::shared()),
            has_new_followers: false,
            draining: HashMap::new(),
            buffer: Buffer::default(),
            bundle: Bundle::default(),
            last_cleanup: Instant::now(),
            split_lines: 0,
            save_error: None,
            max_followers: 0,
            omitted: 0,
        }
    }

    /// Returns when the component first started with these positions.
    #[must_use]
    pub fn first_start(&self) -> SystemTime {
        self.index.first_start
    }

    /// Returns the position store, whose entries need not refer to files.
    #[must_use]
    pub fn positions(&self) -> &Positions {
        &self.index.positions
    }

    /// Changes the options. Open files are kept unless the format or the encoding changes.
    pub fn set_options(&mut self, options: Options, now: Instant) {
        let is_same = options.format == self.options.format
            && options.archive_suffix == self.options.archive_suffix
            && options.encoding == self.options.encoding
            && options.code_page == self.options.code_page;
        self.options = Options { started_at: self.options.started_at, ..options };
        self.configured_at = SystemTime::now();
        if !is_same {
            // Removed targets finish with their old options.
            let draining = std::mem::take(&mut self.draining);
            self.followers.activate_all();
            let targets: Vec<Target> =
                self.followers.active.drain().map(|follower| target(&follower)).collect();
            self.follow(targets, now);
            self.draining.extend(draining);
        }
    }

    /// Replaces the set of targets.
    pub fn follow(&mut self, targets: impl IntoIterator<Item = Target>, now: Instant) {
        self.follow_each(now, |add| targets.into_iter().for_each(|target| add(&target.path, &target.labels)));
    }

    /// Replaces the set of targets with the paths and labels that `enumerate` yields, so that they need not
    /// all be in memory at once.
    pub fn follow_each(&mut self, now: Instant, enumerate: impl FnOnce(&mut dyn FnMut(&str, &Labels))) {
        self.max_followers = self.capacity();
        self.omitted = 0;

        self.followers.activate_all();
        self.followers.active.iter_mut().for_each(|follower| follower.is_targeted = false);
        let mut last_labels = None;
        enumerate(&mut |path, labels| self.add_target(path, labels, &mut last_labels, now));
        for mut follower in self.followers.active.extract_if(|follower| !follower.is_targeted) {
            follower.stop_watching(now);
            self.draining.insert(
                target(&follower),
                DrainingTarget { follower, deadline: now + DRAIN_TIME, is_finished: false },
            );
        }
    }

    /// Applies [`Options::from_end`] to a file that is not followed yet, by storing its current end as its
    /// position. If a later write makes it a target, exactly the new lines are read.
    pub fn skip_existing(&mut self, path: &str, labels: &Labels, now: Instant) {
        // An archive gets no position, so each call would open it again.
        if !self.options.from_end || self.options.format_of(path).is_some() || has_compressed_name(path) {
            return;
        }

        let key = (self.options.format_key)(labels);
        if self.index.contains(&key, path) {
            return;
        }

        // The first poll stores the position. Dropping the follower closes the file.
        let target_labels = Arc::new(TargetLabels { key: key.into(), labels: labels.clone() });
        Follower::new(path.into(), target_labels, now).poll(&mut self.index, &self.options, now);
    }

    /// Returns whether targets were omitted for lack of memory, and more could be followed now.
    #[must_use]
    pub fn can_follow_more(&self) -> bool {
        self.omitted > 0
            && self.capacity() >= self.followers.len() + self.omitted.min(1 + self.followers.len() / 16)
    }

    /// Returns the number of files that fit into memory.
    fn capacity(&self) -> usize {
        let budget = memory::budget();
        let by_usage = self.followers.len() * FILE_BYTES + budget.capacity_for_growth();

        by_usage.clamp(budget.small_reservation(), budget.share(MEMORY_DIVISOR)) / FILE_BYTES
    }

    /// Adds or keeps a target. `last_labels` caches the labels of the previous path, which are usually the
    /// same.
    fn add_target(
        &mut self,
        path: &str,
        labels: &Labels,
        last_labels: &mut Option<Arc<TargetLabels>>,
        now: Instant,
    ) {
        let is_full = self.followers.len() >= self.max_followers;
        let Self { index, followers, draining, options, omitted, has_new_followers, .. } = self;
        let entry = followers.entry(path, labels);
        if is_full && matches!(entry, Entry::Vacant(_)) {
            *omitted += 1;
            return;
        }

        let create_follower = || {
            let target = Target { path: path.into(), labels: labels.clone() };
            if let Some(draining) = draining.remove(&target) {
                return draining.follower;
            }
            let target_labels = last_labels.take().filter(|target_labels| target_labels.labels == *labels);
            let new_labels =
                || Arc::new(TargetLabels { key: (options.format_key)(labels).into(), labels: target.labels });
            Box::new(Follower::new(target.path, target_labels.unwrap_or_else(new_labels), now))
        };
        let follower = entry.or_insert_with(create_follower).into_mut();
        follower.is_targeted = true;
        follower.recheck_skipped(index);
        *has_new_followers |= follower.is_new;
        *last_labels = Some(follower.target_labels.clone());
    }

    /// Gives new targets the positions that lead to the lines which were written before they were found. This
    /// precedes all polls, because a rotated file can be a target of its own.
    fn import_unseen(&mut self) {
        let Self { index, followers, options, configured_at, .. } = self;
        let mut unseen = UnseenFiles::new(index, options, *configured_at);

        for follower in followers.active.iter().filter(|follower| follower.is_new) {
            let labels = &follower.target_labels.labels;
            let is_target = |path: &str| followers.is_active(path, labels);
            unseen.import(&follower.path, &follower.target_labels.key, &is_target);
        }

        for follower in followers.active.iter_mut().filter(|follower| follower.is_new) {
            follower.is_new = false;
            follower.examine_link();
        }
    }

    /// Polls the files that are due and forwards their new lines. Returns the delay until the next round.
    pub fn poll_round(
        &mut self,
        now: Instant,
        downstream: &dyn Consume<Logs>,
        observer: &mut dyn Observer,
    ) -> Duration {
        if self.omitted > 0 {
            memory::budget().restrict(memory::Restriction::Rejecting);
        }
        if std::mem::take(&mut self.has_new_followers) {
            self.import_unseen();
        }
        self.followers.begin_round(now);
        let watches = self.followers.watches.clone();

        let Self { index, options, followers, draining, buffer, bundle, .. } = self;
        let mut round = PollRound {
            downstream,
            buffer,
            bundle,
            options,
            started_at: now,
            now: unix_nanos(SystemTime::now()),
            lines: 0,
            split_lines: 0,
            save_error: None,
        };
        let mut retry_delay = None;
        let active_draining = draining.values_mut().filter(|draining| !draining.is_finished);
        let active_draining =
            active_draining.map(|draining| (&mut draining.follower, draining.deadline <= now));
        for (follower, is_last) in followers.due(now).map(|follower| (follower, false)).chain(active_draining)
        {
            if follower.next_poll <= now {
                follower.poll_if_needed(&watches, index, options, now);
            } else if !follower.has_more && !is_last {
                continue;
            }
            if downstream.capacity(()) != Capacity::Available
                || !memory::budget().admits_input()
                || follower.readers.iter().any(|reader| reader.is_paused() || reader.is_backing_off(now))
            {
                retry_delay.get_or_insert(BACKPRESSURE_RETRY.min(options.min_poll_interval));
                follower.has_more = true;
                continue;
            }
            let lines_before = round.lines;
            follower.read(index, options, now, is_last, &mut round);
            if follower.has_more {
                retry_delay = Some(Duration::ZERO);
            }
            if round.lines > lines_before
                && let Some(reader) = follower.readers.back()
            {
                observer.on_read(
                    &follower.path,
                    round.lines - lines_before,
                    reader.offset,
                    reader.last_stat.0.max(reader.offset),
                );
            }
        }
        round.flush(&mut index.positions);
        self.split_lines += round.split_lines;
        self.save_error = round.save_error;
        self.buffer.shrink();
        self.end_round(now, observer);
        retry_delay.unwrap_or(self.options.min_poll_interval)
    }

    fn end_round(&mut self, now: Instant, observer: &mut dyn Observer) {
        let has_aliases = self.followers.has_aliases();
        if has_aliases {
            self.followers.activate_all();
            let removed = self.draining.values_mut().map(|draining| &mut draining.follower);
            move_readers(&mut self.followers.active, removed, &mut self.index);
        }
        self.update_positions();
        self.followers.end_round(has_aliases, now);

        let mut removed_paths = HashSet::new();
        // Keep followers with unacknowledged lines, which the next follower of the path would otherwise read
        // again.
        self.draining.retain(|target, DrainingTarget { follower, deadline, is_finished }| {
            *is_finished |= *deadline <= now && !follower.has_more;
            let is_retained = !*is_finished || !follower.is_acknowledged();
            if !is_retained {
                // The last acknowledgment may have arrived since the update above.
                for reader in follower.readers.iter_mut().filter(|reader| reader.has_new_acks()) {
                    reader.update_position(&mut self.index.positions);
                }
                removed_paths.insert(target.path.clone());
            }
            is_retained
        });
        if !removed_paths.is_empty() {
            // A path may be followed with other labels.
            for follower in self.followers.iter() {
                removed_paths.remove(&follower.path);
            }
            removed_paths.iter().for_each(|path| observer.on_removed(path));
        }
        let retention = self.options.position_retention;
        if self.last_cleanup + retention / CLEANUPS_PER_RETENTION <= now {
            self.last_cleanup = now;
            self.index.positions.touch();

            let skipped_inodes = self.followers.iter().filter_map(|follower| follower.skipped_inode());
            self.index.remove_expired(now, retention, &skipped_inodes.collect());
        }
        if let Err(error) = self.index.positions.save() {
            self.save_error = Some(error);
        }
    }

    /// Updates the positions for acknowledged lines.
    fn update_positions(&mut self) {
        let draining = self.draining.values_mut().map(|draining| &mut draining.follower);
        let followers = self.followers.active.iter_mut().chain(draining);
        let readers = followers.flat_map(|follower| &mut follower.readers);
        for reader in readers.filter(|reader| reader.has_new_acks()) {
            reader.update_position(&mut self.index.positions);
        }
    }

    /// Saves the positions of acknowledged lines. Returns whether those are all forwarded lines.
    pub fn save_acknowledged(&mut self) -> bool {
        // Checked first, because a line that is acknowledged during the save may be missing from it.
        let draining = self.draining.values().map(|draining| &*draining.follower);
        let is_complete = self.followers.iter().chain(draining).all(|follower| follower.is_acknowledged());

        self.update_positions();
        self.save_error = self.index.positions.save().err();
        is_complete
    }

    /// Deletes the files whose content is read and acknowledged. Returns the errors, each with its path.
    pub fn delete_acknowledged(&mut self) -> Vec<ClassifiedError> {
        let mut errors = Vec::new();
        for follower in self.followers.iter() {
            let Some(acknowledged) = follower.acknowledged_file() else { continue };
            let path = &*follower.path;
            // The file may have grown or been replaced since the last poll.
            if platform::fs::stat(path).is_ok_and(|metadata| (metadata.ino(), metadata.len()) == acknowledged)
                && let Err(error) = fs::remove_file(path)
            {
                errors.push(ErrorKind::of_io(&error).error(format!("failed to delete {path}: {error}")));
            }
        }
        errors
    }

    /// Returns the state of each file.
    pub fn states(&self) -> impl Iterator<Item = FileState<'_>> {
        self.followers.iter().map(|follower| FileState {
            path: &follower.path,
            labels: &follower.target_labels.labels,
            offset: follower.readers.back().map(|reader| reader.offset),
            unread_bytes: follower.unread_bytes(),
            last_read_ms: follower.last_read / 1_000_000,
            is_missing: follower.is_missing,
            is_alias: follower.awaited_position().is_some(),
            error: follower.problem.as_deref(),
            text_problem: follower.text_problem,
        })
    }

    /// Why positions could not be written in the last round.
    #[must_use]
    pub fn save_error(&self) -> Option<&io::Error> {
        self.save_error.as_ref()
    }

    /// Returns the number of parts of overlong lines since the last call.
    pub fn take_split_lines(&mut self) -> u64 {
        std::mem::take(&mut self.split_lines)
    }
}

fn target(follower: &Follower) -> Target {
    Target { path: follower.path.clone(), labels: follower.target_labels.labels.clone() }
}
