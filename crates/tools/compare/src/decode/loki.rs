//! Decodes Loki pushes into streams and log lines.

use anyhow::Result;
use prost::Message;

use super::INVALID_BYTES_FIELD;
use super::Observation;
use crate::record::{Fields, Record};
use crate::time::Period;

/// `PushRequest` of Loki's `pkg/push/push.proto`. Text is declared as bytes, because Go does not validate it.
#[derive(Message)]
struct PushRequest {
    #[prost(message, repeated, tag = "1")]
    streams: Vec<Stream>,
}

#[derive(Message)]
struct Stream {
    #[prost(bytes = "vec", tag = "1")]
    labels: Vec<u8>,
    #[prost(message, repeated, tag = "2")]
    entries: Vec<Entry>,
}

#[derive(Message)]
struct Entry {
    #[prost(message, optional, tag = "1")]
    timestamp: Option<Timestamp>,
    #[prost(bytes = "vec", tag = "2")]
    line: Vec<u8>,
    #[prost(message, repeated, tag = "3")]
    metadata: Vec<Pair>,
}

#[derive(Message)]
struct Timestamp {
    #[prost(int64, tag = "1")]
    seconds: i64,
    #[prost(int32, tag = "2")]
    nanos: i32,
}

#[derive(Message)]
struct Pair {
    #[prost(bytes = "vec", tag = "1")]
    name: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    value: Vec<u8>,
}

pub fn decode(body: &[u8], period: Period) -> Result<Vec<Observation>> {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let mut observations = Vec::new();
    for stream in PushRequest::decode(body)?.streams {
        let selector = text(&stream.labels);
        let labels = parse_labels(&selector).unwrap_or_else(|| [("labels".to_owned(), selector)].into());
        for entry in stream.entries {
            let time = entry.timestamp.unwrap_or_default();
            let time = i128::from(time.seconds) * 1_000_000_000 + i128::from(time.nanos);
            let mut record = Record { fields: labels.clone(), ..Record::new("log line", text(&entry.line)) };
            let values = entry.metadata.iter().map(|pair| &pair.value);
            let chunks = [&entry.line].into_iter().chain(values).flat_map(|text| text.utf8_chunks());
            let invalid: String = chunks.map(|chunk| chunk.invalid().escape_ascii().to_string()).collect();
            record = record.with(INVALID_BYTES_FIELD, invalid);
            for pair in entry.metadata {
                record = record.with(&format!("metadata[{}]", text(&pair.name)), text(&pair.value));
            }
            observations.push(Observation::Event(record.with("timestamp", period.format(time))));
        }
        let identity = Record { fields: labels, ..Record::new("stream", "") };
        observations.push(Observation::State { identity, values: Fields::new(), time: None });
    }
    Ok(observations)
}

/// Parses `{a="b", "c.d"="e"}`. Empty values are dropped, as Loki drops them.
fn parse_labels(selector: &str) -> Option<Fields> {
    let mut rest = selector.strip_prefix('{')?.strip_suffix('}')?;
    let mut fields = Fields::new();
    while !rest.is_empty() {
        let (name, after_name) = if rest.starts_with('"') {
            let (name, after) = split_quoted(rest)?;
            (name, after.strip_prefix('=')?)
        } else {
            rest.split_once('=').map(|(name, after)| (name.to_owned(), after))?
        };
        let (value, after_value) = split_quoted(after_name)?;
        if !value.is_empty() {
            fields.insert(format!("labels[{name}]"), value);
        }
        rest = after_value.trim_start_matches([',', ' ']);
    }
    Some(fields)
}

/// Splits a leading Go string literal from the text, and returns its value.
fn split_quoted(text: &str) -> Option<(String, &str)> {
    let (literal, rest) = go_compat::string::split_literal(text).filter(|_| text.starts_with('"'))?;
    Some((String::from_utf8_lossy(&syntax::string_value(literal)).into_owned(), rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_invalid_byte_differs_from_its_replacement() {
        let decoded = [&b"a\xff"[..], "a\u{fffd}".as_bytes()].map(|line| {
            let entries = vec![Entry { line: line.to_vec(), ..Entry::default() }];
            let request = PushRequest { streams: vec![Stream { labels: b"{}".to_vec(), entries }] };
            decode(&request.encode_to_vec(), Period::starting_now()).unwrap()
        });

        assert_ne!(decoded[0], decoded[1]);
    }

    #[test]
    fn labels_are_unquoted() {
        let fields = parse_labels(r#"{a="x\", b=\\", "c.d"="\n", empty=""}"#).unwrap();
        let fields: Vec<_> = fields.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
        assert_eq!(fields, [("labels[a]", "x\", b=\\"), ("labels[c.d]", "\n")]);
        assert_eq!(parse_labels("{a=\"x}"), None);
    }
}
