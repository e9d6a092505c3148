//! The disk usage of containers. Walking their directories is slow, so it runs in the background and the
//! results are cached.

use std::collections::{HashMap, HashSet};
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// How long a size is cached, as in cAdvisor.
const FRESH: Duration = Duration::from_secs(60);

/// The disk usage of a directory tree.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Size {
    pub bytes: u64,
    pub files: u64,
}

/// A cache of the sizes of the directories that scrapes have requested.
#[derive(Default)]
pub struct Written {
    sizes: Mutex<HashMap<PathBuf, Seen>>,
    is_walking: AtomicBool,
}

#[derive(Default)]
struct Seen {
    size: Option<(Instant, Size)>,
    /// Whether the size was requested since the last refresh.
    is_wanted: bool,
}

impl Written {
    /// Returns the cached size, if any, and marks the directory for the next refresh.
    pub fn size(&self, folder: &Path) -> Option<Size> {
        let mut sizes = self.sizes.lock();
        let seen = sizes.entry(folder.to_owned()).or_default();
        seen.is_wanted = true;
        seen.size.map(|(_, size)| size)
    }

    /// Measures the stale directories on a new thread, unless an earlier walk is still running.
    pub fn refresh(self: &Arc<Self>) {
        if self.is_walking.swap(true, Ordering::AcqRel) {
            return;
        }
        let mut sizes = self.sizes.lock();
        sizes.retain(|_, seen| std::mem::take(&mut seen.is_wanted));
        let is_old = |seen: &Seen| seen.size.is_none_or(|(since, _)| since.elapsed() >= FRESH);
        let old: Vec<PathBuf> =
            sizes.iter().filter(|(_, seen)| is_old(seen)).map(|(at, _)| at.clone()).collect();
        drop(sizes);
        if old.is_empty() {
            self.is_walking.store(false, Ordering::Release);
            return;
        }
        let this = self.clone();
        std::thread::spawn(move || {
            for folder in old {
                let size = size_of(&folder);
                if let Some(seen) = this.sizes.lock().get_mut(&folder) {
                    seen.size = Some((Instant::now(), size));
                }
            }
            this.is_walking.store(false, Ordering::Release);
        });
    }
}

/// Sums the files below a directory that are on the same device. Hard links count once.
fn size_of(folder: &Path) -> Size {
    let Ok(root) = fs::symlink_metadata(folder) else { return Size::default() };
    let (mut size, mut linked) = (Size { bytes: root.blocks() * 512, files: 1 }, HashSet::new());
    let mut left = vec![folder.to_owned()];
    while let Some(folder) = left.pop() {
        for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
            let Ok(found) = entry.metadata() else { continue };
            if found.dev() != root.dev()
                || found.nlink() > 1 && !found.is_dir() && !linked.insert(found.ino())
            {
                continue;
            }
            size.bytes += found.blocks() * 512;
            size.files += 1;
            if found.is_dir() {
                left.push(entry.path());
            }
        }
    }
    size
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hard_links_count_once_and_symlinks_are_not_followed() {
        let folder = tempfile::tempdir().unwrap();
        let inside = folder.path().join("a/b");
        fs::create_dir_all(&inside).unwrap();
        fs::write(inside.join("one"), vec![1; 100_000]).unwrap();
        let before = size_of(folder.path());
        assert!(before.files == 4 && before.bytes >= 100_000, "{before:?}");
        fs::hard_link(inside.join("one"), folder.path().join("again")).unwrap();
        std::os::unix::fs::symlink("/", folder.path().join("all")).unwrap();
        let after = size_of(folder.path());
        assert!(after.files == 5 && after.bytes < before.bytes + 100_000, "{after:?}");
    }
}
