//! The choice of a probe: one row that is sent while the head of the lane keeps failing. If the receiver
//! accepts probes, the cause is in the failing request; otherwise the receiver is down.
//!
//! The receiver may recover at any moment and store the probe. **A probe is therefore the oldest unresolved
//! row of its series,** except as a last resort.

use crate::payload::{OrderRequirement, Payload};
use crate::queue::Slice;

/// How many rows are drawn to find one that does not belong to the series of a single failing row.
const MAX_DRAWS: u32 = 16;

/// Determines the row of a probe.
#[derive(Clone, Copy)]
pub(super) struct ProbePlan {
    /// Each index selects another row, because the previous one may have been invalid too.
    pub index: u32,
    /// Unless it is zero, the probe follows this many pushed rows in the series of the failing one.
    pub rows_to_overtake: usize,
}

/// Selects a row from `lane`, the unresolved slices in order. `failing` is the failing request, which is
/// never selected as a whole.
pub(super) fn select<P: Payload>(
    lane: &[Slice<P>],
    failing: &[Slice<P>],
    plan: ProbePlan,
) -> Option<Slice<P>> {
    let head = failing.first()?;
    if plan.rows_to_overtake > 0
        && head.payload.order() == OrderRequirement::ByRow
        && let Some(row) = rows_of_series(lane, head).nth(plan.rows_to_overtake)
    {
        return Some(row);
    }

    // A probe that repeats the failing request would show nothing.
    (plan.index..plan.index.saturating_add(MAX_DRAWS))
        .filter_map(|index| draw(lane, head.payload.source(), index))
        .map(|row| rows_of_series(lane, &row).next().unwrap_or(row))
        .find(|row| failing.len() > 1 || row.rows != head.rows || row.end() != head.end())
}

/// Returns the row of the lane that `index` stands for.
fn draw<P: Payload>(lane: &[Slice<P>], failing_source: u64, index: u32) -> Option<Slice<P>> {
    let mut candidates: Vec<_> = lane.iter().filter(|slice| !slice.rows.is_empty()).collect();

    // The cause often affects a whole source, so every second probe prefers the other sources.
    let is_other_source = |slice: &&Slice<P>| slice.payload.source() != failing_source;
    if index.is_multiple_of(2) && candidates.iter().any(is_other_source) {
        candidates.retain(is_other_source);
    }

    // The newest row is the least likely to share the cause, and the oldest one overtakes nothing. After
    // those, multiples of the golden ratio spread the probes evenly.
    let fraction = match index {
        0 => 1.0 - f64::EPSILON,
        _ => (f64::from(index - 1) * 0.618_033_988_749_895).fract(),
    };
    let scaled = fraction * candidates.len() as f64;
    let slice = candidates.get(scaled as usize).or(candidates.last())?;

    let offset = (scaled.fract() * slice.rows.len() as f64) as usize;
    Some(slice.row(slice.rows.start + offset.min(slice.rows.len() - 1)))
}

/// Returns the unresolved rows in the series of the first row of `of`, oldest first. There are none if the
/// rows of its payload have no series.
fn rows_of_series<'a, P: Payload>(
    lane: &'a [Slice<P>],
    of: &Slice<P>,
) -> impl Iterator<Item = Slice<P>> + use<'a, P> {
    let series = of.payload.series().nth(of.rows.start);
    let source = of.payload.source();

    lane.iter().filter(move |slice| slice.payload.source() == source).flat_map(move |slice| {
        let unresolved = slice.payload.series().enumerate().take(slice.rows.end).skip(slice.rows.start);
        unresolved.filter(move |(_, other)| Some(*other) == series).map(move |(index, _)| slice.row(index))
    })
}
