//! Tests that pushed samples are written before they are acknowledged, and then stay in the queue.

use std::time::Duration;

use model::flow::{Capacity, Downstream as _};
use model::{Batch, Receipt, Slot};
use remote_write::{Delivery, QueuedBatch};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

use crate::disk::{incompressible_batch, small_disk, unavailable_receiver};
use crate::receiver::{MockReceiver, MockResponse, NOW, Target, config, metric, start, with_disk};

const SECOND: Duration = Duration::from_secs(1);

/// Pushes a batch, and returns how long its acknowledgment took.
async fn push(delivery: &Delivery, batch: Batch) -> Duration {
    let (sender, result) = oneshot::channel();
    let receipt = Receipt::awaited(move |is_safe, rejection| drop(sender.send((is_safe, rejection))));
    let started = Instant::now();

    delivery.consumer().consume(Batch { receipt, ..batch });
    assert_eq!(result.await.unwrap(), (true, None));
    started.elapsed()
}

fn scrape(delivery: &Delivery, target: &Target, number: i64) {
    delivery
        .consumer()
        .consume(Batch { slot: Some(Slot::default()), ..incompressible_batch(target, number) });
}

#[tokio::test(start_paused = true)]
async fn sender_waits_neither_for_the_receiver_nor_for_a_request_to_fill() {
    let directory = tempfile::tempdir().unwrap();
    let receiver = MockReceiver::default();
    receiver.set_default_response(MockResponse::Slow(SECOND));
    let (delivery, _) = start(with_disk(directory.path(), |_| {}), &receiver);

    let target = Target::new(1, 10);
    for number in 0..20 {
        assert_eq!(push(&delivery, target.batch(number)).await, Duration::ZERO);
        sleep(SECOND / 10).await;
    }

    receiver.wait_for_samples(200).await;
    assert_eq!(receiver.received().len(), 1);
}

/// The spool waits on its thread only in a runtime with several threads.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn steady_pushes_are_written_at_once_and_survive_a_restart() {
    let directory = tempfile::tempdir().unwrap();
    let (delivery, _) = start(with_disk(directory.path(), |_| {}), &unavailable_receiver());

    let target = Target::new(1, 10);
    let mut waited = Duration::ZERO;
    for number in 0..50 {
        waited += push(&delivery, target.batch(number)).await;
    }
    assert!(waited < 10 * SECOND, "each lost wake-up takes half a second: {waited:?}");
    delivery.shutdown(Duration::ZERO).await;

    let receiver = MockReceiver::default();
    let (_delivery, _) = start(with_disk(directory.path(), |_| {}), &receiver);
    receiver.wait_for_samples(500).await;
}

#[tokio::test(start_paused = true)]
async fn without_a_disk_a_sender_waits_only_for_the_receiver() {
    let receiver = MockReceiver::default();
    receiver.set_default_response(MockResponse::Slow(SECOND));
    let (delivery, _) = start(config(|_| {}), &receiver);

    assert_eq!(push(&delivery, Target::new(1, 10).batch(0)).await, SECOND);
}

#[tokio::test(start_paused = true)]
async fn scrapes_displace_only_scrapes_and_pushes_leave_them_half_of_the_disk() {
    let directory = tempfile::tempdir().unwrap();
    let receiver = unavailable_receiver();
    let (scraped, pushed) = (Target::new(1, 1000), Target::new(2, 1000));
    let (mut delivery, mut registry) = start(small_disk(directory.path()), &receiver);

    let mut acknowledged = Vec::new();
    for number in 0..600 {
        scrape(&delivery, &scraped, number);
        if delivery.consumer().capacity(()) == Capacity::Available {
            push(&delivery, incompressible_batch(&pushed, number)).await;
            acknowledged.push(NOW + number);
        }
        sleep(SECOND / 20).await;
        assert!(metric(&registry, "collector_remote_write_disk_bytes", "") <= f64::from(1 << 20));

        if number == 300 {
            delivery.shutdown(SECOND).await;
            let inspection =
                delivery::inspect::<QueuedBatch>(&directory.path().join("endpoint"), &mut |_, _| {});
            assert_eq!(inspection.problem_count, 0);

            (delivery, registry) = start(small_disk(directory.path()), &receiver);
            sleep(SECOND).await;
        }
    }
    assert!((30..64).contains(&acknowledged.len()), "a batch takes 8 KiB: {}", acknowledged.len());

    receiver.set_default_response(MockResponse::Status(200));
    sleep(60 * SECOND).await;
    assert_eq!(metric(&registry, "collector_remote_write_corrupt_records_total", ""), 0.0);
    assert_eq!(delivery.status().disk_samples, 0);

    let by_series = receiver.by_series();
    let times = |target: &Target| &by_series[&target.samples(0)[0].0];
    assert_eq!(*times(&pushed), acknowledged);
    assert!(times(&scraped).is_sorted() && times(&scraped).ends_with(&Vec::from_iter(NOW + 575..NOW + 600)));
}

#[tokio::test(start_paused = true)]
async fn pushes_and_scrapes_share_no_request() {
    let directory = tempfile::tempdir().unwrap();
    let receiver = MockReceiver::default();
    let (delivery, _) = start(with_disk(directory.path(), |_| {}), &receiver);

    for number in 0..3 {
        delivery.consumer().consume(Target::new(1, 10).batch(number));
        push(&delivery, Target::new(2, 7).batch(number)).await;
    }

    receiver.wait_for_samples(51).await;
    assert_eq!(Vec::from_iter(receiver.received().iter().map(|request| request.tally().samples)), [30, 21]);
}
