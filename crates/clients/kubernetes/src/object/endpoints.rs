//! The addresses behind services: Endpoints, and EndpointSlices, which hold them in parts.

use model::labels::Pairs;
use serde::Deserialize;

use super::json::nullable;
use super::meta::shared_pairs;
use super::{Meta, Object, Resource, Shared};

/// All addresses behind a service of the same name, up to 1000.
#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub struct Endpoints {
    /// The object's metadata.
    #[serde(deserialize_with = "nullable")]
    pub metadata: Meta,
    /// Addresses with the same ports.
    #[serde(deserialize_with = "nullable")]
    pub subsets: Box<[Subset]>,
}

impl Object for Endpoints {
    const RESOURCE: Resource = Resource::core("endpoints");

    fn meta(&self) -> &Meta {
        &self.metadata
    }
}

/// Addresses with the same ports.
#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Subset {
    /// The ready addresses.
    #[serde(deserialize_with = "nullable")]
    pub addresses: Box<[Address]>,
    /// The addresses that are not ready.
    #[serde(deserialize_with = "nullable")]
    pub not_ready_addresses: Box<[Address]>,
    /// Their ports.
    #[serde(deserialize_with = "nullable")]
    pub ports: Box<[Port]>,
}

/// An address.
#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Address {
    /// The IP address.
    #[serde(deserialize_with = "nullable")]
    pub ip: Box<str>,
    /// The host name, which may be empty.
    #[serde(deserialize_with = "nullable")]
    pub hostname: Box<str>,
    /// The node that it is on, if that is known.
    pub node_name: Option<Shared<str>>,
    /// The object at this address.
    pub target_ref: Option<Box<Reference>>,
}

/// A reference to the object behind an address, usually a pod.
#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub struct Reference {
    /// The kind, such as `Pod` or `Node`.
    #[serde(deserialize_with = "nullable")]
    pub kind: Shared<str>,
    /// Its namespace.
    #[serde(deserialize_with = "nullable")]
    pub namespace: Shared<str>,
    /// Its name.
    #[serde(deserialize_with = "nullable")]
    pub name: Box<str>,
}

/// A port of a service or of a set of addresses.
#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub struct Port {
    /// The name, which may be empty if there is only one port.
    #[serde(deserialize_with = "nullable")]
    pub name: Box<str>,
    /// Its number.
    #[serde(deserialize_with = "nullable")]
    pub port: u32,
    /// The protocol: `TCP`, `UDP` or `SCTP`.
    #[serde(deserialize_with = "nullable")]
    pub protocol: Box<str>,
}

/// A subset of the addresses behind a service. Here, a null or missing field means unknown.
#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct EndpointSlice {
    /// The object's metadata.
    #[serde(deserialize_with = "nullable")]
    pub metadata: Meta,
    /// The address type: `IPv4`, `IPv6` or `FQDN`.
    #[serde(deserialize_with = "nullable")]
    pub address_type: Box<str>,
    /// The endpoints of the service.
    #[serde(deserialize_with = "nullable")]
    pub endpoints: Box<[Endpoint]>,
    /// The ports of all endpoints.
    #[serde(deserialize_with = "nullable")]
    pub ports: Box<[SlicePort]>,
}

impl Object for EndpointSlice {
    const RESOURCE: Resource = Resource { group: "discovery.k8s.io", ..Resource::core("endpointslices") };

    fn meta(&self) -> &Meta {
        &self.metadata
    }
}

/// One backend of a service.
#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Endpoint {
    /// Its addresses, which are interchangeable.
    #[serde(deserialize_with = "nullable")]
    pub addresses: Box<[Box<str>]>,
    /// The conditions of the endpoint.
    #[serde(deserialize_with = "nullable")]
    pub conditions: Conditions,
    /// Its host name.
    pub hostname: Option<Box<str>>,
    /// The node that it is on.
    pub node_name: Option<Shared<str>>,
    /// The object at this address.
    pub target_ref: Option<Box<Reference>>,
    /// The zone that it is in.
    pub zone: Option<Shared<str>>,
    /// The topology from `v1beta1`.
    #[serde(deserialize_with = "shared_pairs")]
    pub deprecated_topology: Shared<Pairs>,
}

/// The conditions of the endpoint.
#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub struct Conditions {
    /// Whether it accepts connections.
    pub ready: Option<bool>,
    /// Like `ready`, but also true while the endpoint is terminating.
    pub serving: Option<bool>,
    /// Whether it is terminating.
    pub terminating: Option<bool>,
}

/// A port of a slice.
#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct SlicePort {
    /// Its name.
    pub name: Option<Box<str>>,
    /// Its number. `None` means all ports.
    pub port: Option<u32>,
    /// The protocol: `TCP`, `UDP` or `SCTP`.
    pub protocol: Option<Box<str>>,
    /// The application protocol, such as `http` or `kubernetes.io/h2c`.
    pub app_protocol: Option<Box<str>>,
}
