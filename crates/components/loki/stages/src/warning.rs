//! A counter that also logs a rate-limited warning, for limits and drops that can affect every line.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use prometheus::IntCounter;

/// The minimum time between two log lines of one warning.
const INTERVAL: Duration = Duration::from_secs(60);

/// Counts every occurrence of a problem and logs it at most once per minute. Clones share their state.
#[derive(Clone)]
pub struct Warning(Arc<Inner>);

struct Inner {
    counter: IntCounter,
    component_id: Box<str>,
    message: &'static str,
    last_logged: Mutex<Option<Instant>>,
}

impl Warning {
    /// Creates a warning that increments `counter` and logs `message`.
    #[must_use]
    pub fn new(counter: IntCounter, component_id: &str, message: &'static str) -> Self {
        Self(Arc::new(Inner {
            counter,
            component_id: component_id.into(),
            message,
            last_logged: Mutex::default(),
        }))
    }

    /// Records `count` occurrences.
    pub fn add(&self, count: u64) {
        self.record(count, None);
    }

    /// Records one occurrence. `detail` becomes a field of the log line.
    pub fn add_with_detail(&self, detail: &str) {
        self.record(1, Some(detail));
    }

    fn record(&self, count: u64, detail: Option<&str>) {
        if count == 0 {
            return;
        }
        let Inner { counter, component_id, message, last_logged } = &*self.0;
        counter.inc_by(count);
        if is_due(&mut last_logged.lock(), Instant::now()) {
            tracing::warn!(component_id = &**component_id, total = counter.get(), detail, "{message}");
        }
    }
}

fn is_due(last_logged: &mut Option<Instant>, now: Instant) -> bool {
    let is_due = last_logged.is_none_or(|last_logged| now.saturating_duration_since(last_logged) >= INTERVAL);
    if is_due {
        *last_logged = Some(now);
    }
    is_due
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warning_is_logged_immediately_then_once_per_minute() {
        let (mut last_logged, start) = (None, Instant::now());
        let due =
            [0, 1, 59, 60, 61].map(|seconds| is_due(&mut last_logged, start + Duration::from_secs(seconds)));
        assert_eq!(due, [true, false, false, true, false]);
    }
}
