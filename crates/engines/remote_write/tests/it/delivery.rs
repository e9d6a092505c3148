//! Tests an in-memory endpoint against a scripted receiver, in tokio's simulated time.

use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use crate::receiver::{MockReceiver, MockResponse, Target, config, decode, metric, start};
use model::flow::{Capacity, Downstream as _};
use remote_write::Delivery;
use tokio::time::Instant;

const SECOND: Duration = Duration::from_secs(1);
const SAMPLES: &str = "prometheus_remote_storage_samples_total";
const FAILED: &str = "prometheus_remote_storage_samples_failed_total";
const RETRIED: &str = "prometheus_remote_storage_samples_retried_total";
const DROPPED: &str = "prometheus_remote_storage_samples_dropped_total";

#[tokio::test(start_paused = true)]
async fn enqueued_samples_arrive_with_protocol_headers() {
    let receiver = MockReceiver::default();
    let target = Target::new(1, 1000);
    let (delivery, registry) = start(config(|_| {}), &receiver);
    for scrape in 0..4 {
        delivery.consumer().consume(target.batch(scrape));
    }
    assert_eq!(
        receiver.wait_for_samples(4000).await,
        (0..4).flat_map(|scrape| target.samples(scrape)).collect::<Vec<_>>()
    );
    let headers = &receiver.received()[0].headers;
    for (name, value) in [
        ("content-type", "application/x-protobuf"),
        ("content-encoding", "snappy"),
        ("x-prometheus-remote-write-version", "0.1.0"),
        ("user-agent", "collector/0.1.0"),
    ] {
        assert_eq!(headers.get(name).unwrap(), value);
    }
    assert!(headers.get("retry-attempt").is_none());
    assert_eq!(metric(&registry, SAMPLES, ""), 4000.0);
    assert_eq!(metric(&registry, "prometheus_remote_storage_samples_in_total", ""), 4000.0);
    assert_eq!(
        metric(&registry, "prometheus_remote_storage_highest_timestamp_in_seconds", ""),
        (crate::receiver::NOW / 1000) as f64
    );
    assert_eq!(delivery.shutdown(SECOND).await.lost, 0);
}

#[tokio::test(start_paused = true)]
async fn request_is_sent_at_deadline_or_when_full() {
    let receiver = MockReceiver::default();
    let target = Target::new(1, 1000);
    let started = Instant::now();
    let (delivery, _) = start(config(|_| {}), &receiver);
    delivery.consumer().consume(target.batch(0));
    assert_eq!(receiver.wait_for_requests(1).await[0].at - started, 5 * SECOND);
    let second_start = Instant::now();
    delivery.consumer().consume(target.batch(1));
    delivery.consumer().consume(target.batch(2));
    assert_eq!(receiver.wait_for_requests(2).await[1].at, second_start, "2,000 samples fill a request");
}

#[tokio::test(start_paused = true)]
async fn flush_sends_queued_data_immediately() {
    let receiver = MockReceiver::default();
    let target = Target::new(1, 10);
    let started = Instant::now();
    let (delivery, _) = start(config(|_| {}), &receiver);
    delivery.consumer().consume(target.batch(0));
    delivery.consumer().flush_all(());
    assert_eq!(receiver.wait_for_requests(1).await[0].at, started);
    assert!(delivery.shutdown(SECOND).await.lost == 0);
}

#[tokio::test(start_paused = true)]
async fn large_batch_is_split_across_requests() {
    let receiver = MockReceiver::default();
    let target = Target::new(1, 5000);
    let (delivery, _) = start(config(|_| {}), &receiver);
    for scrape in 0..3 {
        delivery.consumer().consume(target.batch(scrape));
    }
    assert_eq!(
        receiver.wait_for_samples(15_000).await,
        (0..3).flat_map(|scrape| target.samples(scrape)).collect::<Vec<_>>()
    );
    assert!(receiver.received().iter().all(|requests| decode(&requests.body).len() <= 2000));
    assert_eq!(receiver.max_in_flight(), 1);
}

#[tokio::test(start_paused = true)]
async fn failed_request_is_retried_unchanged_with_backoff() {
    let failures = [
        MockResponse::Status(503),
        MockResponse::ConnectionReset,
        MockResponse::Status(500),
        MockResponse::Status(429),
    ];
    let receiver = MockReceiver::with_script(failures);
    let target = Target::new(1, 2000);
    let (delivery, registry) = start(config(|_| {}), &receiver);
    delivery.consumer().consume(target.batch(0));
    assert_eq!(receiver.wait_for_samples(1999).await.len(), 2000);
    let requests = receiver.received();
    assert!(requests.iter().all(|request| request.body == requests[0].body));
    let attempts: Vec<Option<&str>> = requests
        .iter()
        .map(|request| request.headers.get("retry-attempt").map(|value| value.to_str().unwrap()))
        .collect();
    assert_eq!(attempts, [None, Some("1"), Some("2"), Some("3"), Some("4")]);
    for (pair, step) in requests.windows(2).zip([30, 60, 120, 240]) {
        let delay = (pair[1].at - pair[0].at).as_millis();
        assert!((step / 2..=step + 1).contains(&delay), "backoff was {delay} ms, expected at most {step} ms");
    }
    assert_eq!(metric(&registry, RETRIED, ""), 8000.0);
    assert_eq!(metric(&registry, SAMPLES, ""), 10_000.0);
    assert_eq!(metric(&registry, "prometheus_remote_storage_sent_batch_duration_seconds", ""), 5.0);
    assert!(delivery.status().retrying.is_none() && delivery.status().delivered_at.is_some());
}

#[tokio::test(start_paused = true)]
async fn backoff_is_capped_at_max_backoff() {
    let receiver = MockReceiver::default();
    receiver.set_default_response(MockResponse::Status(503));
    let (delivery, _) = start(config(|_| {}), &receiver);
    delivery.consumer().consume(Target::new(1, 2000).batch(0));
    let mut requests = receiver.wait_for_requests(25).await;
    requests.retain(|requests| decode(&requests.body).len() > 1); // without the probes
    assert!(requests.windows(2).all(|pair| pair[1].at - pair[0].at <= Duration::from_millis(5001)));
    assert!(requests[19].at - requests[18].at >= Duration::from_millis(2500));
    assert!(delivery.status().retrying.is_some_and(|failure| failure.message.starts_with("status 503")));
}

#[tokio::test(start_paused = true)]
async fn retry_after_is_honored() {
    for status in [429, 503] {
        let receiver = MockReceiver::with_script([MockResponse::RetryAfter(status, "7")]);
        let (delivery, _) = start(config(|_| {}), &receiver);
        delivery.consumer().consume(Target::new(1, 2000).batch(0));
        let requests = receiver.wait_for_requests(2).await;
        let delay = requests[1].at - requests[0].at;
        assert!((7 * SECOND..8 * SECOND).contains(&delay), "{delay:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn timed_out_request_is_retried() {
    let receiver = MockReceiver::with_script([MockResponse::NoResponse]);
    let (delivery, _) = start(config(|config| config.remote_timeout = 3 * SECOND), &receiver);
    delivery.consumer().consume(Target::new(1, 2000).batch(0));
    let requests = receiver.wait_for_requests(2).await;
    assert!((3 * SECOND..4 * SECOND).contains(&(requests[1].at - requests[0].at)));
    drop(delivery);
}

#[tokio::test(start_paused = true)]
async fn only_the_rejected_request_is_dropped() {
    let script = [
        MockResponse::Status(200),
        MockResponse::Text(400, "user=1: out of order sample"),
        MockResponse::Status(200),
    ];
    let receiver = MockReceiver::with_script(script);
    let target = Target::new(1, 2000);
    let (delivery, registry) = start(config(|_| {}), &receiver);
    for scrape in 0..3 {
        delivery.consumer().consume(target.batch(scrape));
    }
    let expected: Vec<_> = [0, 2].into_iter().flat_map(|scrape| target.samples(scrape)).collect();
    assert_eq!(receiver.wait_for_requests(3).await.len(), 3);
    // The first request has 1,536 samples, because it consists of whole chunks of 512. Compare with the
    // rejected request instead.
    let rejected = decode(&receiver.received()[1].body);
    let mut accepted = receiver.wait_for_samples(6000 - rejected.len()).await;
    accepted.extend(rejected.iter().cloned());
    accepted.sort_by(|a, b| (a.1, &a.0).cmp(&(b.1, &b.0)));
    let mut all: Vec<_> = expected.into_iter().chain(target.samples(1)).collect();
    all.sort_by(|a, b| (a.1, &a.0).cmp(&(b.1, &b.0)));
    assert_eq!(accepted, all, "all samples except the rejected ones were accepted exactly once");
    // The response gives no number, so the whole request counts, as in Prometheus.
    let unconfirmed = metric(&registry, "collector_remote_write_unconfirmed_samples_total", "");
    assert_eq!(
        (metric(&registry, FAILED, ""), unconfirmed),
        (rejected.len() as f64, rejected.len() as f64 - 1.0)
    );
    assert!(delivery.status().rejected.is_none(), "the receiver accepts requests again");
}

#[tokio::test(start_paused = true)]
async fn rejected_sample_does_not_drop_other_samples() {
    let receiver = MockReceiver::default();
    receiver.set_default_response(MockResponse::RejectSeries("metric_1234_total"));
    let target = Target::new(1, 2000);
    let (delivery, registry) = start(config(|_| {}), &receiver);
    delivery.consumer().consume(target.batch(0));
    delivery.flush();
    assert_eq!(receiver.wait_for_samples(1999).await.len(), 1999);
    delivery.flush();
    tokio::time::sleep(SECOND).await;
    assert_eq!(metric(&registry, FAILED, ""), 1.0);
    assert!(receiver.received().len() < 50, "{}", receiver.received().len());
}

#[tokio::test(start_paused = true)]
async fn status_429_drops_request_when_retry_is_disabled() {
    let receiver = MockReceiver::with_script([MockResponse::Status(429)]);
    let (delivery, registry) = start(config(|config| config.queue.retry_on_http_429 = false), &receiver);
    delivery.consumer().consume(Target::new(1, 100).batch(0));
    delivery.flush();
    tokio::time::sleep(SECOND).await;
    assert_eq!(receiver.received().len(), 1);
    assert_eq!(metric(&registry, FAILED, ""), 100.0);
}

#[tokio::test(start_paused = true)]
async fn series_order_is_kept_across_shards_and_failures() {
    let failures = (0..200).map(|i| match i % 7 {
        0 => MockResponse::Status(503),
        1 => MockResponse::Slow(Duration::from_millis(i * 3 % 400)),
        2 => MockResponse::ConnectionReset,
        _ => MockResponse::Status(200),
    });
    let receiver = MockReceiver::with_script(failures);
    let (delivery, _) = start(
        config(|config| (config.queue.min_shards, config.queue.max_samples_per_send) = (4, 50)),
        &receiver,
    );
    let targets: Vec<Target> = (0..10).map(|source| Target::new(source, 30)).collect();
    for scrape in 0..20 {
        for target in &targets {
            delivery.consumer().consume(target.batch(scrape));
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    delivery.flush();
    receiver.wait_for_samples(10 * 20 * 30).await;
    let by_series = receiver.by_series();
    assert_eq!(by_series.len(), 300);
    let expected: Vec<i64> = (0..20).map(|scrape| crate::receiver::NOW + scrape).collect();
    by_series.iter().for_each(|(series, timestamps)| assert_eq!(timestamps, &expected, "{series}"));
    assert!(receiver.max_in_flight() > 1);
}

#[tokio::test(start_paused = true)]
async fn slow_receiver_increases_shards_and_keeps_order() {
    let receiver = MockReceiver::default();
    receiver.set_default_response(MockResponse::Slow(Duration::from_millis(500)));
    let (delivery, registry) = start(config(|config| config.queue.max_samples_per_send = 100), &receiver);
    let targets: Vec<Target> = (0..30).map(|source| Target::new(source * 7919, 50)).collect();
    // The input is 1,500 samples per second, and a shard sends 200 per second.
    for scrape in 0..60 {
        for target in &targets {
            delivery.consumer().consume(target.batch(scrape));
        }
        tokio::time::sleep(SECOND).await;
    }
    assert!(metric(&registry, "prometheus_remote_storage_shards", "") >= 8.0, "{:?}", delivery.status());
    assert!(metric(&registry, "prometheus_remote_storage_shards_desired", "") >= 8.0);
    let drained = delivery.shutdown(300 * SECOND).await;
    assert_eq!(drained.lost, 0);
    let expected: Vec<i64> = (0..60).map(|scrape| crate::receiver::NOW + scrape).collect();
    let by_series = receiver.by_series();
    assert_eq!(by_series.len(), 1500);
    by_series.values().for_each(|timestamps| assert_eq!(timestamps, &expected));
}

#[tokio::test(start_paused = true)]
async fn full_queue_drops_counts_and_recovers() {
    let receiver = MockReceiver::default();
    receiver.set_default_response(MockResponse::Status(503));
    let small = config(|config| {
        (config.queue.capacity, config.queue.max_shards) = (100, 1);
        config.buffer.memory_bytes = 100_000;
    });
    let (delivery, registry) = start(small, &receiver);
    let target = Target::new(1, 1000);
    let consumer = delivery.consumer();
    // Each batch has 8 KB. Backpressure starts at 80% of the limit, and batches are dropped at the limit.
    (0..10).for_each(|scrape| consumer.consume(target.batch(scrape)));
    assert_eq!(consumer.capacity(()), Capacity::Full);
    (10..14).for_each(|scrape| consumer.consume(target.batch(scrape)));
    assert_eq!(metric(&registry, "collector_remote_write_refused_samples_total", ""), 2000.0);
    assert_eq!(metric(&registry, "prometheus_remote_storage_samples_pending", ""), 12_000.0);
    receiver.set_default_response(MockResponse::Status(200));
    assert_eq!(receiver.wait_for_samples(12_000).await.len(), 12_000);
    assert_eq!(consumer.capacity(()), Capacity::Available);
}

#[tokio::test(start_paused = true)]
async fn shutdown_flushes_queue_and_rejects_new_data() {
    let receiver = MockReceiver::default();
    let target = Target::new(1, 10);
    let started = Instant::now();
    let (delivery, registry) = start(config(|_| {}), &receiver);
    let consumer = delivery.consumer();
    consumer.consume(target.batch(0));
    assert_eq!(delivery.shutdown(60 * SECOND).await.lost, 0);
    assert_eq!(receiver.samples(), target.samples(0));
    assert!(started.elapsed() <= Duration::from_millis(5), "the batch must not wait for its deadline");
    assert_eq!(consumer.capacity(()), Capacity::Full);
    consumer.consume(target.batch(1));
    assert_eq!(receiver.samples(), target.samples(0), "no data is accepted after shutdown");
    assert!(
        registry
            .gather()
            .iter()
            .all(|family| family.get_metric().len() <= 1 && !family.name().ends_with("samples_total"))
    );
}

#[tokio::test(start_paused = true)]
async fn counters_continue_after_endpoint_restart() {
    let (receiver, registry) = (MockReceiver::default(), prometheus::Registry::new());
    let metrics = remote_write::Metrics::register(&registry).unwrap();
    let target = Target::new(1, 10);
    for (scrape, delay, before) in [(0, 0, 0.0), (1, 0, 10.0), (2, 1, 20.0), (3, 60, 0.0)] {
        tokio::time::sleep(SECOND * delay).await;
        let handle = tokio::runtime::Handle::current();
        let delivery = Delivery::start(config(|_| {}), receiver.clone(), &metrics, &handle).unwrap();
        assert_eq!(metric(&registry, SAMPLES, ""), before);
        delivery.consumer().consume(target.batch(scrape));
        assert_eq!(delivery.shutdown(60 * SECOND).await.lost, 0);
    }
}

#[tokio::test(start_paused = true)]
async fn shutdown_stops_at_deadline_and_reports_lost_samples() {
    let receiver = MockReceiver::default();
    let target = Target::new(1, 10);
    let started = Instant::now();
    receiver.set_default_response(MockResponse::Status(503));
    let (delivery, _) = start(config(|_| {}), &receiver);
    for scrape in 0..3 {
        delivery.consumer().consume(target.batch(scrape));
    }
    assert_eq!(delivery.shutdown(7 * SECOND).await.lost, 30);
    assert_eq!(Instant::now() - started, 7 * SECOND);
}

fn wall_clock() -> i64 {
    i64::try_from(wall_clock::now().duration_since(UNIX_EPOCH).unwrap().as_millis()).unwrap()
}

#[tokio::test(start_paused = true)]
async fn samples_over_age_limit_are_dropped() {
    let receiver = MockReceiver::default();
    let target = Target::new(1, 10);
    let now = wall_clock();
    let (delivery, registry) =
        start(config(|config| config.queue.sample_age_limit = 3600 * SECOND), &receiver);
    for age_seconds in [7200, 1800, 0] {
        let mut batch = target.batch(0);
        batch.timestamp = now - age_seconds * 1000;
        delivery.consumer().consume(batch);
    }
    delivery.flush();
    let accepted = receiver.wait_for_samples(20).await;
    assert!(accepted.iter().all(|(_, timestamp, _)| *timestamp >= now - 1_800_000));
    tokio::time::sleep(SECOND).await;
    assert_eq!(metric(&registry, DROPPED, "reason=too_old"), 10.0);
}

#[tokio::test(start_paused = true)]
async fn samples_that_expire_between_attempts_are_omitted() {
    let receiver = MockReceiver::with_script([MockResponse::UnavailableAfter(Duration::from_millis(60))]);
    let (delivery, registry) =
        start(config(|config| config.queue.sample_age_limit = Duration::from_millis(50)), &receiver);
    let target = Target::new(1, 10);
    let now = wall_clock();
    for ahead_seconds in [0, 3600] {
        let mut batch = target.batch(0);
        batch.timestamp = now + ahead_seconds * 1000;
        delivery.consumer().consume(batch);
    }
    delivery.flush();
    let accepted = receiver.wait_for_samples(10).await;
    assert!(accepted.iter().all(|(_, timestamp, _)| *timestamp > now));
    tokio::time::sleep(SECOND).await;
    assert_eq!(metric(&registry, DROPPED, "reason=too_old"), 10.0);
}

#[tokio::test(start_paused = true)]
async fn write_relabeling_and_external_labels_are_applied() {
    let receiver = MockReceiver::default();
    let (delivery, registry) = start(
        config(|config| {
            config.external_labels = [("cluster", "eu")].into_iter().collect();
            config.relabel = Some(Arc::new(|labels| labels.get("__name__") == Some("metric_3_total")));
        }),
        &receiver,
    );
    let target = Target::new(1, 10);
    for scrape in 0..3 {
        delivery.consumer().consume(target.batch(scrape));
        delivery.flush();
        receiver.wait_for_samples(scrape as usize + 1).await;
    }
    let series = "__name__=metric_3_total,cluster=eu,instance=t1,job=test".to_owned();
    assert_eq!(
        receiver.by_series(),
        [(series, vec![crate::receiver::NOW, crate::receiver::NOW + 1, crate::receiver::NOW + 2])].into()
    );
    tokio::task::yield_now().await;
    assert_eq!(metric(&registry, DROPPED, "reason=dropped_series"), 27.0);
}

#[tokio::test(start_paused = true)]
async fn fully_dropped_batch_completes_without_request() {
    let receiver = MockReceiver::default();
    let (delivery, _) = start(config(|config| config.relabel = Some(Arc::new(|_| false))), &receiver);
    delivery.consumer().consume(Target::new(1, 10).batch(0));
    assert_eq!(delivery.shutdown(SECOND).await.lost, 0);
    assert!(receiver.received().is_empty());
}

#[tokio::test(start_paused = true)]
async fn held_source_is_sent_after_release() {
    let receiver = MockReceiver::default();
    let held = Target::new(1, 5);
    let unheld = Target::new(2, 5);
    let (delivery, registry) = start(config(|_| {}), &receiver);
    delivery.consumer().for_each_queue((), |queue| queue.pause(1));
    delivery.consumer().consume(held.batch(0));
    delivery.consumer().consume(unheld.batch(0));
    assert_eq!(receiver.wait_for_samples(5).await, unheld.samples(0));
    assert_eq!(metric(&registry, "collector_remote_write_held_samples", ""), 5.0);
    delivery.consumer().for_each_queue((), |queue| queue.resume(1));
    delivery.flush();
    receiver.wait_for_samples(10).await;
}

#[tokio::test(start_paused = true)]
async fn metrics_omit_credentials_and_are_removed_with_endpoint() {
    let (delivery, registry) = start(config(|_| {}), &MockReceiver::default());
    assert_eq!(
        metric(&registry, "prometheus_remote_storage_shards_max", "url=http://receiver:9009/api/v1/push"),
        50.0
    );
    assert_eq!(metric(&registry, "prometheus_remote_storage_shard_capacity", "remote_name=test"), 10_000.0);
    assert_eq!(metric(&registry, "prometheus_remote_storage_max_samples_per_send", ""), 2000.0);
    drop(delivery);
    assert!(registry.gather().iter().all(|family| family.name() != "prometheus_remote_storage_shards_max"));
}

#[tokio::test(start_paused = true)]
async fn batch_with_mismatched_columns_is_dropped() {
    let receiver = MockReceiver::default();
    let target = Target::new(1, 10);
    let (delivery, _) = start(config(|_| {}), &receiver);
    let mut broken = target.batch(0);
    broken.values = vec![1.0; 3].into();
    delivery.consumer().consume(broken);
    delivery.consumer().consume(target.batch(1));
    delivery.shutdown(SECOND).await;
    assert_eq!(receiver.samples(), target.samples(1));
}

#[test]
fn invalid_configuration_is_rejected() {
    let error = config(|config| config.queue.min_shards = 0).validate().unwrap_err();
    assert_eq!(error.to_string(), "min_shards must be greater than zero");
}
