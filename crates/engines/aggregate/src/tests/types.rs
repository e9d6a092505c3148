//! Outputs follow the types of their inputs.

use model::{Details, Exemplar, Labels, Metadata, MetricType};

use super::*;
use crate::Problem;

fn any_metric(output: &str) -> RuleConfig {
    RuleConfig { selector: "{}".to_owned(), keep_metric_names: true, ..rule(&[output]) }
}

/// Declares the metric `gauge` as a gauge, and `counter` as a counter.
fn typed(batch: Batch) -> Batch {
    let mut layout = LayoutBuilder::default();
    for series in batch.layout.iter() {
        let kind = [MetricType::Gauge, MetricType::Counter]
            .into_iter()
            .find(|kind| kind.name() == series.metric_name());
        let metadata =
            kind.map(|kind| Metadata { family: kind.name().into(), kind, ..Metadata::default() }.shared());
        layout.push_with_metadata(series.iter(), metadata.as_ref()).unwrap();
    }
    Batch { layout: Arc::new(layout.finish()), ..batch }
}

#[test]
fn auto_follows_the_type_and_forwards_the_rest() {
    let names = ["gauge", "counter", "wait_sum", "wait_count", "wait quantile=1", "threads_count"];
    let batch = |offset, value| typed(scrape(1, START + offset, &names.map(|name| (name, value))));
    let mut aggregator = standalone(&[any_metric("auto")]);
    aggregator.consume(&batch(0, 10.0), START);
    aggregator.consume(&batch(1000, 13.0), START + 1000);

    let written = write_until(&mut aggregator, 2000);
    let last_values = names.map(|name| series(&written, name).last().map(|sample| sample.1));
    assert_eq!(last_values, [Some(13.0), Some(3.0), Some(3.0), Some(3.0), None, None]);
    assert_eq!(aggregator.rules().remainder(batch(0, 1.0)).unwrap().len(), 2);

    let reports = aggregator.take_reports();
    assert_eq!((reports.len(), reports[0].matched, reports[0].problems[&Problem::UnknownType]), (1, 8, 2));
}

#[test]
fn metadata_and_exemplar_survive_a_move_of_the_partition() {
    let configs = [any_metric("total")];
    let exemplar =
        Exemplar { labels: Labels::from_iter([("trace_id", "a")]), value: 1.0, timestamp: Some(START) };
    let details = Details { exemplars: [(0, exemplar.clone())].into(), ..Details::default() };

    let mut old = standalone(&configs);
    old.consume(&typed(scrape(1, START, &[("counter", 1.0)])).with_details(details), START);
    let mut new = new_aggregator(&configs, 2, START);
    new.restore(&old.snapshot(START).unwrap(), START).unwrap();

    let total = write_until(&mut new, 2000).pop().unwrap();
    assert_eq!(total.layout.chunks()[0].metadata(0).unwrap().kind, MetricType::Counter);
    assert_eq!(*total.details.unwrap().exemplars, [(0, exemplar)]);
}

#[test]
fn contradictions_are_reported() {
    for (output, name, problem) in [
        ("total", "gauge", Some(Problem::WrongType)),
        ("total", "untyped_total", Some(Problem::WrongType)),
        ("sum", "counter", Some(Problem::WrongType)),
        ("total", "wait quantile=1", Some(Problem::Quantile)),
        ("total", "wait_bucket le=1", Some(Problem::MergedBuckets)),
        ("total", "counter", None),
        ("max", "wait quantile=1", None),
    ] {
        let mut aggregator =
            standalone(&[RuleConfig { without: vec!["le".to_owned()], ..any_metric(output) }]);
        let layout = typed(scrape(1, START, &[(name, 0.0)])).layout;
        for step in 0..4 {
            let batch = scrape(1, START + 1000 * step, &[(name, (20 - step) as f64)]);
            aggregator.consume(&Batch { layout: layout.clone(), ..batch }, START);
        }

        assert_eq!(
            aggregator.take_reports()[0].problems.keys().next(),
            problem.as_ref(),
            "{output} of {name}"
        );
    }
}
