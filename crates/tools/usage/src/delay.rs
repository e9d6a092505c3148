//! Chooses the `delay` of the printed `prometheus.aggregate`.
//!
//! The component drops a scrape that ends after its window was written, so the delay must exceed each scrape
//! timeout. But all its rules share the delay, and the `query_offset` of an alerting rule must cover it.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::time::Duration;

use aggregate::delay::MAX as MAX_DELAY;
use model::duration;

use crate::analysis::Need;
use crate::plan::Plan;

/// The delays with which the aggregate of one metric keeps the results of its queries. There may be none.
#[derive(Clone, Copy, Default)]
pub(crate) struct DelayRange {
    /// The delay that its scrapes need.
    pub(crate) shortest: Duration,
    /// The delay that its queries allow.
    longest: Duration,
}

/// What a delay achieves. The rules that are in effect come first, because their savings are unknown.
#[derive(Default, PartialEq, Eq, PartialOrd, Ord)]
struct Benefit {
    previous_rules: usize,
    saved_series: u64,
}

impl DelayRange {
    /// Returns the delays from `shortest` that all `needs` allow for windows of `interval`.
    pub(crate) fn new(shortest: Duration, needs: &[&Need], interval: Duration) -> Self {
        let limits = needs.iter().filter_map(|need| need.longest_delay(interval));

        Self { shortest, longest: limits.fold(MAX_DELAY, Duration::min) }
    }

    fn contains(self, delay: Duration) -> bool {
        (self.shortest..=self.longest).contains(&delay)
    }

    /// Explains why the range lacks the delay that was chosen for the other metrics, if any was.
    fn describe_conflict(self, chosen: Option<Duration>) -> String {
        let shortest = duration::format(self.shortest);
        let longest = duration::format(self.longest);

        if self.shortest > MAX_DELAY {
            let maximum = duration::format(MAX_DELAY);
            return format!(
                "its scrapes need a delay of {shortest}, but the maximum is {maximum}; lower scrape_timeout"
            );
        }

        match chosen.filter(|_| self.shortest <= self.longest) {
            None => format!(
                "its scrapes need a delay of {shortest}, but a rule allows only {longest}; raise the rule's \
                 query_offset or lower scrape_timeout"
            ),
            Some(chosen) if chosen > self.longest => format!(
                "other metrics need a delay of {}, but a rule allows only {longest}; raise the rule's \
                 query_offset",
                duration::format(chosen)
            ),
            Some(_) => format!(
                "its scrapes need a delay of {shortest}, which the rules that use other metrics do not allow; \
                 raise their query_offset or lower scrape_timeout"
            ),
        }
    }
}

impl Plan {
    /// Sets the delay that saves the most, and omits the aggregations that it does not suit. Call it last
    /// before [`Plan::render`].
    pub fn choose_delay(&mut self) {
        let aggregated = self.reduced_metrics.values().filter(|metric| metric.aggregation.is_some());
        let candidates: BTreeSet<Duration> = aggregated
            .filter(|metric| metric.delays.contains(metric.delays.shortest))
            .map(|metric| metric.delays.shortest)
            .collect();
        let chosen = candidates.into_iter().max_by_key(|delay| (self.benefit_of(*delay), Reverse(*delay)));

        for (name, metric) in &mut self.reduced_metrics {
            if metric.aggregation.is_none() || chosen.is_some_and(|delay| metric.delays.contains(delay)) {
                continue;
            }

            self.delay_conflicts.insert(name.clone(), metric.delays.describe_conflict(chosen));
            self.savings.by_aggregation -= metric.savings.by_aggregation;
            metric.savings.by_aggregation = 0;
            metric.aggregation = None;
        }

        self.reduced_metrics.retain(|_, metric| metric.has_effect());
        self.delay = chosen.map(duration::format);
    }

    fn benefit_of(&self, delay: Duration) -> Benefit {
        let mut benefit = Benefit::default();

        for metric in self.reduced_metrics.values() {
            if metric.aggregation.is_some() && metric.delays.contains(delay) {
                // A new aggregation always has savings.
                benefit.previous_rules += usize::from(metric.savings.by_aggregation == 0);
                benefit.saved_series += metric.savings.by_aggregation;
            }
        }
        benefit
    }
}
