//! Turns the reports of one round into limits, and decides when a peer is no longer waited for.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use hashbrown::HashMap;
use tokio::time::Instant;

use super::{Activity, BacklogReport, Round};

/// The state of another node, as observed in one round.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PeerState {
    /// The node has reported its backlog.
    Reported(BacklogReport),
    /// The node is a member, but it has not reported.
    Unresponsive,
    /// The node disappeared this long ago, and it may have a backlog on its disk.
    Missing(Duration),
}

/// The result of a round.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Decision {
    /// For each source, the newest time that may be sent. Empty while the backlog of some node is unknown.
    pub limits: Vec<(u64, i64)>,
    /// The nodes that this one waits for.
    pub awaited: BTreeSet<String>,
    /// The nodes whose wait timed out in this round. The receiver may reject their older data.
    pub abandoned: BTreeSet<String>,
    /// Whether the limits differ from those of the previous round.
    pub has_changed: bool,
}

/// Keeps the timeouts of one endpoint between rounds.
#[derive(Debug)]
pub struct Coordinator {
    timeout: Duration,
    last_round: Option<Instant>,
    /// Whether nothing has been held since the last round.
    is_suspended: bool,
    /// How long each member has not responded, or has failed to deliver while others could.
    unavailable_for: BTreeMap<String, Duration>,
    /// How long this node has been out of memory while the nodes that it waits for did nothing.
    stalled_for: Duration,
    previous: Decision,
}

impl Coordinator {
    /// Creates a coordinator that waits for an unavailable node for `timeout`.
    #[must_use]
    pub fn new(timeout: Duration) -> Self {
        Self {
            timeout,
            last_round: None,
            is_suspended: true,
            unavailable_for: BTreeMap::new(),
            stalled_for: Duration::ZERO,
            previous: Decision::default(),
        }
    }

    /// Notes that nothing is held. The time until the next round counts towards no timeout.
    pub fn suspend(&mut self) {
        (self.is_suspended, self.stalled_for, self.previous) = (true, Duration::ZERO, Decision::default());
    }

    /// Decides what may be sent, given the state of every other node.
    pub fn decide(&mut self, round: &Round, peers: &BTreeMap<String, PeerState>, now: Instant) -> Decision {
        let mut elapsed = self.last_round.replace(now).map_or(Duration::ZERO, |last| now - last);
        if std::mem::take(&mut self.is_suspended) {
            // An unavailable peer may have recovered unnoticed during a long suspension.
            if elapsed > self.timeout {
                self.unavailable_for.clear();
            }
            elapsed = Duration::ZERO;
        }
        let reports = || {
            peers.iter().filter_map(|(name, state)| match state {
                PeerState::Reported(report) => Some((name, report)),
                _ => None,
            })
        };
        let any_node_is = |activity| {
            round.activity == activity || reports().any(|(_, peer_report)| peer_report.activity == activity)
        };
        let is_receiver_up = any_node_is(Activity::Delivering);
        let is_outage = !is_receiver_up && any_node_is(Activity::Failing) && !self.timeout.is_zero();
        self.advance_timeouts(peers, elapsed, is_receiver_up);

        let mut limits: HashMap<u64, i64> = round.sources.iter().map(|source| (*source, i64::MAX)).collect();
        let (mut decision, mut is_unknown) = (Decision::default(), false);
        for (name, state) in peers {
            if matches!(state, PeerState::Reported(report) if report.oldest.is_empty()) {
                continue;
            }
            let unavailable_for = match state {
                PeerState::Missing(missing_for) => Some(*missing_for),
                _ => self.unavailable_for.get(name).copied(),
            };
            if !is_outage && unavailable_for.is_some_and(|time| time >= self.timeout) {
                decision.abandoned.extend(self.previous.awaited.get(name).cloned());
                continue;
            }
            decision.awaited.insert(name.clone());
            let PeerState::Reported(report) = state else {
                is_unknown = true;
                continue;
            };
            for (source, oldest) in &report.oldest {
                if let Some(limit) = limits.get_mut(source) {
                    *limit = (*limit).min(*oldest);
                }
            }
        }
        if !is_unknown {
            decision.limits = round.sources.iter().map(|source| (*source, limits[source])).collect();
            decision.limits.sort_unstable();
        }
        decision.has_changed = decision.limits != self.previous.limits;

        // Two nodes that are out of memory can each have the data that the other needs deep in their logs.
        let is_idle = |(name, report): (&String, &BacklogReport)| {
            report.activity == Activity::Idle || !decision.awaited.contains(name)
        };
        let is_stalled = round.is_full
            && round.activity == Activity::Idle
            && !is_unknown
            && !decision.has_changed
            // A busy peer may be waiting for data that this node cannot read until it frees memory.
            && (reports().all(is_idle) || round.waits_for_own_log && !is_outage);
        self.stalled_for = if is_stalled { self.stalled_for + elapsed } else { Duration::ZERO };
        if is_stalled && self.stalled_for >= self.timeout {
            decision.limits.iter_mut().for_each(|(_, limit)| *limit = i64::MAX);
            decision.abandoned.append(&mut decision.awaited);
        }
        self.previous = decision.clone();
        decision
    }

    fn advance_timeouts(
        &mut self,
        peers: &BTreeMap<String, PeerState>,
        elapsed: Duration,
        is_receiver_up: bool,
    ) {
        let mut previous_times = std::mem::take(&mut self.unavailable_for);
        for (name, state) in peers {
            let timeout_advances = match state {
                PeerState::Unresponsive => true,
                PeerState::Reported(report) if report.activity == Activity::Stuck => true,
                PeerState::Reported(report) if report.activity == Activity::Failing => is_receiver_up,
                PeerState::Reported(_) | PeerState::Missing(_) => continue,
            };
            let time =
                previous_times.remove(name).map(|time| if timeout_advances { time + elapsed } else { time });
            self.unavailable_for.insert(name.clone(), time.unwrap_or_default());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Activity::{Delivering, Failing, Idle};
    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(30);

    /// A node that holds source 7.
    struct Node {
        coordinator: Coordinator,
        now: Instant,
        is_full: bool,
        waits_for_own_log: bool,
    }

    impl Node {
        fn new() -> Self {
            Self {
                coordinator: Coordinator::new(TIMEOUT),
                now: Instant::now(),
                is_full: false,
                waits_for_own_log: false,
            }
        }

        /// Runs a round each second, and returns the last decision.
        fn run(&mut self, rounds: u32, activity: Activity, peers: &[(&str, PeerState)]) -> Decision {
            let peers = peers.iter().map(|(name, state)| ((*name).to_owned(), state.clone())).collect();
            let round = Round {
                sources: vec![7],
                activity,
                is_full: self.is_full,
                waits_for_own_log: self.waits_for_own_log,
                epoch: 0,
            };
            let decide = |_| {
                self.now += Duration::from_secs(1);
                self.coordinator.decide(&round, &peers, self.now)
            };
            (0..rounds).map(decide).collect::<Vec<_>>().pop().unwrap()
        }
    }

    fn reported(time: i64, activity: Activity) -> PeerState {
        PeerState::Reported(BacklogReport { activity, oldest: vec![(7, time)] })
    }

    #[test]
    fn limit_is_oldest_data_of_any_peer() {
        let empty = PeerState::Reported(BacklogReport::default());
        let decision =
            Node::new().run(1, Idle, &[("a", reported(20, Idle)), ("b", reported(10, Idle)), ("c", empty)]);
        assert_eq!((decision.limits, decision.awaited.len()), (vec![(7, 10)], 2));
        assert_eq!(Node::new().run(1, Idle, &[]).limits, [(7, i64::MAX)]);
    }

    #[test]
    fn idle_node_detects_outage_from_peer_reports() {
        assert_eq!(Node::new().run(3600, Idle, &[("a", reported(10, Failing))]).limits, [(7, 10)]);
    }

    #[test]
    fn peer_draining_long_backlog_never_times_out() {
        let mut node = Node { is_full: true, ..Node::new() };
        assert_eq!(node.run(3600, Idle, &[("a", reported(10, Delivering))]).limits, [(7, 10)]);
    }

    #[test]
    fn failing_or_unresponsive_peer_times_out() {
        for state in [reported(10, Failing), PeerState::Unresponsive] {
            let (mut node, peers) = (Node::new(), [("a", state)]);
            assert_eq!(node.run(30, Delivering, &peers).awaited.len(), 1);
            let decision = node.run(1, Delivering, &peers);
            assert_eq!((decision.limits, decision.abandoned.len()), (vec![(7, i64::MAX)], 1));
            assert!(
                node.run(1, Delivering, &peers).abandoned.is_empty(),
                "an abandoned peer is reported only once"
            );
        }
    }

    #[test]
    fn peer_with_failed_disk_times_out_while_no_node_delivers() {
        let (mut node, peers) = (Node::new(), [("a", reported(i64::MIN, Activity::Stuck))]);
        assert_eq!(node.run(30, Idle, &peers).limits, [(7, i64::MIN)]);
        assert_eq!(node.run(1, Idle, &peers).limits, [(7, i64::MAX)]);
    }

    #[test]
    fn timeout_restarts_after_long_suspension() {
        let (mut node, peers) = (Node::new(), [("a", reported(10, Failing))]);
        node.run(31, Delivering, &peers);
        node.coordinator.suspend();
        assert_eq!(node.run(1, Delivering, &peers).limits, [(7, i64::MAX)]);
        node.coordinator.suspend();
        node.now += 2 * TIMEOUT;
        assert_eq!(node.run(1, Delivering, &peers).limits, [(7, 10)]);
    }

    #[test]
    fn missing_peer_is_awaited_until_timeout_and_outage_end() {
        let missing = |seconds| [("a", PeerState::Missing(Duration::from_secs(seconds)))];
        let mut node = Node::new();
        assert_eq!(node.run(1, Delivering, &missing(29)).limits, []);
        assert_eq!(node.run(1, Failing, &missing(600)).limits, []);
        assert_eq!(node.run(1, Delivering, &missing(601)).limits, [(7, i64::MAX)]);
    }

    #[test]
    fn node_blocked_on_own_log_stops_waiting_for_busy_peer() {
        let mut node = Node { is_full: true, waits_for_own_log: true, ..Node::new() };
        assert_eq!(node.run(100, Idle, &[("a", reported(10, Failing))]).limits, [(7, 10)]);
        assert_eq!(node.run(29, Idle, &[("a", reported(10, Delivering))]).limits, [(7, 10)]);
        assert_eq!(node.run(1, Idle, &[("a", reported(10, Delivering))]).limits, [(7, i64::MAX)]);
    }

    #[test]
    fn zero_timeout_never_waits_for_missing_peer() {
        let mut node = Node { coordinator: Coordinator::new(Duration::ZERO), ..Node::new() };
        assert_eq!(
            node.run(1, Failing, &[("a", PeerState::Missing(Duration::ZERO))]).limits,
            [(7, i64::MAX)]
        );
    }

    #[test]
    fn out_of_memory_node_stops_waiting_for_idle_peer() {
        let (mut node, peers) = (Node::new(), [("a", reported(10, Idle))]);
        assert_eq!(node.run(100, Idle, &peers).limits, [(7, 10)]);
        node.is_full = true;
        assert_eq!(node.run(29, Idle, &peers).limits, [(7, 10)]);
        assert_eq!(node.run(1, Idle, &peers).limits, [(7, i64::MAX)]);
    }
}
