//! Detects changes to imported files.

use std::collections::{BTreeSet, HashMap};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use component::{Offered, Verdict};
use fs_watch::Watcher;
use tokio::runtime::Handle;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep_until};

use crate::graph::{Graph, Node};
use crate::import;
use crate::source::Source;
use crate::watching::{PACE, folders_of};

/// Watches imported files in a background task, which ends when this is dropped.
pub(super) struct Imports {
    files: watch::Sender<Vec<Imported>>,
    changed: Arc<Notify>,
    data: Handle,
}

/// Reports the verdict on an offer to the component that made it.
pub(super) fn say(node: &Node, verdict: Verdict) {
    if let Some(offered) = node.live.exports().and_then(|exports| import::offered(&exports)) {
        offered.verdict.send_replace(verdict);
    }
}

/// A file or directory that an import has read.
#[derive(Clone)]
struct Imported {
    path: PathBuf,
    /// The polling interval, which applies even without file system events.
    every: Duration,
    /// The hash of the content in use.
    hash: String,
    /// Whether the content on disk was rejected.
    is_refused: bool,
}

impl Imports {
    pub fn new(data: &Handle) -> Self {
        let (files, received) = watch::channel(Vec::new());
        let changed = Arc::new(Notify::new());
        let look =
            Look { files: received, watcher: Watcher::new(), seen: HashMap::new(), data: data.clone() };
        data.spawn(look.run(changed.clone()));
        Self { files, changed, data: data.clone() }
    }

    /// Replaces the watched files with those of this graph.
    pub fn watch(&self, graph: &Graph) {
        let imported = graph.nodes().iter().filter_map(|node| {
            let text = node.text.as_ref()?;
            let (path, every) = text.watched.clone()?;
            Some(Imported { path, every, hash: text.hash.clone(), is_refused: node.refused.is_some() })
        });
        self.files.send_replace(imported.collect());
    }

    /// Reports a verdict to each component that offers definitions, and stores the definitions in use on
    /// disk. `failed` contains the build error for each import whose content failed to build.
    pub fn judge(&self, graph: &Graph, storage: &Path, failed: &HashMap<Arc<str>, String>) {
        for node in graph.nodes().iter().filter(|node| node.is_offering()) {
            // If some components of a module fail to build, the others still run.
            let failed = failed.get(&node.id);
            if let Some(reason) = node.refused.as_deref().or(failed.map(|reason| &**reason)) {
                say(node, Verdict::Refused(reason.to_owned()));
            }
            if node.refused.is_some() {
                continue;
            }
            // Without exports, the stored copy is in use. Offers newer than the plan have no verdict yet.
            let offered = node.live.exports().and_then(|exports| import::offered(&exports));
            let is_used = |offered: &Arc<Offered>| {
                *offered.verdict.borrow() != Verdict::Adopted
                    && node.text.as_ref().is_some_and(|text| text.hash == Source::offered(offered).hash())
            };
            let Some(offered) = offered.filter(is_used) else { continue };
            if failed.is_none() {
                say(node, Verdict::Adopted);
            }
            let key = node.live.arguments().map(|arguments| import::key(&*arguments)).unwrap_or_default();
            let (folder, id) = (storage.join(&*node.id), node.id.clone());
            self.data.spawn_blocking(move || {
                if let Err(error) = import::write_stored(&folder, &offered, &key) {
                    let error = error.to_string();
                    tracing::warn!(
                        component_id = &*id,
                        error,
                        "failed to cache the imported definitions for offline startup"
                    );
                }
            });
        }
    }

    /// Waits until an imported file has changed. Cancel-safe.
    pub async fn changed(&self) {
        self.changed.notified().await;
    }
}

struct Look {
    files: watch::Receiver<Vec<Imported>>,
    watcher: Watcher,
    /// The hash of each file's last seen content, usable or not.
    seen: HashMap<PathBuf, String>,
    data: Handle,
}

impl Look {
    async fn run(mut self, changed: Arc<Notify>) {
        let mut looked_at = Instant::now();
        let mut files: Vec<Imported> = Vec::new();
        self.files.mark_changed(); // treat the initial list as a change
        loop {
            let poll = files.iter().map(|file| file.every).min();
            let next = looked_at + poll.unwrap_or(Duration::from_secs(3600));
            tokio::select! {
                // Attach only when the list changes. A file may since have reverted to the content in use,
                // which also counts as a change.
                changed = self.files.changed() => match changed {
                    Ok(()) => {
                        files = self.files.borrow_and_update().clone();
                        if !self.attach(&files) {
                            continue;
                        }
                    }
                    Err(_) => return,
                },
                () = self.watcher.changed() => PACE.wait_for_quiet(&self.watcher).await,
                () = sleep_until(next) => {}
            }
            looked_at = Instant::now();
            if self.has_changed(files.clone()).await {
                changed.notify_one();
            }
        }
    }

    /// Watches a new list of files, and returns whether one must be checked immediately.
    fn attach(&mut self, files: &[Imported]) -> bool {
        let mut is_unknown = false;
        self.seen.retain(|path, _| files.iter().any(|file| file.path == *path));
        for Imported { path, hash, is_refused, .. } in files {
            if !is_refused {
                self.seen.insert(path.clone(), hash.clone());
            } else if self.seen.get(path) == Some(hash) {
                // A reload read the new content before this task did, so the current content is unknown.
                self.seen.remove(path);
                is_unknown = true;
            }
        }
        let folders: BTreeSet<PathBuf> = files.iter().flat_map(|file| folders_of(&file.path)).collect();
        for blind in self.watcher.watch(folders) {
            tracing::debug!(directory = %blind.folder.display(), error = blind.cause, "file system notifications are unavailable; falling back to polling");
        }
        is_unknown
    }

    async fn has_changed(&mut self, files: Vec<Imported>) -> bool {
        let read = |file: Imported| {
            // A file that becomes unreadable also counts as changed.
            let hash =
                Source::read_imported(&file.path).map(|source| source.hash().to_owned()).unwrap_or_default();
            (file.path, hash)
        };
        let look = move || files.into_iter().map(read).collect::<HashMap<_, _>>();
        let Ok(found) = self.data.spawn_blocking(look).await else { return false };
        let is_changed = found.iter().any(|(path, hash)| self.seen.get(path) != Some(hash));
        self.seen = found;
        is_changed
    }
}
