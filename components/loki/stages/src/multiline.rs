//! `stage.multiline`: merges consecutive lines into one record.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use ::regex::Regex;
use component::BuildError;
use parking_lot::Mutex;
use syntax::Block;

use super::formats::key;
use super::regex::compile;
use super::release::Release;
use super::row::{Held, Origin, Row};
use super::stage::{Stage, Tools};
use super::warning::Warning;

/// The size at which a record is forwarded, regardless of `max_lines`.
const MAX_BYTES: usize = 1 << 20;

/// Merges consecutive lines, such as those of a stack trace, into one record. A record is split at 1 MiB.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Multiline::check")]
pub struct Multiline {
    /// RE2 expression that matches the first line of a record.
    #[syntax(required)]
    pub firstline: String,
    /// Maximum number of lines in a record. Further lines start a new record.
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

    pub(super) fn build(&self, tools: &Tools<'_>) -> Result<Joining, BuildError> {
        Ok(Joining {
            block: self.clone(),
            first: compile(&self.firstline).map_err(BuildError::new)?,
            open: Mutex::default(),
            too_many_lines: tools.limit("multiline_lines", "stage.multiline ended a record at max_lines")?,
            too_long: tools.limit("multiline_size", "stage.multiline ended a record at 1 MiB")?,
        })
    }
}

pub(super) struct Joining {
    block: Multiline,
    first: Regex,
    /// Incomplete records, keyed by the hash of their labels.
    open: Mutex<HashMap<u64, Open>>,
    too_many_lines: Warning,
    too_long: Warning,
}

/// An incomplete record.
struct Open {
    /// The first line, which provides the record's timestamp, labels and extracted values.
    start: Row<'static>,
    text: String,
    lines: u64,
    held: Held,
    seen: Instant,
}

impl Open {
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

impl Stage for Joining {
    fn run<'a>(&'a self, row: Row<'a>, next: &mut dyn FnMut(Row<'a>)) {
        let is_first = self.first.is_match(&row.line);
        let mut done = Vec::new();
        let mut reached = None;
        {
            let mut all = self.open.lock();
            let key = key(&row);
            let Some(open) = all.get_mut(&key) else {
                if !is_first {
                    drop(all);
                    return next(row);
                }
                all.insert(key, self.begin(row));
                return;
            };
            if is_first || open.seen.elapsed() >= self.block.max_wait_time {
                done.extend(open.take());
            }
            if is_first {
                *open = self.begin(row);
            } else {
                self.join(open, row);
            }
            if open.lines >= self.block.max_lines.max(1) || open.text.len() >= MAX_BYTES {
                reached =
                    Some(if open.text.len() >= MAX_BYTES { &self.too_long } else { &self.too_many_lines });
                done.extend(open.take());
            }
        }
        reached.inspect(|limit| limit.add(1));
        done.into_iter().for_each(next);
    }

    fn release<'a>(&'a self, which: Release, next: &mut dyn FnMut(Row<'a>)) {
        let mut done = Vec::new();
        self.open.lock().retain(|_, open| {
            let stays = !which.includes(&mut open.seen, self.block.max_wait_time, open.held.receipts());
            if !stays {
                done.extend(open.take());
            }
            stays
        });
        done.into_iter().for_each(next);
    }

    fn is_timed(&self) -> bool {
        true
    }

    fn keeps(&self) -> bool {
        self.open.lock().values().any(|open| open.lines > 0)
    }
}

impl Joining {
    fn begin(&self, row: Row<'_>) -> Open {
        let mut start = row.into_owned();
        let origin = std::mem::replace(&mut start.origin, Origin::Held(Held::default()));
        let text = self.trimmed(&std::mem::take(&mut start.line)).to_owned();
        Open { start, text, lines: 1, held: origin.into_held(), seen: Instant::now() }
    }

    fn join(&self, open: &mut Open, row: Row<'_>) {
        if !open.text.is_empty() {
            open.text.push('\n');
        }
        open.text.push_str(self.trimmed(&row.line));
        open.lines += 1;
        open.held.add(row.origin.into_held());
        open.seen = Instant::now();
    }

    fn trimmed<'l>(&self, line: &'l str) -> &'l str {
        if self.block.trim_newlines { line.trim_end_matches(['\r', '\n']) } else { line }
    }
}

#[cfg(test)]
mod tests {
    use component::Transform as _;

    use crate::testing::{process, refused, run, setup};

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
        assert!(out.is_settled());
        let out = run("stage.multiline {\nfirstline = \"^START\"\nmax_lines = 2\n}", &lines);
        assert_eq!(out.lines(), ["no start", "START 1\n a", " b", "START 2\n c"]);
        assert!(refused("stage.multiline { firstline = \"\" }").contains("must not be empty"));
    }
}
