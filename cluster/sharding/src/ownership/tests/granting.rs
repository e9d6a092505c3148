//! Tests of handovers: stopping, granting, acknowledging and accepting tokens.

use super::harness::{DOMAIN, Harness, INTERVAL_MS, clock, envelope, keys_owned_by, releasing, view};
use crate::ClaimKey;
use crate::ownership::{
    ClaimNumber, Grant, KeySpec, Message, Name, NodeState, Phase, StartReason, WantResponse,
};
use crate::slots::SlotClock;

#[test]
fn grant_during_next_slot_starts_it_immediately() {
    let (mut harness, key) = releasing();
    let stopped = harness.stopped("a", key);
    let last = stopped.last_slot.unwrap();
    harness.advance(INTERVAL_MS);
    harness.input("a", |machine, now| machine.stopped(now, DOMAIN, vec![stopped]));
    assert_eq!(harness.last_start("b").first_slot, last + 1);
    assert_eq!(clock(key).slot_at(harness.now("b").wall_ms), last + 1, "the slot must already have started");
}

#[test]
fn late_grant_starts_at_current_slot() {
    let (mut harness, key) = releasing();
    let stopped = harness.stopped("a", key);
    harness.advance(3 * INTERVAL_MS);
    harness.input("a", |machine, now| machine.stopped(now, DOMAIN, vec![stopped]));
    assert_eq!(harness.last_start("b").first_slot, clock(key).slot_at(harness.now("b").wall_ms));
}

#[test]
fn owner_without_scrapes_hands_over_its_first_slot() {
    let (mut harness, key) = releasing();
    let first = harness.starts("a")[0].first_slot;
    let mut stopped = harness.stopped("a", key);
    stopped.last_slot = None;
    harness.elapsed_ms = 0;
    harness.input("a", |machine, now| machine.stopped(now, DOMAIN, vec![stopped]));
    assert_eq!(harness.last_start("b").first_slot, first.max(clock(key).slot_at(harness.now("b").wall_ms)));
}

#[test]
fn grant_is_resent_until_acknowledged_and_accepted_once() {
    let (mut harness, key) = releasing();
    harness.blocked.insert("b".into(), Vec::new());
    let stopped = harness.stopped("a", key);
    harness.input("a", |machine, now| machine.stopped(now, DOMAIN, vec![stopped]));
    harness.advance(1_700);
    assert_eq!(harness.machines["a"].counters().grants_resent, 2, "expected retries after 0.5 s and 1.5 s");
    harness.unblock("b");
    assert_eq!(harness.starts("b").len(), 1);
    assert_eq!(harness.owners(key), ["b"]);
    assert_eq!(harness.owner("a", key).phase, Phase::Idle);
}

#[test]
fn resent_grant_after_further_handover_starts_nothing() {
    let (mut harness, key) = releasing();
    let stopped = harness.stopped("a", key);
    harness.blocked.insert("a".into(), Vec::new());
    harness.input("a", |machine, now| machine.stopped(now, DOMAIN, vec![stopped]));
    assert_eq!(harness.owners(key), ["b"]);
    harness.view_with_states("b", &[("a", NodeState::Participant), ("b", NodeState::Viewer)]);
    let want = envelope(Message::Want { claim: ClaimNumber(77), keys: vec![key] });
    harness.input("b", |machine, now| machine.receive(now, "a", want));
    let taken = envelope(Message::Ack { taken: vec![(key, ClaimNumber(77))], declined: Vec::new() });
    harness.input("b", |machine, now| machine.receive(now, "a", taken));
    assert!(harness.owners(key).is_empty(), "b has handed the key over");
    harness.advance(1_000);
    assert!(harness.machines["a"].counters().grants_resent > 0, "a has not received the acknowledgement yet");
    assert_eq!(harness.starts("b").len(), 1);
    harness.unblock("a");
    assert_eq!(harness.machines["a"].counters().moves_out, 1);
}

#[test]
fn grant_is_resent_immediately_on_reconnect() {
    let (mut harness, key) = releasing();
    harness.blocked.insert("b".into(), Vec::new());
    let stopped = harness.stopped("a", key);
    harness.input("a", |machine, now| machine.stopped(now, DOMAIN, vec![stopped]));
    harness.blocked.remove("b");
    harness.input("a", |machine, now| machine.peer_connected(now, "b"));
    assert_eq!(harness.owners(key), ["b"]);
}

#[test]
fn token_sent_to_departed_peer_is_reclaimed_with_its_state_unless_the_peer_may_have_used_it() {
    for (is_scheduled, slots, keeps_state) in [(true, 0, true), (true, 1, false), (false, 0, false)] {
        let (mut harness, key) = releasing();
        harness.machines.get_mut("a").unwrap().set_scheduled(DOMAIN, is_scheduled);
        harness.blocked.insert("b".into(), Vec::new());
        let stopped = harness.stopped("a", key);
        let last = stopped.last_slot.unwrap();
        harness.input("a", |machine, now| machine.stopped(now, DOMAIN, vec![stopped]));

        harness.advance(slots * INTERVAL_MS);
        harness.view("a", &["a"]);

        assert_eq!(harness.owners(key), ["a"]);
        let start = harness.last_start("a");
        assert_eq!((start.first_slot, start.state.is_some()), (last + (1 + slots), keeps_state));
    }
}

#[test]
fn key_resumes_with_its_state_if_the_new_owner_leaves_during_the_last_scrape() {
    let (mut harness, key) = releasing();
    let stopped = harness.stopped("a", key);
    let last = stopped.last_slot.unwrap();
    harness.machines.remove("b");
    harness.view("a", &["a"]);

    harness.input("a", |machine, now| machine.stopped(now, DOMAIN, vec![stopped]));

    assert_eq!(harness.owners(key), ["a"]);
    let start = harness.last_start("a");
    assert_eq!((start.first_slot, start.state.is_some()), (last + 1, true));
}

#[test]
fn declined_key_resumes_with_its_state() {
    let (mut harness, key) = releasing();
    harness.keys("b", []);
    let stopped = harness.stopped("a", key);
    let last = stopped.last_slot.unwrap();
    harness.input("a", |machine, now| machine.stopped(now, DOMAIN, vec![stopped]));
    assert_eq!(harness.owners(key), ["a"]);
    let start = harness.last_start("a");
    assert_eq!(start.first_slot, last + 1, "no slot is lost");
    assert_eq!(start.reason, StartReason::Returned { by: Name::from("b") });
    assert!(start.state.is_some());
    assert_eq!(harness.machines["a"].counters().grants_declined, 1);
}

#[test]
fn discovered_key_is_accepted_after_claim_is_canceled() {
    let (mut harness, key) = releasing();
    harness.input("b", |machine, now| {
        machine.set_view(now, view(&[("a", NodeState::Participant), ("b", NodeState::Viewer)]))
    });
    assert_eq!(harness.owner("b", key).phase, Phase::Idle);
    let stopped = harness.stopped("a", key);
    harness.input("a", |machine, now| machine.stopped(now, DOMAIN, vec![stopped]));
    assert!(harness.starts("b").len() == 1, "some node must hold the key");
}

#[test]
fn unsolicited_responses_and_grants_are_ignored() {
    let mut harness = Harness::cluster(&["a", "b"]);
    let key = keys_owned_by("b", &["a", "b"], 1)[0];
    harness.blocked.insert("a".into(), Vec::new());
    harness.keys("b", [key]);
    let grant = Message::Grant(vec![Grant { key, claim: ClaimNumber(u64::MAX), last_ms: 0, state: None }]);
    let response = Message::WantResponse(WantResponse {
        claim: ClaimNumber(u64::MAX),
        free: vec![key],
        ..WantResponse::default()
    });
    for message in [grant, response] {
        harness.input("b", |machine, now| machine.receive(now, "a", envelope(message)));
    }
    assert!(harness.starts("b").is_empty());
    harness.unblock("a");
    harness.advance(1_000);
    assert_eq!(harness.owners(key), ["b"], "a later valid grant or consent must still be accepted");
}

#[test]
fn grant_timestamp_from_faulty_clock_is_clamped() {
    let mut harness = Harness::cluster(&["a", "b"]);
    let key = keys_owned_by("b", &["a", "b"], 1)[0];
    harness.blocked.insert("a".into(), Vec::new());
    harness.keys("b", [key]);
    let (_, Message::Want { claim, .. }) = harness.sent("b").pop().unwrap() else { panic!() };
    let last_ms = harness.now("b").wall_ms + 86_400_000;
    let grant = Message::Grant(vec![Grant { key, claim, last_ms, state: None }]);
    harness.input("b", |machine, now| machine.receive(now, "a", envelope(grant)));
    let wait = clock(key).instant(harness.last_start("b").first_slot) - harness.now("b").wall_ms;
    assert!(wait <= 5_000 + INTERVAL_MS, "the first slot is {wait} ms ahead");
}

#[test]
fn interval_change_reschedules_key_without_moving_it() {
    let mut harness = Harness::cluster(&["a"]);
    harness.keys("a", [1]);
    let specs = [KeySpec { key: 1, interval_ms: 30_000 }];
    harness.input("a", |machine, now| machine.set_keys(now, DOMAIN, &specs));
    let start = harness.last_start("a");
    assert_eq!(start.reason, StartReason::Rescheduled);
    assert_eq!(
        start.first_slot,
        SlotClock::new("test", ClaimKey(1), 30_000).next_after(harness.now("a").wall_ms)
    );
    assert!(harness.stops("a").is_empty());
    harness.input("a", |machine, now| machine.set_keys(now, DOMAIN, &specs));
    assert_eq!(harness.starts("a").len(), 2, "an identical key set must not be a change");
}

#[test]
fn handover_works_between_nodes_with_different_intervals() {
    let (mut harness, key) = releasing();
    let specs = [KeySpec { key, interval_ms: 3_000 }];
    harness.input("b", |machine, now| machine.set_keys(now, DOMAIN, &specs));
    let stopped = harness.stopped("a", key);
    let last_ms = clock(key).instant(stopped.last_slot.unwrap());
    harness.input("a", |machine, now| machine.stopped(now, DOMAIN, vec![stopped]));
    let own = SlotClock::new("test", ClaimKey(key), 3_000);
    let first = harness.last_start("b").first_slot;
    assert!(own.instant(first) > last_ms);
    assert_eq!(first, own.slot_at(harness.now("b").wall_ms).max(own.slot_at(last_ms) + 1));
}

#[test]
fn snapshot_reports_owner_reason_and_time() {
    let (mut harness, key) = releasing();
    let stopped = harness.stopped("a", key);
    harness.input("a", |machine, now| machine.stopped(now, DOMAIN, vec![stopped]));
    let owner = harness.owner("b", key);
    assert_eq!((owner.phase, owner.proposed.as_deref()), (Phase::Held, Some("b")));
    assert_eq!(owner.since_ms, Some(harness.now("b").wall_ms));
    assert_eq!(owner.reason, Some(StartReason::Handover { from: Name::from("a") }));
    let moved = harness.owner("a", key).last_move.unwrap();
    assert_eq!(
        (moved.arrived, moved.peer.as_deref(), moved.at_ms),
        (false, Some("b"), harness.now("a").wall_ms)
    );
    let all: Vec<_> =
        harness.machines["b"].owners().map(|owner| (owner.domain.to_string(), owner.key)).collect();
    assert_eq!(all, [(DOMAIN.to_owned(), key)]);
}

#[test]
fn resent_grant_is_declined_again() {
    let (mut harness, key) = releasing();
    harness.keys("b", []);
    let stopped = vec![harness.stopped("a", key)];
    harness.input("a", |machine, now| machine.stopped(now, DOMAIN, stopped));
    assert_eq!(harness.owners(key), ["a"], "b no longer discovers the key");
    let sent = harness.sent("a");
    let grant = sent
        .iter()
        .rev()
        .find_map(|(_, message)| matches!(message, Message::Grant(_)).then(|| message.clone()))
        .unwrap();
    harness.blocked.insert("a".into(), Vec::new());
    harness.keys("b", [key]);
    harness.input("b", |machine, now| machine.receive(now, "a", envelope(grant)));
    assert_eq!(harness.owners(key), ["a"], "b already declined this grant");
}
