//! Per-series state for processors that track data points.

mod handover;
mod moved;
#[cfg(test)]
pub(super) mod testing;
#[cfg(test)]
mod tests;

use std::hash::Hash as _;
use std::time::{Duration, Instant};

use component::{BuildError, Fanout, IdleEviction, Setup, StateCharge, StateLimit};
use hashbrown::HashMap;
use otlp::{Entry, Kind, Level, MetricKind, Origin, Otlp, Telemetry, Temporality};
use xxhash_rust::xxh3::Xxh3;

use crate::clustering::RoutingKey;
use crate::identity::attributes_hash;
use crate::receiver::prometheus::SCOPE;
use crate::tenant::{Tenant, TenantKeys};
use handover::TargetIndex;
pub(super) use handover::{InvalidState, MovableState, MovingStreams};
pub(crate) use moved::MovedSeries;

/// The hash of the tenant, resource, scope, metric and attributes of a series. Nodes exchange it.
type SeriesId = u128;

/// Whether the version of the collector, which is that of the scope of scraped series, identifies a series.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum CollectorVersion {
    /// An upgrade starts new series.
    Identifying,
    /// Series continue across an upgrade.
    Ignored,
}

/// A series and its state.
pub(super) struct Tracked<T> {
    pub state: T,
    /// The time of the newest point. If two nodes have the series, the newer state continues.
    pub latest: u64,
    /// Selects the owner in a cluster. A pulled series has none, because it stays with its source.
    routing_key: Option<RoutingKey>,
    last_used: Instant,
    charge: StateCharge,
}

/// A map from series to their state and last use, bounded by a share of the memory budget.
pub(super) struct Streams<T> {
    series: HashMap<SeriesId, Tracked<T>>,
    /// The series of each scrape target, if their state moves with it.
    targets: Option<TargetIndex>,
    collector_version: CollectorVersion,
    /// Selects the owner of a resource in a cluster.
    pub key_of: fn(&otlp::Resource<'_>) -> RoutingKey,
    limit: StateLimit,
    tenant_keys: TenantKeys,
    /// The tenant of the points that [`Streams::rewrite`] is visiting, and its hash.
    tenant: (Tenant, u128),
    eviction: IdleEviction,
    /// The last use of the newest evicted series, as a data point timestamp.
    evicted_until: u64,
    /// When the state of series on another node was last lost, as a data point timestamp.
    lost_at: Option<u64>,
}

impl<T> Streams<T> {
    pub fn new(setup: &Setup) -> Result<Self, BuildError> {
        Ok(Self::within(StateLimit::new(setup, "series", 4)?))
    }

    pub fn within(limit: StateLimit) -> Self {
        Self {
            series: HashMap::new(),
            targets: None,
            collector_version: CollectorVersion::Identifying,
            key_of: RoutingKey::of_resource,
            limit,
            eviction: IdleEviction::default(),
            evicted_until: 0,
            lost_at: None,
            tenant_keys: TenantKeys::default(),
            tenant: Default::default(),
        }
    }

    /// Returns the time until which an unknown series may have been tracked, here or on another node, or 0.
    pub fn forgotten_until(&self) -> u64 {
        self.evicted_until.max(self.lost_at.unwrap_or(0))
    }

    /// Records that unknown series may have had state on another node until now.
    pub fn record_loss(&mut self) {
        self.lost_at = Some(otlp::now());
    }

    /// Returns whether [`Streams::record_loss`] was called within this time.
    pub fn has_loss_within(&self, time: Duration) -> bool {
        self.lost_at.is_some_and(|at| Duration::from_nanos(otlp::now().saturating_sub(at)) <= time)
    }

    /// Calls `edit` for each data point, which returns whether to keep it. The lookups of a call find only
    /// the series of the point's tenant.
    pub fn rewrite(
        &mut self,
        metrics: Telemetry,
        next: &Fanout<Otlp>,
        mut edit: impl FnMut(&mut Self, &mut Entry<'_>) -> bool,
    ) -> Telemetry {
        let mut edited = Telemetry::empty(Kind::Metrics);
        for (tenant, metrics) in self.tenant_keys.split(metrics, Kind::Metrics, next) {
            let mut hasher = Xxh3::new();
            tenant.hash(&mut hasher);
            self.tenant = (tenant, hasher.digest128());

            edited.append(metrics.rewrite(Level::Item, &mut |entry| edit(self, entry)));
        }
        edited
    }

    /// Returns the tenant of the current point.
    pub fn tenant(&self) -> &Tenant {
        &self.tenant.0
    }

    pub fn len(&self) -> usize {
        self.series.len()
    }

    /// Returns the state of a series, creating it if needed. `new` returns the state and its heap memory.
    /// Returns `None` if a new series would exceed `max` series or the memory limit despite evictions.
    pub fn get_or_insert(
        &mut self,
        entry: &Entry<'_>,
        max: usize,
        new: impl FnOnce() -> (T, usize),
    ) -> Option<&mut T> {
        let series = self.track(entry, max, new)?;
        series.latest = series.latest.max(entry.point.time());
        Some(&mut series.state)
    }

    /// Like [`Streams::get_or_insert`], for a caller that updates [`Tracked::latest`] itself.
    pub fn track(
        &mut self,
        entry: &Entry<'_>,
        max: usize,
        new: impl FnOnce() -> (T, usize),
    ) -> Option<&mut Tracked<T>> {
        let id = self.id(entry);
        let target = entry.origin.and_then(|origin| origin.target).filter(|_| self.targets.is_some());

        if !self.series.contains_key(&id) {
            if self.series.len() >= max {
                return None;
            }

            let (value, heap_bytes) = new();
            let index_bytes = if target.is_some() { TargetIndex::SERIES_BYTES } else { 0 };
            let routing_key = (!is_pulled(entry)).then(|| (self.key_of)(&entry.resource));
            self.insert(id, value, heap_bytes + index_bytes)?.routing_key = routing_key;
        }
        if let Some((targets, target)) = self.targets.as_mut().zip(target) {
            targets.record_use(target, id);
        }

        let series = self.series.get_mut(&id)?;
        series.last_used = Instant::now();
        Some(series)
    }

    /// Adds a series that needs `extra_bytes` outside the table. Returns `None` if it exceeds the limit.
    fn insert(&mut self, id: SeriesId, state: T, extra_bytes: usize) -> Option<&mut Tracked<T>> {
        // A hash table that has just grown is half empty.
        let slot_bytes = 2 * size_of::<(SeriesId, Tracked<T>)>();
        let charge = self.admit(slot_bytes + extra_bytes)?;

        let series = Tracked { state, latest: 0, routing_key: None, last_used: Instant::now(), charge };
        Some(self.series.entry(id).insert(series).into_mut())
    }

    /// Charges a new series. Idle series are evicted if necessary.
    fn admit(&mut self, bytes: usize) -> Option<StateCharge> {
        let usages = self.series.values().map(|series| series.charge.usage(series.last_used));
        if self.eviction.is_due(&self.limit, bytes)
            && let Some(newest) = self.eviction.select(&self.limit, bytes, usages)
        {
            self.series.retain(|_, series| series.last_used > newest);

            let idle_nanos = u64::try_from(newest.elapsed().as_nanos()).unwrap_or(u64::MAX);
            self.evicted_until = otlp::now().saturating_sub(idle_nanos);
        }

        self.limit.admit(bytes)
    }

    /// Returns the state of a known series without marking it as used.
    pub fn get(&self, entry: &Entry<'_>) -> Option<&T> {
        self.series.get(&self.id(entry)).map(|series| &series.state)
    }

    /// Removes the series that have not been seen for the duration `max_idle`, and lets the other idle ones
    /// yield to new series. A processor that holds unsent points must not call this.
    pub fn remove_stale(&mut self, max_idle: Duration) {
        self.series.retain(|_, series| series.last_used.elapsed() < max_idle);
        self.eviction.record_read(Instant::now());

        if let Some(targets) = &mut self.targets {
            targets.retain(|id| self.series.contains_key(id));
        }
    }

    /// Lets all current series yield to new ones.
    #[cfg(test)]
    pub fn mark_idle(&mut self) {
        self.eviction.record_read(Instant::now() + Duration::from_secs(300));
    }

    pub fn take(&mut self) -> impl Iterator<Item = T> {
        std::mem::take(&mut self.series).into_values().map(|series| series.state)
    }

    /// Hashes the identity of a series: tenant, resource, scope, metric name, unit, type and point attributes.
    fn id(&self, entry: &Entry<'_>) -> SeriesId {
        let mut bytes = Vec::with_capacity(256);
        bytes.extend_from_slice(&self.tenant.1.to_le_bytes());
        for attributes in [entry.resource.attributes(), entry.scope.attributes(), entry.point.attributes()] {
            bytes.extend_from_slice(&attributes_hash(attributes).to_le_bytes());
        }

        let scope = entry.scope.name();
        let omits_version = self.collector_version == CollectorVersion::Ignored && scope == SCOPE[0];
        let version = if omits_version { "".into() } else { entry.scope.version() };
        for text in [scope, version, entry.metric.name(), entry.metric.unit()] {
            bytes.extend_from_slice(text.as_bytes());
            bytes.push(0);
        }

        bytes.extend([entry.data.kind() as u8, u8::from(is_monotonic(entry))]);
        xxhash_rust::xxh3::xxh3_128(&bytes)
    }
}

/// Returns whether a point arrived with this temporality. A processor rewrites the metric's temporality at
/// its first point, so a modified metric also counts as a match.
pub(super) fn has_temporality(entry: &Entry<'_>, temporality: Temporality) -> bool {
    entry.data.temporality() == temporality || entry.data.is_changed()
}

/// Returns whether this node pulled a point, so that it is never forwarded.
pub(super) fn is_pulled(entry: &Entry<'_>) -> bool {
    entry.origin.is_some_and(Origin::is_pulled)
}

/// Returns whether a metric is monotonic. Histograms always are.
pub(super) fn is_monotonic(entry: &Entry<'_>) -> bool {
    entry.data.kind() != MetricKind::Sum || entry.data.is_monotonic()
}
