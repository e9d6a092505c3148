//! Pressure levels and their thresholds.

/// How far usage must fall below a threshold before its level ends, in percent of the limit.
const HYSTERESIS: u8 = 3;

/// The load shedding in effect. Each level includes the levels before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Pressure {
    /// No load is shed.
    Normal,
    /// Delivery queues move their data to disk.
    Spill,
    /// Busy listeners reject pushed data with a retryable status, and busy readers pause.
    Backpressure,
    /// Even small components reject new state.
    RejectState,
    /// Targets yield without the usual delay.
    ShedScrapes,
}

impl Pressure {
    /// All levels in ascending order.
    pub const ALL: [Self; 5] =
        [Self::Normal, Self::Spill, Self::Backpressure, Self::RejectState, Self::ShedScrapes];

    /// Returns the usage at which the level begins, in percent of the limit.
    pub const fn threshold(self) -> u8 {
        match self {
            Self::Normal => 0,
            Self::Spill => 70,
            Self::Backpressure => 80,
            Self::RejectState => 85,
            Self::ShedScrapes => 90,
        }
    }

    /// Returns the name used in logs and metrics.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Normal => "normal",
            Self::Spill => "spill",
            Self::Backpressure => "backpressure",
            Self::RejectState => "reject_state",
            Self::ShedScrapes => "shed_scrapes",
        }
    }

    /// Returns the level that follows `self` at the given usage.
    pub(crate) fn next(self, used: usize, limit: usize) -> Self {
        let applies = |level: &Self| {
            let margin = if *level <= self { HYSTERESIS } else { 0 };
            used as u128 * 100 >= limit as u128 * u128::from(level.threshold().saturating_sub(margin))
        };
        Self::ALL.into_iter().rfind(applies).unwrap_or(Self::Normal)
    }
}

#[cfg(test)]
mod tests {
    use super::Pressure::*;

    #[test]
    fn levels_begin_at_their_threshold_and_end_below_it() {
        let steps = [
            (69, Normal),
            (70, Spill),
            (67, Spill),
            (66, Normal),
            (95, ShedScrapes),
            (87, ShedScrapes),
            (86, RejectState),
            (89, RejectState),
            (81, Backpressure),
            (0, Normal),
        ];
        let mut level = Normal;
        for (used, expected) in steps {
            level = level.next(used, 100);
            assert_eq!(level, expected, "at {used}%");
        }
    }
}
