//! Tests the handling of each kind of response. Samples leave the queue only if the receiver accepted or
//! rejected them.

use std::sync::Arc;
use std::time::Duration;

use crate::receiver::{MockReceiver, MockResponse, NOW, Target, config, metric, start};
use model::{Batch, Layout, LayoutBuilder};
use remote_write::{DiskConfig, DrainResult};
use tokio::time::{Instant, sleep};

const SECOND: Duration = Duration::from_secs(1);
const FAILED: &str = "prometheus_remote_storage_samples_failed_total";

#[tokio::test(start_paused = true)]
async fn non_final_responses_keep_samples_until_accepted() {
    let page = "<html>Please sign in</html>";
    let text = |status| MockResponse::Text(status, "no");
    let responses = [301, 307, 401, 403, 404, 405, 407, 408, 415, 425, 451, 511].map(text);
    for response in
        responses.into_iter().chain([MockResponse::Text(200, page), MockResponse::Text(400, page)])
    {
        let receiver = MockReceiver::default();
        let target = Target::new(1, 100);
        let directory = tempfile::tempdir().unwrap();
        receiver.set_default_response(response.clone());
        let disk = DiskConfig {
            directory: directory.path().join("endpoint"),
            max_bytes: None,
            fsync: remote_write::SyncPolicy::Never,
        };
        let (delivery, registry) = start(config(|config| config.buffer.disk = Some(disk)), &receiver);
        for scrape in 0..10 {
            delivery.consumer().consume(target.batch(scrape));
            sleep(SECOND).await;
        }
        let MockResponse::Text(status, _) = response else { continue };
        let message = delivery.status().retrying.unwrap().message;
        assert!(message.starts_with(&format!("status {status}: ")), "{message}");
        assert_eq!(metric(&registry, FAILED, ""), 0.0, "{status}");
        let before = receiver.samples().len(); // ignore samples sent to the web page
        receiver.set_default_response(MockResponse::Status(200));
        // Wait for the retry, because shutdown does not wait for a receiver that is known to be down.
        sleep(60 * SECOND).await;
        assert_eq!(delivery.shutdown(60 * SECOND).await, DrainResult::default());
        let mut received = receiver.samples().split_off(before);
        received.sort_by_key(|sample| sample.1);
        assert_eq!(
            received,
            (0..10).flat_map(|scrape| target.samples(scrape)).collect::<Vec<_>>(),
            "{status}"
        );
    }
}

/// Builds series with incompressible labels of the given sizes.
fn layout(bytes: &[usize]) -> Arc<Layout> {
    let mut builder = LayoutBuilder::default();
    for (i, bytes) in bytes.iter().enumerate() {
        let mut state = i as u64 + 1;
        let noise = (0..*bytes).map(|_| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            char::from(b'!' + (state >> 33) as u8 % 90)
        });
        let name = format!("m{i}");
        let noise = noise.collect::<String>();
        builder.push([("__name__", name.as_str()), ("noise", noise.as_str())].into_iter()).unwrap();
    }
    Arc::new(builder.finish())
}

#[tokio::test(start_paused = true)]
async fn too_large_request_is_split_and_later_requests_are_smaller() {
    for limit in [1_000_000, 30_000] {
        let receiver = MockReceiver::default();
        receiver.set_default_response(MockResponse::SizeLimit(limit));
        let (delivery, registry) = start(config(|_| {}), &receiver);
        let layout = layout(&[900; 1900]);
        for scrape in 0..5 {
            delivery.consumer().consume(Batch::new(1, layout.clone(), NOW + scrape, vec![1.5; 1900]));
            delivery.flush();
            receiver.wait_for_samples(1900 * (scrape as usize + 1)).await;
        }
        let rejected = receiver.received().iter().take_while(|request| request.status == 413).count();
        assert!(
            (1..=8).contains(&rejected),
            "{rejected} requests were rejected before one fit into {limit} bytes"
        );
        assert_eq!(
            receiver.received().iter().filter(|request| request.status == 413).count(),
            rejected,
            "the size is remembered"
        );
        assert!(
            receiver
                .by_series()
                .values()
                .all(|timestamps| *timestamps == (0..5).map(|scrape| NOW + scrape).collect::<Vec<_>>())
        );
        assert_eq!(metric(&registry, FAILED, ""), 0.0);
        sleep(SECOND).await;
        assert!(delivery.status().rejected.is_none() && delivery.status().retrying.is_none());
    }
}

#[tokio::test(start_paused = true)]
async fn only_the_oversized_series_is_dropped() {
    let receiver = MockReceiver::default();
    receiver.set_default_response(MockResponse::SizeLimit(50_000));
    let (delivery, registry) = start(config(|_| {}), &receiver);
    let layout = layout(&[100, 100, 60_000, 100, 100]);
    for scrape in 0..3 {
        delivery.consumer().consume(Batch::new(1, layout.clone(), NOW + scrape, vec![1.5; 5]));
        delivery.flush();
        receiver.wait_for_samples(4 * (scrape as usize + 1)).await;
    }
    assert_eq!(receiver.by_series().len(), 4);
    assert_eq!(metric(&registry, FAILED, ""), 3.0);
}

#[tokio::test(start_paused = true)]
async fn small_request_is_retried_after_413() {
    let receiver = MockReceiver::with_script([
        MockResponse::Status(413),
        MockResponse::Status(413),
        MockResponse::Status(413),
    ]);
    let target = Target::new(1, 1);
    let (delivery, registry) = start(config(|_| {}), &receiver);
    delivery.consumer().consume(target.batch(0));
    assert_eq!(receiver.wait_for_samples(1).await, target.samples(0));
    assert_eq!(metric(&registry, FAILED, ""), 0.0);
    drop(delivery);
}

#[tokio::test(start_paused = true)]
async fn rejection_stays_in_status_until_next_success() {
    let receiver = MockReceiver::default();
    let target = Target::new(1, 10);
    receiver.set_default_response(MockResponse::Text(400, "user=1: out of order sample"));
    let (delivery, _) = start(config(|_| {}), &receiver);
    let send = async |scrape| {
        delivery.consumer().consume(target.batch(scrape));
        delivery.flush();
        sleep(SECOND).await;
    };
    send(0).await;
    assert_eq!(&*delivery.status().rejected.unwrap().message, "status 400: user=1: out of order sample");
    receiver.set_default_response(MockResponse::Status(200));
    send(1).await;
    assert!(delivery.status().rejected.is_none());
}

#[tokio::test(start_paused = true)]
async fn shutdown_is_immediate_when_receiver_is_down() {
    let receiver = MockReceiver::default();
    let target = Target::new(1, 10);
    let directory = tempfile::tempdir().unwrap();
    receiver.set_default_response(MockResponse::Status(503));
    let disk = DiskConfig {
        directory: directory.path().join("endpoint"),
        max_bytes: None,
        fsync: remote_write::SyncPolicy::Never,
    };
    let (delivery, _) = start(config(|config| config.buffer.disk = Some(disk)), &receiver);
    delivery.consumer().consume(target.batch(0));
    delivery.flush();
    sleep(5 * SECOND).await;
    let started = Instant::now();
    assert_eq!(delivery.shutdown(60 * SECOND).await, DrainResult { lost: 0, on_disk: 10 });
    assert!(started.elapsed() < SECOND, "{:?}", started.elapsed());
}

#[tokio::test(start_paused = true)]
async fn samples_are_kept_while_a_gateway_responds_to_everything_with_an_empty_400() {
    let receiver = MockReceiver::default();
    receiver.set_default_response(MockResponse::Text(400, ""));
    let target = Target::new(1, 100);
    let (delivery, registry) = start(config(|_| {}), &receiver);

    delivery.consumer().consume(target.batch(0));
    sleep(60 * SECOND).await;
    assert!(delivery.status().is_failing());

    receiver.set_default_response(MockResponse::Status(200));
    assert_eq!(receiver.wait_for_samples(100).await, target.samples(0));
    assert_eq!(metric(&registry, FAILED, ""), 0.0);
}
