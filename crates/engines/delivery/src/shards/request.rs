//! A request together with the rows of the lane that it covers.

use error_kind::ClassifiedError;
use hashbrown::HashSet;
use model::Rejection;

use crate::payload::Payload;
use crate::protocol::{BuiltRequest, Protocol};
use crate::queue::{Position, Slice};
use crate::response::Response;

/// The maximum number of payloads that a request skips while searching for more of its group.
const MAX_SKIPPED: usize = 2048;

/// An encoded request and the rows that it covers.
pub(super) struct Request<R: Protocol> {
    pub built: BuiltRequest<R::Request>,
    /// In order, and never empty.
    pub slices: Vec<Slice<R::Payload>>,
}

impl<R: Protocol> Request<R> {
    /// Builds a request that starts with `first` and may continue with `next_slice`. Only payloads of one
    /// partition and one group share a request. Payloads of other groups are skipped and stay in the lane.
    pub fn build(
        protocol: &R,
        first: Slice<R::Payload>,
        mut next_slice: impl FnMut(Position) -> Option<Slice<R::Payload>>,
        max_bytes: usize,
        state: &mut R::Shard,
    ) -> Self {
        let mut search = GroupSearch::default();
        let mut slices = vec![first];
        let mut offered = 0;

        // The protocol takes payloads until the request is full.
        let mut payloads = std::iter::from_fn(|| {
            if offered == slices.len() {
                slices.push(search.next_after(&slices[offered - 1], &mut next_slice)?);
            }
            let Slice { payload, rows, .. } = &slices[offered];
            offered += 1;

            if rows.end >= payload.rows() {
                return Some((payload.clone(), rows.start));
            }
            Some((protocol.slice(payload, rows.clone()), 0))
        });
        let built = protocol.build(&mut payloads, max_bytes, state);

        // At least one row is covered, so that a lane always makes progress.
        let mut rows = built.rows.max(1);
        slices.retain_mut(|slice| {
            let is_covered = rows > 0;
            slice.rows.end = slice.rows.end.min(slice.rows.start + rows);
            rows -= slice.rows.len();
            is_covered
        });
        Self { built, slices }
    }

    /// Returns its first payload, which stands for the partition of all of them.
    pub fn first(&self) -> &R::Payload {
        &self.slices[0].payload
    }

    /// Returns the cause that a response to it reports, with the tenant that it concerns.
    pub fn describe(&self, response: &Response) -> ClassifiedError {
        let error = response.error_kind.error(&response.message);
        match self.first().tenant() {
            Some(tenant) => error.context(format_args!("tenant {tenant:?}")),
            None => error,
        }
    }

    /// Passes a failure on to the senders that wait for its payloads.
    pub fn reject(&self, status: u16, message: &str) {
        let rejection = Rejection { status, message: message.into() };
        self.slices.iter().for_each(|slice| slice.payload.reject(&rejection));
    }

    /// Returns the position after its last row.
    pub fn end(&self) -> Position {
        self.slices.last().map_or(Position::START, Slice::end)
    }
}

/// The search of a lane for the payloads that may share a request.
#[derive(Default)]
struct GroupSearch {
    skipped: usize,
    /// A payload must not overtake a skipped payload of its own source and partition.
    skipped_sources: HashSet<u64>,
}

impl GroupSearch {
    /// Returns the next slice of the group of `last`, unless it belongs to another partition.
    fn next_after<P: Payload>(
        &mut self,
        last: &Slice<P>,
        mut next_slice: impl FnMut(Position) -> Option<Slice<P>>,
    ) -> Option<Slice<P>> {
        let group = last.payload.group();
        let partition = last.payload.partition();

        let mut next = next_slice(last.end())?;
        while next.payload.group() != group || self.skipped_sources.contains(&next.payload.source()) {
            if self.skipped == MAX_SKIPPED {
                return None;
            }

            self.skipped += 1;
            if next.payload.partition() == partition {
                self.skipped_sources.insert(next.payload.source());
            }
            next = next_slice(next.end())?;
        }
        (next.payload.partition() == partition).then_some(next)
    }
}
