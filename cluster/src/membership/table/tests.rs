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
            fixture.table.merge_direct(record(name, 1, 1), now);
            fixture.table.record_connected(&identity(name, 1));
        }
        fixture.table.take_changes();
        fixture
    }

    fn advance(&mut self, duration: Duration) {
        let end = self.now + duration;
        while self.now < end {
            self.now = (self.now + Duration::from_millis(100)).min(end);
            self.table.tick(self.now);
        }
    }

    fn heartbeat_from(&mut self, names: &[&str]) {
        for name in names {
            self.table.record_heartbeat(&identity(name, 1), self.now);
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
        fixture.table.merge_relayed(record(&format!("ghost-{index}"), 1, 1), fixture.now);
    }
    assert_eq!(fixture.table.entries.len(), MAX_NODES);
    assert!(fixture.alive().contains(&"b".to_owned()));
    fixture.advance(MEMBER_RETENTION + SILENCE_MAX * 2);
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
        full_config_hash: String::new(),
        placement: crate::placement::Version::default(),
        load: 0,
        zone: String::new(),
        targets: None,
        internal_keys: 0,
        uncompared_keys: 0,
        has_stalled: false,
        side: crate::membership::Side::Undecided,
        is_seed: false,
        key_ids: None,
        backlogs: Backlogs::default(),
        policy: crate::quorum::PartitionPolicy::Majority,
    }
}

#[test]
fn broken_stream_alone_is_not_a_loss() {
    let mut fixture = Fixture::with(&["a", "b"]);
    assert!(!fixture.table.record_disconnected(&identity("a", 1), Disconnect::Inconclusive, fixture.now));
    fixture.heartbeat_from(&["a", "b"]);
    fixture.advance(Duration::from_secs(5));
    assert_eq!(fixture.alive(), ["a", "b"]);
}

#[test]
fn refusal_confirmed_by_second_node_is_immediate_loss() {
    let mut fixture = Fixture::with(&["a", "b"]);
    assert!(
        fixture.table.record_disconnected(&identity("a", 1), Disconnect::ProcessGone, fixture.now),
        "the refusal must be broadcast"
    );
    assert_eq!(fixture.alive(), ["a", "b"], "one observation is not enough while b could confirm it");
    fixture.table.record_refusal_report(&"b".into(), &identity("a", 1), fixture.now);
    assert_eq!(fixture.alive(), ["b"]);
    let changes = fixture.table.take_changes();
    assert!(
        matches!(&changes[..], [Change::Lost { identity: lost_node, .. }] if *lost_node == identity("a", 1)),
        "{changes:?}"
    );
}

#[test]
fn report_before_own_observation_confirms_loss() {
    let mut fixture = Fixture::with(&["a", "b"]);
    fixture.table.record_refusal_report(&"b".into(), &identity("a", 1), fixture.now);
    assert_eq!(fixture.alive(), ["a", "b"], "a peer's report alone is not enough");
    fixture.table.record_disconnected(&identity("a", 1), Disconnect::ProcessGone, fixture.now);
    assert_eq!(fixture.alive(), ["b"]);
}

#[test]
fn own_observation_suffices_with_two_nodes() {
    let mut fixture = Fixture::with(&["a"]);
    fixture.table.record_disconnected(&identity("a", 1), Disconnect::ProcessGone, fixture.now);
    assert_eq!(fixture.alive(), [""; 0]);
}

#[test]
fn simultaneous_crashes_need_no_witness() {
    let mut fixture = Fixture::with(&["a", "b"]);
    fixture.table.record_disconnected(&identity("a", 1), Disconnect::ProcessGone, fixture.now);
    fixture.table.record_disconnected(&identity("b", 1), Disconnect::ProcessGone, fixture.now);
    assert_eq!(fixture.alive(), [""; 0]);
}

#[test]
fn observations_outside_witness_window_do_not_confirm() {
    let mut fixture = Fixture::with(&["a", "b"]);
    fixture.table.record_refusal_report(&"b".into(), &identity("a", 1), fixture.now);
    fixture.heartbeat_from(&["a", "b"]);
    for _ in 0..3 {
        fixture.advance(WITNESS_WINDOW / 2);
        fixture.heartbeat_from(&["a", "b"]);
    }
    fixture.table.record_disconnected(&identity("a", 1), Disconnect::ProcessGone, fixture.now);
    assert_eq!(fixture.alive(), ["a", "b"]);
}

#[test]
fn report_by_node_about_itself_is_ignored() {
    let mut fixture = Fixture::with(&["a", "b"]);
    fixture.table.record_disconnected(&identity("a", 1), Disconnect::ProcessGone, fixture.now);
    fixture.table.record_refusal_report(&"a".into(), &identity("a", 1), fixture.now);
    assert_eq!(fixture.alive(), ["a", "b"]);
}

#[test]
fn silence_timeout_depends_on_failure_detector() {
    let mut fixture = Fixture::with(&["a"]);
    fixture.table.record_gossip(&identity("a", 1), 5, false, fixture.now);
    fixture.advance(Duration::from_millis(5_900));
    assert_eq!(fixture.alive(), ["a"]);
    fixture.advance(Duration::from_millis(200));
    assert_eq!(fixture.alive(), [""; 0], "the failure detector also considers it dead");

    let mut fixture = Fixture::with(&["a"]);
    fixture.table.record_gossip(&identity("a", 1), 5, true, fixture.now);
    fixture.advance(Duration::from_millis(8_900));
    assert_eq!(fixture.alive(), ["a"], "the failure detector still considers it alive");
    fixture.advance(Duration::from_millis(200));
    assert_eq!(fixture.alive(), [""; 0]);
}

#[test]
fn gossip_counts_only_when_heartbeat_increases() {
    let mut fixture = Fixture::with(&["a"]);
    for heartbeat in 1..20 {
        fixture.advance(Duration::from_secs(1));
        fixture.table.record_gossip(&identity("a", 1), heartbeat, false, fixture.now);
    }
    assert_eq!(fixture.alive(), ["a"]);
    for _ in 0..7 {
        fixture.advance(Duration::from_secs(1));
        fixture.table.record_gossip(&identity("a", 1), 19, false, fixture.now);
    }
    assert_eq!(fixture.alive(), [""; 0]);
}

#[test]
fn own_stall_does_not_count_as_peer_silence() {
    let mut fixture = Fixture::with(&["a"]);
    fixture.table.record_gossip(&identity("a", 1), 5, false, fixture.now);
    fixture.advance(Duration::from_secs(2));
    fixture.now += Duration::from_secs(60);
    fixture.table.tick(fixture.now);
    assert_eq!(fixture.alive(), ["a"]);
    fixture.advance(Duration::from_secs(5));
    assert_eq!(fixture.alive(), [""; 0], "silence after the stall adds to the 2 s before it");
}

#[test]
fn lost_node_is_revived_by_handshake_not_gossip() {
    let mut fixture = Fixture::with(&["a"]);
    fixture.table.record_disconnected(&identity("a", 1), Disconnect::ProcessGone, fixture.now);
    fixture.table.take_changes();
    fixture.table.merge_relayed(record("a", 1, 9), fixture.now);
    fixture.table.record_gossip(&identity("a", 1), 99, true, fixture.now);
    assert_eq!(fixture.alive(), [""; 0]);
    fixture.table.merge_direct(record("a", 1, 9), fixture.now);
    assert_eq!(fixture.alive(), ["a"]);
    assert_eq!(fixture.table.take_changes(), [Change::Joined(identity("a", 1))]);
}

#[test]
fn lost_node_is_revived_by_new_but_not_in_flight_heartbeat() {
    let mut fixture = Fixture::with(&["a"]);
    fixture.advance(SILENCE_MAX);
    assert_eq!(fixture.alive(), [""; 0]);
    fixture.advance(Duration::from_millis(900));
    fixture.table.record_heartbeat(&identity("a", 1), fixture.now - Duration::from_millis(500));
    assert_eq!(fixture.alive(), [""; 0], "the heartbeat was in flight when the node was lost");
    fixture.advance(Duration::from_secs(4));
    fixture.heartbeat_from(&["a"]);
    assert_eq!(fixture.alive(), ["a"]);
}

#[test]
fn new_generation_replaces_old_process() {
    let mut fixture = Fixture::with(&["a"]);
    let mut new = record("a", 2, 1);
    new.identity.addr = SocketAddr::from(([10, 9, 9, 9], 1));
    fixture.table.merge_relayed(new.clone(), fixture.now);
    assert_eq!(fixture.table.get("a"), Some((&new, Liveness::Alive)));
    assert_eq!(
        fixture.table.take_changes(),
        [Change::Replaced { old: identity("a", 1), new: new.identity.clone() }]
    );
    fixture.table.merge_direct(record("a", 1, 50), fixture.now);
    assert_eq!(fixture.table.get("a").unwrap().0, &new, "records of the old process must be ignored");
    fixture.table.record_disconnected(&identity("a", 1), Disconnect::ProcessGone, fixture.now);
    assert_eq!(fixture.alive(), ["a"], "the loss of the old process must not affect the new one");
}

#[test]
fn departed_node_returns_only_with_new_generation() {
    let mut fixture = Fixture::with(&["a"]);
    let mut leave_record = record("a", 1, 2);
    leave_record.left = true;
    fixture.table.merge_direct(leave_record, fixture.now);
    assert_eq!(fixture.table.take_changes(), [Change::Left(identity("a", 1))]);
    fixture.table.merge_direct(record("a", 1, 1), fixture.now);
    fixture.table.merge_relayed(record("a", 1, 1), fixture.now);
    assert_eq!(fixture.alive(), [""; 0]);
    fixture.table.merge_relayed(record("a", 2, 1), fixture.now);
    assert_eq!(fixture.alive(), ["a"]);
}

#[test]
fn only_newer_records_are_changes() {
    let mut fixture = Fixture::with(&["a"]);
    let mut newer = record("a", 1, 3);
    newer.state = State::Terminating;
    fixture.table.merge_relayed(newer, fixture.now);
    assert_eq!(fixture.table.take_changes(), [Change::Updated(identity("a", 1))]);
    fixture.table.merge_relayed(record("a", 1, 2), fixture.now);
    assert_eq!(fixture.table.take_changes(), []);
    assert_eq!(fixture.table.count(State::Terminating), 1);
}

#[test]
fn only_newer_process_with_own_name_supersedes() {
    let mut fixture = Fixture::with(&[]);
    fixture.table.merge_relayed(record("me", 0, 9), fixture.now);
    assert_eq!(fixture.table.take_changes(), []);
    fixture.table.merge_relayed(record("me", 2, 1), fixture.now);
    assert_eq!(fixture.table.take_changes(), [Change::Superseded(identity("me", 2))]);
    assert_eq!(fixture.alive(), [""; 0]);
}

#[test]
fn lost_nodes_expire_after_retention() {
    let mut fixture = Fixture::with(&["a", "b"]);
    fixture.table.record_disconnected(&identity("a", 1), Disconnect::ProcessGone, fixture.now);
    fixture.table.record_disconnected(&identity("b", 1), Disconnect::ProcessGone, fixture.now);
    assert_eq!(fixture.table.lost().count(), 2);
    fixture.advance(MEMBER_RETENTION + Duration::from_secs(1));
    assert_eq!(fixture.table.lost().count(), 0);
    assert_eq!(fixture.table.remembered_names().collect::<Vec<_>>(), ["me"]);
}

#[test]
fn disabled_gossip_does_not_shorten_silence_timeout() {
    let mut fixture = Fixture::with(&["a"]);
    fixture.table.record_gossip(&identity("a", 1), 5, false, fixture.now);
    fixture.advance(Duration::from_secs(3));
    fixture.heartbeat_from(&["a"]);
    fixture.advance(MAX_HEARTBEAT_INTERVAL + Duration::from_secs(5));
    assert_eq!(fixture.alive(), ["a"]);
    fixture.advance(Duration::from_secs(1));
    assert_eq!(fixture.alive(), [""; 0]);
}

#[test]
fn refusal_is_not_broadcast_long_after_loss() {
    let mut fixture = Fixture::with(&["a"]);
    assert!(fixture.table.record_disconnected(&identity("a", 1), Disconnect::ProcessGone, fixture.now));
    fixture.advance(2 * REFUSAL_BROADCAST_WINDOW);
    assert!(!fixture.table.record_disconnected(&identity("a", 1), Disconnect::ProcessGone, fixture.now));
}

proptest::proptest! {
    #[test]
    fn summary_matches_live_members(steps in proptest::collection::vec((0..6, "[abc]", 1..4_u64), 0..60)) {
        let mut fixture = Fixture::with(&[]);
        for ((step, name, generation), counter) in steps.into_iter().zip(1..) {
            let record = record(&name, generation, counter);
            match step {
                0 => fixture.table.merge_direct(record, fixture.now),
                1 => fixture.table.merge_relayed(record, fixture.now),
                2 => fixture.table.merge_direct(Record { left: true, ..record }, fixture.now),
                3 => {
                    fixture.table.record_disconnected(&record.identity, Disconnect::ProcessGone, fixture.now);
                }
                4 => fixture.table.record_heartbeat(&record.identity, fixture.now),
                _ => fixture.advance(Duration::from_secs(4)),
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
    for is_direct in [false, true] {
        fixture.heartbeat_from(&["a"]);
        fixture.advance(Duration::from_secs(2));
        assert_eq!(fixture.table.heard_directly(&identity("a", 1)).is_some(), is_direct);
    }
}

#[test]
fn delayed_gossip_heartbeat_does_not_postpone_loss() {
    let mut fixture = Fixture::with(&["a"]);
    fixture.advance(Duration::from_millis(1_500));
    fixture.table.record_gossip(&identity("a", 1), 5, true, fixture.now);
    fixture.advance(Duration::from_millis(7_400));
    assert_eq!(fixture.alive(), ["a"]);
    fixture.advance(Duration::from_millis(100));
    assert_eq!(fixture.alive(), [""; 0]);
}

#[test]
fn listed_silence_applies_only_to_an_unknown_process() {
    let mut fixture = Fixture::with(&["known", "restarted"]);
    for (name, generation) in [("known", 1), ("restarted", 2), ("unknown", 1)] {
        fixture.table.merge_listed(record(name, generation, 2), SILENCE_MIN, fixture.now);
    }
    fixture.table.merge_listed(record("forged", 1, 1), Duration::MAX, fixture.now);

    let silence = |name| fixture.table.silence(name, fixture.now);
    assert_eq!(silence("known"), Duration::ZERO);
    assert_eq!(["restarted", "unknown", "forged"].map(silence), [SILENCE_MIN, SILENCE_MIN, SILENCE_MAX]);
}

#[test]
fn first_gossiped_heartbeat_of_a_listed_process_is_no_sign_of_life() {
    let mut fixture = Fixture::with(&[]);
    let listed = Duration::from_secs(4);
    fixture.table.merge_listed(record("a", 1, 1), listed, fixture.now);

    for (heartbeat, silence) in [(70, listed), (71, Duration::ZERO)] {
        fixture.table.record_gossip(&identity("a", 1), heartbeat, false, fixture.now);
        assert_eq!(fixture.table.silence("a", fixture.now), silence);
    }
}
