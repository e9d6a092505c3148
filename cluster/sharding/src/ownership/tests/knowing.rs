//! Tests of keys that only some nodes have discovered.

use super::rig::{DOMAIN, Rig, clock, keys_of};
use crate::ownership::{Message, Phase, StartReason, StopReason};

const NAMES: [&str; 3] = ["a", "b", "c"];

#[test]
fn key_missing_on_proposed_owner_has_one_fallback_owner() {
    for key in keys_of("a", &NAMES, 20) {
        let mut rig = Rig::cluster(&NAMES);
        rig.keys("a", []);
        rig.keys("b", [key]);
        rig.keys("c", [key]);
        rig.pass(1_000);
        let owners = rig.owners(key);
        assert!(owners == ["b"] || owners == ["c"], "{owners:?}");
        let (b, c) = (rig.starts("b"), rig.starts("c"));
        assert!(
            b.len() == 1 && c.len() <= 1,
            "b discovered the key first and must keep it or hand it over to c"
        );
    }
}

#[test]
fn key_discovered_by_one_node_is_held_there() {
    let mut rig = Rig::cluster(&NAMES);
    let key = keys_of("a", &NAMES, 1)[0];
    rig.keys("c", [key]);
    rig.pass(1_000);
    assert_eq!(rig.owners(key), ["c"]);
}

#[test]
fn proposed_owner_takes_over_after_late_discovery() {
    let mut rig = Rig::cluster(&NAMES);
    let key = keys_of("a", &NAMES, 1)[0];
    rig.keys("b", [key]);
    rig.keys("c", [key]);
    rig.pass(1_000);
    rig.keys("a", [key]);
    rig.pass(1_000);
    assert_eq!(rig.owners(key), ["a"]);
    assert!(rig.last_start("a").state.is_some(), "the state must come from the previous owner");
}

#[test]
fn proposed_owner_never_takes_undiscovered_key() {
    let mut rig = Rig::new(&["a", "b"]);
    let key = keys_of("b", &["a", "b"], 1)[0];
    rig.keys("a", [key]);
    rig.view("a", &["a"]);
    rig.view("a", &["a", "b"]);
    rig.view("b", &["a", "b"]);
    rig.pass(120_000);
    assert_eq!(rig.owners(key), ["a"]);
    assert!(rig.stops("a").is_empty());
}

#[test]
fn key_lost_by_owner_is_handed_over_with_state() {
    let mut rig = Rig::cluster(&["a", "b"]);
    let key = keys_of("a", &["a", "b"], 1)[0];
    rig.keys("a", [key]);
    rig.keys("b", [key]);
    rig.keys("a", []);
    assert_eq!(rig.stops("a"), [StopReason::Handover { to: "b".into() }]);
    assert_eq!(rig.owners(key), ["b"]);
    assert!(rig.last_start("b").state.is_some());
}

#[test]
fn key_lost_by_all_nodes_ends_once_on_last_owner() {
    let mut rig = Rig::cluster(&NAMES);
    let key = keys_of("a", &NAMES, 1)[0];
    for name in NAMES {
        rig.keys(name, [key]);
    }
    rig.pass(1_000);
    for name in NAMES {
        rig.keys(name, []);
        rig.pass(1_000);
    }
    assert!(rig.owners(key).is_empty());
    assert!(
        NAMES.iter().all(|name| !rig.stops(name).contains(&StopReason::Undiscovered)),
        "c must retain the key for a peer that may still discover it"
    );
    rig.pass(5_000);
    let ends: Vec<usize> = NAMES
        .iter()
        .map(|name| rig.stops(name).iter().filter(|stop| **stop == StopReason::Undiscovered).count())
        .collect();
    assert_eq!(ends, [0, 0, 1]);
}

#[test]
fn key_lost_during_handover_ends_once() {
    let mut rig = Rig::cluster(&["a", "b"]);
    let key = keys_of("a", &["a", "b"], 1)[0];
    rig.keys("a", [key]);
    rig.keys("b", [key]);
    rig.slow.insert("a".into());
    rig.keys("a", []);
    rig.keys("b", []);
    let stopped = vec![rig.stopped("a", key)];
    rig.input("a", |machine, now| machine.stopped(now, DOMAIN, stopped));
    assert_eq!(rig.last_start("a").reason, StartReason::Returned { by: "b".into() });
    assert!(rig.last_start("a").state.is_some());
    assert_eq!(rig.owner("a", key).phase, Phase::Left);
    rig.pass(6_000);
    assert_eq!(rig.stops("a"), [StopReason::Handover { to: "b".into() }, StopReason::Undiscovered]);
    assert!(rig.owners(key).is_empty() && rig.stops("b").is_empty());
}

#[test]
fn single_node_ends_lost_key_immediately() {
    let mut rig = Rig::cluster(&["a"]);
    rig.keys("a", [1]);
    rig.keys("a", []);
    assert_eq!(rig.stops("a"), [StopReason::Undiscovered]);
}

#[test]
fn rediscovered_key_resumes_on_same_node() {
    let mut rig = Rig::cluster(&["a", "b"]);
    let key = keys_of("a", &["a", "b"], 1)[0];
    rig.keys("a", [key]);
    rig.keys("a", []);
    rig.pass(2_000);
    assert_eq!(rig.owner("a", key).phase, Phase::Left);
    rig.keys("a", [key]);
    assert_eq!(rig.last_start("a").reason, StartReason::Rescheduled);
    rig.pass(10_000);
    assert_eq!((rig.owners(key), rig.stops("a")), (vec!["a".to_owned()], Vec::new()));
}

#[test]
fn removing_domain_ends_keys_immediately() {
    let mut rig = Rig::cluster(&["a", "b"]);
    let key = keys_of("a", &["a", "b"], 1)[0];
    rig.keys("a", [key]);
    rig.keys("b", [key]);
    rig.input("a", |machine, now| machine.remove_domain(now, DOMAIN));
    assert_eq!(rig.stops("a"), [StopReason::Undiscovered]);
    assert_eq!(rig.owners(key), ["b"]);
}

#[test]
fn new_owner_with_slow_clock_starts_after_last_slot() {
    let mut rig = Rig::cluster(&["a", "b"]);
    let key = keys_of("a", &["a", "b"], 1)[0];
    rig.keys("a", [key]);
    rig.keys("b", [key]);
    rig.skew.insert("a".into(), 1_000);
    // By a's clock a slot has just begun, by b's it has not.
    let next = clock(key).instant(clock(key).next_after(rig.now("b").wall_ms));
    rig.pass((next - rig.now("b").wall_ms) / 100 * 100 - 500);
    let scraped = clock(key).slot_at(rig.now("a").wall_ms);
    assert!(clock(key).slot_at(rig.now("b").wall_ms) < scraped);
    rig.keys("a", []);
    assert_eq!(rig.last_start("b").first_slot, scraped + 1);
}

#[test]
fn lost_query_is_retried() {
    let mut rig = Rig::cluster(&["a", "b"]);
    let key = keys_of("a", &["a", "b"], 1)[0];
    rig.deaf.insert("a".into(), Vec::new());
    rig.keys("b", [key]);
    rig.pass(2_500);
    rig.deaf.remove("a");
    assert!(rig.owners(key).is_empty());
    rig.pass(1_000);
    assert_eq!(rig.owners(key), ["b"]);
}

#[test]
fn audit_recovers_from_lost_forgot_message() {
    let mut rig = Rig::cluster(&["a", "b"]);
    let key = keys_of("a", &["a", "b"], 1)[0];
    rig.keys("a", [key]);
    rig.keys("b", [key]);
    rig.deaf.insert("b".into(), Vec::new());
    rig.keys("a", []);
    rig.deaf.remove("b");
    rig.pass(59_000);
    assert!(rig.owners(key).is_empty());
    rig.pass(3_000);
    assert_eq!(rig.owners(key), ["b"]);
}

#[test]
fn idle_cluster_sends_nothing_between_audits() {
    let mut rig = Rig::cluster(&NAMES);
    let keys: Vec<u64> = (0..200).collect();
    for name in NAMES {
        rig.keys(name, keys.clone());
    }
    rig.pass(5_000);
    let sent = rig.log.len();
    rig.pass(50_000);
    assert_eq!(rig.log.len(), sent);
    rig.pass(10_000);
    assert!(rig.sent("a").iter().any(|(_, message)| matches!(message, Message::Query { .. })));
}

#[test]
fn duplicate_from_link_failure_ends_after_reconnect() {
    let mut rig = Rig::cluster(&NAMES);
    let key = keys_of("a", &NAMES, 1)[0];
    for name in NAMES {
        rig.keys(name, [key]);
    }
    rig.pass(1_000);
    assert_eq!(rig.owners(key), ["a"]);
    rig.input("b", |machine, now| machine.peer_gone(now, "a"));
    rig.input("c", |machine, now| machine.peer_gone(now, "a"));
    rig.pass(1_000);
    assert_eq!(rig.owners(key).len(), 2, "both sides scrape");
    rig.input("a", |machine, now| machine.peer_connected(now, "b"));
    rig.keys("a", [key, 1_000_000]);
    rig.pass(65_000);
    assert_eq!(rig.owners(key), ["a"], "a is reachable again");
}
