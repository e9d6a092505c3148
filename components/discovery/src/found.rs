//! Builds a target's labels from a service's API response.

use component::Target;
use model::labels::sanitized;
use model::{Labels, LabelsBuilder};
use serde_json::Value;

/// A label builder that adds a discovery mechanism's prefix to label names.
#[derive(Clone)]
pub struct Found {
    prefix: &'static str,
    labels: LabelsBuilder,
}

impl Found {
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
    pub fn own(&mut self, name: &str, value: &str) -> &mut Self {
        self.labels.set(name, value);
        self
    }

    /// Sets labels from pairs of a label name and a JSON pointer (RFC 6901) into the response.
    pub fn take(&mut self, answer: &Value, places: &[(&str, &str)]) -> &mut Self {
        for (name, place) in places {
            self.set(name, &at(answer, place));
        }
        self
    }

    /// Sets a label for each key of an object, such as a resource's labels, tags or metadata.
    pub fn map(&mut self, prefix: &str, object: Option<&Value>) -> &mut Self {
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
    pub fn pairs(&mut self, prefix: &str, items: Option<&Value>, key: &str, value: &str) -> &mut Self {
        for item in items.and_then(Value::as_array).into_iter().flatten() {
            self.set(&format!("{prefix}{}", sanitized(&at(item, key))), &at(item, value));
        }
        self
    }

    /// Sets a label to a list with a separator around each item, so that a regular expression can match an
    /// item in any position. An empty list sets no label.
    pub fn join<S: AsRef<str>>(
        &mut self,
        name: &str,
        items: impl IntoIterator<Item = S>,
        separator: &str,
    ) -> &mut Self {
        let joined: String = items.into_iter().map(|item| format!("{}{separator}", item.as_ref())).collect();
        if !joined.is_empty() {
            self.set(name, &format!("{separator}{joined}"));
        }
        self
    }

    /// Builds the target with `host:port` as its address.
    pub fn at(self, host: &str, port: impl Into<u64>) -> Target {
        self.reached(&joined(host, port))
    }

    /// Builds the target with `address` as its address, unchanged.
    pub fn reached(mut self, address: &str) -> Target {
        self.labels.set("__address__", address);
        Target(self.labels.build())
    }
}

/// Joins host and port, enclosing IPv6 addresses in brackets.
pub fn joined(host: &str, port: impl Into<u64>) -> String {
    let port = port.into();
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

/// Returns the value at a JSON pointer as a string, or an empty string if it is missing.
pub fn at(answer: &Value, place: &str) -> String {
    answer.pointer(place).map(text).unwrap_or_default()
}

/// Returns the array at a JSON pointer as strings.
pub fn texts(answer: &Value, place: &str) -> Vec<String> {
    answer.pointer(place).and_then(Value::as_array).into_iter().flatten().map(text).collect()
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
        let answer = json!({"a": {"b": 4.0}, "none": null, "tags": ["x", "y"], "labels": {"k-1": true}, "list": [{"k": "a.b", "v": 1}]});
        let mut found = Found::new("__meta_x_");
        found.take(&answer, &[("b", "/a/b"), ("none", "/none"), ("absent", "/absent")]);
        found.join("tags", texts(&answer, "/tags"), ",").join("empty", texts(&answer, "/none"), ",");
        found.map("label_", answer.get("labels")).pairs("item_", answer.get("list"), "/k", "/v");
        assert_eq!(
            found.at("::1", 80_u16).0.to_string(),
            r#"{__address__="[::1]:80", __meta_x_b="4", __meta_x_item_a_b="1", __meta_x_label_k_1="true", __meta_x_tags=",x,y,"}"#
        );
    }
}
