//! Decides from a peer's responses whether it is in the ring, and when it gets its next request.

use std::time::{Duration, SystemTime};

use cluster::{PeerError, RejectionKind};
use tokio::time::Instant;

use super::message::Response;
use super::outbox::Fill;

/// The interval between messages that are not full. Many small requests of clients then share one message.
const SEND_INTERVAL: Duration = Duration::from_millis(100);
/// The backoff after a failed request. A peer gets only one request at a time, so it need not grow.
const RETRY_BACKOFF: Duration = Duration::from_millis(250);
/// The interval at which a peer without the component is probed. Its configuration hash would not reveal
/// that a module has been loaded.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// A peer that accepts nothing for this long leaves the ring, so that it cannot block all senders for good.
/// This also ends the wait of nodes that are full of each other's data.
const MAX_FAILURE: Duration = Duration::from_secs(10);
/// A peer that is outside the ring for less than this is probably starting or being reloaded.
const REPORT_DELAY: Duration = Duration::from_secs(10);

/// Identifies a request of this node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct RequestId(pub u64);

/// Why a peer did not accept a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Failure {
    /// The peer does not run the component with clustering.
    Absent,
    /// The peer has no capacity.
    Full,
    /// The peer cannot read the message.
    Unreadable,
    /// There was no valid response.
    Transport(String),
}

impl Failure {
    /// Interprets the result of a request.
    pub fn check(result: Result<Response, PeerError>) -> Result<(), Self> {
        let response = result.map_err(|error| match error.rejection_kind() {
            Some(RejectionKind::NoHandler | RejectionKind::NotClustered) => Self::Absent,
            _ => Self::Transport(error.to_string()),
        })?;

        match response {
            Response::Accepted => Ok(()),
            Response::Full => Err(Self::Full),
            Response::Malformed => Err(Self::Unreadable),
        }
    }

    pub fn reason(&self) -> &str {
        match self {
            Self::Absent => "it does not run this component with clustering enabled",
            Self::Full => "it is short of memory, or the queues behind the component are full",
            Self::Unreadable => "it cannot read the messages of this release",
            Self::Transport(error) => error,
        }
    }
}

/// This node's relation to a peer that is a ready participant.
pub(super) struct Link {
    /// Distinguishes the processes that have had the peer's name.
    pub started: SystemTime,
    /// The request in flight.
    pub pending: Option<RequestId>,
    /// Why the peer is outside the ring, once that has lasted for [`REPORT_DELAY`].
    pub exclusion: Option<Failure>,
    is_in_ring: bool,
    /// The start of the first of the failed requests since the last success.
    failing_since: Option<Instant>,
    /// The earliest time for any request.
    retry_at: Instant,
    /// The earliest time for a message that is not full.
    send_at: Instant,
}

impl Link {
    /// Creates the link to a peer that enters the ring once it accepts a probe.
    pub fn new(started: SystemTime, now: Instant) -> Self {
        Self {
            started,
            pending: None,
            exclusion: None,
            is_in_ring: false,
            failing_since: None,
            retry_at: now,
            send_at: now,
        }
    }

    pub fn is_in_ring(&self) -> bool {
        self.is_in_ring
    }

    /// Returns when the next request is due, if there is anything to send.
    pub fn next_request_at(&self, fill: Fill) -> Option<Instant> {
        match fill {
            _ if self.pending.is_some() => None,
            _ if !self.is_in_ring => Some(self.retry_at),
            Fill::Empty => None,
            Fill::Partial => Some(self.retry_at.max(self.send_at)),
            Fill::Full => Some(self.retry_at),
        }
    }

    /// Records the result of the pending request.
    pub fn complete(&mut self, result: &Result<(), Failure>, sent_at: Instant, now: Instant) {
        self.pending = None;

        let failure = match result {
            // The fault is in one message, since the peer has accepted a probe.
            Err(Failure::Unreadable) if self.is_in_ring => return,
            Err(failure) => failure,
            Ok(()) => {
                if self.is_in_ring {
                    self.send_at = sent_at + SEND_INTERVAL;
                }
                self.is_in_ring = true;
                self.failing_since = None;
                self.exclusion = None;
                return;
            }
        };

        let is_absent = *failure == Failure::Absent;
        let failing_for = now - *self.failing_since.get_or_insert(sent_at);
        self.is_in_ring &= !is_absent && failing_for < MAX_FAILURE;
        self.retry_at = now + if is_absent { PROBE_INTERVAL } else { RETRY_BACKOFF };

        if !self.is_in_ring && failing_for >= REPORT_DELAY {
            self.exclusion = Some(failure.clone());
        }
    }
}
