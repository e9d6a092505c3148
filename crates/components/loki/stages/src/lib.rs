//! `loki.process`: runs log lines through a pipeline of stages.
//!
//! Each line becomes a [`Row`](row), which stages edit, drop, buffer or split. The rows that leave the last
//! stage are reassembled into a batch.

mod cri;
mod filter;
mod formats;
mod functions;
mod geoip;
mod go_format;
mod go_strings;
mod jmespath;
mod json;
mod labels;
mod limit;
mod log_metrics;
mod logfmt;
mod luhn;
mod metadata;
mod multiline;
pub mod names;
mod pattern;
mod regex;
mod row;
mod row_labels;
mod sampling;
mod selector;
mod stage;
mod streams;
mod template;
mod template_data;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
mod text;
mod timestamp;
mod warning;
mod windows;

use std::sync::OnceLock;
use std::time::{Duration, Instant, SystemTime};

use component::{
    Admission, Buffering, BuildError, Fanout, Flush, Footprint, Parts, Receiver, Setup, Staged, Transform,
};
use drop_report::DropReporter;
use model::flow::{Capacity, Downstream as _};
use model::logs::{Lines, Logs};
use parking_lot::Mutex;
use reassembly::{ReleaseScope, Tick};
use syntax::Block;

pub use self::regex::compile;
use component::DroppingStage;
use row::Row;
pub use stage::StageBlock;
use stage::{BuildContext, Pipeline};
use streams::{Batch, LabelSetCache};
pub use timestamp::rfc3339;
pub use warning::Warning;

/// A receiver of log lines.
type LogsReceiver = Receiver<Logs>;

/// Returns the current time in nanoseconds since the epoch.
#[must_use]
pub fn now() -> i64 {
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_nanos()).unwrap_or(i64::MAX)
}

/// Runs log lines through a pipeline of stages, which extract values, set labels, and rewrite or drop lines.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Arguments {
    /// Receivers to forward the processed lines to.
    #[syntax(required)]
    pub forward_to: Vec<LogsReceiver>,
    /// Processing stages, which run in the order in which they are declared.
    #[syntax(blocks)]
    pub stage: Vec<StageBlock>,
}

/// Exports of `loki.process`.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Exports {
    /// Receiver for the log lines to process.
    #[syntax(required)]
    pub receiver: LogsReceiver,
}

/// Passes each line to `visit` as a row. `stream_keys` has a slot for each stream of the batch.
fn for_each_row<'a>(lines: Lines<'a>, stream_keys: &'a [OnceLock<u64>], mut visit: impl FnMut(&mut Row<'a>)) {
    let Some(first_stream) = lines.streams.first() else { return };
    let mut row = Row::new(0, "", first_stream, &[], lines.receipt);

    for entry in lines.entries {
        let Some(labels) = lines.streams.get(entry.stream as usize) else { continue };
        let receipt = lines.receipt.for_stream(entry.stream);

        row.reset(entry.time, entry.line, labels, lines.metadata_of(entry), receipt);
        row.labels.base_key = stream_keys.get(entry.stream as usize);
        visit(&mut row);
    }
}

/// The pipeline built from one version of the arguments.
pub struct Process {
    pipeline: Pipeline,
    streams: LabelSetCache,
    id: Box<str>,
    /// When the timer last ran.
    last_tick: Mutex<Instant>,
    drops: DropReporter,
}

impl Process {
    /// Forwards the buffered lines that are due at `now`.
    fn release_due(&self, now: Instant, next: &Fanout<Logs>) {
        let previous = std::mem::replace(&mut *self.last_tick.lock(), now);
        let tick = Tick {
            now,
            elapsed: now.saturating_duration_since(previous),
            has_capacity: next.capacity(()) == Capacity::Available,
            is_buffer_full: self.pipeline.is_buffer_full(),
        };
        self.forward(ReleaseScope::Due(tick), next);
    }

    fn forward(&self, scope: ReleaseScope, next: &Fanout<Logs>) {
        let mut rows = Batch::new(&self.streams, 0);
        self.pipeline.release(scope, &mut |row| rows.push(row));
        rows.forward(next);
    }
}

/// A regular stop releases everything first. Lines that remain after a failure must not be acknowledged.
impl Drop for Process {
    fn drop(&mut self) {
        if std::thread::panicking() {
            return; // `Held` does not acknowledge during a panic
        }
        let mut lines = 0_u64;
        self.pipeline.release(ReleaseScope::All, &mut |row| {
            lines += 1;
            drop(row.origin.take().into_held().take());
        });
        if lines > 0 {
            tracing::warn!(
                component_id = &*self.id,
                lines,
                "discarded buffered lines after an unclean stop; sources with a position read them again"
            );
        }
    }
}

impl Transform for Process {
    const NAME: &'static str = "loki.process";
    const ACTIVITY: &'static str = "processing";
    type Signal = Logs;
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        let context =
            BuildContext { component_id: setup.id(), metrics: setup.metrics(), has_later_stages: false };
        Ok(Self {
            pipeline: Pipeline::new(&arguments.stage, &context)?,
            streams: LabelSetCache::new(memory::budget()),
            id: setup.id().into(),
            last_tick: Mutex::new(Instant::now()),
            drops: DropReporter::new(setup.health()),
        })
    }

    fn declare_footprint(arguments: &Arguments, footprint: &mut Footprint) {
        arguments.stage.iter().for_each(|stage| stage.declare_footprint(footprint));
    }

    fn outputs(arguments: &Arguments) -> Vec<LogsReceiver> {
        arguments.forward_to.clone()
    }

    fn exports(&self, receiver: LogsReceiver) -> Exports {
        Exports { receiver }
    }

    fn apply(&self, lines: Lines<'_>, next: &Fanout<Logs>) {
        // Stages have side effects, so a batch cannot be run again to find the stage that dropped it.
        if !lines.entries.is_empty() && self.drops.should_sample() {
            if let Some(stage) = self.trace(lines, next)
                && !self.pipeline.has_buffered()
            {
                self.drops.report(&stage.description);
            }
            return;
        }

        let stream_keys = vec![OnceLock::new(); lines.streams.len()];
        let mut rows = Batch::new(&self.streams, lines.entries.len());
        for_each_row(lines, &stream_keys, |row| self.pipeline.run(row, &mut |row| rows.push(row)));
        rows.forward(next);
    }

    fn parts(&self) -> Parts<'_, Logs> {
        Parts { buffer: Some(self), admission: Some(self), stages: Some(self), ..Parts::default() }
    }
}

impl Buffering<Logs> for Process {
    fn tick(&self) -> Option<Duration> {
        self.pipeline.tick_interval()
    }

    fn release(&self, flush: Flush, next: &Fanout<Logs>) {
        match flush {
            Flush::All => self.forward(ReleaseScope::All, next),
            Flush::Due => self.release_due(Instant::now(), next),
        }
    }

    fn has_buffered_data(&self) -> bool {
        self.pipeline.has_buffered()
    }
}

impl Admission<Logs> for Process {
    fn capacity(&self) -> Capacity {
        if self.pipeline.is_buffer_full() { Capacity::Blocked } else { Capacity::Available }
    }
}

impl Staged<Logs> for Process {
    fn trace(&self, lines: Lines<'_>, next: &Fanout<Logs>) -> Option<DroppingStage> {
        let stream_keys = vec![OnceLock::new(); lines.streams.len()];
        let mut rows = Batch::new(&self.streams, lines.entries.len());
        let mut dropping = None;
        for_each_row(lines, &stream_keys, |row| {
            dropping = self.pipeline.trace(row, &mut |row| rows.push(row))
        });
        rows.forward(next);

        dropping
    }
}
