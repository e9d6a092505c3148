//! Ordered, delayed streams between nodes. In-flight messages are lost when a stream is partitioned or
//! broken.

use std::collections::{BTreeMap, BTreeSet};

use rand::RngExt;
use rand::rngs::StdRng;

/// All streams, by (sender, receiver).
#[derive(Debug, Default)]
pub(super) struct Network {
    streams: BTreeMap<(usize, usize), Stream>,
    /// The nodes of one side as a bit mask, while the cluster is partitioned.
    pub(super) cut: Option<u32>,
    /// Links that are cut in one direction.
    pub(super) severed: BTreeSet<(usize, usize)>,
    /// The probability that a message is silently lost.
    loss: f64,
}

#[derive(Debug, Default, Clone, Copy)]
struct Stream {
    /// Counts breaks: a message of an earlier epoch is lost.
    epoch: u64,
    /// No message arrives before the one sent before it.
    last_arrival: u64,
    down_until: u64,
}

impl Network {
    pub(super) fn new(loss: f64) -> Self {
        Self { loss, ..Self::default() }
    }

    /// Returns the arrival time of a message sent now and the stream's epoch, or `None` if it is lost
    /// immediately.
    pub(super) fn send(&mut self, rng: &mut StdRng, now: u64, from: usize, to: usize) -> Option<(u64, u64)> {
        if !self.connected(from, to) || rng.random_bool(self.loss) {
            return None;
        }
        self.queue(rng, now, from, to)
    }

    /// Like `send`, but ignores partitions, which hold messages back.
    pub(super) fn queue(&mut self, rng: &mut StdRng, now: u64, from: usize, to: usize) -> Option<(u64, u64)> {
        let delay = if rng.random_bool(0.05) { rng.random_range(50..400) } else { rng.random_range(1..40) };
        let stream = self.streams.entry((from, to)).or_default();
        if stream.down_until > now {
            return None;
        }
        stream.last_arrival = stream.last_arrival.max(now + delay);
        Some((stream.last_arrival, stream.epoch))
    }

    /// Returns whether an in-flight message still arrives.
    pub(super) fn arrives(&self, from: usize, to: usize, epoch: u64) -> bool {
        self.connected(from, to) && self.is_current_epoch(from, to, epoch)
    }

    /// Returns whether the stream is still in the epoch in which a message was sent.
    pub(super) fn is_current_epoch(&self, from: usize, to: usize, epoch: u64) -> bool {
        self.streams.get(&(from, to)).is_some_and(|stream| stream.epoch == epoch)
    }

    /// Breaks a stream until a time.
    pub(super) fn break_stream(&mut self, from: usize, to: usize, until: u64) {
        let stream = self.streams.entry((from, to)).or_default();
        stream.epoch += 1;
        stream.down_until = until;
    }

    /// Returns whether two nodes are on the same side and the link from `from` to `to` is up.
    pub(super) fn connected(&self, from: usize, to: usize) -> bool {
        let same_side = self.cut.is_none_or(|sides| (sides >> from) & 1 == (sides >> to) & 1);
        same_side && !self.severed.contains(&(from, to))
    }
}
