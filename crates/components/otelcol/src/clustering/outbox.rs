//! The records that wait for their owners, in one queue per peer and under one memory limit.

use std::collections::VecDeque;
use std::time::Duration;

use cluster::ownership::Name;
use component::{StateCharge, StateLimit};
use hashbrown::HashMap;
use tokio::time::Instant;

use super::message::{MAX_RECORD_BYTES, MESSAGE_BYTES, MovedState, Record};

/// Some input cannot wait for capacity, such as a flush upstream. It may exceed the limit by this factor.
const OVERFLOW_FACTOR: usize = 2;
/// How long a sender waits for an owner that only adds its data to state. If it timed out instead, its retry
/// would double the data that the other owners have accepted.
pub(super) const ACK_TIMEOUT: Duration = Duration::from_secs(1);

/// The queues of all peers. A record stays in its queue until the peer has accepted it.
pub(super) struct Outbox<S> {
    /// No queue is empty.
    queues: HashMap<Name, Queue<S>>,
    /// Input above this size causes backpressure.
    max_bytes: usize,
    input_bytes: usize,
    /// Moved state causes no backpressure. It was in memory before, and can be far larger than the limit.
    state_bytes: usize,
    charge: StateCharge,
    full_since: Option<Instant>,
    last_number: u64,
    /// Whether senders expect their data to be safe, so that only its owner may acknowledge it.
    is_durable: bool,
    is_closed: bool,
}

struct Queue<S> {
    /// The records with the times at which they were queued.
    records: VecDeque<(Instant, Record<S>)>,
    /// The message at the front. A retry has the same number and records.
    message: Option<Message>,
    /// The number of records at the front that have passed [`ACK_TIMEOUT`], or were queued behind one that has.
    overdue: usize,
    /// The number of records at the front that newer input may have overtaken.
    late: usize,
}

#[derive(Clone, Copy)]
struct Message {
    number: u64,
    records: usize,
}

impl<S> Queue<S> {
    /// Returns when the senders of the records stop waiting, unless they all have.
    fn deadline(&self) -> Option<Instant> {
        let (queued_at, _) = self.records.front().filter(|_| self.overdue < self.records.len())?;
        Some(*queued_at + ACK_TIMEOUT)
    }

    fn acknowledge_if_overdue(&mut self, now: Instant, is_durable: bool) {
        if self.deadline().is_none_or(|deadline| now < deadline) {
            return;
        }

        for (_, record) in self.records.range_mut(self.overdue..) {
            // A source that can read its data again does not wait, and must not advance past it.
            if let Record::Input(part) = record
                && !(is_durable || part.receipt.is_replayable())
            {
                std::mem::take(&mut part.receipt).acknowledge();
            }
        }
        self.overdue = self.records.len();
        self.late = self.overdue;
    }
}

impl<S: MovedState> Outbox<S> {
    pub fn new(limit: &StateLimit, is_durable: bool) -> Self {
        Self {
            queues: HashMap::new(),
            max_bytes: limit.max_bytes(),
            input_bytes: 0,
            state_bytes: 0,
            charge: limit.charge(0),
            full_since: None,
            last_number: 0,
            is_durable,
            is_closed: false,
        }
    }

    /// Returns whether senders must wait.
    pub fn is_full(&self) -> bool {
        self.full_since.is_some()
    }

    /// Returns how long senders have had to wait.
    pub fn full_for(&self) -> Duration {
        self.full_since.map_or(Duration::ZERO, |since| since.elapsed())
    }

    /// Returns whether enough of the moved state has been sent to move more.
    pub fn admits_state(&self) -> bool {
        self.state_bytes <= self.max_bytes
    }

    /// Returns whether no record is waiting or in flight.
    pub fn is_empty(&self) -> bool {
        self.queues.is_empty()
    }

    pub fn has_records(&self, peer: &str) -> bool {
        self.queues.contains_key(peer)
    }

    /// Returns when the oldest record for `peer` was queued.
    pub fn oldest(&self, peer: &str) -> Option<Instant> {
        self.queues.get(peer)?.records.front().map(|(queued_at, _)| *queued_at)
    }

    /// Returns whether newer input may have overtaken a record for `peer`.
    pub fn is_late(&self, peer: &str) -> bool {
        self.queues.get(peer).is_some_and(|queue| queue.late > 0)
    }

    /// Returns whether `peer` may still get something that must precede its input. State may reach it through
    /// another node, and the records for a node outside the sorted `ring` are about to get new owners.
    pub fn is_unsettled(&self, peer: &str, ring: &[Name]) -> bool {
        self.state_bytes > 0
            || self.is_late(peer)
            || self.queues.keys().any(|owner| ring.binary_search(owner).is_err())
    }

    /// Regards all records as late, because some have changed their owner.
    pub fn mark_late(&mut self) {
        self.queues.values_mut().for_each(|queue| queue.late = queue.records.len());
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
        self.account();

        let now = Instant::now();
        let new = || Queue { records: VecDeque::new(), message: None, overdue: 0, late: 0 };
        let queue = self.queues.entry(peer.clone()).or_insert_with(new);
        queue.records.push_back((now, record));
        queue.acknowledge_if_overdue(now, self.is_durable);
        None
    }

    /// Releases the senders that have waited for too long. Returns when to call this again.
    pub fn acknowledge_overdue(&mut self, now: Instant) -> Option<Instant> {
        self.queues.values_mut().for_each(|queue| queue.acknowledge_if_overdue(now, self.is_durable));
        self.queues.values().filter_map(Queue::deadline).min()
    }

    /// Returns the number and the records of the next message for a peer. It has the oldest records that fit,
    /// and at least one.
    pub fn message(&mut self, peer: &str) -> Option<(u64, Vec<&Record<S>>)> {
        let queue = self.queues.get_mut(peer)?;
        let message = *queue.message.get_or_insert_with(|| {
            let mut bytes = 0;
            let fitting = queue.records.iter().take_while(|(_, record)| {
                bytes += record.size();
                bytes <= MESSAGE_BYTES
            });

            self.last_number += 1;
            Message { number: self.last_number, records: fitting.count().max(1) }
        });

        Some((message.number, queue.records.range(..message.records).map(|(_, record)| record).collect()))
    }

    /// Removes the records of the last [`Outbox::message`] for a peer.
    pub fn take_message(&mut self, peer: &str) -> Vec<Record<S>> {
        let Some(queue) = self.queues.get_mut(peer) else { return Vec::new() };
        let count = queue.message.take().map_or(0, |message| message.records);

        let records: Vec<_> = queue.records.drain(..count).map(|(_, record)| record).collect();
        queue.overdue = queue.overdue.saturating_sub(count);
        queue.late = queue.late.saturating_sub(count);
        if queue.records.is_empty() {
            self.queues.remove(peer);
        }

        self.release(&records);
        records
    }

    /// Removes the records of the peers that `is_kept` returns `false` for.
    pub fn take_except(&mut self, is_kept: impl Fn(&str) -> bool) -> Vec<Record<S>> {
        let removed = self.queues.extract_if(|peer, _| !is_kept(peer));
        let records: Vec<_> =
            removed.flat_map(|(_, queue)| queue.records).map(|(_, record)| record).collect();

        self.release(&records);
        records
    }

    /// Removes all records, and accepts no more.
    pub fn close(&mut self) -> Vec<Record<S>> {
        self.is_closed = true;
        self.take_except(|_| false)
    }

    fn release(&mut self, records: &[Record<S>]) {
        for record in records {
            *self.total_of(record) -= record.size();
        }
        self.account();
    }

    fn account(&mut self) {
        self.charge.resize(self.input_bytes + self.state_bytes);
        self.full_since =
            (self.input_bytes > self.max_bytes).then(|| self.full_since.unwrap_or_else(Instant::now));
    }

    fn total_of(&mut self, record: &Record<S>) -> &mut usize {
        match record {
            Record::Input(_) => &mut self.input_bytes,
            Record::State(_) => &mut self.state_bytes,
        }
    }
}
