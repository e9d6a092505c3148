//! `loki.process`: takes lines through stages. A line is a [`Row`](row) that stages edit, drop, keep for a
//! while or turn into several; what leaves the last one becomes a batch again.

mod choose;
mod formats;
mod functions;
mod geoip;
mod json;
mod labels;
mod layout;
mod limit;
mod logfmt;
mod luhn;
mod measure;
mod metadata;
mod multiline;
pub mod names;
mod pattern;
mod regex;
mod row;
mod sampling;
mod selector;
mod stage;
mod streams;
mod template;
#[cfg(test)]
mod testing;
mod text;
mod timestamp;
mod windows;
mod words;

use std::time::{Duration, SystemTime};

use component::{BuildError, Fanout, Receiver, Setup, Transform};
use model::Receipt;
use model::flow::Room;
use model::logs::{Lines, Logs};
use syntax::{Block, BlockEnum as _};

pub use self::regex::compile;
use row::Row;
pub use stage::StageBlock;
use stage::{Pipeline, Tools};
use streams::{Batch, Streams};
pub use timestamp::rfc3339;

/// Where log lines can be sent.
type LogsReceiver = Receiver<Logs>;

/// Nanoseconds since the epoch.
#[must_use]
pub fn now() -> i64 {
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_nanos()).unwrap_or(i64::MAX)
}

/// Takes log lines through stages, one after the other: these extract values, make labels of them, rewrite
/// the lines or drop them.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Arguments {
    /// Where the lines go.
    #[syntax(required)]
    pub forward_to: Vec<LogsReceiver>,
    /// The stages, in their order.
    #[syntax(blocks)]
    pub stage: Vec<StageBlock>,
}

/// Exports of `loki.process`.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Exports {
    /// Takes the lines.
    #[syntax(required)]
    pub receiver: LogsReceiver,
}

fn rows_of<'a>(lines: Lines<'a>) -> impl Iterator<Item = Row<'a>> {
    lines.entries.iter().filter_map(move |entry| {
        let labels = lines.streams.get(entry.stream as usize)?;
        Some(Row::new(entry.time, entry.line, labels, lines.metadata_of(entry), lines.receipt))
    })
}

/// One generation of stages.
pub struct Process {
    pipeline: Pipeline,
    /// The blocks of the stages.
    names: Vec<&'static str>,
    streams: Streams,
}

impl Transform for Process {
    const NAME: &'static str = "loki.process";
    const ACTIVITY: &'static str = "processing";
    const TICK: Option<Duration> = Some(Duration::from_millis(250));
    type Signal = Logs;
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        let tools = Tools { metrics: setup.metrics(), has_readers: false };
        let names = arguments.stage.iter().map(|stage| stage.to_named_value().0).collect();
        Ok(Self { pipeline: Pipeline::new(&arguments.stage, &tools)?, names, streams: Streams::default() })
    }

    fn outputs(arguments: &Arguments) -> Vec<LogsReceiver> {
        arguments.forward_to.clone()
    }

    fn exports(&self, receiver: LogsReceiver) -> Exports {
        Exports { receiver }
    }

    fn apply(&self, lines: Lines<'_>, next: &Fanout<Logs>) {
        let mut rows = Batch::new(&self.streams, lines.entries.len());
        for mut row in rows_of(lines) {
            row.labels.changes = std::mem::take(&mut rows.spare);
            self.pipeline.run(row, &mut |row| rows.push(row));
        }
        rows.hand_on(lines.receipt, next);
    }

    fn follow(&self, lines: Lines<'_>, next: &Fanout<Logs>) -> Option<String> {
        let (mut rows, mut passed) = (Batch::new(&self.streams, 1), 0);
        for row in rows_of(lines) {
            passed = self.pipeline.follow(row, &mut |row| rows.push(row));
        }
        rows.hand_on(lines.receipt, next);
        self.names.get(passed).map(|name| format!("stage {} ({name})", passed + 1))
    }

    fn tick(&self) -> Option<Duration> {
        Self::TICK.filter(|_| self.pipeline.is_timed())
    }

    fn release(&self, all: bool, next: &Fanout<Logs>) {
        let mut rows = Batch::new(&self.streams, 0);
        self.pipeline.release(all, &mut |row| rows.push(row));
        rows.hand_on(&Receipt::default(), next);
    }

    fn keeps(&self) -> bool {
        self.pipeline.keeps()
    }

    fn room(&self) -> Room {
        if self.pipeline.is_exhausted() { Room::Blocked } else { Room::Free }
    }
}
