//! Tests remote write 2.0 and zstd, and the fallback when the receiver does not support them.

use std::time::Duration;

use crate::receiver::{Answer, Got, NOW, Receiver, Target, config, metric, start};
use model::{Details, Exemplar};
use prometheus::Registry;
use remote_write::{Compression, Config, Content, Delivery, Encoding, Message};
use tokio::time::sleep;

const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_secs(3600);
const FALLBACKS: &str = "collector_remote_write_fallbacks_total";
const VERSION: &str = "collector_remote_write_message_version";

fn speaking(message: Message, compression: Compression) -> impl FnOnce(&mut Config) {
    move |config| config.dialect = Encoding { message, compression }
}

fn v2() -> Config {
    config(speaking(Message::V2, Compression::Snappy))
}

/// Returns the encoding of each request.
fn dialects(got: &[Got]) -> Vec<&'static str> {
    let dialect = |got: &Got| match (got.is_v2(), got.header("content-encoding")) {
        (true, "snappy") => "2.0",
        (true, "zstd") => "2.0 zstd",
        (false, "snappy") => "1.0",
        _ => "1.0 zstd",
    };
    got.iter().map(dialect).collect()
}

/// Sends scrapes, one after the other.
async fn send(delivery: &Delivery, receiver: &Receiver, target: &Target, scrapes: std::ops::Range<i64>) {
    for scrape in scrapes {
        let before = receiver.samples().len();
        delivery.consumer().consume(target.batch(scrape));
        delivery.flush();
        receiver.taken(before + target.layout.len()).await;
        sleep(SECOND).await;
    }
}

fn sent_by(registry: &Registry, what: &str) -> [f64; 3] {
    ["samples", "histograms", "exemplars"]
        .map(|kind| metric(registry, &format!("prometheus_remote_storage_{kind}_{what}"), ""))
}

#[tokio::test(start_paused = true)]
async fn v2_receiver_gets_v2_with_its_headers() {
    let receiver = Receiver::default();
    let target = Target::new(1, 100);
    receiver.otherwise(Answer::Taken);
    let (delivery, registry) = start(v2(), &receiver);
    send(&delivery, &receiver, &target, 0..4).await;
    assert_eq!(receiver.samples(), (0..4).flat_map(|scrape| target.samples(scrape)).collect::<Vec<_>>());
    for got in receiver.got() {
        assert_eq!(got.header("content-type"), "application/x-protobuf;proto=io.prometheus.write.v2.Request");
        assert_eq!(
            (got.header("content-encoding"), got.header("x-prometheus-remote-write-version")),
            ("snappy", "2.0.0")
        );
        assert_eq!(got.header("user-agent"), "collector/0.1.0");
    }
    assert_eq!((metric(&registry, FALLBACKS, ""), metric(&registry, VERSION, "")), (0.0, 2.0));
    assert_eq!(sent_by(&registry, "failed_total"), [0.0; 3]);
}

#[tokio::test(start_paused = true)]
async fn status_415_falls_back_to_v1_without_loss() {
    let receiver = Receiver::default();
    let target = Target::new(1, 100);
    receiver.otherwise(Answer::OnlyV1);
    let (delivery, registry) = start(v2(), &receiver);
    send(&delivery, &receiver, &target, 0..20).await;
    assert_eq!(receiver.samples(), (0..20).flat_map(|scrape| target.samples(scrape)).collect::<Vec<_>>());
    let got = receiver.got();
    assert_eq!(dialects(&got)[..3], ["2.0", "1.0", "1.0"]);
    assert!(dialects(&got)[1..].iter().all(|dialect| *dialect == "1.0"), "the fallback persists");
    assert_eq!(got[1].header("x-prometheus-remote-write-version"), "0.1.0");
    assert_eq!(got[0].at, got[1].at, "the fallback is immediate");
    assert_eq!(got[1].header("retry-attempt"), "", "the fallback is a new request");
    assert_eq!((metric(&registry, FALLBACKS, ""), metric(&registry, VERSION, "")), (1.0, 1.0));
    assert_eq!(sent_by(&registry, "retried_total")[0], 100.0);
    assert_eq!(sent_by(&registry, "failed_total"), [0.0; 3]);
}

#[tokio::test(start_paused = true)]
async fn status_400_for_v2_falls_back_to_v1() {
    let receiver = Receiver::default();
    let target = Target::new(1, 100);
    receiver.otherwise(Answer::Malformed2);
    let (delivery, registry) = start(v2(), &receiver);
    send(&delivery, &receiver, &target, 0..3).await;
    assert_eq!(dialects(&receiver.got()), ["2.0", "1.0", "1.0", "1.0"]);
    assert_eq!(sent_by(&registry, "failed_total"), [0.0; 3]);
}

#[tokio::test(start_paused = true)]
async fn written_headers_are_ignored_with_v1() {
    let receiver = Receiver::default();
    let target = Target::new(1, 100);
    receiver.otherwise(Answer::Written(200, [0, 0, 0]));
    let (delivery, registry) = start(config(|_| {}), &receiver);
    send(&delivery, &receiver, &target, 0..3).await;
    assert_eq!(sent_by(&registry, "failed_total"), [0.0; 3]);
    assert!(delivery.status().rejected.is_none());
}

#[tokio::test(start_paused = true)]
async fn success_without_written_headers_falls_back_to_v1() {
    let receiver = Receiver::default();
    let target = Target::new(1, 100);
    receiver.otherwise(Answer::Status(204)); // as if 2.0 were decoded as empty 1.0
    let (delivery, _) = start(v2(), &receiver);
    delivery.consumer().consume(target.batch(0));
    delivery.flush();
    sleep(SECOND).await;
    assert_eq!(dialects(&receiver.got()), ["2.0", "1.0"]);
    assert_eq!(receiver.got()[1].tally().samples, 100);
}

#[tokio::test(start_paused = true)]
async fn upgraded_receiver_gets_v2_after_an_hour() {
    let receiver = Receiver::default();
    let target = Target::new(1, 100);
    receiver.otherwise(Answer::OnlyV1);
    let (delivery, registry) = start(v2(), &receiver);
    send(&delivery, &receiver, &target, 0..2).await;
    sleep(HOUR).await;
    send(&delivery, &receiver, &target, 2..4).await;
    assert_eq!(
        dialects(&receiver.got()),
        ["2.0", "1.0", "1.0", "2.0", "1.0", "1.0"],
        "the receiver is not upgraded yet"
    );
    receiver.otherwise(Answer::Taken);
    send(&delivery, &receiver, &target, 4..6).await;
    sleep(HOUR).await;
    send(&delivery, &receiver, &target, 6..10).await;
    assert_eq!(dialects(&receiver.got())[6..], ["1.0", "1.0", "2.0", "2.0", "2.0", "2.0"]);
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
        let receiver = Receiver::answering([Answer::Written(status, written)]);
        let target = Target::new(1, 10);
        let (delivery, registry) = start(Config { content, ..v2() }, &receiver);
        let exemplar = |value| Exemplar { labels: model::Labels::empty(), value, timestamp: Some(NOW) };
        let details =
            Details { exemplars: Box::new([(0, exemplar(1.0)), (4, exemplar(2.0))]), ..Details::default() };
        delivery.consumer().consume(target.batch(0).with_details(details));
        delivery.flush();
        sleep(SECOND).await;
        assert_eq!(receiver.got().len(), 1, "{status}");
        assert_eq!(sent_by(&registry, "failed_total"), lost, "{status}");
        assert_eq!(sent_by(&registry, "pending"), [0.0; 3]);
        let told = delivery.status().rejected.unwrap().message;
        assert!(told.contains(&format!("status {status}")) && told.contains("out of order"), "{told}");
    }
}

#[tokio::test(start_paused = true)]
async fn v2_request_is_retried_unchanged() {
    let receiver = Receiver::answering([Answer::Status(503), Answer::Broken, Answer::Status(429)]);
    let target = Target::new(1, 100);
    receiver.otherwise(Answer::Taken);
    let (delivery, _) = start(v2(), &receiver);
    send(&delivery, &receiver, &target, 0..1).await;
    let got = receiver.got();
    assert_eq!(dialects(&got), ["2.0"; 4]);
    assert!(got.iter().all(|one| one.body == got[0].body));
    assert_eq!(got.iter().map(|one| one.header("retry-attempt")).collect::<Vec<_>>(), ["", "1", "2", "3"]);
}

#[tokio::test(start_paused = true)]
async fn zstd_is_smaller_and_uses_victoriametrics_header() {
    let target = Target::new(1, 500);
    let mut bytes = Vec::new();
    for compression in [Compression::Snappy, Compression::Zstd] {
        let receiver = Receiver::default();
        let (delivery, _) = start(config(speaking(Message::V1, compression)), &receiver);
        send(&delivery, &receiver, &target, 0..3).await;
        assert_eq!(receiver.samples(), (0..3).flat_map(|scrape| target.samples(scrape)).collect::<Vec<_>>());
        bytes.push(receiver.got().iter().map(|got| got.body.len()).sum::<usize>());
        if compression == Compression::Zstd {
            let got = receiver.got().remove(0);
            assert_eq!(got.header("content-encoding"), "zstd");
            assert_eq!(got.header("x-victoriametrics-remote-write-version"), "1");
            assert_eq!(got.header("x-prometheus-remote-write-version"), "");
        }
    }
    assert!(3 * bytes[1] < 2 * bytes[0], "{bytes:?}");
}

#[tokio::test(start_paused = true)]
async fn receiver_without_zstd_gets_snappy() {
    for refusal in [Answer::Status(415), Answer::Status(400)] {
        let receiver = Receiver::answering([refusal]);
        let target = Target::new(1, 100);
        let (delivery, registry) = start(config(speaking(Message::V1, Compression::Zstd)), &receiver);
        send(&delivery, &receiver, &target, 0..3).await;
        assert_eq!(dialects(&receiver.got()), ["1.0 zstd", "1.0", "1.0", "1.0"]);
        assert_eq!(metric(&registry, FALLBACKS, ""), 1.0);
        assert_eq!(sent_by(&registry, "failed_total")[0], 0.0);
    }
}

#[tokio::test(start_paused = true)]
async fn status_400_is_a_rejection_once_zstd_is_confirmed() {
    let receiver = Receiver::answering([Answer::Status(200), Answer::Status(400), Answer::Status(200)]);
    let target = Target::new(1, 100);
    let (delivery, registry) = start(config(speaking(Message::V1, Compression::Zstd)), &receiver);
    for scrape in 0..3 {
        delivery.consumer().consume(target.batch(scrape));
        delivery.flush();
        sleep(SECOND).await;
    }
    assert_eq!(dialects(&receiver.got()), ["1.0 zstd"; 3]);
    let unconfirmed = metric(&registry, "collector_remote_write_unconfirmed_samples_total", "");
    assert_eq!((sent_by(&registry, "failed_total")[0], unconfirmed), (1.0, 99.0));
}

#[tokio::test(start_paused = true)]
async fn single_400_does_not_trigger_fallback_from_v2() {
    for text in ["<html>Bad Request</html>", "bad request", ""] {
        let receiver = Receiver::answering([Answer::Taken, Answer::Text(400, text)]);
        receiver.otherwise(Answer::Taken);
        let (delivery, registry) = start(v2(), &receiver);
        send(&delivery, &receiver, &Target::new(1, 100), 0..3).await;
        assert_eq!(dialects(&receiver.got()), ["2.0"; 4], "{text}");
        assert_eq!(sent_by(&registry, "failed_total"), [0.0; 3]);
    }
}

#[tokio::test(start_paused = true)]
async fn downgraded_receiver_gets_v1() {
    let receiver = Receiver::answering([Answer::Taken]);
    receiver.otherwise(Answer::Malformed2);
    let (delivery, _) = start(v2(), &receiver);
    send(&delivery, &receiver, &Target::new(1, 100), 0..3).await;
    assert_eq!(dialects(&receiver.got()).last(), Some(&"1.0"));
}

#[tokio::test(start_paused = true)]
async fn v2_zstd_falls_back_only_in_the_unsupported_part() {
    let speak = || config(speaking(Message::V2, Compression::Zstd));
    for (answer, expected) in [
        (Answer::Taken, &["2.0 zstd", "2.0 zstd"][..]),
        (Answer::OnlySnappy, &["2.0 zstd", "2.0", "2.0"]),
        (Answer::Status(200), &["2.0 zstd", "1.0 zstd", "1.0 zstd"]), // 2.0 decodes as empty
        (Answer::OnlyV1, &["2.0 zstd", "2.0", "1.0 zstd", "1.0 zstd"]),
    ] {
        let receiver = Receiver::default();
        let target = Target::new(1, 100);
        receiver.otherwise(answer.clone());
        let (delivery, _) = start(speak(), &receiver);
        for scrape in 0..2 {
            delivery.consumer().consume(target.batch(scrape));
            delivery.flush();
            sleep(SECOND).await;
        }
        assert_eq!(dialects(&receiver.got()), expected, "{answer:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn series_order_is_kept_when_many_shards_fall_back() {
    let receiver = Receiver::default();
    receiver.otherwise(Answer::OnlyV1);
    let many = |config: &mut Config| {
        (config.queue.min_shards, config.queue.max_samples_per_send) = (8, 50);
        config.dialect.message = Message::V2;
    };
    let (delivery, registry) = start(config(many), &receiver);
    let targets: Vec<Target> = (0..20).map(|source| Target::new(source * 7919, 30)).collect();
    for scrape in 0..20 {
        for target in &targets {
            delivery.consumer().consume(target.batch(scrape));
        }
        sleep(SECOND).await;
    }
    delivery.flush();
    receiver.taken(20 * 20 * 30).await;
    let expected: Vec<i64> = (0..20).map(|scrape| NOW + scrape).collect();
    let by_series = receiver.by_series();
    assert_eq!(by_series.len(), 600);
    by_series.values().for_each(|timestamps| assert_eq!(timestamps, &expected));
    assert!(metric(&registry, FALLBACKS, "") >= 1.0);
}
