//! Buffers a gzip body, so that [`OneShotInflater`] can inflate it in one step.

use memory::Reservation;
use net::OneShotInflater;

/// The largest content to inflate in one step. cAdvisor's page for a full node has about 6 MiB.
const MAX_CONTENT: usize = 8 << 20;
/// The content may also take at most the memory limit divided by this.
const CONTENT_DIVISOR: usize = 64;
/// Bodies rarely compress less than this, so a larger compressed body would exceed the maximum content.
const MIN_RATIO: usize = 6;
/// A compressed body up to this size is buffered without a reservation.
const UNRESERVED_BYTES: usize = 64 << 10;

fn max_content() -> usize {
    memory::budget().share(CONTENT_DIVISOR).min(MAX_CONTENT)
}

/// The start of a compressed body, which is buffered in case it can be inflated in one step.
pub(super) struct CompressedBody {
    pub(super) bytes: Vec<u8>,
    reservation: Reservation,
}

impl CompressedBody {
    pub(super) fn new() -> Self {
        Self { bytes: Vec::new(), reservation: memory::budget().empty_reservation() }
    }

    /// Appends `data`. Returns false instead if the body must be streamed.
    pub(super) fn try_append(&mut self, data: &[u8]) -> bool {
        let len = self.bytes.len() + data.len();
        let capacity = len.next_power_of_two();

        // Streaming needs no memory, so these buffers leave most of the budget to work that does.
        let budget = memory::budget();
        let is_affordable = budget.admits_state() && budget.reserved() < budget.max_reservation() / 8;
        let fits = len <= UNRESERVED_BYTES
            || len <= max_content() / MIN_RATIO && is_affordable && self.reservation.resize(capacity).is_ok();

        if fits {
            self.bytes.reserve_exact(capacity - self.bytes.len());
            self.bytes.extend_from_slice(data);
        }
        fits
    }

    /// Returns the content size that a complete body declares, unless it is too large for one step.
    pub(super) fn content_len(&self) -> Option<usize> {
        OneShotInflater::declared_len(&self.bytes).filter(|len| *len <= max_content())
    }
}
