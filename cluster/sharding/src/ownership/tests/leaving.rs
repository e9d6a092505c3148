//! Terminating nodes.

use super::harness::{Harness, keys_owned_by};
use crate::ownership::{Action, NodeState, StopReason};

const NAMES: [&str; 3] = ["a", "b", "c"];
const LEAVING: [(&str, NodeState); 3] =
    [("a", NodeState::Terminating), ("b", NodeState::Participant), ("c", NodeState::Participant)];

fn cluster(keys: &[u64]) -> Harness {
    let mut harness = Harness::cluster(&NAMES);
    for name in NAMES {
        harness.keys(name, keys.iter().copied());
    }
    harness.advance(1_000);
    harness
}

#[test]
fn leaving_node_drains_after_keys_are_taken_over() {
    let keys = keys_owned_by("a", &NAMES, 10);
    let mut harness = cluster(&keys);
    harness.view_with_states("a", &LEAVING);
    harness.advance(1_000);
    assert!(keys.iter().all(|key| harness.owners(*key) == ["a"]), "no peer has seen the new state yet");
    assert!(!harness.has_emitted("a", &Action::Drained));
    harness.view_with_states("b", &LEAVING);
    harness.view_with_states("c", &LEAVING);
    harness.advance(1_000);
    assert!(keys.iter().all(|key| harness.owners(*key) != ["a"] && harness.owners(*key).len() == 1));
    assert!(harness.stops("a").iter().all(|reason| matches!(reason, StopReason::Handover { .. })));
    assert!(harness.has_emitted("a", &Action::Drained));
    harness.advance(5_000);
    assert_eq!(harness.log.iter().filter(|(_, action)| *action == Action::Drained).count(), 1);
}

#[test]
fn leaving_node_grants_every_request() {
    let keys = keys_owned_by("a", &NAMES, 10);
    let mut harness = cluster(&keys);
    harness.view_with_states("a", &LEAVING);
    // b believes that c is gone, a does not.
    harness.view_with_states("b", &LEAVING[..2]);
    assert!(keys.iter().all(|key| harness.owners(*key) == ["b"]));
}

#[test]
fn single_node_drains_immediately() {
    let mut harness = Harness::cluster(&["a"]);
    harness.keys("a", [1, 2]);
    harness.view_with_states("a", &LEAVING[..1]);
    assert!(harness.has_emitted("a", &Action::Drained));
}

#[test]
fn leaving_node_gives_up_keys_that_no_peer_discovers() {
    let key = keys_owned_by("b", &NAMES, 1)[0];
    let mut harness = Harness::cluster(&NAMES);
    harness.keys("a", [key]);
    harness.advance(1_000);
    assert_eq!(harness.owners(key), ["a"]);
    for name in NAMES {
        harness.view_with_states(name, &LEAVING);
    }
    harness.advance(4_800);
    assert!(!harness.has_emitted("a", &Action::Drained), "the node must give peers time to discover the key");
    harness.advance(400);
    assert!(harness.has_emitted("a", &Action::Drained));
    assert_eq!(harness.stops("a"), [], "its next process continues the series");
}

/// Returns a cluster in which only the leaving node "a" still discovers a deleted key.
fn leaving_with_deleted_key(proposed_owner: &str) -> Harness {
    let mut harness = cluster(&keys_owned_by(proposed_owner, &NAMES, 1));
    harness.keys("b", []);
    harness.keys("c", []);
    harness.advance(4_500);

    for name in NAMES {
        harness.view_with_states(name, &LEAVING);
    }
    harness
}

#[test]
fn leaving_node_ends_the_series_of_a_key_that_its_peers_have_dropped() {
    for proposed_owner in NAMES {
        let mut harness = leaving_with_deleted_key(proposed_owner);
        harness.advance(5_200);

        assert_eq!(harness.stops("a").last(), Some(&StopReason::Undiscovered));
        assert!(harness.has_emitted("a", &Action::Drained));
    }
}

#[test]
fn retention_ends_before_the_deadline_of_a_leaving_node() {
    let mut harness = leaving_with_deleted_key("a");
    harness.advance(4_800);
    harness.keys("a", []);
    harness.advance(3_400);

    assert_eq!(harness.stops("a"), [StopReason::Undiscovered]);
    assert!(harness.has_emitted("a", &Action::Drained));
}

#[test]
fn leaving_node_waits_for_viewers_to_become_participants() {
    let mut harness = Harness::new(&["a", "b"]);
    harness.keys("a", [1]);
    harness.keys("b", [1]);
    harness.view("a", &["a"]);
    harness.view_with_states("a", &[("a", NodeState::Terminating), ("b", NodeState::Viewer)]);
    harness.advance(2_000);
    assert!(!harness.has_emitted("a", &Action::Drained));
    harness.view_with_states("b", &LEAVING[..2]);
    assert_eq!(harness.owners(1), ["b"], "b's want must be granted although a still sees b as a viewer");
    assert!(harness.has_emitted("a", &Action::Drained));
}

#[test]
fn leaving_node_awaits_pending_grant_and_hands_it_over() {
    let mut harness = Harness::new(&NAMES);
    let key = keys_owned_by("a", &NAMES, 1)[0];
    harness.keys("a", [key]);
    harness.keys("b", [key]);
    harness.view("b", &["b"]);
    harness.manual_stop.insert("b".into());
    harness.view("b", &["a", "b"]);
    harness.view("a", &["a", "b"]);
    harness.view_with_states("a", &LEAVING[..2]);
    assert!(!harness.has_emitted("a", &Action::Drained), "b is about to grant");
    let stopped = harness.stopped("b", key);
    harness.input("b", |machine, now| machine.stopped(now, super::harness::DOMAIN, vec![stopped]));
    assert_eq!(harness.starts("a").len(), 1, "a must accept the pending grant");
    harness.advance(2_000);
    assert_eq!(harness.owners(key), ["b"], "a must hand the key over again");
    assert!(harness.has_emitted("a", &Action::Drained));
}

#[test]
fn drained_node_accepts_no_keys() {
    let key = keys_owned_by("a", &["a", "b"], 1)[0];
    let mut harness = Harness::cluster(&["a", "b"]);
    harness.keys("a", [key]);
    harness.view_with_states("b", &LEAVING[..2]);
    harness.view_with_states("a", &LEAVING[..2]);
    harness.keys("b", [key]);
    harness.advance(3_000);
    assert!(harness.has_emitted("a", &Action::Drained));
    assert_eq!(harness.owners(key), ["b"]);
}
