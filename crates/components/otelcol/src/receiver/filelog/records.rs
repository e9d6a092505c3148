//! Turns the lines of files into log records: headers, multiline records, file attributes and operators.

use std::fs;
use std::io::Read as _;
use std::path::Path;
use std::time::Duration;

use hashbrown::HashMap;
use model::Receipt;
use model::logs::Lines;
use operators::{Encoding, Entry, InputEnd, Operators, Pipeline, Records, Splitter, Templates, Trim, Value};
use ottl::parsing::Pattern;
use reassembly::{CriLine, HeldRecord, ReleaseScope};

use super::arguments::Arguments;
use crate::file_metadata;
use crate::receiver::invalid_input::{InvalidCounter, InvalidReason};

/// The labels with which the `tail` crate identifies the origin of lines.
pub(super) const PATH_LABEL: &str = "path";
pub(super) const OFFSET_LABEL: &str = "offset";

/// The upper limit of `max_log_size`.
const MAX_RECORD_BYTES: usize = 16 << 20;
/// A line may use the memory limit divided by this, because its conversion makes several copies of it.
const LINE_MEMORY_DIVISOR: usize = 16;
/// How much of a file is searched for the header when reading resumes after it.
const MAX_HEADER_BYTES: u64 = 64 << 10;
/// Replaces a `force_flush_period` of 0, because a buffered record keeps a deleted file open.
const MAX_WAIT: Duration = Duration::from_secs(3600);
/// The length of the longest byte-order mark, after which the first line starts.
const MAX_BOM_BYTES: u64 = 4;
/// The space for the times and the attributes of a record. Too little only makes the buffer grow.
const TYPICAL_RECORD_OVERHEAD_BYTES: usize = 256;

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
                let pattern = Pattern::new(&header.pattern).map_err(|error| format!("header: {error}"))?;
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

    /// Returns the size of the longest line that is read as a whole.
    pub fn max_line_bytes(&self) -> usize {
        self.max_bytes.min(memory::budget().share(LINE_MEMORY_DIVISOR)).max(tail::DEFAULT_MAX_LINE_BYTES)
    }
}

/// The state of one path.
struct Source {
    path: Box<str>,
    /// The attributes from the file's metadata and header.
    attributes: Vec<(String, Value<'static>)>,
    /// The offset of the last read.
    offset: u64,
    is_in_header: bool,
    record_number: i64,
    /// The incomplete multiline record.
    pending: HeldRecord<()>,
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
    joins_container_lines: bool,
    invalid: InvalidCounter,
    has_logged_error: bool,
}

impl Converter {
    pub fn new(arguments: &Arguments, format: Format, invalid: InvalidCounter) -> Self {
        let emitter = Emitter {
            arguments: arguments.clone(),
            format,
            pipeline: Pipeline::new(&arguments.operators),
            joins_container_lines: arguments.operators.joins_container_lines(),
            invalid,
            has_logged_error: false,
        };
        Self { sources: HashMap::new(), emitter }
    }

    /// Converts a batch, in which each stream is one read of a file.
    pub fn convert(&mut self, lines: &Lines<'_>, out: &mut Records) {
        let line_bytes: usize = lines.entries.iter().map(|entry| entry.line.len()).sum();
        out.reserve(line_bytes + lines.entries.len() * TYPICAL_RECORD_OVERHEAD_BYTES);

        for read in lines.entries.chunk_by(|a, b| a.stream == b.stream) {
            let Some(labels) = lines.streams.get(read[0].stream as usize) else { continue };
            let path = labels.get(PATH_LABEL).unwrap_or_default();
            let offset: u64 = labels.get(OFFSET_LABEL).and_then(|offset| offset.parse().ok()).unwrap_or(0);
            // A smaller offset means that the file was rotated, or that lost lines are read again.
            if self.sources.get(path).is_some_and(|source| offset <= source.offset) {
                self.remove(path, out);
            }

            let emitter = &mut self.emitter;
            let source = self.sources.entry_ref(path).or_insert_with(|| emitter.open(path, offset));
            source.offset = offset;

            let receipt = lines.receipt.for_stream(read[0].stream);
            let now = otlp::now();
            let mut multiline_text = String::new();
            for entry in read {
                source.is_in_header = source.is_in_header && emitter.read_header(entry.line, source);
                if source.is_in_header {
                    continue;
                }
                if emitter.arguments.multiline.is_some() {
                    multiline_text.extend([entry.line, "\n"]);
                } else {
                    emitter.emit(entry.line, source, now, receipt, out);
                }
            }

            if !multiline_text.is_empty() {
                emitter.add_multiline(&multiline_text, receipt, source, out);
            }
        }
    }

    /// Releases the incomplete records that `scope` selects.
    pub fn release(&mut self, scope: ReleaseScope, out: &mut Records) {
        let period = self.emitter.arguments.force_flush_period;
        let period = if period.is_zero() { MAX_WAIT } else { period };

        if self.emitter.arguments.multiline.is_some() {
            for source in self.sources.values_mut() {
                if source.pending.is_due(scope, period) {
                    self.emitter.flush_multiline(source, out);
                }
            }
        }
        self.emitter.pipeline.release(scope, out);
    }

    /// Releases all buffered records.
    pub fn flush(&mut self, out: &mut Records) {
        self.release(ReleaseScope::All, out);
        self.emitter.pipeline.flush(out);
    }

    /// Releases the incomplete record of a path, and discards its state.
    pub fn remove(&mut self, path: &str, out: &mut Records) {
        if let Some(mut source) = self.sources.remove(path) {
            self.emitter.flush_multiline(&mut source, out);
        }
    }
}

impl Emitter {
    fn open(&self, path: &str, offset: u64) -> Source {
        let mut source = Source {
            path: path.into(),
            attributes: file_attributes(path, &self.arguments),
            offset,
            is_in_header: offset <= MAX_BOM_BYTES,
            record_number: 0,
            pending: HeldRecord::new(()),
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
        let line = line.strip_suffix('\r').unwrap_or(line);
        if !pattern.regex.is_match(line) {
            return false;
        }
        for entry in Pipeline::new(operators).evaluate(Entry::new(line.into(), 0)) {
            let Value::Map(pairs) = entry.attributes else { continue };
            for (key, value) in pairs {
                source.attributes.retain(|(other, _)| *other != key);
                source.attributes.push((key.into_owned(), value));
            }
        }
        true
    }

    /// Adds the lines of one read, emits the records that are complete, and holds the rest.
    fn add_multiline(&mut self, lines: &str, receipt: &Receipt, source: &mut Source, out: &mut Records) {
        source.pending.append("", lines, [receipt.clone()]);
        let (text, mut receipts) = source.pending.take();

        let combined = Receipt::combine(receipts.iter().cloned());
        let rest = self.emit_records(&text, InputEnd::Pending, source, &combined, out);
        out.hold(combined);

        // The position may advance past the reads that the rest does not come from.
        let finished_reads = match rest.len() {
            0 => receipts.len(),
            length if length <= lines.len() => receipts.len() - 1,
            _ => 0,
        };
        receipts.drain(..finished_reads).for_each(Receipt::acknowledge);
        if rest.is_empty() {
            return;
        }

        source.pending.append("", rest, receipts);
        source.pending.restart_timeout();
        if rest.len() > self.format.max_bytes {
            self.flush_multiline(source, out);
        } else if !source.pending.reserve(0) {
            self.invalid.add(InvalidReason::Memory, 1);
            self.flush_multiline(source, out);
        }
    }

    /// Emits the incomplete multiline record.
    fn flush_multiline(&mut self, source: &mut Source, out: &mut Records) {
        if source.pending.parts() == 0 {
            return;
        }

        let (text, receipts) = source.pending.take();
        let combined = Receipt::combine(receipts);
        self.emit_records(&text, InputEnd::Reached, source, &combined, out);
        out.hold(combined);
    }

    /// Emits the records in `text`, and returns the incomplete rest. At the end of the input, there is none.
    fn emit_records<'a>(
        &mut self,
        mut text: &'a str,
        input_end: InputEnd,
        source: &mut Source,
        receipt: &Receipt,
        out: &mut Records,
    ) -> &'a str {
        let now = otlp::now();
        while let Some((record, length)) = self.format.splitter.split(text, input_end) {
            self.emit(record, source, now, receipt, out);
            text = &text[length..];
        }
        text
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
            let body = self.trim(part);
            if !body.is_empty() {
                let entry = self.entry(body, source, now);
                self.pipeline.process(entry, receipt, out);
            }
            if rest.is_empty() {
                return;
            }

            self.invalid.add(InvalidReason::TooLarge, 1);
            record = rest;
        }
    }

    fn trim<'a>(&self, record: &'a str) -> &'a str {
        // The end of a partial line is the middle of the line that the container has written.
        let is_partial =
            self.joins_container_lines && CriLine::parse(record).is_some_and(|line| line.is_partial);
        if is_partial && self.arguments.multiline.is_none() {
            return Trim { preserve_trailing_whitespaces: true, ..self.arguments.trim }.apply(record);
        }

        self.arguments.trim.apply(record)
    }

    fn entry<'a>(&mut self, body: &'a str, source: &'a Source, now: u64) -> Entry<'a> {
        let mut entry = Entry::new(body.into(), now);
        entry.file = Some((*source.path).into());

        let attributes = self.format.attributes.set_attributes(&mut entry);
        if let Err(error) = attributes.and(self.format.resource.set_resource(&mut entry))
            && !std::mem::replace(&mut self.has_logged_error, true)
        {
            tracing::warn!(%error, "failed to evaluate attributes or resource; the value is omitted");
        }
        for (key, value) in &source.attributes {
            entry.set_attribute(key.as_str(), value.to_borrowed());
        }
        if self.arguments.include_file_record_number {
            entry.set_attribute("log.file.record_number", Value::Int(source.record_number));
        }
        entry
    }
}

/// Returns the attributes that the `include_file_*` arguments select.
fn file_attributes(path: &str, arguments: &Arguments) -> Vec<(String, Value<'static>)> {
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
