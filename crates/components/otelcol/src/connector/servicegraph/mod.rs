//! `otelcol.connector.servicegraph`: request metrics between services, derived by pairing client spans with
//! server spans.

mod arguments;
mod edge;
mod moved;
mod series;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use component::{Buffering, BuildError, Fanout, Flush, Parts, Setup, StateCharge, StateLimit, Transform};
use hashbrown::HashMap;
use hashbrown::hash_map::Entry;
use model::flow::Signal as _;
use otlp::{Kind, Otlp, Resource, Span, SpanKind, StatusCode, Telemetry};
use parking_lot::Mutex;
use prometheus::IntCounter;
use tokio::time::Instant;

use super::duration;
use super::flush_clock::FlushClock;
use crate::clustering::{Owners, Ownership};
use crate::tenant::{Tenant, TenantKeys};
use crate::{Consumer, Exports, flush};
use arguments::find_attribute;
pub use arguments::{Arguments, Store};
use edge::{Connection, Edge, EdgeKey, Side};
use self_metrics::items;
use series::SeriesTable;

/// Incomplete edges may use the memory limit divided by this.
const EDGES_DIVISOR: usize = 8;
/// The memory of an incomplete edge without its texts: a slot in a half-empty table, and its IDs.
const EDGE_BYTES: usize = 2 * size_of::<(EdgeKey, PendingEdge)>() + 64;

type PendingEdges = HashMap<EdgeKey, PendingEdge>;

/// An edge that waits for its second span.
struct PendingEdge {
    edge: Edge,
    /// The start of its `ttl`.
    since: Instant,
    _charge: StateCharge,
}

/// The `otelcol.connector.servicegraph` component.
pub struct ServiceGraph {
    arguments: Arguments,
    bounds: Arc<[f64]>,
    /// Shared with the instances before and after a reload. It is locked before `series`.
    pending: Arc<Mutex<PendingEdges>>,
    /// Shared with the previous instance, if a reload has kept the buckets.
    series: Arc<Mutex<SeriesTable>>,
    /// Whether the next instance has kept the series, and emits them.
    is_superseded: AtomicBool,
    clock: FlushClock,
    ownership: Ownership,
    limit: StateLimit,
    edges_limit: StateLimit,
    tenant_keys: Arc<TenantKeys>,
    dropped: IntCounter,
    total: IntCounter,
    expired: IntCounter,
}

impl Transform for ServiceGraph {
    const NAME: &'static str = "otelcol.connector.servicegraph";
    const ACTIVITY: &'static str = "measuring requests between services";
    const EMITS: Option<Kind> = Some(Kind::Metrics);
    type Signal = Otlp;
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        // The names match the OpenTelemetry Collector's (`connector/servicegraphconnector/metadata.yaml`).
        let counter = |name: &str, help: &str| {
            let name = format!("otelcol_connector_servicegraph_{name}_total");
            setup.metrics().counter(&name, help).map_err(BuildError::new)
        };
        let mut arguments = arguments.clone();
        if !arguments.database_name_attribute.is_empty() {
            arguments.database_name_attributes = vec![arguments.database_name_attribute.clone()];
        }

        let dropped = counter("dropped_spans", "Number of spans dropped when trying to add edges")?;
        setup
            .metrics()
            .account()
            .track(self_metrics::AccountEntry::lost(items::SPANS, self_metrics::LossCause::Limit), &dropped);
        Ok(Self {
            bounds: arguments.latency_histogram_buckets.iter().map(Duration::as_secs_f64).collect(),
            pending: Arc::default(),
            series: Arc::default(),
            is_superseded: AtomicBool::new(false),
            clock: FlushClock::new(),
            ownership: Ownership::default(),
            limit: StateLimit::new(setup, "series", 4)?.losing(items::DATA_POINTS),
            edges_limit: StateLimit::new(setup, "edges", EDGES_DIVISOR)?,
            tenant_keys: Arc::default(),
            dropped,
            total: counter("total_edges", "Total number of unique edges")?,
            expired: counter(
                "expired_edges",
                "Number of edges that expired before finding its matching span",
            )?,
            arguments,
        })
    }

    fn inherit(&mut self, previous: &Self) {
        self.pending = previous.pending.clone();
        self.tenant_keys = previous.tenant_keys.clone();
        // Even series that restart must follow the last flush of the previous instance.
        self.clock = previous.clock.clone();
        self.ownership = previous.ownership.clone();

        if self.arguments.has_same_buckets(&previous.arguments) {
            self.series = previous.series.clone();
            previous.is_superseded.store(true, Relaxed);
        }
    }

    fn outputs(arguments: &Arguments) -> Vec<Consumer> {
        arguments.output.receivers()
    }

    fn exports(&self, input: Consumer) -> Exports {
        Exports { input }
    }

    fn apply(&self, telemetry: Telemetry, next: &Fanout<Otlp>) {
        for (tenant, telemetry) in self.tenant_keys.split(telemetry, Kind::Metrics, next) {
            if telemetry.kind() == Kind::Traces {
                self.record_spans(&tenant, &telemetry);
            }
            Otlp::acknowledge(telemetry);
        }
    }

    fn parts(&self) -> Parts<'_, Otlp> {
        Parts { buffer: Some(self), ..Parts::default() }
    }
}

impl Buffering<Otlp> for ServiceGraph {
    fn tick(&self) -> Option<Duration> {
        Some(Duration::from_secs(1))
    }

    fn release(&self, flush: Flush, next: &Fanout<Otlp>) {
        if self.is_superseded.load(Relaxed) {
            return;
        }
        self.expire(flush);

        let owners =
            if self.ownership.has_alike_nodes() { self.ownership.owners() } else { Owners::default() };
        let mut series = self.series.lock();
        if series.by_key.values().any(|series| owners.is_foreign(series.tenure.key)) {
            self.ownership.request_move();
        }

        let Some(period) = self.clock.end_period(flush, self.arguments.metrics_flush_interval, &owners)
        else {
            return;
        };
        let output = self.emit(&mut series, period, |tenure| tenure.may_write(&owners, flush, period.end));
        drop(series);

        if !output.is_empty() {
            flush::forward(output, next);
        }
    }
}

/// The side of a request that a span describes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    Client,
    Server,
}

/// Returns the role of a span, if it has one. Producers are treated as clients and consumers as servers.
fn role(span: &Span<'_>) -> Option<(Role, Connection)> {
    match span.kind() {
        SpanKind::CLIENT => Some((Role::Client, Connection::Direct)),
        SpanKind::PRODUCER => Some((Role::Client, Connection::Messaging)),
        SpanKind::SERVER => Some((Role::Server, Connection::Direct)),
        SpanKind::CONSUMER => Some((Role::Server, Connection::Messaging)),
        _ => None,
    }
}

impl ServiceGraph {
    fn record_spans(&self, tenant: &Tenant, telemetry: &Telemetry) {
        let mut pending = self.pending.lock();
        let mut series = self.series.lock();

        for group in telemetry.resources() {
            let resource = group.resource();
            let Some(service) = resource.attributes().get("service.name") else { continue };
            let service = service.to_text();

            for span in group.scopes().flat_map(|scope| scope.spans()) {
                let Some((role, connection)) = role(&span) else { continue };

                let client_span_id =
                    if role == Role::Client { span.span_id() } else { span.parent_span_id() };
                let key = EdgeKey {
                    tenant: tenant.clone(),
                    trace_id: span.trace_id().into_owned(),
                    client_span_id: client_span_id.into_owned(),
                };
                let edge = self.edge_of(role, connection, &service, &resource, &span);
                self.pair(&mut pending, &mut series, key, edge);
            }
        }
    }

    /// Returns what one span contributes to its edge.
    fn edge_of(
        &self,
        role: Role,
        connection: Connection,
        service: &str,
        resource: &Resource<'_>,
        span: &Span<'_>,
    ) -> Edge {
        let duration = duration(span);
        let side = Some(Side { service: service.to_owned(), duration });
        let mut edge =
            Edge { connection, has_failed: span.status().code() == StatusCode::ERROR, ..Edge::default() };

        let prefix = if role == Role::Client { "client" } else { "server" };
        for name in &self.arguments.dimensions {
            // As text, `200` and `"200"` share a series instead of colliding in Prometheus.
            let text = find_attribute(name, span, resource).map(|value| value.to_text().into_owned());
            edge.dimensions.extend(text.map(|text| (format!("{prefix}_{name}"), text)));
        }

        if role == Role::Server {
            return Edge { server: side, ..edge };
        }
        edge.client = side;
        edge.peer = self.arguments.peer(span);

        // Databases emit no spans, so the client span completes the edge.
        if let Some(service) =
            Arguments::first_attribute(&self.arguments.database_name_attributes, span, resource)
        {
            edge.connection = Connection::Database;
            edge.server = Some(Side { service, duration });
        }
        edge
    }

    /// Merges an edge with its waiting counterpart, or lets it wait. A complete edge is counted.
    fn pair(&self, pending: &mut PendingEdges, series: &mut SeriesTable, key: EdgeKey, edge: Edge) {
        let is_full = self.arguments.store.max_items.is_some_and(|max| pending.len() >= max);
        let tenant = key.tenant.clone();

        match pending.entry(key) {
            Entry::Occupied(mut waiting) => {
                let PendingEdge { edge: waiting_edge, since, .. } = waiting.get_mut();
                if edge.moves > 0 {
                    // The counterpart may be moving too.
                    *since = Instant::now();
                }

                waiting_edge.merge(edge);
                if waiting_edge.is_complete() {
                    self.record_edge(series, tenant, waiting.remove().edge, "");
                }
            }
            Entry::Vacant(_) if is_full => self.dropped.inc(),
            Entry::Vacant(vacant) => {
                let is_new = edge.moves == 0;

                if edge.is_complete() {
                    self.record_edge(series, tenant, edge, "");
                } else {
                    let bytes = EDGE_BYTES + edge.text_bytes() + tenant.heap_bytes();
                    let Some(charge) = self.edges_limit.admit(bytes) else { return self.dropped.inc() };
                    vacant.insert(PendingEdge { edge, since: Instant::now(), _charge: charge });
                }
                self.total.inc_by(u64::from(is_new));
            }
        }
    }

    /// Expires unpaired spans and records the missing, uninstrumented side as a virtual node.
    fn expire(&self, flush: Flush) {
        let now = Instant::now();
        let mut pending = self.pending.lock();
        let mut series = self.series.lock();

        // A root span has no counterpart, so a shutdown need not lose it.
        let expired = pending.extract_if(|key, waiting| {
            now - waiting.since >= self.arguments.store.ttl || (flush == Flush::All && key.is_root())
        });
        for (key, PendingEdge { mut edge, .. }) in expired {
            self.expired.inc();
            if self.arguments.virtual_node_peer_attributes.is_empty() {
                continue;
            }

            let virtual_node = |service| Some(Side { service, duration: Duration::ZERO });
            let missing_side = match (&edge.client, &edge.server) {
                (Some(_), None) => {
                    edge.server = virtual_node(edge.peer.take().unwrap_or_else(|| "unknown".to_owned()));
                    "server"
                }
                (None, Some(_)) if key.is_root() => {
                    edge.client = virtual_node("user".to_owned());
                    "client"
                }
                _ => continue,
            };

            edge.connection = Connection::VirtualNode;
            self.record_edge(&mut series, key.tenant, edge, missing_side);
        }

        // A flood must not leave its table behind. The margin covers the bursts of batching senders.
        let capacity = 4 * pending.len();
        pending.shrink_to(capacity);
    }
}
