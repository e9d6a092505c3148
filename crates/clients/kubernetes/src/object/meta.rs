//! Object metadata.

use std::sync::Arc;

use model::labels::{Pairs, StringList};
use serde::{Deserialize, Deserializer};

use super::Shared;
use super::json::{Text, nullable, pairs};
use crate::target::TemplateCell;

// The positions in `Meta::texts`.
const UID: usize = 0;
const CREATED: usize = 1;
const VERSION: usize = 2;

/// The metadata of an object.
#[derive(Debug)]
pub struct Meta {
    /// Holds the namespace and the name, neither of which can contain a slash. All indexes share it.
    key: Arc<str>,
    texts: StringList,
    /// The labels, including those with empty values.
    pub labels: Shared<Pairs>,
    /// Annotations.
    pub annotations: Shared<Pairs>,
    /// The owner that controls the object.
    pub controller: Option<Shared<Controller>>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct MetaJson<'a> {
    #[serde(borrow, deserialize_with = "nullable")]
    namespace: Text<'a>,
    #[serde(borrow, deserialize_with = "nullable")]
    name: Text<'a>,
    #[serde(borrow, deserialize_with = "nullable")]
    uid: Text<'a>,
    #[serde(borrow, deserialize_with = "nullable")]
    creation_timestamp: Text<'a>,
    #[serde(borrow, deserialize_with = "nullable")]
    resource_version: Text<'a>,
    #[serde(deserialize_with = "pairs")]
    labels: Pairs,
    #[serde(deserialize_with = "pairs")]
    annotations: Pairs,
    #[serde(deserialize_with = "nullable")]
    owner_references: Vec<Controller>,
}

impl MetaJson<'_> {
    fn into_meta(self) -> Meta {
        // Of an object's owners at most one is its controller.
        let controller = self.owner_references.into_iter().find(|owner| owner.controller);

        Meta {
            key: key(&self.namespace, &self.name).into(),
            texts: StringList::new(
                [&*self.uid, &*self.creation_timestamp, &*self.resource_version].into_iter(),
            ),
            labels: Box::new(self.labels).into(),
            annotations: Box::new(self.annotations).into(),
            controller: controller.map(|owner| Box::new(owner).into()),
        }
    }
}

impl Default for Meta {
    fn default() -> Self {
        MetaJson::default().into_meta()
    }
}

impl<'de> Deserialize<'de> for Meta {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        MetaJson::deserialize(deserializer).map(MetaJson::into_meta)
    }
}

/// Ignores the resource version, which also changes with fields that are not stored.
impl PartialEq for Meta {
    fn eq(&self, other: &Self) -> bool {
        self.key == other.key
            && self.uid() == other.uid()
            && self.created() == other.created()
            && self.labels == other.labels
            && self.annotations == other.annotations
            && self.controller == other.controller
    }
}

/// The object that controls another one, such as the ReplicaSet of a pod.
#[derive(Debug, Default, PartialEq, Eq, Hash, Deserialize)]
#[serde(default)]
pub struct Controller {
    /// The kind, such as `ReplicaSet`.
    #[serde(deserialize_with = "nullable")]
    pub kind: Box<str>,
    /// Its name, in the same namespace.
    #[serde(deserialize_with = "nullable")]
    pub name: Box<str>,
    /// The UID, which distinguishes objects with the same name.
    #[serde(deserialize_with = "nullable")]
    pub uid: Box<str>,
    #[serde(deserialize_with = "nullable")]
    controller: bool,
    #[serde(skip)]
    pub(crate) template: TemplateCell,
}

impl Meta {
    /// Returns the namespace, which is empty for cluster-scoped objects.
    #[must_use]
    pub fn namespace(&self) -> &str {
        self.key.split_once('/').map_or("", |(namespace, _)| namespace)
    }

    /// Returns the name.
    #[must_use]
    pub fn name(&self) -> &str {
        self.key.split_once('/').map_or(&*self.key, |(_, name)| name)
    }

    /// Returns the UID, which distinguishes objects with the same name.
    #[must_use]
    pub fn uid(&self) -> &str {
        self.texts.get(UID)
    }

    /// Returns the creation time, such as `2025-12-22T20:00:00Z`.
    #[must_use]
    pub fn created(&self) -> &str {
        self.texts.get(CREATED)
    }

    /// Returns the resource version, which increases with each change.
    #[must_use]
    pub fn version(&self) -> &str {
        self.texts.get(VERSION)
    }

    /// Returns the object's key within its kind: `namespace/name`, or only the name.
    #[must_use]
    pub fn key(&self) -> &Arc<str> {
        &self.key
    }
}

/// Returns the key for a namespace and a name.
#[must_use]
pub fn key(namespace: &str, name: &str) -> Box<str> {
    if namespace.is_empty() { name.into() } else { [namespace, "/", name].concat().into() }
}
