//! Tests of the memory limit. The integration tests cover the generated metrics.

use std::path::Path;

use component::{Metrics, Services};
use serde_json::json;

use super::*;

struct Fixture {
    connector: SpanMetrics,
    next: Fanout<Otlp>,
}

impl Fixture {
    fn new(budget: &'static memory::Budget) -> Self {
        let source = "histogram {\nexplicit {}\n}\noutput {}";
        let arguments: Arguments = syntax::decode_str(source, &syntax::Scope::new()).unwrap();
        let setup =
            Setup::detached("otelcol.connector.spanmetrics.x", Path::new("/nowhere"), Services::default());

        let mut connector = SpanMetrics::new(&arguments, &setup).unwrap();
        connector.limit = StateLimit::with_budget(budget, &Metrics::detached(), "x", "series", 4).unwrap();
        connector.arguments.metrics_flush_interval = Duration::ZERO;

        Self { connector, next: Fanout::new(Vec::new(), &setup).unwrap() }
    }

    /// Sends one span for each name.
    fn send(&self, service: &str, names: std::ops::Range<usize>) {
        let attribute = json!({"key": "service.name", "value": {"stringValue": service}});
        let spans: Vec<_> = names.map(|name| json!({"name": name.to_string()})).collect();
        let resource = json!({"resource": {"attributes": [attribute]}, "scopeSpans": [{"spans": spans}]});
        let request = json!({"resourceSpans": [resource]}).to_string();

        let bytes = otlp::from_json(Kind::Traces, request.as_bytes()).unwrap();
        self.connector.apply(Telemetry::validate(Kind::Traces, bytes.into()).unwrap(), &self.next);
    }

    fn flush(&self) {
        self.connector.release(Flush::Due, &self.next);
    }

    /// Returns the value of each series of calls, and whether it is an overflow series.
    fn calls(&self) -> Vec<(u64, bool)> {
        let state = self.connector.state.lock();
        let calls = state.resources.values().flat_map(|resource| resource.calls.values());

        calls
            .map(|series| (series.total.flushed + series.total.pending.unwrap_or(0), series.is_overflow))
            .collect()
    }
}

#[test]
fn spans_beyond_the_memory_limit_are_counted_in_overflow_series() {
    static BUDGET: memory::Budget = memory::Budget::new(80_000);
    let fixture = Fixture::new(&BUDGET);

    for service in 0..20 {
        fixture.send(&service.to_string(), 0..20);
    }

    let calls = fixture.calls();
    assert!(fixture.connector.state.lock().resources.len() == 2 && calls.len() < 20);
    assert_eq!(calls.iter().map(|(value, _)| value).sum::<u64>(), 400);
}

#[test]
fn replaced_pods_yield_to_new_ones_and_live_series_keep_their_totals() {
    static BUDGET: memory::Budget = memory::Budget::new(1 << 20);
    let fixture = Fixture::new(&BUDGET);

    for pod in 0..50 {
        fixture.send("steady", 0..1);
        fixture.send(&format!("pod-{pod}"), 0..20);
        fixture.flush();

        assert!(fixture.calls().iter().all(|(_, is_overflow)| !is_overflow), "pod {pod}");
    }

    assert!(fixture.calls().contains(&(50, false)));
    assert!(fixture.connector.state.lock().resources.len() < 10);
}

#[test]
fn idle_series_of_a_live_resource_yield_to_its_new_ones() {
    static BUDGET: memory::Budget = memory::Budget::new(1 << 20);
    let fixture = Fixture::new(&BUDGET);

    for round in 0..50 {
        fixture.send("shop", 20 * round..20 * (round + 1));
        fixture.flush();

        assert!(fixture.calls().iter().all(|(_, is_overflow)| !is_overflow), "round {round}");
    }
}

#[test]
fn series_with_spans_in_the_previous_period_is_not_evicted() {
    static BUDGET: memory::Budget = memory::Budget::new(1 << 20);
    let fixture = Fixture::new(&BUDGET);
    fixture.send("first", 0..1);
    fixture.send("first", 0..1);
    fixture.flush();

    fixture.send("second", 0..1000);

    assert!(fixture.calls().contains(&(2, false)));
}

#[test]
fn idle_series_yield_while_the_process_is_short_of_memory() {
    static BUDGET: memory::Budget = memory::Budget::new(1 << 30);
    let fixture = Fixture::new(&BUDGET);
    let series_after_yielding = || {
        fixture.connector.yield_to_others(&BUDGET, &mut fixture.connector.state.lock());
        fixture.calls()
    };

    fixture.send("deleted", 0..20);
    for _ in 0..3 {
        fixture.send("live", 0..1);
        fixture.flush();
    }
    assert_eq!(series_after_yielding().len(), 21);

    BUDGET.observe(1 << 30);
    assert_eq!(series_after_yielding(), [(3, false)]);
}

#[test]
fn instance_has_the_attributes_of_its_latest_process() {
    static BUDGET: memory::Budget = memory::Budget::new(1 << 20);
    let fixture = Fixture::new(&BUDGET);

    for version in [Some("1"), Some("2"), None] {
        let pairs = [("service.name", Some("db")), ("service.instance.id", Some("0")), ("version", version)];
        let attributes = pairs
            .iter()
            .filter_map(|(key, text)| Some(json!({"key": key, "value": {"stringValue": (*text)?}})));
        let resource =
            json!({"resource": {"attributes": Vec::from_iter(attributes)}, "scopeSpans": [{"spans": [{}]}]});

        let bytes =
            otlp::from_json(Kind::Traces, json!({"resourceSpans": [resource]}).to_string().as_bytes());
        fixture
            .connector
            .apply(Telemetry::validate(Kind::Traces, bytes.unwrap().into()).unwrap(), &fixture.next);
    }

    let state = fixture.connector.state.lock();
    let versions = state.resources.values().map(|series| {
        Resource::new(&series.resource_message).attributes().get("version").unwrap().to_text().into_owned()
    });
    assert_eq!(Vec::from_iter(versions), ["2"]);
}

#[test]
fn large_flush_has_every_point_in_requests_below_a_mebibyte() {
    static BUDGET: memory::Budget = memory::Budget::new(1 << 30);
    let fixture = Fixture::new(&BUDGET);
    fixture.send("shop", 0..4500);

    let period = otlp::encode::TimeRange { start: 1_000_000_000, end: 61_000_000_000 };
    let output = fixture.connector.emit(&mut fixture.connector.state.lock().resources, period);

    // Calls and durations each have a zero and a value.
    assert_eq!(output.items(), 4 * 4500);
    for part in output.parts() {
        assert!(part.bytes.len() < 1 << 20);
        assert_eq!(Telemetry::validate(Kind::Metrics, part.bytes.clone()).unwrap().items(), part.items);
    }
}
