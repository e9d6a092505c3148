//! Gossip with chitchat over the peer streams.
//!
//! Gossip spreads every node's record and heartbeat, so that updates lost on a stream still arrive, and its
//! failure detector corroborates silence. Joins and changes do not wait for gossip; they are pushed over the
//! streams. chitchat is pinned to 0.11.2, the last version that supports a custom transport.

mod filter;
mod instance;
#[cfg(test)]
mod tests;
mod values;

use std::collections::HashSet;

use rand::seq::IndexedRandom;
use tokio::{
    sync::watch,
    time::{MissedTickBehavior, interval},
};

pub(crate) use filter::{digest_bytes, has_room};
use instance::{Counts, Instance};
pub(crate) use instance::{Seen, Setup};

use crate::membership::{Identity, Record};

/// The capacity of the queue of received gossip messages.
pub(crate) const INBOX: usize = 256;

/// The number of peers introduced to gossip per round. Introducing all peers of a starting node at once would
/// send a digest of the whole cluster to each.
const INTRODUCTIONS: usize = 3;

/// Gossips this node's record while `wanted` is true, and reports the known processes after each interval.
/// Ends with the node.
pub(crate) async fn run(
    setup: Setup,
    mut record: watch::Receiver<Record>,
    mut wanted: watch::Receiver<bool>,
    report: impl Fn(Vec<Seen>),
) {
    let mut rounds = interval(setup.interval);
    rounds.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut task = Task { setup, running: None, counts: None, published: None };
    loop {
        tokio::select! {
            _ = rounds.tick() => {
                if let Some(seen) = task.look().await {
                    report(seen);
                }
            }
            Ok(()) = record.changed() => {}
            changed = wanted.changed() => if changed.is_err() { return },
            // Discard messages from peers that still gossip.
            _ = task.setup.wire.next(), if task.running.is_none() => continue,
        }
        let (record, wanted) = (record.borrow().clone(), *wanted.borrow());
        task.keep(record, wanted).await;
    }
}

struct Task {
    setup: Setup,
    running: Option<Instance>,
    /// The counters at which the last loop stopped.
    counts: Option<Counts>,
    /// The record that the running loop publishes.
    published: Option<Record>,
}

impl Task {
    /// Ensures that a loop publishes this record if `wanted`, and that none runs otherwise.
    async fn keep(&mut self, record: Record, wanted: bool) {
        let ended = self.running.as_ref().is_some_and(Instance::has_ended);
        if ended {
            tracing::error!("the gossip loop stopped on a message that it could not process; restarting it");
        }
        let new_generation = self.published.as_ref().is_some_and(|old| old.identity != record.identity);
        if let Some(running) = self.running.take_if(|_| ended || new_generation || !wanted) {
            self.counts = Some(running.stop().await);
            self.published = None;
        }
        if wanted && self.running.is_none() {
            match self.setup.start(&record.identity, self.counts).await {
                Ok(running) => self.running = Some(running),
                Err(error) => {
                    tracing::error!(%error, "failed to start gossip; membership updates use only direct streams")
                }
            }
        }
        self.setup.wire.metrics.gossip_running.set(i64::from(self.running.is_some()));
        if let Some(running) = self.running.as_ref().filter(|_| self.published.as_ref() != Some(&record)) {
            running.publish(&record).await;
            self.published = Some(record);
        }
    }

    /// Returns the processes known to gossip. Also introduces a few unknown peers, as after a start or when
    /// two clusters merge; gossip learns the rest from them.
    async fn look(&self) -> Option<Vec<Seen>> {
        let running = self.running.as_ref()?;
        let seen = running.seen().await;
        let known: HashSet<&Identity> = seen.iter().map(|seen| &seen.identity).collect();
        let strangers = self.setup.wire.pool.addresses(|peer| !known.contains(peer));
        strangers.sample(&mut rand::rng(), INTRODUCTIONS).for_each(|addr| running.talk_to(*addr));
        Some(seen)
    }
}
