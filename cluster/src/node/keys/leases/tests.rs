//! Tests of the leases between a component and the ownership machine. The test delivers requests and
//! messages.

use std::{sync::mpsc, time::Duration};

use futures_util::FutureExt;

use super::*;
use crate::{
    claims::{ClaimEvent, Claims},
    ownership::{ClaimNumber, Grant, Message, Node, NodeState},
    slots::SlotNumber,
};

struct Fixture {
    cx: Context,
    leases: KeyLeases,
    requests: mpsc::Receiver<Request>,
    claims: Claims,
}

impl Fixture {
    /// Returns a node whose component has discovered key 7.
    fn new(kind: KeyKind) -> Self {
        let cx = Context::with_peers(&[]);
        let clock = Clock::virtual_from(Duration::from_millis(cx.clock.wall_ms));
        let (sender, requests) = mpsc::channel();
        let node: NodeSender = Arc::new(move |request| sender.send(request).is_ok());
        let claims = Claims::clustered("d".into(), ClaimId(1), node.clone(), clock.clone(), "".into());
        claims.set_kind(kind);
        claims.set_keys(vec![KeySpec { key: 7, interval_ms: 1_000 }]);
        Self { leases: KeyLeases::new(&cx, clock, node), cx, requests, claims }
    }

    /// Returns a single node and its lease on key 7.
    fn holding() -> (Self, Lease) {
        let mut this = Self::new(KeyKind::ScrapeTarget);
        this.view(&[("me", NodeState::Participant)]);
        let Some(ClaimEvent::Start(start)) = this.after(0) else {
            panic!("expected a start event for the free key")
        };
        (this, start.lease)
    }

    fn view(&mut self, nodes: &[(&str, NodeState)]) {
        let nodes =
            nodes.iter().map(|&(name, state)| Node { name: name.into(), incarnation: 1, state }).collect();
        self.leases.set_view(&mut self.cx, View { nodes, synced: true, ready: true, ..View::default() });
    }

    /// Advances time and returns the component's next event.
    fn after(&mut self, ms: u64) -> Option<ClaimEvent> {
        self.cx.advance(ms);
        self.requests.try_iter().for_each(|request| self.leases.request(&mut self.cx, request));
        self.leases.tick(&mut self.cx);
        self.claims.next_event().now_or_never().flatten()
    }

    /// The node leaves, and a peer wants the key.
    fn handover(&mut self) -> Handover {
        self.view(&[("me", NodeState::Terminating), ("b", NodeState::Participant)]);
        let message = Message::Want { claim: ClaimNumber(1), keys: vec![7] };
        let envelope = Envelope { from_incarnation: 1, to_incarnation: 1, domain: "d".into(), message };
        self.leases.receive(&mut self.cx, "b", envelope);
        let Some(ClaimEvent::Stop(stop)) = self.after(0) else {
            panic!("expected a stop event for the requested key")
        };
        stop.handover.unwrap()
    }

    /// The state of a grant that was sent.
    fn granted_state(&mut self) -> Option<Option<Bytes>> {
        self.grant().map(|grant| grant.state)
    }

    fn grant(&mut self) -> Option<Grant> {
        self.cx.signals().into_iter().find_map(|signal| {
            let Signal::Ownership { message, .. } = signal else { return None };
            let Message::Grant(grants) = Envelope::decode(&message).unwrap().message else { return None };
            grants.into_iter().next()
        })
    }
}

#[tokio::test(start_paused = true)]
async fn key_is_granted_with_component_state_after_lease_closes() {
    let (mut node, lease) = Fixture::holding();
    assert!(lease.is_held());
    let handover = node.handover();
    assert!(!lease.is_held() && node.granted_state().is_none());
    handover.with_state("rows".into());
    node.after(0);
    assert_eq!(node.granted_state(), Some(Some("rows".into())));
}

#[tokio::test(start_paused = true)]
async fn unresponsive_component_delays_handover_by_two_seconds() {
    let (mut node, _) = Fixture::holding();
    let _pending_handover = node.handover();
    node.after(1_999);
    assert_eq!(node.granted_state(), None);
    node.after(1);
    assert_eq!(node.granted_state(), Some(None));
}

#[tokio::test(start_paused = true)]
async fn no_slot_begins_without_quorum_or_after_stall() {
    let (mut node, lease) = Fixture::holding();
    node.leases.set_node_lease(Some(0));
    assert!(!lease.is_held());
    node.leases.set_node_lease(None);
    assert!(matches!(node.after(3_000), Some(ClaimEvent::Stop(stop)) if stop.reason == StopCause::Fenced));
    assert!(!lease.is_held() && node.cx.signals() == [Signal::Fenced]);
}

#[tokio::test(start_paused = true)]
async fn extended_handover_waits_until_extended_timeout() {
    for is_completed in [true, false] {
        let (mut node, _) = Fixture::holding();
        let handover = node.handover();
        handover.extend(Duration::from_secs(10));
        for _ in 0..11 {
            node.after(1_000);
        }
        assert_eq!(node.granted_state(), None);
        if is_completed {
            handover.with_state("rows".into());
        }
        node.after(1_000);
        assert_eq!(node.granted_state(), Some(is_completed.then(|| "rows".into())));
    }
}

#[tokio::test(start_paused = true)]
async fn busy_component_keeps_its_state_if_it_has_extended_all_handovers() {
    let (mut node, _) = Fixture::holding();
    node.claims.extend_handovers(Duration::from_secs(10));
    let handover = node.handover();

    for _ in 0..11 {
        node.after(1_000);
    }
    handover.with_state("rows".into());
    node.after(0);

    assert_eq!(node.granted_state(), Some(Some("rows".into())));
}

#[tokio::test(start_paused = true)]
async fn next_owner_repeats_interrupted_slot() {
    let last_ms = |is_interrupted: bool| {
        let (mut node, lease) = Fixture::holding();
        assert!(lease.begin(SlotNumber(node.cx.clock.wall_ms / 1_000 + 3)));
        let handover = node.handover();
        if is_interrupted {
            handover.repeat_last_slot();
        }
        drop(handover);
        node.after(0);
        node.grant().unwrap().last_ms
    };
    assert_eq!(last_ms(true), last_ms(false) - 1_000);
}

#[tokio::test(start_paused = true)]
async fn partitions_and_leader_keys_are_not_counted_as_targets() {
    for (kind, targets, internal) in [
        (KeyKind::ScrapeTarget, 1, 0),
        (KeyKind::LogTarget, 1, 0),
        (KeyKind::Partition, 0, 1),
        (KeyKind::Leader, 0, 1),
    ] {
        let (node, _) = Fixture::holding();
        node.claims.set_kind(kind);
        let counts = (node.leases.held(), node.leases.held_targets(), node.leases.internal_keys());
        assert_eq!(counts, (1, targets, internal), "{kind:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn idle_log_keeps_its_gap_but_misses_no_scrapes() {
    let take_over = |kind: KeyKind| {
        let mut node = Fixture::new(kind);
        node.view(&[("me", NodeState::Participant), ("b", NodeState::Terminating)]);
        assert!(node.after(0).is_none(), "the claim must wait for the previous owner");
        let claim = node.cx.signals().into_iter().find_map(|signal| {
            let Signal::Ownership { message, .. } = signal else { return None };
            let Message::Want { claim, .. } = Envelope::decode(&message).unwrap().message else {
                return None;
            };
            Some(claim)
        });
        let last_ms = node.cx.clock.wall_ms - 60_000;
        let message = Message::Grant(vec![Grant { key: 7, claim: claim.unwrap(), last_ms, state: None }]);
        let envelope = Envelope { from_incarnation: 1, to_incarnation: 1, domain: "d".into(), message };
        node.leases.receive(&mut node.cx, "b", envelope);
        let Some(ClaimEvent::Start(start)) = node.after(0) else {
            panic!("expected a start event for the granted key")
        };
        (start.gap, node.leases.machine().counters().handover_gap_sum)
    };
    assert_eq!(take_over(KeyKind::ScrapeTarget), (Some(59), 59));
    // A log derives its resume position from the gap if the handover has no state.
    assert_eq!(take_over(KeyKind::LogTarget), (Some(59), 0));
}
