//! `otelcol.connector.spanmetrics`: call counts and duration histograms derived from spans.

mod arguments;
mod eviction;
mod moved;
mod output;
mod reload;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use component::{
    Buffering, BuildError, Fanout, Flush, IdleEviction, Parts, Setup, StateCharge, StateLimit, Transform,
};
use hashbrown::HashMap;
use model::flow::Signal as _;
use model::key_index::KeyIndex;
use otlp::encode::{EncodedAttributes, Exemplar, Histogram};
use otlp::{Kind, Otlp, Resource, ResourceWriter, ScopeGroup, Span, Telemetry};
use parking_lot::Mutex;
use prometheus::IntGauge;

use super::dimensions::Dimensions;
use super::flush_clock::FlushClock;
use super::totals::{Accumulator, Tenure, Total, monotonic_now};
use super::{duration, now};
use crate::clustering::{Ownership, RoutingKey};
use crate::identity::{IDENTIFYING, has_instance_id};
use crate::processor::consistent::adjusted_count;
use crate::tenant::{Tenant, TenantKeys};
use crate::{Consumer, Exports, expansion, flush};
pub use arguments::Arguments;
use arguments::Temporality;

/// The default cardinality limit per resource and metric. Further series are merged into one overflow series,
/// so that high-cardinality span names, such as URL paths, cannot exhaust memory.
const MAX_SERIES: usize = 100_000;
/// How many resources may exceed `resource_metrics_cache_size` until the next flush. Further resources are
/// merged into an overflow resource, because an earlier eviction would lose counts.
const MAX_EXTRA_RESOURCES: usize = 10_000;
/// The estimated overhead of a resource, including its tables and overflow series.
const RESOURCE_BYTES: usize = 4096;
/// The estimated overhead of a series, including its data point during a flush.
const SERIES_BYTES: usize = 512;
/// The estimated memory of an exemplar.
const EXEMPLAR_BYTES: usize = 256;
/// A series from another node expires after this long without spans. Otherwise, the series of deleted pods and
/// of removed dimensions would outlast every rollout.
const ADOPTED_SERIES_TTL: Duration = Duration::from_secs(15 * 60);
/// The attribute of the overflow series (OpenTelemetry metrics specification, "Cardinality limits").
const OVERFLOW: &str = "otel.metric.overflow";

/// The `otelcol.connector.spanmetrics` component.
pub struct SpanMetrics {
    arguments: Arguments,
    common_dimensions: Dimensions,
    calls_dimensions: Dimensions,
    duration_dimensions: Dimensions,
    event_dimensions: Dimensions,
    bounds: Arc<[f64]>,
    instance: String,
    /// Shared with the previous instance, if a reload has kept the series.
    state: Arc<Mutex<State>>,
    /// Whether the next instance has kept the series, and emits them.
    is_superseded: AtomicBool,
    clock: FlushClock,
    ownership: Ownership,
    series: IntGauge,
    limit: StateLimit,
    tenant_keys: TenantKeys,
}

/// Series by resource, keyed by the tenant and the encoded identifying attributes.
type Resources = HashMap<(Tenant, Vec<u8>), ResourceSeries>;

struct State {
    resources: Resources,
    eviction: IdleEviction,
    /// Whether any spans have not been flushed.
    has_new_spans: bool,
}

/// The series of a resource.
struct ResourceSeries {
    resource_message: Vec<u8>,
    /// The number of attributes in that message.
    tenure: Tenure,
    last_used: Instant,
    calls: Table<u64>,
    durations: Table<Histogram>,
    events: Table<u64>,
    /// `None` for the overflow resource.
    charge: Option<StateCharge>,
}

/// Series, keyed by their attributes with all values as strings. `200` and `"200"` become the same
/// Prometheus label, so they must share a series.
type Table<T> = HashMap<EncodedAttributes, Series<T>>;

/// Decodes attributes and keeps the last value of each name. Several dimensions can select one attribute, but
/// OTLP requires unique names.
fn unique_attributes(pairs: &EncodedAttributes) -> otlp::span::Attributes<'_> {
    let mut unique = Vec::new();
    let mut index = KeyIndex::default();
    for (name, value) in pairs.to_vec() {
        index.upsert(&mut unique, name, value);
    }
    unique
}

/// Removes repeated attributes, and keeps the types of the values.
fn with_unique_names(pairs: &EncodedAttributes) -> EncodedAttributes {
    let mut unique = EncodedAttributes::default();
    for (name, value) in unique_attributes(pairs) {
        unique.push(&name, &value);
    }
    unique
}

/// Removes repeated attributes, and converts all values to strings.
fn with_string_values(pairs: &EncodedAttributes) -> EncodedAttributes {
    let mut converted = EncodedAttributes::default();
    for (name, value) in unique_attributes(pairs) {
        converted.push(&name, &otlp::Value::Text(value.to_text()));
    }
    converted
}

struct Series<T> {
    /// The attributes of the first span with their original types, if they differ from the key.
    typed: Option<EncodedAttributes>,
    total: Total<T>,
    last_used: Instant,
    exemplars: Vec<Exemplar>,
    exemplar_charges: Vec<StateCharge>,
    /// `None` for the overflow series.
    charge: Option<StateCharge>,
    /// Whether the series collects the spans beyond the cardinality limit.
    is_overflow: bool,
    /// Whether the series has had no spans since it moved to this node.
    is_adopted: bool,
}

impl Transform for SpanMetrics {
    const NAME: &'static str = "otelcol.connector.spanmetrics";
    const ACTIVITY: &'static str = "measuring spans";
    const EMITS: Option<Kind> = Some(Kind::Metrics);
    type Signal = Otlp;
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        let dimensions = |blocks: &[_]| Dimensions::new(blocks).map_err(BuildError::new);
        let series = setup
            .metrics()
            .gauge("collector_otelcol_spanmetrics_series", "Number of series currently tracked.");
        Ok(Self {
            common_dimensions: dimensions(&arguments.dimension)?,
            calls_dimensions: dimensions(&arguments.calls_dimension)?,
            duration_dimensions: dimensions(&arguments.histogram.dimension)?,
            event_dimensions: dimensions(&arguments.events.dimension)?,
            bounds: arguments.histogram.bounds().into(),
            instance: format!("{:032x}", rand::random::<u128>()),
            state: Arc::new(Mutex::new(State {
                resources: HashMap::new(),
                eviction: IdleEviction::default(),
                has_new_spans: false,
            })),
            is_superseded: AtomicBool::new(false),
            clock: FlushClock::new(),
            ownership: Ownership::default(),
            series: series.map_err(BuildError::new)?,
            limit: StateLimit::new(setup, "series", 4)?,
            tenant_keys: TenantKeys::default(),
            arguments: arguments.clone(),
        })
    }

    fn inherit(&mut self, previous: &Self) {
        self.instance.clone_from(&previous.instance);
        // Even series that restart must follow the last flush of the previous instance.
        self.clock = previous.clock.clone();
        self.ownership = previous.ownership.clone();

        if self.can_continue(previous) {
            self.state = previous.state.clone();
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
            self.record_spans(&tenant, &telemetry);
            Otlp::acknowledge(telemetry);
        }
    }

    fn parts(&self) -> Parts<'_, Otlp> {
        Parts { buffer: Some(self), ..Parts::default() }
    }
}

impl Buffering<Otlp> for SpanMetrics {
    fn tick(&self) -> Option<Duration> {
        Some(Duration::from_secs(1))
    }

    fn release(&self, flush: Flush, next: &Fanout<Otlp>) {
        let owners = self.ownership.owners();
        let mut state = self.state.lock();
        if state.resources.values().any(|resource| owners.is_foreign(resource.tenure.key)) {
            self.ownership.request_move();
        }

        // A shutdown flushes twice. Repeating all values could exceed its deadline.
        if self.is_superseded.load(Relaxed) || (flush == Flush::All && !state.has_new_spans) {
            return;
        }
        let Some(period) = self.clock.end_period(flush, self.arguments.metrics_flush_interval, &owners)
        else {
            return;
        };

        let waiting =
            state.resources.extract_if(|_, resource| !resource.tenure.may_write(&owners, flush, period.end));
        let waiting = Vec::from_iter(waiting);
        let output = self.emit(&mut state.resources, period);
        self.series.set(state.resources.values().map(ResourceSeries::len).sum::<usize>() as i64);

        if self.is_delta() {
            state.resources.clear();
        }
        self.expire(&mut state);
        state.eviction.record_flush(monotonic_now());
        self.yield_to_others(memory::budget(), &mut state);
        state.has_new_spans = !waiting.is_empty();
        state.resources.extend(waiting);
        drop(state);

        if output.items() > 0 {
            flush::forward(output, next);
        }
    }
}

impl SpanMetrics {
    fn is_delta(&self) -> bool {
        self.arguments.aggregation_temporality == Temporality::Delta
    }

    fn record_spans(&self, tenant: &Tenant, telemetry: &Telemetry) {
        let mut state = self.state.lock();
        state.has_new_spans = true;
        let State { resources, eviction, .. } = &mut *state;
        let mut pairs = EncodedAttributes::default();
        let mut budget = expansion::connector_limit(telemetry.len());

        for group in telemetry.resources() {
            let resource = group.resource();
            // As upstream, skip resources without a service name, because their metrics would be useless.
            let Some(service) = resource.attributes().get("service.name") else { continue };

            if self.is_eviction_due(eviction) {
                self.evict(resources, eviction);
            }
            let mut resource_series = self.resource_series(resources, tenant, &resource);

            for scope in group.scopes() {
                for span in scope.spans() {
                    if self.is_eviction_due(eviction) {
                        self.evict(resources, eviction);
                        resource_series = self.resource_series(resources, tenant, &resource);
                    }

                    self.base_attributes(&service.to_text(), &scope, &span, &resource, &mut pairs);
                    self.record_span(resource_series, &span, &resource, &pairs, &mut budget);
                }
            }
        }
    }

    fn resource_series<'s>(
        &self,
        resources: &'s mut Resources,
        tenant: &Tenant,
        resource: &Resource<'_>,
    ) -> &'s mut ResourceSeries {
        let mut attributes = resource.attributes().to_vec();
        let key_names = &self.arguments.resource_metrics_key_attributes;
        // Resources with one `job` and `instance` would write the same series, as after a container's restart.
        let is_identified = key_names.is_empty() && has_instance_id(resource);
        let is_key = |name: &str| match &key_names[..] {
            [] => !is_identified || IDENTIFYING.contains(&name),
            _ => name == OVERFLOW || key_names.iter().any(|key_name| key_name == name),
        };
        attributes.retain(|(name, _)| is_key(name));
        attributes.sort_by(|(entry, _), (other, _)| entry.cmp(other));
        let mut bytes = Vec::new();
        for (name, value) in &attributes {
            ResourceWriter::new(&mut bytes).attribute(name, value);
        }

        let (mut content, mut charge) = (Vec::new(), None);
        let mut key = (tenant.clone(), bytes);
        if !resources.contains_key(&key) {
            resource.write(&mut content);
            if resources.len()
                < self.arguments.resource_metrics_cache_size.saturating_add(MAX_EXTRA_RESOURCES)
            {
                charge =
                    self.limit.admit(RESOURCE_BYTES + tenant.heap_bytes() + key.1.len() + 2 * content.len());
            } else {
                self.limit.record_limit_reached();
            }
            if charge.is_none() {
                // The overflow resource has no tenant, because senders control the number of tenants.
                content.clear();
                ResourceWriter::new(&mut content).attribute(OVERFLOW, &otlp::Value::Bool(true));
                key = (Tenant::default(), content.clone());
            }
        }
        let routing_key = |content: &[u8]| RoutingKey::of_instance(&Resource::new(content), is_key);
        let resource_series = resources.entry(key).or_insert_with(|| ResourceSeries {
            tenure: Tenure::new(routing_key(&content)),
            resource_message: content,
            charge,
            last_used: monotonic_now(),
            calls: HashMap::new(),
            durations: HashMap::new(),
            events: HashMap::new(),
        });

        // The first spans of a pod can lack the attributes that a processor adds, and a restart changes some.
        if is_identified && !resource_series.has_attributes_of(resource) {
            resource_series.replace_resource(tenant, resource);
        }
        resource_series.last_used = monotonic_now();
        resource_series
    }

    /// Sets `pairs` to the attributes that all series of a span share.
    fn base_attributes(
        &self,
        service: &str,
        scope: &ScopeGroup<'_>,
        span: &Span<'_>,
        resource: &Resource<'_>,
        pairs: &mut EncodedAttributes,
    ) {
        pairs.clear();
        let kind = format!("SPAN_KIND_{}", span.kind().name().unwrap_or("UNSPECIFIED"));
        let name = span.name();
        let status = match span.status().code() {
            otlp::StatusCode::OK => "STATUS_CODE_OK",
            otlp::StatusCode::ERROR => "STATUS_CODE_ERROR",
            _ => "STATUS_CODE_UNSET",
        };

        let builtin =
            [("service.name", service), ("span.name", &name), ("span.kind", &kind), ("status.code", status)];
        for (name, value) in builtin {
            if !self.arguments.exclude_dimensions.iter().any(|excluded| excluded == name) {
                pairs.push(name, &value.into());
            }
        }
        if self.arguments.include_collector_instance_id {
            pairs.push("collector.instance.id", &(&*self.instance).into());
        }
        let included_scopes = &self.arguments.include_instrumentation_scope;
        if !included_scopes.is_empty() {
            let scope = scope.scope();
            let (name, version) = (scope.name(), scope.version());
            if included_scopes.iter().any(|included| *included == *name) {
                pairs.push("span.instrumentation.scope.name", &(&*name).into());
                if !version.is_empty() {
                    pairs.push("span.instrumentation.scope.version", &(&*version).into());
                }
            }
        }
        self.common_dimensions.write(&[span.attributes(), resource.attributes()], pairs);
    }

    /// Records a span. `budget` is the number of bytes that the request may still add as new event series.
    fn record_span(
        &self,
        resource_series: &mut ResourceSeries,
        span: &Span<'_>,
        resource: &Resource<'_>,
        base_attributes: &EncodedAttributes,
        budget: &mut usize,
    ) {
        let with_dimensions = |dimensions: &Dimensions| {
            let mut pairs = base_attributes.clone();
            dimensions.write(&[span.attributes(), resource.attributes()], &mut pairs);
            pairs
        };
        let elapsed = self.arguments.histogram.in_unit(duration(span));
        let count = adjusted_count(&span.trace_state());
        let exemplar = || Exemplar {
            time: now(),
            value: elapsed,
            trace: span.trace_id().into_owned(),
            span: span.span_id().into_owned(),
        };
        let calls = self.series(&mut resource_series.calls, with_dimensions(&self.calls_dimensions), 0, || 0);
        calls.total.increments().merge(&count);
        self.add_exemplar(calls, exemplar);
        if !self.arguments.histogram.disable {
            let new = || self.arguments.histogram.new_histogram(&self.bounds);
            let durations = self.series(
                &mut resource_series.durations,
                with_dimensions(&self.duration_dimensions),
                self.buckets(),
                new,
            );
            durations.total.increments().observe_many(elapsed, count, &self.bounds);
            self.add_exemplar(durations, exemplar);
        }
        if self.arguments.events.enabled {
            for event in span.events() {
                let mut pairs = EncodedAttributes::default();
                if *budget > 0 {
                    pairs.clone_from(base_attributes);
                    let sources = [span.attributes(), event.attributes(), resource.attributes()];
                    self.event_dimensions.write(&sources, &mut pairs);
                } else {
                    pairs.push(OVERFLOW, &otlp::Value::Bool(true));
                }
                // The first flush of a cumulative series has two points.
                let size = pairs.size() * if self.is_delta() { 1 } else { 2 };
                let new = || {
                    *budget = budget.saturating_sub(size);
                    0
                };
                let events = self.series(&mut resource_series.events, pairs, 0, new);
                events.total.increments().merge(&count);
                self.add_exemplar(events, exemplar);
            }
        }
    }

    /// Returns the number of buckets that a histogram can have.
    fn buckets(&self) -> usize {
        let exponential = self.arguments.histogram.exponential.as_ref();
        exponential.map_or(self.bounds.len(), |exponential| exponential.max_size)
    }

    fn add_exemplar<T>(&self, series: &mut Series<T>, exemplar: impl FnOnce() -> Exemplar) {
        let settings = &self.arguments.exemplars;
        let max = settings.max_per_data_point;
        if !settings.enabled
            || series.is_overflow
            || (max > 0 && series.exemplars.len() >= max.min(MAX_SERIES))
        {
            return;
        }
        let exemplar = exemplar();
        if exemplar.trace.iter().any(|byte| *byte != 0)
            && let Some(charge) = self.limit.admit(EXEMPLAR_BYTES)
        {
            series.exemplar_charges.push(charge);
            series.exemplars.push(exemplar);
        }
    }

    /// Returns the series for `pairs`, or the overflow series if a new one would exceed a limit. `buckets` is
    /// the number of histogram buckets of a new series.
    fn series<'t, T: Accumulator>(
        &self,
        table: &'t mut Table<T>,
        mut pairs: EncodedAttributes,
        buckets: usize,
        new: impl FnOnce() -> T,
    ) -> &'t mut Series<T> {
        let limit = match self.arguments.aggregation_cardinality_limit {
            0 => MAX_SERIES,
            limit => limit,
        };
        let (mut typed, mut charge, mut is_overflow) = (None, None, false);
        if !table.contains_key(&pairs) {
            let mut key = with_string_values(&pairs);
            if !table.contains_key(&key) {
                if table.len() < limit {
                    // A flush copies the attributes, and writes a count and a bound for each bucket.
                    charge = self.limit.admit(SERIES_BYTES + 3 * key.size() + 24 * buckets.min(1 << 16));
                }
                is_overflow = charge.is_none();
            }
            if is_overflow {
                pairs.clear();
                pairs.push(OVERFLOW, &otlp::Value::Bool(true));
                key = with_string_values(&pairs);
            }
            if key != pairs {
                typed = Some(std::mem::replace(&mut pairs, key));
            }
        }
        let series = table.entry(pairs).or_insert_with(|| Series {
            typed: typed.as_ref().map(with_unique_names),
            total: Total::new(new()),
            last_used: monotonic_now(),
            exemplars: vec![],
            exemplar_charges: vec![],
            charge,
            is_overflow,
            is_adopted: false,
        });
        (series.last_used, series.is_adopted) = (monotonic_now(), false);
        series
    }

    /// Removes the resources and series that have expired, and the resources beyond the cache size.
    fn expire(&self, state: &mut State) {
        let is_fresh = |last_used: Instant, expiration: Duration| {
            expiration.is_zero() || monotonic_now() - last_used < expiration
        };
        let (resources, series) = (self.arguments.metrics_expiration, self.arguments.series_expiration);
        state.resources.retain(|_, resource| is_fresh(resource.last_used, resources));
        let excess = state.resources.len().saturating_sub(self.arguments.resource_metrics_cache_size.max(1));
        if excess > 0 {
            let mut times: Vec<Instant> =
                state.resources.values().map(|resource| resource.last_used).collect();
            times.sort_unstable();
            state.resources.retain(|_, resource| resource.last_used >= times[excess]);
        }

        let is_live = |last_used, is_adopted: bool| {
            is_fresh(last_used, series) && (!is_adopted || is_fresh(last_used, ADOPTED_SERIES_TTL))
        };
        for resource in state.resources.values_mut() {
            resource.calls.retain(|_, entry| is_live(entry.last_used, entry.is_adopted));
            resource.durations.retain(|_, entry| is_live(entry.last_used, entry.is_adopted));
            resource.events.retain(|_, entry| is_live(entry.last_used, entry.is_adopted));
        }
        state.resources.retain(|_, resource| resource.len() > 0);
    }
}

impl ResourceSeries {
    /// Gives the series the attributes of another resource with the same key.
    fn replace_resource(&mut self, tenant: &Tenant, resource: &Resource<'_>) {
        let Some(charge) = &mut self.charge else { return };

        charge.resize(RESOURCE_BYTES + tenant.heap_bytes() + 3 * resource.content().len());
        self.resource_message = resource.content().to_vec();
    }

    fn has_attributes_of(&self, resource: &Resource<'_>) -> bool {
        let stored = Resource::new(&self.resource_message);
        let is_stored = |attribute| stored.attributes().encoded().any(|other| other == attribute);

        stored.content() == resource.content() || resource.attributes().encoded().all(is_stored)
    }

    /// Returns the number of series.
    fn len(&self) -> usize {
        self.calls.len() + self.durations.len() + self.events.len()
    }
}

#[cfg(test)]
mod tests;
