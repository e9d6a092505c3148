//! Tests of fencing after a stall.

use super::harness::{Harness, keys_owned_by, view};
use crate::ownership::{Action, NodeState, Ownership, Phase, View};

const NAMES: [&str; 2] = ["a", "b"];

/// Two nodes; `a` holds the key.
fn cluster() -> (Harness, u64) {
    let mut harness = Harness::cluster(&NAMES);
    let key = keys_owned_by("a", &NAMES, 1)[0];
    harness.keys("a", [key]);
    harness.keys("b", [key]);
    harness.advance(1_000);
    assert_eq!(harness.owners(key), ["a"]);
    (harness, key)
}

#[test]
fn short_stall_does_not_fence() {
    let (mut harness, key) = cluster();
    harness.elapsed_ms += 2_999;
    harness.input("a", Ownership::tick);
    assert_eq!(harness.owners(key), ["a"]);
    assert_eq!(harness.machines["a"].counters().fences, 0);
}

#[test]
fn fenced_node_stops_keys_until_newer_view() {
    let (mut harness, key) = cluster();
    harness.elapsed_ms += 3_000;
    harness.view("a", &NAMES);
    assert!(harness.has_emitted("a", &Action::Fence { late_ms: 3_000 }));
    harness.advance(2_000);
    assert_eq!(harness.owner("a", key).phase, Phase::Idle, "the view that triggered the fence predates it");
    harness.view("a", &NAMES);
    assert_eq!(harness.owners(key), ["a"]);
    assert_eq!(harness.machines["a"].counters().fences, 1);
}

#[test]
fn every_input_detects_a_stall() {
    for input in 0..6 {
        let (mut harness, key) = cluster();
        harness.elapsed_ms += 20_000;
        harness.input("a", |machine, now| match input {
            0 => machine.tick(now),
            1 => machine.set_keys(now, "other", &[]),
            2 => machine.remove_domain(now, "other"),
            3 => machine.peer_connected(now, "b"),
            4 => machine.stopped(now, "other", Vec::new()),
            _ => machine.set_view(now, view(&[("a", NodeState::Participant)])),
        });
        assert!(harness.has_emitted("a", &Action::Fence { late_ms: 20_000 }), "input {input}");
        assert_eq!(harness.owner("a", key).phase, Phase::Idle);
    }
}

#[test]
fn scrape_deadline_follows_last_input() {
    let (harness, _) = cluster();
    assert_eq!(harness.machines["a"].scrape_until_ms(), harness.now("a").mono_ms + 3_000);
}

#[test]
fn fenced_node_reclaims_keys_by_handover() {
    let (mut harness, key) = cluster();
    harness.blocked.insert("a".into(), Vec::new());
    let late = harness.elapsed_ms + 20_000;
    while harness.elapsed_ms < late {
        harness.elapsed_ms += 100;
        harness.input("b", Ownership::tick);
        if harness.elapsed_ms + 14_000 > late {
            harness.view("b", &["b"]);
        }
    }
    harness.unblock("a");
    harness.input("a", Ownership::tick);
    harness.view("a", &NAMES);
    assert_eq!(harness.owners(key), ["b"], "b claimed the key while a was stalled");
    harness.view("b", &NAMES);
    harness.advance(2_000);
    assert_eq!(harness.owners(key), ["a"], "b must hand the key back");
}

#[test]
fn grant_for_claim_before_fence_is_declined() {
    let mut harness = Harness::new(&NAMES);
    let key = keys_owned_by("b", &NAMES, 1)[0];
    harness.keys("a", [key]);
    harness.keys("b", [key]);
    harness.view("a", &["a"]);
    harness.manual_stop.insert("a".into());
    harness.view("a", &NAMES);
    harness.view("b", &NAMES);
    harness.elapsed_ms += 3_000;
    harness.input("b", Ownership::tick);
    harness.input("a", Ownership::tick);
    assert_eq!(harness.machines["a"].counters().fences, 1, "a must be fenced too");
    let stopped = harness.stopped("a", key);
    harness.input("a", |machine, now| machine.stopped(now, super::harness::DOMAIN, vec![stopped]));
    assert!(harness.owners(key).is_empty(), "the stop response arrived after the key was fenced");
    assert!(harness.starts("b").is_empty());
}

#[test]
fn fenced_new_owner_declines_and_current_owner_resumes() {
    let mut harness = Harness::new(&NAMES);
    let key = keys_owned_by("b", &NAMES, 1)[0];
    harness.keys("a", [key]);
    harness.keys("b", [key]);
    harness.view("a", &["a"]);
    harness.manual_stop.insert("a".into());
    harness.view("a", &NAMES);
    harness.view("b", &NAMES);
    for _ in 0..40 {
        harness.elapsed_ms += 100;
        harness.input("a", Ownership::tick);
    }
    harness.input("b", Ownership::tick);
    let stopped = harness.stopped("a", key);
    harness.input("a", |machine, now| machine.stopped(now, super::harness::DOMAIN, vec![stopped]));
    assert_eq!(harness.owners(key), ["a"]);
}

#[test]
fn node_that_has_stalled_gets_free_keys_but_none_of_a_working_node() {
    let [held, free] = keys_owned_by("a", &NAMES, 2)[..] else { panic!("expected two keys") };
    let mut harness = Harness::cluster(&NAMES);
    harness.keys("b", [held]);
    harness.advance(3_000);

    let stalled =
        View { stalled: ["a".into()].into(), ..view(&NAMES.map(|name| (name, NodeState::Participant))) };
    for name in NAMES {
        harness.input(name, |machine, now| machine.set_view(now, stalled.clone()));
    }
    harness.keys("a", [held, free]);
    harness.keys("b", [held, free]);
    harness.advance(20_000);
    assert_eq!([harness.owners(held), harness.owners(free)], [["b"], ["a"]]);

    harness.view("b", &NAMES);
    harness.view("a", &NAMES);
    harness.advance(1_000);
    assert_eq!(harness.owners(held), ["a"]);
}
