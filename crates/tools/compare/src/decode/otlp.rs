//! Decodes OTLP into spans, log records and data points, each with the fields of its resource and scope.

use anyhow::{Result, anyhow};
use otlp::{Kind, Telemetry};
use serde_json::Value;

use super::Observation;
use crate::record::{Fields, Record};
use crate::time::{Period, UnixNanos};

const METRIC_TYPES: [&str; 5] = ["gauge", "sum", "histogram", "exponentialHistogram", "summary"];
/// Fields with explicit presence, for which zero differs from absent.
const OPTIONAL_NUMBERS: [&str; 5] = ["asInt", "asDouble", "sum", "min", "max"];
const ATTRIBUTE_LISTS: [&str; 3] = ["attributes", "filteredAttributes", "metadata"];

pub fn decode(kind: Kind, body: &[u8], is_json: bool, period: Period) -> Result<Vec<Observation>> {
    let bytes =
        if is_json { otlp::from_json(kind, body).map_err(anyhow::Error::msg)? } else { body.to_vec() };
    let telemetry = Telemetry::validate(kind, bytes.into()).map_err(|error| anyhow!("{error}"))?;
    let (resources, scopes, items) = match kind {
        Kind::Traces => ("resourceSpans", "scopeSpans", "spans"),
        Kind::Metrics => ("resourceMetrics", "scopeMetrics", "metrics"),
        Kind::Logs => ("resourceLogs", "scopeLogs", "logRecords"),
    };
    let mut observations = Vec::new();
    for part in telemetry.parts() {
        let mut request: Value = serde_json::from_str(&otlp::to_json(kind, &part.bytes))?;
        for mut resource in take_list(&mut request, resources) {
            for mut scope in take_list(&mut resource, scopes) {
                let items = take_list(&mut scope, items);
                let mut context = Flattener { fields: Fields::new(), period };
                context.container("resource", &resource);
                context.container("scope", &scope);
                for item in items {
                    match kind {
                        Kind::Traces => observations.push(context.clone().event("span", "name", &item)),
                        Kind::Logs => observations.push(context.clone().event("log record", "body", &item)),
                        Kind::Metrics => observations.extend(context.clone().points(item)),
                    }
                }
            }
        }
    }
    Ok(observations)
}

fn take(object: &mut Value, key: &str) -> Option<Value> {
    object.as_object_mut()?.remove(key)
}

fn take_list(object: &mut Value, key: &str) -> Vec<Value> {
    match take(object, key) {
        Some(Value::Array(items)) => items,
        _ => Vec::new(),
    }
}

/// Converts OTLP JSON to flat fields, without the default values that only some encoders write.
#[derive(Clone)]
struct Flattener {
    fields: Fields,
    period: Period,
}

impl Flattener {
    fn event(mut self, kind: &str, name_field: &str, item: &Value) -> Observation {
        self.message("", item);
        let name = self.fields.remove(name_field).unwrap_or_default();
        Observation::Event(Record { fields: self.fields, ..Record::new(kind, name) })
    }

    fn points(mut self, mut metric: Value) -> Vec<Observation> {
        let data = METRIC_TYPES.iter().find_map(|name| Some((*name, take(&mut metric, name)?)));
        let Some((metric_type, mut data)) = data else { return Vec::new() };
        let points = take_list(&mut data, "dataPoints");
        self.message("", &metric);
        self.message("", &data);
        let name = self.fields.remove("name").unwrap_or_default();
        let observe = |mut point: Value| {
            let time = scalar(&point["timeUnixNano"]).parse().ok().map(UnixNanos);
            let mut identity = self.clone();
            identity.attributes("attributes", &take_list(&mut point, "attributes"));
            let mut values = Self { fields: Fields::new(), period: self.period };
            values.message("", &point);
            if let Some(time) = values.fields.remove("timeUnixNano") {
                values.fields.insert("timestamp".to_owned(), time);
            }
            let identity = Record { fields: identity.fields, ..Record::new("data point", name.clone()) };
            Observation::State { identity: identity.with("type", metric_type), values: values.fields, time }
        };
        points.into_iter().map(observe).collect()
    }

    /// Adds the resource or scope of a container such as `ResourceSpans`, and its schema URL.
    fn container(&mut self, name: &str, container: &Value) {
        self.message(&format!("{name}."), &container[name]);
        self.field(format!("{name}.schemaUrl"), "schemaUrl", &container["schemaUrl"]);
    }

    fn message(&mut self, prefix: &str, message: &Value) {
        for (key, value) in message.as_object().into_iter().flatten() {
            self.field(format!("{prefix}{key}"), key, value);
        }
    }

    fn field(&mut self, path: String, key: &str, value: &Value) {
        match value {
            Value::Null => {}
            Value::Object(_) if key == "body" => self.any_value(path, value),
            Value::Object(_) => self.message(&format!("{path}."), value),
            Value::Array(pairs) if ATTRIBUTE_LISTS.contains(&key) => self.attributes(&path, pairs),
            Value::Array(items) if items.iter().all(Value::is_object) => {
                for (index, item) in items.iter().enumerate() {
                    self.message(&format!("{path}[{index}]."), item);
                }
            }
            Value::Array(numbers) => {
                self.fields.insert(path, numbers.iter().map(scalar).collect::<Vec<_>>().join(" "));
            }
            _ => {
                let text = scalar(value);
                let is_id = key.ends_with("Id") && text.bytes().all(|digit| digit == b'0');
                let is_zero = matches!(text.as_str(), "0" | "0.0" | "-0.0" | "false") && key != "name";
                if text.is_empty() || is_id || is_zero && !OPTIONAL_NUMBERS.contains(&key) {
                    return;
                }
                let time = text.parse().ok().filter(|_| key.ends_with("UnixNano"));
                self.fields.insert(path, time.map_or(text, |time| self.period.format(time)));
            }
        }
    }

    fn attributes(&mut self, path: &str, pairs: &[Value]) {
        for pair in pairs {
            self.any_value(format!("{path}[{}]", pair["key"].as_str().unwrap_or_default()), &pair["value"]);
        }
    }

    /// Adds an `AnyValue`. Strings are written as they are, and other values with their type, as `int(1)`.
    fn any_value(&mut self, path: String, value: &Value) {
        let text = match value.as_object().and_then(|variants| variants.iter().next()) {
            None if path == "body" => return,
            None => "empty()".to_owned(),
            Some((variant, content)) => {
                match (variant.trim_end_matches("Value"), content["values"].as_array()) {
                    ("string", _) => scalar(content),
                    ("kvlist", Some(pairs)) => return self.attributes(&path, pairs),
                    ("array", Some(items)) => {
                        for (index, item) in items.iter().enumerate() {
                            self.any_value(format!("{path}[{index}]"), item);
                        }
                        return;
                    }
                    (name @ ("kvlist" | "array"), None) => format!("{name}()"),
                    (name, _) => format!("{name}({})", scalar(content)),
                }
            }
        };
        // A repeated key stays visible, because backends resolve it differently.
        self.fields.entry(path).and_modify(|earlier| *earlier += &format!(" | {text}")).or_insert(text);
    }
}

fn scalar(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log(record: &str) -> Vec<Observation> {
        let json = format!(r#"{{"resourceLogs":[{{"scopeLogs":[{{"logRecords":[{record}]}}]}}]}}"#);
        decode(Kind::Logs, json.as_bytes(), true, Period::starting_now()).unwrap()
    }

    #[test]
    fn attribute_order_and_defaults_do_not_matter_but_types_do() {
        let (a, b) = (r#"{"key":"a","value":{"intValue":1}}"#, r#"{"key":"b","value":{"boolValue":false}}"#);
        let record = Record::new("log record", "")
            .with("attributes[a]", "int(1)")
            .with("attributes[b]", "bool(false)");
        let expected = [Observation::Event(record)];
        assert_eq!(log(&format!(r#"{{"attributes":[{a},{b}]}}"#)), expected);
        assert_eq!(
            log(&format!(r#"{{"flags":0,"traceId":"","body":{{}},"attributes":[{b},{a}]}}"#)),
            expected
        );
        assert_ne!(
            log(&format!(r#"{{"attributes":[{{"key":"a","value":{{"stringValue":"1"}}}},{b}]}}"#)),
            expected
        );
    }
}
