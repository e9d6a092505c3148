//! Divides the increase of a pushed counter between the windows of a period, so that a total grows steadily
//! although its sender is slower than the rule.

use std::ops::Range;

use crate::window_end;

/// The maximum number of windows that one increase is divided between. Each has a partial for every group.
pub(crate) const MAX_WINDOWS: i64 = 60;
/// The shares of a whole number are multiples of the inverse of this, so that they add up without an error.
const RESOLUTION: f64 = 1024.0;

/// The part of an increase between two fractions of it.
#[derive(Clone, Copy)]
pub(crate) struct Share {
    pub(crate) from: f64,
    pub(crate) to: f64,
}

impl Share {
    pub(crate) const NONE: Self = Self { from: 0.0, to: 0.0 };

    pub(crate) fn of(self, increase: f64) -> f64 {
        let up_to = |fraction: f64| {
            let part = increase * fraction;
            if increase.fract() == 0.0 { (part * RESOLUTION).round() / RESOLUTION } else { part }
        };
        up_to(self.to) - up_to(self.from)
    }
}

/// Returns the end and the share of each of the last [`MAX_WINDOWS`] windows that overlap `period`. The
/// first of them also gets the share of earlier ones.
pub(crate) fn by_window(period: Range<i64>, interval: i64) -> impl Iterator<Item = (i64, Share)> {
    let Range { start, end } = period;
    let last = window_end(end - 1, interval);
    let count = ((last - window_end(start, interval)) / interval + 1).min(MAX_WINDOWS);

    let fraction = move |time: i64| ((time - start) as f64 / (end - start) as f64).clamp(0.0, 1.0);
    (0..count).map(move |back| {
        let window = last - back * interval;
        let from = if back == count - 1 { 0.0 } else { fraction(window - interval) };

        (window, Share { from, to: fraction(window) })
    })
}
