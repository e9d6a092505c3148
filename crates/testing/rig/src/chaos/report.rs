//! The results of a run, as text and JSON, and the trace file for diagnosing a failure.

use std::fmt;
use std::path::PathBuf;

use loadtest::targets::Targets;
use serde::Serialize;

use super::{Schedule, StepError};
use crate::history::{History, Metric, Verification, Violation, ViolationKind};

/// The text report shows this many violations of each kind. JSON has all of them.
const MAX_VIOLATIONS_PER_KIND: usize = 5;
/// The trace omits shorter stalls.
const TRACED_STALL_MS: i64 = 100;

/// An action of the driver, at the time at which it actually happened.
#[derive(Clone, Debug, Serialize)]
pub(super) struct ObservedAction {
    /// Relative to the start of the schedule.
    pub(super) at_ms: i64,
    pub(super) text: String,
}

/// The result of one seed.
#[derive(Clone, Debug, Serialize)]
pub struct SeedReport {
    #[serde(flatten)]
    pub(super) schedule: Schedule,
    /// Whether there was no violation.
    pub passed: bool,
    pub(super) seconds: u64,
    /// Time zero in Unix milliseconds, to correlate the report with the nodes' logs.
    pub(super) start_ms: i64,
    pub(super) observed: Vec<ObservedAction>,
    /// What the verifier found.
    #[serde(flatten)]
    pub verdict: Verification,
    /// The directory with the logs, unless it was removed.
    pub(super) dir: Option<PathBuf>,
}

impl SeedReport {
    pub(super) fn new(schedule: Schedule, start_ms: i64) -> Self {
        Self {
            schedule,
            passed: false,
            seconds: 0,
            start_ms,
            observed: Vec::new(),
            verdict: Verification::default(),
            dir: None,
        }
    }

    /// Records the error that ended the run. Later errors are its consequences, and are omitted.
    pub(super) fn fail(&mut self, now_ms: i64, error: &StepError) {
        let kind = ViolationKind::Process;
        let violations = &mut self.verdict.violations;

        if violations.iter().all(|violation| violation.kind != kind) {
            violations
                .insert(0, Violation { kind, at_ms: now_ms - self.start_ms, message: error.to_string() });
        }
        self.passed = false;
    }
}

/// The results of all seeds that finished.
#[derive(Clone, Debug, Serialize)]
pub struct Summary {
    /// Whether all seeds finished and passed.
    pub passed: bool,
    /// Whether a signal ended the run early.
    pub interrupted: bool,
    seeds: Vec<SeedReport>,
}

impl Summary {
    pub(super) fn new(mut seeds: Vec<SeedReport>, interrupted: bool) -> Self {
        seeds.sort_by_key(|report| report.schedule.seed);
        Self { passed: !interrupted && seeds.iter().all(|report| report.passed), interrupted, seeds }
    }
}

/// The JSON name of an enum variant, with spaces.
fn variant_name(variant: impl Serialize) -> String {
    serde_json::json!(variant).as_str().unwrap_or_default().replace('_', " ")
}

impl fmt::Display for SeedReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Verification { delivered, allowed, aggregates, violations } = &self.verdict;
        let (seed, result) = (self.schedule.seed, if self.passed { "passed" } else { "FAILED" });
        write!(f, "seed {seed} {result} in {}s: {delivered} scrapes delivered", self.seconds)?;
        if let Some(windows) = aggregates {
            write!(f, "; aggregate windows: {windows}")?;
        }
        let allowed: Vec<_> =
            allowed.iter().map(|(cause, count)| format!("{} {count}", variant_name(cause))).collect();
        if !allowed.is_empty() {
            write!(f, "; allowed: {}", allowed.join(", "))?;
        }
        if self.passed {
            return Ok(());
        }
        let time = |at_ms: i64| format!("{:>6.2}s", at_ms as f64 / 1e3);
        writeln!(f, "\nSchedule of {}\nObserved:", self.schedule)?;
        for ObservedAction { at_ms, text } in &self.observed {
            writeln!(f, " {}  {text}", time(*at_ms))?;
        }
        for group in violations.chunk_by(|a, b| a.kind == b.kind) {
            writeln!(f, "Violation: {} ({})", variant_name(group[0].kind), group.len())?;
            for violation in group.iter().take(MAX_VIOLATIONS_PER_KIND) {
                writeln!(f, " {}  {}", time(violation.at_ms), violation.message)?;
            }
        }

        // A simulation has no files, and another command repeats it.
        let Some(dir) = &self.dir else { return Ok(()) };
        writeln!(f, "Node logs: {0}/node-*/log\nTrace: {0}/trace.txt", dir.display())?;

        let impairment = variant_name(self.schedule.impairment);
        writeln!(f, "Repeat with: cargo xtask chaos --seed {seed} --impairment {impairment}")
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let failed: Vec<_> =
            self.seeds.iter().filter(|report| !report.passed).map(|r| r.schedule.seed.to_string()).collect();
        write!(f, "{} of {} seeds passed", self.seeds.len() - failed.len(), self.seeds.len())?;
        if !failed.is_empty() {
            write!(f, "; failed: {}", failed.join(","))?;
        }
        if self.interrupted { write!(f, " (interrupted)") } else { Ok(()) }
    }
}

/// All events, scrapes, deliveries and stalls in chronological order, one per line.
pub(super) fn trace(history: &History, observed: &[ObservedAction]) -> String {
    let mut lines: Vec<_> = observed.iter().map(|o| (history.start_ms + o.at_ms, o.text.clone())).collect();
    for (target, scrapes) in history.scrapes.iter().enumerate() {
        let target = Targets::instance(target);
        lines.extend(scrapes.iter().map(|s| (s.at_ms, format!("{target} scrape {} by {}", s.seq, s.client))));
    }
    for write in history.writes.iter().filter(|write| write.metric == Metric::Sequence) {
        let (target, seq) = (Targets::instance(write.target), f64::from_bits(write.bits));
        let (replica, timestamp) = (write.replica, history.format_time(write.timestamp_ms));
        let text = format!("{target} r{replica} scrape {seq} of {timestamp} sent by {}", write.sender);
        lines.push((write.arrival_ms, format!("{text}: {:?}", write.outcome)));
    }
    for write in history.writes.iter().filter(|write| write.metric == Metric::Changing && write.is_marker()) {
        let (target, timestamp) = (Targets::instance(write.target), history.format_time(write.timestamp_ms));
        let text =
            format!("{target} r{} end of a series at {timestamp} sent by {}", write.replica, write.sender);
        lines.push((write.arrival_ms, format!("{text}: {:?}", write.outcome)));
    }
    for stall in history.stalls.iter().filter(|stall| stall.waited_ms >= TRACED_STALL_MS) {
        let process = stall.node.as_deref().unwrap_or("the load test");
        lines.push((stall.span.to_ms, format!("{process} waited {} ms for a CPU", stall.waited_ms)));
    }
    lines.sort_by_key(|(at_ms, _)| *at_ms);
    let line = |(at_ms, text): (i64, String)| {
        // The time of day in UTC, as in the nodes' logs.
        let (second, milli) = (at_ms / 1_000 % 86_400, at_ms % 1_000);
        let clock = format!("{:02}:{:02}:{:02}.{milli:03}", second / 3_600, second / 60 % 60, second % 60);
        format!("{clock} {:>7} {text}\n", history.format_time(at_ms))
    };
    lines.into_iter().map(line).collect()
}
