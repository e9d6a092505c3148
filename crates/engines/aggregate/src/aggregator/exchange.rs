//! The delivery of partials to the owners of their partitions.
//!
//! A request is the sender's ID and then, for any number of deliveries, the rule's hash, the partition and
//! frames. The [response](super::response) lists the partitions that the node holds, so a request without
//! frames finds the owners. Requests can be lost or repeated without effect on the results.
//!
//! The first delivery is a greeting without frames, which identifies the rules of the sender.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};

use super::configure::PROPAGATION_TIME;
use super::merge::Delivery;
use super::orphans::ORPHANS;
use super::response::{Notice, PeerStatus, Progress, Response};
use super::{Aggregator, node_hash};
use crate::attendance::{self, PeerProcess, ProcessId};
use crate::codec::{MESSAGE_VERSION, Reader, Writer};
use crate::directory::Directory;
use crate::ending::Ending;
use crate::rule::{Kind, Output};
use crate::stats::Problem;
use crate::{PARTITIONS, Timestamps, retention, window_end};

/// No further frame is added to a request of this size.
pub(super) const REQUEST_BYTES: usize = 8 << 20;
/// The same for this node's own partitions, where more requests cost nothing.
const LOCAL_REQUEST_BYTES: usize = 256 << 10;
/// The rule hash of the greeting, whose mark is the hash of the sender's rules.
const GREETING: u64 = 0;
/// The rule hash of the announcement that the sender has delivered its last partials. Its mark is the
/// sender's [`ProcessId`].
const DEPARTURE: u64 = 1;
/// The minimum time between requests that only poll the rules of a peer.
const POLL_INTERVAL: i64 = 750;

/// What a peer has last reported.
pub(super) struct Peer {
    pub(super) directory: Directory,
    pub(super) timestamps: Timestamps,
    pub(super) responded_at: i64,
}

/// What a request has contained apart from its frames.
struct MergedRequest {
    sender: u64,
    /// The hash of the sender's rules.
    rules: u64,
    /// The partitions that it had frames for.
    partitions: BTreeSet<usize>,
}

impl Peer {
    /// Whether the peer aggregates nothing across nodes, which is also its last response when it removes the
    /// component.
    pub(super) fn has_no_rules(&self) -> bool {
        self.directory.ids.is_empty()
    }
}

/// Encodes a delivery without frames.
fn encode_announcement(rule: u64, mark: u64, out: &mut Writer) {
    out.fixed(rule);
    out.count(0);
    out.varint(mark);
    out.flag(crate::outbox::END_OF_FRAMES);
}

impl Aggregator {
    /// Returns the request to send to a peer now, if any.
    #[must_use]
    pub fn request(&self, name: &str) -> Option<Vec<u8>> {
        let is_needed = |index: usize| {
            !self.held.contains(&index)
                && self.routes.get(&index).is_none_or(|owner| owner == name)
                && self.states.iter().any(|state| !state.outboxes[index].is_empty())
        };
        let is_owner = |index: usize| self.routes.get(&index).is_some_and(|owner| owner == name);

        let peer = self.peers.get(name);
        let directory = peer.map_or(&self.rules.directory, |peer| &peer.directory);
        let is_poll_due = peer.is_none_or(|peer| (self.now - peer.responded_at).abs() >= POLL_INTERVAL);

        (is_poll_due || (0..PARTITIONS).any(is_needed) || self.awaits_confirmation(name))
            .then(|| self.encode_request(directory, REQUEST_BYTES, is_owner))
    }

    /// Whether a peer could confirm an unwritten window of this node by now, and has not.
    fn awaits_confirmation(&self, name: &str) -> bool {
        let scrape_time = attendance::scrape_time(self.settings.delay);

        self.states.iter().filter(|state| state.rule.outputs != [Output::Total]).any(|state| {
            let Kind::Window(interval) = state.rule.kind else { return false };
            let window = window_end(self.now - scrape_time, interval) - interval;

            state.partitions.iter().any(|(index, partition)| {
                partition.output.written < window
                    && self.attendance.awaits(name, *index, window + scrape_time)
            })
        })
    }

    /// Records for which partitions all that was collected up to the last tick is merged.
    pub(super) fn record_deliveries(&mut self) {
        for index in 0..PARTITIONS {
            if !self.has_unmerged(index) {
                self.delivered[index] = self.now;
            }
        }
    }

    /// Makes the next requests announce that this node, which its peers know as `own`, has delivered its last
    /// partials. They then take its restart for a planned one.
    pub fn depart(&mut self, own: &PeerProcess) {
        self.departed_as = Some(ProcessId::of(own));
        self.poll_peers_now();
    }

    /// Makes the next requests due, so that they announce the rules of this node.
    pub(super) fn poll_peers_now(&mut self) {
        for peer in self.peers.values_mut() {
            peer.responded_at = peer.responded_at.min(self.now - POLL_INTERVAL);
        }
    }

    /// Returns the hash under which a node with this `directory` accepts the partials of each rule.
    fn hashes_on(&self, directory: &Directory) -> Vec<u64> {
        self.states.iter().map(|state| directory.recipient(state.rule.id)).collect()
    }

    /// Returns a request that has only the greeting.
    pub(super) fn start_request(&self) -> Writer {
        let mut out = Writer(vec![MESSAGE_VERSION]);
        out.fixed(self.sender);

        encode_announcement(GREETING, self.rules.directory.hash(), &mut out);
        out
    }

    fn encode_request(
        &self,
        directory: &Directory,
        max_bytes: usize,
        is_included: impl Fn(usize) -> bool,
    ) -> Vec<u8> {
        let mut out = self.start_request();
        if let Some(ProcessId(process)) = self.departed_as {
            encode_announcement(DEPARTURE, process, &mut out);
        }

        let mut frames = Vec::new();
        for (state, hash) in self.states.iter().zip(self.hashes_on(directory)) {
            for (_, outbox) in state.outboxes.iter().enumerate().filter(|(index, _)| is_included(*index)) {
                frames.extend(outbox.unmerged().map(|frame| (frame, outbox, hash)));
            }
        }

        // Siblings share their marks, so a frame must not precede an earlier one of another rule.
        frames.sort_unstable_by_key(|(frame, ..)| frame.sequence);
        for (frame, outbox, hash) in frames {
            if out.0.len() >= max_bytes {
                break;
            }
            out.fixed(hash);
            outbox.encode(frame, &mut out);
        }
        out.0
    }

    /// Merges the frames of a peer's request, and returns the response. Returns `None` if the request is
    /// malformed or this aggregator is not clustered.
    pub fn respond(&mut self, request: &[u8], now: i64) -> Option<Vec<u8>> {
        if !self.settings.is_clustered {
            return None;
        }

        let merged = self.merge_request(request, now)?;
        self.record_deliveries();
        Some(self.response_to(&merged).encode(merged.rules))
    }

    fn merge_request(&mut self, request: &[u8], now: i64) -> Option<MergedRequest> {
        let mut input = Reader(request.strip_prefix(&[MESSAGE_VERSION])?);
        let sender = input.fixed()?;

        let partitions = self.states.iter().flat_map(|state| state.partitions.values());
        let used: usize = partitions.map(|partition| partition.output.bytes).sum();
        let free_bytes = Cell::new(self.group_memory.saturating_sub(used));

        let greeting = Delivery::decode(&mut input, &mut self.member_lists)?;
        let rules = (greeting.rule == GREETING).then_some(greeting.presumed_mark)?;
        self.record_announcement(rules, now);

        let mut merged = MergedRequest { sender, rules, partitions: BTreeSet::new() };
        while !input.is_empty() {
            let delivery = Delivery::decode(&mut input, &mut self.member_lists)?;

            if delivery.rule == DEPARTURE {
                self.attendance.dismiss(ProcessId(delivery.presumed_mark), now);
            } else if delivery.rule == ORPHANS {
                self.adopt_orphans(&delivery)?;
            } else {
                merged.partitions.insert(delivery.partition);
                self.merge_delivery(sender, &delivery, &free_bytes, now)?;
            }
        }
        Some(merged)
    }

    fn response_to(&self, request: &MergedRequest) -> Response {
        let mut progress = BTreeMap::new();
        let mut duplicates = Vec::new();

        for state in &self.states {
            for (index, partition) in &state.partitions {
                let merged = partition.mark(request.sender);
                let written = partition.output.written;
                progress.insert((state.rule.id.hash, *index), Progress { merged, written });

                // A list can be long, so it is sent once per window instead of with each poll.
                if request.partitions.contains(index) {
                    duplicates.extend(partition.duplicates.series());
                }
            }
        }

        let status = PeerStatus {
            timestamps: self.settings.timestamps,
            directory: self.rules.directory.clone(),
            retired: Ending::retired_rules(&self.rules.endings(), self.now),
            lost_until: self.discarded_until,
            delivered: self.delivered,
            duplicates,
        };
        let held = self.held.iter().map(|index| 1_u64 << index).sum();
        let mut response = Response { status, held, progress };

        for state in &self.states {
            for (index, floor) in self.held.iter().filter_map(|index| Some((*index, state.floor_of(*index)?)))
            {
                response.add_notice(Notice::Floor, state.rule.id.hash, index, floor);
            }
        }
        for (rule, index, written) in self.pauses.forfeits() {
            response.add_notice(Notice::Forfeit, rule, index, written);
        }
        response
    }

    /// Applies a peer's response. `None` means that the request failed.
    pub fn handle_response(&mut self, name: &str, response: Option<&[u8]>) {
        self.routes.retain(|_, owner| owner.as_str() != name);
        for state in self.states.iter_mut().filter(|state| !state.rule.peers.is_empty()) {
            state.report.count(Problem::MissingOnPeer, 1);
        }

        let Some(response) = response.and_then(|bytes| Response::decode(bytes, &self.rules.directory)) else {
            return;
        };

        self.apply_status(name, &response.status);

        let PeerStatus { directory, timestamps, .. } = &response.status;
        let peer = Peer { directory: directory.clone(), timestamps: *timestamps, responded_at: self.now };
        let hashes = self.hashes_on(&peer.directory);
        self.peers.insert(name.to_owned(), peer);

        self.yield_to(&response, &hashes);
        self.pauses.confirm(name);

        let node = node_hash(name);
        for index in 0..PARTITIONS {
            if response.holds(index) && !self.held.contains(&index) {
                self.routes.insert(index, name.to_owned());
                self.acknowledge(index, node, &response, &hashes);
            }

            for (state, hash) in self.states.iter_mut().zip(&hashes) {
                if let Some(written) = response.notice(Notice::Forfeit, *hash, index) {
                    state.outboxes[index].repeat_unwritten(node, written, &mut self.sequence);
                }
            }
        }
    }

    fn apply_status(&mut self, name: &str, status: &PeerStatus) {
        if !self.peers.contains_key(name) {
            self.meet_rules(&status.directory);
            self.meet_rules(&status.retired);
        }

        self.attendance.confirm(name, status.delivered);
        // The limit keeps a wrong clock from omitting windows for long.
        self.attendance.record_loss(status.lost_until.min(self.now + PROPAGATION_TIME));
        self.isolate(&status.duplicates);
    }

    fn isolate(&mut self, duplicates: &[u64]) {
        self.isolated.extend(duplicates, self.now + retention(self.rules.longest_interval()));
    }

    /// Records that a peer scrapes targets, but does not have the component.
    pub fn handle_absence(&mut self, name: &str) {
        self.handle_response(name, None);

        self.pauses.confirm(name);

        let timestamps = self.settings.timestamps;
        let peer = Peer { directory: Directory::default(), timestamps, responded_at: self.now };
        self.peers.insert(name.to_owned(), peer);
    }

    /// Records that a peer has no samples for the windows of this node, so that none lacks them.
    pub fn handle_idle_peer(&mut self, name: &str) {
        self.handle_response(name, None);
        self.pauses.confirm(name);
        self.attendance.confirm(name, [self.now; PARTITIONS]);
    }

    fn acknowledge(&mut self, index: usize, owner: u64, response: &Response, hashes: &[u64]) {
        for (state, hash) in self.states.iter_mut().zip(hashes) {
            let Kind::Window(interval) = state.rule.kind else { continue };
            let outbox = &mut state.outboxes[index];

            match response.progress.get(&(*hash, index)) {
                Some(progress) => {
                    outbox.follow_owner(owner, response.notice(Notice::Floor, *hash, index));
                    outbox.acknowledge(progress.merged, progress.written, interval);
                }
                None if outbox.is_empty() => {}
                None => {
                    outbox.is_blocked = true;
                    state.report.count(Problem::MissingOnPeer, 1);
                }
            }
        }
    }

    /// Sets the other nodes of the cluster.
    pub fn set_peers(&mut self, peers: &[PeerProcess], now: i64) {
        let is_member = |name: &String| peers.iter().any(|peer| peer.name == *name);
        self.routes.retain(|_, owner| is_member(owner));
        self.peers.retain(|name, _| is_member(name));

        self.attendance.set_peers(peers, now);
        self.rivals.has_peers = !peers.is_empty();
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
        let hashes = self.hashes_on(&self.rules.directory);

        while self.pending_bytes() > 0 {
            let request = self.encode_request(&self.rules.directory, LOCAL_REQUEST_BYTES, |index| {
                self.held.contains(&index)
            });
            let Some(merged) = self.merge_request(&request, now) else { return };

            let response = self.response_to(&merged);
            self.isolate(&response.status.duplicates);

            for index in self.held.clone() {
                self.acknowledge(index, self.node, &response, &hashes);
            }
            if !self.held.iter().any(|index| self.has_unmerged(*index)) {
                return;
            }
        }
    }
}
