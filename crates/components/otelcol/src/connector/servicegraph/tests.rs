//! Tests of the series of a service graph, also across reloads.

use std::path::Path;

use component::{Metrics, Services};
use serde_json::{Value as Json, json};
use testkit::CollectedTelemetry;

use super::*;

struct Harness {
    graph: ServiceGraph,
    setup: Setup,
    next: Fanout<Otlp>,
    collected: CollectedTelemetry,
}

fn build(settings: &str, setup: &Setup) -> ServiceGraph {
    let arguments = syntax::decode_str(&format!("{settings}\noutput {{}}"), &syntax::Scope::new()).unwrap();
    ServiceGraph::new(&arguments, setup).unwrap()
}

impl Harness {
    fn new(settings: &str) -> Self {
        let setup = Setup::detached("servicegraph", Path::new("/nowhere"), Services::default());
        let (output, collected) = (Consumer::new("exporter"), CollectedTelemetry::default());
        output.fill(collected.clone());

        Self {
            graph: build(settings, &setup),
            next: Fanout::new(vec![output], &setup).unwrap(),
            setup,
            collected,
        }
    }

    fn reload(&mut self, settings: &str) {
        let mut graph = build(settings, &self.setup);
        graph.inherit(&self.graph);
        std::mem::replace(&mut self.graph, graph).release(Flush::All, &self.next);
    }

    fn send(&self, role: Role, service: &str, trace: u32) {
        let (kind, id_field) = if role == Role::Client { (3, "spanId") } else { (2, "parentSpanId") };
        let span = json!({"traceId": format!("{trace:032x}"), id_field: "0000000000000001", "kind": kind});
        let resource = json!({"attributes": [{"key": "service.name", "value": {"stringValue": service}}]});
        let request = json!({"resourceSpans": [{"resource": resource, "scopeSpans": [{"spans": [span]}]}]});

        let bytes = otlp::from_json(Kind::Traces, request.to_string().as_bytes()).unwrap();
        self.graph.apply(Telemetry::validate(Kind::Traces, bytes.into()).unwrap(), &self.next);
    }

    fn request(&self, client: &str, trace: u32) {
        self.send(Role::Client, client, trace);
        self.send(Role::Server, "shop", trace);
    }

    /// Flushes, and returns all counts of the only series so far. Its histograms must agree, and its
    /// timestamps must increase.
    fn counts(&self) -> Vec<u64> {
        self.graph.release(Flush::All, &self.next);

        let number = |value: &Json| value.as_str().map_or(0, |text| text.parse::<u64>().unwrap());
        let mut counts = Vec::new();
        let mut previous_ms = 0;
        for part in self.collected.take().iter().flat_map(Telemetry::parts) {
            let request: Json = serde_json::from_str(&otlp::to_json(Kind::Metrics, &part.bytes)).unwrap();

            for resource in request["resourceMetrics"].as_array().unwrap() {
                let metrics = &resource["scopeMetrics"][0]["metrics"];
                let total = &metrics[0]["sum"]["dataPoints"][0];
                for histogram in [2, 3] {
                    let count = &metrics[histogram]["histogram"]["dataPoints"][0]["count"];
                    assert_eq!(number(count), number(&total["asInt"]));
                }

                let time_ms = number(&total["timeUnixNano"]) / 1_000_000;
                assert!(std::mem::replace(&mut previous_ms, time_ms) < time_ms);
                counts.push(number(&total["asInt"]));
            }
        }
        counts
    }
}

#[test]
fn new_series_gets_a_zero_before_its_first_value() {
    let harness = Harness::new("");
    harness.request("web", 1);
    harness.request("web", 2);

    assert_eq!(harness.counts(), [0, 2]);
    assert_eq!(harness.counts(), [2]);
}

#[test]
fn reload_keeps_totals_and_unpaired_spans() {
    let mut harness = Harness::new("");
    harness.request("web", 1);
    harness.send(Role::Client, "web", 2);

    harness.reload("metrics_flush_interval = \"5s\"");
    harness.send(Role::Server, "shop", 2);

    assert_eq!(harness.counts(), [0, 2]);
}

#[test]
fn new_buckets_flush_and_restart_the_series() {
    let mut harness = Harness::new("");
    harness.request("web", 1);
    harness.request("web", 2);
    harness.send(Role::Client, "web", 3);

    harness.reload("latency_histogram_buckets = [\"1s\"]");
    harness.send(Role::Server, "shop", 3);

    assert_eq!(harness.counts(), [0, 2, 0, 1]);
}

#[test]
fn idle_series_yield_to_new_ones_at_the_memory_limit() {
    static BUDGET: memory::Budget = memory::Budget::new(80_000);
    let mut harness = Harness::new("metrics_flush_interval = \"0s\"");
    harness.graph.limit = StateLimit::with_budget(&BUDGET, &Metrics::detached(), "x", "series", 4).unwrap();

    for round in 0..50 {
        harness.request("steady", round);
        harness.request(&format!("preview-{round}"), round);
        harness.graph.release(Flush::Due, &harness.next);
    }

    let table = harness.graph.series.lock();
    let series = || table.by_key.values();
    let steady = series().find(|series| series.total.flushed.requests == 50).unwrap();
    assert_eq!(harness.graph.dropped.get(), 0);
    assert!(series().count() < 50 && series().any(|series| series.total.start > steady.total.start));
}
