//! Finds the lines that were written to a path before it became a target.
//!
//! A file can be written and rotated while a search ignores it, between two searches, or while the collector
//! is stopped. Such a path gets the position that a reader would have stored, and its follower then recovers
//! the rotated files as it does after a restart.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use hashbrown::HashMap;
use platform::fs::stat;

use crate::bookmark::Bookmark;
use crate::content::Fingerprint;
use crate::follow::{modified, unix_nanos};
use crate::generations::{is_generation_name, resolve_links, split_extension};
use crate::mark::Mark;
use crate::options::{Options, StartPosition};
use crate::position_index::PositionIndex;
use crate::start::start_position;

/// How long other components may take to discover a file. A target that arrives with new options may instead
/// come from a change of the configuration, which is no reason to read older rotated files.
const DISCOVERY_TIME: Duration = Duration::from_secs(60);
/// Files that were rotated longer ago may have been read, because positions expire after a day.
const MAX_ROTATION_AGE: Duration = Duration::from_secs(12 * 3600);

/// The names under which a follower can recognize the rotated files of an imported position.
#[derive(Clone, Copy)]
enum RotatedNames {
    /// Those that start with the log's name, such as `app.log.1`. Any other may be a separate log.
    Suffixed,
    /// Also those such as `app-1.log`, because the position has the inode of the rotated file.
    Any,
}

impl RotatedNames {
    /// Returns the part of the sorted `names` that contains the rotated files of the log `name`.
    fn candidates<'a>(self, names: &'a [String], name: &str) -> &'a [String] {
        // All files of a directory can share a stem, as in `job.1234`. Searching by stem for each of them
        // would take quadratic time.
        let prefix = match self {
            Self::Suffixed => name,
            Self::Any => split_extension(name).0,
        };

        let rest = &names[names.partition_point(|other| other.as_str() < prefix)..];
        &rest[..rest.partition_point(|other| other.starts_with(prefix))]
    }
}

/// Imports positions for the new targets of one round.
pub(crate) struct UnseenFiles<'a> {
    index: &'a mut PositionIndex,
    options: &'a Options,
    /// The time since which a new target may have been written without being noticed.
    unobserved_since: SystemTime,
    /// The sorted names in each directory, which may have thousands of new targets.
    listings: HashMap<PathBuf, Vec<String>>,
    /// See [`PositionIndex::observed_until`]. It is computed on first use, before the import that needs it.
    observed_until: Option<HashMap<Box<str>, i64>>,
}

impl<'a> UnseenFiles<'a> {
    /// `configured_at` is when the patterns may last have changed.
    pub fn new(index: &'a mut PositionIndex, options: &'a Options, configured_at: SystemTime) -> Self {
        let delay = DISCOVERY_TIME.saturating_add(options.search_interval);
        let wanted_since = configured_at.max(SystemTime::now() - MAX_ROTATION_AGE);

        // The targets that a run starts with may date from the downtime.
        let is_from_startup = wanted_since.duration_since(options.started_at).unwrap_or_default() < delay;
        let last_run = index.positions.last_used_at().filter(|_| is_from_startup);
        let last_observed = last_run.unwrap_or(wanted_since);

        let unobserved_since = last_observed.checked_sub(delay).unwrap_or(UNIX_EPOCH).max(index.first_start);
        Self { index, options, unobserved_since, listings: HashMap::new(), observed_until: None }
    }

    /// Imports a position for a new target, if it needs one. `labels` is the key of its labels, and
    /// `is_target` returns whether another path is followed with the same labels.
    pub fn import(&mut self, path: &str, labels: &str, is_target: &dyn Fn(&str) -> bool) {
        let options = self.options;
        if options.format_of(path).is_some() {
            return;
        }

        // The position of another agent is more exact than a bookmark.
        let bookmark = options.bookmarks.get(path);
        let bookmark = bookmark.filter(|_| (options.legacy_positions)(path, labels).is_none());
        let path = bookmark.map_or(path.into(), |bookmark| bookmark.origin(path));
        if self.index.contains(labels, &path) {
            return;
        }

        let mark = match bookmark {
            Some(bookmark) => self.mark_of_ignored(&path, bookmark, is_target),
            None => self.mark_of_new(&path, labels, is_target),
        };
        if let Some(mark) = mark {
            self.index.import(&path, labels, &mark);
        }
    }

    fn mark_of_ignored(
        &mut self,
        path: &str,
        bookmark: &Bookmark,
        is_target: &dyn Fn(&str) -> bool,
    ) -> Option<Mark> {
        let stored = &bookmark.mark;
        if self.options.from_end && stored.head.length > 0 {
            return Some(stored.clone());
        }

        // A file that was rotated without a write stays ignored. Any other is read from its beginning, like
        // one that was empty when it was last seen.
        let mut mark = Mark::new(stored.inode, Fingerprint::default(), 0, stored.newest_time);
        mark.modified = stored.modified;
        self.has_unread_rotation(path, RotatedNames::Any, stored.newest_time, is_target).then_some(mark)
    }

    fn mark_of_new(&mut self, path: &str, labels: &str, is_target: &dyn Fn(&str) -> bool) -> Option<Mark> {
        let since = unix_nanos(self.unobserved_since);
        if !self.has_unread_rotation(path, RotatedNames::Suffixed, since, is_target) {
            return None;
        }

        // A path whose labels have changed is no new path.
        let observed_until = self.observed_until.get_or_insert_with(|| self.index.observed_until());
        let since = observed_until.get(path).map_or(since, |until| since.max(*until));
        if !self.has_unread_rotation(path, RotatedNames::Suffixed, since, is_target) {
            return None;
        }

        // If the start of the current file is skipped, so are the files before it.
        let current = stat(path).ok();
        let first_start = self.index.first_start;
        let start =
            current.as_ref().map(|file| start_position(path, labels, file, first_start, self.options));
        if start.is_some_and(|start| start != StartPosition::At(0)) {
            return None;
        }

        // The inode identifies a copy whose original is not truncated yet.
        let mut mark = Mark::new(current.map_or(0, |file| file.ino()), Fingerprint::default(), 0, since);
        if self.options.from_end {
            // This excludes the rotated files that existed at the first start.
            mark.modified = unix_nanos(first_start);
        }
        Some(mark)
    }

    /// Returns whether a path has a rotated file that was written after `since` and is no target itself.
    fn has_unread_rotation(
        &mut self,
        path: &str,
        rotated_names: RotatedNames,
        since: i64,
        is_target: &dyn Fn(&str) -> bool,
    ) -> bool {
        let log = resolve_links(Path::new(path));
        let Some(directory) = log.parent() else { return false };
        let Some(name) = log.file_name().and_then(|name| name.to_str()) else { return false };

        let names = self.listings.entry(directory.to_owned()).or_insert_with(|| sorted_names(directory));

        rotated_names
            .candidates(names, name)
            .iter()
            .filter(|other| is_generation_name(name, other))
            .filter(|other| !Path::new(path).with_file_name(other).to_str().is_some_and(is_target))
            .any(|other| stat(directory.join(other)).is_ok_and(|file| modified(&file) > since))
    }
}

/// Returns the names in a directory. The follower reports a directory that cannot be read.
fn sorted_names(directory: &Path) -> Vec<String> {
    let entries = fs::read_dir(directory).into_iter().flatten();
    let mut names: Vec<String> =
        entries.filter_map(|entry| entry.ok()?.file_name().into_string().ok()).collect();

    names.sort_unstable();
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn search_for_a_new_target_skips_the_other_files_with_its_stem() {
        let names =
            ["a.log", "job-1.200", "job.100", "job.200", "job.200.1", "job.300", "z.log"].map(String::from);

        assert_eq!(RotatedNames::Suffixed.candidates(&names, "job.200"), ["job.200", "job.200.1"]);
        assert_eq!(RotatedNames::Any.candidates(&names, "job.200"), &names[1..6]);
        assert!(RotatedNames::Suffixed.candidates(&names, "zz.log").is_empty());
    }
}
