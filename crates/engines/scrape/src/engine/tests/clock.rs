//! Scrapes after the clock has jumped.

use super::ownership::{assigned, slot};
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
            harness.take(),
            ["a @3602.5 1", "up @3602.5 1", "a @12.5 1", "up @12.5 1", "a @22.5 1", "up @22.5 1"]
        );
    }
}

#[tokio::test(start_paused = true)]
async fn previous_owner_with_wrong_clock_does_not_block_target() {
    let before = assigned(|_| respond("a 1\n"));
    before.clock.offset.store(3_600_000, Ordering::Relaxed);
    before.engine.own(key("t"), slot(3600), None);
    before.advance_to(5.0).await;
    let state = before.engine.release(key("t"), 1 << 20).await.state;

    let after = assigned(|_| respond("a 1\n"));
    after.engine.own(key("t"), slot(10), state);
    after.advance_to(13.0).await;
    assert_eq!(after.take(), ["a @12.5 1", "up @12.5 1"]);
}
