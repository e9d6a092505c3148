//! The recipes for Datadog and New Relic meet the documented limits with large items.

use std::io::Read as _;

use harness::backends::page::Recipe;
use harness::{Collector, free_port};
use otlp::Kind;
use serde_json::{Value, json};
use testkit::server::{Server, build_response};

/// With 5,000 bytes each, the items of a signal exceed both size limits.
const ITEMS: usize = 300;

struct Vendor {
    recipe: &'static str,
    sends_deltas: bool,
    key_header: &'static str,
    max_request_bytes: usize,
    max_attribute_length: usize,
}

/// Returns the recipe of a vendor behind a receiver, with the API key `key`.
fn configuration(vendor: &Vendor, port: u16, url: &str) -> String {
    let recipe = Recipe::read(vendor.recipe).destination(&format!("{url}/"));
    let [metrics, logs, traces] = [recipe.metrics, recipe.logs, recipe.traces].map(Option::unwrap);
    let text = recipe.text.replace("sys.env(", "coalesce(\"key\", ");

    format!(
        r#"{text}
        otelcol.receiver.otlp "default" {{
            http {{ endpoint = "127.0.0.1:{port}" }}
            output {{
                metrics = [{metrics}]
                logs    = [{logs}]
                traces  = [{traces}]
            }}
        }}"#
    )
}

/// Returns a request whose metric is a cumulative counter.
fn request(kind: Kind) -> Value {
    let now = otlp::now();
    let item = |number: usize| {
        let text = format!("item-{number}-{}", "x".repeat(5000));
        json!({
            "attributes": [{"key": "text", "value": {"stringValue": text}}],
            "startTimeUnixNano": now,
            "timeUnixNano": now + 1,
            "asInt": 1,
        })
    };
    let items: Vec<_> = (0..ITEMS).map(item).collect();

    match kind {
        Kind::Traces => json!({"resourceSpans": [{"scopeSpans": [{"spans": items}]}]}),
        Kind::Logs => json!({"resourceLogs": [{"scopeLogs": [{"logRecords": items}]}]}),
        Kind::Metrics => {
            let sum = json!({"dataPoints": items, "aggregationTemporality": 2, "isMonotonic": true});
            json!({"resourceMetrics": [{"scopeMetrics": [{"metrics": [{"name": "orders", "sum": sum}]}]}]})
        }
    }
}

async fn check(vendor: Vendor) {
    let server = Server::start(|_| build_response(202, "")).await;
    let port = free_port();
    let collector =
        Collector::with(&configuration(&vendor, port, &server.url(""))).experimental().start().await;

    for kind in Kind::ALL {
        let path = format!("/v1/{}", kind.name());
        let body = request(kind).to_string().into_bytes();
        collector.push(port, &path, &[("content-type", "application/json")], body).await;

        let mut received = String::new();
        testkit::until(&path, || {
            for request in server.take().iter().filter(|request| request.uri().path().ends_with(&path)) {
                assert_eq!(request.headers()[vendor.key_header], "key");
                assert_eq!(request.headers()["content-type"], "application/x-protobuf");

                let mut body = Vec::new();
                flate2::read::GzDecoder::new(&request.body()[..]).read_to_end(&mut body).unwrap();
                assert!(body.len() < vendor.max_request_bytes, "{path}: {} bytes", body.len());
                received += &otlp::to_json(kind, &body);
            }
            received.matches("item-").count() == ITEMS
        })
        .await;

        assert!(received.split('"').all(|text| text.len() <= vendor.max_attribute_length), "{path}");
        let has_deltas = received.contains(r#""aggregationTemporality":1"#);
        assert_eq!(has_deltas, vendor.sends_deltas && kind == Kind::Metrics);
    }
}

#[tokio::test]
async fn datadog_recipe_sends_deltas_within_the_limits() {
    check(Vendor {
        recipe: "Datadog",
        sends_deltas: true,
        key_header: "dd-api-key",
        max_request_bytes: 500_000,
        max_attribute_length: usize::MAX,
    })
    .await;
}

#[tokio::test]
async fn new_relic_recipe_truncates_values_and_stays_within_the_limits() {
    check(Vendor {
        recipe: "New Relic",
        sends_deltas: false,
        key_header: "api-key",
        max_request_bytes: 1_000_000,
        max_attribute_length: 4095,
    })
    .await;
}
