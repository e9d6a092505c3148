//! The impairment that a schedule has in addition to its ordinary events.

use serde::Serialize;

use super::{Event, Schedule, SeededRng, Step};

/// With twelve targets and a 2 s interval, an outage adds about 2 MB of backlog per second.
const LARGE_TARGET_SERIES: usize = 100_000;
/// How long a large backlog grows before the ordinary events begin.
const BACKLOG_GROWTH_MS: u64 = 90_000;
/// When a node is killed that returns late. The receiver has been down until then.
const LATE_KILL_MS: u64 = 20_000;
/// Its downtime covers the rest of the outage, the detection of the loss, and `--cluster.backlog-wait`.
const LATE_DOWNTIME_MS: u64 = 30_000;

/// A condition of a real cluster under which the events of a schedule happen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, clap::ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum Impairment {
    /// Only the ordinary events
    None,
    /// A node is cut off from its peers
    Partition,
    /// A node is suspended for 3.5 s of every 4 s
    Stalls,
    /// Discovery fails on one node
    StaleDiscovery,
    /// The receiver rejects the credentials of one node
    ExpiredToken,
    /// Three machines vanish in a row, and each is replaced
    RepeatedLosses,
    /// A rollout changes the receiver's URL
    ChangedUrl,
    /// The links between the nodes and to the receiver are slow
    SlowLink,
    /// The nodes have hundreds of MB of backlog
    LargeBacklog,
    /// A crashed node returns with a backlog after the others have stopped waiting for it
    LateReturn,
}

impl Impairment {
    /// Returns the impairment of a seed. A large backlog is rare, because it takes minutes.
    pub(super) fn of_seed(seed: u64) -> Self {
        let mut random = SeededRng { seed: !seed, counter: 0 };
        if random.one_in(30) {
            return Self::LargeBacklog;
        }

        let impairment = random.pick(&[
            Self::None,
            Self::Partition,
            Self::Stalls,
            Self::StaleDiscovery,
            Self::ExpiredToken,
            Self::RepeatedLosses,
            Self::ChangedUrl,
            Self::SlowLink,
        ]);

        // A separate draw keeps the impairments of the other seeds stable.
        if random.one_in(9) { Self::LateReturn } else { impairment }
    }

    /// Whether the traffic between nodes passes through relays. The address of a killed node then does not
    /// refuse connections, as if its machine had vanished.
    pub(in crate::chaos) fn needs_relays(self) -> bool {
        matches!(self, Self::Partition | Self::RepeatedLosses | Self::SlowLink | Self::LateReturn)
    }

    /// Whether it occupies a node, so that other events overlap it only in a larger cluster.
    pub(super) fn occupies_a_node(self) -> bool {
        matches!(self, Self::Partition | Self::Stalls)
    }

    /// Adds the impairment to a schedule.
    pub(super) fn apply(self, schedule: &mut Schedule, random: &mut SeededRng) {
        let staying: Vec<usize> = (1..=schedule.nodes).filter(|node| !schedule.removes(*node)).collect();
        let node = if staying.is_empty() { 1 } else { random.pick(&staying) };

        let event = match self {
            Self::None => return,
            Self::RepeatedLosses => return add_losses(schedule, random),
            Self::LargeBacklog => return add_backlog(schedule),
            Self::LateReturn => return add_late_return(schedule, random),
            Self::Partition => Event::Partition { node, for_ms: random.millis(3_000, 14_000) },
            Self::Stalls => Event::Stalls { node, count: random.pick(&[1, 2, 4]) },
            Self::StaleDiscovery => Event::StaleDiscovery { node, for_ms: random.millis(15_000, 22_000) },
            Self::ExpiredToken => Event::ExpiredToken { node, for_ms: random.millis(15_000, 30_000) },
            Self::ChangedUrl => Event::ChangeUrl { keep_storage: random.one_in(2) },
            Self::SlowLink => Event::SlowLink { for_ms: random.millis(15_000, 22_000) },
        };
        schedule.steps.push(Step { at_ms: random.millis(0, 8_000), event });
    }
}

/// Replaces the node events with losses.
fn add_losses(schedule: &mut Schedule, random: &mut SeededRng) {
    schedule.steps.retain(|step| !step.event.changes_members());

    let mut at_ms = random.millis(1_000, 4_000);
    for node in 1..=3 {
        let replacement = Event::Join { node: schedule.nodes + node };
        schedule.steps.push(Step { at_ms, event: Event::Kill { node } });
        schedule.steps.push(Step { at_ms: at_ms + random.millis(500, 5_000), event: replacement });
        at_ms += random.millis(6_000, 14_000);
    }
}

/// Puts the node events at the end of a long outage. An early restart spreads each target's backlog over
/// several nodes.
fn add_backlog(schedule: &mut Schedule) {
    schedule.series = LARGE_TARGET_SERIES;
    schedule.replicas = 1;
    schedule.interval_ms = 2_000;

    schedule.steps.retain(|step| step.event.changes_members());
    schedule.steps.iter_mut().for_each(|step| step.at_ms += BACKLOG_GROWTH_MS);

    let outage = Event::Outage { refuse_connections: false, for_ms: BACKLOG_GROWTH_MS + super::LENGTH_MS };
    schedule.steps.push(Step { at_ms: 0, event: outage });
    schedule.steps.push(Step { at_ms: 10_000, event: Event::Restart { node: 1, keep_storage: false } });
}

/// Replaces the events with a crash in an outage, and a return that is too late. The receiver is slow then,
/// so that it takes long to reject the backlog. In half of the schedules, the node is replaced meanwhile.
fn add_late_return(schedule: &mut Schedule, random: &mut SeededRng) {
    schedule
        .steps
        .retain(|step| matches!(step.event, Event::SlowTargets { .. } | Event::SlowDiscovery { .. }));

    let node = 1 + random.below(schedule.nodes as u64) as usize;
    let outage = Event::Outage { refuse_connections: random.one_in(2), for_ms: LATE_KILL_MS + 1_000 };
    let crash = Event::KillAndRestart { node, down_ms: LATE_DOWNTIME_MS, keep_storage: true };
    let return_ms = LATE_KILL_MS + LATE_DOWNTIME_MS;

    schedule.steps.push(Step { at_ms: 0, event: outage });
    schedule.steps.push(Step { at_ms: LATE_KILL_MS, event: crash });
    schedule.steps.push(Step { at_ms: return_ms, event: Event::SlowLink { for_ms: 25_000 } });

    if random.one_in(2) {
        let at_ms = return_ms + random.millis(1_000, 8_000);
        schedule.steps.push(Step { at_ms, event: Event::Restart { node, keep_storage: false } });
    }
}
