//! Builds a target's labels from a service's API response.

use component::Target;
use model::labels::sanitized;
use model::{Labels, LabelsBuilder};
use serde_json::Value;

/// A label builder that adds a discovery mechanism's prefix to label names.
#[derive(Clone)]
pub struct TargetBuilder {
    prefix: &'static str,
    labels: LabelsBuilder,
}

impl TargetBuilder {
    /// Creates an empty builder with a prefix such as `__meta_ec2_`.
    pub fn new(prefix: &'static str) -> Self {
        Self { prefix, labels: LabelsBuilder::default() }
    }

    /// Sets a prefixed label. An empty value leaves the label unset.
    pub fn set(&mut self, name: &str, value: &str) -> &mut Self {
        self.labels.set(&format!("{}{name}", self.prefix), value);
        self
    }

    /// Sets a label without the prefix.
    pub fn set_unprefixed(&mut self, name: &str, value: &str) -> &mut Self {
        self.labels.set(name, value);
        self
    }

    /// Sets labels from pairs of a label name and a JSON pointer (RFC 6901) into the response.
    pub fn set_from_json(&mut self, response: &Value, pointers: &[(&str, &str)]) -> &mut Self {
        for (name, pointer) in pointers {
            self.set(name, &string_at(response, pointer));
        }
        self
    }

    /// Sets a label for each key of an object, such as a resource's labels, tags or metadata.
    pub fn set_map(&mut self, prefix: &str, object: Option<&Value>) -> &mut Self {
        for (key, value) in object.and_then(Value::as_object).into_iter().flatten() {
            self.set(&format!("{prefix}{}", sanitized(key)), &text(value));
        }
        self
    }

    /// Adds the labels of a related resource, which keep their own prefix.
    pub fn add(&mut self, other: Option<&Self>) -> &mut Self {
        for (name, value) in other.map(|other| other.labels.clone().build()).iter().flat_map(Labels::iter) {
            self.labels.set(name, value);
        }
        self
    }

    /// Sets a label for each item in an array of key-value objects.
    pub fn set_pairs(&mut self, prefix: &str, items: Option<&Value>, key: &str, value: &str) -> &mut Self {
        for item in items.and_then(Value::as_array).into_iter().flatten() {
            self.set(&format!("{prefix}{}", sanitized(&string_at(item, key))), &string_at(item, value));
        }
        self
    }

    /// Sets a label to a list with a separator around each item, so that a regular expression can match an
    /// item in any position. An empty list sets no label.
    pub fn set_list<S: AsRef<str>>(
        &mut self,
        name: &str,
        items: impl IntoIterator<Item = S>,
        separator: &str,
    ) -> &mut Self {
        let list: String = items.into_iter().map(|item| format!("{}{separator}", item.as_ref())).collect();
        if !list.is_empty() {
            self.set(name, &format!("{separator}{list}"));
        }
        self
    }

    /// Builds the target with `host:port` as its address.
    pub fn build(self, host: &str, port: impl Into<u64>) -> Target {
        self.build_with_address(&host_port(host, port))
    }

    /// Builds the target with `address` as its address, unchanged.
    pub fn build_with_address(mut self, address: &str) -> Target {
        self.labels.set("__address__", address);
        Target(self.labels.build())
    }
}

/// Joins host and port, enclosing IPv6 addresses in brackets.
pub fn host_port(host: &str, port: impl Into<u64>) -> String {
    let port = port.into();
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

/// Returns the value at a JSON pointer as a string, or an empty string if it is missing.
pub fn string_at(response: &Value, pointer: &str) -> String {
    response.pointer(pointer).map(text).unwrap_or_default()
}

/// Returns the array at a JSON pointer as strings.
pub fn strings_at(response: &Value, pointer: &str) -> Vec<String> {
    response.pointer(pointer).and_then(Value::as_array).into_iter().flatten().map(text).collect()
}

/// Formats a value as Go does. Whole numbers have no decimal point, even if the JSON has one.
pub fn text(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Null => String::new(),
        Value::Number(number) => match number.as_f64() {
            Some(float) if number.is_f64() => float.to_string(),
            _ => number.to_string(),
        },
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn builds_labels_from_json_response() {
        let response = json!({"a": {"b": 4.0}, "none": null, "tags": ["x", "y"], "labels": {"k-1": true}, "list": [{"k": "a.b", "v": 1}]});
        let mut builder = TargetBuilder::new("__meta_x_");
        builder.set_from_json(&response, &[("b", "/a/b"), ("none", "/none"), ("absent", "/absent")]);
        builder.set_list("tags", strings_at(&response, "/tags"), ",").set_list(
            "empty",
            strings_at(&response, "/none"),
            ",",
        );
        builder.set_map("label_", response.get("labels")).set_pairs(
            "item_",
            response.get("list"),
            "/k",
            "/v",
        );
        assert_eq!(
            builder.build("::1", 80_u16).0.to_string(),
            r#"{__address__="[::1]:80", __meta_x_b="4", __meta_x_item_a_b="1", __meta_x_label_k_1="true", __meta_x_tags=",x,y,"}"#
        );
    }
}
