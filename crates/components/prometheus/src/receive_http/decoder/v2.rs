//! Parses `io.prometheus.write.v2.Request`, remote write 2.0. Field numbers are from prometheus/prometheus
//! `prompb/io/prometheus/write/v2/types.proto`. Strings occur once per request and are referenced by index.
//!
//! An invalid series is skipped and the others are accepted. The response is then 400 with the written counts
//! (<https://prometheus.io/docs/specs/prw/remote_write_spec_2_0/#partial-write>).

use super::histogram;
use super::identity::{LastRoute, RoutingLabels, SeriesHasher};
use super::parsed::{MetadataRefs, ParsedRequest, Series, Symbol};
use super::{InvalidRequest, Rejections, TOO_FAR_IN_FUTURE};
use proto::wire::{Malformed, Reader, Value};

/// The maximum number of symbols. A symbol can take two bytes on the wire and 32 in memory.
const MAX_SYMBOLS: usize = 1 << 20;
/// The maximum size of the text that a request refers to. Each reference to a symbol is validated and hashed
/// again, so one long symbol would otherwise cost time and memory for every sample.
const MAX_REFERENCED_BYTES: usize = 1 << 30;

/// The parameters for parsing a request.
pub(super) struct ParseContext<'r> {
    pub hasher: &'r SeriesHasher,
    /// The latest accepted timestamp, in milliseconds.
    pub max_timestamp: i64,
    /// Whether metadata is used.
    pub uses_metadata: bool,
    /// See [`max_referenced_bytes`].
    pub max_referenced_bytes: usize,
}

/// Returns the limit on the text that a request refers to, which chunks may have to copy.
pub(super) fn max_referenced_bytes(budget: &memory::Budget) -> usize {
    MAX_REFERENCED_BYTES.min(budget.share(4))
}

/// Parses a request. Errors in single series are added to `rejections`.
///
/// # Errors
/// [`InvalidRequest`] if the request cannot be divided into symbols and series, or exceeds a limit.
pub(super) fn parse(
    request: &[u8],
    context: &ParseContext<'_>,
    into: &mut ParsedRequest,
    rejections: &mut Rejections,
) -> Result<(), InvalidRequest> {
    symbols(request, context.hasher, into)?;
    let mut reader = Reader::new(request);
    let mut last_route = LastRoute::default();
    let mut referenced_bytes = 0;
    while let Some((number, value)) = reader.field()? {
        if number == 5 {
            series(
                value.bytes()?,
                request,
                context,
                &mut last_route,
                &mut referenced_bytes,
                into,
                rejections,
            )
            .or_else(|error| into.skip_series(error, rejections))?;
        }

        if referenced_bytes > context.max_referenced_bytes {
            return Err(InvalidRequest(format!(
                "the request refers to more than {} MiB of symbols (a quarter of --memory.limit, at most 1 GiB); \
                 split the request",
                context.max_referenced_bytes >> 20
            )));
        }
    }
    Ok(())
}

/// Reads the symbol table in a separate pass, because it may follow the series.
fn symbols(request: &[u8], hasher: &SeriesHasher, into: &mut ParsedRequest) -> Result<(), Malformed> {
    let mut reader = Reader::new(request);
    while let Some((number, value)) = reader.field()? {
        if number == 4 {
            if into.symbols.len() >= MAX_SYMBOLS {
                return Err(Malformed("the request has more than 1048576 symbols; split the request"));
            }
            let text = value.bytes()?;
            let (from, to) = (text.position() as u32, text.end() as u32);
            into.symbols.push(Symbol { from, to, hash: hasher.hash_bytes(text.rest()) });
        }
    }
    Ok(())
}

/// The text of a symbol, if there is one.
pub(super) fn text<'a>(request: &'a [u8], symbols: &[Symbol], number: u64) -> Option<&'a [u8]> {
    let symbol = symbols.get(usize::try_from(number).ok()?)?;
    request.get(symbol.from as usize..symbol.to as usize)
}

fn series<'a>(
    message: Reader<'a>,
    request: &'a [u8],
    context: &ParseContext<'_>,
    last_route: &mut LastRoute<'a>,
    referenced_bytes: &mut usize,
    into: &mut ParsedRequest,
    rejections: &mut Rejections,
) -> Result<(), Malformed> {
    let (first_row, first_exemplar) = (into.rows.len(), into.exemplars.len());
    let rejected_before = rejections.count;
    let mut metadata_refs = MetadataRefs::default();
    let (mut labels, mut label_fields) = (None, 0);
    let mut rest = message;
    while let Some((number, value)) = rest.field()? {
        match number {
            1 => {
                label_fields += 1;
                labels = Some(value);
            }
            2 => sample(value.bytes()?, context.max_timestamp, into, rejections)?,
            3 => histogram::read(value.bytes()?, into)?.push(context.max_timestamp, into, rejections)?,
            4 => {
                let exemplar = value.bytes()?;
                into.push_exemplar(exemplar.position(), exemplar.end())?;
                let length = |number| text(request, &into.symbols, number).map_or(0, <[u8]>::len);
                for_each_label(exemplar, |name, value| *referenced_bytes += length(name) + length(value))?;
            }
            5 => metadata_refs = metadata(value.bytes()?)?,
            _ => {}
        }
    }
    let rows = into.rows.len() - first_row;
    let labels = match labels {
        Some(Value::Bytes(packed)) if label_fields == 1 => LabelRefs::Packed(packed),
        _ => LabelRefs::Fields(message),
    };
    let mut text_bytes = 0;
    let identified = identify(labels, request, metadata_refs, context, into, &mut text_bytes)?;
    // Further samples of a series reuse its chunk.
    *referenced_bytes += text_bytes * rows.clamp(1, model::MAX_CHUNK_SERIES);
    if let Ok((_, routing)) = &identified {
        rejections.append_metric_name(rejected_before, routing.name);
    }
    match identified {
        Err(reason) => {
            rejections.reject_series(rows, || reason);
            into.truncate_rows(first_row);
        }
        Ok(_) if rows == 0 && into.exemplars.len() == first_exemplar => {
            rejections.add(|| EMPTY_SERIES.to_owned())
        }
        Ok((key, routing)) => {
            let last_row = (rows > 0).then(|| into.rows.len() as u32 - 1);
            let (from, to) = (message.position() as u32, message.end() as u32);
            into.push_series(Series {
                key,
                from,
                to,
                metadata_refs,
                last_row,
                source: last_route.source(routing),
            })?;
        }
    }
    Ok(())
}

/// The error for an empty series.
const EMPTY_SERIES: &str = "a time series must have at least one sample or histogram";

fn sample(
    message: Reader<'_>,
    max_timestamp: i64,
    into: &mut ParsedRequest,
    rejections: &mut Rejections,
) -> Result<(), Malformed> {
    let (value, timestamp, start) = read_sample(message)?;
    if timestamp > max_timestamp {
        rejections.reject_sample(|| TOO_FAR_IN_FUTURE.to_owned());
        return Ok(());
    }
    let row = into.push_row(value, timestamp)?;
    if start != 0 {
        into.created.push((row, start));
    }
    Ok(())
}

/// Returns the value, timestamp and start timestamp. Missing fields are 0.
#[inline]
fn read_sample(mut message: Reader<'_>) -> Result<(f64, i64, i64), Malformed> {
    let (mut value, mut timestamp, mut start) = (0.0, 0, 0);
    // Fast path for the usual encoding: value, then timestamp.
    if let Some(([0x09, bits @ ..], [0x10, stamp @ ..])) = message.rest().split_first_chunk::<9>() {
        let mut rest = Reader::new(stamp);
        (value, timestamp) = (f64::from_le_bytes(*bits), rest.varint()? as i64);
        message = rest;
    }
    while let Some((number, field)) = message.field()? {
        match number {
            1 => value = field.double()?,
            2 => timestamp = field.varint()? as i64, // int64 is a two's complement varint
            3 => start = field.varint()? as i64,
            _ => {}
        }
    }
    Ok((value, timestamp, start))
}

fn metadata(mut message: Reader<'_>) -> Result<MetadataRefs, Malformed> {
    let mut metadata_refs = MetadataRefs::default();
    while let Some((number, value)) = message.field()? {
        match number {
            1 => metadata_refs.kind = u8::try_from(value.varint()?).unwrap_or_default(), // unknown means unspecified
            3 => metadata_refs.help = value.varint()? as u32,
            4 => metadata_refs.unit = value.varint()? as u32,
            _ => {}
        }
    }
    Ok(metadata_refs)
}

/// Returns the key and routing labels of a series, or why its references are invalid.
fn identify<'a>(
    labels: LabelRefs<'a>,
    request: &'a [u8],
    metadata_refs: MetadataRefs,
    context: &ParseContext<'_>,
    parsed: &ParsedRequest,
    text_bytes: &mut usize,
) -> Result<Result<(u128, RoutingLabels<'a>), String>, Malformed> {
    let symbols = &parsed.symbols;
    let hasher = context.hasher;
    let mut key = 0;
    let mut routing = RoutingLabels::default();
    let mut error = None;
    let is_paired = labels.for_each(|name, value| {
        let (Some(name_symbol), Some(value_symbol)) = (symbol_at(symbols, name), symbol_at(symbols, value))
        else {
            let size = symbols.len();
            error.get_or_insert_with(|| {
                format!("labels refer to symbols {name} and {value}, but there are only {size}")
            });
            return;
        };
        *text_bytes += (name_symbol.to - name_symbol.from + value_symbol.to - value_symbol.from) as usize;
        key = hasher.combine(key, name_symbol.hash.wrapping_add(value_symbol.hash.rotate_left(37)));
        // Check the length first, to skip labels that cannot affect routing.
        if matches!(name_symbol.to - name_symbol.from, 3 | 8) {
            let text = |symbol: &Symbol| &request[symbol.from as usize..symbol.to as usize];
            match text(name_symbol) {
                b"__name__" => routing.name = text(value_symbol),
                b"instance" => routing.instance = text(value_symbol),
                b"job" => routing.job = text(value_symbol),
                _ => {}
            }
        }
    })?;
    if !is_paired {
        error.get_or_insert_with(|| "a label has no value".to_owned());
    }
    let (Some(help), Some(unit)) = (
        symbol_at(symbols, u64::from(metadata_refs.help)),
        symbol_at(symbols, u64::from(metadata_refs.unit)),
    ) else {
        let size = symbols.len();
        return Ok(Err(format!(
            "metadata refers to symbols {} and {}, but there are only {size}",
            metadata_refs.help, metadata_refs.unit
        )));
    };
    if context.uses_metadata {
        *text_bytes += (help.to - help.from + unit.to - unit.from) as usize;
        key = [u128::from(metadata_refs.kind), help.hash, unit.hash]
            .into_iter()
            .fold(key, |key, part| hasher.combine(key, part));
    }
    Ok(match error {
        Some(reason) => Err(reason),
        None => Ok((key, routing)),
    })
}

fn symbol_at(symbols: &[Symbol], number: u64) -> Option<&Symbol> {
    symbols.get(usize::try_from(number).ok()?)
}

/// Visits the references of every label of a `TimeSeries` or `Exemplar`; false if the last one has
/// no value.
pub(super) fn for_each_label(message: Reader<'_>, visit: impl FnMut(u64, u64)) -> Result<bool, Malformed> {
    LabelRefs::Fields(message).for_each(visit)
}

/// Where a message's references to symbols are.
enum LabelRefs<'a> {
    /// In one packed field, which is the usual encoding.
    Packed(Reader<'a>),
    /// Anywhere in the message.
    Fields(Reader<'a>),
}

impl LabelRefs<'_> {
    /// See [`for_each_label`].
    #[inline]
    fn for_each(self, mut visit: impl FnMut(u64, u64)) -> Result<bool, Malformed> {
        let mut message = match self {
            Self::Packed(mut packed) => {
                while !packed.is_empty() {
                    let name = packed.varint()?;
                    if packed.is_empty() {
                        return Ok(false);
                    }
                    visit(name, packed.varint()?);
                }
                return Ok(true);
            }
            Self::Fields(message) => message,
        };
        let mut name = None;
        let mut reference = |number: u64| match name.take() {
            None => name = Some(number),
            Some(name) => visit(name, number),
        };
        while let Some((number, value)) = message.field()? {
            match (number, value) {
                (1, Value::Varint(symbol)) => reference(symbol),
                (1, value) => {
                    let mut packed = value.bytes()?;
                    while !packed.is_empty() {
                        reference(packed.varint()?);
                    }
                }
                _ => {}
            }
        }
        Ok(name.is_none())
    }
}
