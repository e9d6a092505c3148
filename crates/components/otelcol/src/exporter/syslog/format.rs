//! Formats log records as syslog messages.

use std::ops::RangeInclusive;

use jiff::Timestamp;
use otlp::{LogRecord, Value};

/// The facility `local4` with the severity `notice`.
const DEFAULT_PRIORITY: u16 = 165;
/// The ranges of the numbers in the header (RFC 5424, 6).
const PRIORITIES: RangeInclusive<u16> = 0..=191;
const VERSIONS: RangeInclusive<u16> = 1..=999;
/// The maximum lengths of the header fields (RFC 5424, 6).
const MAX_HOSTNAME: usize = 255;
const MAX_APP_NAME: usize = 48;
const MAX_PROC_ID: usize = 128;
const MAX_MSG_ID: usize = 32;
/// The value of a field that is missing.
const NIL: &str = "-";

/// Returns the text of an attribute, or an empty string if it is missing.
fn attribute(record: &LogRecord<'_>, key: &str) -> String {
    record.attributes().get(key).map(|value| value.to_text().into_owned()).unwrap_or_default()
}

fn number(record: &LogRecord<'_>, key: &str, valid: RangeInclusive<u16>) -> Option<u16> {
    attribute(record, key).parse().ok().filter(|number| valid.contains(number))
}

/// Returns an attribute as a header field, which is not empty and ends at the first space.
fn header_field(record: &LogRecord<'_>, key: &str, max_length: usize) -> String {
    let mut field = printable(&attribute(record, key), &[]);
    field.truncate(max_length);
    if field.is_empty() { NIL.to_owned() } else { field }
}

/// Replaces `reserved` characters and everything but visible ASCII. Syslog has no escapes for names.
fn printable(name: &str, reserved: &[char]) -> String {
    name.replace(|character: char| !character.is_ascii_graphic() || reserved.contains(&character), "_")
}

fn timestamp(record: &LogRecord<'_>) -> Timestamp {
    Timestamp::from_nanosecond(record.time().into()).unwrap_or(Timestamp::UNIX_EPOCH)
}

/// Formats an RFC 3164 message.
pub(super) fn rfc3164(record: &LogRecord<'_>) -> String {
    let priority = number(record, "priority", PRIORITIES).unwrap_or(DEFAULT_PRIORITY);
    let time = timestamp(record).strftime("%b %e %H:%M:%S");
    let host = header_field(record, "hostname", MAX_HOSTNAME);
    let app = printable(&attribute(record, "appname"), &[]);

    let text = attribute(record, "message");
    let separator = match (app.is_empty(), text.is_empty()) {
        (true, _) => "",
        (false, true) => ":",
        (false, false) => ": ",
    };
    format!("<{priority}>{time} {host} {app}{separator}{text}")
}

/// Formats an RFC 5424 message.
pub(super) fn rfc5424(record: &LogRecord<'_>) -> String {
    let priority = number(record, "priority", PRIORITIES).unwrap_or(DEFAULT_PRIORITY);
    let version = number(record, "version", VERSIONS).unwrap_or(1);
    // The RFC allows at most six fractional digits.
    let time =
        Timestamp::from_microsecond(timestamp(record).as_microsecond()).unwrap_or(Timestamp::UNIX_EPOCH);
    let host = header_field(record, "hostname", MAX_HOSTNAME);
    let app = header_field(record, "appname", MAX_APP_NAME);
    let process = header_field(record, "proc_id", MAX_PROC_ID);
    let id = header_field(record, "msg_id", MAX_MSG_ID);

    let data = structured_data(record);
    let text = attribute(record, "message");
    let separator = if text.is_empty() { "" } else { " " };
    format!("<{priority}>{version} {time} {host} {app} {process} {id} {data}{separator}{text}")
}

/// Returns the name of an element or a parameter of structured data.
fn structured_name(name: &str) -> String {
    if name.is_empty() { "_".to_owned() } else { printable(name, &['=', ']', '"']) }
}

fn structured_data(record: &LogRecord<'_>) -> String {
    let Some(Value::Map(elements)) = record.attributes().get("structured_data") else {
        return NIL.to_owned();
    };
    let mut out = String::new();
    for (id, parameters) in &elements {
        let Value::Map(parameters) = parameters else { continue };
        out.extend(["[", &structured_name(id)]);
        for (name, value) in parameters {
            let Some(value) = value.as_text() else { continue };
            out.extend([" ", &structured_name(name), "=\""]);
            for character in value.chars() {
                match character {
                    '"' | '\\' | ']' => out.extend(['\\', character]),
                    '\n' => out.push_str("\\n"),
                    _ => out.push(character),
                }
            }
            out.push('"');
        }
        out.push(']');
    }
    if out.is_empty() { NIL.to_owned() } else { out }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_attributes_have_defaults() {
        let record = LogRecord::default();
        assert_eq!(rfc5424(&record), "<165>1 1970-01-01T00:00:00Z - - - - -");
        assert_eq!(rfc3164(&record), "<165>Jan  1 00:00:00 - ");
    }

    #[test]
    fn attributes_fill_the_header_and_structured_data_is_escaped() {
        let mut record = LogRecord::default();
        record.set_time(1_500_000_001);
        let data = Value::Map(vec![("a@1".into(), Value::Map(vec![("b =".into(), "c\"]".into())]))]);
        let attributes = [
            ("priority", Value::Int(14)),
            ("appname", "app".into()),
            ("message", "hi".into()),
            ("structured_data", data),
        ];
        for (key, value) in attributes {
            record.attributes_mut().set(key, &value);
        }
        assert_eq!(rfc5424(&record), "<14>1 1970-01-01T00:00:01.5Z - app - - [a@1 b__=\"c\\\"\\]\"] hi");
        assert_eq!(rfc3164(&record), "<14>Jan  1 00:00:01 - app: hi");
    }
}
