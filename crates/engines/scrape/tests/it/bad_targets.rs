//! Tests misbehaving targets with the real client over real sockets. Their scrapes fail with a message that
//! names the cause, or the invalid data is counted, and other targets are unaffected. `memory` tests the
//! memory limits.

use std::time::Duration;

use model::stale::NORMAL_NAN_BITS;
use prost::Message;
use proto::client::{Gauge, Metric, MetricFamily, MetricType};
use scrape::series::Rules;
use scrape::{Health, StopReason};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::support::{Harness, PROTOBUF, TEXT, fixed_target, target};

#[tokio::test]
async fn hanging_targets_do_not_block_others() {
    let hang = target(|mut stream| async move {
        stream.read_u8().await.ok()?;
        std::future::pending().await
    });
    let slow = |first: &'static str| {
        target(move |mut stream| async move {
            stream.read_u8().await.ok()?;
            stream.write_all(first.as_bytes()).await.ok()?;
            loop {
                stream.write_all(b"#").await.ok()?;
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        })
    };
    let head = slow("HTTP/1.1 200 OK\r\nX-Slow: ").await;
    let body = slow("HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\n\r\n").await;
    for address in [hang.await, head, body] {
        let harness = Harness::start(&address, Rules::default()).await;
        harness.wait_for_healthy_scrapes(5).await;
        assert_eq!(harness.statuses().0.health, Health::Unknown, "the first scrape must still be running");
        harness.engine.stop(StopReason::Continued).await;
    }
}

#[tokio::test]
async fn megabyte_labels_obey_length_limit() {
    let value = "x".repeat(1_000_000);
    let body = format!("m{{a=\"{value}\"}} 1\nm{{a=\"y\"}} 2\n");
    let address = fixed_target(TEXT, body).await;
    let harness = Harness::start(&address, Rules::default()).await;
    harness.wait_until("a successful scrape", |bad, _| bad.health == Health::Up).await;
    assert_eq!(harness.statuses().0.samples, 2);
    let harness = Harness::start(&address, Rules { label_value_length_limit: 100, ..Rules::default() }).await;
    let error = harness.wait_for_error().await;
    let text = "label_value_length_limit exceeded (metric: m, label name: a, value: \"xxxxx";
    assert!(error.starts_with(text) && error.len() < 300, "{error}");
    assert_eq!(harness.counter_value("prometheus_target_scrape_pool_exceeded_label_limits_total"), 1.0);
    harness.wait_for_healthy_scrapes(1).await;
}

#[tokio::test]
async fn duplicates_and_out_of_bounds_samples_are_counted() {
    let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_millis();
    let body = format!("a 1\na 2\nb 1 9223372036854775807\nc 3\nd 4 {now}\nd 5 {now}\ne 6 1\n");
    let harness = Harness::start(&fixed_target(TEXT, body).await, Rules::default()).await;
    harness.wait_until("a successful scrape", |bad, _| bad.health == Health::Up).await;
    let batch = harness.sink.0.lock()[0].clone();
    let accepted: Vec<_> =
        batch.iter().map(|(series, _, value)| (series.metric_name().to_owned(), value)).collect();
    assert_eq!(accepted, [("a".to_owned(), 1.0), ("c".to_owned(), 3.0), ("d".to_owned(), 4.0)]);
    assert_eq!(harness.counter_value("prometheus_target_scrapes_sample_duplicate_timestamp_total"), 2.0);
    assert_eq!(harness.counter_value("prometheus_target_scrapes_sample_out_of_bounds_total"), 2.0);
    let harness =
        Harness::start(&fixed_target(TEXT, "a 1 9223372036854775808\n").await, Rules::default()).await;
    assert!(harness.wait_for_error().await.contains("line 1: timestamp out of range"));
}

#[tokio::test]
async fn exposed_nans_are_never_stale_markers() {
    let gauge = |name: &str, bits: u64| MetricFamily {
        name: name.to_owned(),
        r#type: MetricType::Gauge as i32,
        metric: vec![Metric { gauge: Some(Gauge { value: f64::from_bits(bits) }), ..Metric::default() }],
        ..MetricFamily::default()
    };
    // The staleness marker and other NaNs.
    let nan_patterns =
        [0x7ff0_0000_0000_0002, 0x7ff8_dead_dead_dead, 0xffff_ffff_ffff_ffff, 0x7ff8_0000_0000_0000];
    let body: Vec<u8> = nan_patterns
        .iter()
        .enumerate()
        .flat_map(|(n, bits)| gauge(&format!("g{n}"), *bits).encode_length_delimited_to_vec())
        .collect();
    let harness = Harness::start(&fixed_target(PROTOBUF, body).await, Rules::default()).await;
    harness.wait_until("a successful scrape", |bad, _| bad.health == Health::Up).await;
    let batch = harness.sink.0.lock()[0].clone();
    assert_eq!(batch.values.iter().map(|value| value.to_bits()).collect::<Vec<_>>(), [NORMAL_NAN_BITS; 4]);
}
