//! Counts and logs the input that a receiver skips, splits or forwards unparsed, by cause.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use component::Setup;
use parking_lot::Mutex;
use prometheus::{Error, IntCounterVec};
use push_source::Rejection;
use self_metrics::{AccountEntry, LossCause, items};

/// The minimum time between two warnings of a receiver.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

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
pub struct InvalidCounter {
    counters: IntCounterVec,
    component_id: Arc<str>,
    last_warning: Arc<Mutex<Option<Instant>>>,
}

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
        Ok(Self { counters, component_id: setup.id().into(), last_warning: Arc::default() })
    }

    /// Counts `count` occurrences.
    pub fn add(&self, reason: InvalidReason, count: u64) {
        if count > 0 {
            self.counters.with_label_values(&[reason.label()]).inc_by(count);
        }
    }

    /// Counts `count` occurrences, and logs a rate-limited warning. `error` must not quote a message.
    pub fn report(&self, reason: InvalidReason, count: u64, error: &str) {
        if count == 0 {
            return;
        }
        if !self.may_warn() {
            return self.report_quietly(reason, count, error);
        }

        self.add(reason, count);
        let total = self.get(reason);
        tracing::warn!(component_id = &*self.component_id, error, total, "received an invalid message");
    }

    /// Like [`Self::report`], but logs only at debug level.
    pub fn report_quietly(&self, reason: InvalidReason, count: u64, error: &str) {
        self.add(reason, count);
        tracing::debug!(component_id = &*self.component_id, error, "received an invalid message");
    }

    /// Counts a rejected request if it is malformed, and warns about its sender.
    pub fn report_rejection(&self, rejection: &Rejection, sender: Option<IpAddr>) {
        if matches!(rejection, Rejection::Malformed(_)) {
            self.add(InvalidReason::Malformed, 1);
            self.warn_about(sender);
        }
    }

    /// Logs the sender of an invalid request, at a limited rate. Only the response has the error, because a
    /// decoder's error can quote a secret from the request.
    pub fn warn_about(&self, sender: Option<IpAddr>) {
        if self.may_warn() {
            tracing::warn!(
                component_id = &*self.component_id,
                sender = sender.map(tracing::field::display),
                "received an invalid request; its sender got the cause in the response"
            );
        }
    }

    fn may_warn(&self) -> bool {
        let mut last_warning = self.last_warning.lock();
        let is_due = last_warning.is_none_or(|last| last.elapsed() >= WARNING_INTERVAL);
        if is_due {
            *last_warning = Some(Instant::now());
        }
        is_due
    }

    /// Returns the number of occurrences of a reason.
    pub fn get(&self, reason: InvalidReason) -> u64 {
        self.counters.with_label_values(&[reason.label()]).get()
    }
}
