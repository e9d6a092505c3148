//! Keys that the nodes discover and drop seconds apart.

use super::harness::{Harness, clock, keys_owned_by};
use crate::ownership::{NodeState, Settings, StopReason};

const NAMES: [&str; 2] = ["a", "b"];

/// Returns nodes with the default delays that have discovered the first of two keys of `a`.
fn running_cluster() -> (Harness, [u64; 2]) {
    let keys: [u64; 2] = keys_owned_by("a", &NAMES, 2).try_into().unwrap();
    let mut harness = Harness::cluster(&NAMES);
    for machine in harness.machines.values_mut() {
        machine.settings.discovery_lag_ms = Settings::new("test", "a", 1).discovery_lag_ms;
    }

    for name in NAMES {
        harness.keys(name, [keys[0]]);
    }
    (harness, keys)
}

/// Returns a cluster in which `a` has just dropped a key that `b` still discovers.
fn cluster_after_removal() -> (Harness, [u64; 2]) {
    let (mut harness, keys) = running_cluster();
    for name in NAMES {
        harness.keys(name, keys);
    }

    // The next audit falls into the delay.
    harness.advance(58_000);
    harness.keys("a", [keys[0]]);
    (harness, keys)
}

#[test]
fn new_key_waits_for_its_proposed_owner() {
    let (mut harness, keys) = running_cluster();

    harness.keys("b", keys);
    harness.advance(5_000);
    harness.keys("a", keys);
    assert_eq!(harness.owners(keys[1]), ["a"]);

    harness.advance(5_000);
    assert!(harness.starts("b").is_empty());
}

#[test]
fn new_key_that_its_proposed_owner_never_discovers_is_claimed() {
    let (mut harness, keys) = running_cluster();

    harness.keys("b", keys);
    harness.advance(6_200);

    assert_eq!(harness.owners(keys[1]), ["b"]);
}

#[test]
fn deleted_key_ends_on_its_owner() {
    let (mut harness, [kept, _]) = cluster_after_removal();

    harness.advance(5_000);
    harness.keys("b", [kept]);
    harness.advance(6_200);

    assert_eq!(harness.stops("a"), [StopReason::Undiscovered]);
    assert!(harness.starts("b").is_empty());
}

#[test]
fn key_that_only_its_owner_drops_is_handed_over_within_the_next_slot() {
    let (mut harness, [_, dropped]) = cluster_after_removal();
    let next_slot = clock(dropped).next_after(harness.now("a").wall_ms);

    harness.advance(6_200);

    assert!(harness.last_start("b").state.is_some());
    assert!(clock(dropped).slot_at(harness.now("b").wall_ms) <= next_slot);
}

#[test]
fn leaving_node_does_not_delay_a_removal() {
    let (mut harness, [_, dropped]) = cluster_after_removal();

    harness.view_with_states("a", &[("a", NodeState::Terminating), ("b", NodeState::Participant)]);
    harness.advance(500);

    assert_eq!(harness.owners(dropped), ["b"]);
}
