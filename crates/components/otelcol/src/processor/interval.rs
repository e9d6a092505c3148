//! `otelcol.processor.interval`: periodically forwards the latest point of each series.

use std::time::Duration;

use byte_reader::ByteReader as _;
use bytes::Bytes;
use component::{Buffering, BuildError, Fanout, Flush, Parts, Setup, Transform};
use model::flow::{Consume as _, Signal as _};
use otlp::{
    DataPoint, Entry, ExportBuilder, Kind, Level, Metric, MetricData, MetricKind, Otlp, Part, Resource,
    Scope, Telemetry, Temporality,
};
use parking_lot::Mutex;
use syntax::Block;
use tokio::time::Instant;

use super::streams::{Streams, has_temporality, is_monotonic};
use crate::clustering::message::{self, MessageError, MovedState};
use crate::clustering::{Clustering, RouteBy, Routed, RoutingKey};
use crate::output::DebugMetrics;
use crate::tenant::{self, Tenant};
use crate::{Consumer, Exports, Output, flush};

/// Reduces the rate of data points by forwarding only the latest point of each series once per interval.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Interval at which the latest points are forwarded. Must be greater than 0.
    #[syntax(default = Duration::from_secs(60))]
    pub interval: Duration,
    /// Metric types that are forwarded immediately. Delta metrics and non-monotonic sums always are.
    #[syntax(block)]
    pub passthrough: Passthrough,
    /// Determines whether the nodes of a cluster forward the pushed points of each resource to one of them.
    #[syntax(block)]
    pub clustering: Option<Clustering>,
    /// The components that receive this component's output.
    #[syntax(block, required)]
    pub output: Output,
    /// Has no effect: the component's own metrics have no high-cardinality labels.
    #[syntax(block, ignored)]
    pub debug_metrics: DebugMetrics,
}

/// Metric types that are forwarded immediately. Delta metrics and non-monotonic sums always are.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Passthrough {
    /// Forward gauges immediately.
    pub gauge: bool,
    /// Forward summaries immediately.
    pub summary: bool,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        if self.interval.is_zero() { Err("interval must be greater than 0".to_owned()) } else { Ok(()) }
    }
}

/// The latest point of a series, with its enclosing messages in encoded form.
struct LatestPoint {
    tenant: Tenant,
    resource: Vec<u8>,
    resource_schema_url: String,
    scope: Vec<u8>,
    scope_schema_url: String,
    metric: Vec<u8>,
    data: Vec<u8>,
    point: Vec<u8>,
    shape: MetricKind,
    time: u64,
}

impl LatestPoint {
    fn new(tenant: Tenant, entry: &Entry<'_>, time: u64) -> Self {
        let mut data = Vec::new();
        entry.data.write(&mut data);

        Self {
            tenant,
            resource: entry.resource.encode().into_vec(),
            resource_schema_url: entry.resource.schema_url().into_owned(),
            scope: entry.scope.encode().into_vec(),
            scope_schema_url: entry.scope.schema_url().into_owned(),
            metric: entry.metric.encode().into_vec(),
            data,
            point: entry.point.encode().into_vec(),
            shape: entry.data.kind(),
            time,
        }
    }

    fn heap_bytes(&self) -> usize {
        [&self.resource, &self.scope, &self.metric, &self.data, &self.point]
            .into_iter()
            .map(Vec::capacity)
            .sum::<usize>()
            + self.tenant.heap_bytes()
    }

    fn to_entry(&self) -> Entry<'_> {
        let mut entry = Entry {
            resource: Resource::new(&self.resource),
            scope: Scope::new(&self.scope),
            metric: Metric::new(&self.metric),
            data: MetricData::new(self.shape, &self.data),
            point: DataPoint::new(self.shape, &self.point),
            ..Entry::empty(Kind::Metrics, Level::Item)
        };

        if !self.resource_schema_url.is_empty() {
            entry.resource.set_schema_url(&self.resource_schema_url);
        }
        if !self.scope_schema_url.is_empty() {
            entry.scope.set_schema_url(&self.scope_schema_url);
        }
        entry
    }
}

fn request_of(tenant: &Tenant, points: &[&LatestPoint]) -> Part {
    let mut builder = ExportBuilder::new(Kind::Metrics);
    points.iter().for_each(|point| builder.add(&point.to_entry()));
    tenant.part(builder.finish(), points.len())
}

/// The latest point of a series on its way to its owner. The former owner would forward it after newer ones.
pub(crate) struct MovedPoint {
    key: RoutingKey,
    request: Part,
}

impl MovedState for MovedPoint {
    fn key(&self) -> RoutingKey {
        self.key
    }

    fn size(&self) -> usize {
        message::part_size(&self.request)
    }

    fn write(&self, out: &mut Vec<u8>) {
        out.extend(self.key.to_le_bytes());
        message::write_part(&self.request, out);
    }

    fn read(input: &mut &[u8], message: &Bytes) -> Result<Self, MessageError> {
        let key = RoutingKey::from_le_bytes(input.take_array()?);
        Ok(Self { key, request: message::read_part(Kind::Metrics, input, message)? })
    }
}

/// The `otelcol.processor.interval` component.
pub struct Interval {
    arguments: Arguments,
    state: Mutex<(Streams<LatestPoint>, Instant)>,
}

impl Transform for Interval {
    const NAME: &'static str = "otelcol.processor.interval";
    const ACTIVITY: &'static str = "buffering the latest points";
    type Signal = Otlp;
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        Ok(Self { arguments: arguments.clone(), state: Mutex::new((Streams::new(setup)?, Instant::now())) })
    }

    fn outputs(arguments: &Arguments) -> Vec<Consumer> {
        arguments.output.receivers()
    }

    fn exports(&self, input: Consumer) -> Exports {
        Exports { input }
    }

    fn apply(&self, telemetry: Telemetry, next: &Fanout<Otlp>) {
        if telemetry.kind() != Kind::Metrics {
            return next.consume(telemetry);
        }
        let mut state = self.state.lock();
        let passthrough = state.0.rewrite(telemetry, next, |streams, entry| {
            self.is_passthrough(entry) || !store_latest(streams, entry)
        });
        drop(state);
        if passthrough.is_empty() { Otlp::acknowledge(passthrough) } else { next.consume(passthrough) }
    }

    fn parts(&self) -> Parts<'_, Otlp> {
        Parts { buffer: Some(self), ..Parts::default() }
    }
}

impl Buffering<Otlp> for Interval {
    fn tick(&self) -> Option<Duration> {
        Some(Duration::from_millis(250))
    }

    fn release(&self, flush: Flush, next: &Fanout<Otlp>) {
        let mut state = self.state.lock();
        let (streams, last_flush) = &mut *state;
        if streams.len() == 0 || (flush == Flush::Due && last_flush.elapsed() < self.arguments.interval) {
            return;
        }
        *last_flush = Instant::now();
        let latest_points: Vec<LatestPoint> = streams.take().collect();
        drop(state);

        let mut output = Telemetry::empty(Kind::Metrics);
        for (tenant, points) in tenant::group(latest_points.iter().map(|point| (&point.tenant, point))) {
            output.push(request_of(tenant, &points));
        }
        flush::forward(output, next);
    }

    fn has_buffered_data(&self) -> bool {
        self.state.lock().0.len() > 0
    }
}

impl Routed for Interval {
    const ROUTE_BY: RouteBy = RouteBy::Resource;
    const PASSES_INPUT_ON: bool = false;
    /// The points of a scrape target must leave before its next owner has newer ones.
    const MAY_FLUSH_EARLY: bool = true;
    type Moved = MovedPoint;

    fn clustering(arguments: &Arguments) -> Option<&Clustering> {
        arguments.clustering.as_ref()
    }

    fn take_foreign(&self, is_foreign: &dyn Fn(RoutingKey) -> bool) -> Vec<MovedPoint> {
        let mut state = self.state.lock();
        let moved = state.0.remove_foreign(is_foreign).map(|(key, _, series)| MovedPoint {
            key,
            request: request_of(&series.state.tenant, &[&series.state]),
        });
        moved.collect()
    }

    fn adopt(&self, moved: Vec<MovedPoint>, next: &Fanout<Otlp>) {
        let mut points = Telemetry::empty(Kind::Metrics);
        moved.into_iter().for_each(|moved| points.push(moved.request));
        self.apply(points, next);
    }
}

impl Interval {
    fn is_passthrough(&self, entry: &Entry<'_>) -> bool {
        match entry.data.kind() {
            MetricKind::Gauge => self.arguments.passthrough.gauge,
            MetricKind::Summary => self.arguments.passthrough.summary,
            _ => !has_temporality(entry, Temporality::CUMULATIVE) || !is_monotonic(entry),
        }
    }
}

/// Stores the point unless a newer one is already stored. Returns `false` if the series limit is reached.
fn store_latest(streams: &mut Streams<LatestPoint>, entry: &Entry<'_>) -> bool {
    let time = entry.point.time();
    let tenant = streams.tenant().clone();
    let new = || {
        let point = LatestPoint::new(tenant.clone(), entry, time);
        // A flush copies the messages.
        let heap_bytes = 2 * point.heap_bytes();
        (point, heap_bytes)
    };
    let Some(stored) = streams.get_or_insert(entry, usize::MAX, new) else { return false };
    if time > stored.time {
        *stored = LatestPoint::new(tenant, entry, time);
    }
    true
}
