//! `stage.multiline`: merges consecutive lines into one record.

use std::time::Duration;

use ::regex::Regex;
use component::{BuildError, StateCharge, StateLimit};
use parking_lot::Mutex;
use reassembly::{HeldRecord, HeldRecords, ReleaseScope};
use syntax::Block;

use super::regex::compile;
use super::row::Row;
use super::stage::{BuildContext, Stage, TICK_INTERVAL, forward_owned};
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
    pending: Mutex<HeldRecords<u64, FirstLine>>,
    limit: StateLimit,
    too_many_lines: Warning,
    too_long: Warning,
}

/// The line that provides the timestamp, labels and extracted values of a record. It also provides them for
/// the further lines of a record that has ended at a limit.
struct FirstLine {
    row: Row<'static>,
    charge: StateCharge,
}

/// Takes the lines merged so far, or returns `None` if there are none.
fn take_lines(record: &mut HeldRecord<FirstLine>) -> Option<Row<'static>> {
    if record.parts() == 0 {
        return None;
    }

    let (text, receipts) = record.take();
    Some(record.head.row.with_line("".into()).with_parts(text, receipts))
}

impl Stage for MultilineStage {
    fn run<'a>(&'a self, row: &mut Row<'a>, next: &mut dyn FnMut(&mut Row<'a>)) {
        let is_first = self.first_line.is_match(&row.line);
        let key = row.labels.stream_key();
        let senders = row.waiting_senders();
        let mut completed = Vec::new();
        let mut records = self.pending.lock();

        if is_first {
            completed.extend(records.remove(&key).as_mut().and_then(take_lines));
            records.insert(key, self.start_record(row.take()));
        } else if let Some(record) = records.get_mut(&key) {
            // The timer can be coarser than `max_wait_time`.
            if record.waited() >= self.block.max_wait_time {
                completed.extend(take_lines(record));
            }
            record.append("\n", self.trimmed(&row.line), row.origin.take().into_held().take());
            record.restart_timeout();
        } else {
            drop(records);
            return next(row);
        }

        self.apply_limits(&mut records, key, &mut completed);
        drop(records);
        completed.into_iter().for_each(|row| forward_owned(row.awaited_by(&senders), next));
    }

    fn release<'a>(&'a self, scope: ReleaseScope, next: &mut dyn FnMut(&mut Row<'a>)) {
        let mut released = self.pending.lock().release(scope, self.block.max_wait_time);
        for row in released.iter_mut().filter_map(take_lines) {
            forward_owned(row, next);
        }
    }

    fn tick_interval(&self) -> Option<Duration> {
        Some(TICK_INTERVAL)
    }

    fn has_buffered(&self) -> bool {
        self.pending.lock().has_parts()
    }
}

impl MultilineStage {
    fn start_record(&self, row: Row<'_>) -> HeldRecord<FirstLine> {
        let (row, line, receipts) = row.into_parts();

        let mut record = HeldRecord::new(FirstLine { row, charge: self.limit.charge(0) });
        record.append("\n", self.trimmed(&line), receipts);
        record
    }

    /// Ends the record of a stream if it has reached a limit.
    fn apply_limits(
        &self,
        records: &mut HeldRecords<u64, FirstLine>,
        key: u64,
        completed: &mut Vec<Row<'static>>,
    ) {
        let Some(record) = records.get_mut(&key) else { return };

        if record.text().len() >= MAX_BYTES {
            self.too_long.add(1);
            completed.extend(take_lines(record));
        } else if record.parts() as u64 == self.block.max_lines {
            self.too_many_lines.add(1);
            completed.extend(take_lines(record));
        }

        let size = RECORD_BYTES + record.memory_size();
        record.head.charge.resize(size);
        if !self.limit.allows(0) {
            completed.extend(take_lines(record));
            records.remove(&key);
        }
    }

    fn trimmed<'l>(&self, line: &'l str) -> &'l str {
        if self.block.trim_newlines { line.trim_end_matches(['\r', '\n']) } else { line }
    }
}

#[cfg(test)]
mod tests {
    use component::Buffering as _;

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
