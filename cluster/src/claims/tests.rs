//! Tests of claims, leases and the inbox.

use std::time::Duration;

use prometheus::IntCounter;
use tokio::sync::mpsc;

use super::*;
use crate::slots::SlotNumber;

fn clock() -> Clock {
    Clock::virtual_from(Duration::from_secs(1_700_000_000))
}

fn spec(key: u64) -> KeySpec {
    KeySpec { key, interval_ms: 1_000 }
}

fn lease(first_slot: u64) -> Lease {
    Lease::new(NodeLease::unbounded(clock()), SlotNumber(first_slot), 1_000)
}

fn start_event(key: u64, reason: StartReason, state: Option<&'static [u8]>) -> StartEvent {
    StartEvent {
        key,
        first_slot: SlotNumber(1),
        lease: lease(1),
        reason,
        state: state.map(Bytes::from_static),
        gap: None,
    }
}

fn free() -> StartReason {
    StartReason::Free { left: None }
}

fn handover_stop(key: u64) -> (StopEvent, mpsc::UnboundedReceiver<Option<Bytes>>) {
    let (sender, receiver) = mpsc::unbounded_channel();
    let handover = Handover::new(move |state| drop(sender.send(state)));
    let reason = StopCause::Handover { to: "b".into() };
    (StopEvent { key, reason, handover: Some(handover) }, receiver)
}

fn handed_over(receiver: &mut mpsc::UnboundedReceiver<Option<Bytes>>) -> Option<Option<Bytes>> {
    receiver.try_recv().ok()
}

#[tokio::test(start_paused = true)]
async fn slots_begin_once_in_order_from_first_slot() {
    let lease = lease(10);
    assert!(!lease.begin(SlotNumber(9)));
    assert!(lease.begin(SlotNumber(10)));
    assert!(!lease.begin(SlotNumber(10)), "a slot begins once");
    assert!(lease.begin(SlotNumber(12)), "slots may be skipped");
    assert!(!lease.begin(SlotNumber(11)));
    assert_eq!(lease.close(), Some(SlotNumber(12)));
    assert!(!lease.begin(SlotNumber(13)), "no slot may begin after the lease is closed");
    assert!(!lease.is_held());
}

#[tokio::test(start_paused = true)]
async fn shared_slot_can_begin_repeatedly_while_held() {
    let lease = lease(10);
    assert!(!lease.begin_shared(SlotNumber(9)));
    assert!(
        lease.begin_shared(SlotNumber(10)) && lease.begin_shared(SlotNumber(10)),
        "one slot, two scrapes"
    );
    assert!(lease.begin_shared(SlotNumber(11)));
    assert!(!lease.begin_shared(SlotNumber(10)), "a later slot has already started");
    assert_eq!(lease.close(), Some(SlotNumber(11)));
    assert!(
        !lease.begin_shared(SlotNumber(11)),
        "the last slot must not restart after close, because the next owner may hold the key"
    );
}

#[tokio::test(start_paused = true)]
async fn continuous_lease_covers_all_slots_until_it_is_closed() {
    let (scheduled, continuous) = (lease(1_700_000_000), lease(1_700_000_000));
    continuous.set_continuous();
    tokio::time::advance(Duration::from_secs(120)).await;
    assert_eq!((scheduled.close(), continuous.close()), (None, Some(SlotNumber(1_700_000_120))));
    tokio::time::advance(Duration::from_secs(5)).await;
    assert_eq!(continuous.close(), Some(SlotNumber(1_700_000_120)));
}

#[tokio::test(start_paused = true)]
async fn no_slot_begins_after_node_lease_expires() {
    let clock = clock();
    let rejected = IntCounter::new("refused", "refused").unwrap();
    let node_lease = NodeLease::new(clock, rejected.clone());
    let lease = Lease::new(node_lease.clone(), SlotNumber(0), 1_000);
    assert!(!lease.begin(SlotNumber(1)), "the node lease is expired until it is extended");
    node_lease.set_deadline(3_000);
    assert!(lease.begin(SlotNumber(1)));
    tokio::time::advance(Duration::from_millis(3_000)).await;
    assert!(!lease.begin(SlotNumber(2)), "the lease must detect the stall without outside input");
    assert_eq!(rejected.get(), 2);
    node_lease.set_deadline(6_000);
    assert!(lease.begin(SlotNumber(2)));
}

#[test]
fn concurrent_begin_and_close_agree_on_last_slot() {
    for _ in 0..200 {
        let lease = lease(0);
        let scrape_lease = lease.clone();
        let scrape_thread = std::thread::spawn(move || {
            (0..50)
                .map(SlotNumber)
                .fold(None, |last, slot| if scrape_lease.begin(slot) { Some(slot) } else { last })
        });
        let reported = lease.close();
        assert_eq!(scrape_thread.join().unwrap(), reported);
    }
}

#[tokio::test(start_paused = true)]
async fn canceling_events_are_dropped_and_state_is_handed_over() {
    let inbox = Inbox::default();
    inbox.start(start_event(1, free(), Some(b"state")));
    let (stop, mut state_receiver) = handover_stop(1);
    inbox.stop(stop);
    assert_eq!(handed_over(&mut state_receiver), Some(Some(Bytes::from_static(b"state"))));
    inbox.start(start_event(2, free(), None));
    assert!(matches!(inbox.next().await, Some(ClaimEvent::Start(start)) if start.key == 2));
    inbox.close();
    assert!(inbox.next().await.is_none());
}

#[tokio::test(start_paused = true)]
async fn stop_is_delivered_before_later_start() {
    let inbox = Inbox::default();
    let (stop, _state_receiver) = handover_stop(1);
    inbox.stop(stop);
    inbox.start(start_event(1, free(), None));
    assert!(matches!(inbox.next().await, Some(ClaimEvent::Stop(_))));
    assert!(matches!(inbox.next().await, Some(ClaimEvent::Start(_))));
}

#[tokio::test(start_paused = true)]
async fn reschedule_keeps_reason_and_state_of_undelivered_start() {
    let inbox = Inbox::default();
    let from = StartReason::Handover { from: "b".into() };
    inbox.start(start_event(1, from.clone(), Some(b"state")));
    inbox.start(start_event(1, StartReason::Rescheduled, None));
    match inbox.next().await {
        Some(ClaimEvent::Start(start)) => {
            assert_eq!((start.reason, start.state), (from, Some(Bytes::from_static(b"state"))));
        }
        other => panic!("{other:?}"),
    }
}

#[tokio::test(start_paused = true)]
async fn stop_after_undelivered_reschedule_is_delivered() {
    let inbox = Inbox::default();
    inbox.start(start_event(1, StartReason::Rescheduled, None));
    let (stop, mut state_receiver) = handover_stop(1);
    inbox.stop(stop);
    let Some(ClaimEvent::Stop(stop)) = inbox.next().await else { panic!("expected a stop event") };
    assert!(handed_over(&mut state_receiver).is_none(), "the next owner waits for the component");
    stop.handover.unwrap().with_state(Bytes::from_static(b"now"));
    assert_eq!(handed_over(&mut state_receiver), Some(Some(Bytes::from_static(b"now"))));
}

#[tokio::test(start_paused = true)]
async fn dropped_handover_sends_no_state() {
    let (stop, mut state_receiver) = handover_stop(1);
    drop(stop);
    assert_eq!(handed_over(&mut state_receiver), Some(None));
}

#[tokio::test(start_paused = true)]
async fn unread_events_are_bounded_by_key_count() {
    let inbox = Inbox::default();
    for _ in 0..1_000 {
        for key in 0..3 {
            inbox.start(start_event(key, free(), None));
            inbox.stop(StopEvent { key, reason: StopCause::Undiscovered, handover: None });
            inbox.stop(StopEvent { key, reason: StopCause::Undiscovered, handover: None });
            inbox.start(start_event(key, free(), None));
        }
    }
    let state = inbox.state.lock();
    assert_eq!((state.order.len(), state.starts.len(), state.stops.len()), (3, 3, 3));
}

#[tokio::test(start_paused = true)]
async fn standalone_claims_start_every_key_at_next_slot() {
    let mut claims = Claims::standalone_with("blue", clock());
    claims.set_keys(vec![spec(1), spec(2), spec(1)]);
    let now = claims.clock().now().wall_ms;
    for expected in [1, 2] {
        let Some(ClaimEvent::Start(start)) = claims.next_event().await else {
            panic!("expected a start event")
        };
        let slots = claims.slots(spec(expected));
        assert_eq!((start.key, start.first_slot), (expected, slots.next_after(now)));
        assert!(start.lease.begin(start.first_slot));
    }
}

#[tokio::test(start_paused = true)]
async fn standalone_claims_stop_removed_and_reschedule_changed_keys() {
    let mut claims = Claims::standalone_with("blue", clock());
    claims.set_keys(vec![spec(1), spec(2)]);
    let mut leases = Vec::new();
    for _ in 0..2 {
        let Some(ClaimEvent::Start(start)) = claims.next_event().await else {
            panic!("expected a start event")
        };
        leases.push(start.lease);
    }
    claims.set_keys(vec![KeySpec { key: 2, interval_ms: 5_000 }]);
    assert!(leases.iter().all(|lease| !lease.is_held()), "both old leases are closed");
    let Some(ClaimEvent::Stop(stop)) = claims.next_event().await else { panic!("expected a stop event") };
    assert_eq!((stop.key, stop.reason), (1, StopCause::Undiscovered));
    let Some(ClaimEvent::Start(start)) = claims.next_event().await else { panic!("expected a start event") };
    assert_eq!((start.key, start.reason), (2, StartReason::Rescheduled));
    claims.set_keys(vec![KeySpec { key: 2, interval_ms: 5_000 }]);
    assert!(start.lease.is_held(), "setting the same keys must not close the lease");
    drop(claims);
    assert!(!start.lease.is_held(), "dropping the claims must close the lease");
}

#[tokio::test(start_paused = true)]
async fn lease_follows_backward_clock_jump() {
    let clock = Clock::virtual_from(Duration::from_secs(1_700_003_600));
    let lease = Lease::new(NodeLease::unbounded(clock.clone()), SlotNumber(1_700_003_600), 1_000);
    assert!(lease.begin(SlotNumber(1_700_003_600)));
    clock.step_virtual(-3_600_000);
    let slot = SlotNumber(clock.now().wall_ms / 1_000);
    assert_eq!(slot, SlotNumber(1_700_000_000));
    assert!(lease.begin(slot));
    assert!(!lease.begin(slot), "a slot still begins only once");
}

/// A leaving node ends a deleted key as soon as its handover is declined.
#[tokio::test(start_paused = true)]
async fn state_of_a_key_that_ends_at_once_is_delivered() {
    let inbox = Inbox::default();
    inbox.start(start_event(1, StartReason::Returned { by: "b".into() }, Some(b"series")));
    inbox.stop(StopEvent { key: 1, reason: StopCause::Undiscovered, handover: None });
    inbox.start(start_event(1, free(), None));
    inbox.close();

    assert!(matches!(inbox.next().await, Some(ClaimEvent::Start(StartEvent { state: Some(_), .. }))));
    assert!(matches!(inbox.next().await, Some(ClaimEvent::Stop(_))));
    assert!(matches!(inbox.next().await, Some(ClaimEvent::Start(StartEvent { state: None, .. }))));
    assert!(inbox.next().await.is_none());
}
