//! The `container` operator, which parses the log formats of Docker, CRI-O and containerd.

use std::borrow::Cow;
use std::ops::Range;

use jiff::Timestamp;
use model::Receipt;
use otlp::JsonNumbers;
use reassembly::{CriLine, JoinedLine, KeptHead, LineJoiner, LinePart, LineRules, ReleaseScope, Stream};

use crate::entry::{Entry, Value, child, expect_text, merge};
use crate::parsers::{ParserSettings, json_object};
use crate::recombine::{Combined, DEFAULT_FLUSH_PERIOD, DEFAULT_MAX_SOURCES, max_bytes};
use crate::record_fields::unix_nanos;
use crate::settings::Settings;

/// The default of `max_log_size`.
const DEFAULT_MAX_BYTES: usize = 1 << 20;

/// The resource attributes that the kubelet encodes in the path of a log file.
const POD_ATTRIBUTES: [&str; 5] = [
    "k8s.container.name",
    "k8s.container.restart_count",
    "k8s.namespace.name",
    "k8s.pod.name",
    "k8s.pod.uid",
];

/// The incomplete lines, by the path of their log.
pub(crate) type PartialLines = LineJoiner<String, Entry<'static>>;

/// How a parsed entry relates to the other entries of its log.
#[derive(Clone, Copy)]
pub(crate) struct Framing {
    stream: Stream,
    is_partial: bool,
}

pub(crate) struct Container {
    common: ParserSettings,
    /// `None` detects the format of each line. CRI-O and containerd differ only in the time zone.
    is_docker: Option<bool>,
    adds_metadata: bool,
    rules: LineRules,
}

impl Container {
    pub fn new(settings: &mut Settings) -> Result<Self, String> {
        let is_docker = match settings.text("format", "")?.as_str() {
            "" => None,
            "docker" => Some(true),
            "crio" | "containerd" => Some(false),
            _ => return Err("`format` must be docker, crio or containerd".to_owned()),
        };
        let adds_metadata = settings.flag("add_metadata_from_filepath", true)?;
        let rules = LineRules {
            kept_head: KeptHead::First,
            max_bytes: max_bytes(settings, DEFAULT_MAX_BYTES)?,
            max_lines: DEFAULT_MAX_SOURCES,
            timeout: DEFAULT_FLUSH_PERIOD,
        };

        Ok(Self { common: ParserSettings::new(settings)?, is_docker, adds_metadata, rules })
    }

    /// Replaces the body of an entry with the container's output, and sets its time and its metadata.
    pub fn parse(&self, entry: &mut Entry<'_>, pod_path: &mut PodPath) -> Result<Framing, String> {
        let (parsed, framing) = self.common.parse(entry, |line| {
            if self.is_docker.unwrap_or_else(|| line.starts_with('{')) {
                return parse_docker(line);
            }
            parse_cri(line)
                .ok_or_else(|| "the line is not in the log format of a container runtime".to_owned())
        })?;
        self.common.store(entry, parsed)?;

        let time = expect_text(entry.attribute("time").ok_or("the line has no time")?)?;
        let time: Timestamp = time.parse().map_err(|_| "the time is not in RFC 3339 format")?;
        entry.time = unix_nanos(time.as_nanosecond())?;
        entry.remove_attribute("time");

        entry.body = entry.remove_attribute("log").ok_or("the line has no `log` field")?;
        let stream = entry.remove_attribute("stream").ok_or("the line has no `stream` field")?;
        entry.set_attribute("log.iostream", stream);

        if self.adds_metadata {
            pod_path.add_metadata(entry)?;
        }
        Ok(framing)
    }

    /// Adds a parsed entry to the line of its stream, and returns the lines that are complete or at a limit.
    pub fn join(
        &self,
        lines: &mut PartialLines,
        entry: &mut Entry<'_>,
        framing: Framing,
        receipt: &Receipt,
    ) -> Vec<Combined> {
        // Merging a body that is not text would discard it.
        let Value::Text(text) = &mut entry.body else {
            return vec![Combined { entry: entry.take_owned(), receipt: receipt.clone() }];
        };
        let text = std::mem::take(text).into_owned();

        let key = line_key(entry, framing);
        let part = LinePart {
            head_bytes: entry.memory_size(),
            head: entry.take_owned(),
            text,
            is_partial: framing.is_partial,
            receipts: vec![receipt.clone()],
        };
        lines.push(key, part, &self.rules).into_iter().map(combine).collect()
    }

    /// Returns the incomplete lines that `scope` releases.
    pub fn release(&self, lines: &mut PartialLines, scope: ReleaseScope) -> Vec<Combined> {
        lines.release(scope, &self.rules).into_iter().map(combine).collect()
    }
}

impl Framing {
    /// Returns whether the entry is a line by itself, and so needs no buffering.
    pub fn is_whole_line(self, entry: &Entry<'_>, lines: &PartialLines) -> bool {
        !self.is_partial && (lines.is_empty() || lines.held_len(&line_key(entry, self)).is_none())
    }
}

/// Entries without a path count as one log.
fn line_key(entry: &Entry<'_>, framing: Framing) -> (String, Stream) {
    let path = entry.file.as_deref().or_else(|| entry.attribute("log.file.path").and_then(Value::as_text));
    (path.unwrap_or_default().to_owned(), framing.stream)
}

fn combine(line: JoinedLine<Entry<'static>>) -> Combined {
    let entry = Entry { body: line.text.into(), ..line.head };
    Combined { entry, receipt: Receipt::combine(line.receipts) }
}

/// Parses a record of Docker's json-file driver. Only the last part of a line ends with a newline.
fn parse_docker(line: &str) -> Result<(Value<'_>, Framing), String> {
    let record = json_object(line, JsonNumbers::Doubles)?;

    let is_stderr = child(&record, "stream").and_then(Value::as_text) == Some(Stream::Stderr.name());
    let stream = if is_stderr { Stream::Stderr } else { Stream::Stdout };
    let is_partial = child(&record, "log").and_then(Value::as_text).is_some_and(|log| !log.ends_with('\n'));

    Ok((record, Framing { stream, is_partial }))
}

fn parse_cri(line: &str) -> Option<(Value<'_>, Framing)> {
    let line = CriLine::parse(line)?;

    let fields =
        [("time", line.time), ("stream", line.stream.name()), ("logtag", line.flag()), ("log", line.text)];
    let pairs = fields.into_iter().map(|(key, value)| (key.into(), value.into())).collect();

    Some((Value::Map(pairs), Framing { stream: line.stream, is_partial: line.is_partial }))
}

/// The most recent path of a log file. Entries arrive file by file, so each path is parsed once per read.
#[derive(Default)]
pub(crate) struct PodPath {
    path: String,
    /// The locations of [`POD_ATTRIBUTES`] in `path`, if it is valid.
    ranges: Option<[Range<usize>; 5]>,
}

impl PodPath {
    /// Sets the resource attributes that are encoded in the path of the entry's file.
    fn add_metadata(&mut self, entry: &mut Entry<'_>) -> Result<(), &'static str> {
        let Some(Value::Text(path)) = entry.attribute("log.file.path") else {
            return Err("the attribute log.file.path is missing; set include_file_path = true, or \
                        add_metadata_from_filepath = false");
        };
        let path = path.clone();
        if self.path != path {
            *self = Self { ranges: pod_metadata(&path), path: path.to_string() };
        }
        let ranges = self.ranges.as_ref().ok_or(
            "the path does not end in NAMESPACE_POD_UID/CONTAINER/RESTARTS.log; read from /var/log/pods, or \
             set add_metadata_from_filepath = false",
        )?;

        let pairs = POD_ATTRIBUTES.iter().zip(ranges).map(|(&key, range)| match &path {
            &Cow::Borrowed(path) => (Cow::from(key), Value::from(&path[range.clone()])),
            Cow::Owned(path) => (Cow::from(key), Value::from(path[range.clone()].to_owned())),
        });
        merge(&mut entry.resource, pairs);
        Ok(())
    }
}

/// Returns the locations of [`POD_ATTRIBUTES`] in the path of a log file.
fn pod_metadata(path: &str) -> Option<[Range<usize>; 5]> {
    let mut names = path.rsplit(['/', '\\']);
    let (file, container, pod_directory) = (names.next()?, names.next()?, names.next()?);
    // A rotated file has a suffix such as `.20260101-120000`.
    let (restarts, suffix) = file.split_once(".log")?;
    let (namespace, rest) = pod_directory.split_once('_')?;
    let (pod, uid) = rest.split_once('_')?;
    let is_valid = restarts.parse::<u64>().is_ok()
        && suffix.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'.' | b'-'))
        && uid.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f' | b'-'))
        && !container.contains(['.', '_'])
        && ![namespace, pod, uid, container].contains(&"");

    let range = |part: &str| {
        let start = part.as_ptr().addr() - path.as_ptr().addr();
        start..start + part.len()
    };
    is_valid.then(|| [container, restarts, namespace, pod, uid].map(range))
}
