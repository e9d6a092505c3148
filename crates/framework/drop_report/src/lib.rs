//! Names the rule or stage at which a filtering component drops all of its input.
//!
//! A component cannot know whether that is a fault, because its input may also flow through another branch.
//! It only adds the rule to its health message. The `admin` crate sees the whole graph, and marks the
//! component as degraded if the data reaches no destination.

mod relabel;

use std::time::{Duration, Instant};

use component::{HealthCell, HealthState, drop_trace};
use parking_lot::Mutex;

pub use relabel::{RuleFinder, describe_rule};

/// The minimum time between two searches for the dropping rule. A search processes a batch a second time.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(10);

/// Adds the rule that dropped a whole batch to a component's health message.
pub struct DropReporter {
    health: HealthCell,
    sampled_at: Mutex<Option<Instant>>,
    /// The text that the last report appended to the message.
    suffix: Mutex<String>,
}

impl DropReporter {
    /// Creates a reporter for one version of a component's arguments.
    #[must_use]
    pub fn new(health: &HealthCell) -> Self {
        Self { health: health.clone(), sampled_at: Mutex::default(), suffix: Mutex::default() }
    }

    /// Returns whether the caller should search the current batch for the dropping rule. This is true for
    /// the first call, and then every ten seconds, or if the batch's sender needs the rule.
    pub fn should_sample(&self) -> bool {
        if drop_trace::is_rule_requested() {
            return true;
        }

        // Concurrent senders must not wait for each other.
        let Some(mut sampled_at) = self.sampled_at.try_lock() else { return false };

        let is_due = sampled_at.is_none_or(|time| time.elapsed() >= SAMPLE_INTERVAL);
        if is_due {
            *sampled_at = Some(Instant::now());
        }
        is_due
    }

    /// Reports that nothing of a batch was left after `rule`, such as `stage 2 (stage.drop)`.
    pub fn report(&self, rule: &str) {
        drop_trace::report_rule(rule);

        let mut suffix = self.suffix.lock();

        // A failure is more important than this note.
        let health = self.health.get();
        if health.state > HealthState::Unknown || health.is_degraded {
            return;
        }

        let message = health.message.replace(&*suffix, "");
        // Redact here as the health cell does, so that the next report finds this text.
        *suffix = syntax::redact_urls(&format!("; {rule} dropped a whole batch")).into_owned();
        self.health.healthy(message + &suffix);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn report_replaces_the_previous_one_and_keeps_other_text() {
        let health = HealthCell::default();
        health.healthy("relabeling");
        let reporter = DropReporter::new(&health);

        reporter.report("rule 1");
        health.healthy(format!("{}; a warning", health.get().message));
        reporter.report("rule 2");

        assert_eq!(health.get().message, "relabeling; a warning; rule 2 dropped a whole batch");
        assert!(!health.get().is_degraded);
    }

    #[test]
    fn report_does_not_hide_a_failure() {
        let health = HealthCell::default();
        health.broken("invalid arguments");

        DropReporter::new(&health).report("rule 1");

        assert_eq!(health.get().state, HealthState::Unhealthy);
        assert_eq!(health.get().message, "invalid arguments");
    }
}
