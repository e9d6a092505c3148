//! What an event has cost, as a query of the receiver shows it.

use std::fmt;
use std::ops::Range;

use rig::chaos::StoredScrape;

/// A target whose newest sample is older than this at the end has not recovered.
const RECOVERED_AGE_MS: i64 = 15_000;

/// The impact on all targets.
#[derive(Debug, Default)]
pub struct Impact {
    missing_scrapes: i64,
    highest_age_ms: i64,
    /// Whether a target had not recovered at the end, so that both figures are lower bounds.
    is_ongoing: bool,
}

impl Impact {
    /// Adds the stored scrapes of one target during `period`.
    pub fn add_target(&mut self, scrapes: &[StoredScrape], interval_ms: i64, period: &Range<i64>) {
        for pair in scrapes.windows(2).filter(|pair| period.contains(&pair[1].arrival_ms)) {
            // A new owner may scrape at another offset, which is not a missing scrape.
            let gap_ms = pair[1].timestamp_ms - pair[0].timestamp_ms;
            self.missing_scrapes += ((gap_ms + interval_ms / 4) / interval_ms - 1).max(0);
            self.highest_age_ms = self.highest_age_ms.max(pair[1].arrival_ms - pair[0].timestamp_ms);
        }

        let final_age_ms = period.end - scrapes.last().map_or(period.start, |last| last.timestamp_ms);
        self.highest_age_ms = self.highest_age_ms.max(final_age_ms);
        if final_age_ms > RECOVERED_AGE_MS {
            self.missing_scrapes += (final_age_ms - RECOVERED_AGE_MS) / interval_ms;
            self.is_ongoing = true;
        }
    }
}

impl fmt::Display for Impact {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let bound = if self.is_ongoing { "over " } else { "" };
        write!(f, "{bound}{} / {bound}{:.0} s", self.missing_scrapes, self.highest_age_ms as f64 / 1e3)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn impact(timestamps_ms: &[i64], end_ms: i64) -> String {
        let scrapes =
            timestamps_ms.iter().map(|&at| StoredScrape { timestamp_ms: at, arrival_ms: at + 1_000 });

        let mut impact = Impact::default();
        impact.add_target(&Vec::from_iter(scrapes), 2_000, &(0..end_ms));
        impact.to_string()
    }

    #[test]
    fn gaps_count_but_a_changed_offset_does_not() {
        assert_eq!(impact(&[0, 2_000, 5_200, 7_200], 9_000), "0 / 4 s");
        assert_eq!(impact(&[0, 2_010, 8_000], 10_000), "2 / 7 s");
    }

    #[test]
    fn target_that_has_not_recovered_gives_lower_bounds() {
        assert_eq!(impact(&[0, 2_000], 37_000), "over 10 / over 35 s");
    }
}
