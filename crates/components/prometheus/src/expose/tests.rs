//! Tests of `prometheus.expose`.

use std::path::Path;

use bytes::Bytes;
use component::{ComponentHttp as _, HttpReply, Services};
use http::{Request, StatusCode};
use memory::Budget;
use model::flow::Consume as _;
use model::{Batch, Details, Exemplar, Labels, LayoutBuilder, Metadata, MetricType};
use syntax::Scope;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::*;

const OPEN_METRICS: &str = "application/openmetrics-text;version=1.0.0;escaping=allow-utf-8";

struct Harness {
    store: Arc<Store>,
    handler: ScrapeHandler,
    setup: Setup,
}

fn setup() -> Setup {
    Setup::detached("prometheus.expose.x", Path::new("/nowhere"), Services::default())
}

impl Harness {
    fn new(arguments: &str) -> Self {
        Self::with_memory(arguments, 1 << 30)
    }

    fn with_memory(arguments: &str, bytes: usize) -> Self {
        let budget = Box::leak(Box::new(Budget::new(bytes)));
        let arguments = syntax::decode_str(arguments, &Scope::new()).unwrap();
        let setup = setup();
        let store = Arc::new(Store::new(&arguments, budget, &setup).unwrap());

        Self { handler: ScrapeHandler::new(store.clone(), budget, &setup).unwrap(), store, setup }
    }

    async fn get(&self, accept: &str) -> HttpReply {
        let request = Request::get("/metrics").header("accept", accept).body(Bytes::new()).unwrap();

        self.handler.call(request).await
    }

    async fn page(&self, accept: &str) -> String {
        String::from_utf8(self.get(accept).await.body().to_vec()).unwrap()
    }

    async fn samples(&self) -> Vec<String> {
        self.page("").await.lines().filter(|line| !line.starts_with('#')).map(str::to_owned).collect()
    }
}

/// Builds a batch of one type from series of the form `name label=value`.
fn batch(kind: MetricType, timestamp: i64, rows: &[(&str, f64)]) -> Batch {
    let metadata =
        Metadata { family: "renamed".into(), kind, help: "A \"b\"\n".into(), unit: "".into() }.shared();
    let metadata = (kind != MetricType::Unknown).then_some(&metadata);

    let mut builder = LayoutBuilder::default();
    for (series, _) in rows {
        let pairs = series.split(' ').map(|word| word.split_once('=').unwrap_or(("__name__", word)));
        builder.push_with_metadata(pairs.collect::<Labels>().iter(), metadata).unwrap();
    }

    let values: Vec<f64> = rows.iter().map(|(_, value)| *value).collect();
    Batch::new(1, Arc::new(builder.finish()), timestamp, values)
}

fn untyped(timestamp: i64, rows: &[(&str, f64)]) -> Batch {
    batch(MetricType::Unknown, timestamp, rows)
}

#[tokio::test]
async fn families_from_several_batches_are_contiguous_and_ordered() {
    let harness = Harness::new("");

    let rows = [("h_sum a=1", 9.5), ("h_bucket a=1 le=+Inf", 3.0), ("h_bucket a=2 le=+Inf", 1.0)];
    harness.store.insert(&batch(MetricType::Histogram, 1, &rows));
    harness.store.insert(&untyped(1, &[("h_other http.route=/", 1.0)]));
    let rows = [("h_bucket a=1 le=10", 2.0), ("h_count a=1", 3.0), ("h_bucket a=1 le=2", 1.0)];
    harness.store.insert(&batch(MetricType::Histogram, 1, &rows));

    let expected = r#"# HELP h A "b"\n
# TYPE h histogram
h_bucket{a="1",le="2"} 1
h_bucket{a="1",le="10"} 2
h_bucket{a="1",le="+Inf"} 3
h_count{a="1"} 3
h_sum{a="1"} 9.5
h_bucket{a="2",le="+Inf"} 1
# TYPE h_other untyped
h_other{http_route="/"} 1
"#;
    assert_eq!(harness.page("application/openmetrics-text").await, expected);
}

#[tokio::test]
async fn open_metrics_has_exemplars_timestamps_and_quoted_names() {
    let harness = Harness::new("enable_open_metrics = true\ninclude_timestamps = true");
    let exemplar =
        Exemplar { labels: [("trace_id", "7")].into_iter().collect(), value: 2.0, timestamp: None };
    let details = Details { exemplars: [(0, exemplar)].into(), ..Details::default() };

    harness
        .store
        .insert(&batch(MetricType::Counter, 1500, &[("a.b_total c.d=e", 4.0)]).with_details(details));

    let expected = r#"# HELP "a.b" A \"b\"\n
# TYPE "a.b" counter
{"a.b_total","c.d"="e"} 4 1.500 # {trace_id="7"} 2
# EOF
"#;
    assert_eq!(harness.page(OPEN_METRICS).await, expected);
    assert_eq!(harness.samples().await, [r#"a_b_total{c_d="e"} 4 1500"#]);
}

#[tokio::test]
async fn only_newer_samples_and_markers_take_effect() {
    let harness = Harness::new("");
    let first = untyped(10, &[("a", 1.0), ("b", 1.0)]);
    harness.store.insert(&first);

    harness.store.insert(&untyped(9, &[("a", 2.0)]));
    harness.store.insert(&untyped(11, &[("b", 2.0)]));
    harness.store.insert(&Batch::markers(1, first.layout.clone(), 9));
    assert_eq!(harness.samples().await, ["a 1", "b 2"]);

    harness.store.insert(&Batch::markers(1, first.layout, 12));
    assert_eq!(harness.page("").await, "");
}

#[tokio::test(start_paused = true)]
async fn expired_series_free_capacity_within_the_series_limit() {
    let harness = Harness::new("series_limit = 2\nexpiration = \"1m\"");
    harness.store.insert(&untyped(1, &[("a", 1.0), ("b", 1.0)]));

    tokio::time::advance(Duration::from_secs(40)).await;
    harness.store.insert(&untyped(2, &[("c", 2.0), ("b", 2.0)]));
    assert_eq!(harness.samples().await, ["a 1", "b 2"]);
    assert!(harness.setup.metrics().text().contains("expose_dropped_samples_total 1"));

    tokio::time::advance(Duration::from_secs(40)).await;
    assert_eq!(harness.samples().await, ["b 2"]);
    assert!(harness.store.sweep().is_rejecting);

    harness.store.insert(&untyped(3, &[("c", 3.0)]));
    assert_eq!(harness.samples().await, ["b 2", "c 3"]);
}

#[tokio::test]
async fn series_and_unsent_pages_stay_within_the_memory_budget() {
    let harness = Harness::with_memory("series_limit = 0", 400_000);
    for number in 0..1000 {
        harness.store.insert(&untyped(1, &[(&format!("a n={number:0200}"), 1.0)]));
    }

    let summary = harness.store.sweep();
    assert!(summary.is_rejecting && (100..500).contains(&summary.series), "{}", summary.series);

    let mut unsent = Vec::new();
    for _ in 0..10 {
        unsent.push(harness.get("").await);
    }
    assert_eq!(unsent[0].status(), StatusCode::OK);
    assert_eq!(unsent[9].status(), StatusCode::SERVICE_UNAVAILABLE);

    drop(unsent);
    assert_eq!(harness.samples().await.len(), summary.series);
}

#[tokio::test(start_paused = true)]
async fn idle_series_yield_to_new_ones_at_the_memory_limit_once_they_are_scraped() {
    let harness = Harness::with_memory("series_limit = 0\nexpiration = \"24h\"", 400_000);
    let insert = |number: usize| harness.store.insert(&untyped(1, &[(&format!("a n={number:0200}"), 1.0)]));
    let has_new_series = || {
        let rows = harness.store.snapshot().rows;
        rows.iter().any(|(_, sample)| sample.timestamp == 2)
    };
    let insert_new = || harness.store.insert(&untyped(2, &[(&format!("b n={:0200}", 0), 1.0)]));
    (0..1000).for_each(insert);

    tokio::time::advance(Duration::from_secs(301)).await;
    insert_new();
    assert!(!has_new_series());

    insert_new();
    assert!(has_new_series());
}

#[tokio::test]
async fn own_listener_and_component_path_serve_the_same_series() {
    let arguments = "http {\nlisten_address = \"127.0.0.1\"\nlisten_port = 0\n}";
    let setup = setup();
    let (expose, exports) =
        Expose::build(syntax::decode_str(arguments, &Scope::new()).unwrap(), &setup).unwrap();
    exports.receiver.consume(untyped(1, &[("a", 1.0)]));

    let request = Request::get("/metrics").body(Bytes::new()).unwrap();
    let page = setup.http_handler().unwrap().call(request).await.into_body();
    assert_eq!(page, "# TYPE a untyped\na 1\n");

    let mut stream = tokio::net::TcpStream::connect(expose.listeners.addresses()[0]).await.unwrap();
    stream.write_all(b"GET /metrics HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n").await.unwrap();
    let mut response = Vec::new();
    stream.read_to_end(&mut response).await.unwrap();
    assert!(response.starts_with(b"HTTP/1.1 200") && response.ends_with(&page));
}
