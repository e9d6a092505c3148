//! Reading journals: entries that are there, and then those that come.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use component::RelabelRules;
use model::Labels;
use parking_lot::Mutex;
use prometheus::IntCounterVec;
use sdjournal::{EntryRef, JournalConfig, SdJournalError};
use tokio::sync::mpsc::Sender;

use super::recent::Recent;
use super::{Arguments, Journal, left_out};
use crate::labels::ruled;
use crate::source::remote::{Batch, Cursor, Line};

/// Where journald writes: what is kept, and what is gone with the next start of the machine.
const FOLDERS: [&str; 2] = ["/run/log/journal", "/var/log/journal"];
/// Lines that are handed on at a time, and bytes after which no more are added.
const LINES: usize = 1000;
const BYTES: usize = 256 << 10;
/// journald takes fields of up to 768 MB, for core dumps of long ago (`DATA_SIZE_MAX` in
/// `src/journal/journald-native.c`). What is longer than this is no log.
const MAX_FIELD: usize = 16 << 20;
/// How long it may take until it is noticed that nobody reads any more.
const LOOK: Duration = Duration::from_millis(250);
const MICROS: u64 = 1_000_000;
/// Deliveries after a change of the files that a query follows too: the library may find a new file only when
/// something is written to it.
const DOUBTED: u8 = 2;

/// Entries that are wanted: each field with its alternatives.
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
                    format!("matches: {term:?} is no field with its value, such as _SYSTEMD_UNIT=ssh.service")
                })?;
            matches.0.entry(field.to_owned()).or_default().push(value.into());
        }
        Ok(matches)
    }

    fn fit(&self, entry: &EntryRef) -> bool {
        let has = |field: &str, wanted: &[Vec<u8>]| {
            entry
                .iter_fields()
                .any(|(name, value)| name == field && wanted.iter().any(|known| known == value))
        };
        self.0.iter().all(|(field, values)| has(field, values))
    }
}

/// How a journal is read.
pub(super) struct Reader {
    folders: Vec<PathBuf>,
    matches: Matches,
    max_age: Duration,
    as_json: bool,
    labels: Labels,
    rules: Option<RelabelRules>,
    errors: IntCounterVec,
    left_out: Arc<Mutex<Vec<String>>>,
}

impl Reader {
    pub fn new(arguments: &Arguments, of: &Journal) -> Result<Self, String> {
        let labels = arguments.labels.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        let folders = match arguments.path.as_str() {
            "" => FOLDERS.map(PathBuf::from).into(),
            path => vec![PathBuf::from(path)],
        };
        Ok(Self {
            folders,
            matches: Matches::new(&arguments.matches)?,
            max_age: arguments.max_age,
            as_json: arguments.format_as_json,
            labels: labels.chain([("job", &*of.id)]).collect(),
            rules: arguments.relabel_rules.clone(),
            errors: of.errors.clone(),
            left_out: of.left_out.clone(),
        })
    }

    /// What every line has.
    pub fn labels(&self) -> &Labels {
        &self.labels
    }

    /// Reads until nobody wants more.
    pub fn read(&self, from: &Cursor, batches: &Sender<Result<Batch, String>>) -> Result<(), String> {
        self.left_out.lock().clear();
        let (mut files, began) = (left_out::listing(&self.folders), now());
        // It tells what comes from now on. Files that a crash has left get nothing more, and one of them with
        // a damaged end would keep it from starting.
        let mut live = self.open(false)?.live().map_err(|error| self.explained(&error))?;
        let entries = live.subscribe(live.filter()).map_err(|error| error.to_string())?;
        let mut pending =
            Pending { reader: self, batch: Batch::default(), bytes: 0, batches, recent: self.start(from) };
        let mut is_wanted = self.catch_up(&mut pending, began)?;
        let mut doubted = 0;
        while is_wanted && pending.send() && !batches.is_closed() {
            let polled = now();
            live.poll_once().map_err(|error| self.explained(&error))?;
            let mut newest = None;
            while let Ok(entry) = entries.try_recv() {
                let entry = entry.map_err(|error| error.to_string())?;
                newest = Some(entry.realtime_usec());
                if !pending.add(&entry) {
                    return Ok(());
                }
            }
            // When files come or go, sdjournal 0.1.15 reads them and then goes to their ends, past what was
            // written meanwhile (`refresh_topology_and_dispatch` in its `src/live/mod.rs`).
            let before = std::mem::replace(&mut files, left_out::listing(&self.folders));
            match newest {
                _ if files != before => doubted = DOUBTED,
                Some(_) if doubted > 0 => doubted -= 1,
                _ => {
                    pending.recent.reach(newest.unwrap_or_default());
                    continue;
                }
            }
            is_wanted = self.catch_up(&mut pending, polled)?;
        }
        Ok(())
    }

    /// `with_unclean`: also the files of a machine that was switched off, whose names end in `~`.
    fn open(&self, with_unclean: bool) -> Result<sdjournal::Journal, String> {
        let config = JournalConfig {
            max_object_size_bytes: MAX_FIELD as u64,
            max_decompressed_bytes: MAX_FIELD,
            max_fields_per_entry: 4096,
            max_journal_files: 1 << 16,
            include_journal_tilde: with_unclean,
            poll_interval: LOOK,
            ..JournalConfig::default()
        };
        sdjournal::Journal::open_dirs_with_config(&self.folders, config)
            .map_err(|error| self.explained(&error))
    }

    /// Where to begin.
    fn start(&self, from: &Cursor) -> Recent {
        let last = sdjournal::Cursor::parse(&from.mark).ok();
        let since = match (&last, from.since()) {
            (None, 0) => now().saturating_sub(self.max_age.as_micros() as u64),
            (_, second) => second.cast_unsigned() * MICROS,
        };
        Recent::new(since, last)
    }

    /// Takes what is there and was not taken yet; false if nobody wants more. `polled`: when the library last
    /// looked for new entries, which is long ago if those had to wait for room.
    fn catch_up(&self, pending: &mut Pending<'_>, polled: u64) -> Result<bool, String> {
        let journal = self.open(true)?;
        *self.left_out.lock() =
            left_out::files(&self.folders).into_iter().chain(ahead(&journal, now())).collect();
        let mut query = journal.query();
        pending.recent.bound(&mut query);
        for entry in query.iter().map_err(|error| error.to_string())? {
            let Ok(entry) = entry else {
                self.errors.with_label_values(&["unreadable"]).inc();
                continue;
            };
            if !pending.add(&entry) {
                return Ok(false);
            }
            // What was written since then will be told once more.
            pending.recent.reach(entry.realtime_usec().min(polled));
        }
        Ok(true)
    }

    fn explained(&self, error: &SdJournalError) -> String {
        let folders: Vec<String> = self.folders.iter().map(|path| path.display().to_string()).collect();
        let folders = folders.join(" and ");
        match error {
            SdJournalError::NotFound => {
                format!("there is no journal in {folders}; in a container they have to be mounted")
            }
            SdJournalError::PermissionDenied { path } => format!("{} {}", path.display(), left_out::RIGHTS),
            SdJournalError::Corrupt { .. } => {
                format!("{error}; if that lasts, move the file out of its folder")
            }
            error => format!("the journal in {folders} can't be read: {error}"),
        }
    }

    /// A line with its labels; what is wrong with the entry if there is none.
    fn line(&self, entry: &EntryRef) -> Result<(String, Labels), &'static str> {
        let mut labels = self.labels.to_builder();
        if self.rules.is_some() {
            for (name, value) in entry.iter_fields() {
                let value = String::from_utf8_lossy(value);
                if name == "PRIORITY" {
                    labels.set("__journal_priority_keyword", keyword(&value));
                }
                labels.set(&format!("__journal_{}", name.to_ascii_lowercase()), &value);
            }
        }
        let text = if self.as_json {
            let fields = entry.iter_fields().map(|(name, value)| (name, String::from_utf8_lossy(value)));
            serde_json::to_string(&fields.collect::<BTreeMap<_, _>>()).unwrap_or_default()
        } else {
            String::from_utf8_lossy(entry.get("MESSAGE").unwrap_or_default()).into_owned()
        };
        if text.is_empty() {
            return Err("no_message");
        }
        let labels = ruled(labels, self.rules.as_ref()).map(|labels| labels.build());
        labels.filter(|labels| !labels.is_empty()).map(|labels| (text, labels)).ok_or("empty_labels")
    }
}

/// Lines that are to be handed on.
struct Pending<'a> {
    reader: &'a Reader,
    batch: Batch,
    bytes: usize,
    batches: &'a Sender<Result<Batch, String>>,
    recent: Recent,
}

impl Pending<'_> {
    /// Takes an entry; false if nobody wants more.
    fn add(&mut self, entry: &EntryRef) -> bool {
        if !self.recent.take(entry) {
            return true;
        }
        self.batch.mark = entry.cursor().ok().map(|cursor| cursor.to_string().into());
        if self.reader.matches.fit(entry) {
            match self.reader.line(entry) {
                Ok((text, labels)) => {
                    let time = (entry.realtime_usec() * 1000).cast_signed();
                    self.bytes += text.len();
                    let stream = self.batch.stream(labels);
                    self.batch.lines.push(Line { time, text, stream });
                }
                Err(reason) => self.reader.errors.with_label_values(&[reason]).inc(),
            }
        }
        let is_full = self.batch.lines.len() >= LINES || self.bytes >= BYTES;
        !is_full || self.send()
    }

    fn send(&mut self) -> bool {
        self.bytes = 0;
        let batch = std::mem::take(&mut self.batch);
        batch.mark.is_none() || self.batches.blocking_send(Ok(batch)).is_ok()
    }
}

/// The library orders entries by their times, and tells none that is older than the newest it has seen.
pub(super) fn ahead(journal: &sdjournal::Journal, now: u64) -> Option<String> {
    let mut query = journal.query();
    query.reverse(true);
    let newest = query.iter().ok()?.find_map(Result::ok)?.realtime_usec();
    let seconds = Some(newest.checked_sub(now)? / MICROS).filter(|seconds| *seconds > 60)?;
    Some(format!(
        "one has an entry that is {seconds} s ahead of the clock, and new entries are not read until then: \
         run journalctl --rotate, remove that file, and delete the component's positions.v1 while the collector is stopped"
    ))
}

/// In microseconds, as journals have times.
fn now() -> u64 {
    (crate::now() / 1000).cast_unsigned()
}

/// As Alloy calls priorities (`makeJournalPriority` in `loki/source/journal/tailer.go`).
fn keyword(priority: &str) -> &str {
    const KEYWORDS: [&str; 8] = ["emerg", "alert", "crit", "error", "warning", "notice", "info", "debug"];
    priority.parse().ok().and_then(|number: usize| KEYWORDS.get(number).copied()).unwrap_or(priority)
}
