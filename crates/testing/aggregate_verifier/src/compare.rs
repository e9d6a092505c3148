//! Compares the aggregates of each group and window with the expected ones.

use std::fmt;
use std::ops::Range;

use serde::Serialize;

use crate::expected::{self, Point};
use crate::samples::{Group, Samples, Series};
use crate::{ALL_TARGETS, OUTPUTS, Setup};

/// Raw samples within this distance of the verified period provide baselines and upper bounds.
const MARGIN_MS: i64 = 60_000;

/// The guarantees that apply over time.
#[derive(Clone, Debug, Default)]
pub struct Periods {
    /// The windows that lie within this period are verified.
    pub verified: Range<i64>,
    /// Windows that overlap one of these periods may be too low or absent, as after a crash.
    pub lossy: Vec<Range<i64>>,
    /// Windows that overlap one of these periods are compared exactly, but a CPU shortage explains a result
    /// that is too low or absent.
    pub overloaded: Vec<Range<i64>>,
    /// Windows that overlap one of these periods are verified only in their sum, as in a network partition.
    pub excluded: Vec<Range<i64>>,
}

impl Periods {
    /// Returns the end of the first window that follows all lossy and excluded periods. The verified period
    /// must reach this time to show that the cluster recovers.
    #[must_use]
    pub fn recovered_window_end(&self, setup: Setup) -> i64 {
        let ends = self.lossy.iter().chain(&self.excluded).map(|period| period.end);
        let (recovered, length) = (ends.fold(self.verified.start, i64::max), setup.window_ms());
        recovered + (-recovered).rem_euclid(length) + length
    }
}

/// The number of verified windows, summed over all groups.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct WindowCounts {
    /// The windows that were compared exactly, except for those counted in `overloaded`.
    pub exact: usize,
    /// The windows that only had to stay at or below the expected values.
    pub bounded: usize,
    /// The windows that failed the exact comparison during a CPU shortage, and then had only an upper bound.
    pub overloaded: usize,
}

impl fmt::Display for WindowCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} exact, {} bounded, {} overloaded", self.exact, self.bounded, self.overloaded)
    }
}

/// An aggregate that violates its guarantee.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Mismatch {
    /// The end of the window.
    pub window_end_ms: i64,
    /// The group, the output and the values.
    pub message: String,
}

/// The result of [`verify`].
#[derive(Clone, Debug, Default)]
pub struct Verdict {
    /// What was verified.
    pub windows: WindowCounts,
    /// At most one for each group and window, in chronological order.
    pub mismatches: Vec<Mismatch>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Guarantee {
    Exact,
    ExactUnlessOverloaded,
    NotHigher,
    None,
}

/// One window of one group.
struct Window {
    span: Range<i64>,
    points: Vec<Point>,
    /// See [`expected::output`].
    last_slots: i64,
    guarantee: Guarantee,
}

/// Verifies all groups. An absent aggregate is a mismatch, so the verified period should end by
/// [`Samples::complete_until`].
#[must_use]
pub fn verify(samples: &Samples, setup: Setup, periods: &Periods) -> Verdict {
    let range = periods.verified.start - MARGIN_MS..periods.verified.end + MARGIN_MS;
    let (mut verdict, absent) = (Verdict::default(), Group::default());
    let mut check = |name: &str, points: &[Point]| {
        let group = samples.groups.get(name).unwrap_or(&absent);
        verdict.check_group(name, group, &windows(points, setup, periods));
    };
    let (mut all_points, mut has_all_targets) = (Vec::new(), true);
    for (instance, series) in &samples.inputs {
        match expected::points(series, range.clone(), setup.scrape_interval_ms) {
            Some(points) => {
                check(instance.as_str(), points.as_slice());
                all_points.extend(points);
            }
            None => has_all_targets = false,
        }
    }
    if has_all_targets {
        check(ALL_TARGETS, all_points.as_slice());
    }
    verdict.mismatches.sort();
    verdict
}

/// Returns the windows that have points and end within or before the verified period, in order.
fn windows(points: &[Point], setup: Setup, periods: &Periods) -> Vec<Window> {
    let length = setup.window_ms();
    let mut points = points.to_vec();
    points.sort_by_key(|point| point.slot);
    let mut windows = Vec::new();
    for points in points.chunk_by(|a, b| a.slot.div_euclid(length) == b.slot.div_euclid(length)) {
        let start = points[0].slot.div_euclid(length) * length;
        let end = start + length;
        if end > periods.verified.end {
            break;
        }
        let overlaps = |period: &Range<i64>| period.start <= end && start < period.end;
        let guarantee = if start < periods.verified.start || periods.excluded.iter().any(overlaps) {
            Guarantee::None
        } else if periods.lossy.iter().any(overlaps) || points.iter().any(|point| !point.is_known) {
            Guarantee::NotHigher
        } else if periods.overloaded.iter().any(overlaps) {
            Guarantee::ExactUnlessOverloaded
        } else {
            Guarantee::Exact
        };
        let last_slots = end - setup.scrape_interval_ms;
        windows.push(Window { span: start..end, points: points.to_vec(), last_slots, guarantee });
    }
    windows
}

impl Verdict {
    /// Checks that `increase()` of the total does not exceed that of the raw series, over all windows. This
    /// holds even through a partition, in which single windows cannot be compared.
    fn check_increase(&mut self, name: &str, total: &Series, windows: &[Window]) {
        let mut verified = windows.iter().skip_while(|window| window.guarantee == Guarantee::None);
        let actual: f64 =
            verified.clone().map(|window| window.increase_of(total, window.value_before(total))).sum();
        let limit: f64 = windows.iter().map(|window| expected::output("total", &window.points, 0)).sum();

        if let Some(excluded) =
            verified.find(|window| window.guarantee == Guarantee::None).filter(|_| actual > limit)
        {
            let message =
                format!("aggregate of {name}: the total increases by {actual}, its input by {limit}");
            self.mismatches.push(Mismatch { window_end_ms: excluded.span.end, message });
        }
    }

    fn check_group(&mut self, name: &str, group: &Group, windows: &[Window]) {
        let absent = Series::new();
        self.check_increase(name, group.outputs.get("total").unwrap_or(&absent), windows);

        let mut deficits = [0.0; OUTPUTS.len()];
        for window in windows {
            let (mut differences, mut faults) = (Vec::<String>::new(), Vec::<String>::new());
            for (output, deficit) in OUTPUTS.into_iter().zip(&mut deficits) {
                let series = group.outputs.get(output).unwrap_or(&absent);
                differences.extend(window.check_equal(output, series));
                faults.extend(window.check_limit(output, series, deficit));
            }
            let anomalies = group.anomalies.iter().filter(|(at, _)| window.span.contains(&(at - 1)));
            differences.extend(anomalies.map(|(_, description)| description.clone()));
            match window.guarantee {
                Guarantee::Exact => {
                    self.windows.exact += 1;
                    deficits.fill(0.0);
                    faults = differences;
                }
                Guarantee::ExactUnlessOverloaded if differences.is_empty() => self.windows.exact += 1,
                Guarantee::ExactUnlessOverloaded => self.windows.overloaded += 1,
                Guarantee::NotHigher => self.windows.bounded += 1,
                Guarantee::None => continue,
            }
            if !faults.is_empty() {
                let message = format!("aggregate of {name}: {}", faults.join("; "));
                self.mismatches.push(Mismatch { window_end_ms: window.span.end, message });
            }
        }
    }
}

impl Window {
    /// Describes how an output differs from the expected value, if it does. A reset of the total differs.
    fn check_equal(&self, output: &str, series: &Series) -> Option<String> {
        let expected = expected::output(output, &self.points, self.last_slots);
        let Some(&value) = series.get(&self.span.end) else { return Some(format!("{output} is missing")) };
        let actual = if output == "total" { value - self.value_before(series) } else { value };
        (actual != expected).then(|| format!("{} is {actual}, not {expected}", subject(output)))
    }

    /// Describes how an output exceeds its upper bound, if it does. `deficit` is the counter increase that
    /// earlier windows lack, and which may arrive late.
    fn check_limit(&self, output: &str, series: &Series, deficit: &mut f64) -> Option<String> {
        let expected = expected::output(output, &self.points, self.last_slots);
        let (before, value) = (self.value_before(series), series.get(&self.span.end).copied());
        let actual = if output == "total" { self.increase_of(series, before) } else { value.unwrap_or(0.0) };
        let limit = match output {
            "increase" | "total" => expected + *deficit,
            // The loss of low samples raises these outputs.
            "avg" | "min" => expected::output("max", &self.points, self.last_slots),
            _ => expected,
        };
        *deficit = (limit - actual).max(0.0);
        (actual > limit).then(|| format!("{} is {actual}, above the limit of {limit}", subject(output)))
    }

    fn value_before(&self, series: &Series) -> f64 {
        series.range(..=self.span.start).next_back().map_or(0.0, |(_, value)| *value)
    }

    /// Returns the increase of a counter within the window as `rate()` reads it: a lower value is a reset.
    fn increase_of(&self, series: &Series, mut previous: f64) -> f64 {
        let mut increase = 0.0;
        for (_, &value) in series.range(self.span.start + 1..=self.span.end) {
            increase += if value >= previous { value - previous } else { value };
            previous = value;
        }
        increase
    }
}

/// Names the quantity that is compared for an output.
fn subject(output: &str) -> &str {
    if output == "total" { "the increase of total" } else { output }
}
