//! Counts the input that a receiver skips, splits or forwards unparsed, by cause.

use component::Setup;
use prometheus::{Error, IntCounterVec};
use self_metrics::{AccountEntry, LossCause, items};

/// What is wrong with a message or a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InvalidReason {
    /// It is not in the expected format.
    Malformed,
    /// It exceeds a size limit.
    TooLarge,
    /// It does not fit into the memory that is available now.
    Memory,
    /// An operator has failed to process it.
    Operator,
}

impl InvalidReason {
    const ALL: [Self; 4] = [Self::Malformed, Self::TooLarge, Self::Memory, Self::Operator];

    /// Returns the value of the `reason` label.
    pub const fn label(self) -> &'static str {
        match self {
            Self::Malformed => "malformed",
            Self::TooLarge => "too_large",
            Self::Memory => "memory",
            Self::Operator => "operator",
        }
    }
}

/// The counter `collector_receiver_invalid_messages_total` of one receiver.
#[derive(Clone)]
pub struct InvalidCounter(IntCounterVec);

impl InvalidCounter {
    /// Registers the counter.
    pub fn new(setup: &Setup) -> Result<Self, Error> {
        let counters = setup.metrics().loss_counters(
            "collector_receiver_invalid_messages_total",
            "Number of messages that were malformed or exceeded a limit.",
            &["reason"],
            AccountEntry::lost(items::MESSAGES, LossCause::Invalid),
        )?;

        // `rate` misses the first increase of a series that does not start at zero.
        for reason in InvalidReason::ALL {
            counters.with_label_values(&[reason.label()]);
        }
        Ok(Self(counters))
    }

    /// Counts `count` occurrences.
    pub fn add(&self, reason: InvalidReason, count: u64) {
        if count > 0 {
            self.0.with_label_values(&[reason.label()]).inc_by(count);
        }
    }

    /// Returns the number of occurrences of a reason.
    pub fn get(&self, reason: InvalidReason) -> u64 {
        self.0.with_label_values(&[reason.label()]).get()
    }
}
