//! Measures the clock skew of peers. As in NTP, a ping carries its send time, and the response echoes it with
//! the peer's own time. The compared clocks are those that slots follow. The node reports the results.

use std::{
    collections::{HashMap, VecDeque},
    sync::Arc,
};

use bytes::{Buf, BufMut, Bytes, BytesMut};
use parking_lot::Mutex;

use crate::{clock::Clock, membership::Identity, ownership::Name};

/// The number of measurements kept per peer. The one with the shortest round trip is used. At one ping every
/// four seconds, this covers half a minute.
const MAX_SAMPLES: usize = 8;

/// Bytes of a reading: milliseconds since the epoch.
const TIMESTAMP_BYTES: usize = 8;

/// By how much a peer's clock is ahead.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Skew {
    /// Milliseconds; negative if it is behind.
    pub(crate) ahead_ms: i64,
    /// The error bound in milliseconds: the whole round trip may have been spent in one direction.
    pub(crate) error_ms: u64,
}

impl Skew {
    /// Returns the lower bound of the absolute skew, in milliseconds.
    pub(crate) fn lower_bound_ms(self) -> u64 {
        self.ahead_ms.unsigned_abs().saturating_sub(self.error_ms)
    }
}

/// The measurements of all peers; clones share them.
#[derive(Clone)]
pub(crate) struct Skews {
    clock: Clock,
    measured: Arc<Mutex<HashMap<Name, VecDeque<Skew>>>>,
}

impl Skews {
    pub(crate) fn new(clock: Clock) -> Self {
        Self { clock, measured: Arc::default() }
    }

    /// Returns the payload of a ping.
    pub(crate) fn ping(&self) -> Bytes {
        Bytes::copy_from_slice(&self.clock.now().wall_ms.to_be_bytes())
    }

    /// Returns the payload of the response to a ping. It is empty if the ping has no timestamp.
    pub(crate) fn pong(&self, ping: &[u8]) -> Bytes {
        let Some(sent) = ping.first_chunk::<TIMESTAMP_BYTES>() else { return Bytes::new() };
        let mut pong = BytesMut::with_capacity(2 * TIMESTAMP_BYTES);
        pong.put_slice(sent);
        pong.put_u64(self.clock.now().wall_ms);
        pong.freeze()
    }

    /// Records a measurement from a peer's response.
    pub(crate) fn record_pong(&self, peer: &Identity, mut pong: Bytes) {
        if pong.len() < 2 * TIMESTAMP_BYTES {
            return;
        }

        let sent_ms = pong.get_u64();
        let theirs_ms = pong.get_u64();
        let now_ms = self.clock.now().wall_ms;
        let Some(trip_ms) = now_ms.checked_sub(sent_ms) else { return };

        // The peer read its clock at an unknown point of the round trip, so assume the middle.
        let ours_ms = sent_ms + trip_ms / 2;
        let ahead_ms = i64::try_from(i128::from(theirs_ms) - i128::from(ours_ms)).unwrap_or(i64::MAX);

        let mut measured = self.measured.lock();
        let samples = measured.entry(peer.name.clone()).or_default();
        samples.truncate(MAX_SAMPLES - 1);
        samples.push_front(Skew { ahead_ms, error_ms: trip_ms.div_ceil(2) });
    }

    /// Returns the most accurate recent measurement for a peer.
    pub(crate) fn get(&self, peer: &str) -> Option<Skew> {
        self.measured.lock().get(peer)?.iter().min_by_key(|skew| skew.error_ms).copied()
    }

    /// Removes all peers that do not satisfy `keep`.
    pub(crate) fn retain(&self, keep: impl Fn(&str) -> bool) {
        self.measured.lock().retain(|peer, _| keep(peer));
    }
}

#[cfg(test)]
mod tests {
    use std::{net::SocketAddr, time::Duration};

    use super::*;

    fn peer() -> Identity {
        Identity { name: "b".into(), generation: 1, addr: SocketAddr::from(([10, 0, 0, 2], 1)) }
    }

    fn skews(ahead_ms: u64) -> Skews {
        Skews::new(Clock::virtual_from(Duration::from_secs(1_700_000_000) + Duration::from_millis(ahead_ms)))
    }

    async fn exchange(ours: &Skews, theirs: &Skews, outbound_ms: u64, return_ms: u64) {
        let ping = ours.ping();
        tokio::time::advance(Duration::from_millis(outbound_ms)).await;
        let pong = theirs.pong(&ping);
        tokio::time::advance(Duration::from_millis(return_ms)).await;
        ours.record_pong(&peer(), pong);
    }

    #[tokio::test(start_paused = true)]
    async fn recent_sample_with_shortest_round_trip_is_used() {
        let (ours, theirs) = (skews(0), skews(3_000));
        exchange(&ours, &theirs, 10, 10).await;
        assert_eq!(ours.get("b"), Some(Skew { ahead_ms: 3_000, error_ms: 10 }));
        exchange(&ours, &theirs, 900, 0).await;
        assert_eq!(
            ours.get("b"),
            Some(Skew { ahead_ms: 3_000, error_ms: 10 }),
            "a slower round trip is less accurate"
        );
        for _ in 0..MAX_SAMPLES {
            exchange(&ours, &theirs, 400, 0).await;
        }
        assert_eq!(
            ours.get("b"),
            Some(Skew { ahead_ms: 3_200, error_ms: 200 }),
            "old samples must be discarded"
        );
        assert_eq!(ours.get("b").map(Skew::lower_bound_ms), Some(3_000));
        ours.retain(|peer| peer != "b");
        assert_eq!(ours.get("b"), None);
    }

    #[tokio::test(start_paused = true)]
    async fn clock_that_is_behind_has_negative_skew() {
        let (ours, theirs) = (skews(5_000), skews(0));
        exchange(&ours, &theirs, 1, 1).await;
        assert_eq!(ours.get("b"), Some(Skew { ahead_ms: -5_000, error_ms: 1 }));
    }

    #[tokio::test(start_paused = true)]
    async fn invalid_pongs_are_ignored_without_overflow() {
        let ours = skews(0);
        assert_eq!(ours.pong(b""), Bytes::new(), "an empty ping gets an empty pong");
        ours.record_pong(&peer(), Bytes::new());
        ours.record_pong(&peer(), Bytes::from_static(&[0xff; 16]));
        assert_eq!(ours.get("b"), None, "a send time in the future must be ignored");
        ours.record_pong(&peer(), Bytes::from([[0; 8], [0xff; 8]].concat()));
        assert_eq!(ours.get("b").map(|skew| skew.ahead_ms), Some(i64::MAX));
    }
}
