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
const CACHE_TTL: Duration = Duration::from_secs(60);

/// The disk usage of a directory tree.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskUsage {
    pub bytes: u64,
    pub files: u64,
}

/// A cache of the sizes of the directories that scrapes have requested.
#[derive(Default)]
pub struct DiskUsageCache {
    sizes: Mutex<HashMap<PathBuf, CacheEntry>>,
    is_walking: AtomicBool,
}

#[derive(Default)]
struct CacheEntry {
    size: Option<(Instant, DiskUsage)>,
    /// Whether the size was requested since the last refresh.
    is_requested: bool,
}

impl DiskUsageCache {
    /// Returns the cached size, if any, and marks the directory for the next refresh.
    pub fn size(&self, dir: &Path) -> Option<DiskUsage> {
        let mut sizes = self.sizes.lock();
        let entry = sizes.entry(dir.to_owned()).or_default();
        entry.is_requested = true;
        entry.size.map(|(_, size)| size)
    }

    /// Measures the stale directories on a new thread, unless an earlier walk is still running.
    pub fn refresh(self: &Arc<Self>) {
        if self.is_walking.swap(true, Ordering::AcqRel) {
            return;
        }
        let mut sizes = self.sizes.lock();
        sizes.retain(|_, entry| std::mem::take(&mut entry.is_requested));
        let is_stale =
            |entry: &CacheEntry| entry.size.is_none_or(|(measured_at, _)| measured_at.elapsed() >= CACHE_TTL);
        let stale: Vec<PathBuf> =
            sizes.iter().filter(|(_, entry)| is_stale(entry)).map(|(path, _)| path.clone()).collect();
        drop(sizes);
        if stale.is_empty() {
            self.is_walking.store(false, Ordering::Release);
            return;
        }
        let this = self.clone();
        std::thread::spawn(move || {
            for dir in stale {
                let size = measure_dir(&dir);
                if let Some(entry) = this.sizes.lock().get_mut(&dir) {
                    entry.size = Some((Instant::now(), size));
                }
            }
            this.is_walking.store(false, Ordering::Release);
        });
    }
}

/// Sums the files below a directory that are on the same device. Hard links count once.
fn measure_dir(dir: &Path) -> DiskUsage {
    let Ok(root) = fs::symlink_metadata(dir) else { return DiskUsage::default() };
    let (mut size, mut seen_inodes) = (DiskUsage { bytes: root.blocks() * 512, files: 1 }, HashSet::new());
    let mut pending = vec![dir.to_owned()];
    while let Some(dir) = pending.pop() {
        for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
            let Ok(metadata) = entry.metadata() else { continue };
            if metadata.dev() != root.dev() {
                continue;
            }
            let is_hard_link = metadata.nlink() > 1 && !metadata.is_dir();
            if is_hard_link && !seen_inodes.insert(metadata.ino()) {
                continue;
            }
            size.bytes += metadata.blocks() * 512;
            size.files += 1;
            if metadata.is_dir() {
                pending.push(entry.path());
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
        let dir = tempfile::tempdir().unwrap();
        let nested_dir = dir.path().join("a/b");
        fs::create_dir_all(&nested_dir).unwrap();
        fs::write(nested_dir.join("one"), vec![1; 100_000]).unwrap();
        let before = measure_dir(dir.path());
        assert!(before.files == 4 && before.bytes >= 100_000, "{before:?}");
        fs::hard_link(nested_dir.join("one"), dir.path().join("again")).unwrap();
        std::os::unix::fs::symlink("/", dir.path().join("all")).unwrap();
        let after = measure_dir(dir.path());
        assert!(after.files == 5 && after.bytes < before.bytes + 100_000, "{after:?}");
    }
}
