//! No request mixes replicas, wherever its batches come from.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use model::LayoutBuilder;
use remote_write::Delivery;

use crate::receiver::{MockReceiver, MockResponse, NOW, Target, config, decode, start, with_disk};

const SECOND: Duration = Duration::from_secs(1);
const SOURCES: u64 = 30;
const SCRAPES: i64 = 4;
const REPLICAS: [Option<&str>; 3] = [Some("r0"), Some("r1"), None];

fn target(source: u64, label: &str, replica: Option<&str>) -> Target {
    let instance = source.to_string();
    let mut labels = vec![("__name__", "up"), ("instance", instance.as_str())];
    labels.extend(replica.map(|replica| (label, replica)));
    labels.sort_unstable();
    let mut builder = LayoutBuilder::default();
    builder.push(labels.into_iter()).unwrap();
    Target { source, layout: Arc::new(builder.finish()) }
}

/// Enqueues scrapes in which two replicas alternate with series that have none.
fn enqueue(delivery: &Delivery, label: &str) {
    for scrape in 0..SCRAPES {
        for source in 0..SOURCES {
            delivery.consumer().consume(target(source, label, REPLICAS[source as usize % 3]).batch(scrape));
        }
    }
}

async fn assert_separated(receiver: &MockReceiver) {
    receiver.wait_for_samples(SOURCES as usize * SCRAPES as usize).await;
    for request in receiver.received() {
        let samples = decode(&request.body);
        let replicas = samples.iter().map(|(series, ..)| (series.contains("r0"), series.contains("r1")));
        assert_eq!(replicas.collect::<BTreeSet<_>>().len(), 1, "{samples:?}");
    }
    let expected: Vec<i64> = (NOW..NOW + SCRAPES).collect();
    assert!(receiver.by_series().values().all(|timestamps| *timestamps == expected));
}

fn unavailable() -> MockReceiver {
    let receiver = MockReceiver::default();
    receiver.set_default_response(MockResponse::Status(503));
    receiver
}

#[tokio::test(start_paused = true)]
async fn interleaved_replicas_get_one_request_each() {
    for label in ["__replica__", "copy"] {
        let receiver = MockReceiver::default();
        let (delivery, _) = start(config(|_| {}), &receiver);
        enqueue(&delivery, label);
        assert_separated(&receiver).await;
        assert_eq!(receiver.received().len(), REPLICAS.len());
    }
}

#[tokio::test(start_paused = true)]
async fn replicas_stay_separate_after_a_restart() {
    let directory = tempfile::tempdir().unwrap();
    let (delivery, _) = start(with_disk(directory.path(), |_| {}), &unavailable());
    enqueue(&delivery, "copy");
    delivery.shutdown(SECOND).await;
    let receiver = MockReceiver::default();
    let _restarted = start(with_disk(directory.path(), |_| {}), &receiver);
    assert_separated(&receiver).await;
}

#[tokio::test(start_paused = true)]
async fn replicas_stay_separate_in_adopted_backlog() {
    let directory = tempfile::tempdir().unwrap();
    let (leaving, _) = start(with_disk(directory.path(), |_| {}), &unavailable());
    enqueue(&leaving, "copy");
    let receiver = MockReceiver::default();
    let (staying, _) = start(config(|_| {}), &receiver);
    crate::backlog::transfer_backlog(leaving, &staying).await;
    assert_separated(&receiver).await;
}

#[tokio::test(start_paused = true)]
async fn batch_does_not_overtake_skipped_batch_of_its_source() {
    let receiver = MockReceiver::default();
    let (delivery, _) = start(config(|_| {}), &receiver);
    for (scrape, replica) in (0..).zip(["r0", "r1", "r0"]) {
        delivery.consumer().consume(target(1, "copy", Some(replica)).batch(scrape));
    }
    let timestamps: Vec<i64> = receiver.wait_for_samples(3).await.into_iter().map(|(_, at, _)| at).collect();
    assert_eq!(timestamps, [NOW, NOW + 1, NOW + 2]);
}
