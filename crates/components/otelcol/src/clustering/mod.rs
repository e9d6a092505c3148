//! Stateful components in a cluster: each node forwards its input to the node that owns it, so that related
//! data meets without a tier of load balancers (docs/development/design/opentelemetry.md).
//!
//! One rule replaces handovers: a node that holds state of another owner sends it there.

mod disclosure;
mod driver;
mod forwarder;
mod header;
mod hold;
mod inbound;
mod links;
pub(crate) mod message;
mod outbox;
mod ownership;
mod routes;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use cluster::Cluster;
use component::{
    Admission, Buffering, BuildError, Fanout, Flush, Footprint, Parts, PeerInput, Permission, Setup,
    Stability, Transform,
};
use futures_util::future::BoxFuture;
use model::flow::Capacity;
use otlp::{Kind, Otlp, Telemetry};
use syntax::Block;

use crate::Consumer;
use forwarder::{Forwarder, Instance};
use header::Terms;
use message::MovedState;
pub(crate) use ownership::{MAX_START_DELAY, Owners, Ownership, SEND_DELAY};
pub(crate) use routes::{RouteBy, RoutingKey};

/// State stays on a node after this many moves, because the nodes evidently disagree about its owner.
pub(crate) const MAX_MOVES: u8 = 8;

/// Forwards the input to the node of the cluster that owns it. Without the block, the nodes do so if their
/// pipelines have the same destinations and labels, and nothing behind the component depends on its host.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Clustering {
    /// With `true`, all nodes with this setting forward related data to one owner, even if their pipelines
    /// differ. With `false`, or outside a cluster, this node processes all of its input.
    #[syntax(required)]
    pub enabled: bool,
}

/// A transform that needs all data with the same [`RoutingKey`] on one node.
pub(crate) trait Routed: Transform<Signal = Otlp> + Buffering<Otlp> {
    /// What determines the owner of the input.
    const ROUTE_BY: RouteBy;
    /// The signal that the component emits for routed input.
    const OUTPUT: Kind = match Self::EMITS {
        Some(kind) => kind,
        None => Self::ROUTE_BY.kind(),
    };
    /// Whether the result for an item depends on the earlier ones with its key. The owner then waits for the
    /// state and the older input that other nodes still have.
    const IS_ORDERED: bool = matches!(Self::ROUTE_BY.kind(), Kind::Metrics);
    /// Whether the input continues to the queues behind the component, so that its sender waits until the owner
    /// has written it. Otherwise it joins state that a crash loses anyway.
    const PASSES_INPUT_ON: bool = Self::IS_ORDERED;
    /// Whether the component may flush for a source that stops, although other nodes still contribute.
    const MAY_FLUSH_EARLY: bool = false;
    /// A unit of state that follows its key to a new owner.
    type Moved: MovedState;

    /// Returns the `clustering` block.
    fn clustering(arguments: &Self::Arguments) -> Option<&Clustering>;

    /// Returns the view of the ring that a component needs if it generates series.
    fn ownership(&self) -> Option<&Ownership> {
        None
    }

    /// Removes the state of the keys that another node owns, and returns what that node needs of it.
    fn take_foreign(&self, is_foreign: &dyn Fn(RoutingKey) -> bool) -> Vec<Self::Moved>;

    /// Merges state that another node has sent, or that this node was unable to send.
    fn adopt(&self, moved: Vec<Self::Moved>, next: &Fanout<Otlp>);

    /// Called if this node may have gained keys without their state, as after the crash of their owner.
    fn expect_missing_state(&self) {}
}

/// Adds forwarding to a transform. If the node works alone, it only delegates.
pub(crate) struct Clustered<T: Routed> {
    transform: Arc<T>,
    /// `None` if the node works alone.
    terms: Option<Terms>,
    /// Outlasts a reload, even one that disables forwarding, because it may hold data.
    forwarder: Option<Arc<Forwarder<T>>>,
    /// Whether the instance was replaced or is stopping.
    is_retired: AtomicBool,
}

impl<T: Routed> Clustered<T> {
    /// Returns the transform, whose input then bypasses the routing.
    pub fn transform(&self) -> &T {
        &self.transform
    }

    fn active_forwarder(&self) -> Option<&Forwarder<T>> {
        self.forwarder.as_deref().filter(|_| self.terms.is_some())
    }

    /// Returns the forwarder if other nodes may contribute to the state here.
    fn shared_forwarder(&self) -> Option<&Forwarder<T>> {
        let is_explicit = self.terms?.is_explicit;
        self.forwarder.as_deref().filter(|forwarder| is_explicit || forwarder.has_peers())
    }
}

#[deny(clippy::missing_trait_methods)]
impl<T: Routed> Transform for Clustered<T> {
    const NAME: &'static str = T::NAME;
    const STABILITY: Stability = T::STABILITY;
    const ACTIVITY: &'static str = T::ACTIVITY;
    const EMITS: Option<Kind> = T::EMITS;
    const IS_DESTINATION: bool = T::IS_DESTINATION;
    type Signal = Otlp;
    type Arguments = T::Arguments;
    type Exports = T::Exports;

    fn permissions(arguments: Option<&T::Arguments>) -> Vec<Permission> {
        T::permissions(arguments)
    }

    fn declare_footprint(arguments: &T::Arguments, footprint: &mut Footprint) {
        T::declare_footprint(arguments, footprint);
    }

    fn new(arguments: &T::Arguments, setup: &Setup) -> Result<Self, BuildError> {
        let cluster = setup.services().get::<Cluster>();
        let terms = cluster.as_ref().and_then(|cluster| {
            Terms::new(T::clustering(arguments), setup.footprint().group(cluster.is_on_one_host()))
        });
        let cluster = cluster.filter(|_| terms.is_some());
        let forwarder = cluster.map(|cluster| Forwarder::new(Cluster::clone(&cluster), setup)).transpose()?;

        Ok(Self {
            transform: Arc::new(T::new(arguments, setup)?),
            terms,
            forwarder: forwarder.map(Arc::new),
            is_retired: AtomicBool::new(false),
        })
    }

    fn inherit(&mut self, previous: &Self) {
        // The transform is not shared before `activate`.
        if let Some(transform) = Arc::get_mut(&mut self.transform) {
            transform.inherit(&previous.transform);
        }

        self.forwarder = previous.forwarder.clone().or(self.forwarder.take());
        previous.is_retired.store(true, Relaxed);
    }

    fn outputs(arguments: &T::Arguments) -> Vec<Consumer> {
        T::outputs(arguments)
    }

    fn exports(&self, input: Consumer) -> T::Exports {
        self.transform.exports(input)
    }

    fn apply(&self, telemetry: Telemetry, next: &Fanout<Otlp>) {
        match self.active_forwarder().filter(|_| telemetry.kind() == T::ROUTE_BY.kind()) {
            Some(forwarder) => forwarder.apply(telemetry, &self.transform, next),
            None => self.transform.apply(telemetry, next),
        }
    }

    fn parts(&self) -> Parts<'_, Otlp> {
        // Tracing would bypass `apply`.
        Parts {
            buffer: Some(self),
            admission: Some(self),
            peers: Some(self),
            stages: None,
            ..self.transform.parts()
        }
    }
}

impl<T: Routed> PeerInput<Otlp> for Clustered<T> {
    fn activate(&self, next: &Fanout<Otlp>) {
        if let Some(ownership) = self.transform.ownership() {
            ownership.follow(self.active_forwarder().map(Forwarder::router));
        }
        if let Some(forwarder) = &self.forwarder {
            forwarder
                .activate(Instance { transform: self.transform.clone(), next: next.clone() }, self.terms);
        }
    }

    fn hand_over(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            if let Some(forwarder) = &self.forwarder {
                forwarder.stop().await;
            }
            self.is_retired.store(true, Relaxed);
        })
    }
}

#[deny(clippy::missing_trait_methods)]
impl<T: Routed> Buffering<Otlp> for Clustered<T> {
    fn tick(&self) -> Option<Duration> {
        self.transform.tick()
    }

    fn release(&self, flush: Flush, next: &Fanout<Otlp>) {
        // A source that stops flushes its pipeline, but other nodes still contribute to the state here.
        let may_flush = self.is_retired.load(Relaxed) || (T::MAY_FLUSH_EARLY && flush == Flush::All);

        match self.shared_forwarder().filter(|_| !may_flush) {
            None => self.transform.release(flush, next),
            Some(forwarder) if forwarder.defers_tick() => {}
            Some(_) => self.transform.release(Flush::Due, next),
        }
    }

    fn has_buffered_data(&self) -> bool {
        self.shared_forwarder().is_some() || self.transform.has_buffered_data()
    }
}

#[deny(clippy::missing_trait_methods)]
impl<T: Routed> Admission<Otlp> for Clustered<T> {
    fn capacity(&self) -> Capacity {
        let is_full = self.active_forwarder().is_some_and(Forwarder::is_full);
        if is_full { Capacity::Blocked } else { self.transform.parts().capacity() }
    }

    fn problem(&self) -> Option<&'static str> {
        self.transform.parts().problem().or_else(|| self.active_forwarder()?.problem())
    }

    fn count_rejected(&self, kind: Kind, items: usize) {
        if let Some(admission) = self.transform.parts().admission {
            admission.count_rejected(kind, items);
        }
    }
}

/// Reads the records of a peer message as each routed component does, for fuzzing.
#[doc(hidden)]
pub fn fuzz(records: &[u8]) {
    fn read<T: Routed>(records: &[u8]) {
        drop(message::read_records::<T::Moved>(T::ROUTE_BY.kind(), &records.to_vec().into()));
    }

    let _ = header::Header::read(&mut &*records);
    read::<crate::processor::tail_sampling::TailSampling>(records);
    read::<crate::processor::deltatocumulative::DeltaToCumulative>(records);
    read::<crate::processor::interval::Interval>(records);
    read::<crate::connector::servicegraph::ServiceGraph>(records);
    read::<crate::exporter::prometheus::Converter>(records);
}
