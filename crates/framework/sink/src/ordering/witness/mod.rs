//! Remembers which targets a peer has a backlog of, so that only those wait if it is lost.
//!
//! The list is too long for the membership record, and for every node to fetch. A few *witnesses* fetch it
//! while the peer is behind, and pass it on in their responses once the peer is absent. Without a list, every
//! target waits, except those that `handover` exempts.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, SystemTime};

use cluster::{Backlogs, LostNode, Peer, State};
use delivery::MAX_ROUND_SOURCES;
use tokio::time::Instant;

use super::messages::AbsentBacklog;

/// The number of witnesses of a node.
const WITNESSES: usize = 3;
/// A list is valid if it was requested at most this long before its node's last sign of life.
const MAX_LIST_AGE: Duration = Duration::from_secs(3);
/// A node may have worked for this long after its last sign of life.
const MAX_SILENT_WORK: Duration = Duration::from_secs(1);
/// Nodes disagree by up to this much about the time of one loss.
const SAME_LOSS_WITHIN: Duration = Duration::from_secs(15);
/// The maximum number of absent nodes whose lists are kept. The latest are.
const MAX_ABSENT: usize = 64;

/// The sources of a node's backlog at some time.
struct SourceList {
    at: Instant,
    sources: BTreeSet<u64>,
}

impl SourceList {
    fn is_of_loss_within(&self, period: Duration, now: Instant) -> bool {
        now - self.at <= period.saturating_add(SAME_LOSS_WITHIN)
    }
}

/// What is known about the process of a member.
struct Member {
    started: SystemTime,
    list: Option<SourceList>,
    /// The earliest time at which a transfer may have added sources that the list lacks.
    transfer_after: Option<Instant>,
    /// Until then, it may have a queue of its previous process that it has not opened.
    has_participated: bool,
    /// Whether it is behind, or was since it began to leave.
    has_backlog: bool,
}

impl Member {
    fn new(started: SystemTime) -> Self {
        Self { started, list: None, transfer_after: None, has_participated: false, has_backlog: false }
    }

    fn into_current_list(self, last_heard: Instant) -> Option<SourceList> {
        let is_complete = self.transfer_after.is_none_or(|after| last_heard + MAX_SILENT_WORK < after);
        self.list.filter(|list| is_complete && list.at + MAX_LIST_AGE >= last_heard)
    }
}

/// The backlogs of other nodes, for one endpoint.
#[derive(Default)]
pub(super) struct Witness {
    members: BTreeMap<String, Member>,
    absent: BTreeMap<String, SourceList>,
    updated_at: Option<Instant>,
    /// When a node was last seen leaving with a backlog, which it may have transferred to any member.
    transfer_at: Option<Instant>,
}

impl Witness {
    /// Follows the membership. `was_behind` judges what a node has published.
    pub(super) fn update(
        &mut self,
        members: &[Peer],
        lost: &[LostNode],
        was_behind: impl Fn(&Backlogs) -> bool,
        now: Instant,
    ) {
        let mut departed = std::mem::take(&mut self.members);
        let mut is_transferring = false;
        for peer in members {
            let is_known = departed.get(&peer.name).is_some_and(|known| known.started == peer.started);
            let known = if is_known { departed.remove(&peer.name) } else { None };
            let mut member = known.unwrap_or_else(|| Member::new(peer.started));

            let is_leaving = peer.state == State::Terminating;
            member.has_backlog = was_behind(&peer.backlogs) || is_leaving && member.has_backlog;
            is_transferring |= is_leaving && member.has_backlog;

            if peer.state == State::Participant {
                member.has_participated = true;
                self.absent.remove(&peer.name);
            }
            self.members.insert(peer.name.clone(), member);
        }

        let previous_update = self.updated_at.replace(now).unwrap_or(now);
        let has_left = departed
            .iter()
            .any(|(name, member)| member.has_backlog && lost.iter().all(|node| node.name != *name));
        if has_left || is_transferring {
            self.transfer_at = Some(now);
            for member in self.members.values_mut().chain(departed.values_mut()) {
                member.transfer_after.get_or_insert(previous_update);
            }
        }

        for node in lost {
            let Some(member) = departed.remove(&node.name) else { continue };
            let Some(last_heard) = now.checked_sub(node.silent_for) else { continue };

            if was_behind(&node.backlogs) {
                self.absent.remove(&node.name);
                if let Some(list) = member.into_current_list(last_heard) {
                    self.record_absent(node.name.clone(), list.sources, last_heard);
                }
            } else if member.has_participated {
                // A peer may report it as absent nevertheless, from an older record or its stored list.
                self.record_absent(node.name.clone(), [], last_heard);
            }
        }
    }

    /// Records the list that `peer` returned for a request at the time `at`.
    pub(super) fn record_list(&mut self, peer: &Peer, sources: Option<Vec<u64>>, at: Instant) {
        let sources = sources.filter(|_| Some(at) > self.transfer_at);

        if let Some(member) = self.member_mut(peer) {
            member.list = sources.map(|sources| SourceList { at, sources: BTreeSet::from_iter(sources) });
            member.transfer_after = None;
        }
    }

    fn member_mut(&mut self, peer: &Peer) -> Option<&mut Member> {
        self.members.get_mut(&peer.name).filter(|member| member.started == peer.started)
    }

    /// Adds sources to the backlog with which `node` disappeared at the time `at`.
    pub(super) fn record_absent(
        &mut self,
        node: String,
        sources: impl IntoIterator<Item = u64>,
        at: Instant,
    ) {
        let list = self.absent.entry(node).or_insert(SourceList { at, sources: BTreeSet::new() });
        list.at = list.at.max(at);
        list.sources.extend(sources);

        self.absent.retain(|_, list| list.sources.len() <= MAX_ROUND_SOURCES);
        if self.absent.len() > MAX_ABSENT {
            let oldest = self.absent.values().map(|list| list.at).min();
            self.absent.retain(|_, list| Some(list.at) > oldest);
        }
    }

    /// Forgets the lists of nodes that have been absent for longer than anything waits for them.
    pub(super) fn expire(&mut self, wait: Duration, now: Instant) {
        self.absent.retain(|_, list| list.is_of_loss_within(wait, now));
    }

    /// Returns the absent nodes that have a list.
    pub(super) fn listed_nodes(&self) -> Vec<String> {
        self.absent.keys().cloned().collect()
    }

    /// Returns the lists of absent nodes that a peer lacks, as far as they fit into one response.
    pub(super) fn share(&self, known: &[String], now: Instant) -> Vec<AbsentBacklog> {
        let mut capacity = MAX_ROUND_SOURCES;
        let mut backlogs = Vec::new();

        for (node, list) in self.absent.iter().filter(|(node, _)| !known.contains(node)) {
            let Some(rest) = capacity.checked_sub(list.sources.len()) else { continue };
            capacity = rest;

            let ago_ms = (now - list.at).as_millis() as u64;
            let sources = list.sources.iter().copied().collect();
            backlogs.push(AbsentBacklog { node: node.clone(), ago_ms, sources });
        }
        backlogs
    }

    /// Keeps the lists that a peer has shared, so that they outlive their witnesses in a rollout.
    pub(super) fn inherit(&mut self, backlogs: Vec<AbsentBacklog>, now: Instant) {
        for AbsentBacklog { node, ago_ms, sources } in backlogs {
            let Some(at) = now.checked_sub(Duration::from_millis(ago_ms)) else { continue };
            if self.members.get(&node).is_none_or(|member| !member.has_participated) {
                self.record_absent(node, sources, at);
            }
        }
    }

    /// Returns those of `sources` that `node` had a backlog of when it disappeared `ago`, if that is known.
    pub(super) fn select(
        &self,
        node: &str,
        ago: Duration,
        sources: &[u64],
        now: Instant,
    ) -> Option<Vec<u64>> {
        let list = self.absent.get(node).filter(|list| list.is_of_loss_within(ago, now))?;
        Some(sources.iter().copied().filter(|source| list.sources.contains(source)).collect())
    }
}

/// Returns the members that this node is a witness of: those that precede it by name.
pub(super) fn witnessed(members: &[Peer]) -> Vec<&Peer> {
    let own_index = members.iter().position(|member| member.is_self).unwrap_or(0);
    let (before, after) = members.split_at(own_index);

    after.iter().skip(1).chain(before).rev().take(WITNESSES).collect()
}
