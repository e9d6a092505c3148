//! Keeps the metrics of each resource in order across the nodes of a cluster
//! (docs/development/design/delivery.md).
//!
//! The data stays on the node that receives it. A resource exports rarely enough for the queues to take turns.

use std::path::Path;
use std::sync::Arc;

use cluster::Cluster;
use component::Setup;
use sink::{
    BacklogAdapter, BacklogWait, Destination, EndpointKey, OrderingRegistration, PushGroup, QueueOrdering,
    TransferScope, Unchanged,
};
use syntax::Block;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::protocol::Sender;
use super::{QueuedTelemetry, Target};

/// Overrides which nodes of a cluster keep metrics in order together. Without this block, those with the same
/// destination do.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Clustering {
    /// With `true`, all nodes with this setting do. With `false`, this node sends metrics without waiting for
    /// other nodes.
    #[syntax(required)]
    pub enabled: bool,
}

/// The ordering of one exporter.
pub(super) struct MetricOrdering {
    queues: QueueOrdering<QueuedTelemetry>,
    group: PushGroup,
}

impl MetricOrdering {
    /// Starts responding to peers. Returns `None` outside a cluster.
    pub fn new(setup: &Setup) -> Option<Self> {
        let cluster = Cluster::clone(&*setup.services().get::<Cluster>()?);
        let group = PushGroup::new(setup);

        let queues = QueueOrdering::new(cluster, setup.id(), BacklogWait::of(setup), group.clone(), |_| {});
        Some(Self { queues, group })
    }

    pub fn update(&self, clustering: Option<&Clustering>) {
        self.group.update(clustering.map(|block| block.enabled));
    }

    pub fn group(&self) -> PushGroup {
        self.group.clone()
    }

    pub fn backlog_adapter(&self, name: &str) -> Arc<dyn BacklogAdapter<QueuedTelemetry>> {
        self.queues.backlog_adapter(name, Arc::new(Unchanged))
    }

    /// Orders the queue of `sender`, whose default directory is `dir`.
    pub fn register(
        &self,
        scope: TransferScope<'_>,
        target: &Target,
        sender: &Arc<Sender>,
        dir: &Path,
    ) -> OrderingRegistration<QueuedTelemetry> {
        let key = EndpointKey::new(scope);
        let hash = xxh3_64_with_seed(target.url.identity().as_bytes(), key.to_hashes()[0]);

        let prober = sender.clone();
        let probe = move || prober.clone().probe(String::new());
        self.queues.register(
            sender.endpoint.clone(),
            Destination { key, hash },
            &target.queue.queue_path(dir),
            probe,
        )
    }
}
