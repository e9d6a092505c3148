//! Charges a running scrape to the memory budget of the process.

use memory::{Budget, Pressure, Reservation};

use super::error::SeriesError;
use super::state::TargetSeries;

/// Labels exist three times: in the target's state, in a writer's request template, and in its queue.
const LABEL_COPIES: usize = 3;
/// The memory per series apart from its labels, in the target's state and in a running scrape.
const ROW_BYTES: usize = 40;
/// Reservations grow in steps of this size, so that most series need no atomic operation.
const STEP_BYTES: usize = 16 << 10;
/// A target is large if its series take more than the memory limit divided by this.
const LARGE_TARGET_DIVISOR: usize = 32;

/// The reservation of one scrape.
pub(super) struct Admission {
    budget: &'static Budget,
    reservation: Reservation,
    /// The memory of buffered input and repeated samples.
    pub(super) buffered_bytes: usize,
    /// The first failure. It is final, because data may have been skipped since.
    error: Option<SeriesError>,
}

impl Admission {
    pub(super) fn new(budget: &'static Budget) -> Self {
        Self { budget, reservation: budget.empty_reservation(), buffered_bytes: 0, error: None }
    }

    /// Reserves memory for the new series and the details of the scrape so far.
    pub(super) fn reserve(
        &mut self,
        new_series: usize,
        label_bytes: usize,
        detail_bytes: usize,
    ) -> Result<(), SeriesError> {
        let state = ROW_BYTES * new_series + LABEL_COPIES * label_bytes;
        let needed = state + detail_bytes + self.buffered_bytes;
        if needed > self.reservation.bytes() && self.error.is_none() {
            self.error = self.grow(state, needed).err();
        }
        self.error.clone().map_or(Ok(()), Err)
    }

    fn grow(&mut self, state: usize, needed: usize) -> Result<(), SeriesError> {
        let small = self.budget.small_reservation();
        if state == 0 && needed <= small {
            return Ok(()); // a small scrape of known series never fails for lack of memory
        }
        if state > small && !self.budget.admits_state() {
            return Err(SeriesError::NewSeriesRejected);
        }
        Ok(self.reservation.resize(needed.next_multiple_of(STEP_BYTES))?)
    }

    /// Fails if the process is shedding scrapes and the target is large. `scraped` counts the samples so far.
    pub(super) fn check_shedding(&self, target: &TargetSeries, scraped: usize) -> Result<(), SeriesError> {
        if self.budget.pressure() < Pressure::ShedScrapes {
            return Ok(());
        }
        let label_bytes: usize = target.layout.chunks().iter().map(|chunk| chunk.heap_bytes()).sum();
        let bytes = ROW_BYTES * target.rows.texts.len().max(scraped) + LABEL_COPIES * label_bytes;
        if bytes > self.budget.share(LARGE_TARGET_DIVISOR) { Err(SeriesError::Shed) } else { Ok(()) }
    }
}
