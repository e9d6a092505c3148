//! Tests metadata requests in remote write 1.0.

use std::sync::Arc;
use std::time::Duration;

use crate::receiver::{MockReceiver, MockResponse, NOW, config, metric, start};
use model::{Batch, Layout, LayoutBuilder, Metadata, MetricType};
use prometheus::Registry;
use remote_write::{Compression, Config, Message, MetadataConfig};
use tokio::time::{Instant, sleep};

const MINUTE: Duration = Duration::from_secs(60);

fn with_metadata(change: impl FnOnce(&mut Config)) -> Config {
    config(|config| {
        config.metadata = Some(MetadataConfig::default());
        change(config);
    })
}

/// A target with one series in each of `count` families.
fn layout(count: usize) -> Arc<Layout> {
    let mut builder = LayoutBuilder::default();
    for i in 0..count {
        let (name, help) = (format!("family_{i:04}"), format!("What {i} is."));
        let metadata = Metadata {
            family: name.as_str().into(),
            kind: MetricType::Histogram,
            help: help.into(),
            unit: "seconds".into(),
        };
        builder
            .push_with_metadata([("__name__", name.as_str())].into_iter(), Some(&metadata.shared()))
            .unwrap();
    }
    Arc::new(builder.finish())
}

fn batch(layout: &Arc<Layout>, scrape: i64) -> Batch {
    Batch::new(1, layout.clone(), NOW + scrape, vec![1.0; layout.len()])
}

/// Returns the arrival time and the families of each metadata request.
fn metadata(receiver: &MockReceiver) -> Vec<(Instant, Vec<String>)> {
    let request = receiver.received();
    let all = request
        .iter()
        .filter(|request| !request.is_v2())
        .map(|request| (request.at, request.message().metadata));
    all.filter(|(_, metadata)| !metadata.is_empty())
        .map(|(at, metadata)| {
            (at, metadata.into_iter().map(|metadata| metadata.metric_family_name).collect())
        })
        .collect()
}

fn metadata_counters(registry: &Registry) -> [f64; 3] {
    ["total", "retried_total", "failed_total"]
        .map(|suffix| metric(registry, &format!("prometheus_remote_storage_metadata_{suffix}"), ""))
}

#[tokio::test(start_paused = true)]
async fn metadata_is_sent_every_minute_while_series_exist() {
    let receiver = MockReceiver::default();
    let started = Instant::now();
    let (delivery, registry) = start(with_metadata(|_| {}), &receiver);
    let layout = layout(3);
    for scrape in 0..16 {
        delivery.consumer().consume(batch(&layout, scrape));
        sleep(MINUTE / 4).await;
    }
    sleep(Duration::from_secs(1)).await;
    let sent = metadata(&receiver);
    assert_eq!(sent.iter().map(|(at, _)| (*at - started).as_secs()).collect::<Vec<_>>(), [60, 120, 180, 240]);
    assert!(sent.iter().all(|(_, families)| families == &["family_0000", "family_0001", "family_0002"]));
    let first_metadata =
        receiver.received().into_iter().flat_map(|request| request.message().metadata).next().unwrap();
    assert_eq!(
        (first_metadata.r#type, first_metadata.help.as_str(), first_metadata.unit.as_str()),
        (3, "What 0 is.", "seconds")
    );
    assert_eq!(metadata_counters(&registry), [12.0, 0.0, 0.0]);
    assert!(metric(&registry, "prometheus_remote_storage_metadata_bytes_total", "") > 100.0);
    drop(layout);
    sleep(2 * MINUTE).await;
    assert_eq!(metadata(&receiver).len(), 4, "the series no longer exist");
}

#[tokio::test(start_paused = true)]
async fn many_families_are_split_into_sequential_requests() {
    let receiver = MockReceiver::default();
    let (delivery, _) =
        start(with_metadata(|config| config.metadata.as_mut().unwrap().max_per_send = 400), &receiver);
    let layout = layout(1000);
    delivery.consumer().consume(batch(&layout, 0));
    sleep(MINUTE + MINUTE / 2).await;
    assert_eq!(
        metadata(&receiver).iter().map(|(_, families)| families.len()).collect::<Vec<_>>(),
        [400, 400, 200]
    );
}

#[tokio::test(start_paused = true)]
async fn metadata_is_retried_until_accepted_or_rejected() {
    let receiver = MockReceiver::default();
    let (delivery, registry) = start(with_metadata(|_| {}), &receiver);
    let layout = layout(2);
    delivery.consumer().consume(batch(&layout, 0));
    delivery.flush();
    receiver.wait_for_requests(1).await;
    receiver.extend_script([
        MockResponse::Status(503),
        MockResponse::RetryAfter(429, "7"),
        MockResponse::Text(400, "no"),
        MockResponse::Status(200),
    ]);
    sleep(3 * MINUTE).await;
    let requests = &receiver.received()[1..];
    assert!(requests[..3].iter().all(|attempt| attempt.body == requests[0].body));
    assert_eq!(
        requests[..3].iter().map(|attempt| attempt.header("retry-attempt")).collect::<Vec<_>>(),
        ["", "1", "2"]
    );
    assert!(requests[2].at - requests[1].at >= Duration::from_secs(7));
    assert_eq!(
        metadata_counters(&registry),
        [2.0, 4.0, 2.0],
        "rejected at first, then accepted a minute later"
    );
    assert_eq!(metric(&registry, "prometheus_remote_storage_samples_retried_total", ""), 0.0);
}

#[tokio::test(start_paused = true)]
async fn v2_sends_no_metadata_requests_until_fallback_to_v1() {
    let receiver = MockReceiver::default();
    receiver.set_default_response(MockResponse::AllWritten);
    let v2 = || with_metadata(|config| config.encoding.message = Message::V2);
    let (delivery, _) = start(v2(), &receiver);
    let layout = layout(2);
    delivery.consumer().consume(batch(&layout, 0));
    sleep(2 * MINUTE).await;
    assert!(metadata(&receiver).is_empty() && receiver.received().len() == 1);
    let v1_receiver = MockReceiver::default();
    v1_receiver.set_default_response(MockResponse::OnlyV1);
    let (delivery, _) = start(v2(), &v1_receiver);
    delivery.consumer().consume(batch(&layout, 0));
    sleep(MINUTE + MINUTE / 2).await;
    assert_eq!(metadata(&v1_receiver).len(), 1);
}

#[tokio::test(start_paused = true)]
async fn metadata_uses_the_same_compression_as_samples() {
    let receiver = MockReceiver::default();
    let (delivery, _) =
        start(with_metadata(|config| config.encoding.compression = Compression::Zstd), &receiver);
    let layout = layout(2);
    delivery.consumer().consume(batch(&layout, 0));
    sleep(MINUTE + MINUTE / 2).await;
    assert_eq!(receiver.received().last().unwrap().header("content-encoding"), "zstd");
    assert_eq!(metadata(&receiver).len(), 1);
}

#[tokio::test(start_paused = true)]
async fn metadata_requests_shrink_to_the_size_limit_of_the_receiver() {
    let receiver = MockReceiver::default();
    let (delivery, registry) = start(with_metadata(|_| {}), &receiver);
    let layout = layout(200);
    delivery.consumer().consume(batch(&layout, 0));
    receiver.wait_for_samples(200).await;

    receiver.set_default_response(MockResponse::SizeLimit(500));
    sleep(MINUTE + MINUTE / 2).await;

    let (accepted, too_large): (Vec<_>, Vec<_>) =
        receiver.received().into_iter().partition(|request| request.status == 200);
    let families = accepted.iter().flat_map(|request| request.message().metadata);
    let names = Vec::from_iter(families.map(|metadata| metadata.metric_family_name));

    assert!(!too_large.is_empty());
    assert_eq!(names, Vec::from_iter((0..200).map(|i| format!("family_{i:04}"))));
    assert_eq!(metadata_counters(&registry), [200.0, 0.0, 0.0]);
}
