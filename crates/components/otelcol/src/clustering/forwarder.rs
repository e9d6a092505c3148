//! The state that the senders of a component share with its [`Driver`].

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Weak};
use std::time::Duration;

use arc_swap::ArcSwap;
use cluster::Cluster;
use component::{BuildError, Fanout, Setup, StateLimit};
use model::flow::{Capacity, Downstream as _};
use otlp::{Origin, Otlp, Part, Telemetry};
use parking_lot::{Mutex, RwLock};
use prometheus::{IntCounter, IntGauge};
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::Routed;
use super::disclosure::Disclosure;
use super::driver::Driver;
use super::header::Terms;
use super::hold::Hold;
use super::message::{self, MovedState as _, Record};
use super::outbox::Outbox;
use super::ownership::Router;
use super::routes::Routes;

/// Queued input may use the memory limit divided by this. With 1 GiB, that covers a pause of 30 s in an owner
/// that gets 2 MB/s from this node.
const QUEUE_DIVISOR: usize = 16;
/// How long a stopping component sends data. The exporters downstream need the rest of the grace period.
const MAX_HANDOVER: Duration = Duration::from_secs(10);

const NEEDS_ENCRYPTION: &str = "no data is forwarded to other nodes, because an exporter behind this component \
    forwards request headers other than X-Scope-OrgID, which may be credentials; upgrade all nodes and give them a \
    cluster key or TLS, remove those headers, or set `enabled = false` in `clustering`";

/// Whether the component takes part in a ring.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Mode {
    /// `None` after a reload has disabled forwarding.
    pub terms: Option<Terms>,
    /// The deadline of a stopping component for sending all that it holds.
    pub stop_at: Option<Instant>,
}

/// The transform with the current arguments, and its outputs.
pub(super) struct Instance<T> {
    pub transform: Arc<T>,
    pub next: Fanout<Otlp>,
}

impl<T: Routed> Instance<T> {
    /// Returns whether this node accepts the data of its peers. The outbox does not count, because two nodes
    /// with full outboxes would wait for each other.
    pub fn has_capacity(&self) -> bool {
        let has_output_capacity = match self.next.capacity(T::OUTPUT) {
            Capacity::Available => true,
            // An outage fills the queues of all nodes, whose receivers may still accept spans for other
            // components. Those spans only join this one's state, and a rejection would split their traces.
            Capacity::Full => !T::IS_ORDERED,
            Capacity::Blocked | Capacity::NotRunning => false,
        };

        has_output_capacity
            && self.transform.parts().capacity() == Capacity::Available
            && memory::budget().admits_input()
    }

    /// Processes records on this node at once.
    pub fn process(&self, records: Vec<Record<T::Moved>>) {
        let (input, moved) = separate::<T>(records);
        process(input, moved, &*self.transform, &self.next);
    }
}

/// Returns whether a request stays on this node. The cluster already assigns each shared target to one node,
/// and moves its state with it.
pub(super) fn is_pulled(part: &Part) -> bool {
    part.origin.as_deref().is_some_and(Origin::is_pulled)
}

/// State goes first, so that late input finds the decision for it.
fn process<T: Routed>(input: Telemetry, moved: Vec<T::Moved>, transform: &T, next: &Fanout<Otlp>) {
    if !moved.is_empty() {
        transform.adopt(moved, next);
    }
    if !input.parts().is_empty() {
        transform.apply(input, next);
    }
}

fn separate<T: Routed>(records: Vec<Record<T::Moved>>) -> (Telemetry, Vec<T::Moved>) {
    let mut input = Telemetry::empty(T::ROUTE_BY.kind());
    let mut moved = Vec::new();

    for record in records {
        match record {
            Record::Input(part) => input.push(part),
            Record::State(state) => moved.push(state),
        }
    }
    (input, moved)
}

pub(super) struct Metrics {
    pub ring_nodes: IntGauge,
    pub excluded_nodes: IntGauge,
    pub sent: IntCounter,
    pub received: IntCounter,
    pub moved: IntCounter,
    pub unrouted: IntCounter,
    pub retries: IntCounter,
}

impl Metrics {
    fn new(metrics: &component::Metrics) -> Result<Self, prometheus::Error> {
        Ok(Self {
            ring_nodes: metrics.gauge(
                "collector_otelcol_cluster_ring_nodes",
                "Number of nodes among which the component divides its input.",
            )?,
            excluded_nodes: metrics.gauge(
                "collector_otelcol_cluster_excluded_nodes",
                "Number of ready nodes that are outside the ring because they accept no forwarded data.",
            )?,
            sent: metrics.counter(
                "collector_otelcol_cluster_sent_items_total",
                "Total number of spans or data points that were forwarded to their owner.",
            )?,
            received: metrics.counter(
                "collector_otelcol_cluster_received_items_total",
                "Total number of spans or data points that other nodes forwarded to this node.",
            )?,
            moved: metrics.counter(
                "collector_otelcol_cluster_moved_entries_total",
                "Total number of open traces, decisions, unpaired spans and series that were sent to a new owner.",
            )?,
            unrouted: metrics.counter(
                "collector_otelcol_cluster_unrouted_items_total",
                "Total number of spans or data points that were processed on this node instead of their owner.",
            )?,
            retries: metrics.counter(
                "collector_otelcol_cluster_retries_total",
                "Total number of requests whose data had to be sent again.",
            )?,
        })
    }
}

pub(super) struct Shared<T: Routed> {
    pub cluster: Cluster,
    pub component_id: Box<str>,
    pub metrics: Metrics,
    pub disclosure: Disclosure,
    pub routes: ArcSwap<Routes>,
    pub outbox: Mutex<Outbox<T::Moved>>,
    pub hold: Mutex<Hold>,
    /// Senders of [ordered](Routed::IS_ORDERED) input lock this for reading until they have processed it, so
    /// that its state cannot move in between.
    pub ring_lock: RwLock<()>,
    pub mode: Mutex<Mode>,
    /// Wakes the driver after a change of the outbox or the mode.
    pub wake: Notify,
    /// Whether input of another owner was processed here since the driver last checked.
    pub has_foreign_state: AtomicBool,
    /// Whether all nodes of the ring give their output the same labels and destinations. Only with
    /// `enabled = true` can they differ.
    pub has_alike_peers: AtomicBool,
    pub problem: Mutex<Option<&'static str>>,
    /// Locked during each call, so that a reload waits for it before the old instance flushes.
    instance: Mutex<Option<Instance<T>>>,
}

impl<T: Routed> Shared<T> {
    /// Calls `work`, unless the component has stopped.
    pub fn with_instance<R>(&self, work: impl FnOnce(&Instance<T>) -> R) -> Option<R> {
        self.instance.lock().as_ref().map(work)
    }

    /// Queues records for their owners. Returns those that this node must process.
    pub fn dispatch(&self, records: impl IntoIterator<Item = Record<T::Moved>>) -> Vec<Record<T::Moved>> {
        let routes = self.routes.load();
        if routes.has_peers() && self.disclosure.forbids_forwarding() {
            let local = Vec::from_iter(records);
            self.metrics.unrouted.inc_by(local.iter().map(Record::input_items).sum::<usize>() as u64);
            return local;
        }

        let mut local = Vec::new();
        let mut foreign = Vec::new();

        for record in records {
            match record {
                Record::State(state) => match routes.foreign_owner(state.key()) {
                    Some(owner) => foreign.push((owner, Record::State(state))),
                    None => local.push(Record::State(state)),
                },
                Record::Input(part) if is_pulled(&part) => local.push(Record::Input(part)),
                Record::Input(part) => {
                    for (owner, share) in routes.split(T::ROUTE_BY, part.content()) {
                        let share = Part { receipt: part.receipt.clone(), ..share };
                        let Some(owner) = owner else {
                            local.push(Record::Input(share));
                            continue;
                        };
                        let pieces = message::pieces(T::ROUTE_BY.kind(), self.disclosure.restrict(share));
                        foreign.extend(pieces.into_iter().map(|piece| (owner, Record::Input(piece))));
                    }
                    part.receipt.acknowledge();
                }
            }
        }

        let mut outbox = self.outbox.lock();
        let mut needs_wake = false;
        for (owner, record) in foreign {
            // Otherwise, the driver already waits for a response or for its next attempt.
            needs_wake |= !outbox.has_records(owner);
            if let Some(record) = outbox.push(owner, record) {
                // State that is too large to move must not cause one search after another.
                needs_wake |= self.count_unrouted(&record);
                local.push(record);
            }
        }
        drop(outbox);

        if needs_wake {
            self.wake.notify_one();
        }
        local
    }

    /// Processes the records that this node owns, except for the input that must wait for its peers.
    pub fn process(&self, records: Vec<Record<T::Moved>>, transform: &T, next: &Fanout<Otlp>) {
        let (mut input, moved) = separate::<T>(records);

        if T::IS_ORDERED {
            let mut hold = self.hold.lock();
            if hold.is_waiting() {
                input = hold.keep_pushed(input);
                self.wake.notify_one();
            }
        }
        process(input, moved, transform, next);
    }

    /// Counts a record that stays here although it has another owner. Returns whether it is input, whose
    /// state the driver then tries to move.
    pub fn count_unrouted(&self, record: &Record<T::Moved>) -> bool {
        let Record::Input(part) = record else { return false };

        self.metrics.unrouted.inc_by(part.items as u64);
        self.has_foreign_state.store(true, Relaxed);
        true
    }
}

impl<T: Routed> Router for Shared<T> {
    fn routes(&self) -> Option<Arc<Routes>> {
        (!self.disclosure.forbids_forwarding()).then(|| self.routes.load_full())
    }

    fn has_alike_nodes(&self) -> bool {
        self.has_alike_peers.load(Relaxed) || self.mode.lock().terms.is_some_and(|terms| !terms.is_explicit)
    }

    fn request_move(&self) {
        self.has_foreign_state.store(true, Relaxed);
        self.wake.notify_one();
    }
}

/// The forwarding of one component, across reloads. Dropping it ends the driver.
pub(super) struct Forwarder<T: Routed> {
    shared: Arc<Shared<T>>,
    /// Has the driver's task from the first [`Forwarder::activate`] until the stop.
    driver: Mutex<JoinSet<()>>,
}

impl<T: Routed> Forwarder<T> {
    /// Creates a forwarder that has no effect before [`Forwarder::activate`].
    pub fn new(cluster: Cluster, setup: &Setup) -> Result<Self, BuildError> {
        let limit = StateLimit::new(setup, "forwarding", QUEUE_DIVISOR)?;
        let shared = Shared {
            routes: ArcSwap::from_pointee(Routes::new(Vec::new(), cluster.node_name())),
            disclosure: Disclosure::new(cluster.is_encrypted()),
            cluster,
            component_id: setup.id().into(),
            metrics: Metrics::new(setup.metrics()).map_err(BuildError::new)?,
            outbox: Mutex::new(Outbox::new(&limit, T::PASSES_INPUT_ON)),
            hold: Mutex::new(Hold::new(&limit)),
            ring_lock: RwLock::default(),
            mode: Mutex::default(),
            wake: Notify::new(),
            has_foreign_state: AtomicBool::new(false),
            has_alike_peers: AtomicBool::new(false),
            problem: Mutex::default(),
            instance: Mutex::default(),
        };

        Ok(Self { shared: Arc::new(shared), driver: Mutex::default() })
    }

    /// Directs the data from peers to `instance`.
    pub fn activate(&self, instance: Instance<T>, terms: Option<Terms>) {
        *self.shared.instance.lock() = Some(instance);
        self.shared.mode.lock().terms = terms;
        self.shared.wake.notify_one();

        let mut driver = self.driver.lock();
        if driver.is_empty() {
            driver.spawn(component::supervised(Driver::new(self.shared.clone()).run()));
        }
    }

    /// Queues the items that other nodes own, and processes the rest.
    pub fn apply(&self, telemetry: Telemetry, transform: &T, next: &Fanout<Otlp>) {
        let shared = &*self.shared;
        shared.disclosure.refresh(T::OUTPUT, next);
        if telemetry.parts().iter().all(is_pulled) {
            return transform.apply(telemetry, next);
        }

        let _ring = T::IS_ORDERED.then(|| shared.ring_lock.read());
        if !shared.routes.load().has_peers() && !shared.hold.lock().is_waiting() {
            return transform.apply(telemetry, next);
        }

        let local = shared.dispatch(telemetry.into_parts().into_iter().map(Record::Input));
        shared.process(local, transform, next);
    }

    /// Returns whether input may go to another node.
    pub fn has_peers(&self) -> bool {
        self.shared.routes.load().has_peers() && !self.shared.disclosure.forbids_forwarding()
    }

    /// Returns whether the component must skip a tick, because its peers may still have data for it.
    pub fn defers_tick(&self) -> bool {
        self.shared.hold.lock().defers_tick()
    }

    pub fn router(&self) -> Weak<dyn Router> {
        Arc::<Shared<T>>::downgrade(&self.shared)
    }

    /// Returns whether senders must wait for the peers.
    pub fn is_full(&self) -> bool {
        self.shared.outbox.lock().is_full()
    }

    pub fn problem(&self) -> Option<&'static str> {
        let needs_encryption =
            self.shared.disclosure.forbids_forwarding() && self.shared.routes.load().has_peers();

        if needs_encryption { Some(NEEDS_ENCRYPTION) } else { *self.shared.problem.lock() }
    }

    /// Leaves the ring and sends all data to the other nodes. What remains returns to the transform.
    pub async fn stop(&self) {
        let now = Instant::now();
        let time_left = self.shared.cluster.exit_deadline().map(|exit| exit.saturating_duration_since(now));
        let timeout = time_left.map_or(MAX_HANDOVER, |time_left| MAX_HANDOVER.min(time_left / 2));
        self.shared.mode.lock().stop_at = Some(now + timeout);
        self.shared.wake.notify_one();

        let mut driver = std::mem::take(&mut *self.driver.lock());
        // The supervisor has already reported a panic.
        drop(driver.join_next().await);

        let unsent = self.shared.outbox.lock().close();
        if !unsent.is_empty() {
            let items: usize = unsent.iter().map(Record::input_items).sum();
            let entries = unsent.iter().filter(|record| matches!(record, Record::State(_))).count();

            self.shared.metrics.unrouted.inc_by(items as u64);
            tracing::warn!(
                component_id = &*self.shared.component_id,
                items,
                entries,
                "data was not forwarded before the shutdown deadline and is processed on this node"
            );
        }

        let instance = self.shared.instance.lock().take();
        if let Some(instance) = instance {
            let held = self.shared.hold.lock().take_all();
            instance.process(unsent.into_iter().chain(held.into_iter().map(Record::Input)).collect());
        }
    }

    /// Replaces the outbox with one that has this limit.
    #[cfg(test)]
    pub fn set_limit(&self, limit: &StateLimit) {
        *self.shared.outbox.lock() = Outbox::new(limit, T::PASSES_INPUT_ON);
    }
}
