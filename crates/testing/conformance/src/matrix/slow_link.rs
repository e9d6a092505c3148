//! The case of a slow link: a backlog that cannot cross it in one request within the timeout.

use std::collections::BTreeSet;

use super::behavior::{Behavior, Fault};
use super::receiver::Receiver;
use super::writer::{Flush, Payload, SHARED_BLOCKS};
use super::{ITEMS_PER_PAYLOAD, Scope, Writer, tenant_of};
use crate::Suite;
use crate::harness::{Harness, poll_until};

const BACKLOG_BYTES: usize = 3_000_000;
const ITEM_BYTES: usize = 10_000;
/// Profiles are larger than other items, and each has a request of its own.
const PROFILE_BYTES: usize = 100_000;
const TIMEOUT: &str = "2s";
/// A larger request needs longer than the timeout.
const MAX_REQUEST_BYTES: usize = 1_700_000;

impl Suite {
    /// Runs a writer behind a link with 300 ms of latency and 1 MB/s.
    ///
    /// # Errors
    /// Fails if the backlog does not arrive, or if a request that cannot meet its timeout is repeated.
    pub fn check_slow_link(&self, writer: Writer) -> Result<(), String> {
        let harness = Harness::start(self);
        let outage = Behavior { fault: Fault::Status(503), text: "", stores_valid_items: false };
        let receiver = Receiver::start(harness.handle(), writer, outage, Scope::Everything);
        harness.load(&format!("{SHARED_BLOCKS}{}", writer.block("slow", receiver.address(), TIMEOUT)))?;
        let exports =
            harness.exports(&format!("{}.slow", writer.component())).ok_or("the component has no exports")?;

        let item_bytes = if writer == Writer::Pyroscope { PROFILE_BYTES } else { ITEM_BYTES };
        let item_count = BACKLOG_BYTES / item_bytes;

        // Only the payloads of one tenant share requests.
        let payloads = (0..).filter(|number| tenant_of(*number) == 0).take(item_count / ITEMS_PER_PAYLOAD);
        let payloads = payloads.map(|number| Payload::new(number).padded(item_bytes));
        writer.send_payloads(&exports, payloads, Flush::Now)?;

        poll_until(self.timeout, || (receiver.requests() > 0).then_some(())).ok_or("nothing was sent")?;
        receiver.recover_behind_slow_link();

        let distinct = || receiver.stored().into_iter().collect::<BTreeSet<_>>().len();
        poll_until(self.timeout, || (distinct() == item_count).then_some(()))
            .ok_or_else(|| format!("only {} items arrived", distinct()))?;

        let mut oversized = BTreeSet::new();
        for items in
            receiver.transfers().into_iter().filter(|items| items.len() * item_bytes > MAX_REQUEST_BYTES)
        {
            if let Some(repeated) = oversized.replace(items) {
                return Err(format!("a request with {} items timed out and was repeated", repeated.len()));
            }
        }
        Ok(())
    }
}
