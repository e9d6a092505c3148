//! Charges the series of a target, and its running scrape, to the memory budget of the process.

use memory::{Budget, Charge, ChargeKind, Claim, Reservation};
use model::Layout;
use model::flow::CopyCost;

use super::appender::Appender;
use super::error::SeriesError;
use super::state::TargetSeries;

/// The memory of a scraped target apart from its series: its state, its generated series and its connection.
const TARGET_BYTES: usize = 4 << 10;
/// The memory per series apart from its labels: its identity in the target's state, and a queued sample.
const ROW_BYTES: usize = 24;
/// The memory per new series in the columns of a running scrape, apart from its labels.
const NEW_ROW_BYTES: usize = 40;
/// Charges grow in steps of this size, so that most series need no atomic operation.
const STEP_BYTES: usize = 16 << 10;
/// A scrape with many new series ends at this projected usage, in percent of the limit.
const MAX_PROJECTED_PERCENT: u8 = 90;
/// A scrape with few new series ends at this measured usage.
const MAX_USED_PERCENT: u8 = 95;

/// Returns the memory of a target with these series.
pub(crate) fn claim_size(layout: &Layout) -> usize {
    let labels: usize = layout.chunks().iter().map(|chunk| chunk.heap_bytes()).sum();
    TARGET_BYTES + labels + ROW_BYTES * layout.len()
}

/// The temporary memory of one scrape.
pub(super) struct ScrapeMemory {
    new_series: Charge,
    buffers: Reservation,
    copy_cost: CopyCost,
    /// The memory of buffered input and repeated samples.
    pub(super) buffered_bytes: usize,
    /// The first failure. It is final, because data may have been skipped since.
    error: Option<SeriesError>,
}

impl ScrapeMemory {
    pub(super) fn new(budget: &'static Budget, copy_cost: CopyCost) -> Self {
        let new_series = budget.charge(ChargeKind::NewSeries, 0);
        Self { new_series, copy_cost, buffers: budget.empty_reservation(), buffered_bytes: 0, error: None }
    }

    /// Charges the new series and the details of the scrape so far.
    pub(super) fn reserve(
        &mut self,
        claim: &mut Claim,
        new_series: usize,
        label_bytes: usize,
        detail_bytes: usize,
    ) -> Result<(), SeriesError> {
        let series_bytes = NEW_ROW_BYTES * new_series + label_bytes;
        if series_bytes > self.new_series.bytes() + STEP_BYTES && self.error.is_none() {
            let copies = self.copy_cost.label_copies * label_bytes + self.copy_cost.series_bytes * new_series;
            self.error = self.charge_new_series(claim, series_bytes, copies).err();
        }

        // Small buffers need no reservation, so that pushes cannot starve ordinary scrapes.
        let buffer_bytes = detail_bytes + self.buffered_bytes;
        if buffer_bytes > self.buffers.bytes().max(claim.budget().small_reservation()) && self.error.is_none()
        {
            self.error = self.buffers.resize(buffer_bytes.next_multiple_of(STEP_BYTES)).err().map(Into::into);
        }
        self.error.clone().map_or(Ok(()), Err)
    }

    fn charge_new_series(
        &mut self,
        claim: &mut Claim,
        bytes: usize,
        copies: usize,
    ) -> Result<(), SeriesError> {
        let budget = claim.budget();
        self.new_series.resize(bytes);

        let fits = if bytes <= budget.small_reservation() {
            budget.used() < budget.percent(MAX_USED_PERCENT)
        } else {
            budget.projected_usage() + copies < budget.percent(MAX_PROJECTED_PERCENT)
        };
        if fits {
            return Ok(());
        }

        // The size is unknown, but another attempt needs more than this one had.
        claim.give_up(claim.demand().max(claim.held() + 2 * bytes + copies));
        Err(SeriesError::Yielded)
    }
}

impl Appender<'_> {
    /// Claims the memory that the target will have after this scrape.
    pub(super) fn claim_series(&mut self) -> Result<(), SeriesError> {
        let new_series = &mut self.columns.new_series;
        new_series.finish();

        let claim = &mut self.target.claim;
        let kept = claim.held().saturating_sub(TARGET_BYTES) / self.rows.max(1) * self.seen;
        let bytes = TARGET_BYTES + kept + new_series.label_bytes() + ROW_BYTES * new_series.len();

        if claim.request(bytes) { Ok(()) } else { Err(SeriesError::Yielded) }
    }
}

impl TargetSeries {
    /// Corrects the claim after the layout has changed.
    pub(super) fn update_claim(&mut self) {
        self.claim.resize(claim_size(&self.layout));
    }
}
