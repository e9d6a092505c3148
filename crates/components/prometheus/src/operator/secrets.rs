//! The values of the Secrets and ConfigMaps that monitors reference. Each object is tracked once for all
//! monitors, from the first request for one of its values until no monitor uses it.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

pub use kubernetes::DataKind;
use kubernetes::object::{self, Object as _};
use kubernetes::permission_hint;
use kubernetes::{Access, Data, Tracker};
use parking_lot::Mutex;
use syntax::Secret;
use tokio::sync::Notify;
use tokio::task::JoinSet;

use super::spec::KeySelector;

/// Kind, namespace and name.
pub type ObjectRef = (DataKind, String, String);

/// A cache of the referenced objects.
pub struct Secrets {
    access: Access,
    tracked: Mutex<HashMap<ObjectRef, TrackedObject>>,
    changed: Arc<Notify>,
    /// Incremented on each change.
    generation: Arc<AtomicU64>,
    /// The references requested since they were last taken.
    requested: Mutex<Vec<ObjectRef>>,
    /// Whether a value was requested before its object had loaded, since [`Secrets::take_incomplete`].
    is_incomplete: AtomicBool,
}

struct TrackedObject {
    /// `None` until the first read completes.
    values: Arc<Mutex<Option<Data>>>,
    /// Triggers a read.
    expired: Arc<Notify>,
    /// Dropping it stops the tracking.
    _task: JoinSet<()>,
}

impl Secrets {
    pub fn new(access: &Access) -> Self {
        Self {
            access: access.clone(),
            tracked: Mutex::default(),
            changed: Arc::default(),
            generation: Arc::default(),
            requested: Mutex::default(),
            is_incomplete: AtomicBool::default(),
        }
    }

    /// Returns the value of a key, or an empty secret if the reference has no name.
    pub fn value(&self, data_kind: DataKind, namespace: &str, key: &KeySelector) -> Result<Secret, String> {
        let KeySelector { name, key } = key;
        if name.is_empty() {
            return Ok(Secret::default());
        }
        let reference = (data_kind, namespace.to_owned(), name.clone());
        let kind = if data_kind == DataKind::Secret { "secret" } else { "ConfigMap" };
        self.requested.lock().push(reference.clone());
        let mut objects = self.tracked.lock();
        let tracked = objects.entry(reference).or_insert_with_key(|reference| self.track(reference));
        match &*tracked.values.lock() {
            None => {
                self.is_incomplete.store(true, Ordering::Relaxed);
                Err(format!("{kind} {namespace}/{name} is still loading"))
            }
            Some(Err(error)) if error.status == Some(403) => {
                let resource = match data_kind {
                    DataKind::Secret => object::Secret::RESOURCE,
                    DataKind::ConfigMap => object::ConfigMap::RESOURCE,
                };
                let hint = permission_hint(resource, namespace, &["get"]);
                Err(format!("{kind} {namespace}/{name}: {error}; {hint}, resourceNames: [{name:?}]"))
            }
            Some(Err(error)) => Err(format!("{kind} {namespace}/{name}: {error}")),
            Some(Ok(values)) => values
                .get(key)
                .cloned()
                .ok_or_else(|| format!("{kind} {namespace}/{name} has no key {key:?}")),
        }
    }

    /// Returns the references requested since the last call.
    pub fn take_requested(&self) -> Vec<ObjectRef> {
        std::mem::take(&mut self.requested.lock())
    }

    /// Returns whether a value that was requested since the last call was still loading.
    pub fn take_incomplete(&self) -> bool {
        self.is_incomplete.swap(false, Ordering::Relaxed)
    }

    /// Returns a counter that changes whenever a value is loaded or modified.
    pub fn generation(&self) -> u64 {
        self.generation.load(Ordering::Acquire)
    }

    /// Triggers an immediate read of these objects.
    pub fn expire<'a>(&self, references: impl Iterator<Item = &'a ObjectRef>) {
        let objects = self.tracked.lock();
        references
            .filter_map(|reference| objects.get(reference))
            .for_each(|tracked| tracked.expired.notify_one());
    }

    /// Stops tracking the objects that are no longer in use.
    pub fn retain<'a>(&self, used: impl Iterator<Item = &'a ObjectRef>) {
        let used: HashSet<&ObjectRef> = used.collect();
        self.tracked.lock().retain(|reference, _| used.contains(reference));
    }

    /// Whether any first read is in progress.
    pub fn is_loading(&self) -> bool {
        self.tracked.lock().values().any(|tracked| tracked.values.lock().is_none())
    }

    /// Waits until a value is loaded or modified. Cancel-safe.
    pub async fn changed(&self) {
        self.changed.notified().await;
    }

    fn track(&self, (data_kind, namespace, name): &ObjectRef) -> TrackedObject {
        let mut tracker = Tracker::new(&self.access, *data_kind, namespace, name);
        let (values, expired) = (Arc::new(Mutex::new(None)), Arc::new(Notify::new()));
        let (published, expiry_signal) = (values.clone(), expired.clone());
        let (generation, changed) = (self.generation.clone(), self.changed.clone());
        let publish = move |data| {
            *published.lock() = Some(data);
            generation.fetch_add(1, Ordering::AcqRel);
            changed.notify_one();
        };
        let mut task = JoinSet::new();
        task.spawn(attribution::inherit(async move {
            publish(tracker.read().await);
            loop {
                tokio::select! {
                    data = tracker.changed() => publish(data),
                    () = expiry_signal.notified() => tracker.expire(),
                }
            }
        }));
        TrackedObject { values, expired, _task: task }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use testkit::kubernetes::ApiServer;

    use super::*;

    #[tokio::test]
    async fn secret_changes_are_tracked_until_unused() {
        let server = ApiServer::start().await;
        let client = Box::default();
        let secrets = Secrets::new(&Access::Server { url: server.url().parse().unwrap(), client });
        let key = KeySelector { name: "s".to_owned(), key: "k".to_owned() };
        let value = || secrets.value(DataKind::Secret, "a", &key);
        assert_eq!(value().unwrap_err(), "secret a/s is still loading");
        secrets.changed().await;
        assert!(value().unwrap_err().contains("404"));
        for (stored, expected) in [("eA==", "x"), ("eQ==", "y")] {
            let before = secrets.generation();
            let (metadata, data) = (json!({"name": "s", "namespace": "a"}), json!({"k": stored}));
            server.apply(json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": data}));
            secrets.retain(secrets.take_requested().iter());
            testkit::until("the new value", || value().is_ok_and(|value| value.expose() == expected)).await;
            assert!(secrets.generation() > before);
        }
        secrets.retain([].iter());
        assert!(secrets.tracked.lock().is_empty());
    }
}
