//! `contract.neighbor`: a second output of a source, which fails on request.
//!
//! It fails as the receiver matrix requires of a writer: it reports its capacity, keeps the receipts of its
//! data, and never drops a receipt.

use std::sync::Arc;

use component::{BuildError, Component, Context, Event, RunError, Setup};
use model::flow::{Capacity, Consume, Samples, Visitor};
use model::logs::{Lines, Logs};
use model::profiles::{Profile, Profiles};
use model::{Batch, DropCause, Receipt};
use otlp::{Kind, Otlp, Telemetry};
use parking_lot::Mutex;

use crate::sink::{Arguments, Exports};

/// The block that instantiates the neighbor.
pub(crate) const BLOCK: &str = "\ncontract.neighbor \"end\" { }\n";

/// The state of an output whose destination is unavailable.
struct Outage {
    capacity: Capacity,
    receipts: Vec<Receipt>,
}

/// The service that controls the neighbor. Clones share their state.
#[derive(Clone, Default)]
pub(crate) struct NeighborControl(Arc<Mutex<Option<Outage>>>);

impl NeighborControl {
    /// Stops acknowledging data, and reports `capacity`.
    pub fn fail(&self, capacity: Capacity) {
        *self.0.lock() = Some(Outage { capacity, receipts: Vec::new() });
    }

    /// Drops the data of the outage as a writer does after its last retry, and accepts data again.
    pub fn recover(&self) {
        let outage = self.0.lock().take();

        let rejection = DropCause::new(503, "the neighbor has failed");
        for receipt in outage.into_iter().flat_map(|outage| outage.receipts) {
            // By default, a writer does not pass its failure on to a waiting sender.
            if !receipt.is_awaited() {
                receipt.reject(&rejection);
            }
            receipt.acknowledge();
        }
    }

    fn accept(&self, receipt: Receipt) {
        match &mut *self.0.lock() {
            Some(outage) => outage.receipts.push(receipt),
            None => receipt.acknowledge(),
        }
    }

    fn gate(&self) -> Capacity {
        self.0.lock().as_ref().map_or(Capacity::Available, |outage| outage.capacity)
    }
}

impl Consume<Logs> for NeighborControl {
    fn consume(&self, lines: Lines<'_>) {
        self.accept(lines.receipt.clone());
    }

    fn walk(&self, (): (), visitor: &mut dyn Visitor) {
        visitor.gate(&self.gate());
    }
}

impl Consume<Otlp> for NeighborControl {
    fn consume(&self, telemetry: Telemetry) {
        telemetry.into_parts().into_iter().for_each(|part| self.accept(part.receipt));
    }

    fn walk(&self, _: Kind, visitor: &mut dyn Visitor) {
        visitor.gate(&self.gate());
    }
}

impl Consume<Samples> for NeighborControl {
    fn consume(&self, batch: Batch) {
        self.accept(batch.receipt);
    }

    fn walk(&self, (): (), visitor: &mut dyn Visitor) {
        visitor.gate(&self.gate());
    }
}

impl Consume<Profiles> for NeighborControl {
    fn consume(&self, profile: Profile) {
        self.accept(profile.receipt);
    }

    fn walk(&self, (): (), visitor: &mut dyn Visitor) {
        visitor.gate(&self.gate());
    }
}

pub(crate) struct Neighbor;

impl Component for Neighbor {
    const NAME: &'static str = "contract.neighbor";
    type Arguments = Arguments;
    type Exports = Exports;

    fn build(_: Arguments, setup: &Setup) -> Result<(Self, Exports), BuildError> {
        let control = setup.services().get::<NeighborControl>();
        let control =
            control.ok_or_else(|| BuildError::new("the `NeighborControl` service is not registered"))?;

        Ok((Self, Exports::filled_with(&*control, setup)))
    }

    async fn run(self, mut context: Context<Self>) -> Result<(), RunError> {
        while !matches!(context.next().await, Event::Stop(_)) {}
        Ok(())
    }
}
