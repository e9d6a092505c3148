//! The process-wide file system watcher, and its subscribers by directory.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock};

use notify::event::{AccessKind, AccessMode};
use notify::{Event, EventKind, RecommendedWatcher, RecursiveMode, Watcher as _};
use parking_lot::Mutex;
use tokio::sync::Notify;

/// A recipient of change notifications.
#[derive(Debug, Default)]
pub(crate) struct Subscriber(Notify);

impl Subscriber {
    pub(crate) async fn changed(&self) {
        self.0.notified().await;
    }
}

/// The subscribers by directory. The event thread takes this lock, so it must not be held while calling the
/// watcher, which waits for that thread.
static SUBSCRIBERS: LazyLock<Mutex<HashMap<PathBuf, Vec<Arc<Subscriber>>>>> = LazyLock::new(Mutex::default);

/// The watcher. It is created on first use, and creation is retried after a failure because limits may have
/// been raised.
static WATCHER: LazyLock<Mutex<Option<RecommendedWatcher>>> = LazyLock::new(Mutex::default);

/// Subscribes to changes in `dir`.
pub(crate) fn subscribe(dir: &Path, subscriber: &Arc<Subscriber>) -> Result<(), String> {
    {
        let mut subscribers = SUBSCRIBERS.lock();
        let list = subscribers.entry(dir.to_owned()).or_default();
        if !list.iter().any(|existing| Arc::ptr_eq(existing, subscriber)) {
            list.push(subscriber.clone());
        }
    }
    let mut shared_watcher = WATCHER.lock();
    let watcher = match &mut *shared_watcher {
        Some(watcher) => watcher,
        none => none.insert(notify::recommended_watcher(on_event).map_err(|error| error.to_string())?),
    };
    watcher.watch(dir, RecursiveMode::NonRecursive).map_err(|error| error.to_string())
}

/// Unsubscribes from changes in `dir`.
pub(crate) fn unsubscribe(dir: &Path, subscriber: &Arc<Subscriber>) {
    // Hold the lock throughout. Otherwise another subscriber could add the directory between the two steps
    // and then lose its watch.
    let mut shared_watcher = WATCHER.lock();
    let is_last = {
        let mut subscribers = SUBSCRIBERS.lock();
        let Some(list) = subscribers.get_mut(dir) else { return };
        list.retain(|existing| !Arc::ptr_eq(existing, subscriber));
        let is_last = list.is_empty();
        if is_last {
            subscribers.remove(dir);
        }
        is_last
    };
    if is_last && let Some(watcher) = shared_watcher.as_mut() {
        // A removed directory is no longer watched, so the error can be ignored.
        let _ = watcher.unwatch(dir);
    }
}

fn on_event(event: notify::Result<Event>) {
    let subscribers = SUBSCRIBERS.lock();
    let event = match event {
        Ok(event) if !event.need_rescan() => event,
        // Unknown events were lost, so notify all subscribers.
        _ => return subscribers.values().flatten().for_each(|subscriber| subscriber.0.notify_one()),
    };
    if is_read_only(event.kind) {
        return;
    }
    for path in &event.paths {
        for dir in [Some(path.as_path()), path.parent()].into_iter().flatten() {
            subscribers.get(dir).into_iter().flatten().for_each(|subscriber| subscriber.0.notify_one());
        }
    }
}

/// Returns whether the event is only a read. Reads must not count as changes, or a subscriber that reads the
/// file would loop forever.
fn is_read_only(kind: EventKind) -> bool {
    matches!(kind, EventKind::Access(access) if access != AccessKind::Close(AccessMode::Write))
}
