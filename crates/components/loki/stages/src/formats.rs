//! `stage.docker`, and what the stages for the log formats of container runtimes share.

use std::fmt;
use std::ops::Range;
use std::sync::LazyLock;

use go_compat::time::Layout;
use jiff::tz::TimeZone;
use serde::Deserializer as _;
use serde::de::{IgnoredAny, MapAccess, Visitor};
use syntax::Block;

use super::json::JsonString;
use super::row::{Row, Text};
use super::stage::Edit;
use super::timestamp::rfc3339;

/// Parses the timestamp of a record like Go's `RFC3339Nano` layout, which requires an uppercase `T` and `Z`.
pub(super) fn parse_time(text: &str) -> Option<i64> {
    static LAYOUT: LazyLock<Layout> = LazyLock::new(|| Layout::new("2006-01-02T15:04:05Z07:00"));
    if text.as_bytes().get(10) != Some(&b'T') || text.ends_with('z') {
        return None;
    }
    rfc3339(text).or_else(|| LAYOUT.parse(text)?.instant(&TimeZone::UTC)?.as_nanosecond().try_into().ok())
}

/// Returns a substring, borrowed if `text` is borrowed.
pub(super) fn substring<'a>(text: &Text<'a>, range: Range<usize>) -> Text<'a> {
    match text {
        Text::Borrowed(text) => Text::Borrowed(&text[range]),
        Text::Owned(text) => Text::Owned(text[range].to_owned()),
    }
}

/// Parses Docker's JSON log format (content, stream and timestamp) and sets the `stream` label.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Docker {}

pub(super) struct DockerStage;

/// A record of the json-file logging driver (<https://docs.docker.com/engine/logging/drivers/json-file/>).
#[derive(Default)]
struct DockerLine<'a> {
    log: Text<'a>,
    time: Text<'a>,
    stream: Text<'a>,
}

impl<'a> DockerLine<'a> {
    fn parse(line: &'a str) -> Option<Self> {
        let mut json = serde_json::Deserializer::from_str(line);
        let parsed = json.deserialize_map(DockerVisitor).ok()?;
        json.end().is_ok().then_some(parsed)
    }

    fn into_owned(self) -> DockerLine<'static> {
        DockerLine {
            log: Text::Owned(self.log.into_owned()),
            time: Text::Owned(self.time.into_owned()),
            stream: Text::Owned(self.stream.into_owned()),
        }
    }
}

/// Decodes a record as Go does: names are case-insensitive, the last duplicate wins, and null is ignored.
struct DockerVisitor;

impl<'d> Visitor<'d> for DockerVisitor {
    type Value = DockerLine<'d>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<M: MapAccess<'d>>(self, mut map: M) -> Result<DockerLine<'d>, M::Error> {
        let mut parsed = DockerLine::default();
        while let Some(JsonString(name)) = map.next_key::<JsonString<'d>>()? {
            let field = if name.eq_ignore_ascii_case("log") {
                &mut parsed.log
            } else if name.eq_ignore_ascii_case("stream") {
                &mut parsed.stream
            } else if name.eq_ignore_ascii_case("time") {
                &mut parsed.time
            } else {
                map.next_value::<IgnoredAny>()?;
                continue;
            };
            if let Some(JsonString(value)) = map.next_value::<Option<JsonString<'d>>>()? {
                *field = value;
            }
        }
        Ok(parsed)
    }
}

impl Edit for DockerStage {
    fn edit<'a>(&'a self, row: &mut Row<'a>) -> bool {
        let mut parsed: Option<DockerLine<'a>> = match &row.line {
            Text::Borrowed(line) => DockerLine::parse(line),
            Text::Owned(line) => DockerLine::parse(line).map(DockerLine::into_owned),
        };
        if parsed.is_none() && (row.line.contains("\\ud") || row.line.contains("\\uD")) {
            let repaired = model::repair_json(row.line.as_bytes());
            parsed = DockerLine::parse(&String::from_utf8_lossy(&repaired)).map(DockerLine::into_owned);
        }
        if let Some(parsed) = parsed {
            apply_docker_line(parsed, row);
        }
        true
    }
}

fn apply_docker_line<'a>(parsed: DockerLine<'a>, row: &mut Row<'a>) {
    if parsed.log.is_empty() {
        return; // JSON, but not a Docker record
    }
    row.extract("output", parsed.log.clone());
    row.extract("stream", parsed.stream.clone());
    row.labels.set("stream", parsed.stream);
    row.time = parse_time(&parsed.time).unwrap_or(row.time);
    row.extract("timestamp", parsed.time);
    row.line = parsed.log;
}

#[cfg(test)]
mod tests {
    use crate::testing::run;

    #[test]
    fn docker_lines_are_parsed() {
        let lines = [
            r#"{"log":"one \"two\"\n","stream":"stderr","time":"2019-04-30T02:12:41.8443515Z"}"#,
            r#"{"message":"three"}"#,
            "four",
            r#"{"log":5}"#,
        ];
        let out = run("stage.docker {}", &lines);
        assert_eq!(out.lines(), ["one \"two\"\n", lines[1], "four", lines[3]]);
        assert_eq!(
            (out.labels(0), out.labels(1)),
            (r#"{app="a", stream="stderr"}"#.into(), r#"{app="a"}"#.into())
        );
        assert_eq!(out.times()[0], 1_556_590_361_844_351_500);
    }
}
