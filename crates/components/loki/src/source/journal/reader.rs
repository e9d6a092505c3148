//! Reads existing journal entries, then polls for new ones.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use component::RelabelRules;
use model::Labels;
use parking_lot::Mutex;
use prometheus::IntCounterVec;
use tokio::sync::mpsc::Sender;

use super::format::{EntryId, Fields, JournalFile, Record};
use super::position::JournalPosition;
use super::scan::{Scan, Scanner, describe_problem};
use super::{Arguments, Journal};
use crate::labels::apply_relabel_rules;
use crate::source::remote::{Batch, Cursor, Line};

/// journald's volatile and persistent directories.
const DIRS: [&str; 2] = ["/run/log/journal", "/var/log/journal"];
/// A batch is forwarded when it reaches this many lines or bytes.
const BATCH_LINES: usize = 1000;
const BATCH_BYTES: usize = 256 << 10;
/// How often the files are checked for new entries.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The entry filter: the accepted values of each field.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Matches(BTreeMap<String, Vec<Vec<u8>>>);

impl Matches {
    pub fn new(text: &str) -> Result<Self, String> {
        let mut matches = Self::default();
        for term in text.split_whitespace() {
            let is_name = |name: &str| {
                !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
            };
            let (field, value) =
                term.split_once('=').filter(|(field, _)| is_name(field)).ok_or_else(|| {
                    format!(
                        "matches: invalid filter {term:?}; expected FIELD=value, such as \
                         _SYSTEMD_UNIT=ssh.service"
                    )
                })?;
            matches.0.entry(field.to_owned()).or_default().push(value.into());
        }
        Ok(matches)
    }

    fn accepts(&self, entry: &Fields) -> bool {
        let has = |field: &str, accepted_values: &[Vec<u8>]| {
            entry.iter().any(|(name, value)| {
                name == field && accepted_values.iter().any(|candidate| candidate == value)
            })
        };
        self.0.iter().all(|(field, values)| has(field, values))
    }
}

/// The settings for reading a journal.
pub(super) struct Reader {
    pub dirs: Vec<PathBuf>,
    matches: Matches,
    max_age: Duration,
    as_json: bool,
    labels: Labels,
    rules: Option<RelabelRules>,
    errors: IntCounterVec,
    skipped_files: Arc<Mutex<Vec<String>>>,
}

impl Reader {
    pub fn new(arguments: &Arguments, journal: &Journal) -> Result<Self, String> {
        let labels = arguments.labels.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        // An empty `job` counts as unset, because lines without any label are dropped.
        let job = arguments.labels.get("job").filter(|job| !job.is_empty()).unwrap_or(&journal.id);
        let dirs = match arguments.path.as_str() {
            "" => DIRS.map(PathBuf::from).into(),
            path => vec![PathBuf::from(path)],
        };
        Ok(Self {
            dirs,
            matches: Matches::new(&arguments.matches)?,
            max_age: arguments.max_age,
            as_json: arguments.format_as_json,
            labels: labels.chain([("job", job.as_str())]).collect(),
            rules: arguments.relabel_rules.clone(),
            errors: journal.errors.clone(),
            skipped_files: journal.skipped_files.clone(),
        })
    }

    /// The labels that every line gets.
    pub fn labels(&self) -> &Labels {
        &self.labels
    }

    /// Reads until the receiver is closed.
    pub fn read(&self, from: &Cursor, batches: &Sender<Result<Batch, String>>) -> Result<(), String> {
        self.skipped_files.lock().clear();
        let max_age = u64::try_from(self.max_age.as_micros()).unwrap_or(u64::MAX);
        let mut pending = PendingBatch {
            reader: self,
            batch: Batch::default(),
            bytes: 0,
            batches,
            position: JournalPosition::new(from, max_age, now()),
            has_advanced: false,
            previous: None,
            volatile: None,
        };
        let mut scanner = Scanner::default();
        while !batches.is_closed() {
            let scan = scanner.scan(&self.dirs, &mut pending.position, now())?;
            if !self.merge(scan, &mut pending) || !pending.send() {
                break;
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }

    /// Reads the unread entries of all files, the earliest first. Returns false if the receiver is gone.
    fn merge(&self, Scan { unread, mut problems }: Scan, pending: &mut PendingBatch<'_>) -> bool {
        let mut sources = Vec::new();
        for (path, file) in unread {
            let index = pending.position.get(&file.header).unwrap_or_default();
            let is_volatile = matches!(&self.dirs[..], [volatile, _] if path.starts_with(volatile));
            let mut source = FileCursor { path, file, index, is_volatile };
            let record = source.next(pending, &mut problems);
            sources.extend(record.map(|record| (record, source)));
        }
        self.skipped_files.lock().clone_from(&problems);
        // Entries of different boots have no total order, so this cannot be a heap.
        while let Some(earliest) = (0..sources.len())
            .reduce(|a, b| if sources[b].0.entry_id.is_before(&sources[a].0.entry_id) { b } else { a })
        {
            let (record, source) = &mut sources[earliest];
            source.advance(pending);
            if !pending.is_duplicate(&record.entry_id, source.is_volatile)
                && !pending.add(&record.entry_id, &source.file.fields(record))
            {
                return false;
            }
            match source.next(pending, &mut problems) {
                Some(next) => *record = next,
                None => drop(sources.remove(earliest)),
            }
        }
        *self.skipped_files.lock() = problems;
        true
    }

    /// Converts an entry to a line with labels, or returns the reason for dropping it.
    fn line(&self, entry: &Fields) -> Result<(String, Labels), &'static str> {
        let mut labels = self.labels.to_builder();
        if self.rules.is_some() {
            for (name, value) in entry.iter() {
                let value = String::from_utf8_lossy(value);
                if name == "PRIORITY" {
                    labels.set("__journal_priority_keyword", priority_keyword(&value));
                }
                labels.set(&format!("__journal_{}", name.to_ascii_lowercase()), &value);
            }
        }
        let text = if self.as_json {
            let fields = entry.iter().map(|(name, value)| (name, String::from_utf8_lossy(value)));
            serde_json::to_string(&fields.collect::<BTreeMap<_, _>>()).unwrap_or_default()
        } else {
            String::from_utf8_lossy(entry.get("MESSAGE").unwrap_or_default()).into_owned()
        };
        if text.is_empty() {
            return Err("no_message");
        }
        let labels = apply_relabel_rules(labels, self.rules.as_ref()).map(|labels| labels.build());
        labels.filter(|labels| !labels.is_empty()).map(|labels| (text, labels)).ok_or("empty_labels")
    }
}

/// A file with unread entries.
struct FileCursor {
    path: PathBuf,
    file: JournalFile,
    /// The index of the next entry.
    index: u64,
    /// Whether it is in the directory that does not survive a reboot.
    is_volatile: bool,
}

impl FileCursor {
    /// The next readable entry. Corrupt entries before it are counted and skipped.
    fn next(&mut self, pending: &mut PendingBatch<'_>, problems: &mut Vec<String>) -> Option<Record> {
        loop {
            let offset = self.file.offset(self.index);
            let offset =
                offset.inspect_err(|error| problems.extend(describe_problem(&self.path, error))).ok()??;
            match self.file.record(offset) {
                Ok(record) => return Some(record),
                // Entries are appended, so all later ones are missing too. The next poll retries.
                Err(error) if self.file.is_missing(offset, &error) => return None,
                Err(_) => pending.reader.errors.with_label_values(&["unreadable"]).inc(),
            }
            self.advance(pending);
        }
    }

    fn advance(&mut self, pending: &mut PendingBatch<'_>) {
        self.index += 1;
        pending.position.set(&self.file.header, self.index);
        pending.has_advanced = true;
    }
}

/// The batch being built.
struct PendingBatch<'a> {
    reader: &'a Reader,
    batch: Batch,
    bytes: usize,
    batches: &'a Sender<Result<Batch, String>>,
    position: JournalPosition,
    /// The position has changed since the last batch.
    has_advanced: bool,
    previous: Option<EntryId>,
    /// The boot and the monotonic times of the entries that were read from volatile files.
    volatile: Option<([u8; 16], RangeInclusive<u64>)>,
}

impl PendingBatch<'_> {
    /// Whether an entry has been read from another file. journald copies the volatile files to the
    /// persistent directory when that becomes available.
    fn is_duplicate(&mut self, entry_id: &EntryId, is_volatile: bool) -> bool {
        let volatile_range = self.volatile.as_ref().filter(|(boot_id, _)| *boot_id == entry_id.boot_id);
        if is_volatile {
            let first = volatile_range.map_or(entry_id.monotonic, |(_, times)| *times.start());
            self.volatile = Some((entry_id.boot_id, first..=entry_id.monotonic));
        } else if volatile_range.is_some_and(|(_, times)| times.contains(&entry_id.monotonic)) {
            return true;
        }
        self.previous.replace(*entry_id) == Some(*entry_id)
    }

    /// Adds an entry to the batch. Returns false if the receiver is gone.
    fn add(&mut self, entry_id: &EntryId, entry: &Fields) -> bool {
        if entry.is_incomplete {
            self.reader.errors.with_label_values(&["unreadable"]).inc();
        }
        if self.reader.matches.accepts(entry) {
            match self.reader.line(entry) {
                Ok((text, labels)) => {
                    let time = i64::try_from(entry_id.realtime.saturating_mul(1000)).unwrap_or(i64::MAX);
                    self.bytes += text.len();
                    let stream = self.batch.stream_index(labels);
                    self.batch.lines.push(Line { time, text, stream });
                }
                Err(reason) => self.reader.errors.with_label_values(&[reason]).inc(),
            }
        }
        let is_full = self.batch.lines.len() >= BATCH_LINES || self.bytes >= BATCH_BYTES;
        !is_full || self.send()
    }

    fn send(&mut self) -> bool {
        if !std::mem::take(&mut self.has_advanced) {
            return true;
        }
        self.bytes = 0;
        let batch = Batch { token: Some(self.position.encode().into()), ..std::mem::take(&mut self.batch) };
        self.batches.blocking_send(Ok(batch)).is_ok()
    }
}

/// The current time in microseconds, the journal's unit.
fn now() -> u64 {
    (crate::now() / 1000).cast_unsigned()
}

/// Returns Alloy's name for a priority (`makeJournalPriority` in `loki/source/journal/tailer.go`).
fn priority_keyword(priority: &str) -> &str {
    const KEYWORDS: [&str; 8] = ["emerg", "alert", "crit", "error", "warning", "notice", "info", "debug"];
    priority.parse().ok().and_then(|number: usize| KEYWORDS.get(number).copied()).unwrap_or(priority)
}
