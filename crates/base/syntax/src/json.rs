//! Bodies and values in the shape of Alloy's HTTP API (`spec/language.md` §6).

use serde_json::{Value as Json, json};

use crate::block::Statement;
use crate::value::{Number, Value};

/// A body: an array of `{name, type: "attr", value}` and `{name, type: "block", label?, body}`.
#[must_use]
pub fn statements(body: &[Statement]) -> Json {
    body.iter().map(statement).collect()
}

fn statement(statement: &Statement) -> Json {
    match statement {
        Statement::Attribute { name, value: input } => {
            json!({ "name": name, "type": "attr", "value": value(input) })
        }
        Statement::Block { name, label: None, body } => {
            json!({ "name": name, "type": "block", "body": statements(body) })
        }
        Statement::Block { name, label: Some(label), body } => {
            json!({ "name": name, "type": "block", "label": label, "body": statements(body) })
        }
    }
}

/// Converts a value to `{type, value}`. Secrets become redacted strings. Capsules also become strings, unless
/// they can be read as objects, as targets can.
#[must_use]
pub fn value(input: &Value) -> Json {
    if let Value::Capsule(capsule) = input
        && let Some(object) = capsule.to_object()
    {
        return value(&Value::object(object));
    }
    let content = match input {
        Value::Null => Json::Null,
        Value::Number(Number::Int(number)) => json!(number),
        Value::Number(Number::Uint(number)) => json!(number),
        Value::Number(Number::Float(number)) => json!(number),
        Value::String(text) => json!(&**text),
        Value::Bytes(bytes) => json!(String::from_utf8_lossy(bytes)),
        Value::Bool(flag) => json!(flag),
        Value::Array(items) => items.iter().map(value).collect(),
        Value::Object(object) => {
            object.iter().map(|(key, field)| json!({ "key": &**key, "value": value(field) })).collect()
        }
        Value::Function(_) => json!("function"),
        Value::Capsule(capsule) => json!(capsule.display()),
        Value::Secret(secret) => json!(secret.to_string()),
        Value::OptionalSecret(optional) => match optional.as_plain() {
            Some(text) => return json!({ "type": "string", "value": text }),
            None => json!(optional.to_string()),
        },
    };
    json!({ "type": input.kind(), "value": content })
}
