//! Accumulates complete edges in series, and encodes those as OTLP metrics.

use std::time::{Duration, Instant};

use component::{IdleEviction, StateCharge, StateLimit};
use hashbrown::HashMap;
use otlp::encode::{self, EncodedAttributes, Histogram, TimeRange};
use otlp::{Kind, MetricKind, Telemetry, Temporality, Value};

use super::ServiceGraph;
use super::edge::Edge;
use crate::clustering::RoutingKey;
use crate::connector::flush_clock::zero_range;
use crate::connector::totals::{Accumulator, Tenure, Total, monotonic_now};
use crate::tenant::{self, Tenant};

/// Series expire after this long without requests (`cleanCache` in `servicegraphconnector/connector.go`).
const SERIES_TTL: Duration = Duration::from_secs(15 * 60);
/// The estimated overhead of a series, including its data points during a flush.
const SERIES_BYTES: usize = 1024;
/// The metrics, each of which has one point for a series, in the order of the fields of [`Totals`].
pub(super) const METRIC_NAMES: [&str; 4] = [
    "traces_service_graph_request_total",
    "traces_service_graph_request_failed_total",
    "traces_service_graph_request_client",
    "traces_service_graph_request_server",
];

pub(super) struct Series {
    pub total: Total<Totals>,
    pub tenure: Tenure,
    pub last_used: Instant,
    charge: StateCharge,
}

pub(super) struct Totals {
    pub requests: u64,
    pub failed: u64,
    pub client: Histogram,
    pub server: Histogram,
}

impl Accumulator for Totals {
    fn cleared(&self) -> Self {
        Self { requests: 0, failed: 0, client: self.client.cleared(), server: self.server.cleared() }
    }

    fn merge(&mut self, other: &Self) {
        self.requests.merge(&other.requests);
        self.failed.merge(&other.failed);
        self.client.merge(&other.client);
        self.server.merge(&other.server);
    }
}

/// The attributes, the time range and the values of one point in each metric.
type Points<'a> = (&'a EncodedAttributes, TimeRange, &'a Totals);

/// The series by their tenant and attributes.
#[derive(Default)]
pub(super) struct SeriesTable {
    pub by_key: HashMap<(Tenant, EncodedAttributes), Series>,
    eviction: IdleEviction,
}

impl SeriesTable {
    /// Returns whether a new series of `bytes` is admitted. Idle series are evicted if necessary.
    fn admits(&mut self, limit: &StateLimit, bytes: usize) -> bool {
        if self.eviction.is_due(limit, bytes) {
            self.evict(limit, bytes);
        }

        limit.allows(bytes)
    }

    /// Evicts idle series of about this size, longest idle first.
    fn evict(&mut self, limit: &StateLimit, bytes: usize) {
        let usages = self.by_key.values().map(|series| series.charge.usage(series.last_used));

        if let Some(newest) = self.eviction.select(limit, bytes, usages) {
            self.by_key.retain(|_, series| series.last_used > newest);
        }
    }
}

impl ServiceGraph {
    /// Counts a complete edge. `missing_side` names the side that is a virtual node, if any.
    pub(super) fn record_edge(
        &self,
        table: &mut SeriesTable,
        tenant: Tenant,
        edge: Edge,
        missing_side: &str,
    ) {
        let (Some(client), Some(server)) = (edge.client, edge.server) else { return };

        let key = RoutingKey::of_names([&client.service, &server.service]);
        let mut pairs = EncodedAttributes::default();
        pairs.push("client", &client.service.into());
        pairs.push("server", &server.service.into());
        pairs.push("connection_type", &edge.connection.as_str().into());
        pairs.push("failed", &Value::Bool(edge.has_failed));
        if self.arguments.virtual_node_extra_label {
            pairs.push("virtual_node", &missing_side.into());
        }
        edge.dimensions.iter().for_each(|(name, value)| pairs.push(name, &value.as_str().into()));

        let Some(series) = self.series_of(table, tenant, pairs, key) else { return self.dropped.inc() };
        series.last_used = monotonic_now();

        let totals = series.total.increments();
        totals.requests.merge(&1);
        totals.failed.merge(&u64::from(edge.has_failed));
        totals.client.observe(client.duration.as_secs_f64(), &self.bounds);
        totals.server.observe(server.duration.as_secs_f64(), &self.bounds);
    }

    /// Returns a series, or `None` if it is new and exceeds the memory limit.
    pub(super) fn series_of<'t>(
        &self,
        table: &'t mut SeriesTable,
        tenant: Tenant,
        pairs: EncodedAttributes,
        routing_key: RoutingKey,
    ) -> Option<&'t mut Series> {
        let buckets = self.bounds.len().max(self.arguments.exponential_histogram_max_size).min(1 << 16);
        // A flush copies the attributes four times, and writes the counts and bounds of two histograms.
        let bytes = SERIES_BYTES + 5 * pairs.size() + 48 * buckets + tenant.heap_bytes();
        let key = (tenant, pairs);
        if !table.by_key.contains_key(&key) && !table.admits(&self.limit, bytes) {
            return None;
        }

        Some(table.by_key.entry(key).or_insert_with(|| Series {
            total: Total::new(self.zero_totals()),
            tenure: Tenure::new(routing_key),
            charge: self.limit.charge(bytes),
            last_used: monotonic_now(),
        }))
    }

    pub(super) fn zero_totals(&self) -> Totals {
        let histogram = || match self.arguments.exponential_histogram_max_size {
            0 => Histogram::explicit(&self.bounds),
            size => Histogram::exponential(size),
        };
        Totals { requests: 0, failed: 0, client: histogram(), server: histogram() }
    }

    /// Returns the points of a period that has ended, for the series that `may_write` accepts.
    pub(super) fn emit(
        &self,
        table: &mut SeriesTable,
        period: TimeRange,
        may_write: impl Fn(&Tenure) -> bool,
    ) -> Telemetry {
        table.by_key.retain(|_, series| monotonic_now() - series.last_used < SERIES_TTL);
        let waiting = Vec::from_iter(table.by_key.extract_if(|_, series| !may_write(&series.tenure)));
        table.by_key.values_mut().for_each(|series| series.total.commit());

        let mut output = Telemetry::empty(Kind::Metrics);
        let entries = table.by_key.iter().map(|((tenant, pairs), series)| (tenant, (pairs, series)));
        for (tenant, series) in tenant::group(entries) {
            let mut out = Vec::new();
            let points =
                self.write_zeros(&series, period, &mut out) + self.write_values(&series, period, &mut out);
            output.push(tenant.part(out, points));
        }

        for series in table.by_key.values_mut() {
            series.total.start.get_or_insert(period.start);
            series.tenure.record_flush(period.end);
        }
        table.eviction.record_flush(monotonic_now());
        if memory::budget().is_short() {
            // Deleted pods must not keep the memory that live scrape targets lack.
            table.evict(&self.limit, usize::MAX);
        }
        table.by_key.extend(waiting);
        output
    }

    /// Writes the zeros of new series. They are a separate resource, so that no batch has a series twice.
    fn write_zeros(
        &self,
        series: &[(&EncodedAttributes, &Series)],
        period: TimeRange,
        out: &mut Vec<u8>,
    ) -> usize {
        let Some(range) = zero_range(period.start, period.end) else { return 0 };

        let new = series.iter().filter(|(_, series)| series.total.start.is_none());
        let zeros: Vec<_> = new.map(|(pairs, series)| (*pairs, series.total.flushed.cleared())).collect();

        let points: Vec<_> = zeros.iter().map(|(pairs, totals)| (*pairs, range, totals)).collect();
        self.write(&points, Temporality::CUMULATIVE, out)
    }

    fn write_values(
        &self,
        series: &[(&EncodedAttributes, &Series)],
        period: TimeRange,
        out: &mut Vec<u8>,
    ) -> usize {
        let range =
            |series: &Series| TimeRange { start: series.total.start.unwrap_or(period.start), ..period };

        let points: Vec<_> =
            series.iter().map(|(pairs, series)| (*pairs, range(series), &series.total.flushed)).collect();
        self.write(&points, Temporality::CUMULATIVE, out)
    }

    /// Writes a resource with these points, if there are any, and returns their number.
    pub(super) fn write(&self, points: &[Points<'_>], temporality: Temporality, out: &mut Vec<u8>) -> usize {
        let Some((_, _, first)) = points.first() else { return 0 };
        let [requests, failed, client, server] = METRIC_NAMES;

        let counter = |name: &str, select: fn(&Totals) -> u64, out: &mut Vec<u8>| {
            encode::metric(name, ["", ""], (MetricKind::Sum, temporality), out, |out| {
                for &(pairs, range, totals) in points {
                    encode::count(pairs, range, select(totals), &[], out);
                }
            });
        };
        let histogram = |name: &str, select: fn(&Totals) -> &Histogram, out: &mut Vec<u8>| {
            let shape = (first.client.shape(), temporality);
            encode::metric(name, ["", "s"], shape, out, |out| {
                for &(pairs, range, totals) in points {
                    select(totals).write(pairs, range, &[], &self.bounds, out);
                }
            });
        };

        encode::resource(&[], "traces_service_graph", out, |out| {
            counter(requests, |totals| totals.requests, out);
            counter(failed, |totals| totals.failed, out);
            histogram(client, |totals| &totals.client, out);
            histogram(server, |totals| &totals.server, out);
        });
        METRIC_NAMES.len() * points.len()
    }
}
