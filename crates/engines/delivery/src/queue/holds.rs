//! The payloads that wait outside the lanes because older data of their source may exist elsewhere: on
//! another node, or later in this node's log. `ordering` explains the rule, and `holding` applies it.

use std::collections::VecDeque;
use std::time::Duration;

use hashbrown::HashMap;

use super::{Item, Release};
use crate::payload::Payload;

/// The held payloads of one source, and the conditions for their release.
pub(super) struct Hold<P: Payload> {
    /// Sorted by time.
    items: VecDeque<Item<P>>,
    /// What the undelivered data of other nodes allows.
    pub limit: Release,
    /// Peer reports that were requested before this epoch do not apply to the hold.
    pub epoch: u64,
    /// The newest timestamp that has entered the queue since the hold began.
    pub newest: Option<i64>,
    /// Whether this node has acquired the source and has yet to produce data for it.
    pub awaits_data: bool,
    pub pause: Option<Pause>,
}

/// An explicit pause, which lasts until its caller resumes the source.
#[derive(Clone, Copy)]
pub(super) struct Pause {
    pub age: Duration,
    /// The data that predates the pause, which does not apply to it.
    pub exempt: Release,
    /// The data that predates the latest call to pause. The next owner waits for it.
    pub awaited: Release,
}

impl<P: Payload> Hold<P> {
    /// Returns the timestamps of the oldest and the newest held payload.
    pub fn range(&self) -> Option<(i64, i64)> {
        Some((self.items.front()?.payload.time(), self.items.back()?.payload.time()))
    }

    /// Returns what other nodes allow this one to send.
    pub fn allowed(&self) -> Release {
        self.pause.map_or(self.limit, |pause| self.limit.min(pause.exempt))
    }
}

/// The holds of a queue.
pub(super) struct Holds<P: Payload> {
    sources: HashMap<u64, Hold<P>>,
    rows: usize,
    bytes: usize,
    /// The old and the new order of items that were released while they were being written.
    renumbered: HashMap<u64, u64>,
}

impl<P: Payload> Default for Holds<P> {
    fn default() -> Self {
        Self { sources: HashMap::new(), rows: 0, bytes: 0, renumbered: HashMap::new() }
    }
}

impl<P: Payload> Holds<P> {
    /// Begins or restarts the hold of `source`.
    pub fn begin(&mut self, source: u64, limit: Release, epoch: u64) -> &mut Hold<P> {
        let hold = self.sources.entry(source).or_insert_with(|| Hold {
            items: VecDeque::new(),
            limit,
            epoch,
            newest: None,
            awaits_data: false,
            pause: None,
        });
        (hold.limit, hold.epoch) = (limit, epoch);
        hold
    }

    pub fn is_empty(&self) -> bool {
        self.sources.is_empty()
    }

    pub fn get(&self, source: u64) -> Option<&Hold<P>> {
        self.sources.get(&source)
    }

    pub fn get_mut(&mut self, source: u64) -> Option<&mut Hold<P>> {
        self.sources.get_mut(&source)
    }

    pub fn iter(&self) -> impl Iterator<Item = (u64, &Hold<P>)> {
        self.sources.iter().map(|(source, hold)| (*source, hold))
    }

    pub fn iter_mut(&mut self) -> impl Iterator<Item = &mut Hold<P>> {
        self.sources.values_mut()
    }

    /// Keeps an item if its source is held, and returns it otherwise.
    pub fn try_hold(&mut self, item: Item<P>) -> Option<Item<P>> {
        let Some(hold) = self.sources.get_mut(&item.payload.source()) else { return Some(item) };
        self.rows += item.payload.rows();
        self.bytes += item.bytes;
        let index = hold.items.partition_point(|other| other.payload.time() <= item.payload.time());
        hold.items.insert(index, item);
        None
    }

    /// Removes the items of `source` that `release` allows.
    pub fn take(&mut self, source: u64, release: Release) -> Vec<Item<P>> {
        let Some(hold) = self.sources.get_mut(&source) else { return Vec::new() };
        let count = hold.items.partition_point(|item| release.allows(item.payload.time()));
        let items: Vec<_> = hold.items.drain(..count).collect();
        for item in &items {
            self.rows -= item.payload.rows();
            self.bytes -= item.bytes;
        }
        items
    }

    /// Ends the hold of `source`, and returns its items.
    pub fn end(&mut self, source: u64) -> Vec<Item<P>> {
        let items = self.take(source, Release::All);
        self.sources.remove(&source);
        items
    }

    /// Returns the held rows.
    pub fn rows(&self) -> usize {
        self.rows
    }

    /// Returns what the held items count against the memory limits.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns all items.
    pub fn items(&self) -> impl Iterator<Item = &Item<P>> {
        self.sources.values().flat_map(|hold| &hold.items)
    }

    /// Returns all items, so that their records can be changed.
    pub fn items_mut(&mut self) -> impl Iterator<Item = &mut Item<P>> {
        self.sources.values_mut().flat_map(|hold| &mut hold.items)
    }

    /// Returns the items without a record.
    pub fn unwritten(&self) -> impl Iterator<Item = &Item<P>> {
        self.items().filter(|item| item.record.is_none())
    }

    /// Sets the record of the item with this order. Returns false if the item is not held.
    pub fn set_record(&mut self, source: u64, order: u64, record: u64) -> bool {
        let items = self.sources.get_mut(&source).map(|hold| &mut hold.items);
        let Some(item) = items.into_iter().flatten().rfind(|item| item.order == order) else { return false };
        item.record = Some(record);
        true
    }

    /// Notes that an item was released with a new order while it was being written.
    pub fn renumber(&mut self, old_order: u64, new_order: u64) {
        self.renumbered.insert(old_order, new_order);
    }

    /// Returns the current order of an item that had `order` when its write began.
    pub fn current_order(&self, order: u64) -> u64 {
        self.renumbered.get(&order).copied().unwrap_or(order)
    }

    /// Notes that no write is in progress.
    pub fn clear_renumbered(&mut self) {
        self.renumbered.clear();
    }
}
