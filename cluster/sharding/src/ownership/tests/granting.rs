//! Tests of handovers: stopping, granting, acknowledging and accepting tokens.

use super::rig::{DOMAIN, INTERVAL_MS, Rig, clock, envelope, keys_of, releasing, view};
use crate::ownership::{Answer, Grant, KeySpec, Message, Name, NodeState, Phase, StartReason};
use crate::slots::SlotClock;

#[test]
fn grant_during_next_slot_starts_it_immediately() {
    let (mut rig, key) = releasing();
    let stopped = rig.stopped("a", key);
    let last = stopped.last_slot.unwrap();
    rig.pass(INTERVAL_MS);
    rig.input("a", |machine, now| machine.stopped(now, DOMAIN, vec![stopped]));
    assert_eq!(rig.last_start("b").first_slot, last + 1);
    assert_eq!(clock(key).slot_at(rig.now("b").wall_ms), last + 1, "the slot must already have started");
}

#[test]
fn late_grant_starts_at_current_slot() {
    let (mut rig, key) = releasing();
    let stopped = rig.stopped("a", key);
    rig.pass(3 * INTERVAL_MS);
    rig.input("a", |machine, now| machine.stopped(now, DOMAIN, vec![stopped]));
    assert_eq!(rig.last_start("b").first_slot, clock(key).slot_at(rig.now("b").wall_ms));
}

#[test]
fn owner_without_scrapes_hands_over_its_first_slot() {
    let (mut rig, key) = releasing();
    let first = rig.starts("a")[0].first_slot;
    let mut stopped = rig.stopped("a", key);
    stopped.last_slot = None;
    rig.at = 0;
    rig.input("a", |machine, now| machine.stopped(now, DOMAIN, vec![stopped]));
    assert_eq!(rig.last_start("b").first_slot, first.max(clock(key).slot_at(rig.now("b").wall_ms)));
}

#[test]
fn grant_is_resent_until_acknowledged_and_accepted_once() {
    let (mut rig, key) = releasing();
    rig.deaf.insert("b".into(), Vec::new());
    let stopped = rig.stopped("a", key);
    rig.input("a", |machine, now| machine.stopped(now, DOMAIN, vec![stopped]));
    rig.pass(1_700);
    assert_eq!(rig.machines["a"].counters().grants_resent, 2, "expected retries after 0.5 s and 1.5 s");
    rig.hear("b");
    assert_eq!(rig.starts("b").len(), 1);
    assert_eq!(rig.owners(key), ["b"]);
    assert_eq!(rig.owner("a", key).phase, Phase::Idle);
}

#[test]
fn resent_grant_after_further_handover_starts_nothing() {
    let (mut rig, key) = releasing();
    let stopped = rig.stopped("a", key);
    rig.deaf.insert("a".into(), Vec::new());
    rig.input("a", |machine, now| machine.stopped(now, DOMAIN, vec![stopped]));
    assert_eq!(rig.owners(key), ["b"]);
    rig.view_of("b", &[("a", NodeState::Participant), ("b", NodeState::Viewer)]);
    let want = envelope(Message::Want { claim: 77, keys: vec![key] });
    rig.input("b", |machine, now| machine.receive(now, "a", want));
    let taken = envelope(Message::Ack { taken: vec![(key, 77)], declined: Vec::new() });
    rig.input("b", |machine, now| machine.receive(now, "a", taken));
    assert!(rig.owners(key).is_empty(), "b has handed the key over");
    rig.pass(1_000);
    assert!(rig.machines["a"].counters().grants_resent > 0, "a has not received the acknowledgement yet");
    assert_eq!(rig.starts("b").len(), 1);
    rig.hear("a");
    assert_eq!(rig.machines["a"].counters().moves_out, 1);
}

#[test]
fn grant_is_resent_immediately_on_reconnect() {
    let (mut rig, key) = releasing();
    rig.deaf.insert("b".into(), Vec::new());
    let stopped = rig.stopped("a", key);
    rig.input("a", |machine, now| machine.stopped(now, DOMAIN, vec![stopped]));
    rig.deaf.remove("b");
    rig.input("a", |machine, now| machine.peer_connected(now, "b"));
    assert_eq!(rig.owners(key), ["b"]);
}

#[test]
fn token_sent_to_departed_peer_is_reclaimed() {
    let (mut rig, key) = releasing();
    rig.deaf.insert("b".into(), Vec::new());
    let stopped = rig.stopped("a", key);
    let last = stopped.last_slot.unwrap();
    rig.input("a", |machine, now| machine.stopped(now, DOMAIN, vec![stopped]));
    rig.view("a", &["a"]);
    assert_eq!(rig.owners(key), ["a"]);
    let start = rig.last_start("a");
    assert_eq!((start.first_slot, start.state), (last + 1, None));
}

#[test]
fn declined_key_resumes_with_its_state() {
    let (mut rig, key) = releasing();
    rig.keys("b", []);
    let stopped = rig.stopped("a", key);
    let last = stopped.last_slot.unwrap();
    rig.input("a", |machine, now| machine.stopped(now, DOMAIN, vec![stopped]));
    assert_eq!(rig.owners(key), ["a"]);
    let start = rig.last_start("a");
    assert_eq!(start.first_slot, last + 1, "no slot is lost");
    assert_eq!(start.reason, StartReason::Returned { by: Name::from("b") });
    assert!(start.state.is_some());
    assert_eq!(rig.machines["a"].counters().grants_declined, 1);
}

#[test]
fn discovered_key_is_accepted_after_claim_is_canceled() {
    let (mut rig, key) = releasing();
    rig.input("b", |machine, now| {
        machine.set_view(now, view(&[("a", NodeState::Participant), ("b", NodeState::Viewer)]))
    });
    assert_eq!(rig.owner("b", key).phase, Phase::Idle);
    let stopped = rig.stopped("a", key);
    rig.input("a", |machine, now| machine.stopped(now, DOMAIN, vec![stopped]));
    assert!(rig.starts("b").len() == 1, "some node must hold the key");
}

#[test]
fn unsolicited_responses_and_grants_are_ignored() {
    let mut rig = Rig::cluster(&["a", "b"]);
    let key = keys_of("b", &["a", "b"], 1)[0];
    rig.deaf.insert("a".into(), Vec::new());
    rig.keys("b", [key]);
    let grant = Message::Grant(vec![Grant { key, claim: u64::MAX, last_ms: 0, state: None }]);
    let answer = Message::Answer(Answer { claim: u64::MAX, free: vec![key], ..Answer::default() });
    for message in [grant, answer] {
        rig.input("b", |machine, now| machine.receive(now, "a", envelope(message)));
    }
    assert!(rig.starts("b").is_empty());
    rig.hear("a");
    rig.pass(1_000);
    assert_eq!(rig.owners(key), ["b"], "a later valid grant or consent must still be accepted");
}

#[test]
fn grant_timestamp_from_faulty_clock_is_clamped() {
    let mut rig = Rig::cluster(&["a", "b"]);
    let key = keys_of("b", &["a", "b"], 1)[0];
    rig.deaf.insert("a".into(), Vec::new());
    rig.keys("b", [key]);
    let (_, Message::Want { claim, .. }) = rig.sent("b").pop().unwrap() else { panic!() };
    let last_ms = rig.now("b").wall_ms + 86_400_000;
    let grant = Message::Grant(vec![Grant { key, claim, last_ms, state: None }]);
    rig.input("b", |machine, now| machine.receive(now, "a", envelope(grant)));
    let wait = clock(key).instant(rig.last_start("b").first_slot) - rig.now("b").wall_ms;
    assert!(wait <= 5_000 + INTERVAL_MS, "the first slot is {wait} ms ahead");
}

#[test]
fn interval_change_reschedules_key_without_moving_it() {
    let mut rig = Rig::cluster(&["a"]);
    rig.keys("a", [1]);
    let specs = [KeySpec { key: 1, interval_ms: 30_000 }];
    rig.input("a", |machine, now| machine.set_keys(now, DOMAIN, &specs));
    let start = rig.last_start("a");
    assert_eq!(start.reason, StartReason::Rescheduled);
    assert_eq!(start.first_slot, SlotClock::new("test", 1, 30_000).next_after(rig.now("a").wall_ms));
    assert!(rig.stops("a").is_empty());
    rig.input("a", |machine, now| machine.set_keys(now, DOMAIN, &specs));
    assert_eq!(rig.starts("a").len(), 2, "an identical key set must not be a change");
}

#[test]
fn handover_works_between_nodes_with_different_intervals() {
    let (mut rig, key) = releasing();
    let specs = [KeySpec { key, interval_ms: 3_000 }];
    rig.input("b", |machine, now| machine.set_keys(now, DOMAIN, &specs));
    let stopped = rig.stopped("a", key);
    let last_ms = clock(key).instant(stopped.last_slot.unwrap());
    rig.input("a", |machine, now| machine.stopped(now, DOMAIN, vec![stopped]));
    let own = SlotClock::new("test", key, 3_000);
    let first = rig.last_start("b").first_slot;
    assert!(own.instant(first) > last_ms);
    assert_eq!(first, own.slot_at(rig.now("b").wall_ms).max(own.slot_at(last_ms) + 1));
}

#[test]
fn snapshot_reports_owner_reason_and_time() {
    let (mut rig, key) = releasing();
    let stopped = rig.stopped("a", key);
    rig.input("a", |machine, now| machine.stopped(now, DOMAIN, vec![stopped]));
    let owner = rig.owner("b", key);
    assert_eq!((owner.phase, owner.proposed.as_deref()), (Phase::Held, Some("b")));
    assert_eq!(owner.since_ms, Some(rig.now("b").wall_ms));
    assert_eq!(owner.reason, Some(StartReason::Handover { from: Name::from("a") }));
    let moved = rig.owner("a", key).last_move.unwrap();
    assert_eq!((moved.arrived, moved.peer.as_deref(), moved.at_ms), (false, Some("b"), rig.now("a").wall_ms));
    let all: Vec<_> = rig.machines["b"].owners().map(|owner| (owner.domain.to_string(), owner.key)).collect();
    assert_eq!(all, [(DOMAIN.to_owned(), key)]);
}

#[test]
fn resent_grant_is_declined_again() {
    let (mut rig, key) = releasing();
    rig.keys("b", []);
    let stopped = vec![rig.stopped("a", key)];
    rig.input("a", |machine, now| machine.stopped(now, DOMAIN, stopped));
    assert_eq!(rig.owners(key), ["a"], "b no longer discovers the key");
    let sent = rig.sent("a");
    let grant = sent
        .iter()
        .rev()
        .find_map(|(_, message)| matches!(message, Message::Grant(_)).then(|| message.clone()))
        .unwrap();
    rig.deaf.insert("a".into(), Vec::new());
    rig.keys("b", [key]);
    rig.input("b", |machine, now| machine.receive(now, "a", envelope(grant)));
    assert_eq!(rig.owners(key), ["a"], "b already declined this grant");
}
