//! `otelcol.processor.tail_sampling`: buffers spans until their trace is likely complete, then keeps or drops
//! the whole trace.

mod arguments;
mod buffer;
mod moved;
mod policy;

use std::cmp::Reverse;
use std::collections::btree_map::Entry;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use component::{
    Admission, Buffering, BuildError, DropRecorder, Fanout, Flush, Parts, Setup, StateCharge, StateLimit,
    Transform,
};
use model::flow::{Capacity, Consume as _, Signal as _};
use otlp::{Kind, Otlp, RequestWriter, Resource, Span, Telemetry};
use parking_lot::{Mutex, MutexGuard};
use prometheus::{IntCounter, IntCounterVec, IntGauge};
use tokio::time::Instant;

use super::statements::StatementFailures;
use crate::tenant::{self, Tenant, TenantKeys};
use crate::{Consumer, Exports, flush};
pub use arguments::Arguments;
use buffer::{BufferedTrace, State, TraceId};
use policy::{CompiledPolicy, Decision, Trace};
use self_metrics::LossCause;

/// The estimated memory of a cached decision.
const DECISION_BYTES: usize = 96;
/// Each of the two decision caches may use the memory limit divided by this.
const DECISIONS_DIVISOR: usize = 10;
/// The buffered memory that is decided and forwarded in one step. Deciding a trace needs further memory.
const STEP_BYTES: usize = 1 << 20;

/// The trace ID and the content of a span.
type EncodedSpan<'a> = (TraceId, &'a [u8]);

/// The `otelcol.processor.tail_sampling` component.
pub struct TailSampling {
    arguments: Arguments,
    policies: Vec<(String, CompiledPolicy)>,
    failures: StatementFailures,
    /// Shared with the instances before and after a reload.
    state: Arc<Mutex<State>>,
    /// Whether a reload has passed the state to a new instance, which decides the traces.
    is_superseded: AtomicBool,
    tenant_keys: Arc<TenantKeys>,
    /// The limit for all buffered traces. Above it, the oldest traces are decided early.
    limit: StateLimit,
    /// The entries that fit into each decision cache.
    max_decisions: usize,
    decisions_charge: Mutex<StateCharge>,
    metrics: Metrics,
    dropped: DropRecorder<Otlp>,
}

/// When spans start to wait.
#[derive(Clone, Copy)]
enum Arrival {
    /// The spans are input of the component.
    New(Instant),
    /// The spans belong to an open trace of another node.
    Moved {
        /// The start of `decision_wait` that leaves the trace its remaining time.
        arrived_at: Instant,
        moves: u8,
    },
}

/// The spans of one trace within one scope of a request.
struct Fragment<'a> {
    trace_id: TraceId,
    spans: usize,
    has_root: bool,
    /// Appends the spans with their resource and scope to an export request.
    encode: &'a dyn Fn(&mut Vec<u8>),
}

/// Why spans are dropped.
enum DropReason<'a> {
    /// The `drop` policy with this name matched.
    Policy(&'a str),
    /// None of these policies matched.
    NoMatch(&'a [(String, CompiledPolicy)]),
    EarlierDecision,
    /// No policy matched the part of the trace that had arrived when the buffer was full.
    FullBuffer,
    TooLarge,
    Shutdown,
}

impl fmt::Display for DropReason<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Policy(name) => write!(f, "the policy {name:?}"),
            Self::NoMatch(policies) => {
                let names: Vec<String> = policies.iter().map(|(name, _)| format!("{name:?}")).collect();
                write!(f, "the policies, none of which sampled the trace: {}", names.join(", "))
            }
            Self::EarlierDecision => f.write_str("the earlier decision to drop its trace"),
            Self::FullBuffer => {
                f.write_str("an early decision, because num_traces or the memory limit was reached")
            }
            Self::TooLarge => f.write_str("maximum_trace_size_bytes"),
            Self::Shutdown => f.write_str("drop_pending_traces_on_shutdown"),
        }
    }
}

struct Metrics {
    buffered: IntGauge,
    new: IntCounter,
    early: IntCounter,
    /// Counters of dropped and kept traces.
    decided: [IntCounter; 2],
    policies: IntCounterVec,
}

impl Metrics {
    /// Registers the metrics under the OpenTelemetry Collector's names
    /// (`processor/tailsamplingprocessor/metadata.yaml`).
    fn new(metrics: &component::Metrics) -> Result<Self, prometheus::Error> {
        let name = |name: &str| format!("otelcol_processor_tail_sampling_{name}");
        let help = "Global count of traces that were sampled or not";
        let decided =
            metrics.counters(&name("global_count_traces_sampled_total"), help, &["sampled", "decision"])?;
        Ok(Self {
            buffered: metrics.gauge(
                &name("sampling_traces_on_memory"),
                "Number of traces waiting for a sampling decision",
            )?,
            new: metrics.counter(&name("new_trace_id_received_total"), "Counts the arrival of new traces")?,
            early: metrics.counter(
                &name("sampling_trace_dropped_too_early_total"),
                "Count of traces that were decided before the configured wait time",
            )?,
            decided: [["false", "not_sampled"], ["true", "sampled"]]
                .map(|labels| decided.with_label_values(&labels)),
            policies: metrics.counters(
                &name("count_traces_sampled_total"),
                "Count of traces that were sampled or not per sampling policy",
                &["policy", "sampled", "decision"],
            )?,
        })
    }
}

impl Transform for TailSampling {
    const NAME: &'static str = "otelcol.processor.tail_sampling";
    const ACTIVITY: &'static str = "sampling traces";
    type Signal = Otlp;
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        let decisions = StateLimit::new(setup, "decisions", DECISIONS_DIVISOR)?;

        Ok(Self {
            max_decisions: decisions.max_bytes() / DECISION_BYTES,
            decisions_charge: Mutex::new(decisions.charge(0)),
            policies: policy::compile(&arguments.policy).map_err(BuildError::new)?,
            arguments: arguments.clone(),
            failures: StatementFailures::new(setup)?,
            state: Arc::default(),
            is_superseded: AtomicBool::new(false),
            tenant_keys: Arc::default(),
            limit: StateLimit::new(setup, "traces", 4)?,
            metrics: Metrics::new(setup.metrics()).map_err(BuildError::new)?,
            dropped: DropRecorder::new(setup),
        })
    }

    fn inherit(&mut self, previous: &Self) {
        if self.arguments.policy != previous.arguments.policy {
            self.metrics.policies.reset();
        }
        self.state = previous.state.clone();
        self.tenant_keys = previous.tenant_keys.clone();
        previous.is_superseded.store(true, Relaxed);
    }

    fn outputs(arguments: &Arguments) -> Vec<Consumer> {
        arguments.output.receivers()
    }

    fn exports(&self, input: Consumer) -> Exports {
        Exports { input }
    }

    fn apply(&self, telemetry: Telemetry, next: &Fanout<Otlp>) {
        if telemetry.kind() != Kind::Traces {
            return next.consume(telemetry);
        }

        for (tenant, mut telemetry) in self.tenant_keys.split(telemetry, Kind::Traces, next) {
            let (late, spans) = self.buffer_spans(&tenant, &telemetry, Arrival::New(Instant::now()), next);
            // Clients time out long before a decision, so only the late spans carry the receipt.
            tenant.forward_derived(Kind::Traces, late, spans, Otlp::take_receipt(&mut telemetry), next);
        }
    }

    fn parts(&self) -> Parts<'_, Otlp> {
        Parts { buffer: Some(self), admission: Some(self), ..Parts::default() }
    }
}

impl Buffering<Otlp> for TailSampling {
    fn tick(&self) -> Option<Duration> {
        Some(Duration::from_millis(250))
    }

    /// Decides the traces that are due, or all of them when the component stops.
    fn release(&self, flush: Flush, next: &Fanout<Otlp>) {
        if !self.is_superseded.load(Relaxed) {
            self.decide(flush, next);
        }
    }

    fn has_buffered_data(&self) -> bool {
        !self.state.lock().buffered.is_empty()
    }
}

impl Admission<Otlp> for TailSampling {
    fn capacity(&self) -> Capacity {
        let is_full =
            self.arguments.block_on_overflow && self.state.lock().buffered.len() >= self.arguments.num_traces;
        if is_full { Capacity::Blocked } else { Capacity::Available }
    }
}

impl TailSampling {
    /// Adds spans to their buffered traces. Returns the late spans of traces that were already sampled, as an
    /// export request, and their number.
    fn buffer_spans(
        &self,
        tenant: &Tenant,
        telemetry: &Telemetry,
        arrival: Arrival,
        next: &Fanout<Otlp>,
    ) -> (Vec<u8>, usize) {
        let tracks_roots = !self.arguments.decision_wait_after_root_received.is_zero();
        let (mut late, mut late_spans) = (Vec::new(), 0);
        let mut spans: Vec<EncodedSpan<'_>> = Vec::new();

        let mut state = self.state.lock();
        for group in telemetry.resources() {
            let resource = group.resource();

            for scope_group in group.scopes() {
                let scope = scope_group.scope();
                spans.clear();
                spans.extend(
                    scope_group.spans().map(|span| (TraceId::from_bytes(&span.trace_id()), span.content())),
                );
                spans.sort_by_key(|(id, _)| *id);

                for of_trace in spans.chunk_by(|(left, _), (right, _)| left == right) {
                    let fragment = Fragment {
                        trace_id: of_trace[0].0,
                        spans: of_trace.len(),
                        has_root: tracks_roots && of_trace.iter().any(|(_, span)| Span::new(span).is_root()),
                        encode: &|out| write_spans(&resource, &scope, of_trace, out),
                    };
                    match state.decision(fragment.trace_id) {
                        None => self.add(&mut state, tenant, &fragment, arrival),
                        Some(true) => {
                            (fragment.encode)(&mut late);
                            late_spans += fragment.spans;
                        }
                        Some(false) => {
                            self.drop_late(tenant, &fragment, state.dropped_early.contains(fragment.trace_id))
                        }
                    }

                    // The input can exceed the limit many times over between two ticks.
                    if state.used_bytes > self.limit.max_bytes() {
                        MutexGuard::unlocked(&mut state, || self.decide(Flush::Due, next));
                    }
                }
            }
        }

        self.metrics.buffered.set(state.buffered.len() as i64);
        (late, late_spans)
    }

    /// Records the spans of a trace that was already dropped.
    fn drop_late(&self, tenant: &Tenant, fragment: &Fragment<'_>, was_early: bool) {
        if !was_early && !self.dropped.is_observed() {
            return self.dropped.count(Kind::Traces, fragment.spans);
        }

        let mut request = Vec::new();
        (fragment.encode)(&mut request);
        let spans = Telemetry::from_part(Kind::Traces, tenant.part(request, fragment.spans));
        if was_early {
            self.dropped.record_loss(&spans, LossCause::DecidedEarly, DropReason::FullBuffer);
        } else {
            self.dropped.record(&spans, DropReason::EarlierDecision);
        }
    }

    fn add(&self, state: &mut State, tenant: &Tenant, fragment: &Fragment<'_>, arrival: Arrival) {
        let id = fragment.trace_id;
        let (Arrival::New(arrived_at) | Arrival::Moved { arrived_at, .. }) = arrival;

        let trace = match state.buffered.entry(id) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => {
                self.metrics.new.inc_by(u64::from(matches!(arrival, Arrival::New(_))));
                state.order.push(Reverse((arrived_at, id)));
                entry.insert(BufferedTrace::new(arrived_at, self.limit.charge(0)))
            }
        };
        state.used_bytes += trace.add(tenant, fragment.spans, fragment.encode);

        if let Arrival::Moved { moves, .. } = arrival {
            trace.moves = trace.moves.max(moves);
            if arrived_at > trace.arrived_at {
                trace.arrived_at = arrived_at;
                state.order.push(Reverse((arrived_at, id)));
            }
        }

        let max_bytes = self.arguments.maximum_trace_size_bytes;
        if max_bytes > 0 && trace.bytes > max_bytes {
            if let Some(trace) = state.remove(id) {
                self.dropped.record(&trace.into_telemetry(), DropReason::TooLarge);
            }
            self.record_decision(state, id, false);
        } else if fragment.has_root {
            state.rooted.push_back((id, Instant::now()));
        }
    }

    /// Decides the traces that are due, and forwards those that are kept.
    fn decide(&self, flush: Flush, next: &Fanout<Otlp>) {
        let max_bytes = self.retained_bytes();

        loop {
            let (due, has_more) = self.take_due(flush, max_bytes);
            let kept = self.sample(due, flush);
            if !kept.is_empty() {
                flush::forward(tenant::concatenate(kept), next);
            }
            if !has_more {
                break;
            }
        }

        let state = self.state.lock();
        self.decisions_charge
            .lock()
            .resize((state.kept.len() + state.dropped.len() + state.dropped_early.len()) * DECISION_BYTES);
    }

    /// Returns the memory that the buffered traces may keep.
    fn retained_bytes(&self) -> usize {
        let state = self.state.lock();
        // Free a quarter of the buffer at once, so that early decisions are forwarded in batches.
        if state.buffered.is_empty() || self.limit.allows(0) {
            self.limit.max_bytes()
        } else {
            state.used_bytes.min(self.limit.max_bytes()) / 4 * 3
        }
    }

    /// Records a decision for each trace, and returns those that are kept.
    fn sample(&self, due: Vec<(TraceId, BufferedTrace)>, flush: Flush) -> Telemetry {
        let is_dropped = flush == Flush::All && self.arguments.drop_pending_traces_on_shutdown;
        let mut kept = Telemetry::empty(Kind::Traces);

        for (id, buffered_trace) in due {
            let is_early = buffered_trace.is_early;
            let trace = buffered_trace.into_telemetry();
            // Spans that arrived while their trace was being decided follow that earlier decision.
            let previous = self.state.lock().decision(id);
            let outcome = match previous {
                Some(true) => Ok(()),
                Some(false) => Err(DropReason::EarlierDecision),
                None if is_dropped => Err(DropReason::Shutdown),
                None => self.evaluate(&trace),
            };

            let is_lost = is_early && matches!(outcome, Err(DropReason::NoMatch(_)));
            if is_lost {
                self.state.lock().dropped_early.add(id, self.non_sampled_cache_size());
            }

            self.record_decision(&mut self.state.lock(), id, outcome.is_ok());
            match outcome {
                Ok(()) => kept.append(trace),
                Err(_) if is_lost => {
                    self.dropped.record_loss(&trace, LossCause::DecidedEarly, DropReason::FullBuffer)
                }
                Err(reason) => self.dropped.record(&trace, reason),
            }
        }
        kept
    }

    fn record_decision(&self, state: &mut State, id: TraceId, keep: bool) {
        self.metrics.decided[usize::from(keep)].inc();

        if keep {
            state.kept.add(id, self.sampled_cache_size());
        } else {
            state.dropped.add(id, self.non_sampled_cache_size());
        }
    }

    fn sampled_cache_size(&self) -> usize {
        self.bounded_cache_size(self.arguments.decision_cache.sampled_cache_size)
    }

    fn non_sampled_cache_size(&self) -> usize {
        self.bounded_cache_size(self.arguments.decision_cache.non_sampled_cache_size)
    }

    fn bounded_cache_size(&self, configured: usize) -> usize {
        configured.max(self.arguments.num_traces).min(self.max_decisions)
    }

    /// Removes one step of the traces that are due, and of the oldest traces while a limit is exceeded. Also
    /// returns whether the step is full.
    fn take_due(&self, flush: Flush, max_bytes: usize) -> (Vec<(TraceId, BufferedTrace)>, bool) {
        let Arguments { decision_wait, decision_wait_after_root_received: after_root, num_traces, .. } =
            &self.arguments;
        let mut state = self.state.lock();
        let mut due = Vec::new();
        let used_at_start = state.used_bytes;
        let is_full = |state: &State| used_at_start - state.used_bytes >= STEP_BYTES;

        while !is_full(&state)
            && let Some(Reverse((arrived_at, _))) = state.order.peek()
        {
            let is_due = arrived_at.elapsed() >= *decision_wait;
            let is_over_limit = state.buffered.len() > *num_traces || state.used_bytes > max_bytes;
            if !is_due && !is_over_limit && flush == Flush::Due {
                break;
            }

            if let Some((id, mut trace)) = state.pop_oldest() {
                trace.is_early = !is_due && is_over_limit;
                self.metrics.early.inc_by(u64::from(!is_due || trace.is_stranded));
                due.push((id, trace));
            }
        }

        if after_root.is_zero() {
            // A reload may have disabled the setting.
            state.rooted.clear();
        }
        while !is_full(&state)
            && let Some((id, _)) =
                state.rooted.pop_front_if(|(_, rooted_at)| rooted_at.elapsed() >= *after_root)
        {
            due.extend(state.remove(id).map(|trace| (id, trace)));
        }

        self.metrics.buffered.set(state.buffered.len() as i64);
        (due, is_full(&state))
    }

    /// Evaluates the policies. An error is the reason for dropping the trace (`makeDecision` in
    /// `tailsamplingprocessor/processor.go`).
    fn evaluate(&self, trace: &Telemetry) -> Result<(), DropReason<'_>> {
        let view = Trace { telemetry: trace, spans: trace.items(), bytes: trace.len() };
        let mut is_sampled = false;
        for (name, policy) in &self.policies {
            let decision = policy.evaluate(&view, &self.failures);
            let (sampled, outcome) = match decision {
                Decision::Keep => ("true", "sampled"),
                Decision::Drop => ("false", "dropped"),
                Decision::Failed | Decision::NoMatch => ("false", "not_sampled"),
            };
            self.metrics.policies.with_label_values(&[&**name, sampled, outcome]).inc();

            if decision == Decision::Drop {
                return Err(DropReason::Policy(name));
            }
            is_sampled |= decision == Decision::Keep;
            if is_sampled && self.arguments.sample_on_first_match {
                break;
            }
        }

        if is_sampled { Ok(()) } else { Err(DropReason::NoMatch(&self.policies)) }
    }
}

/// Writes spans with their resource and scope.
fn write_spans(
    resource: &Resource<'_>,
    scope: &otlp::Scope<'_>,
    spans: &[EncodedSpan<'_>],
    out: &mut Vec<u8>,
) {
    // One allocation instead of one for each doubling. The allowance covers the length prefixes.
    let span_bytes: usize = spans.iter().map(|(_, span)| span.len() + 4).sum();
    out.reserve(resource.content().len() + scope.content().len() + span_bytes + 16);

    RequestWriter::new(out).resource_group(|group| {
        group.resource(|fields| fields.copy(resource));
        group.scope_group(|group| {
            group.scope(|fields| fields.copy(scope));
            spans.iter().for_each(|(_, span)| group.encoded_item(span));
        });
    });
}

#[cfg(test)]
mod tests;
