//! The payloads that wait outside the lanes because older data of their source may exist elsewhere: on
//! another node, or later in this node's log. `ordering` explains the rule, and `release` applies it.

use std::collections::VecDeque;
use std::time::Duration;

use hashbrown::HashMap;

use super::{Item, ItemId, Release};
use crate::payload::Payload;

/// The longest explicit pause, not counting the time in which requests fail. It prevents a deadlock between
/// two nodes that pause for each other.
pub(super) const MAX_PAUSE: Duration = Duration::from_secs(60);

/// Counts the holds that have begun or restarted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Epoch(u64);

/// The held payloads of one source, and the conditions for their release.
pub(super) struct Hold<P: Payload> {
    /// Sorted by time.
    items: VecDeque<Item<P>>,
    /// Sorted by time.
    parked: VecDeque<Parked>,
    /// What the latest release allowed.
    released: Release,
    /// What the undelivered data of other nodes allows.
    pub limit: Release,
    /// Peer reports that were requested before this epoch do not apply to the hold.
    pub epoch: Epoch,
    /// The newest timestamp that has entered the queue since the hold began.
    pub newest: Option<i64>,
    /// Whether this node has acquired the source and has yet to produce data for it.
    pub awaits_data: bool,
    pub pause: Option<Pause>,
}

/// A held payload that is only in the log. Values compare by their position in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Parked {
    pub record: u64,
    source: u64,
    time: i64,
    pub rows: u32,
    pub footprint: u32,
}

/// An explicit pause, which lasts until its caller resumes the source.
#[derive(Clone, Copy)]
pub(super) struct Pause {
    pub age: Duration,
    /// The data that predates the pause, which does not apply to it.
    pub exempt: Release,
}

impl<P: Payload> Hold<P> {
    /// Returns timestamps of held payloads, among them the oldest and the newest.
    pub fn time_bounds(&self) -> impl Iterator<Item = i64> {
        let in_memory = self.items.front().into_iter().chain(self.items.back());
        let parked = self.parked.front().into_iter().chain(self.parked.back());
        in_memory.map(|item| item.payload.time()).chain(parked.map(|parked| parked.time))
    }

    /// Returns the parked payloads that wait only to be read, oldest first.
    pub fn sendable_parked(&self) -> impl Iterator<Item = Parked> {
        self.parked.iter().copied().take_while(|parked| self.released.allows(parked.time))
    }

    pub fn has_parked(&self) -> bool {
        !self.parked.is_empty()
    }

    /// Returns what other nodes allow this one to send.
    pub fn allowed(&self) -> Release {
        self.pause.map_or(self.limit, |pause| self.limit.min(pause.exempt))
    }
}

/// The sums over all holds.
#[derive(Default)]
pub(super) struct HeldTotals {
    /// In memory or parked.
    pub payloads: usize,
    pub rows: usize,
    /// The sum over the items in memory.
    pub footprint: usize,
    pub parked_payloads: usize,
    pub parked_rows: usize,
}

/// The holds of a queue.
pub(super) struct Holds<P: Payload> {
    pub sources: HashMap<u64, Hold<P>>,
    pub epoch: Epoch,
    pub total: HeldTotals,
    /// Whether the latest round of these holds found that they will last. Held data causes no request that
    /// would show an outage.
    pub awaits_backlog: bool,
}

impl<P: Payload> Holds<P> {
    pub fn new() -> Self {
        Self {
            sources: HashMap::new(),
            epoch: Epoch::default(),
            total: HeldTotals::default(),
            awaits_backlog: false,
        }
    }

    /// Begins or restarts the hold of `source`.
    pub fn begin(&mut self, source: u64, limit: Release) -> &mut Hold<P> {
        self.epoch.0 += 1;
        self.awaits_backlog &= !self.sources.is_empty();

        let hold = self.sources.entry(source).or_insert_with(|| Hold {
            items: VecDeque::new(),
            parked: VecDeque::new(),
            released: Release::Nothing,
            limit,
            epoch: self.epoch,
            newest: None,
            awaits_data: false,
            pause: None,
        });

        hold.limit = limit;
        hold.epoch = self.epoch;
        hold
    }

    /// Ends all pauses and all waits for other nodes.
    pub fn stop_waiting(&mut self) {
        self.epoch.0 += 1;
        for hold in self.sources.values_mut() {
            hold.limit = Release::All;
            hold.epoch = self.epoch;
            hold.pause = None;
        }
    }

    /// Ends the pauses that exceed [`MAX_PAUSE`], and returns their number.
    pub fn age_pauses(&mut self, elapsed: Duration) -> usize {
        let mut expired = 0;
        for hold in self.sources.values_mut() {
            let Some(pause) = &mut hold.pause else { continue };
            pause.age += elapsed;
            expired += usize::from(hold.pause.take_if(|pause| pause.age > MAX_PAUSE).is_some());
        }
        expired
    }

    /// Keeps an item if its source is held, and returns it otherwise.
    pub fn try_hold(&mut self, item: Item<P>) -> Option<Item<P>> {
        let Some(hold) = self.sources.get_mut(&item.payload.source()) else { return Some(item) };
        self.total.rows += item.payload.rows();
        self.total.footprint += item.footprint;
        self.total.payloads += 1;
        let index = hold.items.partition_point(|other| other.payload.time() <= item.payload.time());
        hold.items.insert(index, item);
        None
    }

    /// Removes the items of `source` that `release` allows, and that no parked payload precedes.
    pub fn take(&mut self, source: u64, release: Release) -> Vec<Item<P>> {
        let Some(hold) = self.sources.get_mut(&source) else { return Vec::new() };
        hold.released = release;

        let release = hold.parked.front().map_or(release, |oldest| release.min(Release::UpTo(oldest.time)));
        let count = hold.items.partition_point(|item| release.allows(item.payload.time()));
        let items: Vec<_> = hold.items.drain(..count).collect();

        self.total.payloads -= count;
        for item in &items {
            self.total.rows -= item.payload.rows();
            self.total.footprint -= item.footprint;
        }
        items
    }

    /// Parks all items that have records, and returns them.
    pub fn park(&mut self) -> Vec<Item<P>> {
        let mut parked_items = Vec::new();
        for (&source, hold) in &mut self.sources {
            for item in std::mem::take(&mut hold.items) {
                let Some(record) = item.record else {
                    hold.items.push_back(item);
                    continue;
                };

                // A record is smaller than 4 GiB.
                let rows = item.payload.rows() as u32;
                let time = item.payload.time();
                let index = hold.parked.partition_point(|other| other.time <= time);
                hold.parked
                    .insert(index, Parked { record, source, time, rows, footprint: item.footprint as u32 });

                self.total.footprint -= item.footprint;
                self.total.parked_payloads += 1;
                self.total.parked_rows += item.payload.rows();
                parked_items.push(item);
            }
        }
        parked_items
    }

    pub fn remove_parked(&mut self, parked: Parked) {
        let Some(hold) = self.sources.get_mut(&parked.source) else { return };
        let Some(index) = hold.parked.iter().position(|other| *other == parked) else { return };

        hold.parked.remove(index);
        self.total.rows -= parked.rows as usize;
        self.total.payloads -= 1;
        self.total.parked_payloads -= 1;
        self.total.parked_rows -= parked.rows as usize;
    }

    pub fn parked(&self) -> impl Iterator<Item = Parked> {
        self.sources.values().flat_map(|hold| &hold.parked).copied()
    }

    pub fn has_parked(&self) -> bool {
        self.total.parked_payloads > 0
    }

    pub fn has_sendable_parked(&self) -> bool {
        self.has_parked() && self.sources.values().any(|hold| hold.sendable_parked().next().is_some())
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

    /// Sets the record of an item. Returns false if the item is not held.
    pub fn set_record(&mut self, source: u64, id: ItemId, record: u64) -> bool {
        let items = self.sources.get_mut(&source).map(|hold| &mut hold.items);
        let Some(item) = items.into_iter().flatten().rfind(|item| item.id == id) else { return false };
        item.record = Some(record);
        true
    }
}
