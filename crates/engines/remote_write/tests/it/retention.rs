//! The retention limit drops samples that have waited, but none on arrival.

use std::time::Duration;

use remote_write::Retention;
use tokio::time::sleep;

use crate::receiver::{MockReceiver, MockResponse, Target, config, metric, start, with_disk};

const SECOND: Duration = Duration::from_secs(1);

/// A limit that all samples of [`Target`] exceed on arrival.
fn retention(min_wait: Duration) -> Option<Retention> {
    Some(Retention { max_age: 60 * SECOND, min_wait })
}

#[tokio::test(start_paused = true)]
async fn samples_that_arrive_too_old_are_sent_after_a_restart() {
    let directory = tempfile::tempdir().unwrap();
    let config = || with_disk(directory.path(), |config| config.retention = retention(3600 * SECOND));
    let (unavailable, receiver) = (MockReceiver::default(), MockReceiver::default());
    unavailable.set_default_response(MockResponse::Status(503));
    let (delivery, _) = start(config(), &unavailable);
    delivery.consumer().consume(Target::new(1, 10).batch(-86_400_000));
    assert_eq!(delivery.shutdown(SECOND).await.on_disk, 10);
    let _restarted = start(config(), &receiver);
    receiver.wait_for_samples(10).await;
}

#[tokio::test(start_paused = true)]
async fn old_samples_expire_between_attempts() {
    let wait = Duration::from_millis(50);
    let receiver = MockReceiver::with_script([MockResponse::UnavailableAfter(2 * wait)]);
    let (delivery, registry) = start(config(|config| config.retention = retention(wait)), &receiver);
    delivery.consumer().consume(Target::new(1, 10).batch(-86_400_000));
    sleep(30 * SECOND).await;
    assert!(receiver.samples().is_empty());
    assert_eq!(metric(&registry, "prometheus_remote_storage_samples_dropped_total", "reason=too_old"), 10.0);
}
