//! Detects that a receiver keeps rejecting a large share of an endpoint's data. This module does no I/O.

use std::collections::VecDeque;
use std::time::Duration;

use error_kind::ClassifiedError;
use tokio::time::Instant;

use crate::response::without_data;
use crate::status::INCIDENT_WINDOW;

/// The share at which the condition starts. A few invalid series or lines stay far below it.
const LARGE_SHARE: f64 = 0.1;
/// The share below which it ends. The margin keeps an alert from starting again and again.
const SMALL_SHARE: f64 = 0.05;
/// The rejections must span this time. The duplicates after a crash or a handover end sooner.
const MIN_DURATION: Duration = Duration::from_secs(30);
/// The resolution of the window, which therefore has about 15 periods.
const PERIOD: Duration = Duration::from_secs(10);

/// The state of an endpoint whose receiver keeps rejecting a large share of the data.
#[derive(Clone, Debug, PartialEq)]
pub struct HeavyRejection {
    /// The rejected share of the recent rows, between 0 and 1.
    pub share: f64,
    /// Whether the share includes rows that the receiver may have stored.
    pub is_upper_bound: bool,
    /// The error of the largest recent rejection.
    pub error: ClassifiedError,
    /// The error with which the condition started, without the data that it quotes. It is fit for a label.
    pub cause: String,
}

/// The recent rows that the receiver has stored and rejected.
#[derive(Default)]
pub(crate) struct RejectedShare {
    /// Oldest first.
    periods: VecDeque<Period>,
    /// Set while the share is large. See [`HeavyRejection::cause`].
    cause: Option<String>,
}

struct Period {
    start: Instant,
    stored: usize,
    rejected: usize,
    /// Those of the stored rows that a limit on the tenant's series or streams may have rejected.
    suspected: usize,
    /// The rows and the error of the largest rejection.
    largest: Option<(usize, ClassifiedError)>,
}

impl Period {
    fn is_current(&self, now: Instant) -> bool {
        now < self.start + INCIDENT_WINDOW
    }
}

impl RejectedShare {
    /// Records rows that the receiver has stored, or may have.
    pub fn record_stored(&mut self, rows: usize, now: Instant) {
        self.update(now, |period| period.stored += rows);
    }

    /// Records rows that the receiver has certainly rejected, and further ones of which it probably rejected many.
    pub fn record_rejected(
        &mut self,
        certain: usize,
        suspected: usize,
        error: &ClassifiedError,
        now: Instant,
    ) {
        let rows = certain + suspected;

        self.update(now, |period| {
            period.rejected += certain;
            period.suspected += suspected;
            if period.largest.as_ref().is_none_or(|(largest, _)| rows > *largest) {
                period.largest = Some((rows, error.clone()));
            }
        });
    }

    fn update(&mut self, now: Instant, change: impl FnOnce(&mut Period)) {
        self.periods.retain(|period| period.is_current(now));

        let last = self.periods.pop_back_if(|last| now < last.start + PERIOD);
        let mut period =
            last.unwrap_or(Period { start: now, stored: 0, rejected: 0, suspected: 0, largest: None });
        change(&mut period);
        self.periods.push_back(period);

        self.cause = self.current(now).map(|rejection| rejection.cause);
    }

    /// Returns the condition, if it applies.
    pub fn current(&self, now: Instant) -> Option<HeavyRejection> {
        let periods = self.periods.iter().filter(|period| period.is_current(now));

        let mut with_rejections = periods.clone().filter(|period| period.rejected > 0);
        let first = with_rejections.next()?;
        if with_rejections.next_back()?.start - first.start < MIN_DURATION {
            return None;
        }

        let rejected: usize = periods.clone().map(|period| period.rejected).sum();
        let stored: usize = periods.clone().map(|period| period.stored).sum();
        let suspected: usize = periods.clone().map(|period| period.suspected).sum();
        let share = (rejected + suspected.min(stored)) as f64 / (rejected + stored) as f64;
        if share < if self.cause.is_some() { SMALL_SHARE } else { LARGE_SHARE } {
            return None;
        }

        let (_, error) =
            periods.filter_map(|period| period.largest.as_ref()).max_by_key(|(rows, _)| *rows)?;
        let cause = self.cause.clone().unwrap_or_else(|| without_data(&error.message));
        Some(HeavyRejection { share, is_upper_bound: suspected > 0, error: error.clone(), cause })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Records one request per period with these rejected rows of 100, and returns the state after each.
    fn states(rejected: impl IntoIterator<Item = usize>) -> Vec<Option<HeavyRejection>> {
        let mut share = RejectedShare::default();
        let start = Instant::now();

        let record = |(period, rejected): (u32, usize)| {
            let now = start + PERIOD * period;
            share.record_stored(100 - rejected, now);
            if rejected > 0 {
                share.record_rejected(rejected, 0, &format!("error {period}").into(), now);
            }
            share.current(now)
        };
        (0..).zip(rejected).map(record).collect()
    }

    #[test]
    fn burst_or_small_share_is_not_reported() {
        assert!(states([100, 100, 100, 0, 0, 0]).iter().all(Option::is_none));
        assert!(states([9; 60]).iter().all(Option::is_none));
    }

    #[test]
    fn cause_stays_the_same_until_the_share_is_small() {
        let states = states([[20; 30], [7; 30], [1; 30]].concat());

        assert!(
            states[3..60].iter().all(|state| state.as_ref().is_some_and(|state| state.cause == "error 3"))
        );
        assert_eq!(states[29].as_ref().map(|state| state.share), Some(0.2));
        assert_eq!(states.last(), Some(&None));
    }
}
