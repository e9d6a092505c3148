//! Lanes: the ordered batches of each shard. All batches of a source are in the same lane.

use std::collections::VecDeque;
use std::ops::{Deref, Range};
use std::time::Duration;

use hashbrown::HashMap;
use hashbrown::hash_map::Entry;

use super::fan_out::{LaneMode, Part};
use super::item::{Item, ItemId, Position, Resolution, Slice, Storage};
use crate::payload::Payload;

/// Weight of the newest request in the moving averages.
const EWMA_WEIGHT: f64 = 0.1;
/// The lower bound of the kept fraction, which limits how many rows a lane waits for.
const MIN_KEPT_FRACTION: f64 = 1.0 / 16.0;

/// The batches of one shard, in order.
pub(crate) struct Lane<P: Payload> {
    pub(super) items: VecDeque<Item<P>>,
    /// The unacknowledged weight, which is usually rows; see [`Payload::weight`].
    pub rows: usize,
    /// The rows of its items, including those that are resolved.
    row_count: usize,
    pub(super) mode: LaneMode,
    /// Whether its shard is working on a request.
    is_sending: bool,
    /// A lower bound of the number of leading items that have records.
    written: usize,
    /// Whether items that were held follow newer ones.
    needs_sorting: bool,
}

impl<P: Payload> Lane<P> {
    fn new() -> Self {
        Self {
            items: VecDeque::new(),
            rows: 0,
            row_count: 0,
            mode: LaneMode::Unproven,
            is_sending: false,
            written: 0,
            needs_sorting: false,
        }
    }

    /// Appends an item. Returns whether the shard must be woken, because the lane is due earlier or now fills
    /// a request.
    fn push(&mut self, item: Item<P>, ready_rows: usize) -> bool {
        // The first item carries the deadline of the lane.
        let is_due_earlier = self.items.front().is_none_or(|first| item.due < first.due);
        if let Some(first) = self.items.front_mut() {
            first.due = first.due.min(item.due);
        }

        let was_full = self.is_full(ready_rows);
        self.rows += item.unsent_weight();
        self.row_count += item.payload.rows();
        self.items.push_back(item);

        is_due_earlier || !was_full && self.is_full(ready_rows)
    }

    /// Returns whether the lane fills a request.
    pub(super) fn is_full(&self, ready_rows: usize) -> bool {
        self.rows >= ready_rows && self.items.front().is_some_and(|first| self.row_count >= first.min_rows)
    }

    /// Returns the first unresolved rows `within` these positions.
    pub(super) fn first_slice(&self, within: Range<Position>) -> Option<Slice<P>> {
        let Range { start, end } = within;
        let first = self.items.partition_point(|item| item.order < start.order);
        let (item, mut rows) = self.items.range(first..).find_map(|item| {
            let first_row = if item.order == start.order { start.row } else { 0 };
            item.unresolved(first_row).map(|rows| (item, rows))
        })?;

        if (Position { order: item.order, row: rows.start }) >= end {
            return None;
        }
        if item.order == end.order {
            rows.end = rows.end.min(end.row);
        }
        Some(Slice { order: item.order, payload: item.payload.clone(), rows })
    }

    /// Sorts the lane if it has received held items. That changes positions, which shards rely on while they
    /// work on a request or a part.
    pub(super) fn sort_if_needed(&mut self) {
        if self.needs_sorting && !matches!(self.mode, LaneMode::FanOut(_)) {
            self.sort_by_time();
        }
    }

    /// Sorts the items by time, and keeps the order of each source. Data that has waited for another node
    /// would otherwise wait a second time, behind everything that has arrived meanwhile.
    fn sort_by_time(&mut self) {
        let Self { items: unsorted, mode, .. } = std::mem::replace(self, Self::new());
        self.mode = mode;
        let orders: Vec<u64> = unsorted.iter().map(|item| item.order).collect();

        let mut newest_of_source = HashMap::new();
        let mut items = Vec::new();
        for item in unsorted {
            let newest = newest_of_source.entry(item.payload.source()).or_insert(item.payload.time());
            *newest = item.payload.time().max(*newest);
            items.push((*newest, item));
        }
        items.sort_by_key(|(time, _)| *time);

        for (order, (_, item)) in orders.into_iter().zip(items) {
            self.push(Item { order, ..item }, 0);
        }
    }

    /// Items without a record, in order.
    pub(super) fn unwritten(&self) -> impl Iterator<Item = &Item<P>> {
        self.items.range(self.written..).filter(|item| item.record.is_none())
    }
}

/// The lane of a source, for as long as it has items there.
struct Route {
    lane: usize,
    items: usize,
}

/// The lanes of a queue.
pub(crate) struct Lanes<P: Payload> {
    lanes: Vec<Lane<P>>,
    /// By source.
    routes: HashMap<u64, Route>,
    /// The parts of fan-outs, by the shard that sends them.
    pub(super) parts: HashMap<usize, Part>,
    /// The lane count to switch to once no request is in flight, so that the batches of a source stay in
    /// order.
    pub(super) target_count: Option<usize>,
    /// The sum over all items.
    pub(super) footprint: usize,
    /// Samples that fill a request.
    max_samples: usize,
    /// The moving average of the fraction of rows that write relabeling keeps.
    kept_fraction: f64,
    /// The moving average of the time that the receiver takes to respond.
    pub(super) request_time: Option<Duration>,
}

impl<P: Payload> Deref for Lanes<P> {
    type Target = [Lane<P>];

    fn deref(&self) -> &[Lane<P>] {
        &self.lanes
    }
}

impl<P: Payload> Lanes<P> {
    pub fn new(count: usize, max_samples: usize) -> Self {
        let lanes = (0..count).map(|_| Lane::new()).collect();
        Self {
            lanes,
            routes: HashMap::new(),
            parts: HashMap::new(),
            target_count: None,
            footprint: 0,
            max_samples,
            kept_fraction: 1.0,
            request_time: None,
        }
    }

    /// Returns the number of rows at which a lane is sent without waiting.
    pub fn ready_rows(&self) -> usize {
        (self.max_samples as f64 / self.kept_fraction.max(MIN_KEPT_FRACTION)) as usize
    }

    /// Notes that write relabeling has kept `samples` of `rows` rows.
    pub fn record_kept_rows(&mut self, samples: usize, rows: usize) {
        if rows > 0 {
            let fraction = samples as f64 / rows as f64;
            self.kept_fraction += EWMA_WEIGHT * (fraction - self.kept_fraction);
        }
    }

    /// Notes that the receiver has responded after `elapsed`.
    pub fn record_request_time(&mut self, elapsed: Duration) {
        let average = self.request_time.unwrap_or(elapsed);
        self.request_time = Some(average.mul_f64(1.0 - EWMA_WEIGHT) + elapsed.mul_f64(EWMA_WEIGHT));
    }

    /// Returns the lane that has items of `source`.
    pub(super) fn index_of(&self, source: u64) -> Option<usize> {
        self.routes.get(&source).map(|route| route.lane)
    }

    /// Returns the lane that a new payload belongs in.
    pub(super) fn index_for(&self, payload: &P) -> usize {
        if self.lanes.len() == 1 {
            return 0;
        }

        let behind_mixed_source = || self.index_of(P::MIXED_SOURCE?);
        self.index_of(payload.source()).or_else(behind_mixed_source).unwrap_or_else(|| {
            if payload.is_independent() {
                return self.lane_to_fill();
            }

            // Affinities are hashes, but some have sequential low bits. Fibonacci hashing spreads them.
            let spread = payload.affinity().wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
            (spread as usize) % self.lanes.len()
        })
    }

    /// Returns the lane that is collecting a request, or else an idle one, or else the shortest. Requests thus
    /// fill one after the other, and no data waits for a busy shard while another is idle.
    fn lane_to_fill(&self) -> usize {
        let ready_rows = self.ready_rows();
        let rank = |lane: &Lane<P>| match lane.is_sending || lane.is_full(ready_rows) {
            false => (false, usize::from(lane.items.is_empty())),
            true => (true, lane.rows),
        };

        self.lanes.iter().enumerate().min_by_key(|(_, lane)| rank(lane)).map_or(0, |(index, _)| index)
    }

    /// Returns the lane whose rows `shard` sends: that of its part, or else its own.
    fn served_by(&self, shard: usize) -> usize {
        self.parts.get(&shard).map_or(shard, |part| part.lane)
    }

    pub(super) fn lane_mut(&mut self, index: usize) -> &mut Lane<P> {
        &mut self.lanes[index]
    }

    pub(super) fn items(&self) -> impl Iterator<Item = &Item<P>> {
        self.lanes.iter().flat_map(|lane| &lane.items)
    }

    /// Returns all items, so that their records can be changed.
    pub(super) fn items_mut(&mut self) -> impl Iterator<Item = &mut Item<P>> {
        self.lanes.iter_mut().for_each(|lane| lane.written = 0);
        self.lanes.iter_mut().flat_map(|lane| &mut lane.items)
    }

    /// Appends an item to its lane. Returns the lane if its shard must be woken.
    pub(super) fn push(&mut self, item: Item<P>) -> Option<usize> {
        let index = self.index_for(&item.payload);
        let ready_rows = self.ready_rows();

        self.routes.entry(item.payload.source()).or_insert(Route { lane: index, items: 0 }).items += 1;
        self.footprint += item.footprint;
        self.lanes[index].needs_sorting |= item.was_held();
        self.lanes[index].push(item, ready_rows).then_some(index)
    }

    /// Sets the record of an item. Returns false if the item is in no lane.
    pub(super) fn set_record(&mut self, source: u64, id: ItemId, record: u64) -> bool {
        let Some(lane) = self.index_of(source) else { return false };
        let lane = &mut self.lanes[lane];
        let Some(item) = lane.items.range_mut(lane.written..).find(|item| item.id == id) else {
            return false;
        };

        item.record = Some(record);
        while lane.items.get(lane.written).is_some_and(|item| item.record.is_some()) {
            lane.written += 1;
        }
        true
    }

    /// Returns the first unresolved rows from `from` and before `end` in the part of `shard`, or else in its
    /// lane. The shard counts as sending until [`Lanes::release`], and the lane keeps its payloads meanwhile.
    pub fn next_slice(&mut self, shard: usize, from: Position, end: Position) -> Option<Slice<P>> {
        if let Some(part) = self.parts.get_mut(&shard) {
            part.is_sending = true;
            return self.lanes[part.lane].first_slice(from.max(part.rows.start)..end.min(part.rows.end));
        }

        let lane = self.lanes.get_mut(shard)?;
        let slice = lane.first_slice(from..end)?;
        lane.is_sending = true;
        Some(slice)
    }

    /// Returns the safest storage among the payloads of `slices`. They can be written during their request.
    pub fn storage(&self, shard: usize, slices: &[Slice<P>]) -> Storage {
        let items = &self.lanes[self.served_by(shard)].items;
        let mut indexes = slices
            .iter()
            .filter_map(|slice| items.binary_search_by_key(&slice.order, |item| item.order).ok());

        if indexes.any(|index| items[index].record.is_some()) { Storage::Disk } else { Storage::Memory }
    }

    /// Marks rows as resolved. Removes and returns their item if they were its last ones.
    pub(super) fn resolve(
        &mut self,
        shard: usize,
        slice: &Slice<P>,
        resolution: Resolution,
    ) -> Option<Item<P>> {
        let lane_count = self.lanes.len();
        let lane = self.served_by(shard);
        let lane = self.lanes.get_mut(lane)?;
        let index = lane.items.binary_search_by_key(&slice.order, |item| item.order).ok()?;

        let item = &mut lane.items[index];
        let is_head = index == 0 && slice.rows.start as u64 == item.resolved.watermark();
        if is_head && matches!(lane.mode, LaneMode::Unproven) {
            lane.mode = LaneMode::Serial;
        }

        lane.rows -= item.unsent_weight();
        item.has_moved_rows |= resolution == Resolution::Moved;
        item.resolved.insert(slice.rows.start as u64..slice.rows.end as u64);
        if item.resolved.watermark() < item.payload.rows() as u64 {
            lane.rows += item.unsent_weight();
            return None;
        }

        if let Entry::Occupied(mut route) = self.routes.entry(item.payload.source()) {
            route.get_mut().items -= 1;
            if route.get().items == 0 {
                route.remove();

                // The sources behind it would otherwise share its lane for as long as they have a backlog.
                if P::MIXED_SOURCE == Some(item.payload.source()) && lane_count > 1 {
                    self.target_count.get_or_insert(lane_count);
                }
            }
        }

        lane.written -= usize::from(index < lane.written);
        lane.row_count -= item.payload.rows();
        self.footprint -= item.footprint;
        lane.items.remove(index)
    }

    /// Ends what [`Lanes::next_slice`] began. Unresolved rows will be sent again.
    pub(super) fn release(&mut self, shard: usize) {
        if let Some(part) = self.parts.get_mut(&shard) {
            part.is_sending = false;
        } else if let Some(lane) = self.lanes.get_mut(shard) {
            lane.is_sending = false;
            lane.sort_if_needed();
        }
    }

    pub fn is_sending(&self) -> bool {
        self.lanes.iter().any(|lane| lane.is_sending) || self.parts.values().any(|part| part.is_sending)
    }

    /// Switches to the target count, unless a request is in flight. Returns whether it did.
    pub(super) fn try_reshard(&mut self) -> bool {
        let Some(count) = self.target_count.filter(|_| !self.is_sending() && self.parts.is_empty()) else {
            return false;
        };

        let mut items: Vec<Item<P>> = self.lanes.drain(..).flat_map(|lane| lane.items).collect();

        // A new lane receives items from several old ones, and its binary searches need them in order.
        items.sort_unstable_by_key(|item| item.order);

        *self = Self {
            kept_fraction: self.kept_fraction,
            request_time: self.request_time,
            ..Self::new(count, self.max_samples)
        };
        for item in items {
            self.push(item);
        }
        true
    }
}
