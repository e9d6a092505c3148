//! Negotiates the encoding of an endpoint. It starts with the configured message and compression, and falls
//! back while the receiver does not support them.
//!
//! This module does no I/O. The sender queries it before each request and reports the outcome.

use std::fmt;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::encode::Message;

/// The delay before an unsupported encoding is tried again. Receivers get upgraded, and an attempt costs up
/// to three retried requests.
const RENEGOTIATE_AFTER: Duration = Duration::from_secs(3600);

/// An encoding that the receiver has accepted is abandoned only if it is not understood for this long. A
/// single such response usually comes from a proxy.
const FALLBACK_GRACE: Duration = Duration::from_secs(30);

/// How requests are compressed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Compression {
    /// Snappy's block format, which every receiver supports.
    #[default]
    Snappy,
    /// Zstandard, which some receivers support. It halves the size and takes ten times as long.
    Zstd,
}

/// A message and how it is compressed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Encoding {
    /// The message.
    pub message: Message,
    /// The compression.
    pub compression: Compression,
}

impl fmt::Display for Encoding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.message {
            Message::V1 => "remote write 1.0",
            Message::V2 => "remote write 2.0",
        })?;
        f.write_str(match self.compression {
            Compression::Snappy => "",
            Compression::Zstd => " with zstd",
        })
    }
}

/// The part of an encoding that a receiver does not support.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UnsupportedPart {
    /// The response does not indicate which part.
    Unknown,
    /// The message.
    Message,
    /// The compression.
    Compression,
}

/// The negotiation state of one endpoint.
pub(crate) struct Negotiation {
    preferred: Encoding,
    state: Mutex<State>,
}

struct State {
    current: Encoding,
    /// Whether the receiver has accepted a request in this encoding.
    confirmed: bool,
    /// Since when the confirmed encoding has not been understood.
    failing_since: Option<Instant>,
    /// Whether the receiver is known not to decompress zstd, whatever the message.
    zstd_unsupported: bool,
    /// When to try the configured encoding again.
    retry_at: Option<Instant>,
    /// The previously negotiated encoding, so that the same result is not logged again.
    previous: Option<Encoding>,
}

/// The action after the receiver rejected an encoding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NegotiationAction {
    /// Resend in the current encoding.
    Resend {
        /// The abandoned encoding, if this request caused a fallback that has not been logged before.
        abandoned: Option<Encoding>,
    },
    /// Retry in the same encoding: there is none to fall back to, or the receiver accepted it recently.
    Retry,
}

impl Negotiation {
    pub fn new(preferred: Encoding) -> Self {
        Self {
            preferred,
            state: Mutex::new(State {
                current: preferred,
                confirmed: false,
                failing_since: None,
                zstd_unsupported: false,
                retry_at: None,
                previous: None,
            }),
        }
    }

    /// Returns the current encoding, and whether the receiver has accepted it before.
    pub fn current(&self, now: Instant) -> (Encoding, bool) {
        let mut state = self.state.lock();
        if state.retry_at.is_some_and(|at| at <= now) {
            *state = State {
                current: self.preferred,
                confirmed: false,
                failing_since: None,
                zstd_unsupported: false,
                retry_at: None,
                previous: Some(state.current),
            };
        }
        (state.current, state.confirmed)
    }

    /// Records that the receiver accepted a request in `encoding`. Returns true if that changes the
    /// negotiated encoding.
    pub fn record_accepted(&self, encoding: Encoding) -> bool {
        let mut state = self.state.lock();
        state.failing_since = None;
        if state.current != encoding || state.confirmed {
            return false;
        }
        state.confirmed = true;
        state.previous.replace(encoding).is_some_and(|previous| previous != encoding)
    }

    /// Notes that the receiver did not understand `encoding`.
    pub fn record_unsupported(
        &self,
        encoding: Encoding,
        part: UnsupportedPart,
        now: Instant,
    ) -> NegotiationAction {
        let mut state = self.state.lock();
        if state.current != encoding {
            return NegotiationAction::Resend { abandoned: None }; // another request already fell back
        }
        if state.confirmed && now - *state.failing_since.get_or_insert(now) < FALLBACK_GRACE {
            return NegotiationAction::Retry;
        }

        state.zstd_unsupported |= part == UnsupportedPart::Compression;
        let Some(fallback) = self.fallback(encoding, part, state.zstd_unsupported) else {
            return NegotiationAction::Retry;
        };

        state.current = fallback;
        state.confirmed = false;
        state.retry_at.get_or_insert(now + RENEGOTIATE_AFTER);
        NegotiationAction::Resend {
            abandoned: state.previous.is_none_or(|previous| previous == encoding).then_some(encoding),
        }
    }

    /// Returns the fallback for `encoding`: the same message with snappy, then the older message with the
    /// compressions in the same order.
    fn fallback(
        &self,
        encoding: Encoding,
        part: UnsupportedPart,
        zstd_unsupported: bool,
    ) -> Option<Encoding> {
        let may_be_compression =
            encoding.compression == Compression::Zstd && part != UnsupportedPart::Message;
        match (may_be_compression, encoding.message) {
            (true, message) => Some(Encoding { message, compression: Compression::Snappy }),
            (false, Message::V2) if part != UnsupportedPart::Compression => {
                let compression =
                    if zstd_unsupported { Compression::Snappy } else { self.preferred.compression };
                Some(Encoding { message: Message::V1, compression })
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const V1: Encoding = Encoding { message: Message::V1, compression: Compression::Snappy };
    const V2: Encoding = Encoding { message: Message::V2, compression: Compression::Snappy };
    const V1_ZSTD: Encoding = Encoding { message: Message::V1, compression: Compression::Zstd };
    const V2_ZSTD: Encoding = Encoding { message: Message::V2, compression: Compression::Zstd };

    fn resend(abandoned: Option<Encoding>) -> NegotiationAction {
        NegotiationAction::Resend { abandoned }
    }

    /// Returns the encodings that are tried if the receiver rejects each without details.
    fn attempted_encodings(preferred: Encoding) -> Vec<Encoding> {
        let negotiation = Negotiation::new(preferred);
        let now = Instant::now();
        let mut attempted_encodings = vec![preferred];
        while negotiation.record_unsupported(negotiation.current(now).0, UnsupportedPart::Unknown, now)
            != NegotiationAction::Retry
        {
            attempted_encodings.push(negotiation.current(now).0);
        }
        attempted_encodings
    }

    #[test]
    fn fallbacks_are_tried_in_order_down_to_v1_snappy() {
        assert_eq!(attempted_encodings(V1), [V1]);
        assert_eq!(attempted_encodings(V1_ZSTD), [V1_ZSTD, V1]);
        assert_eq!(attempted_encodings(V2), [V2, V1]);
        assert_eq!(attempted_encodings(V2_ZSTD), [V2_ZSTD, V2, V1_ZSTD, V1]);
    }

    #[test]
    fn only_the_unsupported_part_falls_back() {
        let negotiation = Negotiation::new(V2_ZSTD);
        let now = Instant::now();
        assert_eq!(
            negotiation.record_unsupported(V2_ZSTD, UnsupportedPart::Message, now),
            resend(Some(V2_ZSTD))
        );
        assert_eq!(negotiation.current(now), (V1_ZSTD, false));
        assert_eq!(
            negotiation.record_unsupported(V1_ZSTD, UnsupportedPart::Compression, now),
            resend(Some(V1_ZSTD))
        );
        assert_eq!(negotiation.current(now), (V1, false));
        let prometheus = Negotiation::new(V2_ZSTD);
        prometheus.record_unsupported(V2_ZSTD, UnsupportedPart::Compression, now);
        prometheus.record_unsupported(V2, UnsupportedPart::Message, now);
        assert_eq!(prometheus.current(now).0, V1, "zstd was already rejected with 2.0");
        let other = Negotiation::new(V2);
        assert_eq!(other.record_unsupported(V2, UnsupportedPart::Compression, now), NegotiationAction::Retry);
    }

    #[test]
    fn confirmed_encoding_is_abandoned_only_after_grace_period() {
        let negotiation = Negotiation::new(V2);
        let now = Instant::now();
        negotiation.record_accepted(V2);
        assert_eq!(
            negotiation.record_unsupported(V2, UnsupportedPart::Unknown, now),
            NegotiationAction::Retry
        );
        negotiation.record_accepted(V2);
        assert_eq!(
            negotiation.record_unsupported(V2, UnsupportedPart::Unknown, now + FALLBACK_GRACE),
            NegotiationAction::Retry
        );
        assert_eq!(
            negotiation.record_unsupported(V2, UnsupportedPart::Unknown, now + FALLBACK_GRACE * 2),
            resend(Some(V2))
        );
        assert_eq!(negotiation.current(now).0, V1);
    }

    #[test]
    fn responses_to_in_flight_requests_do_not_change_encoding() {
        let negotiation = Negotiation::new(V2);
        let now = Instant::now();
        negotiation.record_unsupported(V2, UnsupportedPart::Message, now);
        assert_eq!(negotiation.record_unsupported(V2, UnsupportedPart::Message, now), resend(None));
        assert!(!negotiation.record_accepted(V2));
        assert_eq!(negotiation.current(now), (V1, false));
        assert!(!negotiation.record_accepted(V1));
        assert_eq!(negotiation.current(now), (V1, true));
    }

    #[test]
    fn abandoned_encoding_is_retried_and_only_changes_are_logged() {
        let negotiation = Negotiation::new(V2);
        let start = Instant::now();
        negotiation.record_unsupported(V2, UnsupportedPart::Message, start);
        negotiation.record_accepted(V1);
        assert_eq!(negotiation.current(start + RENEGOTIATE_AFTER / 2).0, V1);
        let later = start + RENEGOTIATE_AFTER;
        assert_eq!(negotiation.current(later), (V2, false));
        assert_eq!(
            negotiation.record_unsupported(V2, UnsupportedPart::Message, later),
            resend(None),
            "the fallback was already logged"
        );
        assert!(!negotiation.record_accepted(V1));
        let later = later + RENEGOTIATE_AFTER;
        assert_eq!(negotiation.current(later).0, V2);
        assert!(negotiation.record_accepted(V2), "an upgrade of the receiver is logged");
        assert_eq!(negotiation.current(later + 2 * RENEGOTIATE_AFTER), (V2, true));
    }
}
