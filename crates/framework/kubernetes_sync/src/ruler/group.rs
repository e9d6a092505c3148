//! Rule groups, as they appear in PrometheusRules and in the ruler API.

use std::collections::BTreeMap;

use kubernetes::object::{Meta, Object, Resource, nullable};
use model::duration;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

/// Alerting and recording rules, as defined by the Prometheus operator.
#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub struct PrometheusRule {
    /// The object's metadata.
    #[serde(deserialize_with = "nullable")]
    pub metadata: Meta,
    #[serde(deserialize_with = "nullable")]
    pub(super) spec: Spec,
}

#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub(super) struct Spec {
    /// The groups are parsed individually, so that an invalid one does not affect the others.
    #[serde(deserialize_with = "nullable")]
    pub groups: Vec<Value>,
}

impl Object for PrometheusRule {
    const RESOURCE: Resource = Resource {
        group: "monitoring.coreos.com",
        version: "v1",
        plural: "prometheusrules",
        only_metadata: false,
    };

    fn meta(&self) -> &Meta {
        &self.metadata
    }
}

/// A group of rules. Empty fields are omitted, as rulers do, so that a sent group equals the one that the
/// ruler returns.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Group {
    pub name: String,
    #[serde(deserialize_with = "span", skip_serializing_if = "String::is_empty")]
    pub interval: String,
    #[serde(deserialize_with = "offset", skip_serializing_if = "Option::is_none")]
    pub query_offset: Option<String>,
    #[serde(deserialize_with = "nullable", skip_serializing_if = "is_zero")]
    pub limit: i64,
    /// Only Mimir supports source tenants.
    #[serde(deserialize_with = "nullable", skip_serializing_if = "Vec::is_empty")]
    pub source_tenants: Vec<String>,
    /// Labels for all rules of the group. Older rulers do not support them, so they are copied into the
    /// rules.
    #[serde(deserialize_with = "nullable", skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    #[serde(deserialize_with = "nullable")]
    pub rules: Vec<Rule>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Rule {
    #[serde(deserialize_with = "nullable", skip_serializing_if = "String::is_empty")]
    pub record: String,
    #[serde(deserialize_with = "nullable", skip_serializing_if = "String::is_empty")]
    pub alert: String,
    #[serde(deserialize_with = "expression")]
    pub expr: String,
    #[serde(rename = "for", deserialize_with = "span", skip_serializing_if = "String::is_empty")]
    pub lasts: String,
    #[serde(deserialize_with = "span", skip_serializing_if = "String::is_empty")]
    pub keep_firing_for: String,
    #[serde(deserialize_with = "nullable", skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    #[serde(deserialize_with = "nullable", skip_serializing_if = "BTreeMap::is_empty")]
    pub annotations: BTreeMap<String, String>,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde requires this signature")]
fn is_zero(limit: &i64) -> bool {
    *limit == 0
}

/// Normalizes a duration as Prometheus formats it, so that `60s` equals `1m`. An invalid value is left for
/// the ruler to reject.
fn normalize_duration(text: String) -> String {
    duration::parse(&text).map_or(text, duration::format)
}

/// Deserializes a duration, and treats zero as unset.
fn span<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    let text = normalize_duration(nullable(deserializer)?);
    Ok(if text == "0s" { String::new() } else { text })
}

fn offset<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<String>, D::Error> {
    Ok(Option::deserialize(deserializer)?.map(normalize_duration))
}

/// A query may be a number.
fn expression<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged)]
    enum Expression {
        Text(String),
        Number(serde_json::Number),
    }
    Ok(match Expression::deserialize(deserializer)? {
        Expression::Text(text) => text,
        Expression::Number(number) => number.to_string(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sent_group_equals_returned_group() {
        let json = serde_json::json!({
            "name": "g", "interval": "60s", "limit": 0, "query_offset": "0s", "labels": null,
            "partial_response_strategy": "warn",
            "rules": [{"alert": "A", "expr": "up == 0 # gone\n", "for": "0s", "annotations": {"a": "{{ $value }}"}}, {"record": "r", "expr": 1}],
        });
        let group = Group::deserialize(json).unwrap();
        let sent = serde_json::to_string(&group).unwrap();
        assert_eq!(
            sent,
            r#"{"name":"g","interval":"1m","query_offset":"0s","rules":[{"alert":"A","expr":"up == 0 # gone\n","annotations":{"a":"{{ $value }}"}},{"record":"r","expr":"1"}]}"#
        );
        assert_eq!(syntax::from_yaml::<Group>(&sent).unwrap(), Some(group.clone()));
        let returned = "name: g\ninterval: 1m\nquery_offset: 0s\nrules:\n    - alert: A\n      expr: |\n        up == 0 # gone\n      annotations:\n        a: '{{ $value }}'\n    - record: r\n      expr: \"1\"\n";
        assert_eq!(syntax::from_yaml::<Group>(returned).unwrap(), Some(group));
    }
}
