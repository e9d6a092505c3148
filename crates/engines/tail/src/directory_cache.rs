//! Keeps the names in small directories between searches. A node has a directory for each container, and
//! checking that one is unchanged takes one system call instead of five.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use hashbrown::HashMap;
use platform::file_events::{FileSystem, file_system, status_time};

use crate::listings::{EntryKind, NameCounts, read_directory};

/// File times are coarse, so a second change within this time may leave the time of a directory as it is.
const TIME_RESOLUTION: Duration = Duration::from_secs(2);
/// Longer listings are not kept, because opening their directory is a small part of their cost.
const MAX_LISTING_BYTES: usize = 512;
/// The estimated memory of a directory, without its names.
const ENTRY_BYTES: usize = 128;
/// The cache uses at most this fraction of the memory limit.
const MEMORY_DIVISOR: usize = 64;

/// Ends the name of a regular file in a listing. No name contains it.
const FILE_END: char = '\0';
/// Ends any other name.
const OTHER_END: char = '/';

/// The small directories that the previous search has listed.
#[derive(Debug, Default)]
pub struct DirectoryCache {
    /// By device and inode.
    directories: HashMap<(u64, u64), CachedDirectory>,
}

#[derive(Debug)]
struct CachedDirectory {
    changed_at: SystemTime,
    /// `None` if the directory must be read each time.
    listing: Option<Arc<str>>,
    is_used: bool,
}

impl DirectoryCache {
    /// Returns the current names in a directory. After `None`, the caller reads the directory itself, which
    /// also reports any error.
    pub(crate) fn get(&mut self, dir: &Path, now: SystemTime) -> Option<Arc<str>> {
        let (id, changed_at) = identify(dir).filter(|(_, changed_at)| *changed_at + TIME_RESOLUTION < now)?;

        if let Some(cached) = self.directories.get_mut(&id).filter(|cached| cached.changed_at == changed_at) {
            cached.is_used = true;
            return cached.listing.clone();
        }
        if self.directories.len() * (ENTRY_BYTES + MAX_LISTING_BYTES) > memory::budget().share(MEMORY_DIVISOR)
        {
            return None;
        }

        #[cfg(test)]
        crate::races::before_fs_access();
        // A network file system caches the times of a directory until it is opened.
        let listing = if file_system(dir) == FileSystem::Local { read_listing(dir).ok()? } else { None };
        // A link in the path may have been replaced meanwhile, so that the names are of another directory.
        if identify(dir)? != (id, changed_at) {
            return None;
        }
        self.directories.insert(id, CachedDirectory { changed_at, listing: listing.clone(), is_used: true });
        listing
    }

    /// Forgets the directories that were not requested since the last call.
    pub(crate) fn end_pass(&mut self) {
        self.directories.retain(|_, cached| std::mem::take(&mut cached.is_used));
    }
}

/// Returns the device and inode of a directory, and when it was last changed.
fn identify(dir: &Path) -> Option<((u64, u64), SystemTime)> {
    let metadata = platform::fs::stat(dir).ok()?;

    Some(((metadata.dev(), metadata.ino()), status_time(&metadata)?))
}

/// Returns the listing of a directory, or `None` if it is too long or incomplete.
fn read_listing(dir: &Path) -> io::Result<Option<Arc<str>>> {
    let mut listing = String::new();
    let counts = read_directory(dir, &mut |name, kind| {
        if listing.len() <= MAX_LISTING_BYTES {
            listing.push_str(name);
            listing.push(if kind == EntryKind::File { FILE_END } else { OTHER_END });
        }
    })?;

    let is_complete = listing.len() <= MAX_LISTING_BYTES && counts.non_utf8 == 0 && counts.failed == 0;
    Ok(is_complete.then(|| listing.into()))
}

/// Visits the names of a listing, each with its kind.
pub(crate) fn visit_listing(listing: &str, visit: &mut dyn FnMut(&str, EntryKind)) -> NameCounts {
    let mut counts = NameCounts::default();

    for entry in listing.split_inclusive([FILE_END, OTHER_END]) {
        let kind = if entry.ends_with(FILE_END) { EntryKind::File } else { EntryKind::Unknown };
        visit(&entry[..entry.len() - 1], kind);
        counts.visited += 1;
    }
    counts
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use std::collections::BTreeMap;
    use std::fs;
    use std::os::unix::fs::symlink;

    use proptest::prelude::*;

    use super::*;

    fn later() -> SystemTime {
        SystemTime::now() + 2 * TIME_RESOLUTION
    }

    /// Waits until a change of `dir` gets another time, as it does after [`TIME_RESOLUTION`].
    fn wait_for_next_file_time(dir: &Path) {
        let now = || status_time(&tempfile::tempfile().unwrap().metadata().unwrap());
        while now() <= status_time(&fs::metadata(dir).unwrap()) {
            std::thread::yield_now();
        }
    }

    #[test]
    fn only_old_and_small_local_directories_are_kept_while_they_are_used() {
        let dir = tempfile::tempdir_in("/dev/shm").unwrap();
        let mut cache = DirectoryCache::default();
        assert_eq!(cache.get(dir.path(), SystemTime::now()), None);
        assert_eq!(cache.get(Path::new("/proc/self/ns"), later()), None);

        let first = cache.get(dir.path(), later()).unwrap();
        cache.end_pass();
        assert!(Arc::ptr_eq(&first, &cache.get(dir.path(), later()).unwrap()));

        wait_for_next_file_time(dir.path());
        (0..10).for_each(|number| fs::write(dir.path().join(format!("{number:0100}")), "").unwrap());
        assert_eq!(cache.get(dir.path(), later()), None);

        cache.end_pass();
        cache.end_pass();
        assert!(cache.directories.is_empty());
    }

    #[test]
    fn link_that_is_replaced_during_a_listing_does_not_corrupt_the_cache() {
        let root = tempfile::tempdir_in("/dev/shm").unwrap();
        let [old, new, link] = ["old", "new", "current"].map(|name| root.path().join(name));
        for (dir, name) in [(&old, "a.log"), (&new, "b.log")] {
            fs::create_dir(dir).unwrap();
            fs::write(dir.join(name), "").unwrap();
        }
        symlink(&old, &link).unwrap();

        let (mut cache, path) = (DirectoryCache::default(), link.clone());
        crate::races::HOOK.set(Some(Box::new(move || {
            fs::remove_file(&link).unwrap();
            symlink(&new, &link).unwrap();
        })));
        let interrupted = cache.get(&path, later());
        crate::races::HOOK.set(None);

        assert_eq!(interrupted, None);
        assert_eq!(cache.get(&old, later()).as_deref(), Some("a.log\0"));
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(16))]

        #[test]
        fn cached_names_equal_those_in_the_directory(
            steps in proptest::collection::vec((0..6_u8, "[aß]", "[aß]{1,2}"), 1..12),
        ) {
            let root = tempfile::tempdir_in("/dev/shm").unwrap();
            let dir = root.path().join("logs");
            fs::create_dir(&dir).unwrap();
            let mut cache = DirectoryCache::default();

            for (operation, name, other) in steps {
                wait_for_next_file_time(&dir);
                let _ = match operation {
                    0 => fs::write(dir.join(name), ""),
                    1 => fs::create_dir(dir.join(name)),
                    2 => fs::rename(dir.join(name), dir.join(other)),
                    3 => fs::remove_file(dir.join(name)),
                    4 => fs::remove_dir_all(&dir).and_then(|()| fs::create_dir(&dir)),
                    _ => Ok(()),
                };
                // As tar and rsync do.
                fs::File::open(&dir).unwrap().set_modified(SystemTime::UNIX_EPOCH).unwrap();

                let (mut cached, mut expected) = (BTreeMap::new(), BTreeMap::new());
                let listing = cache.get(&dir, later()).unwrap();
                prop_assert!(Arc::ptr_eq(&listing, &cache.get(&dir, later()).unwrap()));
                visit_listing(&listing, &mut |name, kind| _ = cached.insert(name.to_owned(), kind));
                read_directory(&dir, &mut |name, kind| _ = expected.insert(name.to_owned(), kind)).unwrap();
                prop_assert_eq!(cached, expected);
            }
        }
    }
}
