//! A request together with the rows of the lane that it covers.

use hashbrown::HashSet;
use model::DropCause;
use tokio::time::Instant;

use crate::payload::Payload;
use crate::protocol::{BuiltRequest, Protocol};
use crate::queue::{Position, Slice};
use crate::size_limit::LearnedSizeLimit;

/// The maximum number of payloads that a request skips while searching for more of its group.
const MAX_SKIPPED: usize = 2048;

/// An encoded request and the rows that it covers.
pub(super) struct Request<R: Protocol> {
    pub built: BuiltRequest<R::Request>,
    /// In order, and never empty.
    pub slices: Vec<Slice<R::Payload>>,
}

impl<R: Protocol> Request<R> {
    /// Builds a request that starts with `first` and may continue with some of the `following` slices.
    pub fn build(
        protocol: &R,
        first: Slice<R::Payload>,
        following: impl Iterator<Item = Slice<R::Payload>>,
        limit: &LearnedSizeLimit,
        state: &mut R::Shard,
    ) -> Self {
        let now = Instant::now();
        let max_bytes = limit.limit(now);

        let mut slices = Vec::new();
        let candidates = std::iter::once(first.clone()).chain(sharing_with(&first.payload, following));
        let candidates = take_rows(candidates, limit.max_rows(now));

        // The protocol takes payloads until the request is full, and always the first one.
        let mut payloads = candidates.map(|slice| {
            let Slice { payload, rows, .. } = &slice;
            let is_suffix = rows.end >= payload.rows();
            let offered = if is_suffix {
                (payload.clone(), rows.start)
            } else {
                (protocol.slice(payload, rows.clone()), 0)
            };

            slices.push(slice);
            offered
        });
        let built = protocol.build(&mut payloads.next().into_iter().chain(payloads), max_bytes, state);

        // At least one row is covered, so that a lane always makes progress.
        Self { slices: first_rows(slices, built.rows.max(1)), built }
    }

    /// Returns its first payload, which stands for the partition of all of them.
    pub fn first(&self) -> &R::Payload {
        &self.slices[0].payload
    }

    /// Passes a failure on to the senders that wait for the receiver's response.
    pub fn reject(&self, status: u16, message: &str) {
        let rejection = DropCause::new(status, message);
        let awaited = self.slices.iter().filter(|slice| slice.payload.awaits_response());
        awaited.for_each(|slice| slice.payload.receipts().reject(&rejection));
    }

    /// Returns the position after its last row.
    pub fn end(&self) -> Position {
        self.slices.last().map_or(Position::START, Slice::end)
    }
}

/// Returns the slices that cover the first `rows` rows of `slices`.
pub(super) fn first_rows<P>(slices: Vec<Slice<P>>, rows: usize) -> Vec<Slice<P>> {
    take_rows(slices.into_iter(), rows).collect()
}

/// Like [`first_rows`], but reads no more of `slices` than it returns.
fn take_rows<P>(
    mut slices: impl Iterator<Item = Slice<P>>,
    mut rows: usize,
) -> impl Iterator<Item = Slice<P>> {
    std::iter::from_fn(move || {
        let mut slice = (rows > 0).then(|| slices.next())??;

        slice.rows.end = slice.rows.end.min(slice.rows.start.saturating_add(rows));
        rows -= slice.rows.len();
        Some(slice)
    })
}

/// Returns the `following` slices that may share a request with `first`: those of its group, up to the first
/// one of another partition. Slices of other groups are skipped and stay in the lane.
fn sharing_with<P: Payload>(
    first: &P,
    following: impl Iterator<Item = Slice<P>>,
) -> impl Iterator<Item = Slice<P>> {
    let group = first.group();
    let mut skipped = 0;
    // A payload must not overtake a skipped payload of its own source and partition.
    let mut skipped_sources = HashSet::new();

    let searched = following.map_while(move |next| {
        let is_same_partition = next.payload.partition() == first.partition();
        if next.payload.group() == group && !skipped_sources.contains(&next.payload.source()) {
            return is_same_partition.then_some(Some(next));
        }

        skipped += 1;
        skipped_sources.extend(is_same_partition.then(|| next.payload.source()));
        (skipped <= MAX_SKIPPED).then_some(None)
    });
    searched.flatten()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::config::SendOrder;
    use crate::queue::{Limits, Queue};
    use crate::testing::Rows;

    /// Queues payloads by source and group, and returns the indexes of those that may join the first one.
    fn indexes_sharing_with_first(payloads: &[(u64, usize)]) -> Vec<i64> {
        let limits = Limits {
            front: 1 << 30,
            front_while_failing: 1 << 30,
            total: 1 << 30,
            deadline: Duration::ZERO,
            spill_after: Duration::ZERO,
            disk: false,
            order: SendOrder::Strict,
        };
        let mut queue = Queue::new(limits, 1, 100);
        for (time, &(source, rows)) in (0..).zip(payloads) {
            queue.enqueue(Rows { source, time, rows }, Instant::now()).unwrap();
        }

        let first = queue.lanes.next_slice(0, Position::START, Position::END).unwrap();
        let next = |last: &Slice<Rows>| queue.lanes.next_slice(0, last.end(), Position::END);
        let following = std::iter::successors(Some(first.clone()), next).skip(1);
        sharing_with(&first.payload, following).map(|slice| slice.payload.time).collect()
    }

    #[test]
    fn other_groups_are_skipped_with_the_later_payloads_of_their_source() {
        assert_eq!(indexes_sharing_with_first(&[(1, 1), (2, 1), (2, 2), (3, 1), (2, 1), (1, 1)]), [1, 3, 5]);
    }

    #[test]
    fn search_ends_after_the_maximum_of_skipped_payloads() {
        for (skipped, expected) in [(MAX_SKIPPED, 1), (MAX_SKIPPED + 1, 0)] {
            let payloads = [vec![(1, 1)], vec![(2, 2); skipped], vec![(1, 1)]].concat();
            assert_eq!(indexes_sharing_with_first(&payloads).len(), expected);
        }
    }
}
