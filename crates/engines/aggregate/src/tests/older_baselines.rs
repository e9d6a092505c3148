//! A move of a target keeps the baselines of the counters that its last scrape did not update.

use std::ops::Range;

use model::source_state::SourceId;
use model::{Details, Histogram, ResetHint};

use super::*;
use crate::histogram::HistogramSum;

const SOURCE: SourceId = SourceId { key: 1, replica: 0 };
/// The increase of each counter per second.
const RATE: f64 = 120.0;
/// The seconds in which the second of the two counters is not updated.
const GAP: Range<i64> = 9..11;
const LAST_SECOND: i64 = 19;
const LAST_TOTAL: f64 = 2.0 * RATE * LAST_SECOND as f64;

/// What the scrapes in the [`GAP`] have of the second counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Gap {
    MissingFloat,
    MissingHistogram,
    MissingWithTimestamps,
    RepeatedTimestamp,
}

const GAPS: [Gap; 4] =
    [Gap::MissingFloat, Gap::MissingHistogram, Gap::MissingWithTimestamps, Gap::RepeatedTimestamp];

fn time_of(second: i64) -> i64 {
    START + SCRAPE_INTERVAL * second
}

fn histogram_with_sum(sum: f64) -> Histogram {
    Histogram { sum, ..HistogramSum::default().to_histogram(ResetHint::Unknown) }
}

fn batch(gap: Gap, second: i64) -> Batch {
    let mut updates = vec![("m id=1", second)];
    if !GAP.contains(&second) {
        updates.push(("m id=2", second));
    } else if gap == Gap::RepeatedTimestamp {
        updates.push(("m id=2", GAP.start - 1));
    }

    let body = Vec::from_iter(updates.iter().map(|(name, updated)| (*name, RATE * *updated as f64)));
    let batch = scrape(SOURCE.key, time_of(second), &body);

    match gap {
        Gap::MissingFloat => batch,
        Gap::MissingHistogram => {
            let histograms = (0..).zip(body).map(|(row, (_, sum))| (row, histogram_with_sum(sum)));
            batch.with_details(Details { histograms: histograms.collect(), ..Details::default() })
        }
        Gap::MissingWithTimestamps | Gap::RepeatedTimestamp => {
            let timestamps = Vec::from_iter(updates.iter().map(|(_, updated)| time_of(*updated)));
            Batch { timestamps: Some(timestamps.into()), ..batch }
        }
    }
}

/// Returns a rule that adds up both counters, in windows of `interval` or within each scrape.
fn total_rule(interval: &str) -> RuleConfig {
    RuleConfig {
        interval: interval.to_owned(),
        without: vec!["id".to_owned()],
        keep_metric_names: true,
        ..rule(&["total"])
    }
}

/// Returns the samples of the total. `before_scrape` gets the second of each scrape.
fn totals(
    config: &RuleConfig,
    gap: Gap,
    mut before_scrape: impl FnMut(&mut Aggregator, i64),
) -> Vec<(i64, f64)> {
    let mut aggregator = standalone(std::slice::from_ref(config));
    let mut written = Vec::new();

    for second in 0..=LAST_SECOND {
        before_scrape(&mut aggregator, second);
        written.extend(aggregator.consume(&batch(gap, second), time_of(second)));
        written.extend(write_due(&mut aggregator, time_of(second)));
    }
    written.extend(write_until(&mut aggregator, SCRAPE_INTERVAL * (LAST_SECOND + 1)));

    series(&written, "m instance=1")
}

/// Returns the samples of the total, with a handover before the scrape of each second in `moves`.
fn totals_with_handovers(config: &RuleConfig, gap: Gap, moves: &[i64]) -> Vec<(i64, f64)> {
    totals(config, gap, |aggregator, second| {
        if moves.contains(&second) {
            let state = aggregator.export_source(SOURCE, KeySharing::Exclusive, usize::MAX);
            aggregator.import_source(SOURCE, state.as_deref());
        }
    })
}

#[test]
fn handovers_around_a_gap_change_no_sample() {
    for interval in ["2s", ""] {
        let config = total_rule(interval);

        for gap in GAPS {
            let expected = totals_with_handovers(&config, gap, &[]);
            assert!(expected.len() >= 10, "{expected:?}");

            for second in [GAP.start, GAP.end + 1] {
                let moved = totals_with_handovers(&config, gap, &[second]);
                assert_eq!(moved, expected, "{interval:?}, {gap:?}, {second}");
            }
        }
    }
}

#[test]
fn handovers_in_a_gap_lose_nothing() {
    for interval in ["2s", ""] {
        let config = total_rule(interval);

        for gap in GAPS {
            for moves in [&[10][..], &[11], &[9, 10], &[9, 11], &[10, 11]] {
                let moved = totals_with_handovers(&config, gap, moves);
                assert_eq!(moved.last().unwrap().1, LAST_TOTAL, "{interval:?}, {gap:?}, {moves:?}");
            }
        }
    }
}

#[test]
fn restart_in_a_gap_loses_nothing() {
    let config = total_rule("2s");

    for gap in GAPS {
        let restarted = totals(&config, gap, |aggregator, second| {
            if second == GAP.end {
                let now = time_of(second);
                let snapshot = aggregator.snapshot(now).unwrap();

                *aggregator = new_aggregator(std::slice::from_ref(&config), 2, now);
                aggregator.restore(&snapshot, now).unwrap();
            }
        });

        assert_eq!(restarted.last().unwrap().1, LAST_TOTAL, "{gap:?}");
    }
}
