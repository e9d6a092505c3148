//! Shorthands for tests, which address payloads by their index in a lane.

use super::*;

impl<P: Payload> Queue<P> {
    /// Returns the `nth` payload of a lane and its first unresolved row.
    pub fn peek(&mut self, lane: usize, nth: usize) -> Option<(P, usize)> {
        let order = self.lanes.get(lane)?.items.get(nth)?.order;
        let slice = self.lanes.next_slice(lane, Position { order, row: 0 }, Position::END)?;
        Some((slice.payload, slice.rows.start))
    }

    /// Resolves the first `whole` payloads of a lane and the next one up to row `part`, then releases it.
    pub fn complete(&mut self, lane: usize, whole: usize, part: usize, now: Instant) {
        let slice = |(nth, item): (usize, &Item<P>)| Slice {
            order: item.order,
            payload: item.payload.clone(),
            rows: 0..if nth < whole { item.payload.rows() } else { part },
        };
        let items = self.lanes[lane].items.iter().enumerate().take(whole + usize::from(part > 0));
        let slices: Vec<_> = items.map(slice).collect();
        self.resolve(lane, &slices, Resolution::Final, now);
        self.release(lane);
    }

    /// Returns the records that were acknowledged since the last call.
    pub fn take_acknowledged(&mut self) -> Vec<u64> {
        std::mem::take(&mut self.acknowledged)
    }

    /// Returns the tasks that `change` wakes.
    pub fn woken_by(&mut self, change: impl FnOnce(&mut Self)) -> Wake {
        self.wake = Wake::default();
        change(self);
        std::mem::take(&mut self.wake)
    }
}
