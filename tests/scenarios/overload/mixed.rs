//! Overloads a collector that has 256 MiB in several ways at once. It must miss no scrape of a small target.

use std::time::Duration;

use bytes::Bytes;
use harness::deadlines::{expect_on_time, with_deadlines};
use harness::overload::cgroup::{Cgroup, limited_collector};
use harness::overload::traffic::{post, text_target};
use harness::telemetry::{counting_target, scrape_numbers};
use harness::{TIMEOUT, free_port, wait_until};
use loadtest::clock::now_ms;
use loadtest::local_cluster::metric_sum;
use loadtest::stats::ProcessStats;
use otlp::{RequestWriter, ScopeGroupWriter};
use prost::Message as _;
use proto::prometheus::WriteRequest;
use testkit::server::{Server, build_response};
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;

const LIMIT: u64 = 256 << 20;
/// The duration of the load on the listeners.
const LOAD_DURATION: Duration = Duration::from_secs(6);
/// The scrape interval of the small target.
const INTERVAL_MS: i64 = 2000;

/// Sends spans that all belong to one trace and have distinct long names.
async fn send_spans(port: u16) {
    let padding = "x".repeat(20_000);

    for round in 0..u64::MAX {
        let spans = |scope: &mut ScopeGroupWriter<'_>| {
            for number in round * 200 + 1..=round * 200 + 200 {
                scope.span(|span| {
                    span.trace_id(&[1; 16]);
                    span.span_id(&number.to_be_bytes());
                    span.name(&format!("{number}{padding}"));
                });
            }
        };

        let mut request = Vec::new();
        RequestWriter::new(&mut request).resource_group(|group| {
            group.resource(|resource| resource.attribute("service.name", &"test".into()));
            group.scope_group(spans);
        });

        post(port, "/v1/traces", "application/x-protobuf", request).await;
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

async fn send_tenants(port: u16) {
    for round in 0..u64::MAX {
        let stream =
            |number| format!(r#"{{"stream":{{"tenant":"t{round}-{number}"}},"values":[["1","a"]]}}"#);
        let streams: Vec<String> = (0..500).map(stream).collect();
        let body = format!(r#"{{"streams":[{}]}}"#, streams.join(","));
        post(port, "/loki/api/v1/push", "application/json", body).await;
        tokio::time::sleep(Duration::from_millis(150)).await;
    }
}

async fn send_statsd_names(port: u16) {
    let padding = "x".repeat(1000);
    let mut stream = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
    for number in 0..u64::MAX {
        if stream.write_all(format!("m{number}{padding}:1|c\n").as_bytes()).await.is_err() {
            return;
        }
    }
}

/// Opens connections that each send most of a 1 MB message, and keeps them open.
async fn send_unfinished_syslog(port: u16) {
    let message = format!("1000000 <13>1 - - - - - - {}", "x".repeat(900_000));
    let mut connections = Vec::new();
    for _ in 0..400 {
        let Ok(mut stream) = TcpStream::connect(("127.0.0.1", port)).await else { break };
        // The collector may stop reading or close the connection.
        drop(tokio::time::timeout(Duration::from_millis(10), stream.write_all(message.as_bytes())).await);
        connections.push(stream);
    }
    std::future::pending::<()>().await;
    drop(connections);
}

/// Returns the timestamps and values of `up` for the small target, and adds the numbers of its scrapes.
fn small_target_up(receiver: &Server, numbers: &mut Vec<u64>) -> Vec<(i64, f64)> {
    let mut up = Vec::new();
    for request in receiver.take() {
        numbers.extend(scrape_numbers(request.body()));

        let body = snap::raw::Decoder::new().decompress_vec(request.body()).unwrap();
        for series in WriteRequest::decode(&body[..]).unwrap().timeseries {
            let has = |value: &str| series.labels.iter().any(|label| label.value == value);
            if has("up") && has("small") {
                up.extend(series.samples.iter().map(|sample| (sample.timestamp, sample.value)));
            }
        }
    }
    up
}

async fn overload() {
    let padding = "x".repeat(4000);
    let lines: Vec<String> = (0..37_000).map(|number| format!("m{{a=\"{number}{padding}\"}} 1\n")).collect();
    let large = text_target(Bytes::from(lines.concat())).await;
    drop(lines);
    let (small, _) = counting_target(0).await;
    let receiver = Server::start(|_| build_response(204, "")).await;
    let discard = Server::start(|_| build_response(200, "")).await;
    let [loki, syslog, statsd, otlp] = [(); 4].map(|()| free_port());

    let cgroup = Cgroup::create(LIMIT);
    let launcher = limited_collector(include_str!("mixed.alloy"), cgroup.as_ref(), LIMIT).envs([
        ("SMALL_TARGET", small.address().to_string()),
        ("LARGE_TARGET", large.address().to_string()),
        ("METRICS_URL", receiver.url("/write")),
        ("DISCARD_URL", discard.url("/")),
        ("LOKI_PORT", loki.to_string()),
        ("SYSLOG_PORT", syslog.to_string()),
        ("STATSD_PORT", statsd.to_string()),
        ("OTLP_PORT", otlp.to_string()),
    ]);
    let collector = launcher.start().await;
    let ready_ms = now_ms();
    let (_, metrics) = collector.get("/metrics").await;
    assert_eq!(metric_sum(&metrics, "collector_memory_limit_bytes"), Some(LIMIT as f64));

    let large_push = post(loki, "/loki/api/v1/raw", "text/plain", vec![b'x'; 90_000_000]).await;
    assert_eq!(large_push, Some(413), "{}", collector.log_tail());
    let load = async {
        tokio::join!(
            send_spans(otlp),
            send_tenants(loki),
            send_statsd_names(statsd),
            send_unfinished_syslog(syslog)
        )
    };
    let _ = tokio::time::timeout(LOAD_DURATION, load).await;
    assert!(collector.exit_status().is_none(), "the collector was killed: {}", collector.log_tail());

    wait_until("a large target is down for lack of memory", TIMEOUT, || async {
        collector.get("/api/v1/targets").await.1.contains("not enough memory")
    })
    .await;
    wait_until("pushes are accepted again", TIMEOUT, || async {
        post(loki, "/loki/api/v1/push", "application/json", r#"{"streams":[]}"#).await == Some(204)
    })
    .await;

    let recovered_ms = now_ms();
    let mut up = Vec::new();
    let mut numbers = Vec::new();
    testkit::until("a scrape of the small target after the load", || {
        up.extend(small_target_up(&receiver, &mut numbers));
        up.last().is_some_and(|(at_ms, _)| *at_ms > recovered_ms)
    })
    .await;
    let scrapes = format!("ready at {ready_ms}, then {up:?}");
    assert!(up.is_sorted_by(|a, b| a.0 < b.0), "a sample is a duplicate or out of order: {scrapes}");

    let timeouts = up.iter().filter(|(_, value)| *value == 0.0).count();
    let newest = numbers.iter().copied().max().unwrap_or(0);
    let missing = (0..newest).filter(|number| !numbers.contains(number)).count();
    assert!(missing <= timeouts, "a scrape is lost: {numbers:?}; {scrapes}");

    let timestamps: Vec<i64> = std::iter::once(ready_ms).chain(up.iter().map(|(at_ms, _)| *at_ms)).collect();
    let has_gap = timestamps.windows(2).any(|pair| pair[1] - pair[0] >= INTERVAL_MS * 3 / 2);
    expect_on_time(!has_gap, format_args!("the small target has a gap: {scrapes}"));
    expect_on_time(up.iter().all(|(_, value)| *value > 0.0), format_args!("a scrape timed out: {scrapes}"));

    if cgroup.is_none() {
        // The limit excludes file-backed pages, which are numerous in an unoptimized build.
        let stats = ProcessStats::read(collector.pid()).unwrap();
        let peak = stats.peak_rss_bytes.saturating_sub(stats.rss_bytes.saturating_sub(stats.anonymous_bytes));
        assert!(peak <= LIMIT, "the peak was {} MiB", peak >> 20);
    }
    collector.kill().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn overload_is_shed_and_small_targets_miss_no_scrape() {
    with_deadlines(overload).await;
}
