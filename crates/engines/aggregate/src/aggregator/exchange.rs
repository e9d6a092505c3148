//! The delivery of partials to the owners of their partitions.
//!
//! A request is the sender's ID and then, for any number of outboxes, the rule's hash, the partition and the
//! frames. A response is a bit set of the partitions that the node holds and then, for each of them and each
//! rule, the sender's mark and the last written window. A request without frames therefore finds the owners.
//! Requests can be lost or repeated without effect on the results.

use std::collections::BTreeMap;

use super::Aggregator;
use crate::PARTITIONS;
use crate::codec::{Reader, Writer};
use crate::partition::Merge;
use crate::rule::Rule;
use crate::stats::Problem;

/// No further frame is added to a request of this size.
const REQUEST_BYTES: usize = 8 << 20;

impl Aggregator {
    /// Returns the request to send to a peer now, if any.
    #[must_use]
    pub fn request(&self, peer: &str) -> Option<Vec<u8>> {
        let is_needed = |index: usize| {
            !self.held.contains(&index)
                && self.routes.get(&index).is_none_or(|owner| owner == peer)
                && self.states.iter().any(|state| !state.outboxes[index].is_empty())
        };
        let is_owner = |index: usize| self.routes.get(&index).is_some_and(|owner| owner == peer);
        (0..PARTITIONS).any(is_needed).then(|| self.encode_request(is_owner))
    }

    fn encode_request(&self, is_included: impl Fn(usize) -> bool) -> Vec<u8> {
        let mut out = Writer::versioned();
        out.fixed(self.sender);
        for state in &self.states {
            for (index, outbox) in state.outboxes.iter().enumerate() {
                if outbox.has_unmerged() && is_included(index) {
                    out.fixed(state.rule.hash);
                    out.count(index);
                    outbox.encode(&mut out, REQUEST_BYTES);
                }
            }
        }
        out.0
    }

    /// Merges the frames of a peer's request, and returns the response. Returns `None` if the request is
    /// malformed or this aggregator is not clustered.
    pub fn respond(&mut self, request: &[u8], now: i64) -> Option<Vec<u8>> {
        if self.settings.is_clustered { self.merge_request(request, now) } else { None }
    }

    fn merge_request(&mut self, request: &[u8], now: i64) -> Option<Vec<u8>> {
        let mut input = Reader::versioned(request)?;
        let sender = input.fixed()?;
        let admission = self.admission();
        while !input.is_empty() {
            let (hash, index, presumed_mark) = (input.fixed()?, input.partition()?, input.varint()?);
            let mut frames = Vec::new();
            while input.flag()? {
                frames.push((input.varint()?, input.time()?, input.bytes()?));
            }
            let Some(position) = self.states.iter().position(|state| state.rule.hash == hash) else {
                continue;
            };
            let (before, rest) = self.states.split_at_mut(position);
            let Some((state, after)) = rest.split_first_mut() else { continue };
            let groups = state.partition_groups();
            let Some(partition) = state.partitions.get_mut(&index) else { continue };
            // If earlier frames were lost with a previous owner, the response makes the sender repeat them.
            if partition.mark(sender) < presumed_mark {
                continue;
            }
            let rule: &Rule = &state.rule;
            let is_taken = |group: u64| {
                before.iter().chain(after.iter()).any(|other| {
                    other.rule.shares_output(rule)
                        && other.partitions.get(&index).is_some_and(|other| other.output.contains(group))
                })
            };
            let mut context =
                Merge { rule, now, admission, groups, is_taken: &is_taken, report: &mut state.report };
            for (sequence, window, payload) in frames {
                partition.merge((sender, sequence), window, payload, &mut context)?;
            }
        }
        let mut out = Writer::versioned();
        out.fixed(self.held.iter().map(|index| 1_u64 << index).sum());
        for state in &self.states {
            for (index, partition) in &state.partitions {
                out.fixed(state.rule.hash);
                out.count(*index);
                out.varint(partition.mark(sender));
                out.time(partition.output.written);
            }
        }
        Some(out.0)
    }

    /// Applies a peer's response. `None` means that the request failed.
    pub fn handle_response(&mut self, peer: &str, response: Option<&[u8]>) {
        self.routes.retain(|_, owner| owner.as_str() != peer);
        let Some(response) = response.and_then(Response::decode) else { return };
        for index in (0..PARTITIONS).filter(|index| response.held & (1_u64 << index) != 0) {
            if !self.held.contains(&index) {
                self.routes.insert(index, peer.to_owned());
                self.acknowledge(index, &response);
            }
        }
    }

    fn acknowledge(&mut self, index: usize, response: &Response) {
        for state in &mut self.states {
            let outbox = &mut state.outboxes[index];
            match response.progress.get(&(state.rule.hash, index)) {
                Some((merged, written)) => outbox.acknowledge(*merged, *written),
                None if outbox.is_empty() => {}
                None => {
                    outbox.is_blocked = true;
                    state.report.count(Problem::MissingOnPeer, 1);
                }
            }
        }
    }

    /// Forgets the owners that are not among `peers`.
    pub fn retain_peers(&mut self, peers: &[String]) {
        self.routes.retain(|_, owner| peers.contains(owner));
    }

    /// Returns whether the owners have merged all partials that they can merge.
    #[must_use]
    pub fn is_delivered(&self) -> bool {
        !(0..PARTITIONS).any(|index| self.has_unmerged(index))
    }

    fn has_unmerged(&self, index: usize) -> bool {
        self.states.iter().any(|state| state.outboxes[index].has_unmerged())
    }

    /// Delivers the frames for this node's own partitions.
    pub(super) fn exchange_locally(&mut self, now: i64) {
        while self.pending_bytes() > 0 {
            let request = self.encode_request(|index| self.held.contains(&index));
            let Some(response) = self.merge_request(&request, now).and_then(|bytes| Response::decode(&bytes))
            else {
                return;
            };
            for index in self.held.clone() {
                self.acknowledge(index, &response);
            }
            if !self.held.iter().any(|index| self.has_unmerged(*index)) {
                return;
            }
        }
    }
}

struct Response {
    /// One bit for each partition that the node holds.
    held: u64,
    /// The sender's mark and the last written window, by rule hash and partition.
    progress: BTreeMap<(u64, usize), (u64, i64)>,
}

impl Response {
    fn decode(bytes: &[u8]) -> Option<Self> {
        let mut input = Reader::versioned(bytes)?;
        let mut response = Self { held: input.fixed()?, progress: BTreeMap::new() };
        while !input.is_empty() {
            response.progress.insert((input.fixed()?, input.partition()?), (input.varint()?, input.time()?));
        }
        Some(response)
    }
}
