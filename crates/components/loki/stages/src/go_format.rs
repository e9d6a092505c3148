//! Encodes JSON values as Go's encoders do.

use go_compat::json::Encoder;
use serde_json::Value as Json;

/// Converts a float to JSON. Integral floats get no fraction; NaN and the infinities become null.
pub(super) fn json_number(number: f64) -> Json {
    if number == 0.0 && number.is_sign_negative() {
        return Json::from(number);
    }
    number.to_string().parse::<i64>().map_or_else(|_| Json::from(number), Json::from)
}

/// Encodes a value, with the keys of objects in sorted order.
pub(super) fn encode(value: &Json, encoder: Encoder) -> String {
    let mut output = String::new();
    write(value, encoder, &mut output);
    output
}

fn write(value: &Json, encoder: Encoder, output: &mut String) {
    match value {
        Json::String(text) => encoder.write_string(text, output),
        Json::Number(number) if number.is_f64() => {
            output.push_str(&encoder.float(number.as_f64().unwrap_or_default()));
        }
        Json::Array(items) => {
            output.push('[');
            for (index, item) in items.iter().enumerate() {
                if index > 0 {
                    output.push(',');
                }
                write(item, encoder, output);
            }
            output.push(']');
        }
        Json::Object(fields) => {
            output.push('{');
            for (index, (name, field)) in fields.iter().enumerate() {
                if index > 0 {
                    output.push(',');
                }
                encoder.write_string(name, output);
                output.push(':');
                write(field, encoder, output);
            }
            output.push('}');
        }
        other => output.push_str(&other.to_string()),
    }
}
