//! The choice of a probe: one row that is sent while the head of the lane keeps failing. If the receiver
//! accepts probes, the cause is in the failing request; otherwise the receiver is down.

use std::ops::Range;

use hashbrown::HashMap;

use crate::payload::{Order, Payload};
use crate::queue::{Position, Slice};

/// How many payloads of its source a probe of [`Order::ByRow`] may overtake. If the receiver recovers exactly
/// between the failure and the probe, it may reject the overtaken samples of that one series.
const MAX_OVERTAKEN: usize = 8;

/// Selects a row from `lane`, the unresolved slices in order.
///
/// Each `turn` selects another row, because the previous one may have been invalid too. `failing` is the
/// failing request, which is never selected as a whole. `may_overtake` permits a row to overtake earlier
/// rows of its source, although the receiver may depend on their order.
pub(super) fn select<P: Payload>(
    lane: &[Slice<P>],
    failing: &[Slice<P>],
    turn: u32,
    may_overtake: bool,
) -> Option<Slice<P>> {
    let is_single_row = matches!(failing, [only] if only.rows.len() == 1);
    // By source: the last payload seen, and how many payloads precede it.
    let mut sources = HashMap::<u64, (Position, usize)>::new();
    // By source: the span of the unresolved rows of its first payload.
    let mut unresolved = HashMap::<u64, Range<usize>>::new();
    let mut candidates = Vec::new();
    for (index, slice) in lane.iter().enumerate() {
        let is_first_slice = !sources.contains_key(&slice.payload.source());
        let (last, overtaken) = sources.entry(slice.payload.source()).or_insert((slice.position(0), 0));
        *overtaken += usize::from(std::mem::replace(last, slice.position(0)) != slice.position(0));
        let mut rows = slice.rows.clone();
        match slice.payload.order() {
            Order::Preferred => {}
            Order::ByPayload if *overtaken == 0 => {
                unresolved.entry(slice.payload.source()).or_insert_with(|| rows.clone()).end = rows.end;
            }
            // Consecutive scrapes have almost the same series in the same rows, so the rows that are resolved
            // in the first one overtake nothing of their series.
            Order::ByPayload if may_overtake && *overtaken == 1 => {
                let Some(span) = unresolved.get(&slice.payload.source()) else { continue };
                let (before, after) =
                    (rows.start..rows.end.min(span.start), rows.start.max(span.end)..rows.end);
                rows = if before.len() >= after.len() { before } else { after };
            }
            Order::ByRow if may_overtake && *overtaken <= MAX_OVERTAKEN => {}
            Order::ByRow if is_first_slice => rows.end = rows.end.min(rows.start + 1),
            Order::ByPayload | Order::ByRow => continue,
        }
        rows.start += usize::from(index == 0 && is_single_row);
        if !rows.is_empty() {
            candidates.push((slice, rows));
        }
    }
    // The cause often affects a whole source, so every other turn prefers the other sources.
    let is_other = |slice: &Slice<P>| {
        failing.first().is_some_and(|first| first.payload.source() != slice.payload.source())
    };
    if turn.is_multiple_of(2) && candidates.iter().any(|(slice, _)| is_other(slice)) {
        candidates.retain(|(slice, _)| is_other(slice));
    }
    // The newest row is the least likely to share the cause, and the oldest one overtakes nothing. After
    // those, multiples of the golden ratio spread the probes evenly.
    let fraction = match turn {
        0 => 1.0 - f64::EPSILON,
        _ => (f64::from(turn - 1) * 0.618_033_988_749_895).fract(),
    };
    let scaled = fraction * candidates.len() as f64;
    let (slice, rows) = candidates.get(scaled as usize).or(candidates.last())?;
    let offset = if turn == 0 { rows.len() - 1 } else { (scaled.fract() * rows.len() as f64) as usize };
    Some(slice.row(rows.start + offset.min(rows.len() - 1)))
}
