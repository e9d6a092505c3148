//! Parses `prometheus.WriteRequest`, remote write 1.0. Field numbers are from prometheus/prometheus
//! `prompb/remote.proto` and `types.proto`. Metadata entries belong to no series and are skipped, as in
//! Prometheus.

use super::histogram;
use super::identity::{LastRoute, RoutingLabels, SeriesHasher};
use super::parsed::{MetadataRefs, ParsedRequest, Series};
use super::{Rejections, TOO_FAR_IN_FUTURE};
use proto::wire::{Malformed, Reader, Value};

const LABEL_TAG: u8 = 0x0a;

/// Parses a request. Samples after the maximum timestamp, in milliseconds, are rejected.
///
/// # Errors
/// [`Malformed`] if the request cannot be divided into series, or exceeds a limit. Errors in single series
/// are added to `rejections`.
pub(super) fn parse(
    request: &[u8],
    hasher: &SeriesHasher,
    max_timestamp: i64,
    into: &mut ParsedRequest,
    rejections: &mut Rejections,
) -> Result<(), Malformed> {
    let mut reader = Reader::new(request);
    let mut last_route = LastRoute::default();
    while let Some((number, value)) = reader.field()? {
        if number == 1 {
            series(value.bytes()?, request, (hasher, max_timestamp), &mut last_route, into, rejections)
                .or_else(|error| into.skip_series(error, rejections))?;
        }
    }
    Ok(())
}

fn series<'a>(
    message: Reader<'a>,
    request: &'a [u8],
    (hasher, max_timestamp): (&SeriesHasher, i64),
    last_route: &mut LastRoute<'a>,
    into: &mut ParsedRequest,
    rejections: &mut Rejections,
) -> Result<(), Malformed> {
    let (first_row, first_exemplar) = (into.rows.len(), into.exemplars.len());
    let rejected_before = rejections.count;
    let mut rest = message;
    let mut routing = RoutingLabels::default();
    while rest.rest().first() == Some(&LABEL_TAG) {
        rest.varint()?;
        check_routing_label(rest.bytes()?.rest(), &mut routing)?;
    }
    let labels_end = rest.position();
    let mut scattered = false;
    while let Some((number, value)) = rest.field()? {
        match number {
            1 => {
                check_routing_label(value.bytes()?.rest(), &mut routing)?;
                scattered = true;
            }
            2 => {
                let (value, timestamp) = sample(value.bytes()?)?;
                if timestamp > max_timestamp {
                    rejections.reject_sample(|| TOO_FAR_IN_FUTURE.to_owned());
                } else {
                    into.push_row(value, timestamp)?;
                }
            }
            3 => {
                let exemplar = value.bytes()?;
                into.push_exemplar(exemplar.position(), exemplar.end())?;
            }
            4 => histogram::read(value.bytes()?, into)?.push(max_timestamp, into, rejections)?,
            _ => {}
        }
    }
    rejections.append_metric_name(rejected_before, routing.name);
    if into.rows.len() == first_row && into.exemplars.len() == first_exemplar {
        return Ok(());
    }
    let (from, to) = (message.position(), message.end());
    let key = if scattered {
        scattered_key(message, hasher)?
    } else {
        hasher.hash_bytes(&request[from..labels_end])
    };
    let last_row = (into.rows.len() > first_row).then(|| into.rows.len() as u32 - 1);
    let source = last_route.source(routing);
    into.push_series(Series {
        key,
        from: from as u32,
        to: to as u32,
        metadata_refs: MetadataRefs::default(),
        last_row,
        source,
    })
}

/// Computes the key of a series whose labels are not all at the start of its message.
fn scattered_key(message: Reader<'_>, hasher: &SeriesHasher) -> Result<u128, Malformed> {
    let mut bytes = Vec::new();
    for_each_label(message, |name, value| {
        for part in [name, value] {
            bytes.extend_from_slice(&(part.len() as u64).to_le_bytes());
            bytes.extend_from_slice(part);
        }
    })?;
    Ok(hasher.hash_bytes(&bytes))
}

/// Visits the name and value of each label of a `TimeSeries` or `Exemplar`, in wire order.
pub(super) fn for_each_label<'a>(
    mut message: Reader<'a>,
    mut visit: impl FnMut(&'a [u8], &'a [u8]),
) -> Result<(), Malformed> {
    while let Some((number, value)) = message.field()? {
        if number == 1 {
            let (name, value) = label(value.bytes()?.rest())?;
            visit(name, value);
        }
    }
    Ok(())
}

#[inline(always)]
fn label(message: &[u8]) -> Result<(&[u8], &[u8]), Malformed> {
    // Fast path for the usual encoding: a short name, then a short value.
    if let [0x0a, name_len @ 0..0x80, rest @ ..] = message
        && let Some((name, [0x12, value_len @ 0..0x80, value @ ..])) =
            rest.split_at_checked(usize::from(*name_len))
        && value.len() == usize::from(*value_len)
    {
        return Ok((name, value));
    }
    label_slow(Reader::new(message))
}

fn label_slow(mut message: Reader<'_>) -> Result<(&[u8], &[u8]), Malformed> {
    let (mut name, mut text) = (&[][..], &[][..]);
    while let Some((number, value)) = message.field()? {
        match number {
            1 => name = value.bytes()?.rest(),
            2 => text = value.bytes()?.rest(),
            _ => {}
        }
    }
    Ok((name, text))
}

/// Records a label if it affects routing. Other labels are validated only on a cache miss.
// This runs for each label. A call, here or to `label`, would cost more than the check.
#[inline(always)]
fn check_routing_label<'a>(message: &'a [u8], routing: &mut RoutingLabels<'a>) -> Result<(), Malformed> {
    // The routing labels have names of three or eight bytes.
    if matches!(message, [0x0a, len @ 0..0x80, ..] if !matches!(len, 3 | 8)) {
        return Ok(());
    }

    let (name, value) = label(message)?;
    match name {
        b"__name__" => routing.name = value,
        b"instance" => routing.instance = value,
        b"job" => routing.job = value,
        _ => {}
    }
    Ok(())
}

#[inline]
fn sample(message: Reader<'_>) -> Result<(f64, i64), Malformed> {
    // Fast path for the usual encoding: value, then timestamp.
    if let Some(([0x09, bits @ ..], [0x10, stamp @ ..])) = message.rest().split_first_chunk::<9>() {
        let mut rest = Reader::new(stamp);
        let timestamp = rest.varint()?;
        if rest.is_empty() {
            return Ok((f64::from_le_bytes(*bits), timestamp as i64));
        }
    }
    sample_slow(message)
}

fn sample_slow(mut message: Reader<'_>) -> Result<(f64, i64), Malformed> {
    let (mut value, mut timestamp) = (0.0, 0);
    while let Some((number, field)) = message.field()? {
        match number {
            1 => value = field.double()?,
            2 => timestamp = field.varint()? as i64, // int64 is a two's complement varint
            _ => {}
        }
    }
    Ok((value, timestamp))
}

/// An exemplar's value and timestamp; 0 means that it has none.
pub(super) fn exemplar(mut message: Reader<'_>) -> Result<(f64, i64), Malformed> {
    let (mut value, mut timestamp) = (0.0, 0);
    while let Some((number, field)) = message.field()? {
        match (number, field) {
            (2, field) => value = field.double()?,
            (3, Value::Varint(number)) => timestamp = number as i64,
            (3, _) => return Err(Malformed("an exemplar's timestamp has the wrong wire type")),
            _ => {}
        }
    }
    Ok((value, timestamp))
}
