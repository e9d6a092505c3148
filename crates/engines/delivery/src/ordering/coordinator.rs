//! Turns the reports of one round into limits, and decides when a peer is no longer waited for.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use hashbrown::HashMap;
use tokio::time::Instant;

use super::{Activity, BacklogReport, Round};
use crate::queue::{EARLIEST_TIME, HeldPushes, Release, TenantBound, keep_oldest};

/// The longest wait for an unresponsive member that is not behind. By then it has either sent the data of its
/// last seconds, or been declared lost.
const MAX_WAIT_WITHOUT_BACKLOG: Duration = Duration::from_secs(10);
/// How long [`Coordinator::record_reachable`] is valid.
const REACHABLE_WINDOW: Duration = Duration::from_secs(10);
/// How often in a row a pushed source may alternate with other nodes without catching up. Each turn takes a
/// round and a request, so nodes that get the source's data more often would fall behind without end.
pub(super) const MAX_TURNS: u32 = 200;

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
    /// Returns the time of the node's oldest data of each source, or `None` if it may have any data. It omits
    /// [`Self::failing_tenants`].
    fn backlog(&self, round: &Round, is_outage: bool) -> Option<Vec<(u64, i64)>> {
        match self {
            Self::Reported(report) | Self::Leaving(report) => {
                let tenants = report.tenants.iter().filter(|bound| self.is_cause_of(bound, round));
                let tenants = tenants.map(|bound| (bound.source, bound.time));
                Some(report.oldest.iter().copied().chain(tenants).collect())
            }
            // The list may lack the sources of the node's last second. In an outage, waiting costs nothing.
            Self::Missing(_, Some(sources)) if !is_outage => {
                // The list has no times, so the data may be older than any other.
                Some(sources.iter().map(|source| (*source, EARLIEST_TIME)).collect())
            }
            Self::Unresponsive | Self::UnresponsiveWithoutBacklog | Self::Missing(..) => None,
        }
    }

    /// Returns the node's data that is late because of its tenant, and would be late on any node.
    fn failing_tenants<'a>(&'a self, round: &'a Round) -> impl Iterator<Item = TenantBound> {
        let bounds = match self {
            Self::Reported(report) | Self::Leaving(report) => &report.tenants[..],
            Self::Unresponsive | Self::UnresponsiveWithoutBacklog | Self::Missing(..) => &[],
        };
        bounds.iter().copied().filter(|bound| !self.is_cause_of(bound, round))
    }

    /// Returns whether the node itself is the reason why it has not delivered a tenant's data.
    fn is_cause_of(&self, bound: &TenantBound, round: &Round) -> bool {
        self.is_unavailable()
            && (self.has_activity(Activity::Stuck) || round.served_tenants.contains(&bound.tenant))
    }

    /// Returns whether the node has reported this activity.
    #[must_use]
    pub fn has_activity(&self, activity: Activity) -> bool {
        matches!(self, Self::Reported(report) | Self::Leaving(report) if report.activity == activity)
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
    /// The lower limits of single tenants, sorted.
    pub tenant_limits: Vec<TenantBound>,
    /// The nodes that this one waits for.
    pub awaited: BTreeSet<String>,
    /// The nodes whose wait timed out in this round. The receiver may reject their older data.
    pub abandoned: BTreeSet<String>,
    /// The number of sources that stopped waiting for those nodes.
    pub expired_sources: usize,
    /// Whether requests fail on some node and succeed on none.
    pub is_outage: bool,
    /// Whether an awaited node is behind or absent. The caller sets this, because it knows the members.
    pub awaits_backlog: bool,
    /// Whether the limits differ from those of the previous round.
    pub has_changed: bool,
}

/// What some nodes together allow.
#[derive(Default)]
struct Constraints {
    nodes: BTreeSet<String>,
    oldest: HashMap<u64, i64>,
    /// Whether one of the nodes may have older data of any source.
    is_unknown: bool,
}

impl Constraints {
    fn add(&mut self, name: &str, backlog: Option<Vec<(u64, i64)>>) {
        self.nodes.insert(name.to_owned());
        self.is_unknown |= backlog.is_none();

        for (source, time) in backlog.into_iter().flatten() {
            keep_oldest(&mut self.oldest, source, time);
        }
    }

    fn release(&self, source: u64) -> Release {
        if self.is_unknown {
            return Release::Nothing;
        }
        self.oldest.get(&source).map_or(Release::All, |oldest| Release::UpTo(*oldest))
    }
}

/// The observations of one round.
struct Situation<'a> {
    round: &'a Round,
    peers: &'a BTreeMap<String, PeerState>,
    /// The time since the previous round that counts towards the timeouts.
    elapsed: Duration,
    is_outage: bool,
}

/// The state of a period in which something is held.
#[derive(Debug, Default)]
struct Wait {
    /// How long each source has waited for unavailable nodes while the receiver worked.
    waited_for: HashMap<u64, Duration>,
    /// How long this node has been out of memory while the nodes that it waits for did nothing.
    stalled_for: Duration,
    turns: HashMap<u64, Turns>,
    previous: Decision,
}

/// The progress of a pushed source that alternates with other nodes.
#[derive(Clone, Copy, Debug)]
struct Turns {
    count: u32,
    /// The limits of the first and of the latest round.
    limits: [i64; 2],
    /// The time between those rounds, without outages.
    elapsed: Duration,
}

impl Turns {
    const fn new(limit: i64) -> Self {
        Self { count: 0, limits: [limit; 2], elapsed: Duration::ZERO }
    }

    fn is_catching_up(&self) -> bool {
        let [first, latest] = self.limits;
        i128::from(latest) - i128::from(first) > self.elapsed.as_millis() as i128
    }
}

/// Keeps the timeouts of one endpoint between rounds.
#[derive(Debug, Default)]
pub struct Coordinator {
    timeout: Duration,
    last_round: Option<Instant>,
    reachable_at: Option<Instant>,
    /// How long each member has not responded, or has failed to deliver while others could.
    unavailable_for: BTreeMap<String, Duration>,
    /// `None` if nothing has been held since the last round.
    wait: Option<Wait>,
}

impl Coordinator {
    /// Creates a coordinator that waits for unavailable nodes for `timeout`.
    #[must_use]
    pub fn new(timeout: Duration) -> Self {
        Self { timeout, ..Self::default() }
    }

    /// Notes that nothing is held. The time until the next round counts towards no timeout.
    pub fn suspend(&mut self) {
        self.wait = None;
    }

    /// Notes that this node could deliver although its peers fail, so that there is no outage.
    pub fn record_reachable(&mut self, now: Instant) {
        self.reachable_at = Some(now);
    }

    /// Decides what may be sent, given the state of every other node.
    pub fn decide(&mut self, round: &Round, peers: &BTreeMap<String, PeerState>, now: Instant) -> Decision {
        let is_outage = self.is_outage(round, peers, now);
        let situation = Situation { round, peers, elapsed: self.begin_round(now), is_outage };
        self.advance_node_timeouts(&situation);

        let mut wait = self.wait.take().unwrap_or_default();
        let mut decision = Decision { is_outage, ..Decision::default() };
        let mut available = Constraints::default();
        let mut unavailable = Constraints::default();
        for (name, state) in peers {
            let backlog = state.backlog(round, is_outage);
            if backlog.as_ref().is_some_and(Vec::is_empty) {
                continue;
            }

            if !state.is_unavailable() {
                // This wait has no timeout: fresh samples would make the receiver reject the node's backlog.
                available.add(name, backlog);
            } else if is_outage || !self.has_timed_out(name, state) {
                unavailable.add(name, backlog);
            } else if wait.previous.awaited.contains(name) {
                // The node stays timed out in later rounds, but is reported only in the first.
                decision.abandoned.insert(name.clone());
                decision.expired_sources = round.sources.len();
            }
        }
        decision.awaited = &available.nodes | &unavailable.nodes;

        let expired_sources = wait.advance(&situation, &unavailable, self.timeout);
        for &source in &round.sources {
            let has_expired = !is_outage && wait.waited_for.get(&source) >= Some(&self.timeout);
            let release = if has_expired { Release::All } else { unavailable.release(source) };
            decision.limits.push((source, release.min(available.release(source))));
        }
        if expired_sources > 0 {
            decision.abandoned.append(&mut unavailable.nodes);
            decision.expired_sources = decision.expired_sources.max(expired_sources);
        }

        decision.await_tenants(round, peers, &wait.previous);

        // A source without a new limit keeps the one from an earlier round, which is still valid.
        decision.limits.retain(|(_, release)| *release > Release::Nothing);
        decision.limits.sort_unstable();
        decision.has_changed = decision.limits != wait.previous.limits;
        wait.break_deadlock(&situation, self.timeout, &mut decision);
        wait.limit_pushes(&situation, &mut decision);

        self.wait = Some(Wait { previous: decision.clone(), ..wait });
        decision
    }

    /// Returns the time since the previous round that counts towards the timeouts.
    fn begin_round(&mut self, now: Instant) -> Duration {
        let elapsed = self.last_round.replace(now).map_or(Duration::ZERO, |last| now - last);
        if self.wait.is_some() {
            return elapsed;
        }

        // An unavailable peer may have recovered unnoticed during a long suspension.
        if elapsed > self.timeout {
            self.unavailable_for.clear();
        }
        Duration::ZERO
    }

    fn is_outage(&self, round: &Round, peers: &BTreeMap<String, PeerState>, now: Instant) -> bool {
        let is_reachable = self.reachable_at.is_some_and(|at| now - at < REACHABLE_WINDOW);
        let is_receiver_up = is_reachable || any_node_is(Activity::Delivering, round, peers);

        !is_receiver_up && any_node_is(Activity::Failing, round, peers) && !self.timeout.is_zero()
    }

    fn advance_node_timeouts(&mut self, situation: &Situation<'_>) {
        let mut previous_times = std::mem::take(&mut self.unavailable_for);
        for (name, state) in situation.peers {
            if !state.is_unavailable() || matches!(state, PeerState::Missing(..)) {
                continue;
            }

            // Failing requests show nothing about a node while those of all nodes fail.
            let is_excused = situation.is_outage && state.has_activity(Activity::Failing);
            let elapsed = if is_excused { Duration::ZERO } else { situation.elapsed };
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
}

impl Decision {
    /// Adds the waits for failing tenants. They have no timeout, because the newer data would fail as well.
    /// They end once held data fills the queue, which would delay the other tenants.
    fn await_tenants(&mut self, round: &Round, peers: &BTreeMap<String, PeerState>, previous: &Self) {
        for (name, state) in peers {
            let bounds = Vec::from_iter(state.failing_tenants(round));
            if bounds.is_empty() {
                continue;
            }

            if !round.is_full {
                self.awaited.insert(name.clone());
                self.tenant_limits.extend(bounds);
            } else if !previous.tenant_limits.is_empty() {
                self.abandoned.insert(name.clone());
                self.expired_sources = self.expired_sources.max(bounds.len());
            }
        }
        self.tenant_limits.sort_unstable();
    }
}

/// Returns whether this node or one of its peers has reported `activity`.
fn any_node_is(activity: Activity, round: &Round, peers: &BTreeMap<String, PeerState>) -> bool {
    round.activity == activity || peers.values().any(|peer| peer.has_activity(activity))
}

impl Wait {
    /// Advances the timeouts of the sources, and returns how many have just expired. A source has one timeout
    /// for all unavailable nodes, so that the waits for successive losses do not add up.
    fn advance(&mut self, situation: &Situation<'_>, unavailable: &Constraints, timeout: Duration) -> usize {
        let earlier_times = std::mem::take(&mut self.waited_for);
        let mut expired = 0;

        for &source in &situation.round.sources {
            let earlier = earlier_times.get(&source).copied();
            let is_waiting = unavailable.release(source) < Release::All && !situation.is_outage;
            let advanced = earlier.map_or(Duration::ZERO, |time| time + situation.elapsed);
            let time = if is_waiting { Some(advanced) } else { earlier };

            expired += usize::from(earlier < Some(timeout) && time >= Some(timeout));
            self.waited_for.extend(time.map(|time| (source, time)));
        }

        // The hold of a pushed source need never end, so its timeout ends with the incident.
        for HeldPushes { source, .. } in &situation.round.pushed {
            if unavailable.release(*source) == Release::All {
                self.waited_for.remove(source);
            }
        }
        expired
    }

    /// Limits pushed sources to the payloads that had arrived when the round began, and ends their wait after
    /// [`MAX_TURNS`].
    fn limit_pushes(&mut self, situation: &Situation<'_>, decision: &mut Decision) {
        let Situation { round, elapsed, is_outage, .. } = *situation;
        let mut earlier_turns = std::mem::take(&mut self.turns);

        for &HeldPushes { source, oldest, newest } in &round.pushed {
            let Ok(index) = decision.limits.binary_search_by_key(&source, |(source, _)| *source) else {
                continue;
            };
            let limit = &mut decision.limits[index].1;
            let time = match *limit {
                Release::UpTo(time) if time < newest => time,
                _ => {
                    *limit = Release::UpTo(newest);
                    continue;
                }
            };

            let earlier = earlier_turns.remove(&source);
            let is_turn = earlier.is_none_or(|turns| turns.limits[1] != time)
                && oldest.is_some_and(|oldest| oldest <= time);
            let mut turns = earlier.unwrap_or(Turns::new(time));
            turns.count += u32::from(is_turn);
            turns.limits[1] = time;
            turns.elapsed += if is_outage { Duration::ZERO } else { elapsed };

            if turns.count <= MAX_TURNS {
                self.turns.insert(source, turns);
            } else if !turns.is_catching_up() {
                *limit = Release::UpTo(newest);
                decision.abandoned.extend(decision.awaited.iter().cloned());
                decision.expired_sources += 1;
            }
        }
    }

    /// Releases everything if no node makes progress. Two nodes that are out of memory can each have the data
    /// that the other needs deep in their logs.
    fn break_deadlock(&mut self, situation: &Situation<'_>, timeout: Duration, decision: &mut Decision) {
        let Situation { round, peers, elapsed, is_outage } = *situation;
        let awaited: Vec<&PeerState> = decision.awaited.iter().filter_map(|name| peers.get(name)).collect();
        let are_peers_idle = awaited.iter().all(|peer| peer.has_activity(Activity::Idle));

        let is_stalled = round.is_full
            && round.activity == Activity::Idle
            && awaited.iter().all(|peer| matches!(peer, PeerState::Reported(_)))
            && !decision.has_changed
            // A busy peer may be waiting for data that this node cannot read until it frees memory.
            && (are_peers_idle || round.waits_for_own_log && !is_outage);

        self.stalled_for = if is_stalled { self.stalled_for + elapsed } else { Duration::ZERO };
        if is_stalled && self.stalled_for >= timeout {
            decision.limits.iter_mut().for_each(|(_, limit)| *limit = Release::All);
            decision.abandoned.append(&mut decision.awaited);
            decision.expired_sources = round.sources.len();
        }
    }
}
