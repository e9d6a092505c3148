//! Tests of the coordinator's timeouts.

use super::Activity::{Delivering, Failing, Idle};
use super::*;
use crate::queue::Release::{All, UpTo};

const TIMEOUT: Duration = Duration::from_secs(30);

/// A node that holds source 7.
struct Node {
    coordinator: Coordinator,
    now: Instant,
    is_full: bool,
    waits_for_own_log: bool,
    pushed: Vec<HeldPushes>,
    served_tenants: Vec<TenantHash>,
}

impl Node {
    fn new() -> Self {
        Self {
            coordinator: Coordinator::new(TIMEOUT),
            now: Instant::now(),
            is_full: false,
            waits_for_own_log: false,
            pushed: Vec::new(),
            served_tenants: Vec::new(),
        }
    }

    /// Runs a round each second, and returns the last decision.
    fn run(&mut self, rounds: u32, activity: Activity, peers: &[(&str, PeerState)]) -> Decision {
        let peers = peers.iter().map(|(name, state)| ((*name).to_owned(), state.clone())).collect();
        let round = Round {
            sources: vec![7],
            pushed: self.pushed.clone(),
            served_tenants: self.served_tenants.clone(),
            activity,
            is_full: self.is_full,
            waits_for_own_log: self.waits_for_own_log,
            epoch: Epoch::default(),
        };
        let decide = |_| {
            self.now += Duration::from_secs(1);
            self.coordinator.decide(&round, &peers, self.now)
        };
        (0..rounds).map(decide).collect::<Vec<_>>().pop().unwrap()
    }
}

fn reported(time: i64, activity: Activity) -> PeerState {
    PeerState::Reported(BacklogReport { activity, oldest: vec![(7, time)], ..BacklogReport::default() })
}

#[test]
fn limit_is_oldest_data_of_any_peer() {
    let empty = PeerState::Reported(BacklogReport::default());
    let decision =
        Node::new().run(1, Idle, &[("a", reported(20, Idle)), ("b", reported(10, Idle)), ("c", empty)]);
    assert_eq!((decision.limits, decision.awaited.len()), (vec![(7, UpTo(10))], 2));
    assert_eq!(Node::new().run(1, Idle, &[]).limits, [(7, All)]);
}

#[test]
fn idle_node_detects_outage_from_peer_reports() {
    assert_eq!(Node::new().run(3600, Idle, &[("a", reported(10, Failing))]).limits, [(7, UpTo(10))]);
}

#[test]
fn peer_draining_long_backlog_never_times_out() {
    let mut node = Node { is_full: true, ..Node::new() };
    assert_eq!(node.run(3600, Idle, &[("a", reported(10, Delivering))]).limits, [(7, UpTo(10))]);
}

#[test]
fn failing_or_unresponsive_peer_times_out() {
    for state in [reported(10, Failing), PeerState::Unresponsive] {
        let (mut node, peers) = (Node::new(), [("a", state)]);
        assert_eq!(node.run(30, Delivering, &peers).awaited.len(), 1);
        let decision = node.run(1, Delivering, &peers);
        assert_eq!((decision.limits, decision.abandoned.len()), (vec![(7, All)], 1));
        assert!(
            node.run(1, Delivering, &peers).abandoned.is_empty(),
            "an abandoned peer is reported only once"
        );
    }
}

#[test]
fn peer_with_failed_disk_times_out_while_no_node_delivers() {
    let (mut node, peers) = (Node::new(), [("a", reported(i64::MIN, Activity::Stuck))]);
    assert_eq!(node.run(30, Idle, &peers).limits, [(7, UpTo(i64::MIN))]);
    assert_eq!(node.run(1, Idle, &peers).limits, [(7, All)]);
}

#[test]
fn timeout_restarts_after_long_suspension() {
    let (mut node, peers) = (Node::new(), [("a", reported(10, Failing))]);
    node.run(31, Delivering, &peers);
    node.coordinator.suspend();
    assert_eq!(node.run(1, Delivering, &peers).limits, [(7, All)]);
    node.coordinator.suspend();
    node.now += 2 * TIMEOUT;
    assert_eq!(node.run(1, Delivering, &peers).limits, [(7, UpTo(10))]);
}

#[test]
fn missing_peer_is_awaited_until_timeout_and_outage_end() {
    let missing = |seconds| [("a", PeerState::Missing(Duration::from_secs(seconds), None))];
    let mut node = Node::new();
    assert_eq!(node.run(1, Delivering, &missing(29)).limits, []);
    assert_eq!(node.run(1, Failing, &missing(600)).limits, []);
    assert_eq!(node.run(1, Delivering, &missing(601)).limits, [(7, All)]);
}

#[test]
fn node_blocked_on_own_log_stops_waiting_for_busy_peer() {
    let mut node = Node { is_full: true, waits_for_own_log: true, ..Node::new() };
    assert_eq!(node.run(100, Idle, &[("a", reported(10, Failing))]).limits, [(7, UpTo(10))]);
    assert_eq!(node.run(29, Idle, &[("a", reported(10, Delivering))]).limits, [(7, UpTo(10))]);
    assert_eq!(node.run(1, Idle, &[("a", reported(10, Delivering))]).limits, [(7, All)]);
}

#[test]
fn zero_timeout_never_waits_for_missing_peer() {
    let mut node = Node { coordinator: Coordinator::new(Duration::ZERO), ..Node::new() };
    assert_eq!(node.run(1, Failing, &[("a", PeerState::Missing(Duration::ZERO, None))]).limits, [(7, All)]);
}

#[test]
fn out_of_memory_node_stops_waiting_for_idle_peer() {
    let (mut node, peers) = (Node::new(), [("a", reported(10, Idle))]);
    assert_eq!(node.run(100, Idle, &peers).limits, [(7, UpTo(10))]);
    node.is_full = true;
    assert_eq!(node.run(29, Idle, &peers).limits, [(7, UpTo(10))]);
    assert_eq!(node.run(1, Idle, &peers).limits, [(7, All)]);
}

#[test]
fn waits_for_successive_losses_do_not_add_up() {
    let mut node = Node::new();
    let lost = |name, seconds| (name, PeerState::Missing(Duration::from_secs(seconds), None));

    assert_eq!(node.run(20, Delivering, &[lost("a", 0)]).limits, []);
    assert_eq!(node.run(10, Delivering, &[lost("a", 20), lost("b", 0)]).limits, []);

    let decision = node.run(1, Delivering, &[lost("a", 30), lost("b", 10)]);
    assert_eq!((decision.limits, decision.expired_sources), (vec![(7, All)], 1));
}

#[test]
fn expired_source_still_waits_for_a_delivering_peer() {
    let mut node = Node::new();
    let peers = [("a", PeerState::Missing(Duration::ZERO, None)), ("b", reported(10, Delivering))];

    assert_eq!(node.run(100, Delivering, &peers).limits, [(7, UpTo(10))]);
}

#[test]
fn unresponsive_peer_without_a_backlog_times_out_sooner() {
    let mut node = Node::new();
    let peers = [("a", PeerState::UnresponsiveWithoutBacklog)];

    assert_eq!(node.run(10, Delivering, &peers).limits, []);
    assert_eq!(node.run(1, Delivering, &peers).limits, [(7, All)]);
}

#[test]
fn leaving_peer_is_awaited_until_it_has_transferred_its_backlog() {
    let mut node = Node { is_full: true, waits_for_own_log: true, ..Node::new() };
    let report = BacklogReport { activity: Failing, oldest: vec![(7, 10)], ..BacklogReport::default() };

    assert_eq!(node.run(600, Idle, &[("a", PeerState::Leaving(report))]).limits, [(7, UpTo(10))]);
}

#[test]
fn failing_peer_times_out_once_the_receiver_is_known_to_be_reachable() {
    let mut node = Node::new();
    let peers = [("a", reported(10, Failing))];
    assert!(node.run(100, Idle, &peers).is_outage);

    let mut decision = Decision::default();
    for _ in 0..6 {
        node.coordinator.record_reachable(node.now);
        decision = node.run(5, Idle, &peers);
    }
    assert_eq!(decision.limits, [(7, All)]);
}

#[test]
fn lost_node_delays_other_sources_only_in_an_outage() {
    let lost_with = |sources: &[u64]| [("a", PeerState::Missing(Duration::ZERO, Some(sources.to_vec())))];

    assert_eq!(Node::new().run(1, Delivering, &lost_with(&[7])).limits, [(7, UpTo(i64::MIN))]);
    assert_eq!(Node::new().run(1, Delivering, &lost_with(&[8])).limits, [(7, All)]);
    assert_eq!(Node::new().run(1, Failing, &lost_with(&[8])).limits, []);
}

const THROTTLED: TenantBound = TenantBound { source: 7, tenant: 3, time: 10 };

fn with_throttled_tenant(activity: Activity) -> [(&'static str, PeerState); 1] {
    [("a", PeerState::Reported(BacklogReport { activity, tenants: vec![THROTTLED], ..<_>::default() }))]
}

#[test]
fn failing_tenant_is_awaited_alone_and_without_a_timeout() {
    for activity in [Delivering, Idle, Failing] {
        let decision = Node::new().run(3600, Delivering, &with_throttled_tenant(activity));

        assert_eq!((decision.limits, decision.tenant_limits), (vec![(7, All)], vec![THROTTLED]));
    }
}

#[test]
fn failing_peer_times_out_for_a_tenant_that_this_node_delivers() {
    let mut node = Node { served_tenants: vec![THROTTLED.tenant], ..Node::new() };
    assert_eq!(node.run(30, Delivering, &with_throttled_tenant(Failing)).limits, [(7, UpTo(10))]);

    let decision = node.run(1, Delivering, &with_throttled_tenant(Failing));
    assert_eq!((decision.limits, decision.tenant_limits), (vec![(7, All)], vec![]));
}

#[test]
fn wait_for_a_tenant_ends_when_held_data_fills_the_queue() {
    let mut node = Node::new();
    node.run(1, Delivering, &with_throttled_tenant(Delivering));

    node.is_full = true;
    let decision = node.run(1, Delivering, &with_throttled_tenant(Delivering));
    assert_eq!((decision.tenant_limits, decision.expired_sources), (vec![], 1));
}

fn holding_pushes(oldest: i64, newest: i64) -> Node {
    Node { pushed: vec![HeldPushes { source: 7, oldest: Some(oldest), newest }], ..Node::new() }
}

#[test]
fn round_releases_only_the_pushes_that_preceded_it() {
    assert_eq!(holding_pushes(10, 20).run(1, Idle, &[]).limits, [(7, UpTo(20))]);
    assert_eq!(holding_pushes(10, 20).run(1, Idle, &[("a", reported(15, Idle))]).limits, [(7, UpTo(15))]);
}

#[test]
fn pushed_source_has_a_new_timeout_for_each_incident() {
    let mut node = holding_pushes(10, 20);

    for _ in 0..3 {
        assert_eq!(node.run(20, Delivering, &[("a", PeerState::Missing(Duration::ZERO, None))]).limits, []);
        assert_eq!(node.run(1, Delivering, &[]).limits, [(7, UpTo(20))]);
    }
}

#[test]
fn pushed_source_keeps_alternating_while_it_catches_up() {
    let mut node = holding_pushes(0, i64::MAX);

    for time in (1..=3 * i64::from(coordinator::MAX_TURNS)).map(|turn| turn * 15_000) {
        assert_eq!(node.run(1, Idle, &[("a", reported(time, Delivering))]).limits, [(7, UpTo(time))]);
    }
}

#[test]
fn pushed_source_stops_alternating_with_a_peer_but_waits_for_any_backlog() {
    let rounds = i64::from(coordinator::MAX_TURNS) + 1;

    for (own_oldest, expected) in [(0, UpTo(9000)), (8000, UpTo(rounds))] {
        let mut node = holding_pushes(own_oldest, 9000);
        let decisions =
            Vec::from_iter((1..=rounds).map(|time| node.run(1, Idle, &[("a", reported(time, Delivering))])));

        assert_eq!(decisions[rounds as usize - 1].limits, [(7, expected)]);
    }
}
