//! Indirect failure detection, so that a failed link between two nodes is not mistaken for a crash.
//!
//! Small clusters use gossip. Its digest names every member in every message, so large clusters disable it.
//! They probe silent members through other nodes, as in SWIM, and periodically compare member lists with one
//! peer.

use std::time::Duration;

use rand::seq::IteratorRandom;
use tokio::time::Instant;

use super::connections::Connections;
use crate::{
    gossip::{self, GossipedNode},
    membership::{Identity, table::MAX_HEARTBEAT_INTERVAL},
    node::{context::Context, effect::Action},
    ownership::Name,
    transport::{
        frame::FrameKind,
        wire::{Heard, Node, Nodes, Probe, Process},
    },
};

/// The silence after which probes are sent every second. That allows five probes before the node is declared
/// lost.
const PROBE_AFTER: Duration = MAX_HEARTBEAT_INTERVAL.saturating_add(Duration::from_millis(500));

/// The number of witnesses per probe. `IndirectChecks` in memberlist, which Alloy uses, is also 3.
const WITNESSES: usize = 3;

/// The silence after which many more witnesses are used. In a partial partition, only a few nodes may reach
/// both groups.
const URGENT_AFTER: Duration = Duration::from_secs(6);
const URGENT_WITNESSES: usize = 32;

/// The interval between member list comparisons. Only updates lost on a broken stream depend on them.
const COMPARE_INTERVAL: Duration = Duration::from_secs(10);

/// Selects between gossip and indirect probes, and runs the probes.
pub(super) struct IndirectProber {
    gossip_enabled: bool,
    /// The digest size of the processes known to gossip.
    digest_bytes: usize,
    next_comparison: Instant,
    /// The last witness that heard from a silent peer. It is reused, because link failures tend to persist.
    last_witness: Option<Name>,
}

impl IndirectProber {
    pub(super) fn new(cx: &mut Context) -> Self {
        let gossip_enabled = cx.config.max_gossip_nodes > 0;
        cx.push_action(Action::Gossip(gossip_enabled));
        Self {
            gossip_enabled,
            digest_bytes: 0,
            next_comparison: cx.now + COMPARE_INTERVAL,
            last_witness: None,
        }
    }

    /// Returns whether the digest has capacity for the processes that gossip knows and for those that it will
    /// learn.
    fn digest_has_capacity(&self, cx: &Context) -> bool {
        gossip::has_capacity(self.digest_bytes.max(gossip::digest_bytes(cx.members.remembered_names())))
    }

    pub(super) fn on_gossip(&mut self, cx: &mut Context, gossiped: Vec<GossipedNode>) {
        self.digest_bytes = gossip::digest_bytes(gossiped.iter().map(|gossiped| &*gossiped.identity.name));
        for gossiped in gossiped {
            // Gossip repeats the records of dead processes, so accept only live ones.
            if gossiped.live
                && let Some(record) = gossiped.record
            {
                cx.merge_relayed(record);
            }
            cx.members.record_gossip(&gossiped.identity, gossiped.heartbeat, gossiped.live, cx.now);
        }
    }

    pub(super) fn each_second(&mut self, cx: &mut Context, connections: &Connections) {
        self.switch_gossip(cx);

        self.probe_silent_peers(cx, connections);
        self.compare_members_if_due(cx, connections);
    }

    /// Sends the list of silent peers, if there are any, to a few witnesses.
    fn probe_silent_peers(&self, cx: &mut Context, connections: &Connections) {
        let silent: Vec<_> =
            cx.members.silent(PROBE_AFTER, cx.now).map(|record| Process::from(&record.identity)).collect();
        if silent.is_empty() {
            return;
        }

        let is_urgent = cx.members.silent(URGENT_AFTER, cx.now).next().is_some();
        let count = if is_urgent { URGENT_WITNESSES } else { WITNESSES };
        let mut targets = witnesses(cx, connections, count);
        if let Some(name) = &self.last_witness
            && !targets.contains(name)
            && connections.connected().any(|peer| peer.name == *name)
        {
            targets.push(name.clone());
        }

        let probe = Probe { asked_ms: cx.clock.mono_ms, silent, ..Probe::default() };
        for witness in targets {
            cx.metrics.probes.inc();
            cx.send(&witness, FrameKind::Probe, &probe);
        }
    }

    /// Sends the hash of the member table to one witness, once per [`COMPARE_INTERVAL`].
    fn compare_members_if_due(&mut self, cx: &mut Context, connections: &Connections) {
        if cx.now < self.next_comparison {
            return;
        }
        self.next_comparison = cx.now + COMPARE_INTERVAL;

        let probe = Probe { members_hash: Some(cx.members.summary().hash), ..Probe::default() };
        for witness in witnesses(cx, connections, 1) {
            cx.send(&witness, FrameKind::Probe, &probe);
        }
    }

    /// Responds to a probe's requests and applies its responses.
    pub(super) fn receive(&mut self, cx: &mut Context, from: &Identity, probe: &Probe) {
        respond(cx, from, probe);
        // Count from the request, so that a delayed response does not make a peer look more recently heard.
        let request_age_ms = cx.clock.mono_ms.saturating_sub(probe.asked_ms);
        for Heard { node, ago_ms } in &probe.heard {
            let at = cx.now.checked_sub(Duration::from_millis(ago_ms.saturating_add(request_age_ms)));
            if let Some((record, at)) = node.as_ref().and_then(Node::record).zip(at) {
                cx.members.record_indirect_heartbeat(&record.identity, at);
                cx.merge_relayed(record);
                if cx.now - at < PROBE_AFTER {
                    self.last_witness = Some(from.name.clone());
                }
            }
        }
    }

    /// Enables or disables gossip by cluster size. It resumes 10% below the limit, so that a rolling restart
    /// does not toggle it.
    fn switch_gossip(&mut self, cx: &mut Context) {
        let nodes = cx.members.summary().count;
        let limit = cx.config.max_gossip_nodes;

        // A lower limit for enabling keeps a cluster near the limit from switching back and forth.
        let limit = if self.gossip_enabled { limit } else { limit - limit / 10 };
        let gossip_enabled = nodes <= limit && self.digest_has_capacity(cx);

        if !gossip_enabled {
            self.digest_bytes = 0;
        }

        if std::mem::replace(&mut self.gossip_enabled, gossip_enabled) == gossip_enabled {
            return;
        }

        match gossip_enabled {
            true => tracing::info!(nodes, "gossip enabled again"),
            false => tracing::info!(nodes, "gossip disabled at this cluster size; using indirect probes"),
        }
        cx.push_action(Action::Gossip(gossip_enabled));
    }
}

/// Returns up to `count` random peers that this node has recently heard from directly.
fn witnesses(cx: &Context, connections: &Connections, count: usize) -> Vec<Name> {
    let heard = connections.connected().filter(|peer| was_heard_recently(cx, peer));
    let chosen = heard.sample(&mut rand::rng(), count);
    chosen.into_iter().map(|peer| peer.name.clone()).collect()
}

fn was_heard_recently(cx: &Context, peer: &Identity) -> bool {
    cx.members.heard_directly(peer).is_some_and(|(_, at)| cx.now - at < PROBE_AFTER)
}

fn respond(cx: &mut Context, from: &Identity, probe: &Probe) {
    // Report only direct observations. Otherwise two nodes could keep a dead node alive between them.
    let heard = probe.silent.iter().filter_map(|process| cx.members.heard_directly(&process.identity()?));
    let heard: Vec<_> = heard
        .map(|(record, at)| Heard { node: Some(record.into()), ago_ms: (cx.now - at).as_millis() as u64 })
        .collect();
    if !heard.is_empty() {
        cx.send(&from.name, FrameKind::Probe, &Probe { asked_ms: probe.asked_ms, heard, ..Probe::default() });
    }

    if probe.members_hash.is_some_and(|hash| hash != cx.members.summary().hash) {
        let others = cx.members.alive().map(|record| cx.list_entry(record)).collect();
        let list = Nodes { others, ..cx.record.to_message() };
        cx.send(&from.name, FrameKind::Nodes, &list);
    }
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::*;
    use crate::membership::Record;

    fn identity(name: &str) -> Identity {
        Record::named(name).identity
    }

    fn sent<M: Message + Default>(cx: &mut Context) -> Vec<M> {
        let message =
            |action| if let Action::Send { payload, .. } = action { M::decode(payload).ok() } else { None };
        cx.actions().into_iter().filter_map(message).collect()
    }

    #[test]
    fn silent_node_is_probed_and_response_dated_from_request() {
        let cx = &mut Context::with_peers(&["quiet"]);
        let mut connections = Connections::default();
        cx.advance(4_000);
        for (name, stream) in ["v", "w", "x", "y"].into_iter().zip(1..) {
            connections.accepted(cx, &Record::named(name), stream);
        }
        IndirectProber::new(cx).each_second(cx, &connections);
        let probes: Vec<Probe> = sent(cx);
        assert_eq!(probes.len(), WITNESSES);
        let witness = &mut Context::with_peers(&["quiet"]);
        witness.advance(1_000);
        respond(witness, &identity("me"), &probes[0]);
        cx.advance(2_000);
        IndirectProber::new(cx).receive(cx, &identity("w"), &sent(witness)[0]);
        let silent = |ms| cx.members.silent(Duration::from_millis(ms), cx.now).count();
        assert_eq!((silent(3_000), silent(3_001)), (1, 0));
    }

    #[test]
    fn relayed_record_is_not_reported_as_heard() {
        let cx = &mut Context::with_peers(&["a"]);
        cx.merge_relayed(Record::named("quiet"));
        respond(
            cx,
            &identity("a"),
            &Probe { silent: vec![Process::from(&identity("quiet"))], ..Probe::default() },
        );
        assert!(cx.actions().is_empty());
    }

    #[test]
    fn member_list_is_sent_only_if_hash_differs() {
        let cx = &mut Context::with_peers(&["a", "b"]);
        for hash in [cx.members.summary().hash, 7] {
            respond(cx, &identity("a"), &Probe { members_hash: Some(hash), ..Probe::default() });
        }
        assert_eq!(sent::<Nodes>(cx).iter().map(|list| list.others.len()).collect::<Vec<_>>(), [2]);
    }

    #[test]
    fn full_digest_disables_gossip() {
        let cx = &mut Context::with_peers(&[]);
        let mut prober = IndirectProber::new(cx);
        (0..1_000).for_each(|index| cx.merge_relayed(Record::named(&format!("collector-{index}"))));
        prober.each_second(cx, &Connections::default());
        assert!(matches!(cx.actions()[..], [Action::Gossip(true), Action::Gossip(false)]));
    }
}
