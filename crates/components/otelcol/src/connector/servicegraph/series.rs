//! Accumulates complete edges in series, and encodes those as OTLP metrics.

use std::time::{Duration, Instant};

use component::{IdleEviction, StateCharge, StateLimit};
use hashbrown::HashMap;
use otlp::encode::{self, EncodedAttributes, Histogram, TimeRange};
use otlp::{Kind, MetricKind, Telemetry, Temporality, Value};

use super::ServiceGraph;
use super::edge::Edge;
use crate::connector::flush_clock::zero_range;
use crate::tenant::{self, Tenant};

/// Series expire after this long without requests (`cleanCache` in `servicegraphconnector/connector.go`).
const SERIES_TTL: Duration = Duration::from_secs(15 * 60);
/// The estimated overhead of a series, including its data points during a flush.
const SERIES_BYTES: usize = 1024;
/// The number of metrics, each of which has one point for a series.
const METRICS: usize = 4;

pub(super) struct Series {
    pub totals: Totals,
    /// The start time. It is `None` until the first flush of the series.
    pub start: Option<u64>,
    last_used: Instant,
    charge: StateCharge,
}

pub(super) struct Totals {
    pub requests: u64,
    failed: u64,
    client: Histogram,
    server: Histogram,
}

/// The attributes, the time range and the values of one point in each metric.
type Points<'a> = (&'a EncodedAttributes, TimeRange, &'a Totals);

/// The series by their tenant and attributes.
pub(super) struct SeriesTable {
    pub by_key: HashMap<(Tenant, EncodedAttributes), Series>,
    pub last_flush: tokio::time::Instant,
    eviction: IdleEviction,
}

impl SeriesTable {
    pub fn new() -> Self {
        Self {
            by_key: HashMap::new(),
            last_flush: tokio::time::Instant::now(),
            eviction: IdleEviction::default(),
        }
    }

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

        let mut pairs = EncodedAttributes::default();
        pairs.push("client", &client.service.into());
        pairs.push("server", &server.service.into());
        pairs.push("connection_type", &edge.connection.as_str().into());
        pairs.push("failed", &Value::Bool(edge.has_failed));
        if self.arguments.virtual_node_extra_label {
            pairs.push("virtual_node", &missing_side.into());
        }
        edge.dimensions.iter().for_each(|(name, value)| pairs.push(name, &value.as_str().into()));

        let buckets = self.bounds.len().max(self.arguments.exponential_histogram_max_size).min(1 << 16);
        // A flush copies the attributes four times, and writes the counts and bounds of two histograms.
        let bytes = SERIES_BYTES + 5 * pairs.size() + 48 * buckets + tenant.heap_bytes();
        let key = (tenant, pairs);
        if !table.by_key.contains_key(&key) && !table.admits(&self.limit, bytes) {
            return self.dropped.inc();
        }

        let histogram = || match self.arguments.exponential_histogram_max_size {
            0 => Histogram::explicit(&self.bounds),
            size => Histogram::exponential(size),
        };
        let series = table.by_key.entry(key).or_insert_with(|| Series {
            totals: Totals { requests: 0, failed: 0, client: histogram(), server: histogram() },
            start: None,
            charge: self.limit.charge(bytes),
            last_used: Instant::now(),
        });

        series.totals.requests += 1;
        series.totals.failed += u64::from(edge.has_failed);
        series.totals.client.observe(client.duration.as_secs_f64(), &self.bounds);
        series.totals.server.observe(server.duration.as_secs_f64(), &self.bounds);
        series.last_used = Instant::now();
    }

    /// Ends the current period, and returns its points.
    pub(super) fn emit(&self, table: &mut SeriesTable) -> Telemetry {
        let start = self.clock.period_start();
        let period = TimeRange { start, end: self.clock.advance() };
        table.last_flush = tokio::time::Instant::now();
        table.by_key.retain(|_, series| series.last_used.elapsed() < SERIES_TTL);

        let mut output = Telemetry::empty(Kind::Metrics);
        let entries = table.by_key.iter().map(|((tenant, pairs), series)| (tenant, (pairs, series)));
        for (tenant, series) in tenant::group(entries) {
            let mut out = Vec::new();
            let points =
                self.write_zeros(&series, period, &mut out) + self.write_values(&series, period, &mut out);
            output.push(tenant.part(out, points));
        }

        for series in table.by_key.values_mut() {
            series.start.get_or_insert(start);
        }
        table.eviction.record_flush(Instant::now());
        if memory::budget().is_short() {
            // Deleted pods must not keep the memory that live scrape targets lack.
            table.evict(&self.limit, usize::MAX);
        }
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

        let new = series.iter().filter(|(_, series)| series.start.is_none());
        let zeros: Vec<_> = new
            .map(|(pairs, Series { totals: Totals { client, server, .. }, .. })| {
                (
                    *pairs,
                    Totals { requests: 0, failed: 0, client: client.cleared(), server: server.cleared() },
                )
            })
            .collect();

        let points: Vec<_> = zeros.iter().map(|(pairs, totals)| (*pairs, range, totals)).collect();
        self.write(&points, out)
    }

    fn write_values(
        &self,
        series: &[(&EncodedAttributes, &Series)],
        period: TimeRange,
        out: &mut Vec<u8>,
    ) -> usize {
        let range = |series: &Series| TimeRange { start: series.start.unwrap_or(period.start), ..period };

        let points: Vec<_> =
            series.iter().map(|(pairs, series)| (*pairs, range(series), &series.totals)).collect();
        self.write(&points, out)
    }

    /// Writes a resource with these points, if there are any, and returns their number.
    fn write(&self, points: &[Points<'_>], out: &mut Vec<u8>) -> usize {
        let Some((_, _, first)) = points.first() else { return 0 };
        let metric_name = |name: &str| format!("traces_service_graph_request_{name}");

        let counter = |name: &str, select: fn(&Totals) -> u64, out: &mut Vec<u8>| {
            encode::metric(
                &metric_name(name),
                ["", ""],
                (MetricKind::Sum, Temporality::CUMULATIVE),
                out,
                |out| {
                    for &(pairs, range, totals) in points {
                        encode::count(pairs, range, select(totals), &[], out);
                    }
                },
            );
        };
        let histogram = |name: &str, select: fn(&Totals) -> &Histogram, out: &mut Vec<u8>| {
            let shape = (first.client.shape(), Temporality::CUMULATIVE);
            encode::metric(&metric_name(name), ["", "s"], shape, out, |out| {
                for &(pairs, range, totals) in points {
                    select(totals).write(pairs, range, &[], &self.bounds, out);
                }
            });
        };

        encode::resource(&[], "traces_service_graph", out, |out| {
            counter("total", |totals| totals.requests, out);
            counter("failed_total", |totals| totals.failed, out);
            histogram("client", |totals| &totals.client, out);
            histogram("server", |totals| &totals.server, out);
        });
        METRICS * points.len()
    }
}
