//! The state that the senders of a component share with its [`Driver`].

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use arc_swap::ArcSwap;
use cluster::Cluster;
use component::{BuildError, Fanout, Setup, StateLimit};
use model::flow::{Capacity, Downstream as _};
use otlp::{Otlp, Telemetry};
use parking_lot::Mutex;
use prometheus::{IntCounter, IntGauge};
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::disclosure::Disclosure;
use super::driver::Driver;
use super::message::{self, MovedState as _, Record};
use super::outbox::Outbox;
use super::routes::Routes;
use super::{RouteBy, Routed};

/// Queued input may use the memory limit divided by this. With 1 GiB and 10 MB/s of spans, that lasts until
/// a silent peer has left the ring.
const QUEUE_DIVISOR: usize = 16;
/// How long a stopping component sends data. The exporters downstream need the rest of the grace period.
const MAX_HANDOVER: Duration = Duration::from_secs(10);

const NEEDS_ENCRYPTION: &str = "no data is forwarded to other nodes, because an exporter behind this component \
    forwards request headers other than X-Scope-OrgID, which may be credentials; restart the nodes with cluster \
    TLS, or without those headers";

/// Whether the component takes part in the ring.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mode {
    Enabled,
    /// A reload has removed the block.
    Disabled,
    /// The component sends all that it holds, until this deadline.
    Stopping(Instant),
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
            Capacity::Full => matches!(T::ROUTE_BY, RouteBy::Trace(_)),
            Capacity::Blocked | Capacity::NotRunning => false,
        };

        has_output_capacity
            && self.transform.parts().capacity() == Capacity::Available
            && memory::budget().admits_input()
    }

    /// Processes records on this node. State goes first, so that late input finds the decision for it.
    pub fn process(&self, records: Vec<Record<T::Moved>>) {
        let (input, moved) = separate::<T>(records);

        if !moved.is_empty() {
            self.transform.adopt(moved, &self.next);
        }
        if !input.parts().is_empty() {
            self.transform.apply(input, &self.next);
        }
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
                "Total number of open traces, decisions and unpaired spans that were sent to a new owner.",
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
    pub mode: Mutex<Mode>,
    /// Wakes the driver after a change of the outbox or the mode.
    pub wake: Notify,
    /// Whether the component has had any input.
    pub has_input: AtomicBool,
    /// Whether input of another owner was processed here since the driver last checked.
    pub has_foreign_state: AtomicBool,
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
                Record::Input(part) => {
                    for (owner, share) in routes.split(T::ROUTE_BY, part) {
                        let Some(owner) = owner else {
                            local.push(Record::Input(share));
                            continue;
                        };
                        let pieces = message::pieces(T::ROUTE_BY.kind(), self.disclosure.restrict(share));
                        foreign.extend(pieces.into_iter().map(|piece| (owner, Record::Input(piece))));
                    }
                }
            }
        }

        let mut outbox = self.outbox.lock();
        let mut needs_wake = false;
        for (owner, record) in foreign {
            let fill = outbox.fill(owner);
            if let Some(record) = outbox.push(owner, record) {
                // State that is too large to move must not cause one search after another.
                needs_wake |= self.count_unrouted(&record);
                local.push(record);
            }
            needs_wake |= outbox.fill(owner) != fill;
        }
        drop(outbox);

        if needs_wake {
            self.wake.notify_one();
        }
        local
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

/// The forwarding of one component, across reloads. Dropping it ends the driver.
pub(super) struct Forwarder<T: Routed> {
    shared: Arc<Shared<T>>,
    /// Has the driver's task from the first [`Forwarder::activate`] until the stop.
    driver: Mutex<JoinSet<()>>,
}

impl<T: Routed> Forwarder<T> {
    /// Creates a forwarder that has no effect before [`Forwarder::activate`].
    pub fn new(cluster: Cluster, setup: &Setup) -> Result<Self, BuildError> {
        let shared = Shared {
            routes: ArcSwap::from_pointee(Routes::new(Vec::new(), cluster.node_name())),
            disclosure: Disclosure::new(cluster.is_encrypted()),
            cluster,
            component_id: setup.id().into(),
            metrics: Metrics::new(setup.metrics()).map_err(BuildError::new)?,
            outbox: Mutex::new(Outbox::new(&StateLimit::new(setup, "forwarding", QUEUE_DIVISOR)?)),
            mode: Mutex::new(Mode::Disabled),
            wake: Notify::new(),
            has_input: AtomicBool::new(false),
            has_foreign_state: AtomicBool::new(false),
            problem: Mutex::default(),
            instance: Mutex::default(),
        };

        Ok(Self { shared: Arc::new(shared), driver: Mutex::default() })
    }

    /// Directs the data from peers to `instance`.
    pub fn activate(&self, instance: Instance<T>, mode: Mode) {
        *self.shared.instance.lock() = Some(instance);
        self.set_mode(mode);

        let mut driver = self.driver.lock();
        if driver.is_empty() {
            driver.spawn(component::supervised(Driver::new(self.shared.clone()).run()));
        }
    }

    /// Queues the items that other nodes own, and returns the rest.
    pub fn forward(&self, telemetry: Telemetry, next: &Fanout<Otlp>) -> Telemetry {
        self.shared.has_input.store(true, Relaxed);
        self.shared.disclosure.refresh(T::OUTPUT, next);

        let local = self.shared.dispatch(telemetry.into_parts().into_iter().map(Record::Input));
        separate::<T>(local).0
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
        self.set_mode(Mode::Stopping(now + timeout));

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
            instance.process(unsent);
        }
    }

    /// Replaces the outbox with one that has this limit.
    #[cfg(test)]
    pub fn set_limit(&self, limit: &StateLimit) {
        *self.shared.outbox.lock() = Outbox::new(limit);
    }

    fn set_mode(&self, mode: Mode) {
        *self.shared.mode.lock() = mode;
        self.shared.wake.notify_one();
    }
}
