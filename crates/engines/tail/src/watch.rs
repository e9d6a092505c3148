//! Detects changes of the file at a path without polling it.
//!
//! The file is watched, and so is each directory and symbolic link that leads to it, because renaming one of
//! those gives the path another file. The process has one event queue, because Linux limits a user to 128.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Component, Path, PathBuf};
use std::sync::{Arc, LazyLock};

use parking_lot::Mutex;
use platform::file_events::{Event, EventQueue, FileSystem, WatchId, file_system};

/// The process uses at most this fraction of the user's watches. The kubelet and systemd fail without any.
const WATCH_LIMIT_DIVISOR: usize = 4;
/// The lowest default of that limit.
const DEFAULT_WATCH_LIMIT: usize = 8192;
/// The number of symbolic links that a path may contain, which ends a cycle.
const MAX_LINKS: usize = 8;

/// Identifies a [`PathWatch`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct WatchKey(u64);

/// What has happened to a watched path. The later variant includes the earlier one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum PathChange {
    /// The content of its file has changed.
    Written,
    /// It may refer to another file, so the watch is obsolete.
    Replaced,
}

/// The watches of all components.
pub(crate) struct Watches {
    state: Mutex<WatchState>,
    max_inodes: usize,
    classify: fn(&Path) -> FileSystem,
}

#[derive(Default)]
struct WatchState {
    /// Created on first use.
    queue: Option<EventQueue>,
    /// The paths that depend on each inode.
    dependents: BTreeSet<(WatchId, WatchKey)>,
    /// The number of different inodes in `dependents`.
    inode_count: usize,
    /// The changes that the owners of the watches have not taken yet.
    changes: BTreeMap<WatchKey, PathChange>,
    last_key: u64,
}

/// Watches a path until it is dropped.
pub(crate) struct PathWatch {
    watches: Arc<Watches>,
    pub key: WatchKey,
    inodes: Vec<WatchId>,
}

impl Watches {
    /// Returns the instance of the process.
    pub fn shared() -> Arc<Self> {
        static SHARED: LazyLock<Arc<Watches>> = LazyLock::new(|| {
            let limit = EventQueue::watch_limit().unwrap_or(DEFAULT_WATCH_LIMIT);
            Watches::new(limit / WATCH_LIMIT_DIVISOR, file_system)
        });
        SHARED.clone()
    }

    pub fn new(max_inodes: usize, classify: fn(&Path) -> FileSystem) -> Arc<Self> {
        Arc::new(Self { state: Mutex::default(), max_inodes, classify })
    }

    /// Watches the file at `path`. Returns `None` if that is impossible, or if changes could be missed.
    pub fn watch(self: &Arc<Self>, path: &Path) -> Option<PathWatch> {
        // The lock is not held during the first access to a path, which may hang in a network file system.
        if (self.classify)(path) != FileSystem::Local {
            return None;
        }

        let key = {
            let mut state = self.state.lock();
            state.last_key += 1;
            WatchKey(state.last_key)
        };
        let mut watch = PathWatch { watches: self.clone(), key, inodes: Vec::new() };
        watch.add_path(PathBuf::new(), &std::path::absolute(path).ok()?, &mut 0)?;
        Some(watch)
    }

    /// Reads the pending events. Returns the watches that have a change, including those of other components.
    pub fn refresh(&self) -> Vec<WatchKey> {
        let mut state = self.state.lock();
        let WatchState { queue: Some(queue), dependents, changes, .. } = &mut *state else {
            return Vec::new();
        };

        queue.read(&mut |event| {
            let (affected, change) = match event {
                Event::Written(id) => (dependents.range(keys_of(id)), PathChange::Written),
                Event::Detached(id) => (dependents.range(keys_of(id)), PathChange::Replaced),
                Event::Overflow => (dependents.range(..), PathChange::Replaced),
            };
            for (_, key) in affected {
                let known = changes.entry(*key).or_insert(change);
                *known = change.max(*known);
            }
        });
        changes.keys().copied().collect()
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
impl Watches {
    pub fn inode_count(&self) -> usize {
        self.state.lock().inode_count
    }

    pub fn discard_events(&self) {
        self.state.lock().queue.iter().for_each(|queue| queue.read(&mut |_| {}));
    }
}

fn keys_of(id: WatchId) -> std::ops::RangeInclusive<(WatchId, WatchKey)> {
    (id, WatchKey(0))..=(id, WatchKey(u64::MAX))
}

impl WatchState {
    fn is_watched(&self, id: WatchId) -> bool {
        self.dependents.range(keys_of(id)).next().is_some()
    }
}

impl PathWatch {
    /// Returns the change since the last call, as of the last [`Watches::refresh`].
    pub fn take_change(&self) -> Option<PathChange> {
        self.watches.state.lock().changes.remove(&self.key)
    }

    /// Watches each component of `path`, starting at the directory `resolved`. Returns the path without links.
    fn add_path(&mut self, mut resolved: PathBuf, path: &Path, links: &mut usize) -> Option<PathBuf> {
        for component in path.components() {
            match component {
                Component::CurDir => {}
                Component::ParentDir => _ = resolved.pop(),
                Component::Prefix(_) | Component::RootDir => resolved.push(component),
                Component::Normal(name) => {
                    // Another host can replace the entries of a network directory.
                    if (self.watches.classify)(&resolved) == FileSystem::Other {
                        return None;
                    }
                    let entry = resolved.join(name);
                    let kind = fs::symlink_metadata(&entry).ok()?.file_type();
                    self.add_inode(&entry, kind.is_dir())?;

                    resolved = if kind.is_symlink() {
                        *links += 1;
                        let target = fs::read_link(&entry).ok().filter(|_| *links <= MAX_LINKS)?;
                        self.add_path(resolved, &target, links)?
                    } else {
                        entry
                    };
                }
            }
        }
        Some(resolved)
    }

    fn add_inode(&mut self, path: &Path, is_directory: bool) -> Option<()> {
        let mut state = self.watches.state.lock();
        if state.inode_count >= self.watches.max_inodes {
            return None;
        }
        if state.queue.is_none() {
            state.queue = EventQueue::new().ok();
        }

        let id = state.queue.as_ref()?.add(path, is_directory).ok()?;
        state.inode_count += usize::from(!state.is_watched(id));
        if state.dependents.insert((id, self.key)) {
            self.inodes.push(id);
        }
        Some(())
    }
}

impl Drop for PathWatch {
    fn drop(&mut self) {
        let mut state = self.watches.state.lock();
        state.changes.remove(&self.key);

        for id in &self.inodes {
            state.dependents.remove(&(*id, self.key));
            if !state.is_watched(*id) {
                state.inode_count -= 1;
                state.queue.iter().for_each(|queue| queue.remove(*id));
            }
        }
    }
}
