//! Ingresses.

use serde::Deserialize;

use super::json::nullable;
use super::{Meta, Object, Resource};

/// An ingress.
#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub struct Ingress {
    /// The object's metadata.
    #[serde(deserialize_with = "nullable")]
    pub metadata: Meta,
    /// The desired state.
    #[serde(deserialize_with = "nullable")]
    pub spec: IngressSpec,
}

impl Object for Ingress {
    const RESOURCE: Resource = Resource { group: "networking.k8s.io", ..Resource::core("ingresses") };

    fn meta(&self) -> &Meta {
        &self.metadata
    }
}

/// The desired state of an ingress.
#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct IngressSpec {
    /// The name of the ingress class.
    #[serde(deserialize_with = "nullable")]
    pub ingress_class_name: Box<str>,
    /// Which hosts have certificates.
    #[serde(deserialize_with = "nullable")]
    pub tls: Box<[Tls]>,
    /// The routing rules.
    #[serde(deserialize_with = "nullable")]
    pub rules: Box<[Rule]>,
}

/// Hosts with a certificate.
#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub struct Tls {
    /// The host names. The first label may be `*`.
    #[serde(deserialize_with = "nullable")]
    pub hosts: Box<[Box<str>]>,
}

/// The routing rule for a host.
#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub struct Rule {
    /// Empty for all hosts.
    #[serde(deserialize_with = "nullable")]
    pub host: Box<str>,
    /// The routing by path.
    pub http: Option<Http>,
}

/// The routing by path.
#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub struct Http {
    /// The paths.
    #[serde(deserialize_with = "nullable")]
    pub paths: Box<[Path]>,
}

/// A path.
#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub struct Path {
    /// May be empty.
    #[serde(deserialize_with = "nullable")]
    pub path: Box<str>,
}
