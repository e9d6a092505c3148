//! Seeded simulation of the ordering rule, with the real queue and coordinator. Sources move between nodes,
//! nodes crash, leave and return, the receiver fails, and rounds overlap with all of that. The receiver must
//! get every payload once, and each source's payloads in time order.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use hashbrown::{HashMap, HashSet};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::time::Instant;

use super::{BacklogReport, Coordinator, PeerState, Round};
use crate::queue::{Coordination, DiskBacklog, DiskIndex, Limits, Phase, Queue};
use crate::testing::{OVERHEAD, Rows};

const NODES: usize = 4;
const SOURCES: u64 = 3;
const BATCH_BYTES: usize = OVERHEAD + 8;

/// A round that still needs the reports of `remaining`.
struct OpenRound {
    round: Round,
    remaining: Vec<usize>,
    peers: BTreeMap<String, PeerState>,
}

struct Process {
    queue: Queue<Rows>,
    coordinator: Coordinator,
    /// The records that exist only on disk.
    unread: VecDeque<u64>,
    round: Option<OpenRound>,
}

#[derive(Default)]
struct Node {
    process: Option<Process>,
    /// Whether the node stopped without transferring its backlog.
    has_crashed: bool,
    disk: BTreeMap<u64, Rows>,
    next_record: u64,
}

impl Node {
    fn start(&mut self, coordination: Coordination, now: Instant) {
        // The front is tiny, so that most payloads pass through the disk. Held ones are parked.
        let limits = Limits {
            front: 3 * BATCH_BYTES,
            front_while_failing: BATCH_BYTES,
            total: 100 * BATCH_BYTES,
            deadline: Duration::ZERO,
            spill_after: Duration::ZERO,
            disk: true,
            order: crate::SendOrder::Strict,
        };
        let mut queue = Queue::new(limits, 1, 1);
        queue.set_coordination(coordination);
        let mut index = DiskIndex::default();
        self.disk.iter().for_each(|(record, rows)| index.push(rows.source, *record, rows.time));
        queue.load_index(index);
        queue
            .finish_write(if self.disk.is_empty() { DiskBacklog::Drained } else { DiskBacklog::Unread }, now);
        let (coordinator, unread) = (Coordinator::new(Duration::MAX), self.disk.keys().copied().collect());
        self.process = Some(Process { queue, coordinator, unread, round: None });
        self.has_crashed = false;
    }

    /// Does what one round of the spool does.
    fn spool(&mut self, read: usize, now: Instant) {
        let Some(Process { queue, unread, .. }) = &mut self.process else { return };
        for record in queue.take_acknowledged() {
            self.disk.remove(&record);
        }
        let read = if queue.read_capacity() > 0 { read } else { 0 };
        let mut written = Vec::new();
        for write in queue.begin_write(now, Phase::Final, usize::MAX) {
            self.next_record += 1;
            self.disk.insert(self.next_record, write.payload);
            unread.extend(write.front.is_none().then_some(self.next_record));
            written.push((write, self.next_record));
        }
        queue.mark_written(written);
        let parked = queue.select_parked(0).into_iter();
        queue.unpark(parked.map(|parked| (parked, Some(self.disk[&parked.record]))).collect(), now);
        let records = unread.drain(..read.min(unread.len()));
        queue.push_replayed(records.map(|record| (record, self.disk[&record])).collect(), now);
        queue.finish_write(if unread.is_empty() { DiskBacklog::Drained } else { DiskBacklog::Unread }, now);
    }

    fn stop(&mut self, now: Instant) {
        self.spool(0, now);
        self.process = None;
    }
}

struct Simulation {
    coordination: Coordination,
    rng: StdRng,
    now: Instant,
    nodes: Vec<Node>,
    owners: HashMap<u64, usize>,
    time: i64,
    is_outage: bool,
    produced: Vec<(u64, i64)>,
    received: Vec<(u64, i64)>,
}

impl Simulation {
    fn running(&self) -> Vec<usize> {
        (0..NODES).filter(|node| self.nodes[*node].process.is_some()).collect()
    }

    fn queue(&mut self, node: usize) -> Option<&mut Queue<Rows>> {
        self.nodes[node].process.as_mut().map(|process| &mut process.queue)
    }

    fn acquire(&mut self, node: usize, source: u64) {
        if let Some(queue) = self.queue(node) {
            queue.pause(source);
            queue.resume(source);
            self.owners.insert(source, node);
        }
    }

    fn scrape(&mut self, source: u64) {
        self.time += 1;
        let (time, now) = (self.time, self.now);
        if let Some(queue) = self.owners.get(&source).copied().and_then(|owner| self.queue(owner)) {
            queue.enqueue(Rows { source, time, rows: 1 }, now).unwrap();
            self.produced.push((source, time));
        }
    }

    fn send(&mut self, node: usize) {
        let (is_outage, now) = (self.is_outage, self.now);
        let Some(queue) = self.queue(node) else { return };
        let Some((rows, _)) = queue.peek(0, 0) else { return };
        if is_outage {
            queue.mark_failing();
            queue.release(0);
        } else {
            queue.complete(0, 1, 0, now);
            self.received.push((rows.source, rows.time));
        }
    }

    fn stop(&mut self, node: usize, is_crash: bool) {
        let others: Vec<usize> = self.running().into_iter().filter(|other| *other != node).collect();
        if self.nodes[node].process.is_none() {
            return;
        }
        self.nodes[node].stop(self.now);
        self.owners.retain(|_, owner| *owner != node);
        self.nodes[node].has_crashed = is_crash || others.is_empty();
        if !self.nodes[node].has_crashed {
            // Any node may get any part of the backlog, in any order.
            for rows in std::mem::take(&mut self.nodes[node].disk).into_values() {
                let (successor, now) = (others[self.rng.random_range(0..others.len())], self.now);
                self.queue(successor).unwrap().adopt(vec![rows], now).unwrap();
                if !self.queue(successor).unwrap().has_capacity() {
                    self.nodes[successor].spool(0, now);
                }
            }
        }
    }

    /// Begins a round, queries one peer, or ends the round.
    fn coordinate(&mut self, node: usize) {
        let remaining: Vec<usize> = self.running().into_iter().filter(|other| *other != node).collect();
        let crashed = (0..NODES).filter(|other| self.nodes[*other].has_crashed);
        let peers =
            crashed.map(|other| (other.to_string(), PeerState::Missing(Duration::ZERO, None))).collect();
        let Some(process) = &mut self.nodes[node].process else { return };
        let Some(mut open) = process.round.take() else {
            let (epoch, sources) = process.queue.awaiting_peers(usize::MAX);
            let round = Round { sources, epoch, ..Round::default() };
            process.round = Some(OpenRound { round, remaining, peers });
            return;
        };
        let Some(peer) = open.remaining.pop() else {
            let decision = process.coordinator.decide(&open.round, &open.peers, self.now);
            process.queue.apply_peer_limits(open.round.epoch, decision.limits);
            return;
        };
        let sources: HashSet<u64> = open.round.sources.iter().copied().collect();
        // A peer that has restarted during the round counts as unresponsive; see `restart`.
        let state = self.queue(peer).map_or(PeerState::Unresponsive, |queue| {
            let mut oldest = HashMap::new();
            queue.find_oldest(&sources, &mut oldest);
            PeerState::Reported(BacklogReport { oldest: Vec::from_iter(oldest), ..BacklogReport::default() })
        });
        open.peers.entry(peer.to_string()).or_insert(state);
        self.nodes[node].process.as_mut().unwrap().round = Some(open);
    }

    /// Starts a node. A round is valid only if no member has changed during it.
    fn restart(&mut self, node: usize) {
        self.nodes[node].start(self.coordination, self.now);
        let rounds = self.nodes.iter_mut().filter_map(|other| other.process.as_mut()?.round.as_mut());
        for open in rounds {
            open.peers.insert(node.to_string(), PeerState::Unresponsive);
        }
    }

    fn step(&mut self) {
        let (node, source) = (self.rng.random_range(0..NODES), self.rng.random_range(0..SOURCES));
        match self.rng.random_range(0..200) {
            0 => self.stop(node, true),
            1 | 2 => self.stop(node, false),
            3..20 if self.nodes[node].process.is_none() => self.restart(node),
            20 | 21 => self.is_outage = !self.is_outage,
            22..30 => self.acquire(node, source),
            30..50 => self.scrape(source),
            50..80 => self.nodes[node].spool(self.rng.random_range(1..4), self.now),
            80..120 => self.send(node),
            _ => self.coordinate(node),
        }
    }

    /// Runs a random schedule, then lets every node return and the receiver recover.
    fn run(seed: u64, coordination: Coordination) -> Self {
        let mut simulation = Self {
            coordination,
            rng: StdRng::seed_from_u64(seed),
            now: Instant::now(),
            nodes: (0..NODES).map(|_| Node::default()).collect(),
            owners: HashMap::new(),
            time: 0,
            is_outage: false,
            produced: Vec::new(),
            received: Vec::new(),
        };
        (0..NODES).for_each(|node| simulation.restart(node));
        (0..1500).for_each(|_| simulation.step());
        simulation.is_outage = false;
        for node in (0..NODES).cycle().take(20_000) {
            if simulation.received.len() >= simulation.produced.len() {
                break;
            }
            if simulation.nodes[node].process.is_none() {
                simulation.restart(node);
            }
            simulation.nodes[node].spool(3, simulation.now);
            simulation.coordinate(node);
            simulation.send(node);
        }
        simulation
    }

    /// Returns whether each source's payloads arrived once and in order.
    fn verify(mut self) -> bool {
        self.produced.sort_by_key(|(source, _)| *source);
        self.received.sort_by_key(|(source, _)| *source);
        self.produced == self.received
    }
}

#[test]
fn every_payload_arrives_once_and_in_order() {
    for seed in 0..200 {
        assert!(Simulation::run(seed, Coordination::Holds).verify(), "seed {seed}");
    }
}

#[test]
fn schedules_reorder_payloads_without_holds() {
    let reordered = (0..20).filter(|seed| !Simulation::run(*seed, Coordination::Reports).verify());
    assert!(reordered.count() > 15);
}
