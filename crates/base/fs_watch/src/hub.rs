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
static FACILITY: LazyLock<Mutex<Option<RecommendedWatcher>>> = LazyLock::new(Mutex::default);

/// Subscribes to changes in `folder`.
pub(crate) fn subscribe(folder: &Path, subscriber: &Arc<Subscriber>) -> Result<(), String> {
    {
        let mut all = SUBSCRIBERS.lock();
        let list = all.entry(folder.to_owned()).or_default();
        if !list.iter().any(|known| Arc::ptr_eq(known, subscriber)) {
            list.push(subscriber.clone());
        }
    }
    let mut facility = FACILITY.lock();
    let watcher = match &mut *facility {
        Some(watcher) => watcher,
        none => none.insert(notify::recommended_watcher(on_event).map_err(|error| error.to_string())?),
    };
    watcher.watch(folder, RecursiveMode::NonRecursive).map_err(|error| error.to_string())
}

/// Unsubscribes from changes in `folder`.
pub(crate) fn unsubscribe(folder: &Path, subscriber: &Arc<Subscriber>) {
    // Hold the lock throughout. Otherwise another subscriber could add the directory between the two steps
    // and then lose its watch.
    let mut facility = FACILITY.lock();
    let is_last = {
        let mut all = SUBSCRIBERS.lock();
        let Some(list) = all.get_mut(folder) else { return };
        list.retain(|known| !Arc::ptr_eq(known, subscriber));
        let is_last = list.is_empty();
        if is_last {
            all.remove(folder);
        }
        is_last
    };
    if let Some(watcher) = facility.as_mut().filter(|_| is_last) {
        // A removed directory is no longer watched, so the error can be ignored.
        let _ = watcher.unwatch(folder);
    }
}

fn on_event(event: notify::Result<Event>) {
    let all = SUBSCRIBERS.lock();
    let event = match event {
        Ok(event) if !event.need_rescan() => event,
        // Unknown events were lost, so notify all subscribers.
        _ => return all.values().flatten().for_each(|subscriber| subscriber.0.notify_one()),
    };
    if is_reading(event.kind) {
        return;
    }
    for path in &event.paths {
        for folder in [Some(path.as_path()), path.parent()].into_iter().flatten() {
            all.get(folder).into_iter().flatten().for_each(|subscriber| subscriber.0.notify_one());
        }
    }
}

/// Returns whether the event is only a read. Reads must not count as changes, or a subscriber that reads the
/// file would loop forever.
fn is_reading(kind: EventKind) -> bool {
    matches!(kind, EventKind::Access(access) if access != AccessKind::Close(AccessMode::Write))
}
