//! Tests targets that move between nodes.

use super::*;
use crate::Handover;

/// A job whose targets have to be assigned.
pub(super) fn assigned(act: impl FnMut(&Request<Incoming>) -> Act + std::marker::Send + 'static) -> Bench {
    let bench = Bench::new(Config { ownership: Ownership::Assigned, ..config() }, act);
    bench.engine.set_targets(vec![target("t")]);
    bench
}

/// Returns the slot that begins a quarter of an interval after this many seconds from the epoch.
pub(super) fn slot(seconds: i64) -> u64 {
    ((EPOCH + seconds * 1000) / 10_000) as u64
}

#[tokio::test(start_paused = true)]
async fn unassigned_target_is_not_scraped() {
    let bench = assigned(|_| answer("a 1\n"));
    bench.until(50.0).await;
    assert_eq!(bench.take(), Vec::<String>::new());
    assert!(bench.slots.asked.lock().is_empty());
    let overview = bench.engine.overview();
    assert_eq!((overview.targets, overview.owned), (1, 0));
}

#[tokio::test(start_paused = true)]
async fn an_assigned_target_starts_at_its_first_slot() {
    let bench = assigned(|_| answer("a 1\n"));
    bench.until(1.0).await;
    bench.engine.own(key("t"), slot(20), None);
    bench.until(30.0).await;
    assert_eq!(bench.take(), ["a @22.5 1", "up @22.5 1"]);
    assert_eq!(bench.parts.metrics.owned.get(), 1);
    assert!(bench.status().owned);
}

#[tokio::test(start_paused = true)]
async fn first_slot_in_the_past_is_scraped_immediately() {
    let bench = assigned(|_| answer("a 1\n"));
    bench.until(7.0).await;
    bench.engine.own(key("t"), slot(-30), None);
    bench.until(8.0).await;
    assert_eq!(bench.take(), ["a @7 1", "up @7 1"]);
    bench.until(13.0).await;
    assert_eq!(bench.take(), ["a @12.5 1", "up @12.5 1"]);
    assert_eq!(bench.parts.metrics.skipped.get(), 0, "earlier slots do not count as skipped");
}

#[tokio::test(start_paused = true)]
async fn owned_key_starts_when_discovered() {
    let bench = assigned(|_| answer("a 1\n"));
    bench.engine.own(key("u"), slot(0), None);
    bench.until(20.0).await;
    assert_eq!(bench.take(), Vec::<String>::new());
    bench.engine.set_targets(vec![target("t"), target("u")]);
    bench.until(21.0).await;
    assert_eq!(bench.take(), ["a @20 1", "up @20 1"]);
}

#[tokio::test(start_paused = true)]
async fn disowned_target_gets_no_stale_markers() {
    let bench = assigned(|_| answer("a 1\n"));
    bench.engine.own(key("t"), slot(0), None);
    bench.until(5.0).await;
    assert_eq!(bench.take().len(), 2);
    bench.engine.disown(key("t"));
    bench.until(60.0).await;
    assert_eq!(bench.take(), Vec::<String>::new());
    assert_eq!(bench.sink.flushes(), 1);
    let metrics = &bench.parts.metrics;
    assert_eq!((metrics.owned.get(), metrics.moved.get(), bench.status().owned), (0, 1, false));
}

#[tokio::test(start_paused = true)]
async fn reowned_target_does_not_repeat_slot() {
    let bench = assigned(|_| answer("a 1\n"));
    bench.engine.own(key("t"), slot(0), None);
    bench.until(5.0).await;
    bench.engine.disown(key("t"));
    bench.until(6.0).await;
    bench.engine.own(key("t"), slot(0), None);
    bench.until(15.0).await;
    assert_eq!(bench.take(), ["a @2.5 1", "up @2.5 1", "a @12.5 1", "up @12.5 1"]);
}

#[tokio::test(start_paused = true)]
async fn disown_all_stops_all_targets() {
    let bench = assigned(|_| answer("a 1\n"));
    bench.engine.set_targets(vec![target("t"), target("u")]);
    bench.engine.own(key("t"), slot(0), None);
    bench.engine.own(key("u"), slot(0), None);
    bench.until(5.0).await;
    bench.engine.disown_all();
    bench.until(20.0).await;
    assert_eq!(bench.take().len(), 4);
    assert_eq!(bench.engine.overview().owned, 0);
}

#[tokio::test(start_paused = true)]
async fn released_target_continues_with_staleness_tracking() {
    let before = assigned(|_| answer("a 1\nb 2\n"));
    before.engine.own(key("t"), slot(0), None);
    before.until(5.0).await;
    let released = before.engine.release(key("t"), 1 << 20).await;
    assert_eq!(released.last_slot, Some(slot(0)));
    before.until(40.0).await;
    assert_eq!(before.take().len(), 3);

    let after = assigned(|_| answer("b 2\nc 3\n"));
    after.engine.own(key("t"), released.last_slot.unwrap() + 1, released.state);
    after.until(13.0).await;
    assert_eq!(after.take(), ["b @12.5 2", "c @12.5 3", "a @12.5 stale", "up @12.5 1"]);
}

#[tokio::test(start_paused = true)]
async fn release_waits_for_running_scrape() {
    let bench = assigned(|_| Act::After(Duration::from_secs(4), "a 1\n".to_owned()));
    bench.engine.own(key("t"), slot(0), None);
    bench.until(3.0).await;
    let released = bench.engine.release(key("t"), 1 << 20).await;
    assert_eq!(bench.clock.now_ms() - EPOCH, 6500);
    assert_eq!(released.last_slot, Some(slot(0)));
    let [state] = &Handover::decode(&released.state.unwrap()).unwrap()[..] else {
        panic!("expected one target")
    };
    assert_eq!((state.live.len(), state.last_timestamp), (1, EPOCH + 2500));
    assert_eq!(bench.take().len(), 2, "the scrape's samples are forwarded");
    assert_eq!(bench.sink.flushes(), 2, "one flush before the scrape ends and one after");
}

#[tokio::test(start_paused = true)]
async fn releasing_unowned_key_returns_empty_state() {
    let bench = assigned(|_| answer("a 1\n"));
    assert_eq!(bench.engine.release(key("t"), 100).await, Released::default());
    assert_eq!(bench.engine.release(12_345, 100).await, Released::default());
}

#[tokio::test(start_paused = true)]
async fn invalid_or_oversized_state_is_ignored() {
    let bench = assigned(|_| answer("a 1\n"));
    bench.engine.own(key("t"), slot(0), Some(Bytes::from_static(b"garbage")));
    bench.until(5.0).await;
    assert_eq!(bench.take(), ["a @2.5 1", "up @2.5 1"]);
    let released = bench.engine.release(key("t"), 3).await;
    assert_eq!((released.last_slot, released.state), (Some(slot(0)), None));
}

#[tokio::test(start_paused = true)]
async fn timestamps_never_precede_previous_owner() {
    let known = Target::new(&target("t"), &config()).unwrap();
    let left = Handover {
        id: known.id,
        labels: known.labels,
        live: Arc::default(),
        last_timestamp: EPOCH + 12_500,
        exemplars: Vec::new(),
        samples: None,
    };
    let state = Handover::encode(&[left], 1000);
    let bench = assigned(|_| answer("a 1\n"));
    bench.engine.own(key("t"), slot(0), state);
    bench.until(25.0).await;
    assert_eq!(bench.take(), ["a @22.5 1", "up @22.5 1"]);
}

/// Returns a job whose target was scraped at 2.5 s and removed at 5 s. Its samples have been consumed.
async fn left_the_set() -> Bench {
    let bench = assigned(|_| answer("a 1\n"));
    bench.engine.own(key("t"), slot(0), None);
    bench.until(5.0).await;
    bench.take();
    bench.engine.set_targets(vec![]);
    bench
}

#[tokio::test(start_paused = true)]
async fn removed_target_goes_stale_after_retire() {
    let bench = left_the_set().await;
    bench.until(20.0).await;
    assert_eq!(bench.take(), Vec::<String>::new(), "another node may still have the target");
    bench.engine.retire(key("t"));
    bench.until(60.0).await;
    assert_eq!(
        bench.take(),
        ["a @12.5 stale", "up @12.5 stale"],
        "markers use the timestamp of the missed slot"
    );
}

#[tokio::test(start_paused = true)]
async fn removed_target_continues_on_node_that_has_it() {
    let before = assigned(|_| answer("a 1\nb 2\n"));
    before.engine.own(key("t"), slot(0), None);
    before.until(5.0).await;
    before.take();
    before.engine.set_targets(vec![]);
    before.until(6.0).await;
    let released = before.engine.release(key("t"), 1 << 20).await;
    assert_eq!(released.last_slot, Some(slot(0)));
    before.engine.disown(key("t"));
    before.until(80.0).await;
    assert_eq!(before.take(), Vec::<String>::new());

    let after = assigned(|_| answer("b 2\n"));
    after.engine.own(key("t"), slot(10), released.state);
    after.until(13.0).await;
    assert_eq!(after.take(), ["b @12.5 2", "a @12.5 stale", "up @12.5 1"]);
}

/// Returns the released state of `t` after a scrape at 2.5 s.
async fn left() -> Option<Bytes> {
    let before = assigned(|_| answer("a 1\n"));
    before.engine.own(key("t"), slot(0), None);
    before.until(5.0).await;
    before.engine.release(key("t"), 1 << 20).await.state
}

#[tokio::test(start_paused = true)]
async fn orphaned_state_is_retired_released_or_resumed() {
    let state = left().await;
    let (ends, goes, stays) =
        (assigned(|_| answer("a 1\n")), assigned(|_| answer("a 1\n")), assigned(|_| answer("b 1\n")));
    for bench in [&ends, &goes, &stays] {
        bench.engine.set_targets(vec![target("u")]);
        bench.engine.own(key("t"), slot(10), state.clone());
    }
    assert_eq!(goes.engine.release(key("t"), 1 << 20).await.state, state);

    ends.engine.retire(key("t"));
    stays.engine.set_targets(vec![target("t")]);
    stays.until(23.0).await;
    assert_eq!(stays.take(), ["b @12.5 1", "a @12.5 stale", "up @12.5 1", "b @22.5 1", "up @22.5 1"]);
    let ended = ends.take();
    assert!(ended.len() == 2 && ended.iter().all(|line| line.ends_with("stale")), "{ended:?}");
    assert_eq!(goes.take(), Vec::<String>::new());
}

#[tokio::test(start_paused = true)]
async fn target_readded_within_interval_misses_no_slot() {
    let bench = assigned(|_| answer("a 1\n"));
    bench.engine.own(key("t"), slot(0), None);
    bench.until(5.0).await;
    bench.engine.set_targets(vec![]);
    bench.until(6.0).await;
    let state = bench.engine.release(key("t"), 1 << 20).await.state;
    bench.engine.set_targets(vec![target("t")]);
    bench.engine.own(key("t"), slot(10), state);
    bench.until(33.0).await;
    let ups: Vec<String> = bench.take().into_iter().filter(|line| line.starts_with("up")).collect();
    assert_eq!(ups, ["up @2.5 1", "up @12.5 1", "up @22.5 1", "up @32.5 1"]);
}

#[tokio::test(start_paused = true)]
async fn readded_target_owned_elsewhere_gets_no_stale_markers() {
    let state = left().await;
    let bench = left_the_set().await;
    bench.until(6.0).await;
    bench.engine.retire(key("t"));
    bench.until(7.0).await;
    bench.engine.set_targets(vec![target("t")]);
    bench.until(40.0).await;
    assert_eq!(bench.take(), Vec::<String>::new());
    assert!(
        bench.slots.asked.lock().iter().all(|(_, asked)| *asked <= slot(0)),
        "no slot is scheduled for an unowned key"
    );
    bench.engine.own(key("t"), slot(40), state);
    bench.until(43.0).await;
    assert_eq!(bench.take(), ["a @42.5 1", "up @42.5 1"]);
}

#[tokio::test(start_paused = true)]
async fn removed_then_disowned_target_gets_no_stale_markers() {
    let bench = left_the_set().await;
    bench.until(6.0).await;
    bench.engine.disown(key("t"));
    bench.until(80.0).await;
    assert_eq!(bench.take(), Vec::<String>::new());
}

#[tokio::test(start_paused = true)]
async fn removed_target_goes_stale_after_a_minute_by_default() {
    let bench = left_the_set().await;
    bench.until(66.0).await;
    assert_eq!(bench.take(), ["a @12.5 stale", "up @12.5 stale"]);
}

#[tokio::test(start_paused = true)]
async fn inherited_state_is_tracked_without_local_scrape() {
    let before = assigned(|_| answer("a 1\n"));
    before.engine.own(key("t"), slot(0), None);
    before.until(5.0).await;
    let state = before.engine.release(key("t"), 1 << 20).await.state;

    let between = assigned(|_| answer("a 1\n"));
    between.engine.own(key("t"), slot(10), state);
    between.until(1.0).await;
    between.engine.set_targets(vec![]);
    let state = between.engine.release(key("t"), 1 << 20).await.state;

    let last = assigned(|_| answer("a 1\n"));
    last.engine.own(key("t"), slot(10), state);
    last.until(1.0).await;
    last.engine.set_targets(vec![]);
    last.until(2.0).await;
    last.engine.retire(key("t"));
    last.until(20.0).await;
    assert_eq!(last.take(), ["a @2.501 stale", "up @2.501 stale"], "markers follow the last sample");
}

#[tokio::test(start_paused = true)]
async fn target_readded_before_takeover_continues() {
    let bench = left_the_set().await;
    bench.until(6.0).await;
    bench.engine.set_targets(vec![target("t")]);
    bench.engine.own(key("t"), slot(10), None);
    bench.until(13.0).await;
    assert_eq!(bench.take(), ["a @12.5 1", "up @12.5 1"]);
    bench.until(80.0).await;
    assert!(bench.take().iter().all(|line| !line.ends_with("stale")));
}
