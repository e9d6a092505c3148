//! Tests the component against loopback servers, including `loki.source.api`.

use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use component::{Component as _, Services};
use futures_util::future::BoxFuture;
use http::{Request, Response, StatusCode};
use model::Receipt;
use model::flow::{Capacity, Downstream as _};
use model::logs::{Entry, Pairs};
use net::server::{Handler, HttpServerConfig, MemoryBudget, Reply, RequestBody, Server, ServerMetrics};
use parking_lot::Mutex;
use push_source::PushComponent;
use sink::WriterComponent;
use syntax::{Scope, ToValue as _};
use testkit::{CollectedLines, Line};

use super::*;
use crate::source::api::Api;

fn setup(id: &str, dir: &Path) -> Setup {
    Setup::detached(id, dir, Services::default())
}

/// A component that sends to `url`.
fn write(dir: &Path, url: &str, extra_arguments: &str) -> (WriterComponent<Write>, LogsReceiver, Setup) {
    let source = format!(
        "endpoint {{\nurl = {url:?}\nbatch_wait = \"10ms\"\nmin_backoff_period = \"10ms\"\n{extra_arguments}\n}}"
    );
    let setup = setup("loki.write.x", dir);
    let (component, exports) =
        WriterComponent::<Write>::build(syntax::decode_str(&source, &Scope::new()).unwrap(), &setup).unwrap();
    (component, exports.receiver, setup)
}

/// Sends lines of one stream.
fn send(input: &LogsReceiver, labels: &[(&str, &str)], texts: &[&str], receipt: &Receipt) {
    let metadata: [Pairs<'_>; 1] = [&[("trace_id", "7")]];
    let entries: Vec<Entry<'_>> = (0..)
        .zip(texts)
        .map(|(n, line)| Entry { time: n, line, stream: 0, metadata: u32::from(n == 0) })
        .collect();
    let streams = [labels.iter().copied().collect()];
    input.consume(Lines { entries: &entries, streams: &streams, metadata: &metadata, receipt });
}

#[tokio::test]
async fn lines_arrive_as_they_were_sent() {
    let lines = CollectedLines::default();
    let input = LogsReceiver::new("to");
    input.fill(lines.clone());
    let scope = Scope::new().with("to", vec![input.to_value()].to_value());
    let source = "forward_to = to\nuse_incoming_timestamp = true\nhttp {\nlisten_address = \"127.0.0.1\"\nlisten_port = 0\n}";
    let api_setup = setup("loki.source.api.x", Path::new("/nowhere"));
    let (api, _) =
        PushComponent::<Api>::build(syntax::decode_str(source, &scope).unwrap(), &api_setup).unwrap();
    let dir = tempfile::tempdir().unwrap();
    let url = format!("http://{}/loki/api/v1/push", api.address());
    let (component, receiver, _) = write(dir.path(), &url, "tenant_id = \"all\"");
    send(&receiver, &[("app", "we\"b"), ("__path__", "/x")], &["first", "zweite: ü"], &Receipt::default());
    send(&receiver, &[("app", "db"), ("__tenant_id__", "one")], &["third"], &Receipt::default());
    assert_eq!(shut_down(component).await, (0, 0));
    let mut received = lines.take();
    received.sort_by(|a, b| a.labels.cmp(&b.labels));
    let line = |labels: &str, time, text: &str, metadata: &[(&str, &str)]| Line {
        labels: labels.to_owned(),
        time,
        text: text.to_owned(),
        metadata: metadata.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect(),
    };
    let default_tenant_labels = r#"{__tenant_id__="all", app="we\"b"}"#;
    let expected = [
        line(default_tenant_labels, 0, "first", &[("trace_id", "7")]),
        line(default_tenant_labels, 1, "zweite: ü", &[]),
        line(r#"{__tenant_id__="one", app="db"}"#, 0, "third", &[("trace_id", "7")]),
    ];
    assert_eq!(received, expected);
    assert!(api_setup.metrics().text().contains("loki_source_api_entries_written 3\n"));
}

#[tokio::test]
async fn tenant_block_takes_the_tenant_only_from_its_label() {
    let (_server, loki, url) = receiver(&[]);
    let dir = tempfile::tempdir().unwrap();
    let block = "tenant {\nlabel = \"team\"\ndefault = \"platform\"\ndrop_label = true\n}";
    let (component, input, _) = write(dir.path(), &url, block);

    send(&input, &[("app", "a"), ("team", "shop"), ("__tenant_id__", "ads")], &["x"], &Receipt::default());
    send(&input, &[("app", "a"), ("__tenant_id__", "ads")], &["x"], &Receipt::default());
    assert_eq!(shut_down(component).await, (0, 0));

    let mut requests = loki.requests.lock().clone();
    requests.retain(|(_, bytes)| *bytes > 0);
    requests.sort();
    let bytes = requests[0].1;
    assert_eq!(
        requests,
        ["platform", "shop"].map(|tenant| (Some(tenant.to_owned()), bytes)),
        "both have the same labels"
    );

    let endpoint =
        |extra: &str| format!("endpoint {{\nurl = \"http://localhost/{}\"\n{extra}\n}}\n", extra.len());
    for (source, expected) in [
        (endpoint(block) + &endpoint(""), "same label"),
        (endpoint(&format!("tenant_id = \"a\"\n{block}")), "cannot be combined"),
        (endpoint(&format!("headers = {{\"X-Scope-OrgID\" = \"a\"}}\n{block}")), "also set"),
    ] {
        let error = syntax::decode_str::<Arguments>(&source, &Scope::new()).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

/// Shuts a component down, and returns the numbers of lines lost and left on disk.
async fn shut_down(component: WriterComponent<Write>) -> (u64, u64) {
    let results = component.shutdown(Duration::from_secs(10)).await;
    results
        .iter()
        .fold((0, 0), |(lost, on_disk), (_, remaining)| (lost + remaining.lost, on_disk + remaining.on_disk))
}

/// A mock server that responds with these statuses in order, then with 204.
struct MockLoki {
    statuses: Vec<u16>,
    request_count: AtomicUsize,
    requests: Mutex<Vec<(Option<String>, usize)>>,
}

impl Handler for MockLoki {
    fn route(&self, _: &str) -> &'static str {
        "push"
    }

    fn handle(self: Arc<Self>, request: Request<RequestBody>) -> BoxFuture<'static, Reply> {
        Box::pin(async move {
            let tenant =
                request.headers().get("x-scope-orgid").map(|tenant| tenant.to_str().unwrap().to_owned());
            let (_, body) = RequestBody::read(request, 1 << 20, &MemoryBudget::new(1 << 20)).await.unwrap();
            let decompressed = snap::raw::Decoder::new().decompress_vec(&body).unwrap();
            self.requests.lock().push((tenant, decompressed.len()));
            let at = self.request_count.fetch_add(1, Ordering::SeqCst);
            let mut reply = Response::new(Bytes::from_static(b"no org id").into());
            *reply.status_mut() =
                StatusCode::from_u16(self.statuses.get(at).copied().unwrap_or(204)).unwrap();
            reply
        })
    }
}

/// Starts a mock server that responds with these statuses first.
fn receiver(statuses: &[u16]) -> (Server, Arc<MockLoki>, String) {
    let request_count = AtomicUsize::new(0);
    let receiver =
        Arc::new(MockLoki { statuses: statuses.to_vec(), request_count, requests: Mutex::default() });
    let config: HttpServerConfig =
        syntax::decode_str("listen_address = \"127.0.0.1\"\nlisten_port = 0", &Scope::new()).unwrap();
    let metrics = ServerMetrics::register("test", &prometheus::Registry::new()).unwrap();
    let server = Server::start(&config, metrics, receiver.clone()).unwrap();
    let url = format!("http://{}/loki/api/v1/push", server.address());
    (server, receiver, url)
}

/// Returns a receipt and its eventual outcome.
fn receipt() -> (Receipt, Arc<Mutex<Option<bool>>>) {
    let outcome = Arc::new(Mutex::new(None));
    let input = outcome.clone();
    (Receipt::new(move |is_acked| *input.lock() = Some(is_acked)), outcome)
}

#[tokio::test]
async fn line_is_retried_after_failures_and_after_a_rejection_that_an_empty_request_gets_too() {
    // The fifth request has no lines.
    let (_server, receiver, url) = receiver(&[500, 429, 401, 400, 400, 400]);
    let dir = tempfile::tempdir().unwrap();
    let (component, input, setup) = write(dir.path(), &url, "");
    let (receipt, outcome) = receipt();
    send(&input, &[("app", "web")], &["x"], &receipt);
    receipt.acknowledge();
    assert_eq!(*outcome.lock(), None, "the block still holds the receipt");

    component.flush();
    let is_sent = |line: &str| line.starts_with("loki_write_sent_entries_total") && line.ends_with(" 1");
    testkit::until("the line is sent", || setup.metrics().text().lines().any(is_sent)).await;

    assert_eq!(shut_down(component).await, (0, 0));
    assert_eq!((receiver.request_count.load(Ordering::SeqCst), *outcome.lock()), (7, Some(true)));
}

#[tokio::test]
async fn latency_is_measured_from_receipt_of_each_line() {
    let (_server, _, url) = receiver(&[]);
    let dir = tempfile::tempdir().unwrap();
    let (component, input, setup) = write(dir.path(), &url, "");
    send(&input, &[("app", "web")], &["of 1970", "too"], &Receipt::default());
    component.flush();
    let is_counted = |line: &str| {
        line.starts_with("loki_write_entry_propagation_latency_seconds_bucket")
            && line.ends_with("le=\"600\"} 2")
    };
    testkit::until("both lines are counted", || setup.metrics().text().lines().any(is_counted)).await;
}

#[tokio::test]
async fn oversized_request_is_split() {
    let (_server, receiver, url) = receiver(&[413]);
    let dir = tempfile::tempdir().unwrap();
    let (component, input, _) = write(dir.path(), &url, "headers = { \"X-Scope-OrgID\" = \"header\" }");
    // Enough streams to use all shards.
    (0..50).for_each(|n| send(&input, &[("app", &*n.to_string())], &["x"], &Receipt::default()));
    assert_eq!(shut_down(component).await, (0, 0));
    let requests = receiver.requests.lock().clone();
    let sent: usize = requests[1..].iter().map(|(_, len)| len).sum();
    assert!(requests.len() > 2 && requests[0].1 == sent, "{requests:?}");
    assert_eq!(requests[0].0.as_deref(), Some("header"));
}

#[tokio::test]
async fn oversized_line_does_not_drop_the_rest_of_its_block() {
    let server = testkit::server::Server::start(|request| {
        let is_too_large = snap::raw::decompress_len(request.body()).unwrap() > 20_000;
        testkit::server::build_response(if is_too_large { 413 } else { 204 }, "")
    })
    .await;
    let url = server.url("/");
    let dir = tempfile::tempdir().unwrap();
    let (component, input, setup) = write(dir.path(), &url, "");
    send(&input, &[("app", "web")], &["a", &"b".repeat(20_000), "c", "d"], &Receipt::default());
    component.flush();
    let has_metric = |name: &str, suffix: &str| {
        setup.metrics().text().lines().any(|line| line.starts_with(name) && line.ends_with(suffix))
    };
    testkit::until("three lines are sent", || has_metric("loki_write_sent_entries_total", "} 3")).await;
    assert!(has_metric("loki_write_dropped_entries_total", "} 1"));
}

#[tokio::test]
async fn batch_size_holds_for_new_lines_and_for_a_backlog_with_larger_blocks() {
    let dir = tempfile::tempdir().unwrap();
    let texts: Vec<String> = (0..200).map(|number| "x".repeat(10 + number % 7 * 50)).collect();
    let texts: Vec<&str> = texts.iter().map(String::as_str).collect();

    let (component, input, _) = write(dir.path(), "http://127.0.0.1:1/push", "name = \"loki\"");
    send(&input, &[("app", "web")], &texts, &Receipt::default());
    component.shutdown(Duration::ZERO).await;

    let (_server, receiver, url) = receiver(&[]);
    let (component, input, setup) = write(dir.path(), &url, "name = \"loki\"\nbatch_size = \"2KiB\"");
    send(&input, &[("app", "web")], &texts, &Receipt::default());
    component.flush();
    testkit::until("all lines are sent", || value(&setup, "loki_write_sent_entries_total", "") == 400).await;

    let requests = receiver.requests.lock();
    assert!(requests.iter().all(|(_, bytes)| *bytes <= 2048), "{requests:?}");
}

#[tokio::test]
async fn undelivered_lines_stay_on_disk_for_the_next_start() {
    let dir = tempfile::tempdir().unwrap();
    let (mut component, input, setup) = write(dir.path(), "http://127.0.0.1:1/push", "");
    send(&input, &[("app", "web")], &["x", "y"], &Receipt::default());
    let (_server, receiver, url) = receiver(&[]);
    let corrected = format!("endpoint {{\nurl = {url:?}\n}}");
    component.update(syntax::decode_str(&corrected, &Scope::new()).unwrap(), &setup).await;
    assert_eq!(shut_down(component).await, (0, 0));
    assert_eq!(receiver.requests.lock().len(), 1, "queued lines must be sent to the updated endpoint");
    let (component, input, _) = write(dir.path(), "http://127.0.0.1:1/push", "");
    send(&input, &[("app", "web")], &["z"], &Receipt::default());
    let remaining = component.shutdown(Duration::ZERO).await;
    assert_eq!((remaining[0].1.lost, remaining[0].1.on_disk), (0, 1));
}

/// Lines that can't be compressed.
fn incompressible_text(seed: &mut u64, bytes: usize) -> String {
    let mut next = || {
        *seed ^= *seed << 13;
        *seed ^= *seed >> 7;
        *seed ^= *seed << 17;
        char::from(b' ' + (*seed % 90) as u8)
    };
    (0..bytes).map(|_| next()).collect()
}

#[tokio::test]
async fn flush_seals_open_blocks_immediately() {
    let dir = tempfile::tempdir().unwrap();
    // The component is not running, so no tick seals the block. The endpoint is down, so it goes to disk.
    let (_component, input, _) = write(dir.path(), "http://127.0.0.1:1/push", "");
    let (sender, outcome) = tokio::sync::oneshot::channel();
    let receipt = Receipt::replayable(move |is_acked| _ = sender.send(is_acked));
    send(&input, &[("app", "web")], &["last"], &receipt);
    receipt.acknowledge();
    input.flush_all(());
    assert_eq!(tokio::time::timeout(Duration::from_secs(20), outcome).await, Ok(Ok(true)));
}

#[tokio::test]
async fn full_disk_queue_applies_backpressure() {
    for (block, capacity) in
        [("", Capacity::Full), ("queue_config {\nblock_on_overflow = true\n}", Capacity::Blocked)]
    {
        let dir = tempfile::tempdir().unwrap();
        let disk = format!("{block}\ndisk_queue {{\nmax_bytes = 8388608\n}}");
        let (component, input, setup) = write(dir.path(), "http://127.0.0.1:1/push", &disk);
        let (mut seed, mut sent) = (1, 0);

        // The capacity is read once per round, because it can return when pending records reach the disk.
        let mut reported = input.capacity(());
        while reported == Capacity::Available {
            assert!(sent < 1000, "backpressure was never applied");
            send(
                &input,
                &[("app", "web")],
                &[&incompressible_text(&mut seed, 64 << 10)],
                &Receipt::default(),
            );
            sent += 1;
            tokio::time::sleep(Duration::from_millis(5)).await;
            reported = input.capacity(());
        }

        assert_eq!(reported, capacity);
        assert_eq!(component.shutdown(Duration::ZERO).await[0].1.lost, 0);
        assert!(
            setup
                .metrics()
                .text()
                .lines()
                .all(|line| !line.contains("disk_full_dropped") || line.ends_with(" 0"))
        );
    }
}

#[tokio::test]
async fn burst_is_stopped_before_it_exceeds_the_disk_queue() {
    let dir = tempfile::tempdir().unwrap();
    let (component, input, _) =
        write(dir.path(), "http://127.0.0.1:1/push", "disk_queue {\nmax_bytes = 2097152\n}");
    let (mut seed, mut sent) = (1, 0);
    // Do not yield, so that nothing is written in the meantime.
    while input.capacity(()) == Capacity::Available {
        assert!(sent < 32, "the queue accepted more than the disk can hold");
        send(&input, &[("app", "web")], &[&incompressible_text(&mut seed, 64 << 10)], &Receipt::default());
        sent += 1;
    }
    let remaining = component.shutdown(Duration::ZERO).await;
    assert_eq!((remaining[0].1.lost, remaining[0].1.on_disk), (0, sent));
}

/// Returns the value of the first series of a metric whose labels contain `label`.
fn value(setup: &Setup, name: &str, label: &str) -> u64 {
    let text = setup.metrics().text();
    let line = text.lines().find(|line| line.starts_with(name) && line.contains(label));
    line.and_then(|line| line.rsplit(' ').next()?.parse().ok()).unwrap_or_default()
}

#[tokio::test]
async fn tenant_lines_survive_rate_limits_and_denials() {
    for status in [403, 429] {
        let (_server, _, url) = receiver(&[status; 25]);
        let dir = tempfile::tempdir().unwrap();
        let (component, input, setup) = write(dir.path(), &url, "max_backoff_period = \"10ms\"");
        send(&input, &[("app", "web"), ("__tenant_id__", "a")], &["first", "next"], &Receipt::default());
        component.flush();
        let sent = || value(&setup, "loki_write_sent_entries_total", "tenant=\"a\"");
        testkit::until("the lines are sent", || sent() == 2).await;
    }
}

#[tokio::test]
async fn a_request_above_the_burst_size_is_split() {
    let server = testkit::server::Server::start(|request| {
        let bytes = snap::raw::decompress_len(request.body()).unwrap();
        let text =
            format!("(limit: 20000 bytes/sec) while attempting to ingest '9' lines totaling '{bytes}' bytes");
        testkit::server::build_response(if bytes > 40_000 { 429 } else { 204 }, text)
    })
    .await;
    let dir = tempfile::tempdir().unwrap();
    // With this backoff, only the response text can lead to a split in time.
    let endpoint = format!("endpoint {{\nurl = {:?}\nmin_backoff_period = \"5m\"\n}}", server.url("/"));
    let setup = setup("loki.write.x", dir.path());
    let (component, exports) =
        WriterComponent::<Write>::build(syntax::decode_str(&endpoint, &Scope::new()).unwrap(), &setup)
            .unwrap();
    send(&exports.receiver, &[("app", "web")], &[&*"x".repeat(1000); 300], &Receipt::default());
    component.flush();
    testkit::until("all lines are sent", || value(&setup, "loki_write_sent_entries_total", "") == 300).await;
}

#[tokio::test]
async fn a_metadata_name_without_ascii_letters_gets_a_prefix() {
    let server = testkit::server::Server::start(|_| testkit::server::build_response(204, "")).await;
    let dir = tempfile::tempdir().unwrap();
    let (component, input, _) = write(dir.path(), &server.url("/"), "");
    let metadata: [Pairs<'_>; 1] = [&[("用户", "a"), ("größe", "b")]];
    let entries = [Entry { time: 1, line: "x", stream: 0, metadata: 1 }];
    let streams = [[("app", "web")].into_iter().collect()];
    input.consume(Lines {
        entries: &entries,
        streams: &streams,
        metadata: &metadata,
        receipt: &Receipt::default(),
    });
    assert_eq!(shut_down(component).await, (0, 0));
    let body = snap::raw::Decoder::new().decompress_vec(server.take()[0].body()).unwrap();
    let body = String::from_utf8_lossy(&body);
    assert!(body.contains("key_用户") && body.contains("größe") && !body.contains("key_g"), "{body}");
}

#[tokio::test]
async fn lines_are_retried_while_the_tenant_is_unauthorized() {
    let (_server, receiver, url) = receiver(&[401; 15]);
    let dir = tempfile::tempdir().unwrap();
    let (component, input, _) = write(dir.path(), &url, "max_backoff_period = \"10ms\"");
    send(&input, &[("app", "web")], &["x"], &Receipt::default());
    assert_eq!(shut_down(component).await, (0, 0));
    assert_eq!(
        receiver.request_count.load(Ordering::SeqCst),
        16,
        "the request must be retried until it is accepted"
    );
}

#[tokio::test]
async fn endpoint_keeps_running_if_new_client_cannot_be_built() {
    let (_server, receiver, url) = receiver(&[]);
    let decode = |extra_arguments: &str| {
        syntax::decode_str::<Arguments>(
            &format!("endpoint {{\nurl = {url:?}\n{extra_arguments}\n}}"),
            &Scope::new(),
        )
    };
    let error = decode("tls_config {\nca_pem = \"x\"\n}").unwrap_err().to_string();
    assert!(error.contains("tls_config.ca_pem: contains no PEM certificate"), "{error}");
    let dir = tempfile::tempdir().unwrap();
    let (mut component, input, setup) = write(dir.path(), &url, "");
    // Simulates a host-specific error that decoding cannot detect.
    let mut arguments = decode("").unwrap();
    arguments.endpoint[0].http_client.tls_config.ca_pem = "x".to_owned();
    component.update(arguments, &setup).await;
    let message = setup.health().get().message;
    assert!(message.starts_with("keeping the last valid arguments: endpoint "), "{message}");
    send(&input, &[("app", "a")], &["line"], &Receipt::default());
    assert_eq!(shut_down(component).await, (0, 0));
    assert_eq!(receiver.request_count.load(Ordering::SeqCst), 1);
}
