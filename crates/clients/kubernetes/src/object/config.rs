//! Secrets and ConfigMaps, which hold strings by key.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Deserializer};

use super::json::nullable;
use super::{Meta, Object, Resource};

/// A secret.
#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub struct Secret {
    /// The object's metadata.
    #[serde(deserialize_with = "nullable")]
    pub metadata: Meta,
    /// The values that are valid UTF-8, by key.
    #[serde(deserialize_with = "decoded")]
    pub data: BTreeMap<String, syntax::Secret>,
}

impl Object for Secret {
    const RESOURCE: Resource = Resource::core("secrets");

    fn meta(&self) -> &Meta {
        &self.metadata
    }
}

/// Decodes base64 values, and skips those that are not text, because a configuration cannot use them.
fn decoded<'de, D: Deserializer<'de>>(deserializer: D) -> Result<BTreeMap<String, syntax::Secret>, D::Error> {
    let encoded: BTreeMap<String, Option<String>> = nullable(deserializer)?;
    let text =
        |value: Option<String>| String::from_utf8(STANDARD.decode(value.unwrap_or_default()).ok()?).ok();
    Ok(encoded
        .into_iter()
        .filter_map(|(name, value)| Some((name, syntax::Secret::new(text(value)?))))
        .collect())
}

/// A ConfigMap.
#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub struct ConfigMap {
    /// The object's metadata.
    #[serde(deserialize_with = "nullable")]
    pub metadata: Meta,
    /// The values by key.
    #[serde(deserialize_with = "nullable")]
    pub data: BTreeMap<String, String>,
}

impl Object for ConfigMap {
    const RESOURCE: Resource = Resource::core("configmaps");

    fn meta(&self) -> &Meta {
        &self.metadata
    }
}
