//! Lanes: the ordered batches of each shard. A source always uses the same lane for a given lane count.

use std::collections::VecDeque;

use super::Item;
use crate::payload::Payload;

/// The batches of one shard, in order.
pub(super) struct Lane<P: Payload> {
    pub items: VecDeque<Item<P>>,
    /// The unacknowledged weight, which is usually rows; see [`Payload::weight`].
    pub rows: usize,
    /// Whether its shard is working on a request.
    pub is_sending: bool,
    /// A lower bound of the number of leading items that have records.
    written: usize,
}

impl<P: Payload> Default for Lane<P> {
    fn default() -> Self {
        Self { items: VecDeque::new(), rows: 0, is_sending: false, written: 0 }
    }
}

impl<P: Payload> Lane<P> {
    /// Appends an item. Returns whether the shard must be woken, because the lane is due earlier or now fills
    /// a request.
    pub fn push(&mut self, item: Item<P>, ready_rows: usize) -> bool {
        // The first item carries the deadline of the lane.
        let is_due_earlier = self.items.front().is_none_or(|first| item.due < first.due);
        if let Some(first) = self.items.front_mut() {
            first.due = first.due.min(item.due);
        }

        let rows_before = self.rows;
        self.rows += item.payload.weight() - item.sent_rows;
        self.items.push_back(item);
        is_due_earlier || rows_before < ready_rows && self.rows >= ready_rows
    }

    /// Removes the item at `index`, which is usually the first.
    pub fn remove(&mut self, index: usize) -> Option<Item<P>> {
        let item = self.items.remove(index)?;
        self.rows -= item.payload.weight() - item.sent_rows;
        self.written -= usize::from(index < self.written);
        Some(item)
    }

    /// All items, in order.
    pub fn items(&self) -> impl Iterator<Item = &Item<P>> {
        self.items.iter()
    }

    /// Returns all items, so that their records can be changed.
    pub fn items_mut(&mut self) -> impl Iterator<Item = &mut Item<P>> {
        self.written = 0;
        self.items.iter_mut()
    }

    /// Items without a record, in order.
    pub fn unwritten(&self) -> impl Iterator<Item = &Item<P>> {
        self.items.range(self.written.min(self.items.len())..).filter(|item| item.record.is_none())
    }

    /// Sets the record of the item with this order. Returns false if the item is not in the lane.
    pub fn set_record(&mut self, order: u64, record: u64) -> bool {
        let Ok(index) = self.items.binary_search_by_key(&order, |item| item.order) else { return false };
        self.items[index].record = Some(record);
        while self.items.get(self.written).is_some_and(|item| item.record.is_some()) {
            self.written += 1;
        }
        true
    }
}
