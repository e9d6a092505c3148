//! Tests of claiming: which nodes may claim, which peers they query and when keys start.

use super::harness::{Harness, INTERVAL_MS, clock, envelope, keys_owned_by, view};
use crate::ownership::{
    ClaimNumber, Envelope, KeySpec, Message, Name, NodeState, Ownership, Phase, Pointer, StartReason,
    StopReason, View, WantResponse,
};

#[test]
fn claim_requires_synced_view_min_size_and_participant_state() {
    let mut harness = Harness::new(&["a"]);
    harness.keys("a", [1, 2]);
    assert!(harness.starts("a").is_empty(), "no view");
    let full = view(&[("a", NodeState::Participant)]);
    harness.input("a", |machine, now| machine.set_view(now, View { ready: false, ..full.clone() }));
    assert!(harness.starts("a").is_empty(), "cluster too small");
    harness.input("a", |machine, now| machine.set_view(now, View { synced: false, ..full.clone() }));
    assert!(harness.starts("a").is_empty(), "incomplete view");
    harness.view_with_states("a", &[("a", NodeState::Viewer)]);
    assert!(harness.starts("a").is_empty(), "node is a viewer");
    harness.view("a", &["a"]);
    assert_eq!(harness.starts("a").len(), 2);
}

#[test]
fn claims_continue_when_cluster_shrinks_below_minimum() {
    let mut harness = Harness::cluster(&["a"]);
    harness.keys("a", [1]);
    let small = View { ready: false, ..view(&[("a", NodeState::Participant)]) };
    harness.input("a", |machine, now| machine.set_view(now, small));
    harness.keys("a", [1, 2]);
    assert_eq!((harness.owners(1), harness.owners(2)), (vec!["a".into()], vec!["a".into()]));
    assert!(harness.stops("a").is_empty());
}

#[test]
fn free_key_starts_at_next_slot() {
    let mut harness = Harness::cluster(&["a"]);
    harness.keys("a", [1]);
    let start = harness.last_start("a");
    assert_eq!(start.first_slot, clock(1).slot_at(harness.now("a").wall_ms) + 1);
    assert_eq!(start.reason, StartReason::Free { left: None });
}

#[test]
fn new_node_takes_over_keys_with_state_at_next_slot() {
    let mut harness = Harness::new(&["a", "b"]);
    let keys = keys_owned_by("b", &["a", "b"], 3);
    harness.keys("a", keys.clone());
    harness.keys("b", keys.clone());
    harness.view("a", &["a"]);
    harness.advance(20_000);
    harness.view("a", &["a", "b"]);
    harness.view("b", &["a", "b"]);
    for key in keys {
        assert_eq!(harness.owners(key), ["b"]);
    }
    for start in harness.starts("b") {
        assert_eq!(
            start.first_slot,
            clock(start.key).slot_at(harness.now("b").wall_ms) + 1,
            "a has scraped the current slot"
        );
        assert_eq!(start.reason, StartReason::Handover { from: Name::from("a") });
        assert_eq!(start.state.as_deref(), Some(&b"layout"[..]));
    }
    assert_eq!(harness.machines["b"].counters().moves_in, 3);
    assert_eq!(harness.machines["a"].counters().moves_out, 3);
    assert_eq!(harness.machines["b"].counters().handover_latency[0], 3);
}

#[test]
fn owner_keeps_key_until_views_agree() {
    let mut harness = Harness::new(&["a", "b"]);
    let key = keys_owned_by("b", &["a", "b"], 1)[0];
    harness.keys("a", [key]);
    harness.keys("b", [key]);
    harness.view("a", &["a"]);
    harness.view("b", &["a", "b"]);
    harness.advance(1_000);
    assert_eq!(harness.owners(key), ["a"]);
    assert!(harness.machines["b"].counters().busy_received >= 2, "the request must be retried");
    harness.view("a", &["a", "b"]);
    harness.advance(1_700);
    assert_eq!(harness.owners(key), ["b"]);
}

#[test]
fn pointer_target_is_queried_before_free_key_starts() {
    let mut harness = Harness::cluster(&["a", "b"]);
    let key = keys_owned_by("b", &["a", "b"], 1)[0];
    harness.blocked.insert("a".into(), Vec::new());
    harness.keys("b", [key]);
    let (_, Message::Want { claim, .. }) = harness.sent("b").pop().unwrap() else { panic!() };
    let pointer = Pointer { name: Name::from("stranger"), incarnation: 7, taken: true, keys: vec![key] };
    let response =
        WantResponse { claim, free: vec![key], pointers: vec![pointer], ..WantResponse::default() };
    harness.input("b", |machine, now| machine.receive(now, "a", envelope(Message::WantResponse(response))));
    assert!(harness.starts("b").is_empty());
    let (requested, Message::Want { keys, .. }) = harness.sent("b").pop().unwrap() else { panic!() };
    assert_eq!((&*requested, keys), ("stranger", vec![key]));
    harness.advance(3_900);
    assert!(harness.starts("b").is_empty(), "the pointer target may hold the key");
    harness.advance(200);
    harness.unblock("a");
    harness.advance(1_000);
    assert_eq!(harness.starts("b").len(), 1, "the pointer target never responded and has expired");
}

#[test]
fn claim_waits_while_pointer_target_is_disputed() {
    let names = ["a", "b", "c"];
    let mut harness = Harness::cluster(&names);
    let key = keys_owned_by("b", &["a", "b"], 1)[0];
    harness.blocked.insert("a".into(), Vec::new());
    harness.view("b", &["a", "b"]);
    harness.keys("b", [key]);
    let response = |claim, pointers| {
        envelope(Message::WantResponse(WantResponse {
            claim,
            free: vec![key],
            pointers,
            ..WantResponse::default()
        }))
    };
    let pointer =
        |incarnation| vec![Pointer { name: Name::from("c"), incarnation, taken: true, keys: vec![key] }];
    let (_, Message::Want { claim, .. }) = harness.sent("b").pop().unwrap() else { panic!() };
    let free = response(claim, pointer(1));
    harness.input("b", |machine, now| machine.receive(now, "a", free.clone()));
    let requested = harness.sent("b").len();
    harness.advance(300);
    assert!(harness.starts("b").is_empty());
    assert!(harness.sent("b").len() > requested, "the request to a must be retried");
    let earlier_incarnation = response(claim, pointer(0));
    harness.input("b", |machine, now| machine.receive(now, "a", earlier_incarnation));
    assert_eq!(harness.starts("b").len(), 1, "an earlier incarnation has definitely ended");
}

#[test]
fn consents_are_invalidated_when_rejecting_peer_leaves() {
    let names = ["a", "b", "c"];
    let mut harness = Harness::new(&names);
    let ring = crate::ring::Ring::new(["a", "c"]);
    let key = keys_owned_by("b", &names, 50).into_iter().find(|key| ring.owner(*key) == Some("c")).unwrap();
    harness.keys("a", [key]);
    harness.keys("b", [key]);
    harness.view("a", &["a"]);
    harness.view("b", &names);
    assert_eq!(harness.owner("b", key).phase, Phase::Wanting, "c consents, a does not");
    harness.keys("c", [key]);
    harness.view("a", &["a", "c"]);
    harness.view("c", &["a", "c"]);
    assert_eq!(harness.owners(key), ["c"]);
    harness.machines.remove("a");
    harness.view("b", &["b", "c"]);
    assert_eq!(harness.owners(key), ["c"], "a handed the key over before it left");
}

#[test]
fn unresponsive_peer_delays_claim_by_ten_seconds() {
    let mut harness = Harness::cluster(&["a", "b"]);
    let key = keys_owned_by("b", &["a", "b"], 1)[0];
    harness.blocked.insert("a".into(), Vec::new());
    harness.keys("b", [key]);
    harness.advance(9_900);
    assert!(harness.starts("b").is_empty());
    harness.advance(200);
    assert_eq!(harness.starts("b").len(), 1);
    assert_eq!(harness.machines["b"].counters().claims_forced, 1);
}

#[test]
fn dead_peers_keys_are_claimed_and_report_previous_owner() {
    let mut harness = Harness::cluster(&["a", "b"]);
    let key = keys_owned_by("a", &["a", "b"], 1)[0];
    harness.keys("a", [key]);
    harness.keys("b", [key]);
    assert_eq!(harness.owners(key), ["a"]);
    harness.machines.remove("a");
    harness.view("b", &["b"]);
    let start = harness.last_start("b");
    assert_eq!(start.reason, StartReason::Free { left: Some(Name::from("a")) });
    assert_eq!(harness.owners(key), ["b"]);
}

#[test]
fn messages_for_other_incarnations_are_dropped_and_counted() {
    let mut harness = Harness::cluster(&["a", "b"]);
    harness.keys("a", [1]);
    let want = Message::Want { claim: ClaimNumber(1), keys: vec![1] };
    for (from_incarnation, to_incarnation) in [(0, 1), (1, 0), (1, 2)] {
        let envelope = Envelope { from_incarnation, to_incarnation, ..envelope(want.clone()) };
        let sent = harness.sent("a").len();
        harness.input("a", |machine, now| machine.receive(now, "b", envelope));
        assert_eq!(harness.sent("a").len(), sent);
    }
    let own = envelope(want);
    harness.input("a", |machine, now| machine.receive(now, "a", own));
    assert_eq!(harness.machines["a"].counters().stale_messages, 4);
}

#[test]
fn duplicate_owner_stops_when_views_merge() {
    let mut harness = Harness::new(&["a", "b"]);
    let key = keys_owned_by("a", &["a", "b"], 1)[0];
    harness.keys("a", [key]);
    harness.keys("b", [key]);
    harness.view("a", &["a"]);
    harness.view("b", &["b"]);
    assert_eq!(harness.owners(key), ["a", "b"]);
    harness.view("a", &["a", "b"]);
    harness.view("b", &["a", "b"]);
    assert_eq!(harness.owners(key), ["a"]);
    assert_eq!(harness.stops("b"), [StopReason::Duplicate { owner: Name::from("a") }]);
    assert!(harness.stops("a").is_empty());
}

#[test]
fn duplicate_owners_hand_over_to_proposed_owner() {
    let mut harness = Harness::new(&["a", "b", "c"]);
    let key = keys_owned_by("c", &["a", "b", "c"], 1)[0];
    for name in ["a", "b", "c"] {
        harness.keys(name, [key]);
    }
    harness.view("a", &["a"]);
    harness.view("b", &["b"]);
    for name in ["a", "b", "c"] {
        harness.view(name, &["a", "b", "c"]);
    }
    harness.advance(1_000);
    assert_eq!(harness.owners(key), ["c"]);
    assert_eq!(harness.starts("c").len(), 1, "the second token must be discarded");
}

#[test]
fn domains_are_independent() {
    let mut harness = Harness::cluster(&["a"]);
    harness.keys("a", [1]);
    let specs = [KeySpec { key: 1, interval_ms: INTERVAL_MS }];
    harness.input("a", |machine, now| machine.set_keys(now, "other", &specs));
    assert_eq!(harness.starts("a").len(), 2);
    harness.input("a", |machine: &mut Ownership, now| machine.remove_domain(now, "other"));
    assert_eq!(harness.stops("a"), [StopReason::Undiscovered]);
    assert_eq!(harness.owners(1), ["a"]);
}
