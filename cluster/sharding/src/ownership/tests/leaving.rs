//! Terminating nodes.

use super::rig::{Rig, keys_of};
use crate::ownership::{Action, NodeState, StopReason};

const NAMES: [&str; 3] = ["a", "b", "c"];
const LEAVING: [(&str, NodeState); 3] =
    [("a", NodeState::Terminating), ("b", NodeState::Participant), ("c", NodeState::Participant)];

fn cluster(keys: &[u64]) -> Rig {
    let mut rig = Rig::cluster(&NAMES);
    for name in NAMES {
        rig.keys(name, keys.iter().copied());
    }
    rig.pass(1_000);
    rig
}

#[test]
fn leaving_node_drains_after_keys_are_taken_over() {
    let keys = keys_of("a", &NAMES, 10);
    let mut rig = cluster(&keys);
    rig.view_of("a", &LEAVING);
    rig.pass(1_000);
    assert!(keys.iter().all(|key| rig.owners(*key) == ["a"]), "no peer has seen the new state yet");
    assert!(!rig.did("a", &Action::Drained));
    rig.view_of("b", &LEAVING);
    rig.view_of("c", &LEAVING);
    rig.pass(1_000);
    assert!(keys.iter().all(|key| rig.owners(*key) != ["a"] && rig.owners(*key).len() == 1));
    assert!(rig.stops("a").iter().all(|reason| matches!(reason, StopReason::Handover { .. })));
    assert!(rig.did("a", &Action::Drained));
    rig.pass(5_000);
    assert_eq!(rig.log.iter().filter(|(_, action)| *action == Action::Drained).count(), 1);
}

#[test]
fn leaving_node_grants_every_request() {
    let keys = keys_of("a", &NAMES, 10);
    let mut rig = cluster(&keys);
    rig.view_of("a", &LEAVING);
    // b believes that c is gone, a does not.
    rig.view_of("b", &LEAVING[..2]);
    assert!(keys.iter().all(|key| rig.owners(*key) == ["b"]));
}

#[test]
fn single_node_drains_immediately() {
    let mut rig = Rig::cluster(&["a"]);
    rig.keys("a", [1, 2]);
    rig.view_of("a", &LEAVING[..1]);
    assert!(rig.did("a", &Action::Drained));
}

#[test]
fn leaving_node_gives_up_keys_that_no_peer_discovers() {
    let key = keys_of("b", &NAMES, 1)[0];
    let mut rig = Rig::cluster(&NAMES);
    rig.keys("a", [key]);
    rig.pass(1_000);
    assert_eq!(rig.owners(key), ["a"]);
    for name in NAMES {
        rig.view_of(name, &LEAVING);
    }
    rig.pass(4_800);
    assert!(!rig.did("a", &Action::Drained), "the node must give peers time to discover the key");
    rig.pass(400);
    assert!(rig.did("a", &Action::Drained));
}

#[test]
fn leaving_node_waits_for_viewers_to_become_participants() {
    let mut rig = Rig::new(&["a", "b"]);
    rig.keys("a", [1]);
    rig.keys("b", [1]);
    rig.view("a", &["a"]);
    rig.view_of("a", &[("a", NodeState::Terminating), ("b", NodeState::Viewer)]);
    rig.pass(2_000);
    assert!(!rig.did("a", &Action::Drained));
    rig.view_of("b", &LEAVING[..2]);
    assert_eq!(rig.owners(1), ["b"], "b's want must be granted although a still sees b as a viewer");
    assert!(rig.did("a", &Action::Drained));
}

#[test]
fn leaving_node_awaits_pending_grant_and_hands_it_over() {
    let mut rig = Rig::new(&NAMES);
    let key = keys_of("a", &NAMES, 1)[0];
    rig.keys("a", [key]);
    rig.keys("b", [key]);
    rig.view("b", &["b"]);
    rig.slow.insert("b".into());
    rig.view("b", &["a", "b"]);
    rig.view("a", &["a", "b"]);
    rig.view_of("a", &LEAVING[..2]);
    assert!(!rig.did("a", &Action::Drained), "b is about to grant");
    let stopped = rig.stopped("b", key);
    rig.input("b", |machine, now| machine.stopped(now, super::rig::DOMAIN, vec![stopped]));
    assert_eq!(rig.starts("a").len(), 1, "a must accept the pending grant");
    rig.pass(2_000);
    assert_eq!(rig.owners(key), ["b"], "a must hand the key over again");
    assert!(rig.did("a", &Action::Drained));
}

#[test]
fn drained_node_accepts_no_keys() {
    let key = keys_of("a", &["a", "b"], 1)[0];
    let mut rig = Rig::cluster(&["a", "b"]);
    rig.keys("a", [key]);
    rig.view_of("b", &LEAVING[..2]);
    rig.view_of("a", &LEAVING[..2]);
    rig.keys("b", [key]);
    rig.pass(3_000);
    assert!(rig.did("a", &Action::Drained));
    assert_eq!(rig.owners(key), ["b"]);
}
