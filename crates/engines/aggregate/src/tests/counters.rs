//! Which increases count.

use model::{Details, ResetHint};

use super::*;
use crate::histogram::HistogramSum;
use crate::{CounterEvents, Problem};

fn seconds(offset: i64) -> f64 {
    (START + offset) as f64 / 1000.0
}

/// Returns the highest value of any output.
fn total_at(aggregator: &mut Aggregator, offset: i64) -> f64 {
    samples(&write_until(aggregator, offset)).iter().map(|sample| sample.2).fold(0.0, f64::max)
}

#[test]
fn first_value_counts_only_with_a_recent_start_of_the_same_series() {
    for (evidence, offset, total) in [
        ("m_created id=2", 1500, 500.0),
        ("m_created id=2", 500, 0.0),
        ("m_created id=2", 90_000, 0.0),
        ("m_created id=1", 1500, 0.0),
        ("process_start_time_seconds", 1500, 0.0),
    ] {
        let mut aggregator = standalone(&[rule(&["total"])]);
        feed(&mut aggregator, 1, 1000, &[("m id=1", 9.0)]);
        feed(&mut aggregator, 1, 2000, &[("m id=1", 9.0), ("m id=2", 500.0), (evidence, seconds(offset))]);

        assert_eq!(total_at(&mut aggregator, 4000), total, "{evidence} {offset}");
    }
}

#[test]
fn increase_of_a_gap_above_ten_minutes_is_skipped_and_counted() {
    let mut aggregator = standalone(&[rule(&["total"])]);
    let layout = scrape(1, START, &[("m", 0.0)]).layout;

    for (offset, value) in [(0, 10.0), (300_000, 12.0), (1_000_000, 900.0), (1_001_000, 3.0)] {
        let batch = Batch { layout: layout.clone(), ..scrape(1, START + offset, &[("m", value)]) };
        aggregator.consume(&batch, START + offset);
    }

    assert_eq!(total_at(&mut aggregator, 1_002_000), 5.0);
    let expected =
        CounterEvents { skipped_first_values: 2, resets: 1, omitted_gaps: 1, ..CounterEvents::default() };
    assert_eq!(aggregator.take_reports()[0].counters, expected);
}

#[test]
fn pushed_counter_ignores_backlog_and_repeats_on_any_connection() {
    let mut aggregator = standalone(&[rule(&["total"])]);
    let pushes = [(-900_000, 1.0), (0, 500.0), (500, 502.0), (0, 500.0), (500, 502.0), (1000, 507.0)];

    for (source, (offset, value)) in (0..).zip(pushes) {
        aggregator.consume(
            &Batch { source, slot: None, ..scrape(1, START + offset, &[("m", value)]) },
            START + 1000,
        );
    }

    assert_eq!(total_at(&mut aggregator, 2000), 7.0);
    assert_eq!(aggregator.take_reports()[0].problems[&Problem::OldTimestamp], 1);
}

#[test]
fn pushed_counter_passes_if_other_nodes_may_receive_it() {
    let settings = Settings { has_exclusive_pushes: false, ..SETTINGS };
    let mut aggregator =
        Aggregator::new("test", 1, Rules::new(&[rule(&["total"])], false).unwrap(), settings, START);
    let batch = Batch { slot: None, ..scrape(1, START, &[("m", 1.0)]) };

    aggregator.consume(&batch, START);
    assert!(aggregator.rules().remainder(batch).is_some());
    assert_eq!(aggregator.take_reports()[0].problems[&Problem::Pushed], 1);
}

#[test]
fn histogram_total_regains_its_resolution_with_a_reset() {
    let mut aggregator = standalone(&[rule(&["total"])]);
    for (offset, schema) in [(0, 3), (2000, 0), (4000, 3), (6000, 3)] {
        let mut histogram = HistogramSum::default().to_histogram(ResetHint::Unknown);
        histogram.schema = schema;
        histogram.sum = offset as f64;

        let details = Details { histograms: [(0, histogram)].into(), ..Details::default() };
        let mut batch = scrape(1, START + offset, &[("m", 0.0)]).with_details(details);
        batch.slot.as_mut().unwrap().interval = 2000;
        aggregator.consume(&batch, START + offset);
    }

    let written = write_until(&mut aggregator, 8000);
    let totals =
        written.iter().map(|batch| (batch.details.as_ref().unwrap().histograms[0].1.schema, batch.values[0]));
    assert_eq!(
        totals.collect::<Vec<_>>(),
        [(3, 0.0), (3, 0.0), (0, 2000.0), (0, 4000.0), (3, 0.0), (3, 2000.0)]
    );
}
