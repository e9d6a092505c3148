//! `stage.cri` and `stage.docker`: parse the log formats of container runtimes.

use std::collections::HashMap;
use std::fmt;
use std::hash::BuildHasher as _;
use std::ops::Range;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use component::BuildError;
use hashbrown::DefaultHashBuilder;
use jiff::tz::TimeZone;
use parking_lot::Mutex;
use serde::Deserializer as _;
use serde::de::{IgnoredAny, MapAccess, Visitor};
use syntax::{Block, ByteSize};

use super::json::JsonString;
use super::layout::Layout;
use super::release::ReleaseScope;
use super::row::{Origin, Row, Text};
use super::stage::{BuildContext, Edit, Stage};
use super::timestamp::rfc3339;
use super::warning::Warning;

/// The size at which a reassembled line is forwarded. Runtimes split lines at 16 KiB, so a line that never
/// ends would otherwise grow without bound.
const MAX_LINE: usize = 1 << 20;
/// How long a partial line waits for its remainder. The log of a container that exits without a final newline
/// ends with a partial record.
const MAX_WAIT: Duration = Duration::from_secs(10);

/// Parses the CRI log format used by Kubernetes (timestamp, stream, flag and content), reassembles partial
/// lines and sets the `stream` label. A partial line is forwarded after 10 seconds, or when it reaches 1 MiB.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Cri::check")]
pub struct Cri {
    /// Maximum number of streams with a buffered partial line. Exceeding it flushes all partial lines. Must
    /// be greater than 0.
    #[syntax(default = 100)]
    pub max_partial_lines: usize,
    /// Maximum size of a reassembled line. Applies only if `max_partial_line_size_truncate` is true.
    pub max_partial_line_size: ByteSize,
    /// Whether to truncate reassembled lines to `max_partial_line_size`.
    pub max_partial_line_size_truncate: bool,
}

impl Cri {
    fn check(&self) -> Result<(), String> {
        if self.max_partial_lines == 0 {
            Err("max_partial_lines must be greater than 0".to_owned())
        } else {
            Ok(())
        }
    }

    pub(super) fn build(&self, context: &BuildContext<'_>) -> Result<CriStage, BuildError> {
        let max = usize::try_from(self.max_partial_line_size.0).unwrap_or(usize::MAX);
        let flushed = context.counter(
            "loki_process_cri_partial_lines_flushed_total",
            "A count of partial lines that were flushed prematurely due to the max_partial_lines limit being exceeded",
        )?;
        let truncated = context.counter(
            "loki_process_cri_lines_truncated_total",
            "A count of lines that were truncated due to the max_partial_line_size limit",
        )?;
        Ok(CriStage {
            max_lines: self.max_partial_lines,
            max_size: self.max_partial_line_size_truncate.then_some(max),
            extracts_values: context.has_later_stages,
            partials: Mutex::default(),
            may_have_partials: AtomicBool::new(false),
            flushed: context
                .warning(flushed, "stage.cri forwarded incomplete lines; raise max_partial_lines"),
            truncated: context.warning(truncated, "stage.cri truncated a line to max_partial_line_size"),
            too_long: context
                .limit_warning("cri_line_size", "stage.cri split a line that is longer than 1 MiB")?,
            timed_out: context.limit_warning(
                "cri_wait_time",
                "stage.cri forwarded a line that was still incomplete after 10s",
            )?,
        })
    }
}

pub(super) struct CriStage {
    max_lines: usize,
    max_size: Option<usize>,
    /// Whether a later stage may read the extracted values.
    extracts_values: bool,
    /// Partial lines, keyed by the hash of their labels.
    partials: Mutex<HashMap<u64, PartialLine>>,
    /// Lets complete lines skip the lock. It changes only while the lock is held.
    may_have_partials: AtomicBool,
    flushed: Warning,
    truncated: Warning,
    too_long: Warning,
    timed_out: Warning,
}

/// The parts of a line that have arrived so far.
struct PartialLine {
    row: Row<'static>,
    /// When the first part arrived.
    started_at: Instant,
}

/// The positions of the fields in a CRI line.
struct CriFields {
    time: Range<usize>,
    stream: &'static str,
    is_partial: bool,
    text: Range<usize>,
}

/// Parses `TIME STREAM FLAG TEXT`. As in Alloy, the time is not validated and the flag is optional.
fn parse(line: &str) -> Option<CriFields> {
    let (time, rest) = line.split_at(memchr::memchr(b' ', line.as_bytes())?);
    let rest = &rest[1..];
    let (stream, rest) = match (rest.strip_prefix("stdout"), rest.strip_prefix("stderr")) {
        (Some(rest), _) => ("stdout", rest),
        (_, Some(rest)) => ("stderr", rest),
        _ => return None,
    };
    let rest = rest.strip_prefix(' ')?;
    let (is_partial, rest) = match rest.as_bytes().first() {
        Some(b'P') => (true, &rest[1..]),
        Some(b'F') => (false, &rest[1..]),
        _ => (false, rest),
    };
    let text = rest.strip_prefix(' ').unwrap_or(rest);
    Some(CriFields { time: 0..time.len(), stream, is_partial, text: line.len() - text.len()..line.len() })
}

/// Parses the timestamp of a record like Go's `RFC3339Nano` layout, which requires an uppercase `T` and `Z`.
fn parse_time(text: &str) -> Option<i64> {
    static LAYOUT: LazyLock<Layout> = LazyLock::new(|| Layout::new("2006-01-02T15:04:05Z07:00"));
    if text.as_bytes().get(10) != Some(&b'T') || text.ends_with('z') {
        return None;
    }
    rfc3339(text).or_else(|| LAYOUT.parse(text, &TimeZone::UTC, 0))
}

impl Stage for CriStage {
    fn run<'a>(&'a self, mut row: Row<'a>, next: &mut dyn FnMut(Row<'a>)) {
        let Some(CriFields { time, stream, is_partial, text }) = parse(&row.line) else { return next(row) };
        let time = substring(&row.line, time);
        let text = substring(&row.line, text);
        match parse_time(&time) {
            Some(parsed) => row.time = parsed,
            None if time.contains(char::is_whitespace) => return next(row),
            None => {}
        }
        row.labels.set("stream", stream);
        if self.extracts_values {
            row.extract("stream", stream);
            row.extract("flags", if is_partial { "P" } else { "F" });
            row.extract("time", time);
            row.extract("content", text.clone());
        }
        row.line = text;
        if !is_partial && !self.may_have_partials.load(Ordering::Acquire) {
            return next(row);
        }

        let mut partials = self.partials.lock();
        if !is_partial && partials.is_empty() {
            self.may_have_partials.store(false, Ordering::Release);
            drop(partials);
            return next(row);
        }
        let key = stream_key(&row);
        if is_partial && partials.len() >= self.max_lines && !partials.contains_key(&key) {
            self.flushed.add(partials.len() as u64);
            let flushed_partials = std::mem::take(&mut *partials);
            drop(partials);
            flushed_partials.into_values().for_each(|partial| next(partial.row));
            partials = self.partials.lock();
        }
        let mut started_at = None;
        if let Some(PartialLine { row: previous, started_at: since }) = partials.remove(&key) {
            started_at = Some(since);
            row.line = (previous.line.into_owned() + &row.line).into();
            let mut held = previous.origin.into_held();
            held.add(row.origin.into_held());
            row.origin = Origin::Held(held);
        }
        if is_partial || started_at.is_some() {
            self.truncate(&mut row);
        }
        if is_partial && row.line.len() < MAX_LINE {
            self.may_have_partials.store(true, Ordering::Release);
            partials.insert(
                key,
                PartialLine { row: row.into_owned(), started_at: started_at.unwrap_or_else(Instant::now) },
            );
            return;
        }
        drop(partials);
        self.too_long.add(u64::from(is_partial));
        next(row);
    }

    fn release<'a>(&'a self, scope: ReleaseScope, next: &mut dyn FnMut(Row<'a>)) {
        let is_due = |_: &u64, PartialLine { row, started_at }: &mut PartialLine| {
            scope.includes(started_at, MAX_WAIT, row.origin.receipts())
        };
        let due: Vec<_> = self.partials.lock().extract_if(is_due).collect();
        if matches!(scope, ReleaseScope::Due(_)) {
            self.timed_out.add(due.len() as u64);
        }
        due.into_iter().for_each(|(_, partial)| next(partial.row));
    }

    fn needs_timer(&self) -> bool {
        true
    }

    fn has_buffered(&self) -> bool {
        !self.partials.lock().is_empty()
    }
}

impl CriStage {
    fn truncate(&self, row: &mut Row<'_>) {
        if let Some(max) = self.max_size.filter(|max| row.line.len() > *max) {
            let end = row.line.floor_char_boundary(max);
            row.line.to_mut().truncate(end);
            self.truncated.add(1);
        }
    }
}

/// Returns a substring, borrowed if `text` is borrowed.
pub(super) fn substring<'a>(text: &Text<'a>, range: Range<usize>) -> Text<'a> {
    match text {
        Text::Borrowed(text) => Text::Borrowed(&text[range]),
        Text::Owned(text) => Text::Owned(text[range].to_owned()),
    }
}

/// Hashes the row's current labels. Equal label sets have the same key, whichever changes produced them.
pub(super) fn stream_key(row: &Row<'_>) -> u64 {
    static HASHER: LazyLock<DefaultHashBuilder> = LazyLock::new(DefaultHashBuilder::default);
    let changes = &row.labels.changes;
    let is_changed = model::key_index::has_key(changes.as_slice());
    let unchanged = row.labels.base.iter().filter(|(name, _)| !is_changed(name));
    let changed =
        changes.iter().map(|(name, value)| (&**name, &**value)).filter(|(_, value)| !value.is_empty());
    unchanged.chain(changed).map(|label| HASHER.hash_one(label)).fold(0, u64::wrapping_add)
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
    fn cri_lines_are_parsed_and_reassembled() {
        let lines = [
            "2019-01-01T01:00:00.000000001Z stderr P i'm a log with ",
            "2019-01-01T01:00:00.000000002Z stdout F another",
            "2019-01-01T01:00:00.000000003Z stderr F two parts",
            "no such line",
            "x stdout without a flag",
        ];
        let out = run("stage.cri {}", &lines);
        assert_eq!(out.lines(), ["another", "i'm a log with two parts", "no such line", "without a flag"]);
        assert_eq!(out.labels(0), r#"{app="a", stream="stdout"}"#);
        assert_eq!(out.times()[..2], [1_546_304_400_000_000_002, 1_546_304_400_000_000_003]);
        assert!(out.is_acknowledged());
    }

    #[test]
    fn partial_lines_are_truncated_and_limited() {
        let substring = |stream: &str| format!("2019-01-01T01:00:00Z {stream} P 12345");
        let out = run(
            "stage.cri {\nmax_partial_lines = 1\nmax_partial_line_size = 7\nmax_partial_line_size_truncate = true\n}",
            &[&substring("stdout"), &substring("stdout"), &substring("stderr")],
        );
        assert_eq!(out.lines(), ["1234512", "12345"]);
        assert!(out.metrics().contains("loki_process_cri_partial_lines_flushed_total 1"));
        assert!(out.metrics().contains("loki_process_cri_lines_truncated_total 1"));
    }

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
