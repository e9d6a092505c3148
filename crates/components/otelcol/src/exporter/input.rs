//! The input of an exporter: passes telemetry to the endpoints, and adds it to each endpoint's queue.

use std::sync::Arc;
use std::sync::atomic::AtomicI64;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::UNIX_EPOCH;

use model::flow::{Capacity, Consume, MetadataPolicy, QueueControl, Signal as _, TenantKey, Visitor};
use otlp::{Kind, Otlp, Telemetry};
use sink::Outputs;
use sink::PushGroup;

use super::Target;
use super::metric_sources;
use super::metric_sources::Scope;
use super::metrics::Metrics;
use super::payload::{ORDERED, QueuedTelemetry};
use super::queue_limit::QueueLimit;
use super::route::Router;
use crate::batch_limit::BatchLimits;

/// The exporter's input.
pub(super) enum ExporterInput {
    /// Sends telemetry to all targets.
    All(Arc<Outputs<Otlp>>),
    /// Routes each item to one target.
    Routed(Arc<Router>),
}

impl ExporterInput {
    fn consumer(&self) -> &dyn Consume<Otlp> {
        match self {
            Self::All(outputs) => &**outputs,
            Self::Routed(router) => &**router,
        }
    }
}

impl Consume<Otlp> for ExporterInput {
    fn consume(&self, telemetry: Telemetry) {
        self.consumer().consume(telemetry);
    }

    fn walk(&self, kind: Kind, visitor: &mut dyn Visitor) {
        self.consumer().walk(kind, visitor);
    }
}

/// The input of an exporter whose requests keep to the limits of batch processors.
pub(super) struct LimitedInput {
    pub(super) input: ExporterInput,
    pub(super) batch_limits: Arc<BatchLimits>,
}

impl Consume<Otlp> for LimitedInput {
    fn consume(&self, telemetry: Telemetry) {
        self.batch_limits.mark_complete();
        self.input.consume(telemetry);
    }

    fn walk(&self, kind: Kind, visitor: &mut dyn Visitor) {
        visitor.exporter(self.batch_limits.of(kind));
        self.input.walk(kind, visitor);
    }
}

/// Enqueues the telemetry of one signal.
pub(super) struct QueueInput {
    pub(super) queue: Arc<delivery::Endpoint<QueuedTelemetry>>,
    pub(super) metrics: Metrics,
    pub(super) limit: Option<QueueLimit>,
    /// The request metadata that the exporter forwards.
    pub(super) tenant_keys: Vec<TenantKey>,
    pub(super) target: Target,
    /// Traces and logs need no order between requests, so each has its own source.
    pub(super) next_source: AtomicU64,
    /// Set if the exporter delivers a request in parts. After a crash, payloads are sent again whole.
    pub(super) payload_limit: Option<PayloadLimit>,
    /// Set if the queue can wait for other nodes.
    pub(super) push_group: Option<PushGroup>,
    /// The latest arrival in milliseconds since the epoch. Held payloads are sorted by that time, so it must not
    /// go back with the clock.
    pub(super) last_arrival: AtomicI64,
    pub(super) batch_limits: Arc<BatchLimits>,
}

/// The maximum size of a payload, if it is below that of a request.
#[derive(Clone, Copy)]
pub(super) struct PayloadLimit {
    pub(super) items: usize,
    pub(super) bytes: usize,
}

impl Consume<Otlp> for QueueInput {
    fn consume(&self, telemetry: Telemetry) {
        if telemetry.kind() != self.target.kind {
            return Otlp::acknowledge(telemetry);
        }
        self.metrics.observe_batch(&telemetry);
        if let Some(limit) = &self.limit {
            limit.record(&telemetry);
        }
        let acknowledge = self.target.queue.ack_mode(&self.target.retry);
        let target = self.batch_limits.target(self.target.kind);
        let (max_items, max_bytes) = self.target.queue.request_limits();

        let now = wall_clock::since(UNIX_EPOCH).as_millis() as i64;
        let time = self.last_arrival.fetch_max(now, Ordering::Relaxed).max(now);
        let mut payloads = Vec::new();
        for (headers, telemetry) in self.target.group(telemetry) {
            let pieces = telemetry.split(max_items, max_bytes);
            for (source, piece) in pieces.into_iter().flat_map(|piece| self.assign_sources(piece)) {
                // The parts of a piece share their source, which keeps them in order.
                let parts = match self.payload_limit {
                    Some(limit) => piece.split(limit.items, limit.bytes),
                    None => vec![piece],
                };

                let to_payload = |part| {
                    QueuedTelemetry::new(part, source, time, headers.clone(), acknowledge)
                        .with_batch_target(target)
                };
                payloads.extend(parts.into_iter().map(to_payload));
            }
        }
        self.queue.enqueue_all(payloads);
    }

    fn walk(&self, kind: Kind, visitor: &mut dyn Visitor) {
        if kind == self.target.kind {
            visitor.queue(self);
            visitor.metadata_policy(self);
        }
    }
}

impl QueueInput {
    /// Divides telemetry among the sources of the queue, each of which keeps its order.
    fn assign_sources(&self, telemetry: Telemetry) -> Vec<(u64, Telemetry)> {
        match self.target.kind {
            Kind::Metrics if self.target.is_serial() => vec![(ORDERED, telemetry)],
            Kind::Metrics => {
                let is_shared = self.push_group.as_ref().is_some_and(|group| group.get().is_some());
                metric_sources::divide(telemetry, if is_shared { Scope::Cluster } else { Scope::Node })
            }
            Kind::Traces | Kind::Logs => vec![(self.next_source.fetch_add(1, Ordering::Relaxed), telemetry)],
        }
    }
}

#[deny(clippy::missing_trait_methods)]
impl QueueControl for QueueInput {
    /// Includes the capacity according to `queue_size`. Data beyond it is still queued, so none is dropped.
    fn capacity(&self) -> Capacity {
        let within_limit = self.limit.as_ref().map(|limit| limit.capacity(&self.queue.status()));
        match self.queue.capacity() {
            Capacity::Available => within_limit.unwrap_or(Capacity::Available),
            other => other,
        }
    }

    fn flush(&self) {
        self.queue.flush();
    }

    fn pause(&self, source: u64) {
        self.queue.pause(source);
    }

    fn resume(&self, source: u64) {
        self.queue.resume(source);
    }
}

impl MetadataPolicy for QueueInput {
    fn tenant_keys(&self) -> &[TenantKey] {
        &self.tenant_keys
    }

    fn may_forward_credentials(&self) -> bool {
        self.target.may_queue_credentials()
    }
}
