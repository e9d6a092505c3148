//! Scrapes after the clock has jumped.

use super::ownership::{assigned, slot};
use super::*;

#[tokio::test(start_paused = true)]
async fn timestamps_follow_backward_clock_jump() {
    for duration in [0, 4] {
        let bench = Bench::new(config(), move |_| Act::After(Duration::from_secs(duration), "a 1\n".into()));
        bench.clock.offset.store(3_600_000, Ordering::Relaxed);
        bench.engine.set_targets(vec![target("t")]);
        bench.until(5.0).await;
        bench.clock.offset.store(0, Ordering::Relaxed);
        bench.until(29.0).await;
        assert_eq!(
            bench.take(),
            ["a @3602.5 1", "up @3602.5 1", "a @12.5 1", "up @12.5 1", "a @22.5 1", "up @22.5 1"]
        );
    }
}

#[tokio::test(start_paused = true)]
async fn previous_owner_with_wrong_clock_does_not_block_target() {
    let before = assigned(|_| answer("a 1\n"));
    before.clock.offset.store(3_600_000, Ordering::Relaxed);
    before.engine.own(key("t"), slot(3600), None);
    before.until(5.0).await;
    let state = before.engine.release(key("t"), 1 << 20).await.state;

    let after = assigned(|_| answer("a 1\n"));
    after.engine.own(key("t"), slot(10), state);
    after.until(13.0).await;
    assert_eq!(after.take(), ["a @12.5 1", "up @12.5 1"]);
}
