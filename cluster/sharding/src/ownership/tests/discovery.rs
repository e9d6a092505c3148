//! Tests of keys that only some nodes have discovered.

use super::harness::{DOMAIN, Harness, clock, keys_owned_by, view};
use crate::ownership::{
    Message, NodeState, Ownership, Phase, Settings, StaleDomains, StartReason, StopReason, View,
};

const NAMES: [&str; 3] = ["a", "b", "c"];

#[test]
fn key_missing_on_proposed_owner_has_one_fallback_owner() {
    for key in keys_owned_by("a", &NAMES, 20) {
        let mut harness = Harness::cluster(&NAMES);
        harness.keys("a", []);
        harness.keys("b", [key]);
        harness.keys("c", [key]);
        harness.advance(1_000);
        let owners = harness.owners(key);
        assert!(owners == ["b"] || owners == ["c"], "{owners:?}");
        let (b, c) = (harness.starts("b"), harness.starts("c"));
        assert!(
            b.len() == 1 && c.len() <= 1,
            "b discovered the key first and must keep it or hand it over to c"
        );
    }
}

#[test]
fn key_discovered_by_one_node_is_held_there() {
    let mut harness = Harness::cluster(&NAMES);
    let key = keys_owned_by("a", &NAMES, 1)[0];
    harness.keys("c", [key]);
    harness.advance(1_000);
    assert_eq!(harness.owners(key), ["c"]);
}

#[test]
fn proposed_owner_takes_over_after_late_discovery() {
    let mut harness = Harness::cluster(&NAMES);
    let key = keys_owned_by("a", &NAMES, 1)[0];
    harness.keys("b", [key]);
    harness.keys("c", [key]);
    harness.advance(1_000);
    harness.keys("a", [key]);
    harness.advance(1_000);
    assert_eq!(harness.owners(key), ["a"]);
    assert!(harness.last_start("a").state.is_some(), "the state must come from the previous owner");
}

#[test]
fn proposed_owner_never_takes_undiscovered_key() {
    let mut harness = Harness::new(&["a", "b"]);
    let key = keys_owned_by("b", &["a", "b"], 1)[0];
    harness.keys("a", [key]);
    harness.view("a", &["a"]);
    harness.view("a", &["a", "b"]);
    harness.view("b", &["a", "b"]);
    harness.advance(120_000);
    assert_eq!(harness.owners(key), ["a"]);
    assert!(harness.stops("a").is_empty());
}

#[test]
fn key_lost_by_owner_is_handed_over_with_state() {
    let mut harness = Harness::cluster(&["a", "b"]);
    let key = keys_owned_by("a", &["a", "b"], 1)[0];
    harness.keys("a", [key]);
    harness.keys("b", [key]);
    harness.keys("a", []);
    assert_eq!(harness.stops("a"), [StopReason::Handover { to: "b".into() }]);
    assert_eq!(harness.owners(key), ["b"]);
    assert!(harness.last_start("b").state.is_some());
}

#[test]
fn key_lost_by_all_nodes_ends_once_on_last_owner() {
    let mut harness = Harness::cluster(&NAMES);
    let key = keys_owned_by("a", &NAMES, 1)[0];
    for name in NAMES {
        harness.keys(name, [key]);
    }
    harness.advance(1_000);
    for name in NAMES {
        harness.keys(name, []);
        harness.advance(1_000);
    }
    assert!(harness.owners(key).is_empty());
    assert!(
        NAMES.iter().all(|name| !harness.stops(name).contains(&StopReason::Undiscovered)),
        "c must retain the key for a peer that may still discover it"
    );
    harness.advance(5_000);
    let ends: Vec<usize> = NAMES
        .iter()
        .map(|name| harness.stops(name).iter().filter(|stop| **stop == StopReason::Undiscovered).count())
        .collect();
    assert_eq!(ends, [0, 0, 1]);
}

#[test]
fn key_lost_during_handover_ends_once() {
    let mut harness = Harness::cluster(&["a", "b"]);
    let key = keys_owned_by("a", &["a", "b"], 1)[0];
    harness.keys("a", [key]);
    harness.keys("b", [key]);
    harness.manual_stop.insert("a".into());
    harness.keys("a", []);
    harness.keys("b", []);
    let stopped = vec![harness.stopped("a", key)];
    harness.input("a", |machine, now| machine.stopped(now, DOMAIN, stopped));
    assert_eq!(harness.last_start("a").reason, StartReason::Returned { by: "b".into() });
    assert!(harness.last_start("a").state.is_some());
    assert_eq!(harness.owner("a", key).phase, Phase::Left);
    harness.advance(6_000);
    assert_eq!(harness.stops("a"), [StopReason::Handover { to: "b".into() }, StopReason::Undiscovered]);
    assert!(harness.owners(key).is_empty() && harness.stops("b").is_empty());
}

#[test]
fn single_node_ends_lost_key_immediately() {
    let mut harness = Harness::cluster(&["a"]);
    harness.keys("a", [1]);
    harness.keys("a", []);
    assert_eq!(harness.stops("a"), [StopReason::Undiscovered]);
}

#[test]
fn rediscovered_key_resumes_on_same_node() {
    let mut harness = Harness::cluster(&["a", "b"]);
    let key = keys_owned_by("a", &["a", "b"], 1)[0];
    harness.keys("a", [key]);
    harness.keys("a", []);
    harness.advance(2_000);
    assert_eq!(harness.owner("a", key).phase, Phase::Left);
    harness.keys("a", [key]);
    assert_eq!(harness.last_start("a").reason, StartReason::Rescheduled);
    harness.advance(10_000);
    assert_eq!((harness.owners(key), harness.stops("a")), (vec!["a".to_owned()], Vec::new()));
}

#[test]
fn removing_domain_ends_keys_immediately() {
    let mut harness = Harness::cluster(&["a", "b"]);
    let key = keys_owned_by("a", &["a", "b"], 1)[0];
    harness.keys("a", [key]);
    harness.keys("b", [key]);
    harness.input("a", |machine, now| machine.remove_domain(now, DOMAIN));
    assert_eq!(harness.stops("a"), [StopReason::Undiscovered]);
    assert_eq!(harness.owners(key), ["b"]);
}

#[test]
fn new_owner_with_slow_clock_starts_after_last_slot() {
    let mut harness = Harness::cluster(&["a", "b"]);
    let key = keys_owned_by("a", &["a", "b"], 1)[0];
    harness.keys("a", [key]);
    harness.keys("b", [key]);
    harness.skew.insert("a".into(), 1_000);
    // By a's clock a slot has just begun, by b's it has not.
    let next = clock(key).instant(clock(key).next_after(harness.now("b").wall_ms));
    harness.advance((next - harness.now("b").wall_ms) / 100 * 100 - 500);
    let scraped = clock(key).slot_at(harness.now("a").wall_ms);
    assert!(clock(key).slot_at(harness.now("b").wall_ms) < scraped);
    harness.keys("a", []);
    assert_eq!(harness.last_start("b").first_slot, scraped + 1);
}

#[test]
fn lost_query_is_retried() {
    let mut harness = Harness::cluster(&["a", "b"]);
    let key = keys_owned_by("a", &["a", "b"], 1)[0];
    harness.blocked.insert("a".into(), Vec::new());
    harness.keys("b", [key]);
    harness.advance(2_500);
    harness.blocked.remove("a");
    assert!(harness.owners(key).is_empty());
    harness.advance(1_000);
    assert_eq!(harness.owners(key), ["b"]);
}

#[test]
fn audit_recovers_from_lost_forgot_message() {
    let mut harness = Harness::cluster(&["a", "b"]);
    let key = keys_owned_by("a", &["a", "b"], 1)[0];
    harness.keys("a", [key]);
    harness.keys("b", [key]);
    harness.blocked.insert("b".into(), Vec::new());
    harness.keys("a", []);
    harness.blocked.remove("b");
    harness.advance(59_000);
    assert!(harness.owners(key).is_empty());
    harness.advance(3_000);
    assert_eq!(harness.owners(key), ["b"]);
}

#[test]
fn idle_cluster_sends_nothing_between_audits() {
    let mut harness = Harness::cluster(&NAMES);
    let keys: Vec<u64> = (0..200).collect();
    for name in NAMES {
        harness.keys(name, keys.clone());
    }
    harness.advance(5_000);
    let sent = harness.log.len();
    harness.advance(50_000);
    assert_eq!(harness.log.len(), sent);
    harness.advance(10_000);
    assert!(harness.sent("a").iter().any(|(_, message)| matches!(message, Message::Query { .. })));
}

#[test]
fn duplicate_from_link_failure_ends_after_reconnect() {
    let mut harness = Harness::cluster(&NAMES);
    let key = keys_owned_by("a", &NAMES, 1)[0];
    for name in NAMES {
        harness.keys(name, [key]);
    }
    harness.advance(1_000);
    assert_eq!(harness.owners(key), ["a"]);
    harness.view("b", &["b", "c"]);
    harness.view("c", &["b", "c"]);
    harness.advance(1_000);
    assert_eq!(harness.owners(key).len(), 2, "both sides scrape");
    harness.view("b", &NAMES);
    harness.view("c", &NAMES);
    harness.input("a", |machine, now| machine.peer_connected(now, "b"));
    harness.keys("a", [key, 1_000_000]);
    harness.advance(65_000);
    assert_eq!(harness.owners(key), ["a"], "a is reachable again");
}

fn set_stale(harness: &mut Harness, name: &str, components: &[&str]) {
    let stale = StaleDomains(components.iter().map(|&id| id.to_owned()).collect());
    let view = View { stale, ..view(&NAMES.map(|name| (name, NodeState::Participant))) };
    harness.input(name, |machine, now| machine.set_view(now, view));
}

#[test]
fn stale_node_claims_only_its_share_until_it_recovers() {
    let own = keys_owned_by("c", &NAMES, 1)[0];
    let deleted = keys_owned_by("a", &NAMES, 1)[0];
    let mut harness = Harness::cluster(&NAMES);

    set_stale(&mut harness, "c", &[DOMAIN]);
    harness.keys("c", [own, deleted]);
    harness.advance(5_000);
    assert_eq!(harness.owners(own), ["c"]);
    assert!(harness.owners(deleted).is_empty());

    // The failing discovery of another component does not matter.
    set_stale(&mut harness, "c", &["prometheus.scrape.pod"]);
    harness.advance(1_000);
    assert_eq!(harness.owners(deleted), ["c"]);
}

#[test]
fn stale_node_does_not_keep_a_key_from_a_fallback_owner() {
    for key in keys_owned_by("a", &NAMES, 20) {
        let mut harness = Harness::cluster(&NAMES);
        set_stale(&mut harness, "c", &[DOMAIN]);

        harness.keys("b", [key]);
        harness.keys("c", [key]);
        harness.advance(1_000);
        assert_eq!(harness.owners(key), ["b"]);
    }
}

#[test]
fn stale_node_drops_the_keys_that_it_took_over_before_it_noticed() {
    let [deleted, local] = keys_owned_by("a", &NAMES, 2)[..] else { unreachable!() };
    let mut harness = Harness::cluster(&NAMES);
    harness.keys("a", [deleted]);
    harness.keys("c", [deleted, local]);
    harness.advance(5_000);

    harness.keys("a", []);
    harness.advance(5_000);
    assert_eq!(harness.owners(deleted), ["c"]);

    set_stale(&mut harness, "c", &[DOMAIN]);
    harness.advance(5_000);
    assert!(harness.owners(deleted).is_empty());
    assert_eq!(harness.owners(local), ["c"], "no other node has ever discovered it");
}

#[test]
fn stale_node_keeps_the_keys_of_a_restarted_node_that_has_yet_to_discover_them() {
    let key = keys_owned_by("a", &["a", "c"], 1)[0];
    let mut harness = Harness::cluster(&["a", "c"]);
    harness.keys("a", [key]);
    harness.keys("c", [key]);

    let leaving = [("a", NodeState::Terminating), ("c", NodeState::Participant)];
    harness.view_with_states("a", &leaving);
    harness.view_with_states("c", &leaving);
    harness.advance(1_000);
    assert_eq!(harness.owners(key), ["c"]);

    let mut restarted = view(&[("a", NodeState::Participant), ("c", NodeState::Participant)]);
    restarted.nodes[0].incarnation = 2;
    harness.machines.insert("a".into(), Ownership::new(Settings::new("test", "a", 2), harness.now("a")));
    harness.input("a", |machine, now| machine.set_view(now, restarted.clone()));
    harness.keys("a", []);

    let stale = StaleDomains([DOMAIN.to_owned()].into());
    harness.input("c", |machine, now| machine.set_view(now, View { stale, ..restarted }));
    harness.advance(5_000);
    assert_eq!((harness.owners(key), harness.stops("c")), (vec!["c".to_owned()], Vec::new()));
}

#[test]
fn stale_node_that_leaves_ends_the_keys_that_no_participant_has_discovered() {
    for (peer_state, stops) in
        [(NodeState::Participant, vec![StopReason::Undiscovered]), (NodeState::Viewer, Vec::new())]
    {
        let mut harness = Harness::cluster(&["a", "c"]);
        harness.keys("a", []);
        harness.keys("c", [1]);
        harness.advance(1_000);

        let nodes = [("a", peer_state), ("c", NodeState::Terminating)];
        let stale = StaleDomains([DOMAIN.to_owned()].into());
        harness.view_with_states("a", &nodes);
        harness.input("c", |machine, now| machine.set_view(now, View { stale, ..view(&nodes) }));
        harness.advance(6_000);

        assert_eq!(harness.stops("c"), stops);
    }
}

#[test]
fn one_viewer_holds_the_keys_that_no_participant_has_in_an_uncompared_domain() {
    let nodes = [("a", NodeState::Participant), ("b", NodeState::Viewer), ("c", NodeState::Viewer)];

    for (is_compared, owners_of_own_key) in [(true, 0), (false, 1)] {
        let mut harness = Harness::new(&["a", "b", "c"]);
        for (name, keys) in [("a", &[1][..]), ("b", &[1, 2]), ("c", &[1, 2])] {
            harness.keys(name, keys.iter().copied());
            harness.machines.get_mut(name).unwrap().set_compared(DOMAIN, is_compared);
        }
        nodes.iter().for_each(|(name, _)| harness.view_with_states(name, &nodes));
        harness.advance(10_000);

        assert_eq!(harness.owners(1), ["a"]);
        assert_eq!(harness.owners(2).len(), owners_of_own_key);

        harness.keys("a", [1, 2]);
        harness.advance(10_000);
        assert_eq!(harness.owners(2), ["a"]);
    }
}
