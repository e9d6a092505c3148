//! Typed views of a target in the format of `/api/v1/targets`.
//!
//! The targets themselves stay JSON, so that a response includes the fields that only a peer's version knows.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Number, Value, json};

/// The fields that distinguish a target from all others.
#[derive(Default, Deserialize, PartialEq, Eq, Hash)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct TargetIdentity<'a> {
    pub scrape_pool: &'a str,
    /// The claim key in hexadecimal. Several targets may share it.
    pub key: &'a str,
    pub scrape_url: &'a str,
    #[serde(borrow)]
    pub labels: BTreeMap<&'a str, &'a str>,
}

impl<'a> TargetIdentity<'a> {
    /// Reads the identity of `target`. Missing fields are empty, as are all fields of a malformed target.
    pub fn of(target: &'a Value) -> Self {
        Self::deserialize(target).unwrap_or_default()
    }

    /// Returns the key under which the cluster assigns the target.
    pub fn claim_key(&self) -> u64 {
        u64::from_str_radix(self.key, 16).unwrap_or_default()
    }
}

/// The fields that only a target's owner knows. A field is `None` if the owner's version does not report it.
#[derive(Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ScrapeStatus {
    health: Option<String>,
    health_since: Option<String>,
    last_error: Option<String>,
    last_scrape: Option<String>,
    last_scrape_duration: Option<Number>,
    samples: Option<Number>,
    body_bytes: Option<Number>,
    load: Option<Number>,
}

impl ScrapeStatus {
    /// Reads the status of `target`, or returns `None` if it is malformed.
    pub fn of(target: &Value) -> Option<Self> {
        Self::deserialize(target).ok()
    }

    /// Replaces the status fields of `target`.
    pub fn write_to(&self, target: &mut Value) {
        if let (Value::Object(fields), Value::Object(status)) = (target, json!(self)) {
            fields.extend(status);
        }
    }
}
