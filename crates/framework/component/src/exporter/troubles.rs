//! Tracks an exporter's errors. A scrape's error persists until a scrape with the same query succeeds or that
//! query is no longer scraped.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use crate::health::HealthCell;
use crate::told::Told;

/// The maximum number of distinct queries that are tracked. Clients control the query, so a limit is needed.
const MAX_KINDS: usize = 1000;
/// Errors expire after this time without a scrape. Scrape intervals are normally shorter, because Prometheus
/// considers a series stale after 5 minutes.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(600);

#[derive(Default)]
pub(super) struct Troubles {
    /// The reason why the last arguments were rejected.
    pub refused: Option<String>,
    /// The error that ended the background work.
    pub ended: Option<String>,
    of_scrapes: BTreeMap<String, (Vec<String>, Instant)>,
    told: Told,
}

impl Troubles {
    /// Records the errors of a scrape and returns whether they changed.
    pub fn take(&mut self, query: &str, lacking: Vec<String>) -> bool {
        let now = Instant::now();
        let known = self.of_scrapes.get_mut(query);
        if let Some((known, at)) = known
            && *known == lacking
        {
            *at = now;
            return false;
        }
        if lacking.is_empty() {
            return self.of_scrapes.remove(query).is_some();
        }
        if self.of_scrapes.contains_key(query) || self.of_scrapes.len() < MAX_KINDS {
            self.of_scrapes.insert(query.to_owned(), (lacking, now));
        }
        true
    }

    /// Removes the errors of queries that are no longer scraped, and returns whether there were any.
    pub fn forget(&mut self) -> bool {
        let before = self.of_scrapes.len();
        self.of_scrapes.retain(|_, (_, at)| at.elapsed() < FORGOTTEN_AFTER);
        self.of_scrapes.len() < before
    }

    /// Clears the errors of the previous arguments.
    pub fn clear(&mut self) {
        (self.refused, self.ended) = (None, None);
        self.of_scrapes.clear();
    }

    /// Reports all errors as health, and logs them if they changed. `own` describes features that are
    /// unavailable with the current arguments.
    pub fn tell(&mut self, id: &str, own: Option<String>, health: &HealthCell) {
        let lacking = self.of_scrapes.values().flat_map(|(lacking, _)| lacking).cloned();
        let faults: Vec<String> = self.refused.iter().chain(&self.ended).cloned().collect();
        let all: BTreeSet<String> = own.into_iter().chain(lacking).collect();
        let text = faults.iter().cloned().chain(all).collect::<Vec<_>>().join("; ");
        self.told.tell(id, &text);
        match () {
            () if text.is_empty() => health.healthy("waiting for scrapes"),
            () if faults.is_empty() => health.flawed(text),
            () => health.unhealthy(text),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_persists_until_the_same_query_succeeds() {
        let (mut troubles, health) = (Troubles::default(), HealthCell::default());
        let told = |troubles: &mut Troubles, own: Option<&str>| {
            troubles.tell("id", own.map(str::to_owned), &health);
            (health.get().state.as_str(), health.get().message)
        };
        assert!(!troubles.take("target=a", Vec::new()));
        assert!(troubles.take("target=a", vec!["a is down".to_owned()]));
        assert!(!troubles.take("target=a", vec!["a is down".to_owned()]));
        assert!(!troubles.take("target=b", Vec::new()));
        assert_eq!(
            told(&mut troubles, Some("no module x")),
            ("healthy", "a is down; no module x".to_owned())
        );
        troubles.refused = Some("keeping the last valid arguments".to_owned());
        assert!(troubles.take("target=a", Vec::new()));
        assert_eq!(told(&mut troubles, None), ("unhealthy", "keeping the last valid arguments".to_owned()));
        troubles.clear();
        assert_eq!(told(&mut troubles, None), ("healthy", "waiting for scrapes".to_owned()));
    }
}
