//! `merge_histogram_buckets`: reduces the number of buckets of a histogram.

use otlp::{DataPoint, Entry};

use super::super::Arguments;
use crate::datum::Datum;
use crate::error::RunError;
use crate::path::EvalContext;
use crate::scratch::Scratch;

pub(super) fn check(arguments: &Arguments) -> Result<(), String> {
    let is_limit = match arguments.text_literal(1) {
        None | Some("remove_explicit_bound") => false,
        Some("limit_buckets") => true,
        _ => return Err("`method` must be \"remove_explicit_bound\" or \"limit_buckets\"".to_owned()),
    };
    match arguments.constant(0).map(Datum::to_double) {
        Some(Ok(None)) => Err("`target_value` is nil".to_owned()),
        Some(Ok(Some(target))) if is_limit => count(target).map(drop),
        _ => Ok(()),
    }
}

/// Validates and converts the bucket limit.
fn count(target: f64) -> Result<usize, String> {
    let is_count = target >= 1.0 && target.fract() == 0.0 && target < 1e18;
    if is_count { Ok(target as usize) } else { Err(format!("{target} is not a valid bucket count")) }
}

pub(super) fn merge(
    arguments: &Arguments,
    entry: &mut Entry<'_>,
    scratch: &mut Scratch,
) -> Result<(), RunError> {
    let DataPoint::Histogram(point) = &entry.point else { return Ok(()) };
    let target =
        arguments.value(0, EvalContext { entry, scratch })?.to_double()?.ok_or("`target_value` is nil")?;
    let counts = point.bucket_counts();
    let bounds = point.explicit_bounds();
    if counts.len() != bounds.len() + 1 || bounds.is_empty() {
        return Ok(());
    }
    // The indexes of the bounds to keep.
    let retained: Vec<usize> = if arguments.text_literal(1) == Some("limit_buckets") {
        let limit = count(target)?;
        if counts.len() <= limit || !bounds.is_sorted_by(|a, b| a < b) {
            return Ok(());
        }
        let group_size = counts.len().div_ceil(limit);
        (group_size - 1..bounds.len()).step_by(group_size).collect()
    } else {
        let Some(removed) = bounds.iter().position(|bound| (bound - target).abs() < 1e-12) else {
            return Ok(());
        };
        (0..bounds.len()).filter(|at| *at != removed).collect()
    };
    let mut merged = Vec::with_capacity(retained.len() + 1);
    let mut from = 0;
    for end in retained.iter().map(|at| at + 1).chain([counts.len()]) {
        merged.push(counts[from..end].iter().fold(0_u64, |sum, count| sum.wrapping_add(*count)));
        from = end;
    }
    // The point is borrowed again, because evaluating the target needed the whole entry.
    if let DataPoint::Histogram(point) = &mut entry.point {
        point.set_bucket_counts(merged);
        point.set_explicit_bounds(retained.iter().map(|at| bounds[*at]));
    }
    Ok(())
}
