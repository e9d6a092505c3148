//! The open traces and the recent decisions. They do not depend on the policies, so a reload keeps them.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap, VecDeque};

use component::StateCharge;
use otlp::{Kind, Part, Telemetry};
use tokio::time::Instant;

use crate::tenant::Tenant;

/// The estimated memory of a buffered trace, without its spans.
const TRACE_BYTES: usize = 384;

/// The ID of a trace. A missing one is zero, as in the OpenTelemetry Collector.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct TraceId(u128);

impl TraceId {
    pub fn from_bytes(bytes: &[u8]) -> Self {
        Self(bytes.try_into().map_or(0, u128::from_be_bytes))
    }

    pub fn to_bytes(self) -> [u8; 16] {
        self.0.to_be_bytes()
    }
}

/// The collections are trees, because a hash table whose keys keep changing grows to several times the size of
/// its entries, in steps that the memory budget detects too late.
#[derive(Default)]
pub(super) struct State {
    pub buffered: BTreeMap<TraceId, BufferedTrace>,
    /// Buffered traces, oldest first. May still contain traces that have been decided or moved.
    pub order: BinaryHeap<Reverse<(Instant, TraceId)>>,
    /// Traces whose root span has arrived, in order of that arrival.
    pub rooted: VecDeque<(TraceId, Instant)>,
    /// The total of [`BufferedTrace::used_bytes`].
    pub used_bytes: usize,
    pub kept: TraceIdCache,
    pub dropped: TraceIdCache,
    /// Those of `dropped` that were decided early.
    pub dropped_early: TraceIdCache,
}

impl State {
    /// Returns whether a trace was kept, if its decision is cached.
    pub fn decision(&self, id: TraceId) -> Option<bool> {
        if self.kept.contains(id) { Some(true) } else { self.dropped.contains(id).then_some(false) }
    }

    /// Removes a buffered trace.
    pub fn remove(&mut self, id: TraceId) -> Option<BufferedTrace> {
        self.buffered.remove(&id).inspect(|trace| self.used_bytes -= trace.used_bytes())
    }

    /// Removes the first entry of [`State::order`], and its trace unless the entry is outdated.
    pub fn pop_oldest(&mut self) -> Option<(TraceId, BufferedTrace)> {
        let Reverse((arrived_at, id)) = self.order.pop()?;
        if self.buffered.get(&id)?.arrived_at == arrived_at { Some((id, self.remove(id)?)) } else { None }
    }
}

/// A buffered trace. Spans are copied so that a trace does not keep whole incoming requests in memory.
pub(super) struct BufferedTrace {
    /// A trace can pass through the services of several tenants. It gets one decision.
    requests: Vec<BufferedSpans>,
    /// The size of all requests.
    pub bytes: usize,
    /// The start of `decision_wait`.
    pub arrived_at: Instant,
    /// How often the trace has changed its node.
    pub moves: u8,
    /// Whether another node owns the trace, but it has moved too often.
    pub is_stranded: bool,
    /// Whether it is decided before `decision_wait` has passed, for lack of capacity.
    pub is_early: bool,
    charge: StateCharge,
}

/// The spans of a trace that one tenant has sent, encoded as an export request.
struct BufferedSpans {
    tenant: Tenant,
    request: Vec<u8>,
    spans: usize,
}

impl BufferedTrace {
    pub fn new(arrived_at: Instant, charge: StateCharge) -> Self {
        Self {
            requests: Vec::new(),
            bytes: 0,
            arrived_at,
            moves: 0,
            is_stranded: false,
            is_early: false,
            charge,
        }
    }

    /// Returns the estimated memory, which includes the spare capacity of the requests.
    pub fn used_bytes(&self) -> usize {
        let used = |buffered: &BufferedSpans| buffered.request.capacity() + buffered.tenant.heap_bytes();
        self.requests.iter().map(|buffered| TRACE_BYTES + used(buffered)).sum()
    }

    /// Adds spans and returns the growth of [`Self::used_bytes`].
    pub fn add(&mut self, tenant: &Tenant, spans: usize, encode_spans: &dyn Fn(&mut Vec<u8>)) -> usize {
        let previously_used = self.used_bytes();
        let index = self.requests.iter().position(|other| other.tenant == *tenant).unwrap_or_else(|| {
            self.requests.reserve_exact(1);
            self.requests.push(BufferedSpans { tenant: tenant.clone(), request: Vec::new(), spans: 0 });
            self.requests.len() - 1
        });

        let buffered = &mut self.requests[index];
        let previous = buffered.request.len();
        encode_spans(&mut buffered.request);
        buffered.spans += spans;
        self.bytes += buffered.request.len() - previous;

        let used = self.used_bytes();
        self.charge.resize(used);
        used - previously_used
    }

    /// Returns one request for each tenant.
    pub fn into_parts(self) -> impl Iterator<Item = Part> {
        self.requests.into_iter().map(|buffered| buffered.tenant.part(buffered.request, buffered.spans))
    }

    pub fn into_telemetry(self) -> Telemetry {
        let mut trace = Telemetry::empty(Kind::Traces);
        self.into_parts().for_each(|part| trace.push(part));
        trace
    }
}

/// A bounded set of trace IDs that evicts the oldest first.
#[derive(Default)]
pub(super) struct TraceIdCache {
    ids: BTreeSet<TraceId>,
    order: VecDeque<TraceId>,
}

impl TraceIdCache {
    pub fn len(&self) -> usize {
        self.order.len()
    }

    pub fn contains(&self, id: TraceId) -> bool {
        self.ids.contains(&id)
    }

    /// Removes all IDs that `selects` accepts. Returns those among the `newest`, oldest first.
    pub fn take_among_newest(&mut self, newest: usize, selects: impl Fn(TraceId) -> bool) -> Vec<TraceId> {
        let first_returned = self.order.len().saturating_sub(newest);
        let mut taken = Vec::new();

        for (position, id) in std::mem::take(&mut self.order).into_iter().enumerate() {
            if selects(id) {
                self.ids.remove(&id);
                taken.extend((position >= first_returned).then_some(id));
            } else {
                self.order.push_back(id);
            }
        }
        taken
    }

    pub fn add(&mut self, id: TraceId, max: usize) {
        if self.ids.insert(id) {
            self.order.push_back(id);
        }
        while self.order.len() > max {
            if let Some(oldest) = self.order.pop_front() {
                self.ids.remove(&oldest);
            }
        }
    }
}
