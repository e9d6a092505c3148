//! Directory listings that the searches of one pass share.
//!
//! Kubernetes configurations have one pattern per container, such as `/var/log/pods/*<uid>/app/*.log`. If
//! each pattern listed that directory, or even tested all of its names, a pass would take quadratic time.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;
use std::time::SystemTime;

use go_compat::glob::{Dialect, Wildcard};
use hashbrown::HashMap;

use crate::directory_cache::DirectoryCache;

/// Smaller directories are listed for each pattern. Most of them belong to a single pattern.
const MIN_ENTRIES: usize = 16;
/// The estimated memory of a name in a listing, or of the path of a directory.
const ENTRY_BYTES: usize = 160;
/// The listings of a pass use at most this fraction of the memory limit.
const MEMORY_DIVISOR: usize = 16;

/// A pattern for one name, with the literal text at both of its ends.
#[derive(Debug)]
pub(crate) struct NamePattern {
    wildcard: Wildcard,
    prefix: String,
    suffix: String,
}

impl NamePattern {
    pub fn new(text: &str) -> Result<Self, &'static str> {
        const SPECIAL: [char; 5] = ['*', '?', '[', ']', '\\'];

        Ok(Self {
            wildcard: Wildcard::new(text, Dialect::Doublestar)?,
            prefix: text.split(SPECIAL).next().unwrap_or_default().to_owned(),
            suffix: text.rsplit(SPECIAL).next().unwrap_or_default().to_owned(),
        })
    }

    pub fn is_match(&self, name: &str) -> bool {
        self.wildcard.is_match(name)
    }
}

/// What a directory entry reveals about a path. Knowing that it is a file saves a `stat` call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EntryKind {
    File,
    /// Anything else, including a symbolic link to a file.
    Unknown,
}

/// The numbers of names in a directory.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct NameCounts {
    pub visited: usize,
    /// The names that were skipped because they are not valid UTF-8.
    pub non_utf8: usize,
    /// The entries that could not be read.
    pub failed: usize,
}

/// Visits the names in a directory, each with its kind.
pub(crate) fn read_directory(dir: &Path, visit: &mut dyn FnMut(&str, EntryKind)) -> io::Result<NameCounts> {
    let mut counts = NameCounts::default();

    for entry in fs::read_dir(dir)? {
        let Ok(entry) = entry else {
            counts.failed += 1;
            continue;
        };
        match entry.file_name().to_str() {
            Some(name) => {
                let is_file = entry.file_type().is_ok_and(|kind| kind.is_file());
                visit(name, if is_file { EntryKind::File } else { EntryKind::Unknown });
                counts.visited += 1;
            }
            None => counts.non_utf8 += 1,
        }
    }
    Ok(counts)
}

/// The names in a directory, indexed by both of their ends.
#[derive(Debug)]
pub(crate) struct Listing {
    by_start: Vec<(Rc<str>, EntryKind)>,
    by_end: Vec<(Rc<str>, EntryKind)>,
    pub counts: NameCounts,
}

impl Listing {
    fn read(dir: &Path) -> io::Result<Self> {
        let mut by_start: Vec<(Rc<str>, EntryKind)> = Vec::new();
        let counts = read_directory(dir, &mut |name, kind| by_start.push((name.into(), kind)))?;
        by_start.sort_unstable_by(|a, b| a.0.cmp(&b.0));

        let mut by_end = by_start.clone();
        by_end.sort_unstable_by(|a, b| a.0.bytes().rev().cmp(b.0.bytes().rev()));
        Ok(Self { by_start, by_end, counts })
    }

    /// Returns entries that include all matches of `pattern`.
    pub fn candidates(&self, pattern: &NamePattern) -> &[(Rc<str>, EntryKind)] {
        let (prefix, suffix) = (pattern.prefix.as_str(), pattern.suffix.as_str());

        let from = self.by_start.partition_point(|(name, _)| &**name < prefix);
        let rest = &self.by_start[from..];
        let with_prefix = &rest[..rest.partition_point(|(name, _)| name.starts_with(prefix))];

        let from = self.by_end.partition_point(|(name, _)| name.bytes().rev().lt(suffix.bytes().rev()));
        let rest = &self.by_end[from..];
        let with_suffix = &rest[..rest.partition_point(|(name, _)| name.ends_with(suffix))];

        if with_prefix.len() < with_suffix.len() { with_prefix } else { with_suffix }
    }
}

#[derive(Debug)]
enum DirectoryState {
    /// One pattern has visited this many names. They are not kept, because no other pattern may need them.
    Visited(usize),
    Listed(Rc<Listing>),
}

/// The large directories that the searches of one pass have listed. The listings are never refreshed, so each
/// pass needs a new value.
#[derive(Debug, Default)]
pub struct Listings {
    directories: HashMap<PathBuf, DirectoryState>,
    /// The number of paths and names that are kept.
    entries: usize,
    /// The small directories of the previous pass, if there will be a next one.
    cache: Option<DirectoryCache>,
}

impl Listings {
    /// Runs one of a series of passes, which share `cache`.
    pub fn with_cache<T>(cache: &mut DirectoryCache, pass: impl FnOnce(&mut Self) -> T) -> T {
        let mut listings = Self { cache: Some(std::mem::take(cache)), ..Self::default() };
        let result = pass(&mut listings);

        *cache = listings.cache.unwrap_or_default();
        cache.end_pass();
        result
    }

    /// See [`DirectoryCache::get`].
    pub(crate) fn cached(&mut self, dir: &Path) -> Option<Arc<str>> {
        self.cache.as_mut()?.get(dir, SystemTime::now())
    }

    /// Returns the listing of a directory that an earlier pattern has visited. After `None`, the caller reads
    /// the directory itself, which also reports any error.
    pub(crate) fn get(&mut self, dir: &Path) -> Option<Rc<Listing>> {
        let state = self.directories.get_mut(dir)?;

        match state {
            DirectoryState::Listed(listing) => Some(listing.clone()),
            DirectoryState::Visited(names) if fits(self.entries + *names) => {
                let listing = Rc::new(Listing::read(dir).ok()?);
                self.entries += listing.counts.visited;
                *state = DirectoryState::Listed(listing.clone());
                Some(listing)
            }
            DirectoryState::Visited(_) => None,
        }
    }

    /// Records that a pattern has read a directory.
    pub(crate) fn record_visit(&mut self, dir: &Path, counts: NameCounts) {
        if counts.visited >= MIN_ENTRIES && fits(self.entries + 1) && !self.directories.contains_key(dir) {
            self.directories.insert(dir.to_owned(), DirectoryState::Visited(counts.visited));
            self.entries += 1;
        }
    }
}

fn fits(entries: usize) -> bool {
    entries <= memory::budget().share(MEMORY_DIVISOR) / ENTRY_BYTES
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use proptest::prelude::*;

    use super::*;
    use crate::FileSearch;

    fn create_pod(root: &Path, number: usize) {
        let dir = root.join(format!("shop_web-{number}_uid{number:03}/app"));
        fs::create_dir_all(&dir).unwrap();
        fs::write(dir.join("0.log"), "").unwrap();
    }

    #[test]
    fn patterns_of_a_pass_share_a_listing_and_test_one_name_each() {
        let dir = tempfile::tempdir().unwrap();
        let count = |number: usize, listings: &mut Listings| {
            let pattern = format!("{}/*uid{number:03}/app/*.log", dir.path().display());
            let search = FileSearch::new(&pattern, "", Duration::ZERO).unwrap();
            search.find_with_ignored(listings, &mut |_, _| {}).files.len()
        };
        for number in 0..50 {
            create_pod(dir.path(), number);
        }

        let mut listings = Listings::default();
        assert!((0..50).all(|number| count(number, &mut listings) == 1));
        assert_eq!(listings.entries, 1 + 50);

        let listing = listings.get(dir.path()).unwrap();
        for pattern in ["*uid007", "shop_web-7_*"] {
            assert_eq!(listing.candidates(&NamePattern::new(pattern).unwrap()).len(), 1, "{pattern}");
        }

        // Only the next pass lists the directory again.
        create_pod(dir.path(), 50);
        assert_eq!([count(50, &mut listings), count(50, &mut Listings::default())], [0, 1]);
    }

    #[test]
    fn candidates_include_all_matches() {
        let dir = tempfile::tempdir().unwrap();
        let letters = ["", "a", "b", "ß", "]"];
        for (first, second) in letters.iter().flat_map(|first| letters.map(|second| (first, second))) {
            for third in &letters[1..] {
                fs::write(dir.path().join(format!("{first}{second}{third}")), "").unwrap();
            }
        }
        let listing = Listing::read(dir.path()).unwrap();

        proptest!(|(text in r"(a|b|ß|\*|\?|\]|\\a|\\\]|\[ab\]|\[!a\*\]){0,4}")| {
            let pattern = NamePattern::new(&text).unwrap();
            let count = |entries: &[(Rc<str>, EntryKind)]| {
                entries.iter().filter(|(name, _)| pattern.is_match(name)).count()
            };
            prop_assert_eq!(count(listing.candidates(&pattern)), count(&listing.by_start));
        });
    }
}
