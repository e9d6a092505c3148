//! What receivers need of Secrets and ConfigMaps.

use std::collections::BTreeMap;
use std::sync::Arc;

use kubernetes::object::{ConfigMap, Secret};
use kubernetes::{Access, Watches};
use serde_json::Value;

use super::AlertmanagerConfig;

/// Kind, namespace and name.
type Reference = (&'static str, String, String);

/// Secrets and ConfigMaps that AlertmanagerConfigs name, with their values.
#[derive(Default)]
pub(super) struct Held(BTreeMap<Reference, Result<BTreeMap<String, String>, String>>);

/// A value of one of them: `{"name": "s", "key": "k"}`.
#[derive(Clone, Copy)]
pub(super) struct Key<'a> {
    kind: &'static str,
    name: &'a str,
    key: &'a str,
}

impl<'a> Key<'a> {
    /// Where a field refers to a value, which it does in three forms.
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
    /// Reads all of them, each once. An error says that it is not known now what one of them holds.
    pub async fn read(access: &Access, objects: &[Arc<AlertmanagerConfig>]) -> Result<Self, String> {
        let mut wanted = Vec::new();
        for object in objects {
            find(&object.spec["receivers"], &object.metadata.namespace, &mut wanted);
        }
        wanted.sort();
        wanted.dedup();
        let api = Watches::shared().api(access);
        let mut held = Self::default();
        for (kind, namespace, name) in wanted {
            let values: Result<BTreeMap<String, String>, _> = if kind == "secret" {
                let secret = api.object::<Secret>(&namespace, &name).await;
                secret.map(|secret| {
                    secret.data.into_iter().map(|(key, value)| (key, value.expose().to_owned())).collect()
                })
            } else {
                api.object::<ConfigMap>(&namespace, &name).await.map(|map| map.data)
            };
            if let Err(refusal) = &values
                && matches!(refusal.status, None | Some(401 | 408 | 429 | 500..))
            {
                return Err(format!("the {kind} {namespace}/{name}: {refusal}"));
            }
            held.0.insert((kind, namespace, name), values.map_err(|refusal| refusal.to_string()));
        }
        Ok(held)
    }

    /// The value of a key.
    pub fn value(&self, namespace: &str, Key { kind, name, key }: Key<'_>) -> Result<&str, String> {
        let place = || format!("the {kind} {namespace}/{name}");
        match self.0.get(&(kind, namespace.to_owned(), name.to_owned())) {
            Some(Ok(values)) => {
                let value = values.get(key).map(|value| value.trim_end_matches(['\r', '\n']));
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
