//! An observed increase counts once, even if late. Counters grow by 100 per second.

use model::source_state::SourceId;

use super::*;

const RATE: f64 = 100.0;

/// Returns the time of a second of the test.
fn time_of(second: i64) -> i64 {
    START + 1000 * second
}

/// Returns a scrape of a counter that was created at the second `created`.
fn counter(target: u64, second: i64, created: i64) -> Batch {
    let value = RATE * (second - created) as f64;
    let created = time_of(created) as f64 / 1000.0;

    scrape(target, time_of(second), &[("m", value), ("m_created", created)])
}

fn with_own_timestamps(batch: Batch) -> Batch {
    let timestamps = vec![batch.timestamp - 300; batch.len()];
    Batch { timestamps: Some(timestamps.into()), ..batch }
}

fn pushed(batch: Batch) -> Batch {
    Batch { slot: None, ..batch }
}

/// Returns the increase of each window in one minute. `step` provides the input of each second.
fn increases(mut step: impl FnMut(&mut Aggregator, i64) -> Option<Batch>) -> Vec<f64> {
    let mut aggregator = standalone(&[rule(&["increase"])]);
    let mut written = Vec::new();

    for second in 0..60 {
        if let Some(batch) = step(&mut aggregator, second) {
            aggregator.consume(&batch, time_of(second));
        }
        written.extend(write_due(&mut aggregator, time_of(second)));
    }
    written.extend(write_until(&mut aggregator, 60_000));

    let windows = series(&written, "m:2s_without_instance_increase");
    windows.into_iter().map(|(_, increase)| increase).filter(|increase| !increase.is_nan()).collect()
}

/// Asserts that no window exceeds the true increase, and that the last one has reached it.
#[track_caller]
fn assert_no_spike(increases: &[f64]) {
    let per_window = 2.0 * RATE;

    assert!(increases.iter().all(|increase| *increase <= per_window + 0.01), "{increases:?}");
    assert_eq!(increases.last(), Some(&per_window), "{increases:?}");
}

/// Asserts that the windows add up to the increase of this many seconds.
#[track_caller]
fn assert_sum(increases: &[f64], seconds: f64) {
    assert_eq!(increases.iter().sum::<f64>(), seconds * RATE, "{increases:?}");
}

#[test]
fn first_value_with_its_own_timestamp_causes_no_spike() {
    for created in [8, 30] {
        assert_no_spike(&increases(|_, second| {
            (second >= 40).then(|| with_own_timestamps(counter(1, second, created)))
        }));
    }
}

#[test]
fn pushed_first_value_causes_no_spike() {
    assert_no_spike(&increases(|_, second| (second >= 40).then(|| pushed(counter(1, second, 10)))));
}

#[test]
fn counter_of_a_relabeled_target_counts_once() {
    let increases = increases(|_, second| {
        let target = if second < 22 { 1 } else { 2 };
        (second > 10).then(|| counter(target, second, 10))
    });

    assert_no_spike(&increases);
}

#[test]
fn counter_of_a_target_that_is_relabeled_to_another_node_counts_once() {
    // This node sees only the new labels. The other one has counted everything before.
    let scraped = increases(|_, second| (23..30).contains(&second).then(|| counter(2, second, 20)));
    assert_eq!(scraped.iter().sum::<f64>(), 6.0 * RATE);

    let pushed = increases(|_, second| (23..30).contains(&second).then(|| pushed(counter(1, second, 20))));
    assert_eq!(pushed.iter().sum::<f64>(), 6.0 * RATE);
}

#[test]
fn changed_scrape_schedule_loses_no_increase() {
    let source = SourceId { key: 1, replica: 0 };

    // Each schedule is an interval and an offset.
    for (old, new) in [((2000, 0), (500, 250)), ((2000, 250), (1000, 750)), ((2000, 0), (2000, 1750))] {
        for moves in [false, true] {
            let mut aggregator = standalone(&[rule(&["increase"])]);

            for offset in (0..20_000).step_by(250) {
                let (interval, phase) = if offset < 10_500 { old } else { new };
                if offset % interval != phase {
                    continue;
                }

                let mut batch = scrape(1, START + offset, &[("m", RATE * offset as f64 / 1000.0)]);
                batch.slot.as_mut().unwrap().interval = interval;
                aggregator.consume(&batch, START + offset);

                if moves {
                    let state = aggregator.export_source(source, KeySharing::Exclusive, usize::MAX);
                    aggregator.import_source(source, state.as_deref());
                }
            }

            let windows = series(&write_until(&mut aggregator, 20_000), "m:2s_without_instance_increase");
            let observed_ms = 20_000 - new.0 + new.1 - old.1;
            let increases = Vec::from_iter(windows.into_iter().map(|(_, increase)| increase));
            assert_sum(&increases, observed_ms as f64 / 1000.0);
        }
    }
}

#[test]
fn no_partial_increase_follows_a_crash() {
    for (restart, discovery) in
        (20..24).flat_map(|restart| (0..4).map(move |delay| (restart, restart + delay)))
    {
        let mut aggregator = new_aggregator(&[rule(&["increase"])], 2, time_of(restart) - 100);
        aggregator.record_unstored_windows();
        aggregator.acquire_all(time_of(restart) - 100);

        let mut written = Vec::new();
        for second in discovery..40 {
            aggregator.consume(&counter(1, second, -1000), time_of(second));
            written.extend(write_due(&mut aggregator, time_of(second)));
        }

        let windows = series(&written, "m:2s_without_instance_increase");
        assert!(windows.len() >= 3, "{windows:?}");
        assert!(
            windows.iter().all(|(_, increase)| *increase == 2.0 * RATE),
            "{restart}, {discovery}: {windows:?}"
        );
    }
}

#[test]
fn pushed_increases_do_not_overlap_after_a_restart() {
    let increases = increases(|aggregator, second| {
        if second == 31 {
            let now = time_of(second);
            let snapshot = aggregator.snapshot(now).unwrap();

            *aggregator = new_aggregator(&[rule(&["increase"])], 2, now);
            aggregator.restore(&snapshot, now).unwrap();
        }

        // The sender speeds up, so its increases lag by more than its interval.
        (second % 10 == 0 || second > 20).then(|| pushed(counter(1, second, -1000)))
    });

    assert_no_spike(&increases);
}

/// Returns a scrape of a counter whose value and timestamp stay the same for 30 s.
fn frozen_counter(second: i64) -> Batch {
    let updated = if (16..46).contains(&second) { 15 } else { second };
    let sample = with_own_timestamps(counter(1, updated, -1000));
    let current = counter(1, second, -1000);

    Batch { slot: current.slot, timestamp: current.timestamp, ..sample }
}

#[test]
fn frozen_timestamp_loses_no_increase() {
    assert_sum(&increases(|_, second| Some(frozen_counter(second))), 59.0);
}

#[test]
fn repetition_of_a_sample_without_a_timestamp_loses_no_increase() {
    for repeated_at in [20, 21] {
        let increases = increases(|_, second| {
            let current = counter(1, second, -1000);
            if second != repeated_at {
                return Some(current);
            }

            // The scraper has rejected the first timestamp that the target exposed.
            let previous = counter(1, second - 1, -1000);
            let timestamps = vec![previous.timestamp; previous.len()];
            let slot = current.slot.map(|slot| Slot { previous_scrape: Some(previous.timestamp), ..slot });

            Some(Batch {
                slot,
                timestamp: current.timestamp,
                timestamps: Some(timestamps.into()),
                ..previous
            })
        });

        assert_sum(&increases, 59.0);
    }
}

/// Returns the scrape of a counter whose samples are 4 s older from the 20th second on, as after a failover.
fn lagging_counter(second: i64) -> Batch {
    let updated = if second < 20 { second } else { second - 4 };
    let sample = with_own_timestamps(counter(1, updated, -1000));
    let current = counter(1, second, -1000);

    Batch { slot: current.slot, timestamp: current.timestamp, ..sample }
}

#[test]
fn older_timestamp_is_no_reset() {
    for moved_at in [None, Some(20), Some(21)] {
        let increases = increases(|aggregator, second| {
            if moved_at == Some(second) {
                let source = SourceId { key: 1, replica: 0 };
                let state = aggregator.export_source(source, KeySharing::Exclusive, usize::MAX);
                aggregator.import_source(source, state.as_deref());
            }
            Some(lagging_counter(second))
        });

        assert_no_spike(&increases);
        assert_sum(&increases, 55.0);
    }
}

#[test]
fn frozen_timestamp_loses_no_increase_within_scrapes() {
    let config = RuleConfig { interval: String::new(), without: vec!["id".to_owned()], ..rule(&["total"]) };

    // Another series of the group may keep advancing. Otherwise the total has the same gap.
    for (has_neighbor, samples) in [(false, 30), (true, 60)] {
        let mut aggregator = standalone(std::slice::from_ref(&config));
        let mut written = Vec::new();

        for second in 0..60 {
            let frozen = frozen_counter(second);
            let body = [("m id=1", frozen.values[0]), ("m id=2", 0.0)];
            let timestamps = [frozen.timestamp_of(0), time_of(second)];
            let length = 1 + usize::from(has_neighbor);

            let batch = scrape(1, time_of(second), &body[..length]);
            let batch = Batch { timestamps: Some(timestamps[..length].into()), ..batch };
            written.extend(aggregator.consume(&batch, time_of(second)));
        }

        let totals = series(&written, "m:without_id_total instance=1");
        assert_eq!(totals.len(), samples);
        assert_eq!(totals.last().unwrap().1, 59.0 * RATE);
    }
}

#[test]
fn gap_of_a_series_with_timestamps_loses_no_increase() {
    assert_sum(&increases(|_, second| (!(16..46).contains(&second)).then(|| frozen_counter(second))), 59.0);
}

#[test]
fn frozen_or_absent_series_loses_no_increase_in_a_handover() {
    let source = SourceId { key: 1, replica: 0 };

    for (handover, is_absent) in [(44, false), (46, false), (46, true)] {
        let increases = increases(|aggregator, second| {
            if second == handover {
                let state = aggregator.export_source(source, KeySharing::Exclusive, usize::MAX);
                aggregator.import_source(source, state.as_deref());
            }

            if is_absent && (16..46).contains(&second) {
                return Some(with_own_timestamps(scrape(1, time_of(second), &[("other", 1.0)])));
            }
            Some(frozen_counter(second))
        });

        assert_sum(&increases, 59.0);
    }
}

#[test]
fn total_has_samples_only_when_a_timestamp_advances() {
    let mut aggregator = standalone(&[rule(&["total"])]);

    for second in 0..20 {
        let sample = with_own_timestamps(counter(1, second / 6 * 6, -1000));
        let current = counter(1, second, -1000);
        aggregator
            .consume(&Batch { slot: current.slot, timestamp: current.timestamp, ..sample }, time_of(second));
    }

    let totals = series(&write_until(&mut aggregator, 20_000), TOTAL);
    assert_eq!(totals[1..], [(2000, 0.0), (8000, 600.0), (14_000, 1200.0), (20_000, 1800.0)]);
}

#[test]
fn retried_push_counts_once() {
    // Unlike counters, gauges may be old. They belong to the window in which they arrive.
    for age in [0, 300] {
        let mut aggregator = standalone(&[rule(&["sum_samples"])]);

        for (source, (second, value)) in (0..).zip([(0, 5.0), (1, 2.0), (0, 5.0), (1, 2.0)]) {
            let batch = pushed(scrape(1, time_of(second - age), &[("m", value)]));
            aggregator.consume(&Batch { source, ..batch }, time_of(1));
        }

        let written = write_until(&mut aggregator, 2000);
        assert_eq!(series(&written, "m:2s_without_instance_sum_samples"), [(2000, 7.0)]);
    }
}
