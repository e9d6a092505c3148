//! The log of a real process states the cause and the amount of every loss on the way to a receiver.

use bytes::Bytes;
use harness::telemetry::api_source_config;
use harness::{Collector, TIMEOUT, free_port, wait_until};
use testkit::server::{Server, build_response};

/// Waits for a log line that contains all `parts`, and returns it.
async fn wait_for_log_line(collector: &Collector, parts: &[&str]) -> String {
    let find = || {
        let log = collector.log();
        log.lines().find(|line| parts.iter().all(|part| line.contains(part))).map(str::to_owned)
    };
    wait_until(&format!("a line with {parts:?} is logged"), TIMEOUT, async || find().is_some()).await;
    find().unwrap()
}

/// Posts JSON until the listener accepts it.
async fn post(port: u16, path: &str, json: &'static str) {
    let client = net::Client::new(&net::HttpClientConfig::default(), net::ClientOptions::default()).unwrap();
    wait_until("the request is accepted", TIMEOUT, async || {
        let request = http::Request::post(format!("http://127.0.0.1:{port}{path}"));
        let request = request.header("content-type", "application/json").body(Bytes::from(json).into());
        client.send(request.unwrap()).await.is_ok_and(|response| response.status().is_success())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn partial_success_warning_is_logged() {
    let warning = r#"{"partialSuccess": {"errorMessage": "attribute is deprecated"}}"#;
    let backend = Server::start(move |_| build_response(200, warning)).await;
    let port = free_port();
    let config = format!(
        r#"otelcol.receiver.otlp "in" {{
            http {{ endpoint = "127.0.0.1:{port}" }}
            output {{ logs = [otelcol.exporter.otlphttp.out.input] }}
        }}
        otelcol.exporter.otlphttp "out" {{
            client {{ endpoint = "{}" }}
        }}"#,
        backend.url("")
    );
    let collector = Collector::with(&config).experimental().spawn();
    post(port, "/v1/logs", r#"{"resourceLogs": [{"scopeLogs": [{"logRecords": [{}]}]}]}"#).await;
    wait_for_log_line(&collector, &["level=warn", "attribute is deprecated"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_tenant_name_is_not_attributed_to_receiver() {
    let loki = Server::start(|_| build_response(204, "")).await;
    let port = free_port();
    let pipeline = format!(
        r#"loki.process "tenant" {{
            stage.tenant {{ value = "a\nb" }}
            forward_to = [loki.write.out.receiver]
        }}
        loki.write "out" {{
            endpoint {{ url = "{}" }}
        }}"#,
        loki.url("/")
    );
    let collector = Collector::with(&(api_source_config(port, "loki.process.tenant.receiver") + &pipeline))
        .experimental()
        .spawn();
    post(port, "/loki/api/v1/push", r#"{"streams": [{"stream": {"a": "b"}, "values": [["1", "x"]]}]}"#).await;
    let line =
        wait_for_log_line(&collector, &["level=error", "not a valid HTTP header value", "lost=1"]).await;
    assert!(!line.contains("rejected") && loki.take().is_empty(), "{line}");
}

#[tokio::test(flavor = "multi_thread")]
async fn dropped_histograms_and_partial_rejections_are_logged() {
    let text = "# TYPE h histogram\nh_bucket{le=\"1\"} 1\nh_bucket{le=\"+Inf\"} 3\nh_sum 9\nh_count 3\n";
    let target = Server::start(move |_| {
        let mut response = build_response(200, text);
        response.headers_mut().insert("content-type", http::HeaderValue::from_static("text/plain"));
        response
    })
    .await;
    let receiver = Server::start(|_| build_response(409, "add 2 samples: out of order sample")).await;
    let endpoint = |name: &str, histograms: bool| {
        format!(
            "endpoint {{\nname = \"{name}\"\nurl = \"{}\"\nsend_native_histograms = {histograms}\n\
             queue_config {{ batch_send_deadline = \"100ms\" }}\n}}",
            receiver.url("/")
        )
    };
    let config = format!(
        r#"prometheus.scrape "in" {{
            targets = [{{"__address__" = "{}"}}]
            scrape_interval = "1s"
            scrape_timeout = "1s"
            convert_classic_histograms_to_nhcb = true
            forward_to = [prometheus.remote_write.out.receiver]
        }}
        prometheus.remote_write "out" {{
            {}
            {}
        }}"#,
        target.address(),
        endpoint("with", true),
        endpoint("without", false),
    );
    let collector = Collector::with(&config).experimental().spawn();
    wait_for_log_line(&collector, &["level=warn", "remote_name=with ", "custom buckets"]).await;
    wait_for_log_line(&collector, &["level=warn", "remote_name=without ", "send_native_histograms"]).await;
    wait_for_log_line(&collector, &["rejected part of a request", "lost=2 "]).await;

    wait_until("the problem is a rejection, not a failure", TIMEOUT, async || {
        collector
            .get("/api/v1/problems")
            .await
            .1
            .contains("lost because the backend rejected their timestamps")
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn writer_without_an_endpoint_is_a_problem_and_counts_what_it_discards() {
    let port = free_port();
    let writers = r#"loki.write "none" { }
        prometheus.remote_write "none" { }
        pyroscope.write "none" { }"#;
    let config = api_source_config(port, "loki.write.none.receiver") + writers;
    let collector = Collector::with(&config).experimental().spawn();
    post(port, "/loki/api/v1/push", r#"{"streams": [{"stream": {"a": "b"}, "values": [["1", "x"]]}]}"#).await;

    let expected = [
        "log entries are discarded (1 so far); add an `endpoint` block",
        "samples are discarded (0 so far)",
        "profiles are discarded (0 so far)",
    ];
    wait_until("each writer is listed as a problem", TIMEOUT, async || {
        let (_, problems) = collector.get("/api/v1/problems").await;
        expected.iter().all(|text| problems.contains(text))
    })
    .await;

    assert_eq!(collector.metric("collector_component_dropped_total|loki.write.none").await, 1.0);
    assert_eq!(collector.get("/-/healthy").await.0, 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_writer_that_cannot_connect_is_a_problem_but_passes_the_probes() {
    let refusing = tokio::net::TcpSocket::new_v4().unwrap();
    refusing.bind(([127, 0, 0, 1], 0).into()).unwrap();

    let address = refusing.local_addr().unwrap();
    let config = format!("loki.write \"idle\" {{\nendpoint {{\nurl = \"http://{address}/push\"\n}}\n}}");
    let collector = Collector::with(&config).experimental().spawn();

    wait_until("the writer is listed as a problem", TIMEOUT, async || {
        collector.get("/api/v1/problems").await.1.contains("idle, and cannot connect")
    })
    .await;

    assert_eq!(collector.get("/-/healthy").await.0, 200);
    assert_eq!(collector.get("/-/ready").await.0, 200);
}
