//! The case of an unreachable receiver, which the health of the writer must report.

use component::HealthState;

use super::behavior::{Behavior, Fault};
use super::receiver::Receiver;
use super::writer::SHARED_BLOCKS;
use super::{ITEMS_PER_PAYLOAD, Scope, Writer};
use crate::Suite;
use crate::harness::{Harness, poll_until};

impl Suite {
    /// Fails unless a writer is unhealthy while every request is reset, and healthy after it has delivered.
    pub(super) fn check_unreachable(&self, writer: Writer) -> Result<(), String> {
        let harness = Harness::start(self);
        let outage = Behavior { fault: Fault::Reset, text: "", stores_valid_items: false };
        let receiver = Receiver::start(harness.handle(), writer, outage, Scope::Everything);

        // librdkafka reconnects by itself, and reports the failure only at the timeout.
        let timeout = if writer == Writer::KafkaLogs { "5s" } else { "10m" };
        let block = writer.block("unreachable", receiver.address(), timeout);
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
