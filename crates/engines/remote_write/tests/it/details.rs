//! Tests that histograms and exemplars are counted by kind, stored on disk and retried unchanged.

use std::sync::Arc;
use std::time::Duration;

use crate::receiver::{MockReceiver, MockResponse, NOW, Target, config, message, metric, start};
use model::{Batch, Counts, Details, Exemplar, Histogram};
use prometheus::Registry;
use remote_write::{Config, Content, DiskConfig, DrainResult};
use testkit::histogram;
use tokio::time::sleep;

const SECOND: Duration = Duration::from_secs(1);
const KINDS: [&str; 3] = ["samples", "histograms", "exemplars"];

fn enable_all_content(config: &mut Config) {
    config.content = Content { exemplars: true, native_histograms: true };
}

/// One metric of each kind.
fn by_kind(registry: &Registry, suffix: &str) -> [f64; 3] {
    KINDS.map(|kind| metric(registry, &format!("prometheus_remote_storage_{kind}_{suffix}"), ""))
}

/// A scrape of ten series, two of them histograms, with three exemplars.
fn batch(target: &Target, scrape: i64) -> Batch {
    let exemplar =
        |value: f64| Exemplar { labels: [("trace_id", "x")].into_iter().collect(), value, timestamp: None };
    target.batch(scrape).with_details(Details {
        histograms: Box::new([(2, histogram(2.5)), (7, histogram(scrape as f64))]),
        exemplars: Box::new([(0, exemplar(0.5)), (0, exemplar(0.75)), (2, exemplar(2.0))]),
        created: Box::new([(1, NOW - 1000)]),
    })
}

/// Returns the numbers of samples, histograms and exemplars that a receiver accepted.
fn accepted_counts(receiver: &MockReceiver) -> [usize; 3] {
    let requests = receiver.received();
    let series = requests
        .iter()
        .filter(|requests| requests.status == 200)
        .flat_map(|requests| message(&requests.body).timeseries);
    series.fold([0; 3], |[samples, histograms, exemplars], series| {
        [
            samples + series.samples.len(),
            histograms + series.histograms.len(),
            exemplars + series.exemplars.len(),
        ]
    })
}

#[tokio::test(start_paused = true)]
async fn samples_histograms_and_exemplars_are_counted_separately() {
    let receiver = MockReceiver::with_script([MockResponse::Status(503), MockResponse::Status(429)]);
    let target = Target::new(1, 10);
    let mut config = config(enable_all_content);
    config.queue.retry_on_http_429 = false;
    let (delivery, registry) = start(config, &receiver);
    delivery.consumer().consume(batch(&target, 0));
    assert_eq!(by_kind(&registry, "in_total"), [8.0, 2.0, 3.0]);
    assert_eq!(by_kind(&registry, "pending"), [8.0, 2.0, 3.0]);
    delivery.flush();
    receiver.wait_for_requests(2).await;
    sleep(SECOND).await;
    assert_eq!(by_kind(&registry, "total"), [16.0, 4.0, 6.0]);
    assert_eq!(by_kind(&registry, "retried_total"), [8.0, 2.0, 3.0]);
    assert_eq!(by_kind(&registry, "failed_total"), [8.0, 2.0, 3.0]);
    assert_eq!(by_kind(&registry, "pending"), [0.0; 3]);
    let request = receiver.received();
    assert_eq!(request[0].body, request[1].body, "the retry has the same body");
}

#[tokio::test(start_paused = true)]
async fn disabled_content_is_neither_sent_nor_counted() {
    let receiver = MockReceiver::default();
    let target = Target::new(1, 10);
    let (delivery, registry) = start(config(|config| config.content.native_histograms = false), &receiver);
    delivery.consumer().consume(batch(&target, 0));
    assert_eq!(by_kind(&registry, "in_total"), [8.0, 0.0, 3.0]);
    assert_eq!(by_kind(&registry, "pending"), [8.0, 0.0, 3.0]);
    assert_eq!(delivery.shutdown(SECOND).await, DrainResult::default());
    // A histogram's exemplar is dropped with it, because receivers reject exemplars of unknown series.
    assert_eq!(accepted_counts(&receiver), [8, 0, 2]);
}

#[tokio::test(start_paused = true)]
async fn details_on_disk_survive_restart() {
    let directory = tempfile::tempdir().unwrap();
    let target = Target::new(1, 10);
    let with_disk = || {
        config(|config| {
            enable_all_content(config);
            config.buffer.disk = Some(DiskConfig {
                directory: directory.path().join("endpoint"),
                max_bytes: Some(1 << 30),
                fsync: remote_write::SyncPolicy::Never,
            });
        })
    };
    let down = MockReceiver::default();
    down.set_default_response(MockResponse::Status(503));
    let (delivery, _) = start(with_disk(), &down);
    for scrape in 0..3 {
        delivery.consumer().consume(batch(&target, scrape));
    }
    assert_eq!(delivery.shutdown(SECOND).await, DrainResult { lost: 0, on_disk: 30 });
    let up = MockReceiver::default();
    let (delivery, _) = start(with_disk(), &up);
    up.wait_for_samples(24).await;
    assert_eq!(accepted_counts(&up), [24, 6, 9]);
    let sums = up
        .received()
        .iter()
        .flat_map(|request| message(&request.body).timeseries)
        .flat_map(|series| series.histograms)
        .map(|h| h.sum)
        .sum::<f64>();
    assert_eq!(sums, 3.0 * 2.5 + 1.0 + 2.0);
    assert_eq!(delivery.shutdown(SECOND).await, DrainResult::default());
}

#[tokio::test(start_paused = true)]
async fn details_count_against_memory_limit() {
    let receiver = MockReceiver::default();
    let target = Target::new(1, 10);
    receiver.set_default_response(MockResponse::Status(503));
    let small = config(|config| {
        (config.queue.capacity, config.queue.max_shards) = (100, 1);
        config.buffer.memory_bytes = 100_000;
    });
    let (delivery, _) = start(small, &receiver);
    let large = Histogram {
        counts: Counts::Float {
            count: 1.0,
            zero_count: 0.0,
            positive: vec![1.0; 3000].into(),
            negative: Box::new([]),
        },
        ..histogram(1.0)
    };
    let details = Details { histograms: Box::new([(0, large)]), ..Details::default() };
    let batch = |scrape| Batch { details: Some(Arc::new(details.clone())), ..target.batch(scrape) };
    (0..10).for_each(|scrape| delivery.consumer().consume(batch(scrape)));
    assert_eq!(delivery.status().pending_samples, 4 * target.batch(0).len(), "24 KB each");
}

#[tokio::test(start_paused = true)]
async fn batch_with_mismatched_details_is_dropped() {
    let receiver = MockReceiver::default();
    let target = Target::new(1, 10);
    let (delivery, _) = start(config(enable_all_content), &receiver);
    let created: [Box<[(u32, i64)]>; 3] =
        [Box::new([(10, 1)]), Box::new([(3, 1), (2, 1)]), Box::new([(3, 1), (3, 2)])];
    for created in created {
        let details = Details { created, ..Details::default() };
        delivery.consumer().consume(target.batch(0).with_details(details));
    }
    delivery.consumer().consume(batch(&target, 1));
    delivery.flush();
    receiver.wait_for_samples(8).await;
    assert_eq!(accepted_counts(&receiver), [8, 2, 3]);
}

#[tokio::test(start_paused = true)]
async fn receiver_without_native_histograms_gets_everything_else() {
    let receiver = MockReceiver::with_script([MockResponse::Text(500, "native histograms are disabled\n")]);
    let target = Target::new(1, 10);
    let (delivery, registry) = start(config(|_| {}), &receiver);

    for (scrape, histograms) in [(0, 0), (1, 0), (2, 2)] {
        delivery.consumer().consume(batch(&target, scrape));
        sleep(200 * SECOND).await;
        assert_eq!(accepted_counts(&receiver)[..2], [8 * (scrape as usize + 1), histograms]);
    }
    assert_eq!(by_kind(&registry, "failed_total"), [0.0; 3]);
}
