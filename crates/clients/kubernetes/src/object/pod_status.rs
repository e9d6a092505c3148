//! The observed state of pods and their containers.

use std::ops::Deref;

use serde::Deserialize;

use super::json::nullable;
use super::{ContainerId, Shared};

/// The observed state of a pod.
#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(from = "StatusJson")]
pub struct PodStatus {
    /// `Pending`, `Running`, `Succeeded`, `Failed`
    pub phase: Shared<str>,
    /// Its address; empty while it starts and when it was evicted.
    pub pod_ip: Box<str>,
    /// The address of its node.
    pub host_ip: Shared<str>,
    /// The `Ready` condition: `True`, `False` or `Unknown`. Empty if the pod has none.
    pub ready: Shared<str>,
    /// The statuses of its containers, and then of its init containers. Names are unique across both.
    pub container_statuses: Box<[ContainerStatus]>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct StatusJson {
    #[serde(deserialize_with = "nullable")]
    phase: Box<str>,
    #[serde(rename = "podIP", deserialize_with = "nullable")]
    pod_ip: Box<str>,
    #[serde(rename = "hostIP", deserialize_with = "nullable")]
    host_ip: Box<str>,
    #[serde(deserialize_with = "nullable")]
    conditions: Vec<Condition>,
    #[serde(deserialize_with = "nullable")]
    container_statuses: Vec<ContainerStatus>,
    #[serde(deserialize_with = "nullable")]
    init_container_statuses: Vec<ContainerStatus>,
}

impl From<StatusJson> for PodStatus {
    fn from(json: StatusJson) -> Self {
        let ready = json.conditions.into_iter().find(|condition| &*condition.kind == "Ready");

        Self {
            phase: json.phase.into(),
            pod_ip: json.pod_ip,
            host_ip: json.host_ip.into(),
            ready: ready.map(|condition| condition.status).unwrap_or_default().into(),
            container_statuses: json
                .container_statuses
                .into_iter()
                .chain(json.init_container_statuses)
                .collect(),
        }
    }
}

/// The status of a container. It dereferences to the fields that replicas have in common.
#[derive(Debug, PartialEq, Deserialize)]
#[serde(from = "ContainerStatusJson")]
pub struct ContainerStatus {
    /// The container ID, such as `containerd://…`.
    pub id: ContainerId,
    common: Shared<CommonStatus>,
}

/// The part of a [`ContainerStatus`] that replicas have in common.
#[derive(Debug, PartialEq, Eq, Hash)]
pub struct CommonStatus {
    /// Its name within the pod.
    pub name: Box<str>,
    /// Its image with the digest, if it has one: `docker.io/library/nginx@sha256:…`
    pub image_id: Box<str>,
}

impl Deref for ContainerStatus {
    type Target = CommonStatus;

    fn deref(&self) -> &CommonStatus {
        &self.common
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ContainerStatusJson {
    #[serde(deserialize_with = "nullable")]
    name: Box<str>,
    #[serde(rename = "containerID", deserialize_with = "nullable")]
    id: ContainerId,
    #[serde(rename = "imageID", deserialize_with = "nullable")]
    image_id: Box<str>,
}

impl From<ContainerStatusJson> for ContainerStatus {
    fn from(ContainerStatusJson { name, id, image_id }: ContainerStatusJson) -> Self {
        Self { id, common: Box::new(CommonStatus { name, image_id }).into() }
    }
}

/// A condition of a pod or node.
#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub struct Condition {
    /// The condition type, such as `Ready`.
    #[serde(rename = "type", deserialize_with = "nullable")]
    pub kind: Box<str>,
    /// `True`, `False` or `Unknown`
    #[serde(deserialize_with = "nullable")]
    pub status: Box<str>,
}
