//! Tests of the member table.

use std::net::SocketAddr;

use super::*;
use crate::membership::Phase;

struct Fixture {
    table: Members,
    now: Instant,
}

impl Fixture {
    /// Creates the table of the node "me" with direct streams to `names`.
    fn with(names: &[&str]) -> Self {
        let now = Instant::now();
        let mut fixture = Self { table: Members::new(identity("me", 1), now), now };
        for name in names {
            fixture.table.met(record(name, 1, 1), now);
            fixture.table.linked(&identity(name, 1));
        }
        fixture.table.take_changes();
        fixture
    }

    fn pass(&mut self, duration: Duration) {
        let end = self.now + duration;
        while self.now < end {
            self.now = (self.now + Duration::from_millis(100)).min(end);
            self.table.tick(self.now);
        }
    }

    fn hear(&mut self, names: &[&str]) {
        for name in names {
            self.table.beat(&identity(name, 1), self.now);
        }
    }

    fn alive(&self) -> Vec<String> {
        self.table.alive().map(|record| record.identity.name.to_string()).collect()
    }
}

#[test]
fn table_is_bounded_under_flood_of_fake_nodes() {
    let mut fixture = Fixture::with(&["b"]);
    for index in 0..3 * MAX_NODES {
        fixture.table.told(record(&format!("ghost-{index}"), 1, 1), fixture.now);
    }
    assert_eq!(fixture.table.entries.len(), MAX_NODES);
    assert!(fixture.alive().contains(&"b".to_owned()));
    fixture.pass(MEMORY + SILENCE_MAX * 2);
    assert!(fixture.table.entries.len() <= 1, "nodes that never sent a heartbeat must expire");
}

fn identity(name: &str, generation: u64) -> Identity {
    let last = name.bytes().fold(0, u8::wrapping_add);
    Identity { name: name.into(), generation, addr: SocketAddr::from(([10, 0, 0, last], 1)) }
}

fn record(name: &str, generation: u64, counter: u64) -> Record {
    Record {
        identity: identity(name, generation),
        state: State::Participant,
        phase: Phase::Joined,
        ready: true,
        left: false,
        counter,
        version: String::new(),
        config_hash: String::new(),
        placement: crate::placement::Version::default(),
        load: 0,
        zone: String::new(),
        targets: None,
        policy: crate::quorum::PartitionPolicy::Majority,
    }
}

#[test]
fn broken_stream_alone_is_not_a_loss() {
    let mut fixture = Fixture::with(&["a", "b"]);
    assert!(!fixture.table.unlinked(&identity("a", 1), false, fixture.now));
    fixture.hear(&["a", "b"]);
    fixture.pass(Duration::from_secs(5));
    assert_eq!(fixture.alive(), ["a", "b"]);
}

#[test]
fn refusal_confirmed_by_second_node_is_immediate_loss() {
    let mut fixture = Fixture::with(&["a", "b"]);
    assert!(fixture.table.unlinked(&identity("a", 1), true, fixture.now), "the refusal must be broadcast");
    assert_eq!(fixture.alive(), ["a", "b"], "one observation is not enough while b could confirm it");
    fixture.table.reported(&"b".into(), &identity("a", 1), fixture.now);
    assert_eq!(fixture.alive(), ["b"]);
    let changes = fixture.table.take_changes();
    assert!(matches!(&changes[..], [Change::Lost { who, .. }] if *who == identity("a", 1)), "{changes:?}");
}

#[test]
fn report_before_own_observation_confirms_loss() {
    let mut fixture = Fixture::with(&["a", "b"]);
    fixture.table.reported(&"b".into(), &identity("a", 1), fixture.now);
    assert_eq!(fixture.alive(), ["a", "b"], "a peer's report alone is not enough");
    fixture.table.unlinked(&identity("a", 1), true, fixture.now);
    assert_eq!(fixture.alive(), ["b"]);
}

#[test]
fn own_observation_suffices_with_two_nodes() {
    let mut fixture = Fixture::with(&["a"]);
    fixture.table.unlinked(&identity("a", 1), true, fixture.now);
    assert_eq!(fixture.alive(), [""; 0]);
}

#[test]
fn simultaneous_crashes_need_no_witness() {
    let mut fixture = Fixture::with(&["a", "b"]);
    fixture.table.unlinked(&identity("a", 1), true, fixture.now);
    fixture.table.unlinked(&identity("b", 1), true, fixture.now);
    assert_eq!(fixture.alive(), [""; 0]);
}

#[test]
fn observations_outside_witness_window_do_not_confirm() {
    let mut fixture = Fixture::with(&["a", "b"]);
    fixture.table.reported(&"b".into(), &identity("a", 1), fixture.now);
    fixture.hear(&["a", "b"]);
    for _ in 0..3 {
        fixture.pass(WITNESS_WINDOW / 2);
        fixture.hear(&["a", "b"]);
    }
    fixture.table.unlinked(&identity("a", 1), true, fixture.now);
    assert_eq!(fixture.alive(), ["a", "b"]);
}

#[test]
fn report_by_node_about_itself_is_ignored() {
    let mut fixture = Fixture::with(&["a", "b"]);
    fixture.table.unlinked(&identity("a", 1), true, fixture.now);
    fixture.table.reported(&"a".into(), &identity("a", 1), fixture.now);
    assert_eq!(fixture.alive(), ["a", "b"]);
}

#[test]
fn silence_timeout_depends_on_failure_detector() {
    let mut fixture = Fixture::with(&["a"]);
    fixture.table.gossiped(&identity("a", 1), 5, false, fixture.now);
    fixture.pass(Duration::from_millis(5_900));
    assert_eq!(fixture.alive(), ["a"]);
    fixture.pass(Duration::from_millis(200));
    assert_eq!(fixture.alive(), [""; 0], "the failure detector also considers it dead");

    let mut fixture = Fixture::with(&["a"]);
    fixture.table.gossiped(&identity("a", 1), 5, true, fixture.now);
    fixture.pass(Duration::from_millis(8_900));
    assert_eq!(fixture.alive(), ["a"], "the failure detector still considers it alive");
    fixture.pass(Duration::from_millis(200));
    assert_eq!(fixture.alive(), [""; 0]);
}

#[test]
fn gossip_counts_only_when_heartbeat_increases() {
    let mut fixture = Fixture::with(&["a"]);
    for heartbeat in 1..20 {
        fixture.pass(Duration::from_secs(1));
        fixture.table.gossiped(&identity("a", 1), heartbeat, false, fixture.now);
    }
    assert_eq!(fixture.alive(), ["a"]);
    for _ in 0..7 {
        fixture.pass(Duration::from_secs(1));
        fixture.table.gossiped(&identity("a", 1), 19, false, fixture.now);
    }
    assert_eq!(fixture.alive(), [""; 0]);
}

#[test]
fn own_stall_does_not_count_as_peer_silence() {
    let mut fixture = Fixture::with(&["a"]);
    fixture.table.gossiped(&identity("a", 1), 5, false, fixture.now);
    fixture.pass(Duration::from_secs(2));
    fixture.now += Duration::from_secs(60);
    fixture.table.tick(fixture.now);
    assert_eq!(fixture.alive(), ["a"]);
    fixture.pass(Duration::from_secs(5));
    assert_eq!(fixture.alive(), [""; 0], "silence after the stall adds to the 2 s before it");
}

#[test]
fn lost_node_is_revived_by_handshake_not_gossip() {
    let mut fixture = Fixture::with(&["a"]);
    fixture.table.unlinked(&identity("a", 1), true, fixture.now);
    fixture.table.take_changes();
    fixture.table.told(record("a", 1, 9), fixture.now);
    fixture.table.gossiped(&identity("a", 1), 99, true, fixture.now);
    assert_eq!(fixture.alive(), [""; 0]);
    fixture.table.met(record("a", 1, 9), fixture.now);
    assert_eq!(fixture.alive(), ["a"]);
    assert_eq!(fixture.table.take_changes(), [Change::Joined(identity("a", 1))]);
}

#[test]
fn lost_node_is_revived_by_new_but_not_in_flight_heartbeat() {
    let mut fixture = Fixture::with(&["a"]);
    fixture.pass(SILENCE_MAX);
    assert_eq!(fixture.alive(), [""; 0]);
    fixture.pass(Duration::from_millis(900));
    fixture.table.beat(&identity("a", 1), fixture.now - Duration::from_millis(500));
    assert_eq!(fixture.alive(), [""; 0], "the heartbeat was in flight when the node was lost");
    fixture.pass(Duration::from_secs(4));
    fixture.hear(&["a"]);
    assert_eq!(fixture.alive(), ["a"]);
}

#[test]
fn new_generation_replaces_old_process() {
    let mut fixture = Fixture::with(&["a"]);
    let mut new = record("a", 2, 1);
    new.identity.addr = SocketAddr::from(([10, 9, 9, 9], 1));
    fixture.table.told(new.clone(), fixture.now);
    assert_eq!(fixture.table.get("a"), Some((&new, Presence::Alive)));
    assert_eq!(
        fixture.table.take_changes(),
        [Change::Replaced { old: identity("a", 1), new: new.identity.clone() }]
    );
    fixture.table.met(record("a", 1, 50), fixture.now);
    assert_eq!(fixture.table.get("a").unwrap().0, &new, "records of the old process must be ignored");
    fixture.table.unlinked(&identity("a", 1), true, fixture.now);
    assert_eq!(fixture.alive(), ["a"], "the loss of the old process must not affect the new one");
}

#[test]
fn departed_node_returns_only_with_new_generation() {
    let mut fixture = Fixture::with(&["a"]);
    let mut goodbye = record("a", 1, 2);
    goodbye.left = true;
    fixture.table.met(goodbye, fixture.now);
    assert_eq!(fixture.table.take_changes(), [Change::Left(identity("a", 1))]);
    fixture.table.met(record("a", 1, 1), fixture.now);
    fixture.table.told(record("a", 1, 1), fixture.now);
    assert_eq!(fixture.alive(), [""; 0]);
    fixture.table.told(record("a", 2, 1), fixture.now);
    assert_eq!(fixture.alive(), ["a"]);
}

#[test]
fn only_newer_records_are_changes() {
    let mut fixture = Fixture::with(&["a"]);
    let mut newer = record("a", 1, 3);
    newer.state = State::Terminating;
    fixture.table.told(newer, fixture.now);
    assert_eq!(fixture.table.take_changes(), [Change::Updated(identity("a", 1))]);
    fixture.table.told(record("a", 1, 2), fixture.now);
    assert_eq!(fixture.table.take_changes(), []);
    assert_eq!(fixture.table.count(State::Terminating), 1);
}

#[test]
fn only_newer_process_with_own_name_supersedes() {
    let mut fixture = Fixture::with(&[]);
    fixture.table.told(record("me", 0, 9), fixture.now);
    assert_eq!(fixture.table.take_changes(), []);
    fixture.table.told(record("me", 2, 1), fixture.now);
    assert_eq!(fixture.table.take_changes(), [Change::Superseded(identity("me", 2))]);
    assert_eq!(fixture.alive(), [""; 0]);
}

#[test]
fn lost_nodes_expire_after_retention() {
    let mut fixture = Fixture::with(&["a", "b"]);
    fixture.table.unlinked(&identity("a", 1), true, fixture.now);
    fixture.table.unlinked(&identity("b", 1), true, fixture.now);
    assert_eq!(fixture.table.lost().count(), 2);
    fixture.pass(MEMORY + Duration::from_secs(1));
    assert_eq!(fixture.table.lost().count(), 0);
    assert_eq!(fixture.table.remembered_names().collect::<Vec<_>>(), ["me"]);
}

#[test]
fn disabled_gossip_does_not_shorten_silence_timeout() {
    let mut fixture = Fixture::with(&["a"]);
    fixture.table.gossiped(&identity("a", 1), 5, false, fixture.now);
    fixture.pass(Duration::from_secs(3));
    fixture.hear(&["a"]);
    fixture.pass(MAX_HEARTBEAT_INTERVAL + Duration::from_secs(5));
    assert_eq!(fixture.alive(), ["a"]);
    fixture.pass(Duration::from_secs(1));
    assert_eq!(fixture.alive(), [""; 0]);
}

#[test]
fn refusal_is_not_broadcast_long_after_loss() {
    let mut fixture = Fixture::with(&["a"]);
    assert!(fixture.table.unlinked(&identity("a", 1), true, fixture.now));
    fixture.pass(2 * REFUSALS_TOLD);
    assert!(!fixture.table.unlinked(&identity("a", 1), true, fixture.now));
}

proptest::proptest! {
    #[test]
    fn summary_matches_live_members(steps in proptest::collection::vec((0..6, "[abc]", 1..4_u64), 0..60)) {
        let mut fixture = Fixture::with(&[]);
        for ((step, name, generation), counter) in steps.into_iter().zip(1..) {
            let record = record(&name, generation, counter);
            match step {
                0 => fixture.table.met(record, fixture.now),
                1 => fixture.table.told(record, fixture.now),
                2 => fixture.table.met(Record { left: true, ..record }, fixture.now),
                3 => drop(fixture.table.unlinked(&record.identity, true, fixture.now)),
                4 => fixture.table.beat(&record.identity, fixture.now),
                _ => fixture.pass(Duration::from_secs(4)),
            }
            let mut expected = Fixture::with(&[]).table.summary();
            fixture.table.alive().for_each(|record| expected.add(&record.identity));
            assert_eq!(fixture.table.summary(), expected);
        }
    }
}

#[test]
fn heartbeats_buffered_during_own_stall_are_not_direct() {
    let mut fixture = Fixture::with(&["a"]);
    fixture.now += Duration::from_secs(5);
    for counts in [false, true] {
        fixture.hear(&["a"]);
        fixture.pass(Duration::from_secs(2));
        assert_eq!(fixture.table.heard_directly(&identity("a", 1)).is_some(), counts);
    }
}

#[test]
fn delayed_gossip_heartbeat_does_not_postpone_loss() {
    let mut fixture = Fixture::with(&["a"]);
    fixture.pass(Duration::from_millis(1_500));
    fixture.table.gossiped(&identity("a", 1), 5, true, fixture.now);
    fixture.pass(Duration::from_millis(7_400));
    assert_eq!(fixture.alive(), ["a"]);
    fixture.pass(Duration::from_millis(100));
    assert_eq!(fixture.alive(), [""; 0]);
}
