//! Parses a GELF message, and encodes it as the same JSON line as Alloy: the standard fields in a fixed
//! order, then the other fields sorted by name.

use std::collections::BTreeMap;

use go_compat::json::Encoder;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;

/// Larger messages are forwarded unchanged, because encoding them needs a multiple of their size.
const MAX_ENCODED_BYTES: usize = 1 << 20;
/// Deeper values are copied unchanged, because each level parses its content again.
const MAX_DEPTH: usize = 16;
/// The standard fields in order, each with the value that replaces a missing one. Fields without such a value
/// are omitted if they are missing or empty.
const STANDARD_FIELDS: [(&str, Option<&str>); 7] = [
    ("version", Some("\"\"")),
    ("host", Some("\"\"")),
    ("short_message", Some("\"\"")),
    ("full_message", None),
    ("timestamp", Some("0")),
    ("level", None),
    ("facility", None),
];

type Fields<'a> = BTreeMap<String, &'a RawValue>;

/// The fields that are used for labels and the timestamp, and the log line.
pub(super) struct Message {
    pub version: Option<String>,
    pub host: Option<String>,
    pub facility: Option<String>,
    pub level: Option<i64>,
    pub timestamp: Option<f64>,
    pub line: String,
}

impl Message {
    pub fn parse(text: &str) -> serde_json::Result<Self> {
        if text.len() > MAX_ENCODED_BYTES {
            return Self::parse_large(text);
        }
        let fields: Fields<'_> = serde_json::from_str(text)?;
        let level = field::<f64>(&fields, "level")?.map(|level| level as i64);
        Ok(Self {
            version: field(&fields, "version")?,
            host: field(&fields, "host")?,
            facility: field(&fields, "facility")?,
            level,
            timestamp: field(&fields, "timestamp")?,
            line: encode(fields, level)?,
        })
    }

    /// Decodes only the fields for labels and the timestamp.
    fn parse_large(text: &str) -> serde_json::Result<Self> {
        #[derive(serde::Deserialize)]
        struct Header {
            version: Option<String>,
            host: Option<String>,
            facility: Option<String>,
            level: Option<f64>,
            timestamp: Option<f64>,
        }

        let Header { version, host, facility, level, timestamp } = serde_json::from_str(text)?;
        let level = level.map(|level| level as i64);
        Ok(Self { version, host, facility, level, timestamp, line: text.to_owned() })
    }
}

fn field<T: DeserializeOwned>(fields: &Fields<'_>, name: &str) -> serde_json::Result<Option<T>> {
    fields.get(name).map_or(Ok(None), |value| serde_json::from_str(value.get()))
}

fn encode(mut fields: Fields<'_>, level: Option<i64>) -> serde_json::Result<String> {
    let level = level.map(|level| level.to_string());
    let mut line = String::from("{");
    for (name, default) in STANDARD_FIELDS {
        let value = fields.remove(name).map(RawValue::get).filter(|value| *value != "\"\"");
        let value = if name == "level" { level.as_deref() } else { value.or(default) };
        if let Some(value) = value {
            write_field(name, value, 0, &mut line)?;
        }
    }
    for (name, value) in fields {
        write_field(&name, value.get(), 0, &mut line)?;
    }
    line.push('}');
    Ok(line)
}

fn write_field(name: &str, json: &str, depth: usize, out: &mut String) -> serde_json::Result<()> {
    if !out.ends_with('{') {
        out.push(',');
    }
    Encoder::Standard.write_string(name, out);
    out.push(':');
    write_value(json, depth, out)
}

/// Appends a JSON value as Go's encoder writes it.
fn write_value(json: &str, depth: usize, out: &mut String) -> serde_json::Result<()> {
    match json.bytes().next() {
        Some(b'"') => Encoder::Standard.write_string(&serde_json::from_str::<String>(json)?, out),
        Some(b'{') if depth < MAX_DEPTH => {
            out.push('{');
            for (name, value) in serde_json::from_str::<Fields<'_>>(json)? {
                write_field(&name, value.get(), depth + 1, out)?;
            }
            out.push('}');
        }
        Some(b'[') if depth < MAX_DEPTH => {
            out.push('[');
            for value in serde_json::from_str::<Vec<&RawValue>>(json)? {
                if !out.ends_with('[') {
                    out.push(',');
                }
                write_value(value.get(), depth + 1, out)?;
            }
            out.push(']');
        }
        // Integers are copied, because a float would round large ones.
        _ => match json.parse::<f64>() {
            Ok(number) if number.is_finite() && json.contains(['.', 'e', 'E']) => {
                out.push_str(&Encoder::Standard.float(number));
            }
            _ => out.push_str(json),
        },
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deeply_nested_values_are_kept() {
        let nested = format!("{}{}", "[".repeat(10_000), "]".repeat(10_000));
        let line = Message::parse(&format!(r#"{{"_a":{nested}}}"#)).unwrap().line;
        assert_eq!(
            line,
            format!(r#"{{"version":"","host":"","short_message":"","timestamp":0,"_a":{nested}}}"#)
        );
    }
}
