//! Pods. Structs with shared fields have a default per field, because serde would otherwise intern a default
//! for every field of every pod.

use serde::{Deserialize, Deserializer};

use super::json::{exact_list, nullable};
use super::{ContainerId, Meta, Object, Resource, Shared};

/// A pod.
#[derive(Debug, Default, PartialEq, Deserialize)]
pub struct Pod {
    /// The object's metadata.
    #[serde(default, deserialize_with = "nullable")]
    pub metadata: Meta,
    /// The desired state.
    #[serde(default, deserialize_with = "nullable")]
    pub spec: PodSpec,
    /// The observed state.
    #[serde(default, deserialize_with = "nullable")]
    pub status: PodStatus,
}

impl Object for Pod {
    const RESOURCE: Resource = Resource::core("pods");

    fn meta(&self) -> &Meta {
        &self.metadata
    }
}

/// The desired state of a pod.
#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PodSpec {
    /// Empty until it is scheduled.
    #[serde(default, deserialize_with = "nullable")]
    pub node_name: Shared<str>,
    /// The host name, if one is set.
    #[serde(default, deserialize_with = "nullable")]
    pub hostname: Shared<str>,
    /// Whether it uses the node's network.
    #[serde(default, deserialize_with = "nullable")]
    pub host_network: bool,
    /// Its containers.
    #[serde(default, deserialize_with = "nullable")]
    pub containers: Shared<[Container]>,
    /// The init containers, including sidecars.
    #[serde(default, deserialize_with = "nullable")]
    pub init_containers: Shared<[Container]>,
    /// The restart policy: `Always`, `OnFailure` or `Never`.
    #[serde(default, deserialize_with = "nullable")]
    pub restart_policy: Shared<str>,
}

/// A container.
#[derive(Debug, Default, PartialEq, Eq, Hash, Deserialize)]
#[serde(default)]
pub struct Container {
    /// Its name within the pod.
    #[serde(deserialize_with = "nullable")]
    pub name: Box<str>,
    /// Its image.
    #[serde(deserialize_with = "nullable")]
    pub image: Box<str>,
    /// The ports that it declares.
    #[serde(deserialize_with = "exact_list")]
    pub ports: Box<[ContainerPort]>,
    /// `Always` for an init container that runs alongside the others.
    #[serde(rename = "restartPolicy", deserialize_with = "nullable")]
    pub restart_policy: Box<str>,
}

/// A port of a container.
#[derive(Debug, Default, PartialEq, Eq, Hash, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ContainerPort {
    /// May be empty.
    #[serde(deserialize_with = "nullable")]
    pub name: Box<str>,
    /// Its number.
    #[serde(deserialize_with = "nullable")]
    pub container_port: u32,
    /// Its number on the node, or 0.
    #[serde(deserialize_with = "nullable")]
    pub host_port: u32,
    /// The protocol: `TCP`, `UDP` or `SCTP`.
    #[serde(deserialize_with = "nullable")]
    pub protocol: Box<str>,
}

/// The observed state of a pod.
#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PodStatus {
    /// `Pending`, `Running`, `Succeeded`, `Failed`
    #[serde(default, deserialize_with = "nullable")]
    pub phase: Shared<str>,
    /// Its address; empty while it starts and when it was evicted.
    #[serde(default, rename = "podIP", deserialize_with = "nullable")]
    pub pod_ip: Box<str>,
    /// The address of its node.
    #[serde(default, rename = "hostIP", deserialize_with = "nullable")]
    pub host_ip: Shared<str>,
    /// The `Ready` condition: `True`, `False` or `Unknown`. Empty if the pod has none.
    #[serde(default, rename = "conditions", deserialize_with = "ready")]
    pub ready: Shared<str>,
    /// The statuses of its containers.
    #[serde(default, deserialize_with = "exact_list")]
    pub container_statuses: Box<[ContainerStatus]>,
    /// The statuses of its init containers.
    #[serde(default, deserialize_with = "exact_list")]
    pub init_container_statuses: Box<[ContainerStatus]>,
}

/// The status of a container.
#[derive(Debug, Default, PartialEq, Deserialize)]
pub struct ContainerStatus {
    /// Its name within the pod.
    #[serde(default, deserialize_with = "nullable")]
    pub name: Shared<str>,
    /// The container ID, such as `containerd://…`.
    #[serde(default, rename = "containerID", deserialize_with = "nullable")]
    pub id: ContainerId,
    /// Its image with the digest, if it has one: `docker.io/library/nginx@sha256:…`
    #[serde(default, rename = "imageID", deserialize_with = "nullable")]
    pub image_id: Shared<str>,
    /// The exit code, or `None` if the container is running or waiting.
    #[serde(default, rename = "state", deserialize_with = "exit_code")]
    pub exit_code: Option<i32>,
}

fn exit_code<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<i32>, D::Error> {
    #[derive(Default, Deserialize)]
    #[serde(default)]
    struct State {
        terminated: Option<Terminated>,
    }
    #[derive(Default, Deserialize)]
    #[serde(default, rename_all = "camelCase")]
    struct Terminated {
        #[serde(deserialize_with = "nullable")]
        exit_code: i32,
    }
    let state: State = nullable(deserializer)?;
    Ok(state.terminated.map(|terminated| terminated.exit_code))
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

fn ready<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Shared<str>, D::Error> {
    let conditions: Vec<Condition> = nullable(deserializer)?;
    let ready = conditions.into_iter().find(|condition| &*condition.kind == "Ready");
    Ok(ready.map(|condition| condition.status).unwrap_or_default().into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::object::Endpoint;

    /// One more word would move each of these to the allocator's next size class, for every pod on every node.
    #[test]
    fn objects_stay_compact() {
        assert!(size_of::<Pod>() <= 176);
        assert!(size_of::<ContainerStatus>() <= 64);
        assert!(size_of::<Endpoint>() <= 32);
    }
}
