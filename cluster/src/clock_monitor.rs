//! Reports steps of the wall clock in the log and in metrics, with or without clustering.

use std::time::Duration;

use prometheus::{Gauge, IntCounter, IntCounterVec, Opts, Registry};

use crate::clock::Clock;
use crate::slots::REPORTED_OFFSET_MS;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Compares the wall clock with the monotonic clock once per second.
pub struct ClockMonitor {
    clock: Clock,
    /// The wall clock minus the monotonic clock at the last poll, in milliseconds.
    origin_ms: Option<i64>,
    forward: IntCounter,
    backward: IntCounter,
    offset: Gauge,
}

impl ClockMonitor {
    /// Registers the metrics.
    ///
    /// # Errors
    /// The registry already has a metric with one of the names.
    pub fn register(clock: Clock, registry: &Registry) -> Result<Self, prometheus::Error> {
        let steps = Opts::new("collector_clock_steps_total", "Wall clock steps of more than one second.");
        let steps = IntCounterVec::new(steps, &["direction"])?;
        let offset = Gauge::new(
            "collector_clock_offset_seconds",
            "How far the wall clock is ahead of the clock that timestamps scrapes.",
        )?;
        registry.register(Box::new(steps.clone()))?;
        registry.register(Box::new(offset.clone()))?;
        let [forward, backward] = ["forward", "backward"].map(|label| steps.with_label_values(&[label]));
        Ok(Self { clock, origin_ms: None, forward, backward, offset })
    }

    /// Polls the clock until the task is dropped.
    pub async fn run(mut self) {
        loop {
            self.poll();
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    fn poll(&mut self) {
        let (now, reading) = self.clock.read();
        self.offset.set(reading.offset_ms as f64 / 1000.0);

        // The wall time at which the monotonic clock started changes only if the wall clock steps.
        let origin_ms = now.wall_ms.cast_signed() + reading.offset_ms - now.mono_ms.cast_signed();
        let step_ms = self.origin_ms.replace(origin_ms).map_or(0, |previous| origin_ms - previous);
        if step_ms.unsigned_abs() <= REPORTED_OFFSET_MS {
            return;
        }

        let counter = if step_ms > 0 { &self.forward } else { &self.backward };
        counter.inc();
        tracing::warn!(
            step_ms,
            remaining_offset_ms = reading.offset_ms,
            remedy = "let NTP adjust the clock gradually",
            "the wall clock stepped; backends may reject samples as out of order or too new"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn each_clock_step_is_counted_once() {
        let clock = Clock::virtual_from(Duration::from_secs(1_700_000_000));
        let mut monitor = ClockMonitor::register(clock.clone(), &Registry::new()).unwrap();
        for (step_ms, expected) in [
            (0, (0, 0, 0.0)),
            (3_600_000, (1, 0, 0.0)),
            (-3_600_000, (1, 1, 0.0)),
            (-5_000, (1, 2, -4.9)),
            (0, (1, 2, -4.8)),
        ] {
            clock.step_virtual(step_ms);
            tokio::time::advance(POLL_INTERVAL).await;
            monitor.poll();
            assert_eq!((monitor.forward.get(), monitor.backward.get(), monitor.offset.get()), expected);
        }
    }
}
