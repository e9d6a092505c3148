//! Tests of fencing after a stall.

use super::rig::{Rig, keys_of, view};
use crate::ownership::{Action, NodeState, Ownership, Phase};

const NAMES: [&str; 2] = ["a", "b"];

/// Two nodes; `a` holds the key.
fn cluster() -> (Rig, u64) {
    let mut rig = Rig::cluster(&NAMES);
    let key = keys_of("a", &NAMES, 1)[0];
    rig.keys("a", [key]);
    rig.keys("b", [key]);
    rig.pass(1_000);
    assert_eq!(rig.owners(key), ["a"]);
    (rig, key)
}

#[test]
fn short_stall_does_not_fence() {
    let (mut rig, key) = cluster();
    rig.at += 2_999;
    rig.input("a", Ownership::tick);
    assert_eq!(rig.owners(key), ["a"]);
    assert_eq!(rig.machines["a"].counters().fences, 0);
}

#[test]
fn fenced_node_stops_keys_until_newer_view() {
    let (mut rig, key) = cluster();
    rig.at += 3_000;
    rig.view("a", &NAMES);
    assert!(rig.did("a", &Action::Fence { late_ms: 3_000 }));
    rig.pass(2_000);
    assert_eq!(rig.owner("a", key).phase, Phase::Idle, "the view that triggered the fence predates it");
    rig.view("a", &NAMES);
    assert_eq!(rig.owners(key), ["a"]);
    assert_eq!(rig.machines["a"].counters().fences, 1);
}

#[test]
fn every_input_detects_a_stall() {
    for input in 0..6 {
        let (mut rig, key) = cluster();
        rig.at += 20_000;
        rig.input("a", |machine, now| match input {
            0 => machine.tick(now),
            1 => machine.set_keys(now, "other", &[]),
            2 => machine.peer_gone(now, "nobody"),
            3 => machine.peer_connected(now, "b"),
            4 => machine.stopped(now, "other", Vec::new()),
            _ => machine.set_view(now, view(&[("a", NodeState::Participant)])),
        });
        assert!(rig.did("a", &Action::Fence { late_ms: 20_000 }), "input {input}");
        assert_eq!(rig.owner("a", key).phase, Phase::Idle);
    }
}

#[test]
fn scrape_deadline_follows_last_input() {
    let (rig, _) = cluster();
    assert_eq!(rig.machines["a"].scrape_until_ms(), rig.now("a").mono_ms + 3_000);
}

#[test]
fn fenced_node_reclaims_keys_by_handover() {
    let (mut rig, key) = cluster();
    rig.deaf.insert("a".into(), Vec::new());
    let late = rig.at + 20_000;
    while rig.at < late {
        rig.at += 100;
        rig.input("b", Ownership::tick);
        if rig.at + 14_000 > late {
            rig.view("b", &["b"]);
        }
    }
    rig.hear("a");
    rig.input("a", Ownership::tick);
    rig.view("a", &NAMES);
    assert_eq!(rig.owners(key), ["b"], "b claimed the key while a was stalled");
    rig.view("b", &NAMES);
    rig.pass(2_000);
    assert_eq!(rig.owners(key), ["a"], "b must hand the key back");
}

#[test]
fn grant_for_claim_before_fence_is_declined() {
    let mut rig = Rig::new(&NAMES);
    let key = keys_of("b", &NAMES, 1)[0];
    rig.keys("a", [key]);
    rig.keys("b", [key]);
    rig.view("a", &["a"]);
    rig.slow.insert("a".into());
    rig.view("a", &NAMES);
    rig.view("b", &NAMES);
    rig.at += 3_000;
    rig.input("b", Ownership::tick);
    rig.input("a", Ownership::tick);
    assert_eq!(rig.machines["a"].counters().fences, 1, "a must be fenced too");
    let stopped = rig.stopped("a", key);
    rig.input("a", |machine, now| machine.stopped(now, super::rig::DOMAIN, vec![stopped]));
    assert!(rig.owners(key).is_empty(), "the stop response arrived after the key was fenced");
    assert!(rig.starts("b").is_empty());
}

#[test]
fn fenced_new_owner_declines_and_current_owner_resumes() {
    let mut rig = Rig::new(&NAMES);
    let key = keys_of("b", &NAMES, 1)[0];
    rig.keys("a", [key]);
    rig.keys("b", [key]);
    rig.view("a", &["a"]);
    rig.slow.insert("a".into());
    rig.view("a", &NAMES);
    rig.view("b", &NAMES);
    for _ in 0..40 {
        rig.at += 100;
        rig.input("a", Ownership::tick);
    }
    rig.input("b", Ownership::tick);
    let stopped = rig.stopped("a", key);
    rig.input("a", |machine, now| machine.stopped(now, super::rig::DOMAIN, vec![stopped]));
    assert_eq!(rig.owners(key), ["a"]);
}
