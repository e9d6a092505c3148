//! The memory that a request needs for decompression and decoding.

use std::borrow::Cow;

use memory::Reservation;
use net::server::ReadError;
use net::{BodyEncoding, DecompressError};

use super::rejection::Rejection;

/// A request's share of the memory budget, in addition to its body. Keep it until the data is forwarded.
#[derive(Debug)]
pub struct WorkingMemory(Reservation);

impl Default for WorkingMemory {
    fn default() -> Self {
        Self(memory::budget().empty_reservation())
    }
}

impl WorkingMemory {
    /// Decompresses a body to at most `max_size` bytes.
    ///
    /// # Errors
    /// Fails if the body is corrupt, or if the result exceeds `max_size` or the budget.
    pub fn decompress<'a>(
        &mut self,
        encoding: BodyEncoding,
        body: &'a [u8],
        max_size: usize,
    ) -> Result<Cow<'a, [u8]>, Rejection> {
        encoding.decompress_reserving(body, max_size, &mut self.0).map_err(|error| match error {
            DecompressError::TooLarge(limit) => Rejection::BodyRead(ReadError::TooLarge { limit }),
            DecompressError::Memory(error) => Rejection::BodyRead(ReadError::Memory(error)),
            other => Rejection::Malformed(other.to_string()),
        })
    }

    /// Reserves `bytes` more, before the request is decoded into that much memory.
    ///
    /// # Errors
    /// Fails with a retryable rejection if the budget is exhausted.
    pub fn reserve(&mut self, bytes: usize) -> Result<(), Rejection> {
        let total = self.0.bytes().saturating_add(bytes);
        self.0.resize(total).map_err(|error| Rejection::BodyRead(ReadError::Memory(error)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exhausted_budget_is_a_retryable_rejection() {
        static BUDGET: memory::Budget = memory::Budget::new(1000);
        let mut working = WorkingMemory(BUDGET.empty_reservation());
        working.reserve(300).unwrap();
        let rejection = working.reserve(300).unwrap_err();
        assert_eq!((rejection.reason(), rejection.to_response().status().as_u16()), ("memory", 503));
        assert!(rejection.to_string().contains("--memory.limit"));
    }
}
