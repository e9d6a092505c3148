//! `stage.multiline`: merges consecutive lines into one record.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::time::{Duration, Instant};

use ::regex::Regex;
use component::{BuildError, StateCharge, StateLimit};
use parking_lot::Mutex;
use syntax::Block;

use super::formats::stream_key;
use super::regex::compile;
use super::release::ReleaseScope;
use super::row::{HeldReceipts, Origin, Row};
use super::stage::{BuildContext, Stage};
use super::warning::Warning;

/// The size at which a record is forwarded, regardless of `max_lines`.
const MAX_BYTES: usize = 1 << 20;
/// The estimated memory of an incomplete record, without its text.
const RECORD_BYTES: usize = 1024;

/// Merges consecutive lines, such as those of a stack trace, into one record. A record is split at 1 MiB.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Multiline::check")]
pub struct Multiline {
    /// RE2 expression that matches the first line of a record.
    #[syntax(required)]
    pub firstline: String,
    /// Maximum number of lines in a record. Further lines start a new record. 0 means no limit.
    #[syntax(default = 128)]
    pub max_lines: u64,
    /// Time to wait for the next line before the record is forwarded. Must be greater than 0.
    #[syntax(default = Duration::from_secs(3))]
    pub max_wait_time: Duration,
    /// Whether to remove trailing newlines from each line before merging.
    #[syntax(default = true)]
    pub trim_newlines: bool,
}

impl Multiline {
    fn check(&self) -> Result<(), String> {
        if self.firstline.is_empty() {
            return Err("firstline must not be empty".to_owned());
        }
        if self.max_wait_time.is_zero() {
            return Err("max_wait_time must be greater than 0".to_owned());
        }
        compile(&self.firstline).map(drop)
    }

    pub(super) fn build(&self, context: &BuildContext<'_>) -> Result<MultilineStage, BuildError> {
        Ok(MultilineStage {
            block: self.clone(),
            first_line: compile(&self.firstline).map_err(BuildError::new)?,
            pending: Mutex::default(),
            limit: context.state_limit("multiline_records")?,
            too_many_lines: context
                .limit_warning("multiline_lines", "stage.multiline ended a record at max_lines")?,
            too_long: context.limit_warning("multiline_size", "stage.multiline ended a record at 1 MiB")?,
        })
    }
}

pub(super) struct MultilineStage {
    block: Multiline,
    first_line: Regex,
    /// Incomplete records, keyed by the hash of their labels.
    pending: Mutex<HashMap<u64, PendingRecord>>,
    limit: StateLimit,
    too_many_lines: Warning,
    too_long: Warning,
}

/// An incomplete record.
struct PendingRecord {
    /// The first line, which provides the record's timestamp, labels and extracted values.
    start: Row<'static>,
    text: String,
    lines: u64,
    held: HeldReceipts,
    last_line_at: Instant,
    charge: StateCharge,
}

impl PendingRecord {
    /// Takes the lines merged so far, or returns `None` if there are none.
    fn take(&mut self) -> Option<Row<'static>> {
        if self.lines == 0 {
            return None;
        }
        self.lines = 0;
        let mut row = self.start.with_line(std::mem::take(&mut self.text).into());
        row.origin = Origin::Held(std::mem::take(&mut self.held));
        Some(row)
    }
}

impl Stage for MultilineStage {
    fn run<'a>(&'a self, row: Row<'a>, next: &mut dyn FnMut(Row<'a>)) {
        let is_first = self.first_line.is_match(&row.line);
        let mut completed = Vec::new();
        let mut reached_limit = None;
        {
            let mut records = self.pending.lock();
            let key = stream_key(&row);
            if !is_first && !records.contains_key(&key) {
                drop(records);
                return next(row);
            }
            let pending = match records.entry(key) {
                Entry::Occupied(entry) => {
                    let pending = entry.into_mut();
                    if is_first || pending.last_line_at.elapsed() >= self.block.max_wait_time {
                        completed.extend(pending.take());
                    }
                    if is_first {
                        *pending = self.start_record(row);
                    } else {
                        self.append_line(pending, row);
                    }
                    pending
                }
                Entry::Vacant(entry) => entry.insert(self.start_record(row)),
            };
            if pending.lines == self.block.max_lines || pending.text.len() >= MAX_BYTES {
                reached_limit =
                    Some(if pending.text.len() >= MAX_BYTES { &self.too_long } else { &self.too_many_lines });
                completed.extend(pending.take());
            }
            pending.charge.resize(RECORD_BYTES + pending.text.capacity());
            if !self.limit.allows(0) {
                completed.extend(pending.take());
                records.remove(&key);
            }
        }
        if let Some(limit) = reached_limit {
            limit.add(1);
        }
        completed.into_iter().for_each(next);
    }

    fn release<'a>(&'a self, scope: ReleaseScope, next: &mut dyn FnMut(Row<'a>)) {
        let mut completed = Vec::new();
        self.pending.lock().retain(|_, pending| {
            let is_retained =
                !scope.includes(&mut pending.last_line_at, self.block.max_wait_time, pending.held.receipts());
            if !is_retained {
                completed.extend(pending.take());
            }
            is_retained
        });
        completed.into_iter().for_each(next);
    }

    fn needs_timer(&self) -> bool {
        true
    }

    fn has_buffered(&self) -> bool {
        self.pending.lock().values().any(|pending| pending.lines > 0)
    }
}

impl MultilineStage {
    fn start_record(&self, row: Row<'_>) -> PendingRecord {
        let mut start = row.into_owned();
        let origin = std::mem::replace(&mut start.origin, Origin::Held(HeldReceipts::default()));
        let text = self.trimmed(&std::mem::take(&mut start.line)).to_owned();
        PendingRecord {
            start,
            text,
            lines: 1,
            held: origin.into_held(),
            last_line_at: Instant::now(),
            charge: self.limit.charge(0),
        }
    }

    fn append_line(&self, pending: &mut PendingRecord, row: Row<'_>) {
        if !pending.text.is_empty() {
            pending.text.push('\n');
        }
        pending.text.push_str(self.trimmed(&row.line));
        pending.lines += 1;
        pending.held.add(row.origin.into_held());
        pending.last_line_at = Instant::now();
    }

    fn trimmed<'l>(&self, line: &'l str) -> &'l str {
        if self.block.trim_newlines { line.trim_end_matches(['\r', '\n']) } else { line }
    }
}

#[cfg(test)]
mod tests {
    use component::Transform as _;

    use crate::testing::{config_error, process, run, setup};

    #[test]
    fn timer_runs_only_for_stages_that_buffer() {
        let is_timed = |stages: &str| process(stages, &setup()).tick().is_some();
        let multiline = "stage.multiline { firstline = \"^START\" }";
        assert!(is_timed(multiline) && !is_timed("stage.docker { }"));
        assert!(is_timed(&format!("stage.match {{\nselector = `{{app=\"a\"}}`\n{multiline}\n}}")));
    }

    #[test]
    fn continuation_lines_are_merged() {
        let lines = ["no start", "START 1", " a\n", " b", "START 2", " c"];
        let out = run("stage.multiline { firstline = \"^START\" }", &lines);
        assert_eq!(out.lines(), ["no start", "START 1\n a\n b", "START 2\n c"]);
        assert!(out.is_acknowledged());
        let out = run("stage.multiline {\nfirstline = \"^START\"\nmax_lines = 2\n}", &lines);
        assert_eq!(out.lines(), ["no start", "START 1\n a", " b", "START 2\n c"]);
        assert!(config_error("stage.multiline { firstline = \"\" }").contains("must not be empty"));
    }
}
