//! One backend of a service, in Endpoints or in an EndpointSlice. There is one for nearly every pod, so it has
//! a single allocation of its own.

use model::labels::{Pairs, StringList};
use serde::{Deserialize, Deserializer};

use super::Shared;
use super::json::{Text, nullable, pairs};

// The positions in `Endpoint::texts`.
const HOSTNAME: usize = 0;
const TARGET_NAME: usize = 1;
const FIRST_ADDRESS: usize = 2;

/// One backend of a service.
#[derive(Debug, PartialEq)]
pub struct Endpoint {
    texts: StringList,
    /// The node that it is on, if that is known.
    pub node_name: Option<Shared<str>>,
    pub(crate) properties: Shared<EndpointProperties>,
}

/// The fields that have few distinct values within a namespace.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(crate) struct EndpointProperties {
    /// The kind of the object at the address, such as `Pod` or `Node`. Empty if there is none.
    pub target_kind: Box<str>,
    pub target_namespace: Box<str>,
    pub conditions: Conditions,
    pub zone: Box<str>,
    /// The topology from `v1beta1`.
    pub deprecated_topology: Pairs,
}

/// The conditions of an endpoint of a slice. `None` means unknown.
#[derive(Debug, Default, PartialEq, Eq, Hash, Deserialize)]
#[serde(default)]
pub(crate) struct Conditions {
    /// Whether it accepts connections.
    pub ready: Option<bool>,
    /// Like `ready`, but also true while the endpoint is terminating.
    pub serving: Option<bool>,
    pub terminating: Option<bool>,
}

impl Endpoint {
    /// Iterates over its addresses, which are interchangeable. In Endpoints, there is one.
    pub fn addresses(&self) -> impl Iterator<Item = &str> {
        (FIRST_ADDRESS..self.texts.len()).map(|index| self.texts.get(index))
    }

    /// Returns the first address, or an empty string.
    #[must_use]
    pub fn address(&self) -> &str {
        self.addresses().next().unwrap_or_default()
    }

    /// Returns the host name, which may be empty.
    #[must_use]
    pub fn hostname(&self) -> &str {
        self.texts.get(HOSTNAME)
    }

    /// Returns the name of the object at the address, or an empty string.
    pub(crate) fn target_name(&self) -> &str {
        self.texts.get(TARGET_NAME)
    }

    /// Returns the name of the object at the address, if it has this kind.
    pub(crate) fn target_of_kind(&self, kind: &str) -> Option<&str> {
        (&*self.properties.target_kind == kind).then(|| self.target_name())
    }
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct EndpointJson<'a> {
    /// Endpoints have this field, and slices have `addresses`.
    #[serde(borrow)]
    ip: Option<Text<'a>>,
    #[serde(borrow)]
    addresses: Option<Vec<Text<'a>>>,
    #[serde(borrow, deserialize_with = "nullable")]
    hostname: Text<'a>,
    #[serde(borrow, deserialize_with = "nullable")]
    target_ref: ReferenceJson<'a>,
    node_name: Option<Shared<str>>,
    #[serde(deserialize_with = "nullable")]
    conditions: Conditions,
    #[serde(deserialize_with = "nullable")]
    zone: Box<str>,
    #[serde(deserialize_with = "pairs")]
    deprecated_topology: Pairs,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ReferenceJson<'a> {
    #[serde(deserialize_with = "nullable")]
    kind: Box<str>,
    #[serde(deserialize_with = "nullable")]
    namespace: Box<str>,
    #[serde(borrow, deserialize_with = "nullable")]
    name: Text<'a>,
}

impl<'de> Deserialize<'de> for Endpoint {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let json = EndpointJson::deserialize(deserializer)?;

        let addresses = json.addresses.as_deref().unwrap_or(json.ip.as_slice());
        let texts = [&json.hostname, &json.target_ref.name].into_iter().chain(addresses);
        let texts = StringList::new(texts.map(|text| &**text));

        let properties = EndpointProperties {
            target_kind: json.target_ref.kind,
            target_namespace: json.target_ref.namespace,
            conditions: json.conditions,
            zone: json.zone,
            deprecated_topology: json.deprecated_topology,
        };
        Ok(Self { texts, node_name: json.node_name, properties: Box::new(properties).into() })
    }
}
