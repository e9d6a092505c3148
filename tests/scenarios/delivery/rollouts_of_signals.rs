//! Rollouts of nodes that forward log lines, spans and OTLP metrics.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use harness::{Collector, TIMEOUT, free_port, sleep_secs, wait_until};
use testkit::server::{Server, build_response};

const CONFIG: &str = r#"
otelcol.receiver.otlp "in" {
    http { endpoint = sys.env("LISTEN") }
    output {
        traces  = [otelcol.exporter.otlphttp.out.input]
        metrics = [otelcol.exporter.otlphttp.out.input]
        logs    = [otelcol.exporter.loki.out.input]
    }
}
otelcol.exporter.otlphttp "out" {
    client {
        endpoint    = sys.env("URL")
        compression = "none"
    }
}
otelcol.exporter.loki "out" { forward_to = [loki.write.out.receiver] }
loki.write "out" {
    endpoint { url = sys.env("URL") + "/v1/logs" }
}
"#;

/// The name of a signal, and a request with one item.
type Item = (&'static str, &'static str);

const SPAN: Item = ("traces", r#"{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"checkout"}]}]}]}"#);
const POINT: Item = (
    "metrics",
    r#"{"resourceMetrics":[{"scopeMetrics":[{"metrics":[{"name":"m","gauge":{"dataPoints":[{"asInt":1}]}}]}]}]}"#,
);
const LINE: Item =
    ("logs", r#"{"resourceLogs":[{"scopeLogs":[{"logRecords":[{"body":{"stringValue":"a"}}]}]}]}"#);

/// A receiver whose path begins with the status of its response.
struct Fixture {
    config: String,
    dir: tempfile::TempDir,
    receiver: Server,
    is_down: Arc<AtomicBool>,
    has_key: bool,
}

impl Fixture {
    async fn start() -> Self {
        Self::with_config(CONFIG).await
    }

    async fn with_config(config: &str) -> Self {
        Self::requiring(None, config).await
    }

    /// The nodes forward the sender's tenant in `header`, without which the receiver denies a request.
    async fn forwarding(header: &'static str) -> Self {
        let config = CONFIG.replace("http { ", "http { include_metadata = true\n");
        let config = config.replace("client {", "client { auth = otelcol.auth.headers.all.handler");
        let block = format!("header {{ key = {header:?}\nfrom_context = \"tenant\" }}");
        Self::requiring(Some(header), &format!("{config}otelcol.auth.headers \"all\" {{ {block} }}")).await
    }

    async fn requiring(header: Option<&'static str>, config: &str) -> Self {
        let dir = tempfile::tempdir().unwrap();

        let is_down = Arc::new(AtomicBool::new(false));
        let outage = is_down.clone();
        let receiver = Server::start(move |request| {
            let lacks_header =
                header.is_some_and(|name| request.headers().get(name).is_none_or(|value| value != "shop"));
            if lacks_header {
                return build_response(401, "");
            }

            let status = request.uri().path()[1..4].parse().unwrap();
            build_response(if outage.load(Relaxed) { 503 } else { status }, "")
        });
        Self { config: config.to_owned(), dir, receiver: receiver.await, is_down, has_key: false }
    }

    fn start_node(&self, name: &str, peer: Option<&Collector>, status: u16) -> Collector {
        self.start_node_with_url(name, peer, self.receiver.url(&format!("/{status}")))
    }

    fn start_node_with_url(&self, name: &str, peer: Option<&Collector>, url: String) -> Collector {
        let environment = [
            ("LISTEN", format!("127.0.0.1:{}", free_port())),
            ("URL", url),
            ("AWS_ACCESS_KEY_ID", "key".into()),
            ("AWS_SECRET_ACCESS_KEY", "secret".into()),
            ("AWS_EC2_METADATA_DISABLED", "true".into()),
        ];
        let mut launcher = Collector::with(&self.config).experimental().envs(environment);
        if self.has_key {
            let file = self.dir.path().join(format!("{name}.key"));
            std::fs::write(&file, "the key of this cluster").unwrap();
            launcher = launcher.flag(format!("--cluster.key-file={}", file.display()));
        }

        launcher.node(name, peer).spawn()
    }

    async fn wait_until_stored(&self, items: &[Item]) {
        let mut missing: Vec<String> = items.iter().map(|(signal, _)| format!("/200/v1/{signal}")).collect();
        testkit::until("every item is stored", || {
            // A probe has at most one byte.
            for request in self.receiver.take().iter().filter(|request| request.body().len() > 1) {
                missing.retain(|path| path != request.uri().path());
            }
            missing.is_empty()
        })
        .await;
    }
}

async fn assert_is_stopped_by(node: &Collector, writer: &str) {
    wait_until("the node reports the cause", TIMEOUT, async || {
        let (status, body) = node.ready().await;
        assert_ne!(status, 200, "the node is ready although {writer} cannot deliver");
        body.contains(&format!("{writer} cannot deliver"))
    })
    .await;
}

async fn push(node: &Collector, (signal, body): Item) {
    node.wait_until_ready().await;

    let client = net::Client::new(&<_>::default(), <_>::default()).unwrap();
    let request = http::Request::post(format!("http://{}/v1/{signal}", node.variable("LISTEN")))
        .header("tenant", "shop");
    let request = request.header("content-type", "application/json").body(bytes::Bytes::from(body).into());
    assert_eq!(client.send(request.unwrap()).await.unwrap().status(), 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn backlog_of_every_signal_leaves_with_its_node() {
    let fixture = Fixture::start().await;
    let old = fixture.start_node("old", None, 503);
    for item in [SPAN, POINT, LINE] {
        push(&old, item).await;
    }

    let new = fixture.start_node("new", Some(&old), 200);
    new.wait_until_ready().await;
    old.stop().await;

    fixture.wait_until_stored(&[SPAN, POINT, LINE]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn denied_node_stays_unready_through_a_later_outage() {
    for (item, writer) in [(SPAN, "otelcol.exporter.otlphttp.out"), (LINE, "loki.write.out")] {
        let fixture = Fixture::start().await;
        let working = fixture.start_node("working", None, 200);

        // The second request shows that the node has seen the response to the first.
        for _ in 0..2 {
            push(&working, item).await;
            fixture.wait_until_stored(&[item]).await;
        }

        let denied = fixture.start_node("denied", Some(&working), 401);
        assert_is_stopped_by(&denied, writer).await;

        fixture.is_down.store(true, Relaxed);
        sleep_secs(3).await;
        assert_ne!(denied.ready().await.0, 200);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn forwarded_tenant_leaves_with_its_node_but_a_token_needs_encryption() {
    for (header, has_key, is_transferred) in
        [("X-Scope-OrgID", false, true), ("Authorization", false, false), ("Authorization", true, true)]
    {
        let fixture = Fixture { has_key, ..Fixture::forwarding(header).await };

        let old = fixture.start_node("old", None, 503);
        push(&old, SPAN).await;
        let new = fixture.start_node("new", Some(&old), 200);
        new.wait_until_ready().await;
        old.stop().await;
        new.stop().await;

        let mut stored = fixture.receiver.take();
        stored.retain(|request| request.uri().path() == "/200/v1/traces" && request.body().len() > 1);
        assert_eq!(stored.len(), usize::from(is_transferred), "{header}");
        assert!(stored.iter().all(|request| request.headers()[header] == "shop"));

        let log = old.log();
        assert_eq!(log.contains("stopped before all"), !is_transferred, "{log}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn denied_node_is_not_ready_beside_an_idle_peer() {
    let writers = [
        ("pyroscope.write", r#"endpoint { url = sys.env("URL") }"#),
        ("loki.write", r#"endpoint { url = sys.env("URL") }"#),
        ("otelcol.exporter.otlphttp", r#"client { endpoint = sys.env("URL") }"#),
        (
            "otelcol.exporter.awss3",
            "s3_uploader {\nendpoint = sys.env(\"URL\")\ns3_bucket = \"b\"\ns3_prefix = \"p\"\n}",
        ),
    ];

    for (writer, arguments) in writers {
        let fixture = Fixture::with_config(&format!("{writer} \"out\" {{ {arguments} }}")).await;
        let working = fixture.start_node("working", None, 200);
        working.wait_until_ready().await;

        let denied = fixture.start_node("denied", Some(&working), 401);
        assert_is_stopped_by(&denied, &format!("{writer}.out")).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn rollout_stops_although_the_receiver_requires_a_forwarded_header() {
    for header in ["X-Scope-OrgID", "Authorization"] {
        let fixture = Fixture::forwarding(header).await;
        let working = fixture.start_node("working", None, 200);
        for _ in 0..2 {
            push(&working, SPAN).await;
            fixture.wait_until_stored(&[SPAN]).await;
        }

        // A node that forwards credentials has none that could be wrong.
        let broken = match header {
            "Authorization" => fixture.start_node_with_url(
                "broken",
                Some(&working),
                format!("http://127.0.0.1:{}", free_port()),
            ),
            _ => fixture.start_node("broken", Some(&working), 403),
        };
        assert_is_stopped_by(&broken, "otelcol.exporter.otlphttp.out").await;

        let correct = fixture.start_node("correct", Some(&working), 200);
        correct.wait_until_ready().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn node_with_a_mistyped_backend_is_not_ready() {
    let config = r#"otelcol.exporter.loadbalancing "out" {
        resolver { static { hostnames = [sys.env("URL")] } }
        protocol { otlp { client { tls { insecure = true } } } }
    }"#;
    let fixture = Fixture::with_config(config).await;
    let backend = Server::start(|_| build_response(200, "")).await;
    let working = fixture.start_node_with_url("working", None, backend.address().to_string());
    working.wait_until_ready().await;

    let broken = fixture.start_node_with_url("broken", Some(&working), format!("127.0.0.1:{}", free_port()));
    assert_is_stopped_by(&broken, "otelcol.exporter.loadbalancing.out/backends").await;
}
