//! The response of `/api/v1/targets`, as far as the `cluster` commands read it.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;

/// The targets of a cluster. `T` is [`Target`], or [`Value`] to keep all fields.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct TargetList<T> {
    #[serde(default)]
    pub(super) active_targets: Vec<T>,
    #[serde(default)]
    pub(super) dropped_targets: Vec<DroppedTarget>,
}

/// A target that a node scrapes or should scrape.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct Target {
    pub(super) scrape_url: String,
    /// The ID of its component.
    pub(super) scrape_pool: String,
    pub(super) labels: BTreeMap<String, String>,
    /// The name of the node that scrapes it. The API sends an empty name for an unowned target.
    pub(super) owner: String,
    pub(super) health: Health,
    pub(super) last_error: String,
    /// The number of samples in its last scrape.
    pub(super) samples: u64,
}

/// A target that cannot be scraped.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(in crate::cli) struct DroppedTarget {
    pub(super) scrape_pool: String,
    pub(super) reason: String,
    /// Printed as JSON.
    pub(super) discovered_labels: Value,
}

/// The result of a target's last scrape.
#[derive(Debug, Default, Deserialize, PartialEq)]
#[serde(rename_all = "lowercase")]
pub(super) enum Health {
    Up,
    Down,
    #[default]
    Unknown,
    /// A value from another release.
    #[serde(untagged)]
    Other(String),
}

impl Health {
    pub(super) fn as_str(&self) -> &str {
        match self {
            Self::Up => "up",
            Self::Down => "down",
            Self::Unknown => "unknown",
            Self::Other(name) => name,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::client::decode;
    use super::*;

    #[test]
    fn fields_and_values_of_other_releases_are_accepted() {
        let data = json!({ "activeTargets": [
            { "health": "down", "load": null, "addedLater": 1 },
            { "health": "paused", "load": 60 },
        ] });

        let targets = decode::<TargetList<Target>>(&data).unwrap().active_targets;

        assert_eq!(targets[0].health, Health::Down);
        assert_eq!(targets[1].health.as_str(), "paused");
    }
}
