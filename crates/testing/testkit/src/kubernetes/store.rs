//! The object store, with a revision counter and a change history.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use serde_json::{Value, json};

use super::kinds::{Kind, built_in};

/// Resource with its group, namespace, name.
pub(super) type Key = (String, String, String);

/// One change: an object before and after.
#[derive(Clone)]
pub(super) struct Change {
    pub revision: u64,
    pub resource: String,
    pub before: Option<Arc<Value>>,
    pub after: Option<Arc<Value>>,
}

/// The complete state of the server.
pub(super) struct Store {
    pub kinds: Vec<Kind>,
    pub revision: u64,
    objects: BTreeMap<Key, Arc<Value>>,
    log: VecDeque<Change>,
    /// The revision up to which changes have been discarded.
    pub compacted: u64,
}

impl Store {
    pub fn new() -> Self {
        Self { kinds: built_in(), revision: 1, objects: BTreeMap::new(), log: VecDeque::new(), compacted: 0 }
    }

    pub fn kind_of(&self, object: &Value) -> Option<&Kind> {
        self.kinds
            .iter()
            .find(|kind| object["kind"] == *kind.kind && object["apiVersion"] == *kind.api_version())
    }

    pub fn get(&self, key: &Key) -> Option<Arc<Value>> {
        self.objects.get(key).cloned()
    }

    /// Iterates over the objects of a resource in name order, starting after the key `after`.
    pub fn list<'a>(
        &'a self,
        resource: &'a str,
        namespace: &'a str,
        after: Option<&'a Key>,
    ) -> impl Iterator<Item = (&'a Key, &'a Arc<Value>)> {
        let start = after.cloned().unwrap_or_else(|| (resource.to_owned(), String::new(), String::new()));
        self.objects
            .range(start..)
            .skip_while(move |(key, _)| Some(*key) == after)
            .take_while(move |((key_resource, ..), _)| key_resource == resource)
            .filter(move |((_, in_namespace, _), _)| namespace.is_empty() || in_namespace == namespace)
    }

    /// Stores an object with a new resource version.
    pub fn put(&mut self, kind: &Kind, mut object: Value) -> Arc<Value> {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let key = (resource(kind), text(&object["metadata"]["namespace"]), text(&object["metadata"]["name"]));
        let before = self.objects.get(&key).cloned();
        self.revision += 1;
        let existing_or = |name: &str, new: Value| match &before {
            Some(before) => before["metadata"][name].clone(),
            None => new,
        };
        let provided = &object["metadata"]["uid"];
        let uid = if provided.is_string() {
            provided.clone()
        } else {
            existing_or("uid", format!("{:08x}-0000-4000-8000-000000000000", self.revision).into())
        };
        object["metadata"]["uid"] = uid;
        object["metadata"]["creationTimestamp"] =
            existing_or("creationTimestamp", "2026-01-01T00:00:00Z".into());
        object["metadata"]["resourceVersion"] = json!(self.revision.to_string());
        if kind.kind == "CustomResourceDefinition" {
            self.kinds.extend(Kind::defined_by(&object));
            object["status"] = json!({"conditions": [{"type": "Established", "status": "True"}]});
        }
        let object = Arc::new(object);
        self.objects.insert(key.clone(), object.clone());
        self.log(key.0, before, Some(object.clone()));
        object
    }

    pub fn remove(&mut self, key: &Key) -> Option<Arc<Value>> {
        let before = self.objects.remove(key)?;
        self.revision += 1;
        let mut last = (*before).clone();
        last["metadata"]["resourceVersion"] = json!(self.revision.to_string());
        let last = Arc::new(last);
        self.log(key.0.clone(), Some(last.clone()), None);
        Some(last)
    }

    fn log(&mut self, resource: String, before: Option<Arc<Value>>, after: Option<Arc<Value>>) {
        self.log.push_back(Change { revision: self.revision, resource, before, after });
    }

    /// Returns the changes after a revision, or `None` if some of them have been discarded.
    pub fn changes_since(&self, revision: u64) -> Option<impl Iterator<Item = &Change>> {
        let from = self.log.partition_point(|change| change.revision <= revision);
        (revision >= self.compacted).then(|| self.log.range(from..))
    }

    pub fn compact(&mut self) {
        self.log.clear();
        self.compacted = self.revision;
    }
}

/// Returns the first part of a key. It includes the group, because resource names are not unique across
/// groups.
pub(super) fn resource(kind: &Kind) -> String {
    format!("{}/{}", kind.group, kind.resource)
}
