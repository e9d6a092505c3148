//! `loki.source.journal`: reads the systemd journal.

#[cfg(test)]
mod fixture;
mod format;
mod position;
mod reader;
mod scan;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use component::{BuildError, ClassifiedError, RelabelRules, Setup};
use parking_lot::Mutex;
use prometheus::IntCounterVec;
use syntax::Block;
use tokio::sync::mpsc;

use super::remote::{Batch, Cursor, LogTarget, Remote, RemoteLog};
use crate::LogsReceiver;
use reader::{Matches, Reader};
use self_metrics::{AccountEntry, LossCause, items};

#[doc(hidden)]
pub use self::{format::fuzz as fuzz_file, position::fuzz as fuzz_position};

/// The number of batches to read ahead.
const READ_AHEAD_BATCHES: usize = 2;

/// Reads entries from the systemd journal.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::check")]
pub struct Arguments {
    /// Whether to forward all fields of an entry as JSON, instead of only the message.
    pub format_as_json: bool,
    /// Maximum age of the entries to read when there is no saved position.
    #[syntax(default = Duration::from_secs(7 * 3600))]
    pub max_age: Duration,
    /// Directory of the journal files. Defaults to `/var/log/journal` and `/run/log/journal`.
    pub path: String,
    /// Relabeling rules, such as the `rules` export of `loki.relabel`. They can use the entry's fields, such
    /// as `__journal__systemd_unit`, and `__journal_priority_keyword`.
    pub relabel_rules: Option<RelabelRules>,
    /// Space-separated filters that entries must match, such as `_SYSTEMD_UNIT=ssh.service PRIORITY=3`.
    /// Several values for one field are alternatives.
    pub matches: String,
    /// Receivers to forward log lines to.
    #[syntax(required)]
    pub forward_to: Vec<LogsReceiver>,
    /// Labels to add to every line. `job` defaults to the component's ID.
    pub labels: BTreeMap<String, String>,
    /// A position of Promtail or Grafana Agent to resume from.
    #[syntax(block)]
    pub legacy_position: Option<LegacyPosition>,
}

/// A position of Promtail or Grafana Agent to resume from.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct LegacyPosition {
    /// Path to the positions file.
    #[syntax(required)]
    pub file: String,
    /// The name of the job that read the journal.
    #[syntax(required)]
    pub name: String,
}

impl Arguments {
    fn check(&self) -> Result<(), String> {
        crate::labels::check_argument("labels", &self.labels)?;
        Matches::new(&self.matches).map(drop)
    }
}

/// The component's state.
pub struct Journal {
    id: String,
    errors: IntCounterVec,
    /// Files that could not be read in the last scan.
    skipped_files: Arc<Mutex<Vec<String>>>,
}

impl Remote for Journal {
    const NAME: &'static str = "loki.source.journal";
    const LINES_METRIC: &'static str = "loki_source_journal_target_lines_total";
    type Arguments = Arguments;
    type RemoteLog = JournalLog;

    fn new(_: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        let errors = setup.metrics().counters(
            "loki_source_journal_target_parsing_errors_total",
            "Total number of parsing errors while reading journal messages",
            &["error"],
        );
        let errors = errors.map_err(BuildError::new)?;
        let unreadable = errors.with_label_values(&["unreadable"]);
        setup
            .metrics()
            .account()
            .track(AccountEntry::lost(items::LOG_ENTRIES, LossCause::Invalid), &unreadable);
        Ok(Self { id: setup.id().to_owned(), errors, skipped_files: Arc::default() })
    }

    fn can_reuse_followers(previous: &Arguments, current: &Arguments) -> bool {
        Arguments { forward_to: previous.forward_to.clone(), ..current.clone() } == *previous
    }

    fn outputs(arguments: &Arguments) -> Vec<LogsReceiver> {
        arguments.forward_to.clone()
    }

    fn logs(
        &mut self,
        arguments: &Arguments,
        _: &mut Vec<ClassifiedError>,
    ) -> Result<Vec<LogTarget<JournalLog>>, ClassifiedError> {
        let reader = Reader::new(arguments, self)?;
        let streams = vec![reader.labels().clone()];
        Ok(vec![LogTarget { key: self.id.clone(), streams, log: JournalLog(Arc::new(reader)) }])
    }

    fn problems(&self) -> Vec<String> {
        self.skipped_files.lock().clone()
    }

    fn legacy_positions_file(arguments: &Arguments) -> &str {
        arguments.legacy_position.as_ref().map_or("", |legacy| &legacy.file)
    }

    fn import_cursor(arguments: &Arguments, key: &str, imported: &HashMap<String, String>) -> Option<Cursor> {
        let legacy = arguments.legacy_position.as_ref().and_then(|legacy| imported.get(&legacy.name));
        imported.get(key).or(legacy).map(|cursor| Cursor::from_token(cursor))
    }
}

/// All journal files, read as one log.
#[derive(Clone)]
pub struct JournalLog(Arc<Reader>);

impl RemoteLog for JournalLog {
    type Open = mpsc::Receiver<Result<Batch, String>>;

    async fn open(&mut self, from: &Cursor) -> Result<Option<Self::Open>, ClassifiedError> {
        let (batches, open) = mpsc::channel(READ_AHEAD_BATCHES);
        let (reader, from) = (self.0.clone(), from.clone());
        // A dedicated thread, because it polls for new entries for the component's lifetime.
        let thread = std::thread::Builder::new().name("journal".to_owned());
        let read = move || {
            if let Err(error) = reader.read(&from, &batches) {
                let _ = batches.blocking_send(Err(error)); // the receiver may be gone
            }
        };
        let account = attribution::CostOwner::current();
        thread
            .spawn(move || account.scope(read))
            .map_err(|error| format!("failed to start the journal reader thread: {error}"))?;
        Ok(Some(open))
    }

    async fn read(open: &mut Self::Open) -> Result<Option<Batch>, ClassifiedError> {
        let batch = open.recv().await.ok_or("the journal reader thread exited")?;

        Ok(Some(batch?))
    }
}

#[cfg(test)]
mod tests;
