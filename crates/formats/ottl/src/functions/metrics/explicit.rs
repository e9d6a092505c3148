//! `convert_exponential_histogram_to_histogram`.
//!
//! The bucket assignment follows the reference implementation, which writes one count per bound and ignores
//! negative buckets.

use otlp::{Entry, FieldValue, Message, MetricKind};
use proto::wire::signed;

use super::super::Arguments;
use super::{encode, points_in};
use crate::context::EntryPart;
use crate::error::RunError;
use crate::path::EvalContext;
use crate::points::{data_of, encode_packed, varints};
use crate::scratch::Scratch;
use crate::write::write_data;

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
    let (Some(MetricKind::Exponential), mut data) = data_of(EntryPart::Item, entry) else { return Ok(()) };
    let mut bounds = Vec::new();
    for bound in arguments.values(1, EvalContext { entry, scratch }) {
        bounds.push(bound?.into_double()?);
    }
    let distribution = arguments.text_literal(0).unwrap_or_default();
    let points: Vec<Vec<u8>> = points_in(&data)
        .iter()
        .map(|point| convert_point(&Message::new(point), &bounds, distribution))
        .collect();
    data.replace(1, points.into_iter().map(|point| FieldValue::Bytes(point.into())));
    write_data(EntryPart::Item, entry, MetricKind::Histogram, data);
    entry.item.set(12, None); // The reference implementation drops the metadata.
    Ok(())
}

fn convert_point(point: &Message<'_>, bounds: &[f64], distribution: &str) -> Vec<u8> {
    let mut new = Message::default();
    // The start time, the time and the count.
    for number in [2, 3, 4] {
        new.set(number, Some(FieldValue::Fixed64(point.number(number))));
    }
    // The sum, the minimum and the maximum.
    for (from, to) in [(5, 5), (12, 11), (13, 12)] {
        new.replace(to, [FieldValue::Fixed64(point.double(from).unwrap_or_default().to_bits())]);
    }
    new.set(6, Some(encode_packed(&bucket_counts(point, bounds, distribution))));
    new.set(7, Some(encode_packed(&bounds.iter().map(|bound| bound.to_bits()).collect::<Vec<_>>())));
    let mut exemplars = Vec::new();
    point.for_each_field(&mut |number, field| {
        if number == 11 {
            exemplars.push(field.clone());
        }
        true
    });
    new.replace(8, exemplars);
    new.set_attributes(9, &point.attributes(1));
    encode(&new)
}

/// Distributes the positive buckets. `bounds` is not empty.
fn bucket_counts(point: &Message<'_>, bounds: &[f64], distribution: &str) -> Vec<u64> {
    let mut counts = vec![0_u64; bounds.len()];
    let mut add = |at: usize, count: u64| counts[at] = counts[at].wrapping_add(count);
    if bounds[0] == 0.0 {
        add(0, point.number(7));
    }
    let factor = std::f64::consts::LN_2 * 2_f64.powi((signed(point.number(6)) as i32).saturating_neg());
    let positive = point.bytes(8);
    let positive = Message::new(&positive);
    let last = bounds.len() - 1;
    let bucket_of = |value: f64| bounds.iter().position(|bound| value <= *bound);
    for (index, count) in (i64::from(signed(positive.number(1)) as i32)..).zip(varints(&positive, 2)) {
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
