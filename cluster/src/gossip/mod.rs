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

pub(crate) use filter::{digest_bytes, has_capacity};
use instance::{GossipCounters, GossipLoop};
pub(crate) use instance::{GossipSetup, GossipedNode};

use crate::membership::{Identity, Record};

/// The capacity of the queue of received gossip messages.
pub(crate) const INBOX_CAPACITY: usize = 256;

/// The number of peers introduced to gossip per round. Introducing all peers of a starting node at once would
/// send a digest of the whole cluster to each.
const MAX_NEW_PEERS_PER_ROUND: usize = 3;

/// Gossips this node's record while `enabled` is true, and reports the known processes after each interval.
/// Ends with the node.
pub(crate) async fn run(
    setup: GossipSetup,
    mut record: watch::Receiver<Record>,
    mut enabled: watch::Receiver<bool>,
    report: impl Fn(Vec<GossipedNode>),
) {
    let mut rounds = interval(setup.interval);
    rounds.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut task = Task { setup, running: None, counters: None, published: None };

    loop {
        tokio::select! {
            _ = rounds.tick() => {
                if let Some(nodes) = task.poll_nodes().await {
                    report(nodes);
                }
            }
            Ok(()) = record.changed() => {}
            changed = enabled.changed() => if changed.is_err() { return },
            // Discard messages from peers that still gossip.
            _ = task.setup.transport.next(), if task.running.is_none() => continue,
        }

        let record = record.borrow().clone();
        let enabled = *enabled.borrow();
        task.reconcile(record, enabled).await;
    }
}

struct Task {
    setup: GossipSetup,
    running: Option<GossipLoop>,
    /// The counters at which the last loop stopped.
    counters: Option<GossipCounters>,
    /// The record that the running loop publishes.
    published: Option<Record>,
}

impl Task {
    /// Ensures that a loop publishes this record if `enabled`, and that none runs otherwise.
    async fn reconcile(&mut self, record: Record, enabled: bool) {
        let ended = self.running.as_ref().is_some_and(GossipLoop::has_ended);
        if ended {
            tracing::error!("the gossip loop stopped on a message that it could not process; restarting it");
        }

        let new_generation = self.published.as_ref().is_some_and(|old| old.identity != record.identity);
        if let Some(running) = self.running.take_if(|_| ended || new_generation || !enabled) {
            self.counters = Some(running.stop().await);
            self.published = None;
        }

        if enabled && self.running.is_none() {
            match self.setup.start(&record.identity, self.counters).await {
                Ok(running) => self.running = Some(running),
                Err(error) => {
                    tracing::error!(%error, "failed to start gossip; membership updates use only direct streams")
                }
            }
        }
        self.setup.transport.metrics.gossip_running.set(i64::from(self.running.is_some()));

        if let Some(running) = &self.running
            && self.published.as_ref() != Some(&record)
        {
            running.publish(&record).await;
            self.published = Some(record);
        }
    }

    /// Returns the processes known to gossip. Also introduces a few unknown peers, as after a start or when
    /// two clusters merge; gossip learns the rest from them.
    async fn poll_nodes(&self) -> Option<Vec<GossipedNode>> {
        let running = self.running.as_ref()?;
        let nodes = running.nodes().await;
        let known: HashSet<&Identity> = nodes.iter().map(|node| &node.identity).collect();
        let unknown_peers = self.setup.transport.pool.addresses(|peer| !known.contains(peer));
        unknown_peers
            .sample(&mut rand::rng(), MAX_NEW_PEERS_PER_ROUND)
            .for_each(|addr| running.gossip_with(*addr));
        Some(nodes)
    }
}
