//! Tests remote write 2.0 and zstd, and the fallback when the receiver does not support them.

use std::time::Duration;

use crate::receiver::{MockReceiver, MockResponse, NOW, ReceivedRequest, Target, config, metric, start};
use model::{Details, Exemplar};
use prometheus::Registry;
use remote_write::{Compression, Config, Content, Delivery, Encoding, Message};
use tokio::time::sleep;

const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_secs(3600);
const FALLBACKS: &str = "collector_remote_write_fallbacks_total";
const VERSION: &str = "collector_remote_write_message_version";

fn with_encoding(message: Message, compression: Compression) -> impl FnOnce(&mut Config) {
    move |config| config.encoding = Encoding { message, compression }
}

fn v2() -> Config {
    config(with_encoding(Message::V2, Compression::Snappy))
}

/// Returns the encoding of each request.
fn encodings(requests: &[ReceivedRequest]) -> Vec<&'static str> {
    let encoding = |request: &ReceivedRequest| match (request.is_v2(), request.header("content-encoding")) {
        (true, "snappy") => "2.0",
        (true, "zstd") => "2.0 zstd",
        (false, "snappy") => "1.0",
        _ => "1.0 zstd",
    };
    requests.iter().map(encoding).collect()
}

/// Sends scrapes, one after the other.
async fn send(delivery: &Delivery, receiver: &MockReceiver, target: &Target, scrapes: std::ops::Range<i64>) {
    for scrape in scrapes {
        let before = receiver.samples().len();
        delivery.consumer().consume(target.batch(scrape));
        delivery.flush();
        receiver.wait_for_samples(before + target.layout.len()).await;
        sleep(SECOND).await;
    }
}

fn metrics_by_kind(registry: &Registry, suffix: &str) -> [f64; 3] {
    ["samples", "histograms", "exemplars"]
        .map(|kind| metric(registry, &format!("prometheus_remote_storage_{kind}_{suffix}"), ""))
}

#[tokio::test(start_paused = true)]
async fn v2_receiver_gets_v2_with_its_headers() {
    let receiver = MockReceiver::default();
    let target = Target::new(1, 100);
    receiver.set_default_response(MockResponse::AllWritten);
    let (delivery, registry) = start(v2(), &receiver);
    send(&delivery, &receiver, &target, 0..4).await;
    assert_eq!(receiver.samples(), (0..4).flat_map(|scrape| target.samples(scrape)).collect::<Vec<_>>());
    for request in receiver.received() {
        assert_eq!(
            request.header("content-type"),
            "application/x-protobuf;proto=io.prometheus.write.v2.Request"
        );
        assert_eq!(
            (request.header("content-encoding"), request.header("x-prometheus-remote-write-version")),
            ("snappy", "2.0.0")
        );
        assert_eq!(request.header("user-agent"), "collector/0.1.0");
    }
    assert_eq!((metric(&registry, FALLBACKS, ""), metric(&registry, VERSION, "")), (0.0, 2.0));
    assert_eq!(metrics_by_kind(&registry, "failed_total"), [0.0; 3]);
}

#[tokio::test(start_paused = true)]
async fn status_415_falls_back_to_v1_without_loss() {
    let receiver = MockReceiver::default();
    let target = Target::new(1, 100);
    receiver.set_default_response(MockResponse::OnlyV1);
    let (delivery, registry) = start(v2(), &receiver);
    send(&delivery, &receiver, &target, 0..20).await;
    assert_eq!(receiver.samples(), (0..20).flat_map(|scrape| target.samples(scrape)).collect::<Vec<_>>());
    let requests = receiver.received();
    assert_eq!(encodings(&requests)[..3], ["2.0", "1.0", "1.0"]);
    assert!(encodings(&requests)[1..].iter().all(|encoding| *encoding == "1.0"), "the fallback persists");
    assert_eq!(requests[1].header("x-prometheus-remote-write-version"), "0.1.0");
    assert_eq!(requests[0].at, requests[1].at, "the fallback is immediate");
    assert_eq!(requests[1].header("retry-attempt"), "", "the fallback is a new request");
    assert_eq!((metric(&registry, FALLBACKS, ""), metric(&registry, VERSION, "")), (1.0, 1.0));
    assert_eq!(metrics_by_kind(&registry, "retried_total")[0], 100.0);
    assert_eq!(metrics_by_kind(&registry, "failed_total"), [0.0; 3]);
}

#[tokio::test(start_paused = true)]
async fn status_400_for_v2_falls_back_to_v1() {
    let receiver = MockReceiver::default();
    let target = Target::new(1, 100);
    receiver.set_default_response(MockResponse::RejectV2AsMalformed);
    let (delivery, registry) = start(v2(), &receiver);
    send(&delivery, &receiver, &target, 0..3).await;
    assert_eq!(encodings(&receiver.received()), ["2.0", "1.0", "1.0", "1.0"]);
    assert_eq!(metrics_by_kind(&registry, "failed_total"), [0.0; 3]);
}

#[tokio::test(start_paused = true)]
async fn written_headers_are_ignored_with_v1() {
    let receiver = MockReceiver::default();
    let target = Target::new(1, 100);
    receiver.set_default_response(MockResponse::Written(200, [0, 0, 0]));
    let (delivery, registry) = start(config(|_| {}), &receiver);
    send(&delivery, &receiver, &target, 0..3).await;
    assert_eq!(metrics_by_kind(&registry, "failed_total"), [0.0; 3]);
    assert!(delivery.status().rejected.is_none());
}

#[tokio::test(start_paused = true)]
async fn success_without_written_headers_falls_back_to_v1() {
    let receiver = MockReceiver::default();
    let target = Target::new(1, 100);
    receiver.set_default_response(MockResponse::Status(204)); // as if 2.0 were decoded as empty 1.0
    let (delivery, _) = start(v2(), &receiver);
    delivery.consumer().consume(target.batch(0));
    delivery.flush();
    sleep(SECOND).await;
    assert_eq!(encodings(&receiver.received()), ["2.0", "1.0"]);
    assert_eq!(receiver.received()[1].tally().samples, 100);
}

#[tokio::test(start_paused = true)]
async fn upgraded_receiver_gets_v2_after_an_hour() {
    let receiver = MockReceiver::default();
    let target = Target::new(1, 100);
    receiver.set_default_response(MockResponse::OnlyV1);
    let (delivery, registry) = start(v2(), &receiver);
    send(&delivery, &receiver, &target, 0..2).await;
    sleep(HOUR).await;
    send(&delivery, &receiver, &target, 2..4).await;
    assert_eq!(
        encodings(&receiver.received()),
        ["2.0", "1.0", "1.0", "2.0", "1.0", "1.0"],
        "the receiver is not upgraded yet"
    );
    receiver.set_default_response(MockResponse::AllWritten);
    send(&delivery, &receiver, &target, 4..6).await;
    sleep(HOUR).await;
    send(&delivery, &receiver, &target, 6..10).await;
    assert_eq!(encodings(&receiver.received())[6..], ["1.0", "1.0", "2.0", "2.0", "2.0", "2.0"]);
    assert_eq!(receiver.samples(), (0..10).flat_map(|scrape| target.samples(scrape)).collect::<Vec<_>>());
    sleep(20 * SECOND).await;
    assert_eq!((metric(&registry, FALLBACKS, ""), metric(&registry, VERSION, "")), (2.0, 2.0));
}

#[tokio::test(start_paused = true)]
async fn unwritten_samples_are_counted_as_failed_and_not_retried() {
    let content = Content { exemplars: true, native_histograms: true };
    for (status, written, lost) in [
        (400, [7, 0, 1], [3.0, 0.0, 1.0]),
        (200, [9, 0, 0], [1.0, 0.0, 2.0]),
        (400, [0, 0, 0], [10.0, 0.0, 2.0]),
    ] {
        let receiver = MockReceiver::with_script([MockResponse::Written(status, written)]);
        let target = Target::new(1, 10);
        let (delivery, registry) = start(Config { content, ..v2() }, &receiver);
        let exemplar = |value| Exemplar { labels: model::Labels::empty(), value, timestamp: Some(NOW) };
        let details =
            Details { exemplars: Box::new([(0, exemplar(1.0)), (4, exemplar(2.0))]), ..Details::default() };
        delivery.consumer().consume(target.batch(0).with_details(details));
        delivery.flush();
        sleep(SECOND).await;
        assert_eq!(receiver.received().len(), 1, "{status}");
        assert_eq!(metrics_by_kind(&registry, "failed_total"), lost, "{status}");
        assert_eq!(metrics_by_kind(&registry, "pending"), [0.0; 3]);
        let message = delivery.status().rejected.unwrap().message;
        assert!(
            message.contains(&format!("status {status}")) && message.contains("out of order"),
            "{message}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn v2_request_is_retried_unchanged() {
    let receiver = MockReceiver::with_script([
        MockResponse::Status(503),
        MockResponse::ConnectionReset,
        MockResponse::Status(429),
    ]);
    let target = Target::new(1, 100);
    receiver.set_default_response(MockResponse::AllWritten);
    let (delivery, _) = start(v2(), &receiver);
    send(&delivery, &receiver, &target, 0..1).await;
    let requests = receiver.received();
    assert_eq!(encodings(&requests), ["2.0"; 4]);
    assert!(requests.iter().all(|attempt| attempt.body == requests[0].body));
    assert_eq!(
        requests.iter().map(|attempt| attempt.header("retry-attempt")).collect::<Vec<_>>(),
        ["", "1", "2", "3"]
    );
}

#[tokio::test(start_paused = true)]
async fn zstd_is_smaller_and_uses_victoriametrics_header() {
    let target = Target::new(1, 500);
    let mut bytes = Vec::new();
    for compression in [Compression::Snappy, Compression::Zstd] {
        let receiver = MockReceiver::default();
        let (delivery, _) = start(config(with_encoding(Message::V1, compression)), &receiver);
        send(&delivery, &receiver, &target, 0..3).await;
        assert_eq!(receiver.samples(), (0..3).flat_map(|scrape| target.samples(scrape)).collect::<Vec<_>>());
        bytes.push(receiver.received().iter().map(|request| request.body.len()).sum::<usize>());
        if compression == Compression::Zstd {
            let request = receiver.received().remove(0);
            assert_eq!(request.header("content-encoding"), "zstd");
            assert_eq!(request.header("x-victoriametrics-remote-write-version"), "1");
            assert_eq!(request.header("x-prometheus-remote-write-version"), "");
        }
    }
    assert!(3 * bytes[1] < 2 * bytes[0], "{bytes:?}");
}

#[tokio::test(start_paused = true)]
async fn receiver_without_zstd_gets_snappy() {
    for rejection in [MockResponse::Status(415), MockResponse::Status(400)] {
        let receiver = MockReceiver::with_script([rejection]);
        let target = Target::new(1, 100);
        let (delivery, registry) = start(config(with_encoding(Message::V1, Compression::Zstd)), &receiver);
        send(&delivery, &receiver, &target, 0..3).await;
        assert_eq!(encodings(&receiver.received()), ["1.0 zstd", "1.0", "1.0", "1.0"]);
        assert_eq!(metric(&registry, FALLBACKS, ""), 1.0);
        assert_eq!(metrics_by_kind(&registry, "failed_total")[0], 0.0);
    }
}

#[tokio::test(start_paused = true)]
async fn status_400_is_a_rejection_once_zstd_is_confirmed() {
    let receiver = MockReceiver::with_script([
        MockResponse::Status(200),
        MockResponse::Status(400),
        MockResponse::Status(200),
    ]);
    let target = Target::new(1, 100);
    let (delivery, registry) = start(config(with_encoding(Message::V1, Compression::Zstd)), &receiver);
    for scrape in 0..3 {
        delivery.consumer().consume(target.batch(scrape));
        delivery.flush();
        sleep(SECOND).await;
    }

    // The third request is empty.
    assert_eq!(encodings(&receiver.received()), ["1.0 zstd", "1.0 zstd", "1.0", "1.0 zstd"]);
    let unconfirmed = metric(&registry, "collector_remote_write_unconfirmed_samples_total", "");
    assert_eq!((metrics_by_kind(&registry, "failed_total")[0], unconfirmed), (100.0, 99.0));
}

#[tokio::test(start_paused = true)]
async fn single_400_does_not_trigger_fallback_from_v2() {
    for text in ["<html>Bad Request</html>", "bad request", ""] {
        let receiver = MockReceiver::with_script([MockResponse::AllWritten, MockResponse::Text(400, text)]);
        receiver.set_default_response(MockResponse::AllWritten);
        let (delivery, registry) = start(v2(), &receiver);
        send(&delivery, &receiver, &Target::new(1, 100), 0..3).await;
        assert_eq!(encodings(&receiver.received()), ["2.0"; 4], "{text}");
        assert_eq!(metrics_by_kind(&registry, "failed_total"), [0.0; 3]);
    }
}

#[tokio::test(start_paused = true)]
async fn downgraded_receiver_gets_v1() {
    let receiver = MockReceiver::with_script([MockResponse::AllWritten]);
    receiver.set_default_response(MockResponse::RejectV2AsMalformed);
    let (delivery, _) = start(v2(), &receiver);
    send(&delivery, &receiver, &Target::new(1, 100), 0..3).await;
    assert_eq!(encodings(&receiver.received()).last(), Some(&"1.0"));
}

#[tokio::test(start_paused = true)]
async fn v2_zstd_falls_back_only_in_the_unsupported_part() {
    let v2_zstd = || config(with_encoding(Message::V2, Compression::Zstd));
    for (response, expected) in [
        (MockResponse::AllWritten, &["2.0 zstd", "2.0 zstd"][..]),
        (MockResponse::OnlySnappy, &["2.0 zstd", "2.0", "2.0"]),
        (MockResponse::Status(200), &["2.0 zstd", "1.0 zstd", "1.0 zstd"]), // 2.0 decodes as empty
        (MockResponse::OnlyV1, &["2.0 zstd", "2.0", "1.0 zstd", "1.0 zstd"]),
    ] {
        let receiver = MockReceiver::default();
        let target = Target::new(1, 100);
        receiver.set_default_response(response.clone());
        let (delivery, _) = start(v2_zstd(), &receiver);
        for scrape in 0..2 {
            delivery.consumer().consume(target.batch(scrape));
            delivery.flush();
            sleep(SECOND).await;
        }
        assert_eq!(encodings(&receiver.received()), expected, "{response:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn series_order_is_kept_when_many_shards_fall_back() {
    let receiver = MockReceiver::default();
    receiver.set_default_response(MockResponse::OnlyV1);
    let use_many_shards = |config: &mut Config| {
        (config.queue.min_shards, config.queue.max_samples_per_send) = (8, 50);
        config.encoding.message = Message::V2;
    };
    let (delivery, registry) = start(config(use_many_shards), &receiver);
    let targets: Vec<Target> = (0..20).map(|source| Target::new(source * 7919, 30)).collect();
    for scrape in 0..20 {
        for target in &targets {
            delivery.consumer().consume(target.batch(scrape));
        }
        sleep(SECOND).await;
    }
    delivery.flush();
    receiver.wait_for_samples(20 * 20 * 30).await;
    let expected: Vec<i64> = (0..20).map(|scrape| NOW + scrape).collect();
    let by_series = receiver.by_series();
    assert_eq!(by_series.len(), 600);
    by_series.values().for_each(|timestamps| assert_eq!(timestamps, &expected));
    assert!(metric(&registry, FALLBACKS, "") >= 1.0);
}
