//! The observations of one run, and the verifier that explains every deviation in them by an observed event
//! or reports it. Chaos tests, simulations and the Kubernetes suite share it. Times are Unix milliseconds.

mod allowance;
mod changing;
mod freshness;
mod settings;
mod verify;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use loadtest::receiver::wire::Sample;
use loadtest::targets::Scrape;
use model::stale::STALE_NAN_BITS;

pub use allowance::Allowance;
pub(crate) use allowance::aggregation_periods;
pub use changing::changing_line;
pub(crate) use changing::{GENERATION_LABEL, generation};
pub use freshness::late_samples;
pub use loadtest::receiver::Metric;
pub use settings::Settings;
pub use verify::{Verification, Violation, ViolationKind, verify};

/// The markers of a removed target follow its next slot within this time, in which a peer may still claim it.
const MARKER_DELAY_MS: i64 = 10_000;

/// A closed time range.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TimeRange {
    /// The first millisecond.
    pub from_ms: i64,
    /// The last millisecond.
    pub to_ms: i64,
}

impl TimeRange {
    /// Creates a range.
    pub fn new(from_ms: i64, to_ms: i64) -> Self {
        Self { from_ms, to_ms }
    }

    /// Returns whether a time lies in the range.
    pub fn contains(self, at_ms: i64) -> bool {
        (self.from_ms..=self.to_ms).contains(&at_ms)
    }

    /// Returns whether the ranges have a time in common.
    pub fn overlaps(self, other: Self) -> bool {
        self.from_ms <= other.to_ms && other.from_ms <= self.to_ms
    }
}

/// A graceful shutdown.
#[derive(Clone, Debug)]
pub struct GracefulStop {
    /// The node's name.
    pub node: String,
    /// From SIGTERM until the process exited.
    pub span: TimeRange,
}

/// The time in which one node was impaired.
#[derive(Clone, Debug)]
pub struct ImpairedNode {
    /// The node's name.
    pub node: String,
    /// From the beginning of the fault to its end.
    pub span: TimeRange,
}

/// The targets that a node owned at one moment.
#[derive(Clone, Debug)]
pub struct Listing {
    /// The node's name.
    pub node: String,
    /// When the node responded.
    pub at_ms: i64,
    /// The numbers of the targets.
    pub targets: Vec<usize>,
}

/// A change of the targets that one node has discovered.
#[derive(Clone, Debug)]
pub struct DiscoveryUpdate {
    /// The node's name.
    pub node: String,
    /// When its discovery exported the targets.
    pub at_ms: i64,
    /// The numbers of the targets.
    pub targets: Range<usize>,
}

/// A SIGKILL.
#[derive(Clone, Debug, Default)]
pub struct Kill {
    /// The node's name.
    pub node: String,
    /// From the signal until the process exited.
    pub span: TimeRange,
    /// When the killed process had become ready.
    pub ready_ms: i64,
    /// The targets that the node listed just before the signal.
    pub targets: Vec<usize>,
    /// The aggregates up to this timestamp had arrived before the signal.
    pub aggregated_ms: Option<i64>,
    /// Whether the other nodes needed its vote, because some were too new to be voters.
    pub was_vote_needed: bool,
    /// Whether the node's storage was deleted or never used again.
    pub storage_lost: bool,
    /// When the restarted node became ready.
    pub returned_ms: Option<i64>,
}

/// Time in which a process was runnable but had no CPU.
#[derive(Clone, Debug)]
pub struct Stall {
    /// `None` is the load test itself, which serves the targets and the receiver.
    pub node: Option<String>,
    /// The sampling period.
    pub span: TimeRange,
    /// The longest wait of any thread within the period.
    pub waited_ms: i64,
}

/// What the receiver did with a sample.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// A query would find it.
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
pub struct WrittenSample {
    /// The number of the target.
    pub target: usize,
    /// The number of the replica, or 0 without replication.
    pub replica: usize,
    /// A hash of the labels without the replica label.
    pub series: u64,
    /// The role of the series.
    pub metric: Metric,
    /// The sample's timestamp.
    pub timestamp_ms: i64,
    /// The bits of the value, which distinguish staleness markers from other NaNs.
    pub bits: u64,
    /// When the request arrived.
    pub arrival_ms: i64,
    /// The node that sent the request.
    pub sender: Arc<str>,
    /// What the receiver did with the sample.
    pub outcome: Outcome,
}

impl WrittenSample {
    pub(crate) fn sample(&self) -> Sample {
        Sample { ts_ms: self.timestamp_ms, bits: self.bits }
    }

    pub(crate) fn is_marker(&self) -> bool {
        self.bits == STALE_NAN_BITS
    }
}

/// A request that is wrong regardless of the samples before it.
#[derive(Clone, Debug)]
pub struct BadRequest {
    /// When it arrived.
    pub arrival_ms: i64,
    /// The node that sent it.
    pub sender: Arc<str>,
    /// What is wrong with it.
    pub reason: String,
}

/// The setup of a run and everything that was observed during it.
#[derive(Clone, Debug, Default)]
pub struct History {
    /// The scrape interval.
    pub interval_ms: i64,
    /// The response time of a slow target.
    pub latency_ms: i64,
    /// The replication factor.
    pub replicas: usize,
    /// The other settings.
    pub settings: Settings,
    /// Time zero of the schedule.
    pub start_ms: i64,
    /// Scrapes up to this time must have been delivered.
    pub end_ms: i64,
    /// The graceful shutdowns.
    pub stops: Vec<GracefulStop>,
    /// When a graceful stop began that left fewer than two running voters.
    pub voter_shortages_ms: Vec<i64>,
    /// The crashes.
    pub kills: Vec<Kill>,
    /// Reloads and connection resets, which can abort a request that the receiver has already stored.
    pub aborts: Vec<TimeRange>,
    /// The times in which the receiver stored nothing.
    pub outages: Vec<TimeRange>,
    /// The times in which a node was cut off from its peers.
    pub partitions: Vec<ImpairedNode>,
    /// From the first SIGSTOP to the last SIGCONT.
    pub suspensions: Vec<ImpairedNode>,
    /// What the other nodes owned during a partition or a suspension.
    pub listings: Vec<Listing>,
    /// The time in which the receiver rejected a node's credentials.
    pub denials: Vec<ImpairedNode>,
    /// The times in which discovery was slow, or failed on a node.
    pub discovery_faults: Vec<TimeRange>,
    /// In order of time. Empty if the run cannot observe them.
    pub discovery_updates: Vec<DiscoveryUpdate>,
    /// The times in which a documented procedure stopped all scraping.
    pub downtimes: Vec<TimeRange>,
    /// When discovery began to list a target, for those that were added during the run.
    pub added_ms: BTreeMap<usize, i64>,
    /// When discovery stopped listing a target.
    pub removed_ms: BTreeMap<usize, i64>,
    /// Whether the schedule keeps its only killed node down for longer than the backlog wait.
    pub has_late_return: bool,
    /// The times in which targets were slow.
    pub slow_targets: Vec<TimeRange>,
    /// The measured CPU waits.
    pub stalls: Vec<Stall>,
    /// The scrapes that each target served.
    pub scrapes: Vec<Vec<Scrape>>,
    /// In order of arrival.
    pub writes: Vec<WrittenSample>,
    /// The requests that were invalid as a whole.
    pub bad_requests: Vec<BadRequest>,
}

impl History {
    /// Returns when all nodes have applied a change of the targets.
    fn discovered_ms(&self, changed_ms: i64) -> i64 {
        let delay_ms = self.settings.discovery_ms;
        let extend = |due_ms: i64, fault: &TimeRange| {
            if fault.from_ms <= due_ms { due_ms.max(fault.to_ms + delay_ms) } else { due_ms }
        };
        self.discovery_faults.iter().fold(changed_ms + delay_ms, extend)
    }

    /// Returns when the owner of a removed target has written its staleness markers.
    fn markers_due_ms(&self, removed_ms: i64) -> i64 {
        self.discovered_ms(removed_ms) + self.interval_ms + MARKER_DELAY_MS
    }

    /// Returns when the markers of all removed targets have been written, if there are any.
    pub(crate) fn last_markers_due_ms(&self) -> Option<i64> {
        self.removed_ms.values().max().map(|removed_ms| self.markers_due_ms(*removed_ms))
    }

    fn is_removed(&self, target: usize, at_ms: i64) -> bool {
        self.removed_ms.get(&target).is_some_and(|removed_ms| *removed_ms <= at_ms)
    }

    /// Returns when a node's discovery dropped a removed target, if that was observed.
    fn dropped_ms(&self, node: &str, target: usize) -> Option<i64> {
        let mut updates = self.discovery_updates.iter().filter(|update| update.node == node);

        updates
            .find(|update| self.is_removed(target, update.at_ms) && !update.targets.contains(&target))
            .map(|update| update.at_ms)
    }

    /// How long the load test and the selected nodes waited for a CPU, in total.
    fn waited_ms(&self, span: TimeRange, selected: impl Fn(&str) -> bool) -> i64 {
        let counts =
            |stall: &&Stall| stall.span.overlaps(span) && stall.node.as_deref().is_none_or(&selected);
        self.stalls.iter().filter(counts).map(|stall| stall.waited_ms).sum()
    }

    /// The longest response time of a scrape that started within one interval of `at_ms`.
    fn latency_near(&self, at_ms: i64) -> i64 {
        let near = TimeRange::new(at_ms - self.interval_ms, at_ms + self.interval_ms);
        if self.slow_targets.iter().any(|slow| slow.overlaps(near)) { self.latency_ms } else { 0 }
    }

    /// Formats a time relative to the start of the schedule.
    pub fn format_time(&self, at_ms: i64) -> String {
        format!("{:.2}s", at_ms.saturating_sub(self.start_ms) as f64 / 1e3)
    }
}
