//! The choice of a probe: one row that is sent while the head of the lane keeps failing. If the receiver
//! accepts probes, the cause is in the failing request; otherwise the receiver is down.

use std::ops::Range;

use hashbrown::HashMap;

use crate::payload::{OrderRequirement, Payload};
use crate::queue::{Position, Slice};

/// How many payloads of its source a probe of [`OrderRequirement::ByRow`] may overtake. If the receiver
/// recovers exactly between the failure and the probe, it may reject the overtaken samples of that one
/// series.
const MAX_OVERTAKEN: usize = 8;

/// Whether a probe may overtake earlier rows of its source although the receiver may depend on their order.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Overtaking {
    Forbidden,
    /// The probe directly follows a failure, so the receiver is unlikely to have recovered.
    Allowed,
}

/// Rows of a slice that a probe may use.
type Candidate<'a, P> = (&'a Slice<P>, Range<usize>);

/// The state of one source during a pass over a lane.
struct SourceState {
    /// The start of the current payload.
    payload: Position,
    earlier_payloads: usize,
    /// The span of the unresolved rows in earlier payloads, if there are any.
    earlier_rows: Option<Range<usize>>,
    /// The same span including the current payload.
    rows: Range<usize>,
}

impl SourceState {
    fn new<P: Payload>(first: &Slice<P>) -> Self {
        Self { payload: first.position(0), earlier_payloads: 0, earlier_rows: None, rows: first.rows.clone() }
    }

    fn advance<P: Payload>(&mut self, slice: &Slice<P>) {
        if self.payload != slice.position(0) {
            self.payload = slice.position(0);
            self.earlier_payloads += 1;
            self.earlier_rows = Some(self.rows.clone());
        }
        self.rows = self.rows.start.min(slice.rows.start)..self.rows.end.max(slice.rows.end);
    }
}

/// Selects a row from `lane`, the unresolved slices in order.
///
/// Each `probe_index` selects another row, because the previous one may have been invalid too. `failing` is
/// the failing request, which is never selected as a whole.
pub(super) fn select<P: Payload>(
    lane: &[Slice<P>],
    failing: &[Slice<P>],
    probe_index: u32,
    overtaking: Overtaking,
) -> Option<Slice<P>> {
    let mut candidates = candidates(lane, failing, overtaking);

    // The cause often affects a whole source, so every second probe prefers the other sources.
    let failing_source = failing.first()?.payload.source();
    let has_other_source = candidates.iter().any(|(slice, _)| slice.payload.source() != failing_source);
    if probe_index.is_multiple_of(2) && has_other_source {
        candidates.retain(|(slice, _)| slice.payload.source() != failing_source);
    }

    // The newest row is the least likely to share the cause, and the oldest one overtakes nothing. After
    // those, multiples of the golden ratio spread the probes evenly.
    let fraction = match probe_index {
        0 => 1.0 - f64::EPSILON,
        _ => (f64::from(probe_index - 1) * 0.618_033_988_749_895).fract(),
    };
    let scaled = fraction * candidates.len() as f64;
    let (slice, rows) = candidates.get(scaled as usize).or(candidates.last())?;

    let offset = match probe_index {
        // Within a later payload, the first row keeps the order.
        0 if slice.position(0) != lane[0].position(0) => 0,
        _ => (scaled.fract() * rows.len() as f64) as usize,
    };
    Some(oldest_of_series(lane, slice.row(rows.start + offset.min(rows.len() - 1))))
}

/// Returns the rows that may be sent ahead of the rest of the lane.
fn candidates<'a, P: Payload>(
    lane: &'a [Slice<P>],
    failing: &[Slice<P>],
    overtaking: Overtaking,
) -> Vec<Candidate<'a, P>> {
    let may_overtake = overtaking == Overtaking::Allowed;
    let is_single_row = matches!(failing, [only] if only.rows.len() == 1);
    let mut sources = HashMap::<u64, SourceState>::new();
    let mut candidates = Vec::new();

    for (index, slice) in lane.iter().enumerate() {
        let is_first_slice = !sources.contains_key(&slice.payload.source());
        let source = sources.entry(slice.payload.source()).or_insert_with(|| SourceState::new(slice));
        source.advance(slice);

        let mut rows = slice.rows.clone();
        match (slice.payload.order(), &source.earlier_rows) {
            (OrderRequirement::Preferred, _) | (OrderRequirement::ByPayload, None) => {}
            // Consecutive scrapes have almost the same series in the same rows, so a row that is resolved in
            // all earlier ones overtakes nothing of its series.
            (OrderRequirement::ByPayload, Some(span)) if may_overtake => {
                let before = rows.start..rows.end.min(span.start);
                let after = rows.start.max(span.end)..rows.end;
                rows = if before.len() >= after.len() { before } else { after };
            }
            (OrderRequirement::ByRow, _) if may_overtake && source.earlier_payloads <= MAX_OVERTAKEN => {}
            (OrderRequirement::ByRow, _) if is_first_slice => rows.end = rows.end.min(rows.start + 1),
            (OrderRequirement::ByPayload | OrderRequirement::ByRow, _) => continue,
        }

        // The failing row would show nothing.
        rows.start += usize::from(index == 0 && is_single_row);
        if !rows.is_empty() {
            candidates.push((slice, rows));
        }
    }
    candidates
}

/// Replaces a pushed `row` with the oldest one of its series. The head of the lane is left out, because it
/// may be the row that fails.
fn oldest_of_series<P: Payload>(lane: &[Slice<P>], row: Slice<P>) -> Slice<P> {
    let series = row.payload.series(row.rows.start);
    if series.is_none() || row.payload.order() != OrderRequirement::ByRow {
        return row;
    }

    let rows = lane.iter().flat_map(|slice| slice.rows.clone().map(move |index| (slice, index)));
    let mut older = rows.skip(1).take_while(|(slice, index)| slice.position(*index) < row.end());
    let oldest = older.find(|(slice, index)| slice.payload.series(*index) == series);
    oldest.map_or_else(|| row.clone(), |(slice, index)| slice.row(index))
}
