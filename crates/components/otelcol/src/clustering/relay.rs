//! Passes the pushed metrics of an exporter through the node that owns their resource, so that one queue has
//! each series in order (ADR 118).

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use cluster::Cluster;
use component::{Buffering, BuildError, Fanout, Flush, FootprintCell, Services, Setup, Transform};
use model::flow::{Capacity, Consume, Downstream as _, Visitor};
use otlp::{Kind, Otlp, Telemetry};

use super::forwarder::{Forwarder, Instance};
use super::header::Terms;
use super::{Clustering, RouteBy, Routed, RoutingKey};
use crate::batch_limit::BatchLimits;
use crate::{Consumer, Exports};

/// The input of an exporter in a cluster.
pub(crate) struct Relay {
    forwarder: Forwarder<PassThrough>,
    owner: Arc<PassThrough>,
    /// The exporter's queues on this node.
    queues: Fanout<Otlp>,
    batch_limits: Arc<BatchLimits>,
    footprint: FootprintCell,
    is_on_one_host: bool,
    is_forwarding: AtomicBool,
}

impl Relay {
    /// Creates a relay that keeps all data on this node until [`Self::configure`].
    pub fn new(
        cluster: Cluster,
        queues: impl Consume<Otlp> + 'static,
        batch_limits: Arc<BatchLimits>,
        setup: &Setup,
    ) -> Result<Self, BuildError> {
        let receiver = Consumer::new(setup.id());
        receiver.fill(queues);
        let owner = Arc::new(PassThrough { queues: receiver.clone() });
        // The data stays within the component, so it must not appear in the metrics of its output.
        let unobserved = Setup::detached(setup.id(), setup.data_path(), Services::default());

        Ok(Self {
            is_on_one_host: cluster.is_on_one_host(),
            forwarder: Forwarder::new(cluster, setup)?,
            queues: Fanout::new(vec![receiver], &unobserved).map_err(BuildError::new)?,
            owner,
            batch_limits,
            footprint: setup.services().get::<FootprintCell>().as_deref().cloned().unwrap_or_default(),
            is_forwarding: AtomicBool::new(false),
        })
    }

    /// Applies the `clustering` block, and the current footprint.
    pub fn configure(&self, clustering: Option<&Clustering>) {
        let terms = Terms::new(clustering, self.footprint.get().group(self.is_on_one_host));

        self.forwarder.activate(Instance { transform: self.owner.clone(), next: self.queues.clone() }, terms);
        self.is_forwarding.store(terms.is_some(), Relaxed);
    }

    /// Leaves the ring, and gives what it cannot forward to the queues.
    pub async fn stop(&self) {
        self.is_forwarding.store(false, Relaxed);
        self.forwarder.stop().await;
    }

    fn forwards(&self, kind: Kind) -> bool {
        kind == Kind::Metrics && self.is_forwarding.load(Relaxed)
    }
}

impl Consume<Otlp> for Relay {
    fn consume(&self, telemetry: Telemetry) {
        // A source that can replay its data must not advance while that is only in the memory of a peer.
        let is_replayable = telemetry.parts().iter().any(|part| part.receipt.is_replayable());

        if self.forwards(telemetry.kind()) && !is_replayable {
            self.forwarder.apply(telemetry, &self.owner, &self.queues);
        } else {
            self.queues.consume(telemetry);
        }
    }

    fn walk(&self, kind: Kind, visitor: &mut dyn Visitor) {
        // A full queue has its own policy, which may keep the sender's other exporters going.
        if self.forwards(kind)
            && self.forwarder.is_full()
            && self.queues.capacity(kind) == Capacity::Available
        {
            visitor.gate(&Capacity::Blocked);
        }
        // A waiting sender would make a batch processor send at once, and multiply the backend's requests.
        if self.forwards(kind) && self.forwarder.has_peers() && !self.batch_limits.has_processor(kind) {
            visitor.route();
        }
        self.queues.walk(kind, visitor);
    }
}

/// The work of an owner, which has no state.
struct PassThrough {
    queues: Consumer,
}

impl Transform for PassThrough {
    const NAME: &'static str = "otelcol.exporter";
    const ACTIVITY: &'static str = "exporting";
    type Signal = Otlp;
    type Arguments = Clustering;
    type Exports = Exports;

    fn new(_: &Clustering, setup: &Setup) -> Result<Self, BuildError> {
        Ok(Self { queues: Consumer::new(setup.id()) })
    }

    fn outputs(_: &Clustering) -> Vec<Consumer> {
        Vec::new()
    }

    fn exports(&self, input: Consumer) -> Exports {
        Exports { input }
    }

    fn apply(&self, telemetry: Telemetry, next: &Fanout<Otlp>) {
        next.consume(telemetry);
    }
}

impl Buffering<Otlp> for PassThrough {
    fn tick(&self) -> Option<Duration> {
        None
    }

    fn release(&self, _: Flush, _: &Fanout<Otlp>) {}
}

impl Routed for PassThrough {
    const ROUTE_BY: RouteBy = RouteBy::Resource;
    type Moved = Infallible;

    fn clustering(block: &Clustering) -> Option<&Clustering> {
        Some(block)
    }

    fn take_foreign(&self, _: &dyn Fn(RoutingKey) -> bool) -> Vec<Infallible> {
        // What waits for a batch to fill must leave before the next owner sends newer points.
        self.queues.flush_all(Kind::Metrics);
        Vec::new()
    }

    fn adopt(&self, _: Vec<Infallible>, _: &Fanout<Otlp>) {}
}
