//! Adapts verification to a user's pipeline, which may drop, rename, limit, aggregate or copy series.
//!
//! The verifier does not interpret the configuration. It expects that a series which has reached a writer
//! continues at its own cadence until a staleness marker ends it.

use std::time::Duration;

use super::history::Sample;
use crate::receiver::Metric;
use crate::receiver::wire::Series;
use crate::targets::Targets;

/// The unit of [`Cadence::Window`], in which a window of an hour fits two bytes.
const TICK_MS: i64 = 100;

/// What the verifier needs to know about a user's pipeline.
#[derive(Clone, Copy, Debug, Default)]
pub struct Pipeline {
    /// The longest aggregation window, or zero.
    pub window: Duration,
    /// The longest `batch_send_deadline`.
    pub batch_deadline: Duration,
    /// Whether a target may be scraped several times with different labels, as a kubelet is.
    pub repeats_targets: bool,
}

/// How often a series has a sample.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cadence {
    /// Once per scrape of its target.
    Scrape,
    /// The second sample will reveal whether the series is downsampled.
    Unknown,
    /// Once per window, whose length in ticks is the shortest distance between two samples so far.
    Window(u16),
}

impl Cadence {
    /// Classifies a series by its first sample.
    pub(super) fn of_first(pipeline: Pipeline, has_target: bool, ts_ms: i64) -> Self {
        if has_target && pipeline.window.is_zero() {
            Self::Scrape
        } else if has_target && ts_ms % 1000 != 0 {
            Self::Unknown
        } else {
            // Windows end on whole seconds, while scrapes are spread over the interval.
            Self::Window(u16::MAX)
        }
    }

    /// Learns from the distance between two samples, and returns the number of windows that they skip.
    pub(super) fn observe(&mut self, elapsed_ms: i64, interval_ms: i64) -> u64 {
        let ticks = u16::try_from(elapsed_ms.max(interval_ms) / TICK_MS).unwrap_or(u16::MAX).max(1);
        *self = match *self {
            Self::Window(shortest) => Self::Window(shortest.min(ticks)),
            Self::Unknown if 2 * elapsed_ms >= 3 * interval_ms => Self::Window(ticks),
            Self::Unknown | Self::Scrape => Self::Scrape,
        };

        let Self::Window(length) = *self else { return 0 };
        ((elapsed_ms + interval_ms / 2) / (i64::from(length) * TICK_MS) - 1).max(0).unsigned_abs()
    }
}

/// Returns the target that a series names in any label, or an empty name.
pub(super) fn target_of<'a>(series: &Series<'a>) -> &'a str {
    series.labels().flatten().find_map(|(_, value)| Targets::instance_in(value)).unwrap_or_default()
}

/// The series that represents the scrapes of a target at one writer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reference {
    /// The pipeline drops `up`, so the series with this identity replaces it.
    Substitute(Option<u64>),
    /// The `up` with this identity, or any.
    Up(Option<u64>),
}

impl Reference {
    /// Returns the sample of `up` that a sample implies, if its series is or becomes the reference.
    pub(super) fn observe(
        &mut self,
        pipeline: Pipeline,
        metric: Metric,
        identity: u64,
        sample: Sample,
    ) -> Option<Sample> {
        let continuing = (!sample.is_stale()).then_some(identity);

        match *self {
            Self::Up(Some(other)) if other != identity => None,
            _ if metric == Metric::Up => {
                *self = Self::Up(continuing.filter(|_| pipeline.repeats_targets));
                Some(sample)
            }
            Self::Substitute(current) if current.or(continuing) == Some(identity) => {
                *self = Self::Substitute(continuing);
                // Without `up`, a marker is the only trace of a failed scrape.
                Some(Sample { bits: f64::from(continuing.is_some()).to_bits(), ..sample })
            }
            Self::Up(_) | Self::Substitute(_) => None,
        }
    }
}
