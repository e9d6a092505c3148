//! Measures for how long something has had input without output, and decides when that is too long.

use std::time::{Duration, Instant};

use super::MIN_SILENCE;

/// The timeout for components whose silence is often harmless: samplers, components that first need a
/// baseline, and filters that let rare items pass.
const LONG_SILENCE: Duration = Duration::from_secs(5 * 60);
/// The number of scrape intervals, flush intervals or readings with input that a silence must span.
const MIN_INTERVALS: u32 = 3;
/// A component without input for this long is idle, not a dead end.
pub(super) const IDLE_AFTER: Duration = Duration::from_secs(10 * 60);

/// The recent history of the data at one point of a pipeline.
#[derive(Default)]
pub(super) struct Progress {
    /// Whether any data has passed.
    pub has_forwarded: bool,
    pub silence: Option<Silence>,
}

/// A period with input and without output.
pub(super) struct Silence {
    since: Instant,
    pub last_item_at: Instant,
    pub items: u64,
    readings_with_input: u32,
}

/// What a silence indicates.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Evidence {
    /// The configuration lets nothing of this input pass.
    Conclusive,
    /// The next items may pass.
    Weak,
}

impl Progress {
    /// Adds a reading with this many input items.
    pub fn advance(&mut self, items: u64, has_output: bool, now: Instant) {
        if has_output {
            self.has_forwarded = true;
            self.silence = None;
        } else if items > 0 {
            let started = Silence { since: now, last_item_at: now, items: 0, readings_with_input: 0 };
            let silence = self.silence.get_or_insert(started);
            silence.last_item_at = now;
            silence.items += items;
            silence.readings_with_input += 1;
        }
    }

    /// Whether the silence has reached the shortest timeout. Finding the actual timeout is more costly.
    pub fn may_be_overdue(&self, now: Instant) -> bool {
        self.silence.as_ref().is_some_and(|silence| now - silence.since >= MIN_SILENCE)
    }

    /// Returns the evidence that the silence of a filter provides.
    pub const fn filter_evidence(&self, scrape_interval: Option<Duration>) -> Evidence {
        // Scrapes repeat their series, but pushed data that has passed before may just be rare.
        if self.has_forwarded && scrape_interval.is_none() { Evidence::Weak } else { Evidence::Conclusive }
    }

    /// Returns whether the silence has exceeded its timeout, and ends it if the input has stopped. `interval`
    /// is the longest regular gap in the input or the output.
    pub fn check_overdue(&mut self, evidence: Evidence, interval: Option<Duration>, now: Instant) -> bool {
        let Some(silence) = &self.silence else { return false };

        let is_conclusive = evidence == Evidence::Conclusive;
        let minimum = if is_conclusive { MIN_SILENCE } else { LONG_SILENCE };
        let timeout = minimum.max(interval.unwrap_or_default().saturating_mul(MIN_INTERVALS));

        if now - silence.last_item_at > timeout.max(IDLE_AFTER) {
            self.silence = None;
            return false;
        }
        now - silence.since >= timeout && (is_conclusive || silence.readings_with_input >= MIN_INTERVALS)
    }
}

impl Silence {
    /// Formats the duration in whole seconds.
    pub fn duration_text(&self, now: Instant) -> String {
        syntax::format_duration(Duration::from_secs((now - self.since).as_secs()))
    }
}
