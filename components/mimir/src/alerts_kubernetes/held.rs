//! Reads the Secrets and ConfigMaps that receivers reference.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::select_all;
use kubernetes::{Access, Data, Holder, Tracker};
use serde_json::Value;
use tokio::sync::Mutex;

use super::AlertmanagerConfig;

/// Kind, namespace and name.
type Reference = (&'static str, String, String);

/// The data of the Secrets and ConfigMaps that AlertmanagerConfigs reference.
#[derive(Default)]
pub(super) struct Held(BTreeMap<Reference, Data>);

/// Tracks the objects that the last [`Held::read`] needed.
#[derive(Default)]
pub(super) struct Trackers(Mutex<BTreeMap<Reference, Tracker>>);

impl Trackers {
    /// Waits until one of the objects has changed. Cancel-safe.
    pub async fn changed(&self) {
        let mut trackers = self.0.lock().await;
        if trackers.is_empty() {
            return std::future::pending().await;
        }
        let _ = select_all(trackers.values_mut().map(|tracker| Box::pin(tracker.changed()))).await;
    }
}

/// A reference to one value, such as `{"name": "s", "key": "k"}`.
#[derive(Clone, Copy)]
pub(super) struct Key<'a> {
    kind: &'static str,
    name: &'a str,
    key: &'a str,
}

impl<'a> Key<'a> {
    /// Parses a field as a reference: either a bare selector, or one nested in `secret` or `configMap`.
    pub fn of(field: &'a Value) -> Option<Self> {
        let within = |kind, field: &'a Value| {
            let fields = field.as_object()?;
            let is_reference = fields.keys().all(|name| ["name", "key", "optional"].contains(&name.as_str()));
            let key = fields.get("key").filter(|_| is_reference)?.as_str()?;
            Some(Self { kind, name: field["name"].as_str().unwrap_or_default(), key })
        };
        within("secret", field)
            .or_else(|| within("secret", field.get("secret")?))
            .or_else(|| within("ConfigMap", field.get("configMap")?))
    }
}

impl Held {
    /// Reads each referenced object once. Fails if one of them is temporarily unavailable.
    pub async fn read(
        access: &Access,
        objects: &[Arc<AlertmanagerConfig>],
        trackers: &Trackers,
    ) -> Result<Self, String> {
        let mut wanted = Vec::new();
        for object in objects {
            find(&object.spec["receivers"], &object.metadata.namespace, &mut wanted);
        }
        wanted.sort();
        wanted.dedup();
        let mut trackers = trackers.0.lock().await;
        trackers.retain(|reference, _| wanted.binary_search(reference).is_ok());
        let mut held = Self::default();
        for (kind, namespace, name) in wanted {
            let holder = if kind == "secret" { Holder::Secret } else { Holder::ConfigMap };
            let tracker = trackers.entry((kind, namespace.clone(), name.clone()));
            let values =
                tracker.or_insert_with(|| Tracker::new(access, holder, &namespace, &name)).read().await;
            if let Err(refusal) = &values
                && refusal.is_transient()
            {
                return Err(format!("the {kind} {namespace}/{name}: {refusal}"));
            }
            held.0.insert((kind, namespace, name), values);
        }
        Ok(held)
    }

    /// Returns the value of a key, without trailing newlines.
    pub fn value(&self, namespace: &str, Key { kind, name, key }: Key<'_>) -> Result<&str, String> {
        let place = || format!("the {kind} {namespace}/{name}");
        match self.0.get(&(kind, namespace.to_owned(), name.to_owned())) {
            Some(Ok(values)) => {
                let value = values.get(key).map(|value| value.expose().trim_end_matches(['\r', '\n']));
                value.ok_or_else(|| format!("{} has no key {key:?}", place()))
            }
            Some(Err(error)) => Err(format!("{}: {error}", place())),
            None => Err(format!("{} was not read", place())),
        }
    }
}

fn find(value: &Value, namespace: &str, found: &mut Vec<Reference>) {
    if let Some(Key { kind, name, .. }) = Key::of(value) {
        found.push((kind, namespace.to_owned(), name.to_owned()));
        return;
    }
    match value {
        Value::Array(values) => values.iter().for_each(|value| find(value, namespace, found)),
        Value::Object(fields) => fields.values().for_each(|value| find(value, namespace, found)),
        _ => {}
    }
}
