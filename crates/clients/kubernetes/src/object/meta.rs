//! Object metadata.

use model::labels::Pairs;
use serde::{Deserialize, Deserializer};

use super::Shared;
use super::json::{nullable, pairs};
use crate::target::TemplateCell;

/// The metadata of an object.
#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Meta {
    /// The namespace, which is empty for cluster-scoped objects.
    #[serde(deserialize_with = "nullable")]
    pub namespace: Box<str>,
    /// The name.
    #[serde(deserialize_with = "nullable")]
    pub name: Box<str>,
    /// The UID, which distinguishes objects with the same name.
    #[serde(deserialize_with = "nullable")]
    pub uid: Box<str>,
    /// The creation time, such as `2025-12-22T20:00:00Z`.
    #[serde(rename = "creationTimestamp", deserialize_with = "nullable")]
    pub created: Box<str>,
    /// The labels, including those with empty values.
    #[serde(deserialize_with = "shared_pairs")]
    pub labels: Shared<Pairs>,
    /// Annotations.
    #[serde(deserialize_with = "shared_pairs")]
    pub annotations: Shared<Pairs>,
    /// The owner that controls the object.
    #[serde(rename = "ownerReferences", deserialize_with = "controller")]
    pub controller: Option<Shared<Controller>>,
    #[serde(rename = "resourceVersion")]
    pub(crate) version: Version,
}

/// A resource version. It also changes with fields that are ignored here, so all versions compare equal.
#[derive(Clone, Debug, Default, Deserialize)]
pub(crate) struct Version(#[serde(deserialize_with = "nullable")] pub Box<str>);

impl PartialEq for Version {
    fn eq(&self, _: &Self) -> bool {
        true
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

pub(super) fn shared_pairs<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Shared<Pairs>, D::Error> {
    Ok(Box::new(pairs(deserializer)?).into())
}

/// Of an object's owners at most one is its controller.
fn controller<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Shared<Controller>>, D::Error> {
    let owners: Vec<Controller> = nullable(deserializer)?;
    Ok(owners.into_iter().find(|owner| owner.controller).map(|owner| Box::new(owner).into()))
}

impl Meta {
    /// Returns the resource version, which increases with each change.
    #[must_use]
    pub fn version(&self) -> &str {
        &self.version.0
    }

    /// Returns the object's key within its kind: `namespace/name`, or only the name.
    #[must_use]
    pub fn key(&self) -> Box<str> {
        key(&self.namespace, &self.name)
    }
}

/// Returns the key for a namespace and a name.
#[must_use]
pub fn key(namespace: &str, name: &str) -> Box<str> {
    if namespace.is_empty() { name.into() } else { format!("{namespace}/{name}").into() }
}
