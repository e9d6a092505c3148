//! Formats floats and JSON as Go's `fmt` and `encoding/json` packages do.

use std::fmt::Write as _;

use serde_json::Value as Json;

/// Formats a float like `%v`, which uses an exponent below 1e-4 and from 1e6.
pub(super) fn float(number: f64) -> String {
    if number.is_infinite() {
        return if number > 0.0 { "+Inf" } else { "-Inf" }.to_owned();
    }
    let scientific = format!("{number:e}");
    let (digits, exponent) = scientific.split_once('e').unwrap_or_default();
    let exponent: i32 = exponent.parse().unwrap_or_default();
    if (-4..6).contains(&exponent) { number.to_string() } else { format!("{digits}e{exponent:+03}") }
}

/// Converts a float to JSON. Integral floats get no fraction; NaN and the infinities become null.
pub(super) fn json_number(number: f64) -> Json {
    if number == 0.0 && number.is_sign_negative() {
        return Json::from(number);
    }
    number.to_string().parse::<i64>().map_or_else(|_| Json::from(number), Json::from)
}

/// A Go JSON encoder. The two differ in exponents and in the escapes of backspace and form feed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Encoder {
    /// `encoding/json`.
    Standard,
    /// `json-iterator`, which Alloy's stages use.
    Iterator,
}

impl Encoder {
    /// Encodes a value, with the keys of objects in sorted order.
    pub(super) fn encode(self, value: &Json) -> String {
        let mut output = String::new();
        self.write(value, &mut output);
        output
    }

    fn write(self, value: &Json, output: &mut String) {
        match value {
            Json::String(text) => self.write_string(text, output),
            Json::Number(number) if number.is_f64() => {
                output.push_str(&self.float(number.as_f64().unwrap_or_default()));
            }
            Json::Array(items) => {
                output.push('[');
                for (index, item) in items.iter().enumerate() {
                    if index > 0 {
                        output.push(',');
                    }
                    self.write(item, output);
                }
                output.push(']');
            }
            Json::Object(fields) => {
                output.push('{');
                for (index, (name, field)) in fields.iter().enumerate() {
                    if index > 0 {
                        output.push(',');
                    }
                    self.write_string(name, output);
                    output.push(':');
                    self.write(field, output);
                }
                output.push('}');
            }
            other => output.push_str(&other.to_string()),
        }
    }

    fn float(self, number: f64) -> String {
        if number == 0.0 || (1e-6..1e21).contains(&number.abs()) {
            number.to_string()
        } else if self == Self::Standard {
            float(number).replace("e-0", "e-")
        } else {
            float(number)
        }
    }

    /// Appends a quoted string.
    pub(super) fn write_string(self, text: &str, output: &mut String) {
        output.push('"');
        for char in text.chars() {
            match char {
                '"' => output.push_str("\\\""),
                '\\' => output.push_str("\\\\"),
                '\n' => output.push_str("\\n"),
                '\r' => output.push_str("\\r"),
                '\t' => output.push_str("\\t"),
                '\u{8}' if self == Self::Standard => output.push_str("\\b"),
                '\u{c}' if self == Self::Standard => output.push_str("\\f"),
                '\0'..='\u{1f}' | '<' | '>' | '&' | '\u{2028}' | '\u{2029}' => {
                    // Writing to a string cannot fail.
                    let _ = write!(output, "\\u{:04x}", u32::from(char));
                }
                other => output.push(other),
            }
        }
        output.push('"');
    }
}

/// Escapes the characters in encoded JSON that `json.Marshal` considers unsafe in HTML.
pub(super) fn escape_html(json: &str) -> String {
    escape_separators(json).replace('<', "\\u003c").replace('>', "\\u003e").replace('&', "\\u0026")
}

/// Escapes the Unicode line and paragraph separators in encoded JSON.
pub(super) fn escape_separators(json: &str) -> String {
    json.replace('\u{2028}', "\\u2028").replace('\u{2029}', "\\u2029")
}
