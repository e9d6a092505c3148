//! Turns the reports of one round into limits, and decides when a peer is no longer waited for.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use hashbrown::HashMap;
use tokio::time::Instant;

use super::{Activity, BacklogReport, Round};
use crate::queue::Release;

/// The longest wait for an unresponsive member that is not behind. By then it has either sent the data of its
/// last seconds, or been declared lost.
const MAX_WAIT_WITHOUT_BACKLOG: Duration = Duration::from_secs(10);
/// How long [`Coordinator::record_reachable`] is valid.
const REACHABLE_WINDOW: Duration = Duration::from_secs(10);

/// The state of another node, as observed in one round.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PeerState {
    /// The node has reported its backlog.
    Reported(BacklogReport),
    /// The node has reported its backlog, and is about to transfer it. Its grace period limits the wait.
    Leaving(BacklogReport),
    /// The node is a member that may be behind, but it has not reported.
    Unresponsive,
    /// The node is a member that was not behind, but it has not reported.
    UnresponsiveWithoutBacklog,
    /// The node disappeared this long ago, and it may have a backlog on its disk: of these sources of the
    /// round, if that is known.
    Missing(Duration, Option<Vec<u64>>),
}

impl PeerState {
    fn report(&self) -> Option<&BacklogReport> {
        match self {
            Self::Reported(report) | Self::Leaving(report) => Some(report),
            Self::Unresponsive | Self::UnresponsiveWithoutBacklog | Self::Missing(..) => None,
        }
    }

    /// Returns the time of the node's oldest data of each source, or `None` if it may have any data.
    fn backlog(&self, is_outage: bool) -> Option<Vec<(u64, i64)>> {
        match self {
            // The list may lack the sources of the node's last second. In an outage, waiting costs nothing.
            Self::Missing(_, Some(sources)) if !is_outage => {
                Some(sources.iter().map(|source| (*source, i64::MIN)).collect())
            }
            _ => self.report().map(|report| report.oldest.clone()),
        }
    }

    /// Returns whether the node has reported this activity.
    #[must_use]
    pub fn has_activity(&self, activity: Activity) -> bool {
        self.report().is_some_and(|report| report.activity == activity)
    }

    /// Returns whether the node may never deliver its backlog, so that the wait for it needs a timeout.
    fn is_unavailable(&self) -> bool {
        match self {
            Self::Reported(report) => matches!(report.activity, Activity::Failing | Activity::Stuck),
            Self::Leaving(_) => false,
            Self::Unresponsive | Self::UnresponsiveWithoutBacklog | Self::Missing(..) => true,
        }
    }
}

/// The result of a round.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Decision {
    /// What may be sent of each source. A source is absent while it waits for a node whose backlog is
    /// unknown.
    pub limits: Vec<(u64, Release)>,
    /// The nodes that this one waits for.
    pub awaited: BTreeSet<String>,
    /// The nodes whose wait timed out in this round. The receiver may reject their older data.
    pub abandoned: BTreeSet<String>,
    /// The number of sources that stopped waiting for those nodes.
    pub expired_sources: usize,
    /// Whether requests fail on some node and succeed on none.
    pub is_outage: bool,
    /// Whether the limits differ from those of the previous round.
    pub has_changed: bool,
}

/// What some nodes together allow.
#[derive(Default)]
struct Constraints<'a> {
    nodes: Vec<&'a String>,
    oldest: HashMap<u64, i64>,
    /// Whether one of the nodes may have older data of any source.
    is_unknown: bool,
}

impl<'a> Constraints<'a> {
    fn add(&mut self, name: &'a String, backlog: Option<Vec<(u64, i64)>>) {
        self.nodes.push(name);
        self.is_unknown |= backlog.is_none();

        for (source, time) in backlog.into_iter().flatten() {
            self.oldest.entry(source).and_modify(|oldest| *oldest = time.min(*oldest)).or_insert(time);
        }
    }

    fn release(&self, source: u64) -> Release {
        if self.is_unknown {
            return Release::Nothing;
        }
        self.oldest.get(&source).map_or(Release::All, |oldest| Release::UpTo(*oldest))
    }
}

/// Keeps the timeouts of one endpoint between rounds.
#[derive(Debug)]
pub struct Coordinator {
    timeout: Duration,
    last_round: Option<Instant>,
    /// Whether nothing has been held since the last round.
    is_suspended: bool,
    reachable_at: Option<Instant>,
    /// How long each member has not responded, or has failed to deliver while others could.
    unavailable_for: BTreeMap<String, Duration>,
    /// How long each source has waited for unavailable nodes while the receiver worked.
    waited_for: HashMap<u64, Duration>,
    /// How long this node has been out of memory while the nodes that it waits for did nothing.
    stalled_for: Duration,
    previous: Decision,
}

impl Coordinator {
    /// Creates a coordinator that waits for unavailable nodes for `timeout`.
    #[must_use]
    pub fn new(timeout: Duration) -> Self {
        Self {
            timeout,
            last_round: None,
            is_suspended: true,
            reachable_at: None,
            unavailable_for: BTreeMap::new(),
            waited_for: HashMap::new(),
            stalled_for: Duration::ZERO,
            previous: Decision::default(),
        }
    }

    /// Notes that nothing is held. The time until the next round counts towards no timeout.
    pub fn suspend(&mut self) {
        self.is_suspended = true;
        self.waited_for = HashMap::new();
        self.stalled_for = Duration::ZERO;
        self.previous = Decision::default();
    }

    /// Notes that this node could deliver although its peers fail, so that there is no outage.
    pub fn record_reachable(&mut self, now: Instant) {
        self.reachable_at = Some(now);
    }

    /// Decides what may be sent, given the state of every other node.
    pub fn decide(&mut self, round: &Round, peers: &BTreeMap<String, PeerState>, now: Instant) -> Decision {
        let elapsed = self.begin_round(now);
        let is_outage = self.is_outage(round, peers, now);
        self.advance_node_timeouts(peers, elapsed, is_outage);

        let mut decision = Decision { is_outage, ..Decision::default() };
        let mut available = Constraints::default();
        let mut unavailable = Constraints::default();
        for (name, state) in peers {
            let backlog = state.backlog(is_outage);
            if backlog.as_ref().is_some_and(Vec::is_empty) {
                continue;
            }

            if !state.is_unavailable() {
                available.add(name, backlog);
            } else if is_outage || !self.has_timed_out(name, state) {
                unavailable.add(name, backlog);
            } else if self.previous.awaited.contains(name) {
                decision.abandoned.insert(name.clone());
                decision.expired_sources = round.sources.len();
            }
        }
        decision.awaited = available.nodes.iter().chain(&unavailable.nodes).copied().cloned().collect();

        self.limit_sources(round, &available, &unavailable, elapsed, &mut decision);
        decision.has_changed = decision.limits != self.previous.limits;
        self.break_deadlock(round, peers, elapsed, &mut decision);

        self.previous = decision.clone();
        decision
    }

    /// Returns the time since the previous round that counts towards the timeouts.
    fn begin_round(&mut self, now: Instant) -> Duration {
        let elapsed = self.last_round.replace(now).map_or(Duration::ZERO, |last| now - last);
        if !std::mem::take(&mut self.is_suspended) {
            return elapsed;
        }

        // An unavailable peer may have recovered unnoticed during a long suspension.
        if elapsed > self.timeout {
            self.unavailable_for.clear();
        }
        Duration::ZERO
    }

    fn is_outage(&self, round: &Round, peers: &BTreeMap<String, PeerState>, now: Instant) -> bool {
        let any_node_is =
            |activity| round.activity == activity || peers.values().any(|peer| peer.has_activity(activity));
        let is_reachable = self.reachable_at.is_some_and(|at| now - at < REACHABLE_WINDOW);
        let is_receiver_up = is_reachable || any_node_is(Activity::Delivering);

        !is_receiver_up && any_node_is(Activity::Failing) && !self.timeout.is_zero()
    }

    fn advance_node_timeouts(
        &mut self,
        peers: &BTreeMap<String, PeerState>,
        elapsed: Duration,
        is_outage: bool,
    ) {
        let mut previous_times = std::mem::take(&mut self.unavailable_for);
        for (name, state) in peers {
            if !state.is_unavailable() || matches!(state, PeerState::Missing(..)) {
                continue;
            }

            // Failing requests show nothing about a node while those of all nodes fail.
            let is_excused = is_outage && state.has_activity(Activity::Failing);
            let elapsed = if is_excused { Duration::ZERO } else { elapsed };
            let time = previous_times.remove(name).map_or(Duration::ZERO, |time| time + elapsed);
            self.unavailable_for.insert(name.clone(), time);
        }
    }

    fn has_timed_out(&self, name: &str, state: &PeerState) -> bool {
        let unavailable_for = self.unavailable_for.get(name).copied().unwrap_or_default();
        match state {
            PeerState::Missing(missing_for, _) => *missing_for >= self.timeout,
            PeerState::UnresponsiveWithoutBacklog => {
                unavailable_for >= self.timeout.min(MAX_WAIT_WITHOUT_BACKLOG)
            }
            _ => unavailable_for >= self.timeout,
        }
    }

    /// Sets the limit of each source. A source has one timeout for all unavailable nodes, so that the waits
    /// for successive losses do not add up.
    fn limit_sources(
        &mut self,
        round: &Round,
        available: &Constraints<'_>,
        unavailable: &Constraints<'_>,
        elapsed: Duration,
        decision: &mut Decision,
    ) {
        let previous_times = std::mem::take(&mut self.waited_for);
        let mut expired_sources = 0;

        for &source in &round.sources {
            let mut release = unavailable.release(source);
            let previous_time = previous_times.get(&source).copied();
            let is_waiting = release < Release::All && !decision.is_outage;
            let time = if is_waiting {
                Some(previous_time.map_or(Duration::ZERO, |time| time + elapsed))
            } else {
                previous_time
            };
            self.waited_for.extend(time.map(|time| (source, time)));

            if is_waiting && time >= Some(self.timeout) {
                release = Release::All;
                expired_sources += usize::from(previous_time < Some(self.timeout));
            }

            // A source without a new limit keeps the one from an earlier round, which is still valid.
            let release = release.min(available.release(source));
            if release > Release::Nothing {
                decision.limits.push((source, release));
            }
        }
        decision.limits.sort_unstable();

        if expired_sources > 0 {
            decision.abandoned.extend(unavailable.nodes.iter().copied().cloned());
            decision.expired_sources = decision.expired_sources.max(expired_sources);
        }
    }

    /// Releases everything if no node makes progress. Two nodes that are out of memory can each have the data
    /// that the other needs deep in their logs.
    fn break_deadlock(
        &mut self,
        round: &Round,
        peers: &BTreeMap<String, PeerState>,
        elapsed: Duration,
        decision: &mut Decision,
    ) {
        let awaited = || decision.awaited.iter().filter_map(|name| peers.get(name));
        let are_peers_idle = awaited().all(|peer| peer.has_activity(Activity::Idle));
        let is_stalled = round.is_full
            && round.activity == Activity::Idle
            && awaited().all(|peer| matches!(peer, PeerState::Reported(_)))
            && !decision.has_changed
            // A busy peer may be waiting for data that this node cannot read until it frees memory.
            && (are_peers_idle || round.waits_for_own_log && !decision.is_outage);

        self.stalled_for = if is_stalled { self.stalled_for + elapsed } else { Duration::ZERO };
        if is_stalled && self.stalled_for >= self.timeout {
            decision.limits.iter_mut().for_each(|(_, limit)| *limit = Release::All);
            decision.abandoned.append(&mut decision.awaited);
            decision.expired_sources = round.sources.len();
        }
    }
}
