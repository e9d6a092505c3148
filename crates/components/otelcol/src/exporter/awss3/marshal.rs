//! The line-based object formats for logs.

use std::borrow::Cow;
use std::fmt::Write as _;

use jiff::Timestamp;
use otlp::{Telemetry, Value};

/// The resource attributes that Sumo Logic requires, and their keys in a line.
const SUMO_SOURCES: [(&str, &str); 3] =
    [("_sourceName", "sourceName"), ("_sourceHost", "sourceHost"), ("_sourceCategory", "sourceCategory")];

/// Writes the body of each record on its own line.
pub(super) fn bodies(logs: &Telemetry) -> String {
    let mut out = String::new();
    for record in logs.log_records() {
        out.push_str(&record.body().unwrap_or_default().to_text());
        out.push('\n');
    }
    out
}

/// Writes one line per record in the format of Sumo Logic's installed collector.
pub(super) fn sumo(logs: &Telemetry) -> Result<String, String> {
    let mut out = String::new();
    for group in logs.resources() {
        let resource = group.resource();
        let mut common = String::new();
        for (attribute, key) in SUMO_SOURCES {
            let value = resource.attributes().get(attribute).ok_or_else(|| {
                format!(
                    "the sumo_ic format requires the resource attribute {attribute}; add it with a processor"
                )
            })?;
            let _ = write!(common, "\"{key}\":"); // Writing to a string cannot fail.
            otlp::json_text(&value.to_text(), &mut common);
            common.push(',');
        }
        let mut fields = resource.attributes().to_vec();
        fields.retain(|(key, _)| SUMO_SOURCES.iter().all(|(attribute, _)| &**key != *attribute));
        common.push_str("\"fields\":");
        Value::Map(fields).write_json(&mut common);
        for record in group.scopes().flat_map(|scope| scope.log_records()) {
            let time = Timestamp::from_nanosecond(record.observed_time().into()).unwrap_or_default();
            let date = time.strftime("%Y-%m-%d %H:%M:%S%.f +0000 UTC");
            let _ = write!(out, "{{\"date\": \"{date}\",{common},\"message\":");
            let mut message = record.attributes().to_vec();
            message.retain(|(key, _)| &**key != "log");
            message.push((Cow::Borrowed("log"), record.body().unwrap_or_default()));
            Value::Map(message).write_json(&mut out);
            out.push_str("}\n");
        }
    }
    Ok(out)
}

#[cfg(test)]
mod tests {
    use otlp::Kind;

    use super::*;

    fn logs(attributes: &[&str]) -> Telemetry {
        let pair = |key: &&str| serde_json::json!({"key": key, "value": {"stringValue": "v"}});
        let request = serde_json::json!({"resourceLogs": [{
            "resource": {"attributes": attributes.iter().map(pair).collect::<Vec<_>>()},
            "scopeLogs": [{"logRecords": [
                {"observedTimeUnixNano": "1500000000", "body": {"stringValue": "a"}},
            ]}],
        }]});
        let bytes = otlp::from_json(Kind::Logs, request.to_string().as_bytes()).unwrap();
        Telemetry::validate(Kind::Logs, bytes.into()).unwrap()
    }

    #[test]
    fn logs_are_written_as_lines() {
        assert_eq!(bodies(&logs(&[])), "a\n");
        assert!(sumo(&logs(&[])).unwrap_err().contains("_sourceName"));
        let expected = concat!(
            r#"{"date": "1970-01-01 00:00:01.5 +0000 UTC","sourceName":"v","sourceHost":"v","#,
            r#""sourceCategory":"v","fields":{"k":"v"},"message":{"log":"a"}}"#,
            "\n"
        );
        assert_eq!(sumo(&logs(&["_sourceName", "_sourceHost", "_sourceCategory", "k"])).unwrap(), expected);
    }
}
