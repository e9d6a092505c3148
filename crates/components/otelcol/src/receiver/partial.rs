//! The result of decoding a request whose invalid items are skipped.

use otlp::Telemetry;
use push_source::Rejection;

use super::invalid_input::{InvalidCounter, InvalidReason};

/// The maximum number of invalid items in a request. They can take a byte each and produce no output, so the
/// size limits do not bound the time that decoding them takes.
const MAX_SKIPPED_ITEMS: u64 = 100_000;

/// The invalid items of a request.
#[derive(Debug, Default)]
pub(super) struct SkippedItems {
    pub count: u64,
    /// The part of `count` that exceeds a limit instead of being malformed.
    pub oversized: u64,
    pub first_error: Option<String>,
}

impl SkippedItems {
    /// Records an invalid item. `describe` is called only for the first one.
    pub fn add(&mut self, describe: impl FnOnce() -> String) -> Result<(), Rejection> {
        self.count += 1;
        let first_error = self.first_error.get_or_insert_with(describe);

        if self.count > MAX_SKIPPED_ITEMS {
            let message =
                format!("the request has more than {MAX_SKIPPED_ITEMS} invalid items: {first_error}");
            return Err(Rejection::Malformed(message));
        }
        Ok(())
    }

    /// Adds the items to the counter of a receiver, by cause.
    pub fn report(&self, counter: &InvalidCounter) {
        counter.add(InvalidReason::Malformed, self.count - self.oversized);
        counter.add(InvalidReason::TooLarge, self.oversized);
    }
}

/// The valid items of a request, and those that were skipped.
#[derive(Debug)]
pub(super) struct Decoded {
    pub telemetry: Telemetry,
    pub skipped: SkippedItems,
}

impl From<Telemetry> for Decoded {
    fn from(telemetry: Telemetry) -> Self {
        Self { telemetry, skipped: SkippedItems::default() }
    }
}

impl Decoded {
    /// Returns whether the request had items, and all of them were skipped.
    pub fn is_entirely_invalid(&self) -> bool {
        self.skipped.count > 0 && self.telemetry.items() == 0
    }

    /// Returns the telemetry, or the first error if an item was skipped.
    #[cfg(test)]
    pub fn into_complete(self) -> Result<Telemetry, Rejection> {
        match self.skipped.first_error {
            Some(error) => Err(Rejection::Malformed(error)),
            None => Ok(self.telemetry),
        }
    }
}
