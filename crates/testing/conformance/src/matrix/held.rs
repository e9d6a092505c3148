//! The case of data that a writer holds for batching, at a shutdown and when its input goes idle.

use std::sync::Arc;

use super::receiver::Receiver;
use super::writer::{Flush, Payload, SHARED_BLOCKS};
use super::{ITEMS_PER_PAYLOAD, PAYLOADS, Writer};
use crate::Suite;
use crate::harness::{Harness, poll_until};

impl Suite {
    /// Stops a writer with held data while its receiver is unreachable, and starts it again.
    ///
    /// # Errors
    /// Fails unless each item arrives once, including those that no flush and no further input follow.
    pub fn check_held_data(&self, writer: Writer) -> Result<(), String> {
        // The receiver outlives the first run of the writer.
        let peer = Harness::start(self);
        let receiver = Receiver::start_unreachable(writer);

        let storage = Arc::new(tempfile::tempdir().map_err(|error| error.to_string())?);
        let block = writer.block("held", receiver.address(), writer.outage_timeout());
        let config = format!("{SHARED_BLOCKS}{block}");
        let id = format!("{}.held", writer.component());

        let stopped = Harness::start_with(self, storage.clone(), (self.services)());
        stopped.load(&config)?;
        let exports = stopped.exports(&id).ok_or("the component has no exports")?;
        writer.send_payloads(&exports, (0..PAYLOADS).map(Payload::new), Flush::Never)?;

        drop(exports);
        stopped.shut_down().map_or(Ok(()), Err)?;
        receiver.become_reachable(peer.handle());

        let restarted = Harness::start_with(self, storage, (self.services)());
        restarted.load(&config)?;
        let exports = restarted.exports(&id).ok_or("the component has no exports")?;
        writer.send_payloads(&exports, std::iter::once(Payload::new(PAYLOADS)), Flush::Never)?;

        let expected: Vec<usize> = (0..(PAYLOADS + 1) * ITEMS_PER_PAYLOAD).collect();
        let has_each_once = || {
            let mut stored = receiver.stored();
            stored.sort_unstable();
            (stored == expected).then_some(())
        };
        poll_until(self.timeout, has_each_once)
            .ok_or_else(|| format!("each item must arrive once; stored: {:?}", receiver.stored()))
    }
}
