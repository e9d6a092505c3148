//! Predicts the row of the next line. The layout is ordered by the expected lifetime of the series (see
//! `plan`), whereas the body has the target's own order.

use std::sync::Arc;

/// What follows a row in the body: another row, or the end.
#[derive(Clone, Copy, Debug)]
struct Successor(u32);

impl Successor {
    /// The end of the body. It is beyond every layout, so the hot path needs only its bounds check.
    const END: Self = Self(u32::MAX);
}

/// The order in which an earlier body listed the rows. A wrong prediction costs only a lookup.
#[derive(Debug, Default)]
pub(super) struct BodyOrder {
    first: u32,
    /// The row that followed each row. Empty if the body had the order of the layout.
    successors: Box<[Successor]>,
}

impl BodyOrder {
    /// Learns from a body that listed `body_rows`, all of which are below `rows`.
    pub(super) fn new(body_rows: &[u32], rows: usize) -> Self {
        if body_rows.is_sorted() {
            return Self::default();
        }

        let mut successors = vec![Successor::END; rows];
        for pair in body_rows.windows(2) {
            successors[pair[0] as usize] = Successor(pair[1]);
        }
        Self { first: body_rows[0], successors: successors.into() }
    }

    pub(super) fn first(&self) -> usize {
        self.first as usize
    }

    /// Returns the row that is expected after `row`. It is beyond the layout if there is none.
    #[inline]
    pub(super) fn after(&self, row: usize) -> usize {
        self.successors.get(row).map_or(row + 1, |next| next.0 as usize)
    }

    pub(super) fn heap_bytes(&self) -> usize {
        size_of_val(&*self.successors)
    }
}

/// Returns the position of each of `rows` rows in `body_rows`, unless the body has the order of the layout.
pub(super) fn ranks(body_rows: &[u32], rows: usize) -> Option<Arc<[u32]>> {
    if body_rows.is_sorted() {
        return None;
    }

    // The rows that the body lacks come after all others.
    let mut ranks = vec![body_rows.len() as u32; rows];
    for (rank, row) in (0..).zip(body_rows) {
        ranks[*row as usize] = rank;
    }
    Some(ranks.into())
}
