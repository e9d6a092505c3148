//! Reads the Secrets and ConfigMaps that receivers reference.

use std::collections::BTreeMap;
use std::sync::Arc;

use component::ClassifiedError;
use futures_util::future::select_all;
use kubernetes::{Access, Data, DataKind, Tracker};
use serde_json::Value;
use tokio::sync::Mutex;

use super::AlertmanagerConfig;

/// Kind, namespace and name.
type Reference = (&'static str, String, String);

/// The data of the Secrets and ConfigMaps that AlertmanagerConfigs reference.
#[derive(Default)]
pub(super) struct ReferencedData(BTreeMap<Reference, Data>);

/// Tracks the objects that the last [`ReferencedData::read`] needed.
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
pub(super) struct KeySelector<'a> {
    kind: &'static str,
    name: &'a str,
    key: &'a str,
}

impl<'a> KeySelector<'a> {
    /// Parses a field as a reference: either a bare selector, or one nested in `secret` or `configMap`.
    pub fn parse(field: &'a Value) -> Option<Self> {
        let selector = |kind, field: &'a Value| {
            let fields = field.as_object()?;
            let is_reference = fields.keys().all(|name| ["name", "key", "optional"].contains(&name.as_str()));
            let key = fields.get("key").filter(|_| is_reference)?.as_str()?;
            Some(Self { kind, name: field["name"].as_str().unwrap_or_default(), key })
        };
        selector("secret", field)
            .or_else(|| selector("secret", field.get("secret")?))
            .or_else(|| selector("ConfigMap", field.get("configMap")?))
    }
}

impl ReferencedData {
    /// Reads each referenced object once. Fails if one of them is temporarily unavailable.
    pub async fn read(
        access: &Access,
        objects: &[Arc<AlertmanagerConfig>],
        trackers: &Trackers,
    ) -> Result<Self, ClassifiedError> {
        let mut references = Vec::new();
        for object in objects {
            collect_references(&object.spec["receivers"], object.metadata.namespace(), &mut references);
        }
        references.sort();
        references.dedup();
        let mut trackers = trackers.0.lock().await;
        trackers.retain(|reference, _| references.binary_search(reference).is_ok());
        let mut data = Self::default();
        for (kind, namespace, name) in references {
            let data_kind = if kind == "secret" { DataKind::Secret } else { DataKind::ConfigMap };
            let tracker = trackers.entry((kind, namespace.clone(), name.clone()));
            let values =
                tracker.or_insert_with(|| Tracker::new(access, data_kind, &namespace, &name)).read().await;
            if let Err(rejection) = &values
                && rejection.is_transient()
            {
                return Err(rejection.kind.error(format!("the {kind} {namespace}/{name}: {rejection}")));
            }
            data.0.insert((kind, namespace, name), values);
        }
        Ok(data)
    }

    /// Returns the value of a key, without trailing newlines.
    pub fn value(
        &self,
        namespace: &str,
        KeySelector { kind, name, key }: KeySelector<'_>,
    ) -> Result<&str, String> {
        let describe = || format!("the {kind} {namespace}/{name}");
        match self.0.get(&(kind, namespace.to_owned(), name.to_owned())) {
            Some(Ok(values)) => {
                let value = values.get(key).map(|value| value.expose().trim_end_matches(['\r', '\n']));
                value.ok_or_else(|| format!("{} has no key {key:?}", describe()))
            }
            Some(Err(error)) => Err(format!("{}: {error}", describe())),
            None => Err(format!("{} was not read", describe())),
        }
    }
}

fn collect_references(value: &Value, namespace: &str, references: &mut Vec<Reference>) {
    if let Some(KeySelector { kind, name, .. }) = KeySelector::parse(value) {
        references.push((kind, namespace.to_owned(), name.to_owned()));
        return;
    }
    match value {
        Value::Array(values) => {
            values.iter().for_each(|value| collect_references(value, namespace, references))
        }
        Value::Object(fields) => {
            fields.values().for_each(|value| collect_references(value, namespace, references))
        }
        _ => {}
    }
}
