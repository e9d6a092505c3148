//! Scrapes after the clock has jumped.

use super::ownership::{assigned_harness, slot};
use super::*;

#[tokio::test(start_paused = true)]
async fn timestamps_follow_backward_clock_jump() {
    for duration in [0, 4] {
        let harness = Harness::new(config(), move |_| {
            MockResponse::Delayed(Duration::from_secs(duration), "a 1\n".into())
        });
        harness.clock.offset.store(3_600_000, Ordering::Relaxed);
        harness.engine.set_targets(vec![target("t")]);
        harness.advance_to(5.0).await;
        harness.clock.offset.store(0, Ordering::Relaxed);
        harness.advance_to(29.0).await;
        assert_eq!(
            harness.take_samples(),
            ["a @3602.5 1", "up @3602.5 1", "a @12.5 1", "up @12.5 1", "a @22.5 1", "up @22.5 1"]
        );
    }
}

#[tokio::test(start_paused = true)]
async fn previous_owner_with_wrong_clock_does_not_block_target() {
    let old_owner = assigned_harness(|_| respond("a 1\n"));
    old_owner.clock.offset.store(3_600_000, Ordering::Relaxed);
    old_owner.engine.own(key("t"), slot(3600), None);
    old_owner.advance_to(5.0).await;
    let state = old_owner.engine.release(key("t"), 1 << 20).await.state;

    let new_owner = assigned_harness(|_| respond("a 1\n"));
    new_owner.engine.own(key("t"), slot(10), state);
    new_owner.advance_to(13.0).await;
    assert_eq!(new_owner.take_samples(), ["a @12.5 1", "up @12.5 1"]);
}

#[tokio::test(start_paused = true)]
async fn job_without_targets_sleeps_through_a_clock_jump_and_scrapes_a_new_target_on_time() {
    let harness = Harness::new(config(), |_| respond("a 1\n"));
    harness.clock.offset.store(3_600_000, Ordering::Relaxed);
    harness.engine.set_targets(Vec::new());
    harness.advance_to(5.0).await;

    let readings = harness.clock.readings.load(Ordering::Relaxed);
    harness.clock.offset.store(0, Ordering::Relaxed);
    harness.advance_to(600.0).await;
    assert_eq!(harness.clock.readings.load(Ordering::Relaxed), readings);

    harness.engine.set_targets(vec![target("t")]);
    harness.advance_to(605.0).await;
    assert_eq!(harness.take_samples(), ["a @602.5 1", "up @602.5 1"]);
}
