//! Turns the lines of files into log records: headers, multiline records, file attributes and operators.

use std::collections::HashMap;
use std::fs;
use std::io::Read as _;
use std::path::Path;
use std::time::{Duration, Instant};

use model::Receipt;
use model::logs::Lines;
use operators::{
    Encoding, Entry, Operators, Pipeline, RecordReservation, Records, Splitter, Templates, Value,
};
use ottl::parsing::Pattern;

use super::arguments::Arguments;
use crate::file_metadata;

/// The labels with which the `tail` crate identifies the origin of lines.
pub(super) const PATH_LABEL: &str = "path";
pub(super) const OFFSET_LABEL: &str = "offset";

/// The upper limit of `max_log_size`.
const MAX_RECORD_BYTES: usize = 16 << 20;
/// How much of a file is searched for the header when reading resumes after it.
const MAX_HEADER_BYTES: u64 = 64 << 10;
/// Replaces a `force_flush_period` of 0, because a buffered record keeps a deleted file open.
const MAX_WAIT: Duration = Duration::from_secs(3600);
/// The length of the longest byte-order mark, after which the first line starts.
const MAX_BOM_BYTES: u64 = 4;

/// The compiled arguments.
pub(super) struct Format {
    pub encoding: Encoding,
    splitter: Splitter,
    attributes: Templates,
    resource: Templates,
    header: Option<(Pattern, Operators)>,
    max_bytes: usize,
}

impl Format {
    pub fn new(arguments: &Arguments) -> Result<Self, String> {
        let header = match &arguments.header {
            Some(header) if header.metadata_operators.is_empty() => {
                return Err("header: metadata_operators must contain at least one operator".to_owned());
            }
            Some(header) => {
                let pattern =
                    Pattern::new(&header.pattern, false).map_err(|error| format!("header: {error}"))?;
                Some((pattern, header.metadata_operators.clone()))
            }
            None => None,
        };
        let max_bytes = usize::try_from(arguments.max_log_size.0).unwrap_or(MAX_RECORD_BYTES);
        Ok(Self {
            encoding: Encoding::for_name(&arguments.encoding)?,
            splitter: Splitter::new(arguments.multiline.as_ref())?,
            attributes: Templates::new(&arguments.attributes)
                .map_err(|error| format!("attributes: {error}"))?,
            resource: Templates::new(&arguments.resource).map_err(|error| format!("resource: {error}"))?,
            header,
            max_bytes: if max_bytes == 0 { MAX_RECORD_BYTES } else { max_bytes.min(MAX_RECORD_BYTES) },
        })
    }
}

/// The state of one path.
struct Source {
    /// The attributes from the file's metadata and header.
    attributes: Vec<(String, Value)>,
    /// The offset of the last read.
    offset: u64,
    is_in_header: bool,
    record_number: i64,
    /// The incomplete multiline record.
    pending: String,
    /// The receipts of the reads that `pending` came from. They keep the file's position before it.
    receipts: Vec<Receipt>,
    reservation: RecordReservation,
    read_at: Instant,
}

/// Converts lines to records, and buffers those that are incomplete.
pub(super) struct Converter {
    sources: HashMap<String, Source>,
    emitter: Emitter,
}

struct Emitter {
    arguments: Arguments,
    format: Format,
    pipeline: Pipeline,
    has_logged_error: bool,
}

impl Converter {
    pub fn new(arguments: &Arguments, format: Format) -> Self {
        let pipeline = Pipeline::new(&arguments.operators);
        let emitter = Emitter { arguments: arguments.clone(), format, pipeline, has_logged_error: false };
        Self { sources: HashMap::new(), emitter }
    }

    /// Converts a batch, in which each stream is one read of a file.
    pub fn convert(&mut self, lines: &Lines<'_>, out: &mut Records) {
        for read in lines.entries.chunk_by(|a, b| a.stream == b.stream) {
            let Some(labels) = lines.streams.get(read[0].stream as usize) else { continue };
            let path = labels.get(PATH_LABEL).unwrap_or_default();
            let offset: u64 = labels.get(OFFSET_LABEL).and_then(|offset| offset.parse().ok()).unwrap_or(0);
            // A smaller offset means that the file was rotated, or that lost lines are read again.
            if self.sources.get(path).is_some_and(|source| offset <= source.offset) {
                self.remove(path, out);
            }
            let emitter = &mut self.emitter;
            let source = self.sources.entry(path.to_owned()).or_insert_with(|| emitter.open(path, offset));
            (source.offset, source.read_at) = (offset, Instant::now());
            let (receipt, now) = (lines.receipt.for_stream(read[0].stream), otlp::now());
            let buffered = source.pending.len();
            for entry in read {
                source.is_in_header = source.is_in_header && emitter.read_header(entry.line, source);
                if source.is_in_header {
                    continue;
                }
                if emitter.arguments.multiline.is_some() {
                    source.pending.extend([entry.line, "\n"]);
                } else {
                    emitter.emit(entry.line, source, now, receipt, out);
                }
            }
            let added = source.pending.len() - buffered;
            if added > 0 {
                source.receipts.push(receipt.clone());
                emitter.split(source, added, out);
            }
        }
    }

    /// Releases the records that have waited for their `force_flush_period`.
    pub fn flush_expired(&mut self, out: &mut Records) {
        let period = self.emitter.arguments.force_flush_period;
        let period = if period.is_zero() { MAX_WAIT } else { period };
        if self.emitter.arguments.multiline.is_some() {
            for source in self.sources.values_mut().filter(|source| source.read_at.elapsed() >= period) {
                self.emitter.split(source, 0, out);
            }
        }
        self.emitter.pipeline.flush_expired(out);
    }

    /// Releases all buffered records.
    pub fn flush(&mut self, out: &mut Records) {
        for source in self.sources.values_mut() {
            self.emitter.split(source, 0, out);
        }
        self.emitter.pipeline.flush(out);
    }

    /// Releases the incomplete record of a path, and discards its state.
    pub fn remove(&mut self, path: &str, out: &mut Records) {
        if let Some(mut source) = self.sources.remove(path) {
            self.emitter.split(&mut source, 0, out);
        }
    }
}

impl Emitter {
    fn open(&self, path: &str, offset: u64) -> Source {
        let mut source = Source {
            attributes: file_attributes(path, &self.arguments),
            offset,
            is_in_header: offset <= MAX_BOM_BYTES,
            record_number: 0,
            pending: String::new(),
            receipts: Vec::new(),
            reservation: RecordReservation::default(),
            read_at: Instant::now(),
        };
        if !source.is_in_header && self.format.header.is_some() {
            let mut head = Vec::new();
            let read = |file: fs::File| file.take(offset.min(MAX_HEADER_BYTES)).read_to_end(&mut head);
            if let Err(error) = fs::File::open(path).and_then(read) {
                tracing::warn!(path, %error, "failed to read the header of a log file");
            }
            let head = self.format.encoding.decode(&head);
            source.is_in_header =
                head.trim_start_matches('\u{feff}').lines().all(|line| self.read_header(line, &mut source));
        }
        source
    }

    /// Returns whether a line is a header line, and if so stores its attributes.
    fn read_header(&self, line: &str, source: &mut Source) -> bool {
        let Some((pattern, operators)) = &self.format.header else { return false };
        if !pattern.regex.is_match(line) {
            return false;
        }
        for entry in Pipeline::new(operators).evaluate(Entry::new(line.to_owned().into(), 0)) {
            let Value::Map(pairs) = entry.attributes else { continue };
            for (key, value) in pairs {
                source.attributes.retain(|(other, _)| *other != key);
                source.attributes.push((key.into_owned(), value));
            }
        }
        true
    }

    /// Emits the complete multiline records. `added` is the number of pending bytes that the last read
    /// added. If it is 0, the incomplete record is emitted too.
    fn split(&mut self, source: &mut Source, added: usize, out: &mut Records) {
        if source.pending.is_empty() {
            return;
        }
        let text = std::mem::take(&mut source.pending);
        let (receipt, now) = (Receipt::combine(source.receipts.iter().cloned()), otlp::now());
        let mut rest = text.as_str();
        let mut is_end = added == 0;
        loop {
            while let Some((record, length)) = self.format.splitter.split(rest, is_end) {
                self.emit(record, source, now, &receipt, out);
                rest = &rest[length..];
            }
            let is_reserved = source.reservation.resize(rest.len());
            if is_end || (is_reserved && rest.len() <= self.format.max_bytes) {
                break;
            }
            is_end = true;
        }
        out.hold(receipt);
        let count = source.receipts.len();
        let released = match rest.len() {
            0 => count,
            length if length <= added => count.saturating_sub(1),
            _ => 0,
        };
        source.receipts.drain(..released).for_each(Receipt::acknowledge);
        rest.clone_into(&mut source.pending);
    }

    /// Passes a record to the operators, in parts of at most `max_log_size`.
    fn emit(
        &mut self,
        mut record: &str,
        source: &mut Source,
        now: u64,
        receipt: &Receipt,
        out: &mut Records,
    ) {
        loop {
            let (part, rest) = record.split_at(record.ceil_char_boundary(self.format.max_bytes));
            source.record_number += 1;
            let body = self.arguments.trim.apply(part);
            if !body.is_empty() {
                let entry = self.entry(body, source, now);
                self.pipeline.process(entry, receipt, out);
            }
            if rest.is_empty() {
                return;
            }
            record = rest;
        }
    }

    fn entry(&mut self, body: &str, source: &Source, now: u64) -> Entry {
        let mut entry = Entry::new(body.to_owned().into(), now);
        let attributes = self.format.attributes.set_attributes(&mut entry);
        if let Err(error) = attributes.and(self.format.resource.set_resource(&mut entry))
            && !std::mem::replace(&mut self.has_logged_error, true)
        {
            tracing::warn!(%error, "failed to evaluate attributes or resource; the value is omitted");
        }
        for (key, value) in &source.attributes {
            entry.set_attribute(key.clone(), value.clone());
        }
        if self.arguments.include_file_record_number {
            entry.set_attribute("log.file.record_number", Value::Int(source.record_number));
        }
        entry
    }
}

/// Returns the attributes that the `include_file_*` arguments select.
fn file_attributes(path: &str, arguments: &Arguments) -> Vec<(String, Value)> {
    let text = |path: &Path| path.to_str().map(str::to_owned);
    let name = |path: &Path| text(Path::new(path.file_name()?));
    let resolved = || fs::canonicalize(path).ok();
    let metadata = || fs::metadata(path).ok();
    let mut attributes = Vec::new();
    let mut add = |is_included: bool, key: &str, value: &dyn Fn() -> Option<String>| {
        if is_included && let Some(value) = value() {
            attributes.push((key.to_owned(), Value::from(value)));
        }
    };
    add(arguments.include_file_name, "log.file.name", &|| name(Path::new(path)));
    add(arguments.include_file_path, "log.file.path", &|| Some(path.to_owned()));
    add(arguments.include_file_name_resolved, "log.file.name_resolved", &|| name(resolved()?.as_path()));
    add(arguments.include_file_path_resolved, "log.file.path_resolved", &|| text(resolved()?.as_path()));
    add(arguments.include_file_owner_name, "log.file.owner.name", &|| file_metadata::owner(&metadata()?));
    add(arguments.include_file_owner_group_name, "log.file.owner.group.name", &|| {
        file_metadata::group(&metadata()?)
    });
    add(arguments.include_file_permissions, "log.file.permissions", &|| {
        Some(format!("{:03o}", file_metadata::mode(&metadata()?)))
    });
    attributes
}
