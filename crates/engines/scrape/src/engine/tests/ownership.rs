//! Tests targets that move between nodes.

use super::*;
use crate::Handover;

/// A job whose targets have to be assigned.
pub(super) fn assigned_harness(
    handler: impl FnMut(&Request<Incoming>) -> MockResponse + Send + 'static,
) -> Harness {
    let harness = Harness::new(Config { ownership: Ownership::Assigned, ..config() }, handler);
    harness.engine.set_targets(vec![target("t")]);
    harness
}

/// Returns the slot that begins a quarter of an interval after this many seconds from the epoch.
pub(super) fn slot(seconds: i64) -> SlotNumber {
    SlotNumber(((EPOCH + seconds * 1000) / 10_000) as u64)
}

#[tokio::test(start_paused = true)]
async fn unassigned_target_is_not_scraped() {
    let harness = assigned_harness(|_| respond("a 1\n"));
    harness.advance_to(50.0).await;
    assert_eq!(harness.take_samples(), Vec::<String>::new());
    assert!(harness.slots.requested.lock().is_empty());
    let overview = harness.engine.overview();
    assert_eq!((overview.targets, overview.owned), (1, 0));
}

#[tokio::test(start_paused = true)]
async fn assigned_target_starts_at_first_slot() {
    let harness = assigned_harness(|_| respond("a 1\n"));
    harness.advance_to(1.0).await;
    harness.engine.own(key("t"), slot(20), None);
    harness.advance_to(30.0).await;
    assert_eq!(harness.take_samples(), ["a @22.5 1", "up @22.5 1"]);
    assert_eq!(harness.deps.metrics.owned.get(), 1);
    assert!(harness.status().owned);
}

#[tokio::test(start_paused = true)]
async fn first_slot_in_the_past_is_scraped_immediately() {
    let harness = assigned_harness(|_| respond("a 1\n"));
    harness.advance_to(7.0).await;
    harness.engine.own(key("t"), slot(-30), None);
    harness.advance_to(8.0).await;
    assert_eq!(harness.take_samples(), ["a @7 1", "up @7 1"]);
    harness.advance_to(13.0).await;
    assert_eq!(harness.take_samples(), ["a @12.5 1", "up @12.5 1"]);
    assert_eq!(harness.deps.metrics.slots_skipped.get(), 0, "earlier slots do not count as skipped");
}

#[tokio::test(start_paused = true)]
async fn owned_key_starts_when_discovered() {
    let harness = assigned_harness(|_| respond("a 1\n"));
    harness.engine.own(key("u"), slot(0), None);
    harness.advance_to(20.0).await;
    assert_eq!(harness.take_samples(), Vec::<String>::new());
    harness.engine.set_targets(vec![target("t"), target("u")]);
    harness.advance_to(21.0).await;
    assert_eq!(harness.take_samples(), ["a @20 1", "up @20 1"]);
}

#[tokio::test(start_paused = true)]
async fn disowned_target_gets_no_stale_markers() {
    let harness = assigned_harness(|_| respond("a 1\n"));
    harness.engine.own(key("t"), slot(0), None);
    harness.advance_to(5.0).await;
    assert_eq!(harness.take_samples().len(), 2);
    harness.engine.disown(key("t"));
    harness.advance_to(60.0).await;
    assert_eq!(harness.take_samples(), Vec::<String>::new());
    assert_eq!(harness.sink.flushes(), 1);
    let metrics = &harness.deps.metrics;
    assert_eq!((metrics.owned.get(), metrics.targets_moved.get(), harness.status().owned), (0, 1, false));
}

#[tokio::test(start_paused = true)]
async fn reowned_target_does_not_repeat_slot() {
    let harness = assigned_harness(|_| respond("a 1\n"));
    harness.engine.own(key("t"), slot(0), None);
    harness.advance_to(5.0).await;
    harness.engine.disown(key("t"));
    harness.advance_to(6.0).await;
    harness.engine.own(key("t"), slot(0), None);
    harness.advance_to(15.0).await;
    assert_eq!(harness.take_samples(), ["a @2.5 1", "up @2.5 1", "a @12.5 1", "up @12.5 1"]);
}

#[tokio::test(start_paused = true)]
async fn disown_all_stops_all_targets() {
    let harness = assigned_harness(|_| respond("a 1\n"));
    harness.engine.set_targets(vec![target("t"), target("u")]);
    harness.engine.own(key("t"), slot(0), None);
    harness.engine.own(key("u"), slot(0), None);
    harness.advance_to(5.0).await;
    harness.engine.disown_all();
    harness.advance_to(20.0).await;
    assert_eq!(harness.take_samples().len(), 4);
    assert_eq!(harness.engine.overview().owned, 0);
}

#[tokio::test(start_paused = true)]
async fn released_target_continues_with_staleness_tracking() {
    let old_owner = assigned_harness(|_| respond("a 1\nb 2\n"));
    old_owner.engine.own(key("t"), slot(0), None);
    old_owner.advance_to(5.0).await;
    let released = old_owner.engine.release(key("t"), 1 << 20).await;
    assert_eq!(released.last_slot, Some(slot(0)));
    old_owner.advance_to(40.0).await;
    assert_eq!(old_owner.take_samples().len(), 3);

    let new_owner = assigned_harness(|_| respond("b 2\nc 3\n"));
    new_owner.engine.own(key("t"), released.last_slot.unwrap() + 1, released.state);
    new_owner.advance_to(13.0).await;
    assert_eq!(new_owner.take_samples(), ["b @12.5 2", "c @12.5 3", "a @12.5 stale", "up @12.5 1"]);
}

#[tokio::test(start_paused = true)]
async fn key_that_is_released_before_its_first_scrape_skips_no_slot() {
    // A reload renames the component just before the first slot of a key that it has taken over.
    let harness = assigned_harness(|_| respond("a 1\n"));
    harness.engine.own(key("t"), slot(10), None);
    harness.advance_to(12.0).await;
    harness.engine.set_targets(Vec::new());
    harness.advance_to(13.0).await;

    let released = harness.engine.release(key("t"), 1 << 20).await;
    assert!(harness.take_samples().is_empty());
    assert_eq!(released.last_slot, Some(slot(0)));
}

#[tokio::test(start_paused = true)]
async fn release_waits_for_running_scrape() {
    let harness = assigned_harness(|_| MockResponse::Delayed(Duration::from_secs(4), "a 1\n".to_owned()));
    harness.engine.own(key("t"), slot(0), None);
    harness.advance_to(3.0).await;
    let released = harness.engine.release(key("t"), 1 << 20).await;
    assert_eq!(harness.clock.now_ms() - EPOCH, 6500);
    assert_eq!(released.last_slot, Some(slot(0)));
    let [state] = &Handover::decode(&released.state.unwrap()).unwrap()[..] else {
        panic!("expected one target")
    };
    assert_eq!((state.live.len(), state.last_timestamp.to_millis()), (1, EPOCH + 2500));
    assert_eq!(harness.take_samples().len(), 2, "the scrape's samples are forwarded");
    assert_eq!(harness.sink.flushes(), 2, "one flush before the scrape ends and one after");
}

#[tokio::test(start_paused = true)]
async fn releasing_unowned_key_returns_empty_state() {
    let harness = assigned_harness(|_| respond("a 1\n"));
    assert_eq!(harness.engine.release(key("t"), 100).await, ReleasedState::default());
    assert_eq!(harness.engine.release(12_345, 100).await, ReleasedState::default());
}

#[tokio::test(start_paused = true)]
async fn invalid_or_oversized_state_is_ignored() {
    let harness = assigned_harness(|_| respond("a 1\n"));
    harness.engine.own(key("t"), slot(0), Some(Bytes::from_static(b"garbage")));
    harness.advance_to(5.0).await;
    assert_eq!(harness.take_samples(), ["a @2.5 1", "up @2.5 1"]);
    let released = harness.engine.release(key("t"), 3).await;
    assert_eq!((released.last_slot, released.state), (Some(slot(0)), None));
}

#[tokio::test(start_paused = true)]
async fn timestamps_never_precede_previous_owner() {
    let built_target = Target::new(&target("t"), &config()).unwrap();
    let released_state = Handover {
        id: built_target.id,
        labels: built_target.labels,
        live: Arc::default(),
        last_timestamp: crate::series::ScrapeTime::from_millis(EPOCH + 12_500),
        exemplars: Vec::new(),
        samples: None,
        limit: None,
    };
    let state = Handover::encode(&[released_state], 1000);
    let harness = assigned_harness(|_| respond("a 1\n"));
    harness.engine.own(key("t"), slot(0), state);
    harness.advance_to(25.0).await;
    assert_eq!(harness.take_samples(), ["a @22.5 1", "up @22.5 1"]);
}

/// Returns a job whose target was scraped at 2.5 s and removed at 5 s. Its samples have been consumed.
async fn harness_with_removed_target() -> Harness {
    let harness = assigned_harness(|_| respond("a 1\n"));
    harness.engine.own(key("t"), slot(0), None);
    harness.advance_to(5.0).await;
    harness.take_samples();
    harness.engine.set_targets(vec![]);
    harness
}

#[tokio::test(start_paused = true)]
async fn removed_target_goes_stale_after_retire() {
    let harness = harness_with_removed_target().await;
    harness.advance_to(20.0).await;
    assert_eq!(harness.take_samples(), Vec::<String>::new(), "another node may still have the target");
    harness.engine.retire(key("t"));
    harness.advance_to(60.0).await;
    assert_eq!(
        harness.take_samples(),
        ["a @12.5 stale", "up @12.5 stale"],
        "markers use the timestamp of the missed slot"
    );
}

#[tokio::test(start_paused = true)]
async fn retired_target_goes_stale_although_it_is_still_listed() {
    let harness = assigned_harness(|_| respond("a 1\n"));
    harness.engine.own(key("t"), slot(0), None);
    harness.advance_to(5.0).await;
    harness.take_samples();

    harness.engine.retire(key("t"));
    harness.advance_to(60.0).await;

    assert_eq!(harness.take_samples(), ["a @5 stale", "up @5 stale"]);
}

#[tokio::test(start_paused = true)]
async fn shutdown_sends_the_markers_of_retired_targets_only() {
    for (is_retired, expected) in [(true, 2), (false, 0)] {
        let harness = harness_with_removed_target().await;
        if is_retired {
            harness.engine.retire(key("t"));
        }

        harness.engine.stop(StopReason::Continued).await;

        let samples = harness.take_samples();
        assert_eq!(samples.iter().filter(|line| line.ends_with("stale")).count(), expected, "{samples:?}");
    }
}

/// The end of its last key lets a node leave, so both can happen before the driver runs.
#[tokio::test(start_paused = true)]
async fn target_that_is_retired_just_before_the_node_leaves_goes_stale() {
    let state = released_state().await;
    let returned = assigned_harness(|_| respond("a 1\n"));
    returned.engine.set_targets(vec![]);
    let removed = harness_with_removed_target().await;
    returned.engine.own(key("t"), slot(10), state);

    for harness in [returned, removed] {
        harness.engine.retire(key("t"));
        harness.engine.disown_all();
        harness.engine.stop(StopReason::Continued).await;

        let samples = harness.take_samples();
        assert_eq!(samples.iter().filter(|line| line.ends_with("stale")).count(), 2, "{samples:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn removed_target_continues_on_node_that_has_it() {
    let old_owner = assigned_harness(|_| respond("a 1\nb 2\n"));
    old_owner.engine.own(key("t"), slot(0), None);
    old_owner.advance_to(5.0).await;
    old_owner.take_samples();
    old_owner.engine.set_targets(vec![]);
    old_owner.advance_to(6.0).await;
    let released = old_owner.engine.release(key("t"), 1 << 20).await;
    assert_eq!(released.last_slot, Some(slot(0)));
    old_owner.engine.disown(key("t"));
    old_owner.advance_to(80.0).await;
    assert_eq!(old_owner.take_samples(), Vec::<String>::new());

    let new_owner = assigned_harness(|_| respond("b 2\n"));
    new_owner.engine.own(key("t"), slot(10), released.state);
    new_owner.advance_to(13.0).await;
    assert_eq!(new_owner.take_samples(), ["b @12.5 2", "a @12.5 stale", "up @12.5 1"]);
}

/// Returns the released state of `t` after a scrape at 2.5 s.
async fn released_state() -> Option<Bytes> {
    let old_owner = assigned_harness(|_| respond("a 1\n"));
    old_owner.engine.own(key("t"), slot(0), None);
    old_owner.advance_to(5.0).await;
    old_owner.engine.release(key("t"), 1 << 20).await.state
}

#[tokio::test(start_paused = true)]
async fn orphaned_state_is_retired_released_or_resumed() {
    let state = released_state().await;
    let (retired, moved, resumed) = (
        assigned_harness(|_| respond("a 1\n")),
        assigned_harness(|_| respond("a 1\n")),
        assigned_harness(|_| respond("b 1\n")),
    );
    for harness in [&retired, &moved, &resumed] {
        harness.engine.set_targets(vec![target("u")]);
        harness.engine.own(key("t"), slot(10), state.clone());
    }
    assert_eq!(moved.engine.release(key("t"), 1 << 20).await.state, state);

    retired.engine.retire(key("t"));
    resumed.engine.set_targets(vec![target("t")]);
    resumed.advance_to(23.0).await;
    assert_eq!(
        resumed.take_samples(),
        ["b @12.5 1", "a @12.5 stale", "up @12.5 1", "b @22.5 1", "up @22.5 1"]
    );
    let ended = retired.take_samples();
    assert!(ended.len() == 2 && ended.iter().all(|line| line.ends_with("stale")), "{ended:?}");
    assert_eq!(moved.take_samples(), Vec::<String>::new());
}

/// A key that returns after a declined handover is restarted at once, often before the driver has run.
#[tokio::test(start_paused = true)]
async fn inherited_state_survives_coalesced_commands() {
    let state = released_state().await;
    for (is_restarted, is_applied_before_retire) in [(true, true), (true, false), (false, false)] {
        let harness = assigned_harness(|_| respond("a 1\n"));
        harness.engine.set_targets(vec![]);
        harness.engine.own(key("t"), slot(10), state.clone());
        if is_restarted {
            harness.engine.own(key("t"), slot(10), None);
        }
        if is_applied_before_retire {
            harness.advance_to(1.0).await;
        }
        harness.engine.retire(key("t"));
        harness.advance_to(20.0).await;
        assert_eq!(
            harness.take_samples(),
            ["a @2.501 stale", "up @2.501 stale"],
            "restarted: {is_restarted}, applied before retire: {is_applied_before_retire}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn release_includes_state_of_a_pending_command() {
    let state = released_state().await;
    let harness = assigned_harness(|_| respond("a 1\n"));
    harness.engine.set_targets(vec![]);
    harness.engine.own(key("t"), slot(10), state.clone());
    let released = harness.engine.release(key("t"), 1 << 20);
    harness.engine.disown(key("t"));
    assert_eq!(released.await.state, state);
}

#[tokio::test(start_paused = true)]
async fn target_readded_within_interval_misses_no_slot() {
    let harness = assigned_harness(|_| respond("a 1\n"));
    harness.engine.own(key("t"), slot(0), None);
    harness.advance_to(5.0).await;
    harness.engine.set_targets(vec![]);
    harness.advance_to(6.0).await;
    let state = harness.engine.release(key("t"), 1 << 20).await.state;
    harness.engine.set_targets(vec![target("t")]);
    harness.engine.own(key("t"), slot(10), state);
    harness.advance_to(33.0).await;
    let ups: Vec<String> = harness.take_samples().into_iter().filter(|line| line.starts_with("up")).collect();
    assert_eq!(ups, ["up @2.5 1", "up @12.5 1", "up @22.5 1", "up @32.5 1"]);
}

#[tokio::test(start_paused = true)]
async fn readded_target_owned_elsewhere_gets_no_stale_markers() {
    let state = released_state().await;
    let harness = harness_with_removed_target().await;
    harness.advance_to(6.0).await;
    harness.engine.retire(key("t"));
    harness.advance_to(7.0).await;
    harness.engine.set_targets(vec![target("t")]);
    harness.advance_to(40.0).await;
    assert_eq!(harness.take_samples(), Vec::<String>::new());
    assert!(
        harness.slots.requested.lock().iter().all(|(_, requested)| *requested <= slot(0)),
        "no slot is scheduled for an unowned key"
    );
    harness.engine.own(key("t"), slot(40), state);
    harness.advance_to(43.0).await;
    assert_eq!(harness.take_samples(), ["a @42.5 1", "up @42.5 1"]);
}

#[tokio::test(start_paused = true)]
async fn removed_then_disowned_target_gets_no_stale_markers() {
    let harness = harness_with_removed_target().await;
    harness.advance_to(6.0).await;
    harness.engine.disown(key("t"));
    harness.advance_to(80.0).await;
    assert_eq!(harness.take_samples(), Vec::<String>::new());
}

#[tokio::test(start_paused = true)]
async fn removed_target_goes_stale_after_a_minute_by_default() {
    let harness = harness_with_removed_target().await;
    harness.advance_to(66.0).await;
    assert_eq!(harness.take_samples(), ["a @12.5 stale", "up @12.5 stale"]);
}

#[tokio::test(start_paused = true)]
async fn inherited_state_is_tracked_without_local_scrape() {
    let old_owner = assigned_harness(|_| respond("a 1\n"));
    old_owner.engine.own(key("t"), slot(0), None);
    old_owner.advance_to(5.0).await;
    let state = old_owner.engine.release(key("t"), 1 << 20).await.state;

    let intermediate = assigned_harness(|_| respond("a 1\n"));
    intermediate.engine.own(key("t"), slot(10), state);
    intermediate.advance_to(1.0).await;
    intermediate.engine.set_targets(vec![]);
    let state = intermediate.engine.release(key("t"), 1 << 20).await.state;

    let last = assigned_harness(|_| respond("a 1\n"));
    last.engine.own(key("t"), slot(10), state);
    last.advance_to(1.0).await;
    last.engine.set_targets(vec![]);
    last.advance_to(2.0).await;
    last.engine.retire(key("t"));
    last.advance_to(20.0).await;
    assert_eq!(last.take_samples(), ["a @2.501 stale", "up @2.501 stale"], "markers follow the last sample");
}

#[tokio::test(start_paused = true)]
async fn target_readded_before_takeover_continues() {
    let harness = harness_with_removed_target().await;
    harness.advance_to(6.0).await;
    harness.engine.set_targets(vec![target("t")]);
    harness.engine.own(key("t"), slot(10), None);
    harness.advance_to(13.0).await;
    assert_eq!(harness.take_samples(), ["a @12.5 1", "up @12.5 1"]);
    harness.advance_to(80.0).await;
    assert!(harness.take_samples().iter().all(|line| !line.ends_with("stale")));
}

#[tokio::test(start_paused = true)]
async fn only_the_owner_keeps_a_built_target() {
    let harness = assigned_harness(|_| respond("a 1\n"));
    let is_kept = || {
        let target = Arc::downgrade(&harness.engine.targets()[0]);
        target.strong_count() > 0
    };
    harness.advance_to(1.0).await;
    assert!(!is_kept());

    harness.engine.own(key("t"), slot(0), None);
    harness.advance_to(5.0).await;
    assert!(is_kept());

    harness.engine.disown(key("t"));
    harness.advance_to(15.0).await;
    assert!(!is_kept());
    assert!(harness.engine.local_targets().1.is_empty());
    assert!(size_of::<TargetStub>() <= 80);
}

#[tokio::test(start_paused = true)]
async fn owned_target_keeps_its_status_when_its_discovered_labels_change() {
    let harness = assigned_harness(|_| respond("a 1\n"));
    harness.engine.own(key("t"), slot(0), None);
    harness.advance_to(5.0).await;

    harness.engine.set_targets(vec![Labels::from_iter([("__address__", "t"), ("__meta_ready", "false")])]);

    assert_eq!(harness.engine.overview().up, 1);
    assert_eq!(harness.engine.targets()[0].discovered.labels().get("__meta_ready"), Some("false"));
}
