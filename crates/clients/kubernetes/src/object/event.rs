//! Kubernetes events.

use serde::Deserialize;

use super::json::nullable;
use super::{Meta, Object, Resource};

/// An event. It is updated when it recurs.
#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Event {
    /// The object's metadata.
    #[serde(deserialize_with = "nullable")]
    pub metadata: Meta,
    /// The object that the event is about.
    #[serde(deserialize_with = "nullable")]
    pub involved_object: InvolvedObject,
    /// `Normal` or `Warning`
    #[serde(rename = "type", deserialize_with = "nullable")]
    pub kind: Box<str>,
    /// The reason, such as `FailedScheduling`.
    #[serde(deserialize_with = "nullable")]
    pub reason: Box<str>,
    /// The human-readable description.
    #[serde(deserialize_with = "nullable")]
    pub message: Box<str>,
    /// The action, such as `Binding`.
    #[serde(deserialize_with = "nullable")]
    pub action: Box<str>,
    /// The number of occurrences, if the reporter counts them.
    #[serde(deserialize_with = "nullable")]
    pub count: i64,
    /// The reporter, in older events.
    #[serde(deserialize_with = "nullable")]
    pub source: Source,
    /// The reporting component, in newer events.
    #[serde(deserialize_with = "nullable")]
    pub reporting_component: Box<str>,
    /// The instance of the reporting component.
    #[serde(deserialize_with = "nullable")]
    pub reporting_instance: Box<str>,
    /// The last occurrence, in older events.
    #[serde(deserialize_with = "nullable")]
    pub last_timestamp: Box<str>,
    /// The first occurrence, in newer events.
    #[serde(deserialize_with = "nullable")]
    pub event_time: Box<str>,
    /// The recurrences, in newer events.
    #[serde(deserialize_with = "nullable")]
    pub series: Series,
}

/// The object that the event is about.
#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct InvolvedObject {
    /// The namespace, which is empty for cluster-scoped objects.
    #[serde(deserialize_with = "nullable")]
    pub namespace: Box<str>,
    /// Its name.
    #[serde(deserialize_with = "nullable")]
    pub name: Box<str>,
    /// The kind, such as `Pod`.
    #[serde(deserialize_with = "nullable")]
    pub kind: Box<str>,
    /// The API version, such as `apps/v1`.
    #[serde(deserialize_with = "nullable")]
    pub api_version: Box<str>,
    /// The object's resource version at the time of the event.
    #[serde(deserialize_with = "nullable")]
    pub resource_version: Box<str>,
}

/// The reporter of an event.
#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub struct Source {
    /// The component, such as `kubelet`.
    #[serde(deserialize_with = "nullable")]
    pub component: Box<str>,
    /// The node.
    #[serde(deserialize_with = "nullable")]
    pub host: Box<str>,
}

/// A series of recurring events.
#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Series {
    /// The last occurrence.
    #[serde(deserialize_with = "nullable")]
    pub last_observed_time: Box<str>,
}

impl Object for Event {
    const RESOURCE: Resource = Resource::core("events");

    fn meta(&self) -> &Meta {
        &self.metadata
    }
}
