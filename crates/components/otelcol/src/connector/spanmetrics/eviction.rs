//! Evicts idle series and resources at the memory limit. Deleted pods would otherwise stay until
//! `resource_metrics_cache_size` is reached, which large resources never do.

use std::time::Instant;

use component::{IdleEviction, SeriesUsage};
use memory::Budget;

use super::{ResourceSeries, Resources, SpanMetrics, State, Table};

/// The capacity to free before a span is recorded. It covers a new resource and the series of one span.
const SPAN_BYTES: usize = 64 << 10;
/// That capacity is at most the limit divided by this.
const SPAN_DIVISOR: usize = 4;

impl SpanMetrics {
    /// Returns whether the next span might not fit while some series may be idle.
    pub(super) fn is_eviction_due(&self, eviction: &IdleEviction) -> bool {
        eviction.is_due(&self.limit, self.span_bytes())
    }

    /// Evicts the series that have been idle longest, to make capacity for a span.
    pub(super) fn evict(&self, resources: &mut Resources, eviction: &mut IdleEviction) {
        self.evict_bytes(self.span_bytes(), resources, eviction);
    }

    /// Evicts all idle series while the process is short of memory. Otherwise, deleted pods would keep the
    /// memory that live scrape targets lack.
    pub(super) fn yield_to_others(&self, budget: &Budget, state: &mut State) {
        if budget.is_short() {
            self.evict_bytes(usize::MAX, &mut state.resources, &mut state.eviction);
        }
    }

    /// Evicts idle series of about this size, and the idle resources that have no others.
    fn evict_bytes(&self, bytes: usize, resources: &mut Resources, eviction: &mut IdleEviction) {
        let usages = resources.values().flat_map(ResourceSeries::usages);
        let Some(newest) = eviction.select(&self.limit, bytes, usages) else { return };

        resources.retain(|_, resource| {
            retain_used_after(&mut resource.calls, newest);
            retain_used_after(&mut resource.durations, newest);
            retain_used_after(&mut resource.events, newest);

            resource.last_used > newest || resource.series_usages().next().is_some()
        });
    }

    fn span_bytes(&self) -> usize {
        SPAN_BYTES.min(self.limit.max_bytes() / SPAN_DIVISOR)
    }
}

impl ResourceSeries {
    fn series_usages(&self) -> impl Iterator<Item = SeriesUsage> {
        usages(&self.calls).chain(usages(&self.durations)).chain(usages(&self.events))
    }

    /// Returns the usages of the series, and that of the resource, which is freed with the last of them.
    fn usages(&self) -> impl Iterator<Item = SeriesUsage> {
        let last_used = self.series_usages().map(|usage| usage.last_used).fold(self.last_used, Instant::max);

        self.series_usages().chain(self.charge.as_ref().map(|charge| charge.usage(last_used)))
    }
}

fn usages<T>(table: &Table<T>) -> impl Iterator<Item = SeriesUsage> {
    table.values().map(|series| match &series.charge {
        Some(charge) => charge.usage(series.last_used),
        None => SeriesUsage { last_used: series.last_used, bytes: 0 },
    })
}

fn retain_used_after<T>(table: &mut Table<T>, time: Instant) {
    table.retain(|_, series| series.last_used > time);
    table.shrink_to(2 * table.len());
}
