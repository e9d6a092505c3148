//! Computes the expected aggregates from raw samples.

use std::ops::Range;

use crate::samples::Series;

/// The greatest delay that all scrapes of a target plausibly share.
const MAX_COMMON_DELAY_MS: i64 = 20;
/// Scrapes that start on time have the same offset. This many equal offsets are taken as the phase.
const MIN_PUNCTUAL: usize = 3;

/// The value of a target's counter in one slot.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Point {
    /// The nominal start of the slot, which determines the window.
    pub(crate) slot: i64,
    value: f64,
    increase: f64,
    /// Whether the raw samples of this slot and of the previous slot arrived.
    pub(crate) is_known: bool,
}

/// Returns the offset of a target's slots within the interval, or `None` if it is ambiguous.
///
/// A late scrape has a late timestamp, so the phase is the offset that minimizes the total delay.
fn phase(timestamps: &[i64], interval: i64) -> Option<i64> {
    let delays =
        |phase: i64| timestamps.iter().map(move |timestamp| (timestamp - phase).rem_euclid(interval));
    let offsets = timestamps.iter().map(|timestamp| timestamp.rem_euclid(interval));
    let phase = offsets.min_by_key(|offset| delays(*offset).sum::<i64>())?;
    // If every scrape was late, the slots may start just before a window boundary instead of just after it.
    let punctual = delays(phase).filter(|delay| *delay == 0).count();
    (phase >= MAX_COMMON_DELAY_MS || punctual >= MIN_PUNCTUAL).then_some(phase)
}

/// Returns one point for each slot between the first and the last sample in `range`, or `None` if the slots
/// cannot be determined.
///
/// The cluster may have aggregated a sample that never arrived. Such a slot gets the next known value, so
/// that the results are upper bounds.
pub(crate) fn points(series: &Series, range: Range<i64>, interval: i64) -> Option<Vec<Point>> {
    let phase = phase(&series.keys().copied().collect::<Vec<_>>(), interval)?;
    let mut points: Vec<Point> = Vec::new();
    for (&timestamp, &value) in series.iter().filter(|(timestamp, _)| range.contains(*timestamp)) {
        let slot = timestamp - (timestamp - phase).rem_euclid(interval);
        let Some(last) = points.last().copied() else {
            points.push(Point { slot, value, increase: 0.0, is_known: false });
            continue;
        };
        let mut increase = if value >= last.value { value - last.value } else { value };
        let mut missing = last.slot + interval;
        while missing < slot {
            points.push(Point { slot: missing, value: value.max(last.value), increase, is_known: false });
            (missing, increase) = (missing + interval, 0.0);
        }
        points.push(Point { slot, value, increase, is_known: slot == last.slot + interval });
    }
    Some(points)
}

/// Returns an output for the points of one window. For `total`, it returns the increase within the window.
/// `last_slots` is the time from which a slot is its target's last in the window.
pub(crate) fn output(name: &str, points: &[Point], last_slots: i64) -> f64 {
    let values = points.iter().map(|point| point.value);
    let last_values = points.iter().filter(|point| point.slot >= last_slots).map(|point| point.value);
    match name {
        "avg" => values.sum::<f64>() / points.len() as f64,
        "count_samples" => points.len() as f64,
        "count_series" => last_values.count() as f64,
        "max" => values.fold(f64::NEG_INFINITY, f64::max),
        "min" => values.fold(f64::INFINITY, f64::min),
        "sum" => last_values.sum(),
        "sum_samples" => values.sum(),
        _ => points.iter().map(|point| point.increase).sum(),
    }
}
