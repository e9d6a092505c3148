//! Tests of the first points of `spanmetrics` series, and of their continuity through evictions and reloads.

use std::collections::BTreeMap;
use std::path::Path;

use component::{Buffering as _, Fanout, Flush, Services, Setup, Transform};
use otelcol_components::Consumer;
use otelcol_components::connector::spanmetrics::SpanMetrics;
use otlp::{Kind, Otlp, Telemetry, to_json};
use serde_json::Value;
use testkit::CollectedTelemetry;

use crate::pipeline::export_request;
use crate::support::scope;

const EXPLICIT: &str = "histogram { explicit {} }";
const CALLS: &str = "traces.span.metrics.calls";
const DURATION: &str = "traces.span.metrics.duration";
const EVENTS: &str = "traces.span.metrics.events";

/// A connector, and all points that its instances have emitted.
struct Connector {
    instance: SpanMetrics,
    setup: Setup,
    output: Consumer,
    next: Fanout<Otlp>,
    collected: CollectedTelemetry,
    /// By service and metric name, in order of arrival.
    points: BTreeMap<(String, String), Vec<Value>>,
}

fn instance(settings: &str, output: &Consumer, setup: &Setup) -> SpanMetrics {
    let source = format!("{settings}\noutput {{ metrics = [to] }}");
    SpanMetrics::new(&syntax::decode_str(&source, &scope(output)).unwrap(), setup).unwrap()
}

fn integer(value: &Value) -> u64 {
    value.as_str().map_or(0, |digits| digits.parse().unwrap())
}

impl Connector {
    fn new(settings: &str) -> Self {
        let (output, collected) = (Consumer::new("to"), CollectedTelemetry::default());
        output.fill(collected.clone());
        let setup = Setup::detached(SpanMetrics::NAME, Path::new("/nowhere"), Services::default());
        let next = Fanout::new(vec![output.clone()], &setup).unwrap();

        Self {
            instance: instance(settings, &output, &setup),
            setup,
            output,
            next,
            collected,
            points: BTreeMap::new(),
        }
    }

    /// Sends spans of 3 ms that have one event each.
    fn send(&self, service: &str, spans: usize) {
        let request = export_request(&[("service.name", service)], |items| {
            for _ in 0..spans {
                items.span(|span| {
                    span.start_time(1);
                    span.end_time(3_000_001);
                    span.event(|event| event.attribute("type", &"io".into()));
                });
            }
        });
        self.instance.apply(Telemetry::validate(Kind::Traces, request).unwrap(), &self.next);
    }

    fn flush(&self) {
        self.instance.release(Flush::All, &self.next);
    }

    /// Replaces the instance like a reload. A call that was in progress adds a span to the previous one.
    fn reload(&mut self, settings: &str) {
        let mut current = instance(settings, &self.output, &self.setup);
        current.inherit(&self.instance);

        self.send("shop", 1);
        self.flush();
        self.instance = current;
    }

    fn points(&mut self, service: &str, metric: &str) -> &[Value] {
        for part in self.collected.take().iter().flat_map(Telemetry::parts) {
            let request: Value = serde_json::from_str(&to_json(Kind::Metrics, &part.bytes)).unwrap();

            for group in request["resourceMetrics"].as_array().unwrap() {
                let service = group["resource"]["attributes"][0]["value"]["stringValue"].as_str().unwrap();
                for metric in group["scopeMetrics"][0]["metrics"].as_array().unwrap() {
                    let data =
                        ["sum", "histogram", "exponentialHistogram"].iter().find_map(|kind| metric.get(kind));
                    let key = (service.to_owned(), metric["name"].as_str().unwrap().to_owned());
                    let points = data.unwrap()["dataPoints"].as_array().unwrap();
                    self.points.entry(key).or_default().extend_from_slice(points);
                }
            }
        }
        &self.points[&(service.to_owned(), metric.to_owned())]
    }

    /// Returns the values of a series, and checks that Prometheus would accept their timestamps.
    fn values(&mut self, service: &str, metric: &str) -> Vec<u64> {
        let points = self.points(service, metric);

        let milliseconds =
            Vec::from_iter(points.iter().map(|point| integer(&point["timeUnixNano"]) / 1_000_000));
        assert!(milliseconds.is_sorted_by(|earlier, later| earlier < later), "{milliseconds:?}");
        points.iter().map(|point| integer(point.get("asInt").unwrap_or(&point["count"]))).collect()
    }
}

#[test]
fn every_new_series_has_a_zero_and_then_its_value() {
    for histogram in [EXPLICIT, "histogram { exponential {} }"] {
        let mut connector = Connector::new(&format!("{histogram}\nevents {{\nenabled = true\n}}"));
        for spans in [3, 2] {
            connector.send("shop", spans);
            connector.flush();
        }

        for metric in [CALLS, DURATION, EVENTS] {
            assert_eq!(connector.values("shop", metric), [0, 3, 5], "{metric}");

            let [zero, first, second] = connector.points("shop", metric) else { unreachable!() };
            for field in ["startTimeUnixNano", "scale", "explicitBounds", "attributes"] {
                assert!(zero[field] == first[field] && first[field] == second[field], "{field} of {metric}");
            }
            assert!(integer(&zero["startTimeUnixNano"]) < integer(&zero["timeUnixNano"]));
        }
    }
}

#[test]
fn deltas_have_no_zero_and_cover_adjacent_periods() {
    let mut connector = Connector::new(&format!("{EXPLICIT}\naggregation_temporality = \"DELTA\""));
    for spans in [3, 2] {
        connector.send("shop", spans);
        connector.flush();
    }

    assert_eq!(connector.values("shop", DURATION), [3, 2]);
    let points = connector.points("shop", CALLS);
    assert_eq!(points[0]["timeUnixNano"], points[1]["startTimeUnixNano"]);
}

#[test]
fn evicted_series_restarts_from_a_zero_after_its_last_point() {
    let mut connector = Connector::new(&format!("{EXPLICIT}\nmetrics_expiration = \"1ns\""));
    for spans in [3, 4] {
        connector.send("shop", spans);
        connector.flush();
    }

    for metric in [CALLS, DURATION] {
        assert_eq!(connector.values("shop", metric), [0, 3, 0, 4], "{metric}");
    }
}

#[test]
fn reload_keeps_the_totals_and_the_instance_id() {
    let settings = format!("{EXPLICIT}\ninclude_collector_instance_id = true");
    let mut connector = Connector::new(&settings);
    connector.send("shop", 3);
    connector.flush();

    connector.reload(&format!("{settings}\nmetrics_flush_interval = \"5s\"\nexemplars {{ enabled = true }}"));
    connector.send("shop", 2);
    connector.flush();

    for metric in [CALLS, DURATION] {
        assert_eq!(connector.values("shop", metric), [0, 3, 6], "{metric}");
    }
}

#[test]
fn reload_with_other_buckets_flushes_the_totals_and_restarts_them() {
    let mut connector = Connector::new(EXPLICIT);
    connector.send("shop", 3);

    connector.reload("histogram { explicit { buckets = [\"1s\"] } }");
    connector.send("shop", 5);
    connector.flush();

    for metric in [CALLS, DURATION] {
        assert_eq!(connector.values("shop", metric), [0, 4, 0, 5], "{metric}");
    }
}
