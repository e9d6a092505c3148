//! The timeline of a run: events for display, and checkpoints between which the report counts losses.

use std::collections::HashSet;
use std::time::Duration;

use parking_lot::Mutex;
use serde::Serialize;
use tokio::time::Instant;

use crate::verifier::Totals;

/// The start time of the scenario.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StartTime {
    pub(crate) started_ms: i64,
    pub(crate) started: Instant,
}

/// An entry in the event log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Event {
    /// Milliseconds since the scenario started.
    pub at_ms: u64,
    /// The description.
    pub text: String,
}

impl Event {
    /// Returns the time since the scenario started.
    #[must_use]
    pub fn at(&self) -> Duration {
        Duration::from_millis(self.at_ms)
    }
}

/// The kind of a checkpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CheckpointKind {
    /// The scenario starts.
    Start,
    /// The allowance of the step with this index expires.
    AllowanceEnd(usize),
    /// The step with this index starts.
    Step(usize),
    /// The resource usage is measured, for comparison with the end. No counters are recorded.
    Baseline,
    /// The scheduled time has elapsed. Nothing is recorded.
    Last,
    /// The scenario ends.
    End,
}

/// The counters at a checkpoint.
#[derive(Clone, Debug)]
pub(crate) struct Checkpoint {
    pub(crate) kind: CheckpointKind,
    /// The time in Unix milliseconds.
    pub(crate) at_ms: i64,
    /// Slots from this time onwards count towards the following period. This attributes the unsent samples of
    /// a killed node to the kill.
    pub(crate) slots_ms: i64,
    pub(crate) totals: Totals,
    pub(crate) missing_stale: u64,
    /// The number of ownership changes so far.
    pub(crate) moves: u64,
}

/// The result of a step.
#[derive(Clone, Debug, Default)]
pub(crate) struct StepResult {
    /// The start time in Unix milliseconds.
    pub(crate) at_ms: i64,
    /// The affected nodes.
    pub(crate) nodes: Vec<String>,
    /// The targets of those nodes, if the step is a fault.
    pub(crate) affected_targets: Option<HashSet<String>>,
    /// The duration of the step, once it has finished.
    pub(crate) took: Option<Duration>,
}

/// The timeline of a run.
#[derive(Debug)]
pub(crate) struct Timeline {
    start_time: StartTime,
    inner: Mutex<Inner>,
}

#[derive(Debug, Default)]
struct Inner {
    events: Vec<Event>,
    checkpoints: Vec<Checkpoint>,
    results: Vec<StepResult>,
}

/// The maximum number of events kept. The first events of a long run are enough to locate a failure.
const MAX_EVENTS: usize = 10_000;

impl Timeline {
    pub(crate) fn new(started_ms: i64, steps: usize) -> Self {
        let inner = Inner { results: vec![StepResult::default(); steps], ..Inner::default() };
        Self { start_time: StartTime { started_ms, started: Instant::now() }, inner: Mutex::new(inner) }
    }

    pub(crate) fn start_time(&self) -> StartTime {
        self.start_time
    }

    pub(crate) fn elapsed(&self) -> Duration {
        self.start_time.started.elapsed()
    }

    pub(crate) fn record_event(&self, text: String) {
        let at_ms = u64::try_from(self.elapsed().as_millis()).unwrap_or(u64::MAX);
        let mut inner = self.inner.lock();
        if inner.events.len() < MAX_EVENTS {
            inner.events.push(Event { at_ms, text });
        }
    }

    pub(crate) fn events(&self) -> Vec<Event> {
        self.inner.lock().events.clone()
    }

    pub(crate) fn record_checkpoint(&self, checkpoint: Checkpoint) {
        self.inner.lock().checkpoints.push(checkpoint);
    }

    pub(crate) fn checkpoints(&self) -> Vec<Checkpoint> {
        self.inner.lock().checkpoints.clone()
    }

    /// Records the start of a step.
    pub(crate) fn begin(&self, step: usize, result: StepResult) {
        self.inner.lock().results[step] = result;
    }

    /// Records the end of a step, and its nodes if they were unknown at the start.
    pub(crate) fn finish(&self, step: usize, nodes: Vec<String>, took: Duration) {
        let result = &mut self.inner.lock().results[step];
        result.took = Some(took);
        if !nodes.is_empty() {
            result.nodes = nodes;
        }
    }

    pub(crate) fn results(&self) -> Vec<StepResult> {
        self.inner.lock().results.clone()
    }
}
