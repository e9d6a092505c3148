//! Decides from a peer's responses whether it is in the ring, and when it gets its next request.

use std::time::{Duration, SystemTime};

use cluster::{PeerError, RejectionKind, UPGRADE_STEP};
use tokio::time::Instant;

use super::header::MessageId;
use super::header::Terms;
use super::hold::MIN_PAUSE;
use super::message::Response;

/// The backoff after a failed request. A peer gets only one request at a time, so it need not grow.
const RETRY_BACKOFF: Duration = Duration::from_millis(250);
/// The range of the backoff for a peer that does not share the component. It can be long, because a peer that
/// starts to share it sends a probe of its own.
const MIN_ABSENT_BACKOFF: Duration = Duration::from_secs(1);
const MAX_ABSENT_BACKOFF: Duration = Duration::from_secs(300);
/// A peer that accepts nothing for this long leaves the ring. Until then, it may only be paused, and still
/// have the state of its keys.
const MAX_FAILURE: Duration = Duration::from_secs(45);
/// Such a peer leaves earlier if it has blocked all senders for this long. This also ends the wait of nodes
/// that are full of each other's data.
const MAX_BLOCKING: Duration = Duration::from_secs(10);
/// A peer that is outside the ring for less than this is probably starting or being reloaded.
const REPORT_DELAY: Duration = Duration::from_secs(10);

/// The response of a peer that has accepted a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Progress {
    /// It has the same ring, and nothing that must precede this node's input.
    Settled,
    Unsettled,
    /// It has the records, but only in memory.
    Unstored,
}

/// Why a peer did not accept a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Failure {
    /// The peer does not share the component with this node.
    Absent,
    /// The peer is sending its state to others.
    Leaving,
    /// The peer has no capacity.
    Full,
    /// The peer cannot read the message.
    Unreadable,
    /// There was no valid response.
    Transport(String),
}

impl Failure {
    /// Interprets the result of a request.
    pub fn check(result: Result<Response, PeerError>) -> Result<Progress, Self> {
        let response = result.map_err(|error| match error.rejection_kind() {
            Some(RejectionKind::NoHandler | RejectionKind::NotClustered) => Self::Absent,
            Some(RejectionKind::Unsupported) => Self::Unreadable,
            _ => Self::Transport(error.to_string()),
        })?;

        match response {
            Response::Accepted => Ok(Progress::Settled),
            Response::Unsettled => Ok(Progress::Unsettled),
            Response::Unstored => Ok(Progress::Unstored),
            Response::Leaving => Err(Self::Leaving),
            Response::Full => Err(Self::Full),
            Response::Malformed => Err(Self::Unreadable),
        }
    }

    pub fn reason(&self) -> &str {
        match self {
            Self::Absent => "it does not run this component with clustering enabled",
            Self::Leaving => "it is stopping this component",
            Self::Full => "it is short of memory, or the queues behind the component are full",
            Self::Unreadable => "it cannot read the messages of this release",
            Self::Transport(error) => error,
        }
    }

    pub fn remedy(&self) -> Option<&'static str> {
        (*self == Self::Unreadable).then_some(UPGRADE_STEP)
    }
}

/// What the membership reports about a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Presence {
    /// It is a ready participant.
    Eligible,
    /// It may own nothing, but can still have state to send.
    Ineligible,
    /// It has stopped sending heartbeats, and may be paused.
    Silent,
    /// The link only waits for its last response.
    Gone,
}

/// The condition of this node, which determines how long it waits for a peer that accepts nothing.
#[derive(Clone, Copy)]
pub(super) struct Pressure {
    /// How long the outbox has been full.
    pub blocked_for: Duration,
    /// Whether this node could process the peer's data. In an outage of the backend, no node can.
    pub has_capacity: bool,
}

/// A request that waits for its response.
#[derive(Clone, Copy)]
struct Pending {
    sent_at: Instant,
    is_probe: bool,
    /// Whether a rejection may no longer be true when it arrives.
    is_outdated: bool,
}

/// This node's relation to another member.
pub(super) struct Link {
    /// Distinguishes the processes that have had the peer's name.
    started: SystemTime,
    /// Why the peer is outside the ring, once that has lasted for [`REPORT_DELAY`].
    pub exclusion: Option<Failure>,
    /// The terms in the peer's last request.
    pub terms: Option<Terms>,
    /// Set until the peer has responded with [`Progress::Settled`] to a request that is not older than this.
    pub confirm_at: Option<Instant>,
    /// The last message with records that this node has accepted from the peer.
    pub last_accepted: MessageId,
    /// The hash of the ring in the peer's last request.
    pub last_ring: u64,
    /// The delay of the peer's last request, plus the difference between the nodes' clocks.
    last_delay_ms: Option<i128>,
    presence: Presence,
    is_in_ring: bool,
    /// Whether the peer has left the ring without sending its state, since the driver last checked.
    has_withheld_state: bool,
    pending: Option<Pending>,
    /// The start of the first of the failed requests since the last success.
    failing_since: Option<Instant>,
    /// Set while the peer does not share the component.
    absent_backoff: Option<Duration>,
    /// The earliest time for any request.
    retry_at: Instant,
}

impl Link {
    /// Creates the link to a peer that enters the ring once it accepts a probe.
    pub fn new(started: SystemTime) -> Self {
        Self {
            started,
            exclusion: None,
            terms: None,
            confirm_at: None,
            last_accepted: MessageId::default(),
            last_ring: 0,
            last_delay_ms: None,
            presence: Presence::Ineligible,
            is_in_ring: false,
            has_withheld_state: false,
            pending: None,
            failing_since: None,
            absent_backoff: None,
            retry_at: Instant::now(),
        }
    }

    pub fn is_in_ring(&self) -> bool {
        self.is_in_ring
    }

    pub fn is_pending(&self) -> bool {
        self.pending.is_some()
    }

    pub fn is_obsolete(&self) -> bool {
        self.presence == Presence::Gone && !self.is_pending()
    }

    /// Returns whether the peer has left the ring without sending its state, and forgets that.
    pub fn take_withheld_state(&mut self) -> bool {
        std::mem::take(&mut self.has_withheld_state)
    }

    /// Records the times of a request, each by its node's clock. Returns whether the request took so much longer
    /// than the previous one that the peer may have acknowledged its records meanwhile.
    pub fn record_arrival(&mut self, queued_ms: u64, arrived_ms: u64) -> bool {
        let delay = i128::from(arrived_ms) - i128::from(queued_ms);
        self.last_delay_ms
            .replace(delay)
            .is_some_and(|last| delay - last > MIN_PAUSE.as_millis().cast_signed())
    }

    /// Records that the peer is a member.
    pub fn follow(&mut self, started: SystemTime, is_eligible: bool) {
        if started != self.started {
            *self = Self { pending: self.pending, has_withheld_state: self.is_in_ring, ..Self::new(started) };
            self.reconsider();
        }

        let presence = if is_eligible { Presence::Eligible } else { Presence::Ineligible };
        if std::mem::replace(&mut self.presence, presence) != presence {
            self.is_in_ring &= is_eligible;
            self.exclusion = None;
            self.reconsider();
        }
    }

    /// Keeps the keys of a peer that is no longer a member, because it may return with their state.
    pub fn keep_silent(&mut self) {
        self.presence = Presence::Silent;
    }

    /// Ends the link. `has_left` specifies whether the peer had the opportunity to send its state.
    pub fn end(&mut self, has_left: bool) {
        self.has_withheld_state |= !has_left && (self.is_in_ring || self.confirm_at.is_some());
        self.presence = Presence::Gone;
        self.is_in_ring = false;
        self.confirm_at = None;
        self.exclusion = None;
    }

    /// Removes a peer that has begun to send its state from the ring.
    pub fn record_leaving(&mut self) {
        self.is_in_ring = false;
    }

    /// Removes a peer that no longer shares the component from the ring.
    pub fn record_absent(&mut self) {
        self.has_withheld_state |= std::mem::take(&mut self.is_in_ring);
        self.confirm_at = None;
    }

    /// Probes the peer again without delay if it did not share the component.
    pub fn reconsider(&mut self) {
        if self.absent_backoff.take().is_some() {
            self.retry_at = Instant::now();
        }
        if let Some(pending) = &mut self.pending {
            pending.is_outdated = true;
        }
    }

    /// Requires a confirmation at this time, unless the peer can have nothing for this node or cannot report it.
    pub fn await_confirmation(&mut self, at: Instant) {
        let is_outside = self.absent_backoff.is_some() || self.exclusion.is_some();
        if !is_outside && self.presence != Presence::Gone {
            self.confirm_at = Some(at);
        }
    }

    /// Returns when the next request is due, if there is anything to send.
    pub fn next_request_at(&self, has_records: bool) -> Option<Instant> {
        let is_needed = match self.presence {
            _ if self.is_pending() => return None,
            Presence::Eligible => has_records || !self.is_in_ring,
            // Its failures determine when it leaves the ring.
            Presence::Silent => true,
            Presence::Ineligible | Presence::Gone => false,
        };

        if is_needed { Some(self.retry_at) } else { self.confirm_at.map(|at| at.max(self.retry_at)) }
    }

    /// Records that a request is sent.
    pub fn start_request(&mut self, now: Instant) {
        self.pending = Some(Pending { sent_at: now, is_probe: !self.is_in_ring, is_outdated: false });
    }

    /// Records the result of the pending request.
    pub fn complete(&mut self, result: &Result<Progress, Failure>, pressure: Pressure) {
        let Some(request) = self.pending.take().filter(|_| self.presence != Presence::Gone) else { return };

        match result {
            Ok(progress) => {
                self.is_in_ring |= request.is_probe && self.presence == Presence::Eligible;
                self.confirm_at.take_if(|at| *progress == Progress::Settled && *at <= request.sent_at);
                self.failing_since = None;
                self.absent_backoff = None;
                self.exclusion = None;
            }
            // The fault is in one message, since the peer has accepted a probe.
            Err(Failure::Unreadable) if !request.is_probe => {
                self.confirm_at = None;
                self.retry_at = Instant::now() + RETRY_BACKOFF;
            }
            Err(failure) => self.fail(request, failure, pressure),
        }
    }

    fn fail(&mut self, request: Pending, failure: &Failure, pressure: Pressure) {
        let now = Instant::now();
        let failing_for = now - *self.failing_since.get_or_insert(request.sent_at);
        self.retry_at = now + RETRY_BACKOFF;

        match failure {
            Failure::Leaving => self.record_leaving(),
            Failure::Absent | Failure::Unreadable => {
                self.record_absent();
                if !request.is_outdated {
                    let doubled = self.absent_backoff.map_or(MIN_ABSENT_BACKOFF, |backoff| 2 * backoff);
                    self.retry_at = now + *self.absent_backoff.insert(doubled.min(MAX_ABSENT_BACKOFF));
                }
            }
            Failure::Full if request.is_probe => self.confirm_at = None,
            Failure::Full | Failure::Transport(_) => {
                let is_blocking = failing_for.min(pressure.blocked_for) >= MAX_BLOCKING;
                if is_blocking || (failing_for >= MAX_FAILURE && pressure.has_capacity) {
                    self.record_absent();
                }
            }
        }

        match self.presence {
            _ if self.is_in_ring => {}
            Presence::Silent => self.end(false),
            Presence::Eligible if failing_for >= REPORT_DELAY && *failure != Failure::Leaving => {
                self.exclusion = Some(failure.clone());
            }
            _ => {}
        }
    }
}
