//! Tracks an exporter's errors. A scrape's error persists until a scrape with the same query succeeds or that
//! query is no longer scraped.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use error_kind::ClassifiedError;

use crate::failure_log::FailureLog;
use crate::health::HealthCell;

/// The maximum number of distinct queries that are tracked. Clients control the query, so a limit is needed.
const MAX_QUERIES: usize = 1000;
/// Errors expire after this time without a scrape. Scrape intervals are normally shorter, because Prometheus
/// considers a series stale after 5 minutes.
const EXPIRE_AFTER: Duration = Duration::from_secs(600);

#[derive(Default)]
pub(super) struct ExporterErrors {
    /// The reason why the last arguments were rejected.
    pub update_error: Option<ClassifiedError>,
    /// The error that ended the background work.
    pub background_error: Option<ClassifiedError>,
    by_query: BTreeMap<String, (Vec<ClassifiedError>, Instant)>,
    failure_log: FailureLog,
}

impl ExporterErrors {
    /// Records the errors of a scrape and returns whether they changed.
    pub fn record(&mut self, query: &str, scrape_errors: Vec<ClassifiedError>) -> bool {
        let now = Instant::now();
        let previous = self.by_query.get_mut(query);
        if let Some((previous, last_seen)) = previous
            && *previous == scrape_errors
        {
            *last_seen = now;
            return false;
        }
        if scrape_errors.is_empty() {
            return self.by_query.remove(query).is_some();
        }
        if self.by_query.contains_key(query) || self.by_query.len() < MAX_QUERIES {
            self.by_query.insert(query.to_owned(), (scrape_errors, now));
        }
        true
    }

    /// Removes the errors of queries that are no longer scraped, and returns whether there were any.
    pub fn remove_expired(&mut self) -> bool {
        let before = self.by_query.len();
        self.by_query.retain(|_, (_, last_seen)| last_seen.elapsed() < EXPIRE_AFTER);
        self.by_query.len() < before
    }

    /// Clears the errors of the previous arguments.
    pub fn clear(&mut self) {
        (self.update_error, self.background_error) = (None, None);
        self.by_query.clear();
    }

    /// Reports all errors as health, and logs them if they changed. `degradation` describes features that are
    /// unavailable with the current arguments.
    pub fn report_health(&mut self, id: &str, degradation: Option<String>, health: &HealthCell) {
        let scrape_errors = self.by_query.values().flat_map(|(scrape_errors, _)| scrape_errors).cloned();
        let degradation = degradation.map(ClassifiedError::from);
        let warnings: BTreeSet<ClassifiedError> = degradation.into_iter().chain(scrape_errors).collect();

        let mut errors: Vec<_> = self.update_error.iter().chain(&self.background_error).cloned().collect();
        let has_failed = !errors.is_empty();
        errors.extend(warnings);

        let summary = ClassifiedError::join(&errors);
        self.failure_log.update(id, &summary.message);

        if summary.message.is_empty() {
            health.healthy("waiting for scrapes");
        } else if has_failed {
            health.unhealthy(summary);
        } else {
            health.degraded(summary);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_persists_until_the_same_query_succeeds() {
        let (mut errors, health) = (ExporterErrors::default(), HealthCell::default());
        let report = |errors: &mut ExporterErrors, degradation: Option<&str>| {
            errors.report_health("id", degradation.map(str::to_owned), &health);
            (health.get().state.as_str(), health.get().message)
        };
        assert!(!errors.record("target=a", Vec::new()));
        assert!(errors.record("target=a", vec!["a is down".into()]));
        assert!(!errors.record("target=a", vec!["a is down".into()]));
        assert!(!errors.record("target=b", Vec::new()));
        assert_eq!(
            report(&mut errors, Some("no module x")),
            ("healthy", "a is down; no module x".to_owned())
        );
        errors.update_error = Some("keeping the last valid arguments".into());
        assert!(errors.record("target=a", Vec::new()));
        assert_eq!(report(&mut errors, None), ("unhealthy", "keeping the last valid arguments".to_owned()));
        errors.clear();
        assert_eq!(report(&mut errors, None), ("healthy", "waiting for scrapes".to_owned()));
    }
}
