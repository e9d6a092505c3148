//! The records that wait to be sent, in one queue per peer and under one memory limit.

use std::collections::VecDeque;

use cluster::ownership::Name;
use component::{StateCharge, StateLimit};
use hashbrown::HashMap;

use super::message::{MAX_RECORD_BYTES, MESSAGE_BYTES, MovedState, Record};

/// Some input cannot wait for capacity, such as a flush upstream. It may exceed the limit by this factor.
const OVERFLOW_FACTOR: usize = 2;

/// The queues of all peers. A record counts towards the limit until [`Outbox::release`], also in flight.
pub(super) struct Outbox<S> {
    queues: HashMap<Name, Queue<S>>,
    /// Input above this size causes backpressure.
    max_bytes: usize,
    input_bytes: usize,
    /// Moved state causes no backpressure. It was in memory before, and can be far larger than the limit.
    state_bytes: usize,
    charge: StateCharge,
    is_closed: bool,
}

struct Queue<S> {
    records: VecDeque<Record<S>>,
    bytes: usize,
}

/// How much is waiting for a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fill {
    Empty,
    /// Less than one message.
    Partial,
    /// At least one message.
    Full,
}

impl<S: MovedState> Outbox<S> {
    pub fn new(limit: &StateLimit) -> Self {
        Self {
            queues: HashMap::new(),
            max_bytes: limit.max_bytes(),
            input_bytes: 0,
            state_bytes: 0,
            charge: limit.charge(0),
            is_closed: false,
        }
    }

    /// Returns whether senders must wait.
    pub fn is_full(&self) -> bool {
        self.input_bytes > self.max_bytes
    }

    /// Returns whether enough of the moved state has been sent to move more.
    pub fn admits_state(&self) -> bool {
        self.state_bytes <= self.max_bytes
    }

    /// Returns whether no record is waiting or in flight.
    pub fn is_empty(&self) -> bool {
        self.input_bytes + self.state_bytes == 0
    }

    pub fn fill(&self, peer: &str) -> Fill {
        match self.queues.get(peer).map_or(0, |queue| queue.bytes) {
            0 => Fill::Empty,
            1..MESSAGE_BYTES => Fill::Partial,
            _ => Fill::Full,
        }
    }

    /// Queues a record. Returns it instead if it cannot be sent or stored.
    pub fn push(&mut self, peer: &Name, record: Record<S>) -> Option<Record<S>> {
        let size = record.size();
        let overflows =
            matches!(record, Record::Input(_)) && self.input_bytes > OVERFLOW_FACTOR * self.max_bytes;
        if self.is_closed || overflows || size > MAX_RECORD_BYTES {
            return Some(record);
        }

        *self.total_of(&record) += size;
        self.charge.resize(self.input_bytes + self.state_bytes);

        let queue = self.queue(peer);
        queue.bytes += size;
        queue.records.push_back(record);
        None
    }

    /// Removes the oldest records of a peer that fit into one message, and at least one if there is any.
    pub fn take_message(&mut self, peer: &str) -> Vec<Record<S>> {
        let Some(queue) = self.queues.get_mut(peer) else { return Vec::new() };

        let mut records = Vec::new();
        let mut bytes = 0;
        while let Some(size) = queue.records.front().map(Record::size) {
            if bytes > 0 && bytes + size > MESSAGE_BYTES {
                break;
            }
            bytes += size;
            records.extend(queue.records.pop_front());
        }

        queue.bytes -= bytes;
        if queue.records.is_empty() {
            // A move of all open traces must not leave its allocation behind.
            self.queues.remove(peer);
        }
        records
    }

    /// Returns the records of a failed request to the front of their queue.
    pub fn put_back(&mut self, peer: &Name, records: Vec<Record<S>>) {
        for record in records.into_iter().rev() {
            let queue = self.queue(peer);
            queue.bytes += record.size();
            queue.records.push_front(record);
        }
    }

    /// Stops counting records that were taken and will not be put back.
    pub fn release(&mut self, records: &[Record<S>]) {
        for record in records {
            *self.total_of(record) -= record.size();
        }
        self.charge.resize(self.input_bytes + self.state_bytes);
    }

    /// Removes and releases the records of all peers that are not among the sorted `nodes`.
    pub fn take_except(&mut self, nodes: &[Name]) -> Vec<Record<S>> {
        let removed = self.queues.extract_if(|peer, _| nodes.binary_search(peer).is_err());
        let records: Vec<Record<S>> = removed.flat_map(|(_, queue)| queue.records).collect();

        self.release(&records);
        records
    }

    /// Removes all records, and accepts no more.
    pub fn close(&mut self) -> Vec<Record<S>> {
        self.is_closed = true;
        self.take_except(&[])
    }

    fn queue(&mut self, peer: &Name) -> &mut Queue<S> {
        self.queues.entry(peer.clone()).or_insert_with(|| Queue { records: VecDeque::new(), bytes: 0 })
    }

    fn total_of(&mut self, record: &Record<S>) -> &mut usize {
        match record {
            Record::Input(_) => &mut self.input_bytes,
            Record::State(_) => &mut self.state_bytes,
        }
    }
}
