//! The memory that a request needs for decompression and decoding.
//!
//! A request that would not fit even in an idle process gets 413, because a sender would retry a 503 forever
//! and block the data behind it.

use std::borrow::Cow;

use memory::{Budget, Reservation};
use net::server::ReadError;
use net::{BodyEncoding, DecompressError, Encoding};

use super::json_repair;
use super::rejection::Rejection;

/// A request's share of the memory budget, in addition to its body. Keep it until the data is forwarded.
#[derive(Debug)]
pub struct WorkingMemory {
    reservation: Reservation,
    /// The most that an idle process can reserve while it holds the body.
    max_bytes: usize,
}

impl WorkingMemory {
    /// Creates an empty share for a request whose body of `body_bytes` is already reserved.
    #[must_use]
    pub fn new(body_bytes: usize) -> Self {
        Self::with_budget(memory::budget(), body_bytes)
    }

    fn with_budget(budget: &'static Budget, body_bytes: usize) -> Self {
        Self {
            reservation: budget.empty_reservation(),
            max_bytes: budget.max_reservation().saturating_sub(body_bytes),
        }
    }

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
        let limit = if matches!(encoding, BodyEncoding::Http(Encoding::Identity)) {
            max_size
        } else {
            // The output buffer exists twice while it grows.
            max_size.min(self.max_bytes.saturating_sub(self.reservation.bytes()) / 2)
        };
        encoding.decompress_reserving(body, limit, &mut self.reservation).map_err(|error| match error {
            DecompressError::TooLarge(_) if limit < max_size => exceeds_budget(),
            DecompressError::TooLarge(limit) => Rejection::BodyRead(ReadError::TooLarge { limit }),
            DecompressError::Memory(error) => Rejection::BodyRead(ReadError::Memory(error)),
            other => Rejection::Malformed(other.to_string()),
        })
    }

    /// Converts hand-formatted JSON to valid JSON, and reserves the memory by which it grows.
    ///
    /// - Control characters in strings are escaped, and so is a backslash that starts no valid escape.
    /// - Invalid UTF-8 and unpaired surrogates become U+FFFD.
    /// - `NaN` and `Infinity` become strings, as in the JSON mapping of protobuf.
    ///
    /// # Errors
    /// See [`WorkingMemory::reserve`].
    pub fn repair_json(&mut self, json: &[u8]) -> Result<Vec<u8>, Rejection> {
        let growth = json_repair::max_growth(json);
        if growth > 0 {
            // The repair has two steps, each with its own copy.
            self.reserve(2 * growth)?;
        }

        Ok(json_repair::repair_json(json))
    }

    /// Reserves `bytes` more, before the request is decoded into that much memory.
    ///
    /// # Errors
    /// Fails if the budget is exhausted. The rejection is retryable unless the request can never fit.
    pub fn reserve(&mut self, bytes: usize) -> Result<(), Rejection> {
        let total = self.reservation.bytes().saturating_add(bytes);
        if total > self.max_bytes {
            return Err(exceeds_budget());
        }
        self.reservation.resize(total).map_err(|error| Rejection::BodyRead(ReadError::Memory(error)))
    }
}

/// Lowers the size limit of a body to what `budget` can hold. The buffer exists twice while it grows.
///
/// For a body that declares a larger size, the result is one byte less than that size. The server then
/// discards the whole body without buffering it, so the sender gets a response instead of a connection reset.
pub(crate) fn body_limit(budget: &Budget, configured: usize, declared: Option<usize>) -> usize {
    configured.min((budget.max_reservation() / 2).max(declared.unwrap_or(0).saturating_sub(1)))
}

/// Returns the rejection for a request that can never fit.
pub(crate) fn exceeds_budget() -> Rejection {
    Rejection::ExpansionLimit(
        "the request needs more than half of the memory limit; send smaller requests, or raise the \
         container's memory limit or --memory.limit"
            .to_owned(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status(rejection: &Rejection) -> u16 {
        rejection.to_response().status().as_u16()
    }

    #[test]
    fn exhausted_budget_is_a_retryable_rejection() {
        static BUDGET: Budget = Budget::new(1000);
        let _other_request = BUDGET.reserve(300).unwrap();
        let rejection = WorkingMemory::with_budget(&BUDGET, 0).reserve(300).unwrap_err();
        assert_eq!((rejection.reason(), status(&rejection)), ("memory", 503));
        assert!(rejection.to_string().contains("--memory.limit"));
    }

    #[test]
    fn request_that_can_never_fit_is_too_large() {
        static BUDGET: Budget = Budget::new(1000);
        let mut working = WorkingMemory::with_budget(&BUDGET, 100);
        // The Snappy block declares 255 bytes.
        let rejection = working.decompress(BodyEncoding::SnappyBlock, &[0xff, 0x01], 1 << 20).unwrap_err();
        assert_eq!(status(&rejection), 413);
        assert!(rejection.to_string().contains("--memory.limit"));
        working.reserve(400).unwrap();
        assert_eq!(status(&working.reserve(1).unwrap_err()), 413);
    }

    #[test]
    fn body_limit_rejects_bodies_above_a_quarter_of_the_budget() {
        let budget = Budget::new(1000);
        let limits = [None, Some(250), Some(251), Some(400), Some(900)]
            .map(|declared| body_limit(&budget, 600, declared));
        assert_eq!(limits, [250, 250, 250, 399, 600]);
    }
}
