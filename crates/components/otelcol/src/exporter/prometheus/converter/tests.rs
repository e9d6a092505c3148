//! Tests that cached chunks follow the series, and never change the output.

use std::collections::HashMap;
use std::ops::Range;
use std::path::Path;

use component::Services;
use memory::Budget;
use otlp::{MetricKind, RequestWriter, Temporality};
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use super::*;

/// A point of a histogram, which becomes four series.
#[derive(Clone, Copy)]
struct TestPoint {
    route: u32,
    /// The time in milliseconds, and also the count.
    time: u64,
}

fn exporter(budget: &'static Budget) -> Converter {
    let setup = Setup::detached("x", Path::new("/nowhere"), Services::default());
    let source = "forward_to = []\ninclude_target_info = false\nhonor_metadata = true";
    let arguments = syntax::decode_str(source, &syntax::Scope::new()).unwrap();

    Converter { chunks: PushCache::new(budget), ..Converter::new(&arguments, &setup).unwrap() }
}

fn points(routes: Range<u32>, time: u64) -> Vec<TestPoint> {
    routes.map(|route| TestPoint { route, time }).collect()
}

/// Converts an export in which each point is a metric of its own, with its attributes in a random order.
fn export(exporter: &Converter, help: &str, points: &[TestPoint], rng: &mut StdRng) -> Batch {
    let mut write_metric = |metric: &mut otlp::MetricWriter<'_>, TestPoint { route, time }: TestPoint| {
        let mut attributes = [("route", format!("/{route}")), ("method", "GET".to_owned())];
        attributes.shuffle(rng);

        metric.name(&format!("latency{}", route % 3));
        metric.description(help);
        metric.data(MetricKind::Histogram, |data| {
            data.temporality(Temporality::CUMULATIVE);
            data.histogram_point(|point| {
                point.time(time * 1_000_000);
                point.count(time);
                point.sum(f64::from(route));
                point.bucket_counts([u64::from(route), 0]);
                point.explicit_bounds([0.5]);
                attributes.iter().for_each(|(key, value)| point.attribute(key, &value.as_str().into()));
            });
        });
    };

    let mut bytes = Vec::new();
    RequestWriter::new(&mut bytes).resource_group(|group| {
        group.resource(|resource| resource.attribute("service.name", &"shop".into()));
        group.scope_group(|group| {
            points.iter().for_each(|point| group.metric(|metric| write_metric(metric, *point)));
        });
    });

    let telemetry = Telemetry::validate(Kind::Metrics, bytes.into()).unwrap();
    let group = telemetry.resources().next().unwrap();
    exporter.batch(&group, |_| false).unwrap()
}

fn lines(batch: &Batch) -> Vec<String> {
    let line = |(series, time, value): (model::SeriesRef<'_>, i64, f64)| {
        format!("{} {:?} {value} {time}", series.to_labels(), series.metadata())
    };
    batch.iter().map(line).collect()
}

#[test]
fn memory_follows_series_in_any_order_of_points() {
    let exporter = exporter(memory::budget());
    let mut rng = StdRng::seed_from_u64(1);

    let stats = Vec::from_iter((1..=10).map(|time| {
        let mut points = points(0..300, time);
        points.shuffle(&mut rng);

        export(&exporter, "", &points, &mut rng);
        exporter.chunks.stats()
    }));

    assert_eq!(stats[9].bytes, stats[1].bytes);
    assert_eq!((stats[9].new, stats[9].cached), (2 * 1200, 8 * 1200));
}

#[test]
fn new_series_rebuild_only_their_neighbors() {
    let exporter = exporter(memory::budget());
    let mut rng = StdRng::seed_from_u64(2);
    for time in 1..=2 {
        export(&exporter, "", &points(1..1000, time), &mut rng);
    }
    let before = exporter.chunks.stats();

    export(&exporter, "", &points(0..1000, 3), &mut rng);

    let rebuilt = exporter.chunks.stats().new - before.new;
    assert!(rebuilt < 1000, "{rebuilt} of 4000 series");
}

#[test]
fn sender_of_only_new_series_takes_no_capacity_from_a_steady_one() {
    let exporter = exporter(memory::budget());
    let mut rng = StdRng::seed_from_u64(3);
    for time in 1..=2 {
        export(&exporter, "", &points(0..100, time), &mut rng);
    }
    let steady = exporter.chunks.stats();

    for request in 1..20 {
        export(&exporter, "", &points(100 * request..100 * (request + 1), 3), &mut rng);
    }
    export(&exporter, "", &points(0..100, 3), &mut rng);

    let stats = exporter.chunks.stats();
    assert_eq!((stats.bytes, stats.cached), (steady.bytes, 400));
}

#[test]
fn samples_of_one_series_keep_their_order() {
    let exporter = exporter(memory::budget());
    let mut rng = StdRng::seed_from_u64(4);
    let all = Vec::from_iter((1..=3).flat_map(|time| points(0..50, time)));

    let batch = export(&exporter, "", &all, &mut rng);

    let mut times: HashMap<String, Vec<i64>> = HashMap::new();
    for (series, time, _) in batch.iter() {
        times.entry(series.to_labels().to_string()).or_default().push(time);
    }
    assert_eq!(times.len(), 200);
    assert!(times.values().all(|times| times == &[1, 2, 3]), "{times:?}");
}

#[test]
fn exemplars_follow_their_rows_when_points_are_sorted_and_dropped() {
    let point = |(route, millis, value): (&str, u64, u32)| {
        format!(
            r#"{{"count":"1","bucketCounts":["1","0"],"explicitBounds":[5],"timeUnixNano":"{millis}000000",
            "exemplars":[{{"asInt":"{value}"}}],"attributes":[{{"key":"route","value":{{"stringValue":"{route}"}}}}]}}"#
        )
    };
    let points = [("b", 2, 9), ("b", 1, 3), ("a", 2, 4)].map(point).join(",");
    let metric =
        format!(r#"{{"name":"d","histogram":{{"aggregationTemporality":2,"dataPoints":[{points}]}}}}"#);
    let json = format!(r#"{{"resourceMetrics":[{{"scopeMetrics":[{{"metrics":[{metric}]}}]}}]}}"#);
    let bytes = otlp::from_json(Kind::Metrics, json.as_bytes()).unwrap();
    let telemetry = Telemetry::validate(Kind::Metrics, bytes.into()).unwrap();

    let batch = exporter(memory::budget()).batch(&telemetry.resources().next().unwrap(), |_| false).unwrap();

    let exemplars = batch.details.as_ref().unwrap().exemplars.iter().map(|(row, exemplar)| {
        let series = batch.layout.iter().nth(*row as usize).unwrap();
        (series.get("route").unwrap(), series.get("le").unwrap(), exemplar.value)
    });
    assert_eq!(Vec::from_iter(exemplars), [("a", "5", 4.0), ("b", "+Inf", 9.0)]);
}

#[test]
fn output_is_the_same_with_and_without_the_cache() {
    static EXHAUSTED: Budget = Budget::new(0);
    let [cached, uncached] = [memory::budget(), &EXHAUSTED].map(exporter);
    let mut rng = StdRng::seed_from_u64(5);

    for time in 1..=30 {
        let mut points = points(0..120, time);
        points.shuffle(&mut rng);
        points.truncate(rng.random_range(117..=120));
        let help = if time < 20 { "Old." } else { "New." };

        let expected = lines(&export(&uncached, help, &points, &mut rng));
        assert_eq!(lines(&export(&cached, help, &points, &mut rng)), expected);
    }

    assert!(cached.chunks.stats().cached > 0);
    assert_eq!(uncached.chunks.stats().cached, 0);
}
