//! How a writer describes an endpoint. [`WriterComponent`](crate::WriterComponent) connects the endpoint's
//! queue to the cluster and stops it.

use std::path::PathBuf;
use std::sync::Arc;

use delivery::{Delivery, Payload, Response, Status, Undelivered};
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use http::HeaderValue;
use model::flow::{Consume, Signal};
use tokio::task::JoinSet;
use transfer::{Adapter, Router, Unchanged};

use crate::endpoint_key::Tolerance;
use crate::idle_probe::ConnectionCheck;
use crate::ordering::{Destination, PushGroup};
use crate::transfer::ProbeCoverage;
use crate::writer::EndpointError;

/// An endpoint that a writer has started.
pub struct EndpointSpec<S: Signal, P: Payload> {
    /// The endpoint's queue.
    pub queue: QueueSpec<P>,
    /// The consumer of the endpoint's data.
    pub consumer: Arc<dyn Consume<S>>,
    /// Shows whether the backend is reachable while there is no data to send.
    pub connection_check: ConnectionCheck,
}

/// Sends a request without data for a [`Payload::partition`]. The default partition has an empty name.
pub type SendProbe = Arc<dyn Fn(String) -> BoxFuture<'static, Response> + Send + Sync>;

/// A running queue, and how it cooperates with the corresponding queues of other nodes.
pub struct QueueSpec<P: Payload> {
    /// The queue.
    pub delivery: Delivery<P>,
    /// The default tenant, which identifies the endpoint together with its name.
    pub tenant: Option<HeaderValue>,
    /// How the corresponding endpoint of another node may differ.
    pub tolerance: Tolerance,
    /// Tests whether this node can deliver.
    pub probe: SendProbe,
    /// Whether the probe represents the endpoint's requests.
    pub coverage: ProbeCoverage,
    /// The peers that may receive the backlog.
    pub backlog: Backlog,
    /// Changes the payloads that move between nodes.
    pub adapter: Arc<dyn Adapter<P>>,
    /// The order that the nodes keep together.
    pub order: Order,
    /// Set for a backend of a load balancer.
    pub balancer: Option<Arc<dyn Balancer<P>>>,
    /// Reports the failures that the queue does not know.
    pub monitor: Option<Arc<dyn Monitor>>,
    /// Further tasks of the endpoint, which are aborted when it begins to stop.
    pub tasks: JoinSet<()>,
    /// Keeps the endpoint's metrics registered until it has stopped.
    pub metrics: Box<dyn Send>,
}

impl<P: Payload> QueueSpec<P> {
    /// Describes a queue without a tenant that receives all data of its component, in any order.
    pub fn new<F: Future<Output = Response> + Send + 'static>(
        delivery: Delivery<P>,
        metrics: impl Send + 'static,
        probe: impl Fn(String) -> F + Send + Sync + 'static,
    ) -> Self {
        Self {
            delivery,
            tenant: None,
            tolerance: Tolerance::Name,
            probe: Arc::new(move |partition| probe(partition).boxed()),
            coverage: ProbeCoverage::Complete,
            backlog: Backlog::Transferable,
            adapter: Arc::new(Unchanged),
            order: Order::Any,
            balancer: None,
            monitor: None,
            tasks: JoinSet::new(),
            metrics: Box::new(metrics),
        }
    }
}

/// The peers to which an endpoint transfers its backlog.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Backlog {
    /// All peers.
    Transferable,
    /// Only those with an encrypted connection, because the data may include credentials.
    OnlyEncrypted,
}

/// The order in which the nodes of a cluster send an endpoint's data.
pub enum Order {
    /// No node waits for another.
    Any,
    /// Newer data of a source waits for its older data on other nodes. The writer needs an
    /// [`ordering`](crate::Writer::ordering), and in a cluster it must have
    /// [enabled coordination](delivery::OpenedDelivery::enable_coordination).
    BySource {
        /// The identity of the endpoint in messages to other nodes.
        destination: Destination,
        /// The directory of the disk queue.
        directory: PathBuf,
    },
}

/// Removes the sources from a list whose namesakes on other nodes have other series.
pub type RemoveUnshared = Box<dyn Fn(&mut Vec<u64>) + Send + Sync>;

/// What the ordered endpoints of a writer share.
pub struct OrderingSpec {
    /// The nodes that keep pushed data in order together.
    pub push_group: PushGroup,
    /// Selects the sources that need an order.
    pub remove_unshared: RemoveUnshared,
}

/// The load balancer that feeds an endpoint. As a [`Router`], it accepts a peer's backlog for a backend that
/// this node lacks.
pub trait Balancer<P: Payload>: Router<P> {
    /// Identifies the load balancer within its component, on all nodes.
    fn name(&self) -> &str;

    /// Returns whether the endpoint's backend has been removed.
    fn is_backend_removed(&self) -> bool;

    /// Moves the backlog of the removed backend to the other ones, and returns what remains.
    fn redistribute(&self, undelivered: Undelivered<P>) -> BoxFuture<'_, Undelivered<P>>;
}

/// Reports the failures of an endpoint that its queue does not know.
pub trait Monitor: Send + Sync {
    /// Adds them to the status of the queue.
    fn amend(&self, _status: &mut Status) {}

    /// Returns the error of a backend that keeps requests from finishing, if they have no timeout.
    fn stall(&self) -> Option<EndpointError> {
        None
    }
}
