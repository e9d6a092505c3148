//! A node that is behind with its delivery gains no keys that another node can hold.

use super::harness::{DOMAIN, Harness, keys_owned_by, view};
use crate::ownership::{Name, NodeState, StaleDomains, StopReason, View};

const NAMES: [&str; 3] = ["a", "b", "c"];

/// Returns a view in which `names` are participants.
fn lagging_view(names: &[&str], lagging: &[&str]) -> View {
    let nodes: Vec<_> = names.iter().map(|name| (*name, NodeState::Participant)).collect();
    View { lagging: lagging.iter().copied().map(Name::from).collect(), ..view(&nodes) }
}

/// Gives a view to all of its nodes, and lets them act on it.
fn publish(harness: &mut Harness, view: &View) {
    for node in &view.nodes {
        harness.input(&node.name, |machine, now| machine.set_view(now, view.clone()));
    }
    harness.advance(3_000);
}

/// Returns a cluster that `a` has joined with a backlog, and a key that is proposed for `a`.
fn cluster_after_return() -> (Harness, u64) {
    let key = keys_owned_by("a", &NAMES, 1)[0];
    let mut harness = Harness::new(&NAMES);
    for name in NAMES {
        harness.keys(name, [key]);
    }

    publish(&mut harness, &lagging_view(&["b", "c"], &[]));
    publish(&mut harness, &lagging_view(&NAMES, &["a"]));
    (harness, key)
}

#[test]
fn node_takes_its_keys_back_only_when_it_has_caught_up() {
    let (mut harness, key) = cluster_after_return();
    harness.advance(130_000);
    assert!(harness.starts("a").is_empty());

    let [owner] = &harness.owners(key)[..] else { panic!("expected one owner") };
    let reported: Vec<_> = harness.machines[owner].held(&DOMAIN.into(), vec![key]).collect();
    assert!(!reported[0].is_proposed_owner, "the planner must keep the key on the lagging node");

    publish(&mut harness, &lagging_view(&NAMES, &[]));
    assert_eq!(harness.owners(key), ["a"]);
}

#[test]
fn keys_of_lost_nodes_go_to_a_lagging_node_last() {
    let (mut harness, key) = cluster_after_return();
    let owner = harness.owners(key).remove(0);
    let other = if owner == "b" { "c" } else { "b" };

    harness.machines.remove(&owner);
    publish(&mut harness, &lagging_view(&["a", other], &["a"]));
    assert_eq!(harness.owners(key), [other]);

    harness.machines.remove(other);
    publish(&mut harness, &lagging_view(&["a"], &["a"]));
    assert_eq!(harness.owners(key), ["a"]);
}

#[test]
fn lagging_node_keeps_its_keys_and_claims_those_that_no_other_has_discovered() {
    let [held, new, local] = keys_owned_by("a", &NAMES, 3)[..] else { panic!("expected three keys") };
    let mut harness = Harness::cluster(&NAMES);
    for name in NAMES {
        harness.keys(name, [held]);
    }

    publish(&mut harness, &lagging_view(&NAMES, &["a"]));
    harness.keys("b", [held, new]);
    harness.keys("a", [held, new, local]);
    harness.advance(3_000);

    assert_eq!([held, new, local].map(|key| harness.owners(key)), [["a"], ["b"], ["a"]]);
}

#[test]
fn stale_node_does_not_end_the_series_that_a_lagging_node_leaves_to_it() {
    let key = keys_owned_by("a", &["a", "b"], 1)[0];
    let mut harness = Harness::cluster(&["a", "b"]);
    harness.keys("a", [key]);
    harness.keys("b", [key]);
    publish(&mut harness, &view(&[("a", NodeState::Viewer), ("b", NodeState::Participant)]));

    let returned = lagging_view(&["a", "b"], &["a"]);
    let stale = View { stale: StaleDomains([DOMAIN.to_owned()].into()), ..returned.clone() };
    harness.input("a", |machine, now| machine.set_view(now, returned));
    harness.input("b", |machine, now| machine.set_view(now, stale));
    harness.advance(3_000);

    assert_eq!(harness.owners(key).len(), 1);
    assert!(!harness.stops("b").contains(&StopReason::Undiscovered));
}
