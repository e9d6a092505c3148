//! `convert_exponential_histogram_to_histogram`.
//!
//! The bucket assignment follows the reference implementation, which writes one count per bound and ignores
//! negative buckets.

use otlp::{DataPoint, EncodedPoint, Entry, ExponentialPoint, HistogramPoint, MetricKind};

use super::super::Arguments;
use super::data_of_kind;
use crate::error::RunError;
use crate::path::EvalContext;
use crate::scratch::Scratch;

pub(super) fn check(arguments: &Arguments) -> Result<(), String> {
    if !matches!(arguments.text_literal(0), Some("" | "upper" | "midpoint" | "uniform" | "random")) {
        return Err("the distribution must be \"upper\", \"midpoint\", \"uniform\" or \"random\"".to_owned());
    }
    if arguments.is_empty(1) || arguments.constants(1).any(|bound| bound.clone().into_double().is_err()) {
        return Err("`explicit_bounds` must be a non-empty list of floats, such as `[0.0, 10.0]`".to_owned());
    }
    Ok(())
}

pub(super) fn convert(
    arguments: &Arguments,
    entry: &mut Entry<'_>,
    scratch: &mut Scratch,
) -> Result<(), RunError> {
    let Some(mut data) = data_of_kind(entry, MetricKind::Exponential) else { return Ok(()) };
    let mut bounds = Vec::new();
    for bound in arguments.values(1, EvalContext { entry, scratch }) {
        bounds.push(bound?.into_double()?);
    }
    let distribution = arguments.text_literal(0).unwrap_or_default();
    let mut points = Vec::new();
    for point in data.points() {
        if let DataPoint::Exponential(point) = point {
            points.push(convert_point(&point, &bounds, distribution));
        }
    }

    data.set_kind(MetricKind::Histogram);
    data.set_points(points);
    entry.metric.set_data(&data);
    // The reference implementation drops the metadata.
    entry.metric.metadata_mut().set_all(&[]);
    Ok(())
}

fn convert_point(point: &ExponentialPoint<'_>, bounds: &[f64], distribution: &str) -> EncodedPoint<'static> {
    let mut new = HistogramPoint::default();
    new.set_start_time(point.start_time());
    new.set_time(point.time());
    new.set_count(point.count());
    new.set_sum(Some(point.sum().unwrap_or_default()));
    new.set_min(Some(point.min().unwrap_or_default()));
    new.set_max(Some(point.max().unwrap_or_default()));

    new.set_bucket_counts(bucket_counts(point, bounds, distribution));
    new.set_explicit_bounds(bounds.iter().copied());
    new.set_exemplars(point.encoded_exemplars());
    new.attributes_mut().set_all(&point.attributes().to_vec());
    DataPoint::Histogram(new).encode()
}

/// Distributes the positive buckets. `bounds` is not empty.
fn bucket_counts(point: &ExponentialPoint<'_>, bounds: &[f64], distribution: &str) -> Vec<u64> {
    let mut counts = vec![0_u64; bounds.len()];
    let mut add = |at: usize, count: u64| counts[at] = counts[at].wrapping_add(count);
    if bounds[0] == 0.0 {
        add(0, point.zero_count());
    }
    let factor = std::f64::consts::LN_2 * 2_f64.powi((point.scale() as i32).saturating_neg());
    let positive = point.positive();
    let last = bounds.len() - 1;
    let bucket_of = |value: f64| bounds.iter().position(|bound| value <= *bound);
    for (index, count) in (i64::from(positive.offset() as i32)..).zip(positive.bucket_counts()) {
        let (lower, upper) = ((index as f64 * factor).exp(), ((index + 1) as f64 * factor).exp());
        let (start, end) = (bucket_of(lower).unwrap_or(last), bucket_of(upper).unwrap_or(last));
        let enclosing = bounds.windows(2).position(|pair| lower > pair[0] && upper <= pair[1]);
        match (enclosing, distribution) {
            _ if lower > bounds[last] => add(last, count),
            (Some(at), _) => add(at, count),
            (None, "upper") => add(end, count),
            (None, "midpoint") => {
                add(bucket_of(f64::midpoint(lower, upper)).map_or(last, |at| at.saturating_sub(1)), count);
            }
            _ if end <= start => add(start, count),
            _ => {
                let mut remaining = count;
                if distribution != "uniform" {
                    for (at, bound) in bounds.iter().enumerate().take(end + 1).skip(start) {
                        let from = if at == 0 { lower } else { bounds[at - 1].max(lower) };
                        let overlap = (bound.min(upper) - from) / (upper - lower);
                        let share = ((count as f64 * overlap * rand::random::<f64>()) as u64).min(remaining);
                        add(at, share);
                        remaining -= share;
                    }
                }
                let width = (end - start + 1) as u64;
                let rotation = if distribution == "uniform" { 0 } else { rand::random::<u64>() % width };
                for at in 0..width {
                    let extra = u64::from((at + rotation) % width < remaining % width);
                    add(start + at as usize, remaining / width + extra);
                }
            }
        }
    }
    counts
}
