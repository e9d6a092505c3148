//! Plans the search for the samples whose time the receiver rejects. This module does no I/O.
//!
//! Prometheus rolls back a whole 1.0 request without naming the sample, and finding one takes two requests.
//! `expiry` avoids that search if no series can have the time, and `suspects` keeps the series that were
//! rejected before from delaying the others.

mod expiry;
mod suspects;

use std::ops::Range;
use std::sync::Arc;

use delivery::{Payload as _, Protocol, Response, SearchStep};
use tokio::time::Instant;

use crate::batch::QueuedBatch;
use expiry::Expiry;
use suspects::{Assessment, Suspects};

/// A paced search is fruitless after this many rejections in a row, which have covered about 500 rows.
const MAX_MISSES: u64 = 1000;
/// The budget of a lane covers no more suspects than this, so they move to the isolation queue at once.
const MAX_SUSPECTS_IN_LANE: usize = 64;

/// What the responses to one endpoint have shown about the times that its receiver accepts.
#[derive(Default)]
pub(crate) struct SearchPlanner {
    expiry: Expiry,
    suspects: Suspects,
    /// The rejected requests of a paced search since it last found a valid row.
    misses: u64,
    /// The time of the batch that it is searching.
    paced_time: Option<i64>,
}

impl SearchPlanner {
    /// Records the newest `timestamp` of an accepted request.
    pub fn record_timestamp(&mut self, tenant: Option<Arc<str>>, timestamp: i64) {
        self.expiry.record_accepted(tenant, timestamp);
    }

    /// Records that the receiver has stored some `rows` of a batch.
    pub fn record_accepted(&mut self, batch: &QueuedBatch, rows: Range<usize>, now: Instant) {
        if self.paced_time == Some(batch.time()) {
            self.misses = 0;
        }

        self.suspects.record_accepted(batch, rows, now);
    }

    /// Returns whether the `rejection` of some `rows` of a batch applies to each of them.
    pub fn has_expired(&self, batch: &QueuedBatch, rows: Range<usize>, rejection: &Response) -> bool {
        self.expiry.has_expired(batch, rows, rejection)
    }

    /// Records the `rejection` of some `rows` of a batch, and returns the next step.
    pub fn plan<R: Protocol<Payload = QueuedBatch>>(
        &mut self,
        batch: &QueuedBatch,
        rows: Range<usize>,
        rejection: &Response,
        is_paced: bool,
    ) -> SearchStep<R> {
        let now = Instant::now();
        if self.has_expired(batch, rows.clone(), rejection) {
            // The next scrape is likely to mix these series with valid ones again.
            if batch.0.timestamps.is_some() && rows.len() < batch.rows() {
                self.suspects.record_invalid(batch, rows, now);
            }
            return SearchStep::Drop;
        }

        if is_paced {
            self.misses += 1;
            self.paced_time = Some(batch.time());
        }
        let is_fruitless = is_paced && self.misses > MAX_MISSES;
        let is_given_up = self.misses > MAX_MISSES && self.expiry.is_unappendable(batch, batch.time());

        match self.suspects.record_rejected(batch, rows.clone(), now) {
            Assessment::Untested => SearchStep::Halve,
            Assessment::MostlyValid => SearchStep::HalveInOrder,
            Assessment::Mixed { reordered, first_suspect } => SearchStep::Reorder(reordered, first_suspect),
            Assessment::Suspects if is_fruitless => SearchStep::Drop,
            Assessment::Suspects if rows.len() > MAX_SUSPECTS_IN_LANE => SearchStep::Isolate,
            // Only the age ends this search, which could take weeks.
            Assessment::Unknown if is_given_up => SearchStep::Drop,
            Assessment::Unknown if is_fruitless => SearchStep::HalveSlowly,
            Assessment::Suspects | Assessment::Unknown => SearchStep::Halve,
        }
    }

    /// Forgets the sources that have recovered. Returns the number of series that remain.
    pub fn sweep(&mut self, now: Instant) -> usize {
        self.suspects.sweep(now)
    }
}
