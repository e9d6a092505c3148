//! The current series of a target and its recent churn, for the cardinality explorer.
//!
//! A scrape stores three pointers here, and a count for each metric that has new series. The explorer reads
//! the labels from the shared layouts on demand.

use std::sync::Arc;

use model::Layout;

use super::declared_types::DeclaredTypes;

/// Churn is counted in periods of this length.
const PERIOD_MS: i64 = 10 * 60 * 1000;
/// The number of periods that are kept, including the current one.
const PERIODS: i64 = 6;
/// The number of metrics per period whose churn is counted by name.
const MAX_CHURN_METRICS: usize = 32;

/// The series of a target that this node scrapes.
#[derive(Clone, Default)]
pub struct Inventory {
    /// The exposed series, or `None` if the last scrape failed.
    exposed: Option<Arc<Layout>>,
    /// `up` and the other generated series.
    report: Option<Arc<Layout>>,
    churn: Vec<Churn>,
    /// The types of the exposed metrics.
    pub types: DeclaredTypes,
}

/// The new series of one metric in one period.
#[derive(Clone, PartialEq)]
struct Churn {
    period: i64,
    metric: Box<str>,
    series: u64,
}

impl Inventory {
    /// Replaces the series.
    pub fn set_series(&mut self, exposed: Option<Arc<Layout>>, report: Option<Arc<Layout>>) {
        self.exposed = exposed;
        self.report = report;
    }

    /// Records the new series of the scrape at `timestamp`, by metric name, and expires old counts.
    pub fn record_churn(&mut self, timestamp: i64, added: Vec<(Box<str>, u64)>) {
        let period = timestamp.div_euclid(PERIOD_MS);
        self.churn.retain(|churn| (0..PERIODS).contains(&(period - churn.period)));

        for (mut metric, series) in added {
            // Metrics beyond the limit are counted together, under the empty name.
            let mut current = self.churn.iter().filter(|churn| churn.period == period);
            if current.clone().count() >= MAX_CHURN_METRICS && current.all(|churn| churn.metric != metric) {
                metric = Box::default();
            }

            match self.churn.iter_mut().find(|churn| churn.period == period && churn.metric == metric) {
                Some(churn) => churn.series += series,
                None => self.churn.push(Churn { period, metric, series }),
            }
        }
    }

    /// Returns the number of exposed series.
    #[must_use]
    pub fn exposed_len(&self) -> usize {
        self.exposed.as_ref().map_or(0, |layout| layout.len())
    }

    /// Returns the layouts of the exposed and the generated series.
    pub fn layouts(&self) -> impl Iterator<Item = &Arc<Layout>> {
        self.exposed.iter().chain(&self.report)
    }

    /// Returns the numbers of series that appeared in the last 50 to 60 minutes, by metric name. A name can
    /// occur more than once. The name is empty for metrics beyond the per-target limit, and for the first
    /// scrape of a new target.
    pub fn churn(&self) -> impl Iterator<Item = (&str, u64)> {
        self.churn.iter().map(|churn| (&*churn.metric, churn.series))
    }
}

/// Layouts are compared by identity.
impl PartialEq for Inventory {
    fn eq(&self, other: &Self) -> bool {
        self.churn == other.churn
            && self.types == other.types
            && self.layouts().map(Arc::as_ptr).eq(other.layouts().map(Arc::as_ptr))
    }
}

impl std::fmt::Debug for Inventory {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let series: usize = self.layouts().map(|layout| layout.len()).sum();
        f.debug_struct("Inventory").field("series", &series).finish_non_exhaustive()
    }
}

/// Counts the metric names of new series. Names beyond the limit are counted under the empty name.
pub(crate) fn count_by_metric<'a>(names: impl Iterator<Item = &'a str>) -> Vec<(Box<str>, u64)> {
    let mut counts: Vec<(Box<str>, u64)> = Vec::new();
    for name in names {
        // The series of a metric are adjacent, so the search starts at the end.
        match counts.iter().rposition(|(known, _)| &**known == name) {
            Some(index) => counts[index].1 += 1,
            None if counts.len() < MAX_CHURN_METRICS => counts.push((name.into(), 1)),
            None if counts.len() == MAX_CHURN_METRICS => counts.push((Box::default(), 1)),
            None => counts[MAX_CHURN_METRICS].1 += 1,
        }
    }
    counts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn churn_expires_after_an_hour() {
        let mut inventory = Inventory::default();
        inventory.record_churn(0, count_by_metric(["a", "b", "a"].into_iter()));
        inventory.record_churn(1, count_by_metric(["a"].into_iter()));
        inventory.record_churn(5 * PERIOD_MS, count_by_metric(["b"].into_iter()));
        assert_eq!(inventory.churn().collect::<Vec<_>>(), [("a", 3), ("b", 1), ("b", 1)]);
        inventory.record_churn(6 * PERIOD_MS, Vec::new());
        assert_eq!(inventory.churn().collect::<Vec<_>>(), [("b", 1)]);
    }

    #[test]
    fn metrics_beyond_the_limit_are_counted_without_a_name() {
        let mut inventory = Inventory::default();
        for scrape in 0..3 {
            let names: Vec<String> = (0..100).map(|number| format!("m{scrape}_{number}")).collect();
            inventory.record_churn(scrape, count_by_metric(names.iter().map(String::as_str)));
        }
        assert_eq!(inventory.churn().count(), MAX_CHURN_METRICS + 1);
        assert_eq!(inventory.churn().map(|(_, series)| series).sum::<u64>(), 300);
    }
}
