//! Converts receivers from the operator's format to Alertmanager's.
//!
//! Field names change from camel case to snake case (`apiURL` becomes `api_url`), with the exceptions in
//! [`alertmanager_name`]. Secret references become their values, and lists of key-value pairs become maps.

use serde_json::{Map, Value};

use super::references::{KeySelector, ReferencedData};

/// Fields whose keys are user-defined and must not be renamed.
const USER_KEYED_FIELDS: [&str; 3] = ["attributes", "endpoint_params", "proxy_connect_header"];

/// Converts the receivers of one namespace.
pub(super) struct ReceiverConverter<'a> {
    pub references: &'a ReferencedData,
    pub namespace: &'a str,
}

impl ReceiverConverter<'_> {
    /// Converts the value of a field whose name is already converted. Returns `None` for an empty value.
    pub fn convert(&self, name: &str, value: &Value) -> Result<Option<Value>, String> {
        if let Some(key) = KeySelector::parse(value) {
            return Ok(Some(self.references.value(self.namespace, key)?.into()));
        }
        Ok(match value {
            Value::Null => None,
            Value::String(text) if text.is_empty() => None,
            Value::Array(values) if values.is_empty() => None,
            Value::Array(values) if values.iter().all(is_pair) => Some(Value::Object(
                values
                    .iter()
                    .filter_map(|pair| Some((pair["key"].as_str()?.to_owned(), pair["value"].clone())))
                    .collect(),
            )),
            Value::Array(values) => {
                let values: Result<Vec<_>, String> =
                    values.iter().map(|value| self.convert(name, value)).collect();
                Some(Value::Array(values?.into_iter().flatten().collect()))
            }
            Value::Object(fields) => Some(self.convert_fields(name, fields)?.into()),
            other => Some(other.clone()),
        })
    }

    fn convert_fields(
        &self,
        parent: &str,
        fields: &Map<String, Value>,
    ) -> Result<Map<String, Value>, String> {
        let mut converted = Map::new();
        for (name, value) in fields {
            let name = if USER_KEYED_FIELDS.contains(&parent) {
                name.clone()
            } else {
                alertmanager_name(parent, &to_snake_case(name))
            };
            let value = self.convert(&name, value).map_err(|error| format!("{name}: {error}"))?;
            if let Some(value) = value {
                converted.insert(name, value);
            }
        }
        if parent == "threading" {
            // Alertmanager needs an explicit `enabled` flag and a lower-case value.
            let thread_by = fields.get("threadByDate").and_then(Value::as_str).unwrap_or_default();
            converted.insert("enabled".to_owned(), true.into());
            converted.insert("thread_by_date".to_owned(), thread_by.to_lowercase().into());
        }
        Ok(converted)
    }
}

fn is_pair(value: &Value) -> bool {
    value
        .as_object()
        .is_some_and(|pair| pair.len() == 2 && pair.contains_key("key") && pair.contains_key("value"))
}

/// Converts a name to snake case: `apiURL` becomes `api_url`.
fn to_snake_case(name: &str) -> String {
    let letters: Vec<char> = name.chars().collect();
    let mut out = String::with_capacity(name.len() + 4);
    for (at, letter) in letters.iter().enumerate() {
        let begins_word = letter.is_uppercase()
            && at > 0
            && (!letters[at - 1].is_uppercase()
                || letters.get(at + 1).is_some_and(|next| next.is_lowercase()));
        if begins_word {
            out.push('_');
        }
        out.extend(letter.to_lowercase());
    }
    out
}

/// Maps the fields that the operator names differently (see its `pkg/alertmanager/amcfg.go`).
fn alertmanager_name(parent: &str, name: &str) -> String {
    match (parent, name) {
        ("webhook_configs", "url_secret") => "url",
        ("discord_configs", "api_url") => "webhook_url",
        ("pagerduty_configs", "pager_duty_image_configs") => "images",
        ("pagerduty_configs", "pager_duty_link_configs") => "links",
        ("links", "alt") => "text",
        ("http_config", "bearer_token_secret") => "bearer_token",
        ("tls_config", "key_secret") => "key",
        (_, "use_awshttp_client") => "use_aws_http_client",
        _ => name,
    }
    .to_owned()
}
