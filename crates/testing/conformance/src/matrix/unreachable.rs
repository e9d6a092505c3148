//! The cases of an unreachable receiver, which the health of the writer must report.

use component::HealthState;

use super::behavior::{Behavior, Fault};
use super::receiver::Receiver;
use super::writer::SHARED_BLOCKS;
use super::{ITEMS_PER_PAYLOAD, Scope, Writer};
use crate::Suite;
use crate::harness::{Harness, poll_until};

impl Suite {
    /// Runs a writer without data while its receiver refuses connections, and after it has recovered.
    ///
    /// # Errors
    /// Fails unless the health follows the receiver, which must not get any request.
    pub fn check_idle_health(&self, writer: Writer) -> Result<(), String> {
        let harness = Harness::start(self);
        let receiver = Receiver::start_unreachable(writer);

        let block = writer.block("idle", receiver.address(), writer.outage_timeout());
        harness.load(&format!("{SHARED_BLOCKS}{block}"))?;

        let id = format!("{}.idle", writer.component());
        harness.wait_for_idle_outage(&id)?;

        receiver.become_reachable(harness.handle());
        poll_until(self.timeout, || {
            harness.health(&id).filter(|health| health.state == HealthState::Healthy)
        })
        .ok_or_else(|| format!("no recovery: {:?}", harness.health(&id)))?;

        match receiver.requests() {
            0 => Ok(()),
            requests => Err(format!("the receiver got {requests} requests from a writer without data")),
        }
    }

    /// Fails unless a writer is unhealthy while every request is reset, and healthy after it has delivered.
    pub(super) fn check_unreachable(&self, writer: Writer) -> Result<(), String> {
        let harness = Harness::start(self);
        let outage = Behavior { fault: Fault::Reset, text: "", stores_valid_items: false };
        let receiver = Receiver::start(harness.handle(), writer, outage, Scope::Everything);

        let block = writer.block("unreachable", receiver.address(), writer.outage_timeout());
        harness.load(&format!("{SHARED_BLOCKS}{block}"))?;

        let id = format!("{}.unreachable", writer.component());
        let exports = harness.exports(&id).ok_or("the component has no exports")?;

        writer.send(&exports, 0..1)?;
        harness.wait_for_unhealthy(&id).ok_or("the outage is not reported")?;

        receiver.recover();
        let has_recovered = || {
            let is_healthy = harness.health(&id)?.state == HealthState::Healthy;
            (is_healthy && receiver.stored().len() == ITEMS_PER_PAYLOAD).then_some(())
        };
        poll_until(self.timeout, has_recovered)
            .ok_or_else(|| format!("no recovery: {:?}; stored: {:?}", harness.health(&id), receiver.stored()))
    }
}
