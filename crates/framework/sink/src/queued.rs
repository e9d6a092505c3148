//! An endpoint that consists only of a queue.

use std::sync::Arc;
use std::time::Duration;

use component::Metrics;
use delivery::{DeadLetters, Delivery, DrainResult, Payload, Status};

use crate::transfer::{Impairment, Transfer};
use crate::writer::RunningDelivery;

/// A queue and its endpoint's metrics, which are unregistered when it is dropped.
pub struct QueuedEndpoint<P: Payload> {
    delivery: Delivery<P>,
    transfer: Option<Transfer<P>>,
    _metrics: Metrics,
}

impl<P: Payload> QueuedEndpoint<P> {
    /// `transfer` moves the backlog to another node when this one leaves its cluster.
    #[must_use]
    pub const fn new(delivery: Delivery<P>, transfer: Option<Transfer<P>>, metrics: Metrics) -> Self {
        Self { delivery, transfer, _metrics: metrics }
    }
}

impl<P: Payload> RunningDelivery for QueuedEndpoint<P> {
    fn status(&self) -> Status {
        self.delivery.endpoint().status()
    }

    async fn shutdown(self, deadline: Duration) -> DrainResult {
        self.delivery.shutdown(deadline).await
    }

    fn dead_letters(&self) -> Arc<DeadLetters> {
        self.delivery.endpoint().dead_letters()
    }

    fn impairment(&self) -> Option<&Arc<Impairment>> {
        self.transfer.as_ref().map(Transfer::impairment)
    }

    async fn evacuate(self) -> DrainResult {
        Transfer::evacuate(self.transfer, self.delivery).await
    }

    async fn exit(self) -> DrainResult {
        Transfer::exit(self.transfer, self.delivery).await
    }
}
