//! The observations of one run, which are the verifier's only input. Times are Unix milliseconds.

use std::sync::Arc;

use crate::targets::Scrape;

/// A closed time range.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct TimeRange {
    pub(super) from_ms: i64,
    pub(super) to_ms: i64,
}

impl TimeRange {
    pub(super) fn new(from_ms: i64, to_ms: i64) -> Self {
        Self { from_ms, to_ms }
    }

    pub(super) fn contains(self, at_ms: i64) -> bool {
        (self.from_ms..=self.to_ms).contains(&at_ms)
    }

    pub(super) fn overlaps(self, other: Self) -> bool {
        self.from_ms <= other.to_ms && other.from_ms <= self.to_ms
    }
}

/// A graceful shutdown.
#[derive(Clone, Debug)]
pub(super) struct GracefulStop {
    pub(super) node: String,
    /// From SIGTERM until the process exited.
    pub(super) span: TimeRange,
}

/// The time in which one node was impaired.
#[derive(Clone, Debug)]
pub(super) struct ImpairedNode {
    pub(super) node: String,
    pub(super) span: TimeRange,
}

/// The targets that a node owned at one moment.
#[derive(Clone, Debug)]
pub(super) struct Listing {
    pub(super) node: String,
    pub(super) at_ms: i64,
    pub(super) targets: Vec<usize>,
}

/// A SIGKILL.
#[derive(Clone, Debug)]
pub(super) struct Kill {
    pub(super) node: String,
    /// From the signal until the process exited.
    pub(super) span: TimeRange,
    /// When the killed process had become ready.
    pub(super) ready_ms: i64,
    /// The targets that the node listed just before the signal.
    pub(super) targets: Vec<usize>,
    /// The aggregates up to this timestamp had arrived before the signal.
    pub(super) aggregated_ms: Option<i64>,
    /// Whether the other nodes needed its vote, because some were too new to be voters.
    pub(super) was_vote_needed: bool,
    /// Whether the node's storage was deleted or never used again.
    pub(super) storage_lost: bool,
    /// When the restarted node became ready.
    pub(super) returned_ms: Option<i64>,
}

/// Time in which a process was runnable but had no CPU.
#[derive(Clone, Debug)]
pub(super) struct Stall {
    /// `None` is the load test itself, which serves the targets and the receiver.
    pub(super) node: Option<String>,
    /// The sampling period.
    pub(super) span: TimeRange,
    pub(super) waited_ms: i64,
}

/// The role of a series in a scrape.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Metric {
    Up,
    /// The target's scrape counter, which links the samples to an entry of the target's log.
    Sequence,
    Other,
}

/// What the receiver did with a sample.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Stored,
    /// Dropped with its request, which belonged to a replica that is not elected.
    Deduplicated,
    /// Out of order, or a different value for the newest timestamp.
    Rejected,
    /// Valid, but another sample caused the rejection of the whole request.
    RolledBack,
}

/// One sample of one request.
#[derive(Clone, Debug)]
pub(super) struct WrittenSample {
    pub(super) target: usize,
    pub(super) replica: usize,
    /// A hash of the labels without the replica label.
    pub(super) series: u64,
    pub(super) metric: Metric,
    pub(super) timestamp_ms: i64,
    pub(super) bits: u64,
    pub(super) arrival_ms: i64,
    pub(super) sender: Arc<str>,
    pub(super) outcome: Outcome,
}

/// A request that is wrong regardless of the samples before it.
#[derive(Clone, Debug)]
pub(super) struct BadRequest {
    pub(super) arrival_ms: i64,
    pub(super) sender: Arc<str>,
    pub(super) reason: String,
}

/// The setup of a run and everything that was observed during it.
#[derive(Clone, Debug, Default)]
pub(super) struct History {
    pub(super) interval_ms: i64,
    pub(super) latency_ms: i64,
    pub(super) replicas: usize,
    /// The samples of a complete scrape, including `up` and the other report series.
    pub(super) samples_per_scrape: usize,
    /// The nodes' `--cluster.backlog-wait`, if the binary has that flag.
    pub(super) backlog_wait_ms: Option<i64>,
    /// Time zero of the schedule.
    pub(super) start_ms: i64,
    /// Scrapes up to this time must have been delivered.
    pub(super) end_ms: i64,
    pub(super) stops: Vec<GracefulStop>,
    /// When a graceful stop began that left fewer than two running voters.
    pub(super) voter_shortages_ms: Vec<i64>,
    pub(super) kills: Vec<Kill>,
    /// Reloads and connection resets, which can abort a request that the receiver has already stored.
    pub(super) aborts: Vec<TimeRange>,
    /// The times in which the receiver stored nothing.
    pub(super) outages: Vec<TimeRange>,
    pub(super) partition: Option<ImpairedNode>,
    /// From the first SIGSTOP to the last SIGCONT.
    pub(super) suspension: Option<ImpairedNode>,
    /// What the other nodes owned during a partition or a suspension.
    pub(super) listings: Vec<Listing>,
    /// The time in which the receiver rejected a node's credentials.
    pub(super) denial: Option<ImpairedNode>,
    /// The additional time to detect a killed node whose address does not refuse connections.
    pub(super) detection_ms: i64,
    /// The time that the nodes may need to deliver the backlog of an outage.
    pub(super) replay_ms: i64,
    /// Whether the schedule keeps its only killed node down for longer than the backlog wait.
    pub(super) has_late_return: bool,
    pub(super) slow_targets: Vec<TimeRange>,
    pub(super) stalls: Vec<Stall>,
    /// The scrapes that each target served.
    pub(super) scrapes: Vec<Vec<Scrape>>,
    /// In order of arrival.
    pub(super) writes: Vec<WrittenSample>,
    pub(super) bad_requests: Vec<BadRequest>,
}

impl History {
    /// How long the load test and the selected nodes waited for a CPU, in total.
    pub(super) fn waited_ms(&self, span: TimeRange, selected: impl Fn(&str) -> bool) -> i64 {
        let counts =
            |stall: &&Stall| stall.span.overlaps(span) && stall.node.as_deref().is_none_or(&selected);
        self.stalls.iter().filter(counts).map(|stall| stall.waited_ms).sum()
    }

    /// The longest response time of a scrape that started within one interval of `at_ms`.
    pub(super) fn latency_near(&self, at_ms: i64) -> i64 {
        let near = TimeRange::new(at_ms - self.interval_ms, at_ms + self.interval_ms);
        if self.slow_targets.iter().any(|slow| slow.overlaps(near)) { self.latency_ms } else { 0 }
    }

    /// Formats a time relative to the start of the schedule.
    pub(super) fn format_time(&self, at_ms: i64) -> String {
        format!("{:.2}s", at_ms.saturating_sub(self.start_ms) as f64 / 1e3)
    }
}
