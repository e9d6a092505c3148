//! `encoding.from_json`, `encoding.to_json`.

use go_compat::json::Encoder;
use serde_json::Value as Json;

use super::arguments::bad_argument;
use super::{Arguments, object_from};
use crate::convert::text_from_value;
use crate::value::{CallError, Number, Value};

/// `from_json(text)`: all numbers are floats, as in Alloy.
pub(super) fn from_json(arguments: Arguments<'_>) -> Result<Value, CallError> {
    let [text] = arguments.strings()?;
    let json = parse_json(&text)?;
    Ok(value(json, &|number| Number::Float(number.as_f64().unwrap_or_default())))
}

/// Parses JSON, at most 128 levels deep.
pub(super) fn parse_json(text: &str) -> Result<Json, CallError> {
    serde_json::from_str(&replace_lone_surrogates(text))
        .map_err(|error| bad_argument(0, format!("is not valid JSON: {error}")))
}

/// Replaces the escapes of unpaired surrogates with that of U+FFFD, as Go does. `serde_json` rejects them.
fn replace_lone_surrogates(text: &str) -> String {
    fn code_unit(escape: &str) -> Option<u16> {
        u16::from_str_radix(escape.strip_prefix("\\u")?.get(..4)?, 16).ok()
    }
    let mut replaced = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(at) = rest.find('\\') {
        let (before, escape) = rest.split_at(at);
        let (length, replacement) = match (code_unit(escape), escape.get(6..).and_then(code_unit)) {
            (Some(0xd800..=0xdbff), Some(0xdc00..=0xdfff)) => (12, None),
            (Some(0xd800..=0xdfff), _) => (6, Some("\\ufffd")),
            _ => (1 + usize::from(escape.starts_with("\\\\")), None),
        };
        replaced.push_str(before);
        replaced.push_str(replacement.unwrap_or(&escape[..length]));
        rest = &escape[length..];
    }
    replaced.push_str(rest);
    replaced
}

/// Converts JSON to a value.
pub(super) fn value(json: Json, number: &dyn Fn(&serde_json::Number) -> Number) -> Value {
    match json {
        Json::Null => Value::Null,
        Json::Bool(flag) => Value::Bool(flag),
        Json::Number(json_number) => Value::Number(number(&json_number)),
        Json::String(text) => Value::String(text.into()),
        Json::Array(items) => Value::array(items.into_iter().map(|item| value(item, number)).collect()),
        Json::Object(fields) => {
            object_from(fields.into_iter().map(|(name, field)| (name, value(field, number))))
        }
    }
}

/// Converts a JSON number, preserving integers.
pub(super) fn exact_number(number: &serde_json::Number) -> Number {
    match (number.as_i64(), number.as_u64()) {
        (Some(number), _) => Number::Int(number),
        (None, Some(number)) => Number::Uint(number),
        (None, None) => Number::Float(number.as_f64().unwrap_or_default()),
    }
}

/// `to_json(object)`: sorts keys and rejects secrets.
pub(super) fn to_json(arguments: Arguments<'_>) -> Result<Value, CallError> {
    let [value] = arguments.values()?;
    let Value::Object(_) = value else {
        return Err(bad_argument(0, format!("should be object, got {}", value.kind())));
    };
    let mut json = String::new();
    write(&mut json, value).map_err(|reason| bad_argument(0, reason))?;
    Ok(Value::String(json.into()))
}

fn write(out: &mut String, value: &Value) -> Result<(), String> {
    match value {
        Value::Null => out.push_str("null"),
        Value::Bool(flag) => out.push_str(if *flag { "true" } else { "false" }),
        Value::Number(Number::Float(number)) if !number.is_finite() => {
            return Err(format!("cannot encode {number} as JSON"));
        }
        Value::Number(Number::Float(number)) => out.push_str(&Encoder::Standard.float(*number)),
        Value::Number(number) => out.push_str(&number.to_string()),
        Value::Array(items) => {
            out.push('[');
            for (index, item) in items.iter().enumerate() {
                out.push_str(if index == 0 { "" } else { "," });
                write(out, item)?;
            }
            out.push(']');
        }
        Value::Function(_) => return Err("contains a function, which cannot be encoded as JSON".to_owned()),
        Value::Object(_) | Value::Capsule(_) => {
            let object = value.to_object().ok_or_else(|| {
                format!("contains a {}, which cannot be encoded as JSON", value.describe_type())
            })?;
            out.push('{');
            for (index, (name, field)) in object.iter().enumerate() {
                out.push_str(if index == 0 { "" } else { "," });
                Encoder::Standard.write_string(name, out);
                out.push(':');
                write(out, field)?;
            }
            out.push('}');
        }
        text => {
            Encoder::Standard.write_string(&text_from_value(text).map_err(|error| error.to_string())?, out)
        }
    }
    Ok(())
}
