//! The `majority` policy in the simulation. Nodes detect silence independently, exchange reports and stop
//! without a quorum. Messages sent across a partition are buffered, as in a kernel, and arrive late.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use rand::RngExt;

use super::cluster::{Cluster, Event, START_MS};
use super::gossip::{CONVERGE_MS, DETECT_MS, Stage};
use super::node::{name_of, node_of};
use super::script::Class;
use crate::ownership::{Name, Ownership};
use crate::quorum::{Census, Mutant, Nodes, Peer, Quorum, QuorumReport, SILENCE_MS};

/// The maximum tolerated silence in ms: `membership`'s `SILENCE_MAX`.
const SILENCE_MAX_MS: u64 = 9_000;
/// For this many ms after a node was marked lost, its in-flight messages do not revive it.
const IN_FLIGHT_GRACE_MS: u64 = 1_000;
/// Messages held at a partition for longer than this many ms are lost with their stream.
const STREAM_TIMEOUT_MS: u64 = 10_000;
/// The maximum time that a leaving node waits to be removed from the voters, in ms.
const LEAVE_TIMEOUT_MS: u64 = 12_000;
/// The guaranteed time after a heal by which each key is scraped again, in ms.
const HEALED_MS: u64 = 10_000;
/// The time from an agreed loss to the first scrape of its keys, in ms: reports, claims and one second of
/// skew.
const CLAIM_MS: u64 = 3_000;

/// A node's direct observations of the other nodes.
#[derive(Debug)]
pub(super) struct QuorumView {
    pub(super) quorum: Quorum,
    /// When each incarnation was last heard from, or first seen.
    last_heard: BTreeMap<(usize, u64), u64>,
    /// The incarnations that are considered lost, and since when.
    lost: BTreeMap<(usize, u64), u64>,
    timeout_ms: u64,
    active: bool,
}

/// A message on a stream.
#[derive(Debug, Clone)]
pub(super) enum Frame {
    /// An ownership message and the sequence number that proves its age.
    Ownership(Bytes, u64),
    QuorumReport(QuorumReport, u64),
}

impl Cluster {
    pub(super) fn begin_quorum(&mut self, node: usize) {
        if self.script.class != Class::Majority {
            return;
        }
        let timeout_ms = self.rng.random_range(SILENCE_MS..SILENCE_MAX_MS);
        let mutant = self.quorum_mutant;
        let Some(running) = self.nodes.get_mut(&node) else { return };
        let quorum = Quorum::new(name_of(node), running.incarnation, self.now).with_mutant(mutant);
        running.quorum_view = Some(QuorumView {
            quorum,
            last_heard: BTreeMap::new(),
            lost: BTreeMap::new(),
            timeout_ms,
            active: false,
        });
    }

    /// Checks a node's lease, runs its failure detection and sends its reports.
    pub(super) fn tick_quorum(&mut self, node: usize) {
        if self.nodes.get(&node).is_none_or(|node| node.quorum_view.is_none()) {
            return;
        }
        self.check_lease(node);
        self.detect_failures(node);
        self.report(node);
    }

    /// Isolates a node that has lost its quorum.
    fn check_lease(&mut self, node: usize) {
        let now = self.now;
        let Some(running) = self.nodes.get_mut(&node) else { return };
        let Some(quorum_view) = &mut running.quorum_view else { return };
        let active = quorum_view.quorum.may_work(now, quorum_view.active);
        let lost_quorum = quorum_view.active && !active;
        quorum_view.active = active;
        running.machine.require_responses(true);
        if lost_quorum {
            self.log.trace(now, format_args!("node-{node} lost quorum"));
            self.input(node, Ownership::isolate);
        }
    }

    fn detect_failures(&mut self, node: usize) {
        let now = self.now;
        let Some(running) = self.nodes.get_mut(&node) else { return };
        let census = census(running, self.quorum_mutant == Some(Mutant::UnilateralChange));
        let Some(quorum_view) = &mut running.quorum_view else { return };
        let others = running
            .membership
            .members
            .iter()
            .filter(|(subject, member)| **subject != node && member.stage != Stage::Left);
        let instances: BTreeSet<(usize, u64)> =
            others.map(|(subject, member)| (*subject, member.incarnation)).collect();
        for instance in &instances {
            let last_heard = *quorum_view.last_heard.entry(*instance).or_insert(now);
            if now - last_heard >= quorum_view.timeout_ms {
                quorum_view.lost.entry(*instance).or_insert(now);
            }
        }
        quorum_view.lost.retain(|instance, _| instances.contains(instance));
        let lost = with_names(quorum_view.lost.keys());
        quorum_view.quorum.maintain_electorate(now, &census);
        let agreed = quorum_view
            .quorum
            .agreed(now, &lost)
            .into_iter()
            .map(|(name, incarnation)| (node_of(&name), incarnation))
            .collect();
        if running.membership.dead != agreed {
            running.membership.dead = agreed;
            self.update_view(node);
        }
    }

    fn report(&mut self, node: usize) {
        let now = self.now;
        let Some(running) = self.nodes.get_mut(&node) else { return };
        let Some(quorum_view) = &mut running.quorum_view else { return };
        let others = running
            .membership
            .members
            .iter()
            .filter(|(subject, member)| **subject != node && member.stage != Stage::Left);
        let peers: Vec<Peer> = others
            .map(|(subject, member)| Peer { name: name_of(*subject), generation: member.incarnation })
            .collect();
        let lost = with_names(quorum_view.lost.keys());
        let incarnation = running.incarnation;
        for (to, report) in quorum_view.quorum.report(now, &peers, &lost) {
            self.send_frame(node, node_of(&to), Frame::QuorumReport(report, incarnation));
        }
    }

    /// Sends a message. Under `majority`, a partition holds it back instead of dropping it.
    pub(super) fn send_frame(&mut self, from: usize, to: usize, frame: Frame) {
        let delivery = match self.script.class {
            Class::Majority => self.network.queue(&mut self.rng, self.now, from, to),
            _ => self.network.send(&mut self.rng, self.now, from, to),
        };
        if let Some((at, epoch)) = delivery {
            self.schedule_at(at, Event::Deliver { from, to, epoch, frame });
        }
    }

    /// Attaches the proof of age to an ownership message.
    pub(super) fn stamp(&self, from: usize, to: usize, frame: Bytes) -> Frame {
        let quorum_view = self.nodes.get(&from).and_then(|node| node.quorum_view.as_ref());
        Frame::Ownership(
            frame,
            quorum_view.map_or(0, |quorum_view| quorum_view.quorum.last_received(&name_of(to))),
        )
    }

    pub(super) fn receive_frame(&mut self, from: usize, to: usize, frame: Frame) {
        let now = self.now;
        // An expired lease must be detected before this message renews it.
        self.check_lease(to);
        match frame {
            Frame::QuorumReport(report, incarnation) => {
                self.contacts.insert((to, from));
                let considered_lost = self.is_considered_lost(from, to, incarnation);
                let Some(quorum_view) = self.nodes.get_mut(&to).and_then(|node| node.quorum_view.as_mut())
                else {
                    return;
                };
                let peer = Peer { name: name_of(from), generation: incarnation };
                quorum_view.quorum.receive(now, &peer, report, considered_lost);
                self.report(to);
            }
            Frame::Ownership(frame, stamp) => {
                let quorum_view = self.nodes.get(&to).and_then(|node| node.quorum_view.as_ref());
                if quorum_view.is_none_or(|quorum_view| quorum_view.quorum.is_fresh(now, stamp)) {
                    self.deliver(from, to, &frame);
                }
            }
        }
    }

    /// Records a sign of life. Returns whether the sender is still considered lost.
    fn is_considered_lost(&mut self, from: usize, to: usize, incarnation: u64) -> bool {
        let now = self.now;
        let Some(quorum_view) = self.nodes.get_mut(&to).and_then(|node| node.quorum_view.as_mut()) else {
            return false;
        };
        let instance = (from, incarnation);
        quorum_view.last_heard.insert(instance, now);
        if quorum_view.lost.get(&instance).is_some_and(|since| now - since > IN_FLIGHT_GRACE_MS) {
            quorum_view.lost.remove(&instance);
        }
        quorum_view.lost.contains_key(&instance)
    }

    /// Simulates a refused connection to a node whose process has exited.
    pub(super) fn simulate_connection_refused(&mut self, node: usize, subject: usize, incarnation: u64) {
        if self.nodes.get(&subject).is_some_and(|subject| subject.incarnation == incarnation) {
            return;
        }
        let now = self.now;
        if let Some(quorum_view) = self.nodes.get_mut(&node).and_then(|node| node.quorum_view.as_mut()) {
            quorum_view.lost.entry((subject, incarnation)).or_insert(now);
        }
    }

    /// Returns whether a node that is completing its view may work. The first node founds the electorate.
    pub(super) fn has_lease(&mut self, node: usize, synced: &[usize]) -> bool {
        let now = self.now;
        let first = synced.is_empty() && self.nodes.len() == 1;
        let Some(running) = self.nodes.get_mut(&node) else { return false };
        let Some(quorum_view) = &mut running.quorum_view else { return true };
        if first && quorum_view.quorum.state().is_none() {
            quorum_view.quorum.bootstrap(now, Nodes::from([(name_of(node), running.incarnation)]));
        }
        quorum_view.quorum.may_work(now, quorum_view.active)
    }

    /// Returns whether a leaving node must still wait for its removal from the electorate.
    pub(super) fn is_still_voter(&self, node: usize) -> bool {
        let Some(running) = self.nodes.get(&node) else { return false };
        let Some(quorum_view) = running.quorum_view.as_ref().filter(|quorum_view| quorum_view.active) else {
            return false;
        };
        let within_timeout =
            running.leave_started_at.is_some_and(|started_at| self.now - started_at < LEAVE_TIMEOUT_MS);
        let others = running
            .membership
            .members
            .iter()
            .any(|(subject, member)| *subject != node && member.stage == Stage::Participant);
        within_timeout && others && !quorum_view.quorum.may_leave()
    }

    pub(super) fn cut_majority(&mut self, sides: u32) {
        let (heal, end) =
            (self.script.heal_ms() + START_MS, self.now + SILENCE_MAX_MS + CONVERGE_MS + CLAIM_MS);
        let voters = self.script.initial_nodes();
        let voters_on_one_side = (0..voters).filter(|node| (sides >> node) & 1 == 1).count();
        let divided_evenly = voters_on_one_side * 2 == voters;
        match self.script.sole_partition() {
            Some(_) if !divided_evenly => self.log.fault(self.now, end),
            Some(_) => self.log.fault(self.now, heal + HEALED_MS),
            // Other operations may keep the cluster from working until all of them have ended.
            None => self.log.fault(
                self.now.min(START_MS + self.script.first_op_ms()),
                self.script.last_op_ms() + START_MS + HEALED_MS + DETECT_MS.end(),
            ),
        }
    }

    /// Returns whether so many voters are permanently gone that the cluster correctly ends up idle.
    pub(super) fn has_lost_majority(&self) -> bool {
        let states = || {
            self.nodes
                .iter()
                .filter_map(|(node, running)| Some((*node, running.quorum_view.as_ref()?.quorum.state()?)))
        };
        let Some(latest) = states().map(|(_, state)| state).max_by_key(|state| state.epoch) else {
            return self.script.class == Class::Majority;
        };
        let is_voter = |node: usize, state: &crate::quorum::State| {
            latest.nodes.contains_key(&name_of(node)) && !state.amnesic
        };
        states().filter(|(node, state)| is_voter(*node, state)).count() <= latest.nodes.len() / 2
    }

    pub(super) fn sever(&mut self, from: usize, to: usize) {
        self.network.severed.insert((from, to));
    }

    /// Ends all partitions and delivers the held messages, unless their streams have timed out.
    pub(super) fn release_delayed(&mut self) {
        self.network.severed.clear();
        for (since, event) in std::mem::take(&mut self.delayed) {
            if self.now - since < STREAM_TIMEOUT_MS {
                let delay = self.rng.random_range(0..50);
                self.schedule_at(self.now + delay, event);
            }
        }
    }

    /// Verifies that no two nodes may start slots of a key at the same time.
    pub(super) fn check_owners(&mut self, node: usize, domain: &Name, key: u64) {
        if self.script.class != Class::Majority {
            return;
        }
        let address = (domain.clone(), key);
        let holds_lease = |other: &super::node::Node| {
            other.loops.get(&address).is_some_and(|open| !open.stopping)
                && other.scrape_until_ms(self.now) > self.now
        };
        let second = self
            .nodes
            .values()
            .find(|other| other.index != node && holds_lease(other))
            .map(|other| other.index);
        if let Some(second) = second {
            self.log.violation(format!(
                "key {key:x} is held by node-{node} and node-{second} at {}",
                self.now - START_MS
            ));
        }
    }
}

fn with_names<'a>(instances: impl Iterator<Item = &'a (usize, u64)>) -> Vec<(Name, u64)> {
    instances.map(|(node, incarnation)| (name_of(*node), *incarnation)).collect()
}

/// Returns the cluster as a node sees it. With an injected fault, viewers count as well.
fn census(node: &super::node::Node, viewers: bool) -> Census {
    let Some(quorum_view) = &node.quorum_view else { return Census::default() };
    let members = || node.membership.members.iter();
    let is_present = |stage| stage == Stage::Participant || (viewers && stage == Stage::Viewer);
    let present = members().filter(|(subject, member)| {
        is_present(member.stage) && !quorum_view.lost.contains_key(&(**subject, member.incarnation))
    });
    let leaving = members().filter(|(_, member)| matches!(member.stage, Stage::Terminating | Stage::Left));
    Census {
        present: present.map(|(subject, member)| (name_of(*subject), member.incarnation)).collect(),
        leaving: leaving.map(|(subject, _)| name_of(*subject)).collect(),
        forgotten: BTreeSet::new(),
    }
}
