//! The second replica of a key shares the node of the first only if no other node has discovered the key.

use super::harness::{DOMAIN, Harness, INTERVAL_MS, keys_owned_by, view};
use crate::ownership::{KeySpec, Name, NodeState, Phase, StaleDomains, View};
use crate::placement::domain_of_rank;

const NAMES: [&str; 2] = ["a", "b"];

fn discover(harness: &mut Harness, name: &str, key: u64) {
    let specs = [KeySpec { key, interval_ms: INTERVAL_MS }];
    for rank in 0..2 {
        harness.input(name, |machine, now| machine.set_keys(now, &domain_of_rank(DOMAIN, rank), &specs));
    }
    harness.advance(3_000);
}

/// Returns the nodes that hold each replica.
fn owners(harness: &Harness, key: u64) -> [Vec<&str>; 2] {
    [0, 1].map(|rank| {
        let domain = domain_of_rank(DOMAIN, rank);
        let holders = harness.machines.iter().filter(|(_, machine)| {
            machine.owner_of(&domain, key).is_some_and(|owner| owner.phase == Phase::Held)
        });
        holders.map(|(name, _)| name.as_str()).collect()
    })
}

#[test]
fn only_node_that_has_discovered_a_key_holds_both_replicas_until_another_has() {
    let key = keys_owned_by("a", &NAMES, 1)[0];

    for [early, late] in [["a", "b"], ["b", "a"]] {
        let mut harness = Harness::cluster(&NAMES);

        discover(&mut harness, early, key);
        assert_eq!(owners(&harness, key), [[early], [early]]);

        discover(&mut harness, late, key);
        assert_eq!(owners(&harness, key), [["a"], ["b"]]);
    }
}

#[test]
fn lagging_node_does_not_leave_its_replica_to_the_owner_of_the_other() {
    let key = keys_owned_by("a", &NAMES, 1)[0];
    let participants = NAMES.map(|name| (name, NodeState::Participant));
    let view = View { lagging: [Name::from("b")].into(), ..view(&participants) };
    let mut harness = Harness::new(&NAMES);

    for name in NAMES {
        harness.input(name, |machine, now| machine.set_view(now, view.clone()));
    }
    for name in NAMES {
        discover(&mut harness, name, key);
    }

    assert_eq!(owners(&harness, key), [["a"], ["b"]]);
}

#[test]
fn viewer_holds_the_replica_for_which_there_is_no_participant_unless_its_discovery_fails() {
    let key = keys_owned_by("a", &NAMES, 1)[0];

    for (stale, second) in [(None, vec!["b"]), (Some(DOMAIN.to_owned()), vec![])] {
        let nodes = [("a", NodeState::Participant), ("b", NodeState::Viewer)];
        let mut harness = Harness::new(&NAMES);
        harness.view_with_states("a", &nodes);
        let view = View { stale: StaleDomains(stale.into_iter().collect()), ..view(&nodes) };
        harness.input("b", |machine, now| machine.set_view(now, view));

        for name in NAMES {
            discover(&mut harness, name, key);
        }

        assert_eq!(owners(&harness, key), [vec!["a"], second]);
    }
}
