//! Pods. Structs with shared fields have a default per field, because serde would otherwise intern a default
//! for every field of every pod.

use std::ops::Deref;

use serde::Deserialize;

use super::json::{exact_list, nullable};
use super::pod_status::PodStatus;
use super::{Meta, Object, Resource, Shared};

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

    #[inline(never)]
    fn from_json(json: &str) -> serde_json::Result<Self> {
        serde_json::from_str(json)
    }
}

/// The desired state of a pod. It dereferences to the fields that replicas have in common.
#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(from = "SpecJson")]
pub struct PodSpec {
    /// Empty until it is scheduled.
    pub node_name: Shared<str>,
    /// The host name, if one is set.
    pub hostname: Shared<str>,
    common: Shared<CommonSpec>,
}

/// The part of a [`PodSpec`] that replicas have in common.
#[derive(Debug, Default, PartialEq, Eq, Hash)]
pub struct CommonSpec {
    /// Whether it uses the node's network.
    pub host_network: bool,
    /// Its containers.
    pub containers: Box<[Container]>,
    /// The init containers, including sidecars.
    pub init_containers: Box<[Container]>,
}

impl Deref for PodSpec {
    type Target = CommonSpec;

    fn deref(&self) -> &CommonSpec {
        &self.common
    }
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct SpecJson {
    #[serde(deserialize_with = "nullable")]
    node_name: Box<str>,
    #[serde(deserialize_with = "nullable")]
    hostname: Box<str>,
    #[serde(deserialize_with = "nullable")]
    host_network: bool,
    #[serde(deserialize_with = "exact_list")]
    containers: Box<[Container]>,
    #[serde(deserialize_with = "exact_list")]
    init_containers: Box<[Container]>,
}

impl From<SpecJson> for PodSpec {
    fn from(json: SpecJson) -> Self {
        let SpecJson { node_name, hostname, host_network, containers, init_containers } = json;
        let common = CommonSpec { host_network, containers, init_containers };

        Self { node_name: node_name.into(), hostname: hostname.into(), common: Box::new(common).into() }
    }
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::object::Endpoint;
    use crate::object::pod_status::ContainerStatus;

    /// Above these sizes, each would move to the allocator's next size class, for every pod on every node.
    #[test]
    fn objects_stay_compact() {
        assert!(size_of::<Pod>() <= 144);
        assert!(size_of::<ContainerStatus>() <= 48);
        assert!(size_of::<Endpoint>() <= 32);
    }
}
