//! Continues a recorded sample over time. A value changes if and as fast as it did in the recording.

use std::fmt::Write as _;

use super::pod::mix;

/// The time between the two recorded scrapes.
const RECORDING_GAP_MS: f64 = 30_000.0;
/// cAdvisor reads each cgroup on its own schedule, here every 10 to 15 s.
const MIN_HOUSEKEEPING_MS: u64 = 10_000;

/// The time of a scrape, in milliseconds since the epoch.
#[derive(Clone, Copy)]
pub struct ScrapeTime {
    /// When the target started.
    pub started_ms: i64,
    /// When it is scraped.
    pub now_ms: i64,
}

/// The part of a recorded line after the series.
#[derive(Clone)]
pub(super) struct RecordedSample {
    text: String,
    value: f64,
    change: f64,
    /// Values are multiples of the reciprocal of this.
    precision: f64,
    timestamp: Option<u64>,
}

impl RecordedSample {
    /// Combines the samples of the first and the second scrape.
    pub fn new(first: &str, second: &str) -> Option<Self> {
        let mut fields = first.split(' ');
        let text = fields.next()?;
        let value: f64 = text.parse().ok()?;
        let later: f64 = second.split(' ').next()?.parse().ok()?;

        let decimals = later.to_string().split_once('.').map_or(0, |(_, fraction)| fraction.len());
        Some(Self {
            text: text.to_owned(),
            value,
            change: (later - value).abs(),
            precision: 10_f64.powi(decimals as i32),
            timestamp: fields.next().and_then(|timestamp| timestamp.parse().ok()),
        })
    }

    /// Appends the rest of the line. `seed` identifies the pod or the target.
    pub fn write(&self, out: &mut String, seed: u64, time: ScrapeTime) {
        let timestamp = self.timestamp.map(|recorded| {
            let schedule = mix(seed, recorded);
            let period = MIN_HOUSEKEEPING_MS + schedule % (MIN_HOUSEKEEPING_MS / 2);
            time.now_ms - (((schedule >> 32) + time.now_ms as u64) % period) as i64
        });

        out.push(' ');
        if self.change.is_normal() {
            let value = self.value_at(seed, timestamp.unwrap_or(time.now_ms) - time.started_ms);
            let _ = if self.text.contains('e') { write!(out, "{value:e}") } else { write!(out, "{value}") };
        } else {
            out.push_str(&self.text);
        }

        if let Some(timestamp) = timestamp {
            let _ = write!(out, " {timestamp}");
        }
        out.push('\n');
    }

    /// Samples that were equal in the recording stay equal within a target, as many buckets are.
    fn value_at(&self, seed: u64, elapsed_ms: i64) -> f64 {
        let fraction = |value: u64| mix(seed ^ self.value.to_bits(), value) as f64 / u64::MAX as f64;

        let age = 100.0 * (1.0 + fraction(0));
        let gaps = age + elapsed_ms as f64 / RECORDING_GAP_MS + fraction(elapsed_ms as u64) / 4.0;
        ((self.value + self.change * gaps) * self.precision).round() / self.precision
    }
}
