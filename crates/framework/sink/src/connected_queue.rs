//! Connects the queues of a writer to the cluster, and stops them in the order that the peers depend on.

use std::sync::Arc;
use std::time::Duration;

use cluster::Cluster;
use component::Setup;
use delivery::{DeadLetters, Delivery, DrainResult, Payload, Status};
use tokio::task::JoinSet;

use crate::endpoint_key::TransferScope;
use crate::endpoint_spec::{Balancer, Monitor, Order, OrderingSpec, QueueSpec};
use crate::ordering::{BacklogWait, OrderingRegistration, QueueOrdering};
use crate::transfer::{Impairment, Transfer, Transfers};
use crate::writer::EndpointError;

/// How long a removed backend is given to accept queued data. It may still be shutting down gracefully.
const REMOVED_BACKEND_TIMEOUT: Duration = Duration::from_secs(2);

/// Responds to the same component on other nodes.
pub(crate) struct ClusterLink<P: Payload> {
    transfers: Arc<Transfers<P>>,
    ordering: Option<QueueOrdering<P>>,
}

impl<P: Payload> ClusterLink<P> {
    /// Starts responding. Returns `None` outside a cluster.
    pub fn new(setup: &Setup, ordering: Option<OrderingSpec>) -> Option<Self> {
        let cluster = setup.services().get::<Cluster>()?;
        let ordering = ordering.map(|OrderingSpec { push_group, remove_unshared }| {
            let wait = BacklogWait::of(setup);
            QueueOrdering::new(Cluster::clone(&cluster), setup.id(), wait, push_group, remove_unshared)
        });

        Some(Self { transfers: Transfers::new(setup)?, ordering })
    }

    /// Registers the queue of the endpoint `name` for transfers, and for ordering if it needs that.
    fn register(&self, name: &str, spec: &QueueSpec<P>) -> (Transfer<P>, Option<OrderingRegistration<P>>) {
        let queue = spec.delivery.endpoint();
        let ordered = match (&self.ordering, &spec.order) {
            (Some(ordering), Order::BySource { destination, directory }) => {
                Some((ordering, *destination, directory))
            }
            _ => None,
        };

        let scope = TransferScope { name, tenant: spec.tenant.as_ref(), tolerance: spec.tolerance };
        let adapter = match ordered {
            Some((ordering, ..)) => ordering.backlog_adapter(name, spec.adapter.clone()),
            None => spec.adapter.clone(),
        };
        let mut transfer = self.transfers.register(scope, queue, adapter, spec.backlog);
        if let Some(balancer) = &spec.balancer {
            transfer =
                transfer.with_router(TransferScope { name: balancer.name(), ..scope }, balancer.clone());
        }
        let probe = spec.probe.clone();
        let transfer = transfer.with_probe(spec.coverage, move |partition| probe(partition));

        let registration = ordered.map(|(ordering, destination, directory)| {
            let probe = spec.probe.clone();
            let registration =
                ordering.register(queue.clone(), destination, directory, move || probe(String::new()));
            registration.report_waits_to(transfer.impairment());
            registration
        });
        (transfer, registration)
    }
}

/// The queue of a running endpoint, with its registrations in the cluster.
pub(crate) struct ConnectedQueue<P: Payload> {
    delivery: Delivery<P>,
    /// Set only in a cluster.
    transfer: Option<Transfer<P>>,
    /// Set only in a cluster, for an ordered endpoint.
    ordering: Option<OrderingRegistration<P>>,
    balancer: Option<Arc<dyn Balancer<P>>>,
    monitor: Option<Arc<dyn Monitor>>,
    tasks: JoinSet<()>,
    _metrics: Box<dyn Send>,
}

impl<P: Payload> ConnectedQueue<P> {
    /// Connects the queue of the endpoint `name`. Outside a cluster there is no `link`.
    pub fn new(name: &str, spec: QueueSpec<P>, link: Option<&ClusterLink<P>>) -> Self {
        let (transfer, ordering) = link.map(|link| link.register(name, &spec)).unzip();
        let QueueSpec { delivery, balancer, monitor, tasks, metrics, .. } = spec;

        Self { delivery, transfer, ordering: ordering.flatten(), balancer, monitor, tasks, _metrics: metrics }
    }

    pub fn status(&self) -> Status {
        let mut status = self.delivery.endpoint().status();
        if let Some(monitor) = &self.monitor {
            monitor.amend(&mut status);
        }
        status
    }

    /// See [`Monitor::stall`].
    pub fn stall(&self) -> Option<EndpointError> {
        self.monitor.as_ref()?.stall()
    }

    pub fn dead_letters(&self) -> Arc<DeadLetters> {
        self.delivery.endpoint().dead_letters()
    }

    /// Returns whether the endpoint fails only on this node, if it is compared with other nodes.
    pub fn impairment(&self) -> Option<&Arc<Impairment>> {
        self.transfer.as_ref().map(Transfer::impairment)
    }

    /// Stops accepting data and sends the remaining data until the deadline. A removed backend of a load
    /// balancer passes the rest to the other backends.
    pub async fn shutdown(self, deadline: Duration) -> DrainResult {
        drop(self.tasks);
        let Some(balancer) = self.balancer.filter(|balancer| balancer.is_backend_removed()) else {
            // Peers must not choose a closed queue for their backlog.
            drop(self.transfer);
            return OrderingRegistration::shut_down(self.ordering, self.delivery, deadline).await;
        };
        self.transfer.iter().for_each(Transfer::withdraw);

        let queue = self.delivery.endpoint().clone();
        let undelivered = self.delivery.shutdown_for_handover(deadline.min(REMOVED_BACKEND_TIMEOUT)).await;
        let undelivered = balancer.redistribute(undelivered).await;

        // The other queues accept nothing once the node has begun to exit.
        match &self.transfer {
            Some(transfer) => transfer.ship_if_exiting(&queue, undelivered).await,
            None => undelivered.drained,
        }
    }

    /// Stops an impaired endpoint, and transfers its backlog to other nodes.
    pub async fn evacuate(self) -> DrainResult {
        drop(self.tasks);
        OrderingRegistration::evacuate(self.ordering, self.transfer, self.delivery).await
    }

    /// Shuts down at process exit, within [`EXIT_DEADLINE`](crate::EXIT_DEADLINE) unless the remaining data
    /// is transferred to other nodes.
    pub async fn exit(self) -> DrainResult {
        drop(self.tasks);
        OrderingRegistration::exit(self.ordering, self.transfer, self.delivery).await
    }
}
