//! The `container` operator, which parses the log formats of Docker, CRI-O and containerd.

use jiff::Timestamp;
use model::Receipt;
use reassembly::{CriLine, JoinedLine, KeptHead, LineJoiner, LinePart, LineRules, ReleaseScope, Stream};

use crate::entry::{Entry, Value, child, expect_text, text_value};
use crate::parsers::{ParserSettings, json_object};
use crate::recombine::{Combined, DEFAULT_FLUSH_PERIOD, DEFAULT_MAX_SOURCES, max_bytes};
use crate::record_fields::unix_nanos;
use crate::settings::Settings;

/// The default of `max_log_size`.
const DEFAULT_MAX_BYTES: usize = 1 << 20;

/// The incomplete lines, by the path of their log.
pub(crate) type PartialLines = LineJoiner<String, Entry>;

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
    pub fn parse(&self, entry: &mut Entry) -> Result<Framing, String> {
        let line = self.common.input(entry)?;
        let (parsed, framing) = if self.is_docker.unwrap_or_else(|| line.starts_with('{')) {
            parse_docker(line)?
        } else {
            parse_cri(line).ok_or("the line is not in the log format of a container runtime")?
        };
        self.common.store(entry, parsed)?;

        let time = expect_text(entry.attribute("time").ok_or("the line has no time")?)?;
        let time: Timestamp = time.parse().map_err(|_| "the time is not in RFC 3339 format")?;
        entry.time = unix_nanos(time.as_nanosecond())?;
        entry.remove_attribute("time");

        entry.body = entry.remove_attribute("log").ok_or("the line has no `log` field")?;
        let stream = entry.remove_attribute("stream").ok_or("the line has no `stream` field")?;
        entry.set_attribute("log.iostream", stream);

        if self.adds_metadata {
            let path = entry.attribute("log.file.path").and_then(Value::as_text).ok_or(
                "the attribute log.file.path is missing; set include_file_path = true, or \
                 add_metadata_from_filepath = false",
            )?;
            let metadata = pod_metadata(path).ok_or(
                "the path does not end in NAMESPACE_POD_UID/CONTAINER/RESTARTS.log; read from /var/log/pods, \
                 or set add_metadata_from_filepath = false",
            )?;
            for (key, value) in metadata {
                entry.set_resource(key, value);
            }
        }
        Ok(framing)
    }

    /// Adds a parsed entry to the line of its stream, and returns the lines that are complete or at a limit.
    pub fn join(
        &self,
        lines: &mut PartialLines,
        mut entry: Entry,
        framing: Framing,
        receipt: &Receipt,
    ) -> Vec<Combined> {
        // Merging a body that is not text would discard it.
        let Value::Text(text) = &mut entry.body else {
            return vec![Combined { entry, receipt: receipt.clone() }];
        };
        let text = std::mem::take(text).into_owned();

        let key = line_key(&entry, framing);
        let part = LinePart {
            head_bytes: entry.memory_size(),
            head: entry,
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
    pub fn is_whole_line(self, entry: &Entry, lines: &PartialLines) -> bool {
        !self.is_partial && (lines.is_empty() || lines.held_len(&line_key(entry, self)).is_none())
    }
}

/// Entries without a path count as one log.
fn line_key(entry: &Entry, framing: Framing) -> (String, Stream) {
    let path = entry.file.as_deref().or_else(|| entry.attribute("log.file.path").and_then(Value::as_text));
    (path.unwrap_or_default().to_owned(), framing.stream)
}

fn combine(line: JoinedLine<Entry>) -> Combined {
    let entry = Entry { body: line.text.into(), ..line.head };
    Combined { entry, receipt: Receipt::combine(line.receipts) }
}

/// Parses a record of Docker's json-file driver. Only the last part of a line ends with a newline.
fn parse_docker(line: &str) -> Result<(Value, Framing), String> {
    let record = json_object(line, ottl::parsing::JsonNumbers::Doubles)?;

    let is_stderr = child(&record, "stream").and_then(Value::as_text) == Some(Stream::Stderr.name());
    let stream = if is_stderr { Stream::Stderr } else { Stream::Stdout };
    let is_partial = child(&record, "log").and_then(Value::as_text).is_some_and(|log| !log.ends_with('\n'));

    Ok((record, Framing { stream, is_partial }))
}

fn parse_cri(line: &str) -> Option<(Value, Framing)> {
    let line = CriLine::parse(line)?;

    let fields =
        [("time", line.time), ("stream", line.stream.name()), ("logtag", line.flag()), ("log", line.text)];
    let pairs = fields.into_iter().map(|(key, value)| (key.into(), text_value(value))).collect();

    Some((Value::Map(pairs), Framing { stream: line.stream, is_partial: line.is_partial }))
}

/// Returns the resource attributes that the kubelet encodes in the path of a log file.
fn pod_metadata(path: &str) -> Option<[(&'static str, Value); 5]> {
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
    let metadata = [
        ("k8s.container.name", container),
        ("k8s.container.restart_count", restarts),
        ("k8s.namespace.name", namespace),
        ("k8s.pod.name", pod),
        ("k8s.pod.uid", uid),
    ];
    is_valid.then(|| metadata.map(|(key, value)| (key, text_value(value))))
}
