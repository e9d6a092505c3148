//! The health of the consumers of a component.

use std::sync::Arc;

use net::ClassifiedError;
use parking_lot::Mutex;

/// The state of a consumer, ordered by severity.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Health {
    /// The consumer works.
    Healthy(String),
    /// The consumer waits for a topic or for downstream capacity.
    Degraded(String),
    /// The consumer cannot fetch some of its partitions.
    Stalled(ClassifiedError),
    /// The consumer cannot list the topics, join its group or commit.
    Unhealthy(ClassifiedError),
}

/// Reports the worst health among the consumers of a component.
struct CombinedHealth {
    states: Mutex<Vec<Option<Health>>>,
    report: Box<dyn Fn(Health) + Send + Sync>,
}

/// The handle through which one consumer reports its health.
pub(super) struct Reporter {
    combined: Arc<CombinedHealth>,
    index: usize,
}

impl Reporter {
    /// Creates the handles of `count` consumers.
    pub(super) fn for_consumers(count: usize, report: Box<dyn Fn(Health) + Send + Sync>) -> Vec<Self> {
        let combined = Arc::new(CombinedHealth { states: Mutex::new(vec![None; count]), report });
        (0..count).map(|index| Self { combined: Arc::clone(&combined), index }).collect()
    }

    pub(super) fn set(&self, health: Health) {
        let mut states = self.combined.states.lock();
        let previous = &states[self.index];
        if previous.as_ref() == Some(&health) {
            return;
        }
        if let Health::Stalled(error) | Health::Unhealthy(error) = &health
            && !matches!(previous, Some(Health::Stalled(_) | Health::Unhealthy(_)))
        {
            tracing::warn!(%error, "failed to consume from Kafka; retrying");
        }
        states[self.index] = Some(health);
        if let Some(worst) = states.iter().flatten().max() {
            (self.combined.report)(worst.clone());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn worst_health_is_reported() {
        let last = Arc::new(Mutex::new(None));
        let reported = Arc::clone(&last);
        let report = Box::new(move |health: Health| *reported.lock() = Some(health));
        let [logs, traces] = &Reporter::for_consumers(2, report)[..] else { unreachable!() };

        logs.set(Health::Unhealthy("down".into()));
        traces.set(Health::Healthy("up".to_owned()));
        assert_eq!(*last.lock(), Some(Health::Unhealthy("down".into())));
        logs.set(Health::Healthy("up".to_owned()));
        assert_eq!(*last.lock(), Some(Health::Healthy("up".to_owned())));
    }
}
