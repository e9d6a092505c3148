//! A push parser for the protobuf exposition format (`application/vnd.google.protobuf;
//! proto=io.prometheus.client.MetricFamily; encoding=delimited`).
//!
//! The caller feeds bytes as they are decompressed, and each message is processed once it is complete.
//! Series, values, order and validation match the parser of Prometheus (`model/textparse`: `ProtobufParser`).
//! Messages are decoded in place without generated code, so an unchanged body needs no allocation except for
//! the native histograms and exemplars that are emitted.
//!
//! A metric's labels are decoded only for series that are new to the visitor. A series is identified by 16
//! bytes: a hash of the family name and the encoded labels, and the series' role within the metric.
//!
//! The parser does not reproduce these bugs of Prometheus:
//!
//! - An untyped metric without a value is 0, not the previous metric's value.
//! - Every native histogram of a family keeps its exemplars, not only the first.
//! - Whether a histogram is native is decided per metric, not per family.
//! - Spans that do not match their buckets are rejected in every metric, not only in the first of a family.

mod emit;
mod error;
mod histogram;
mod metric;
mod wire;

pub use error::{Malformed, ProtobufError, ProtobufReason};

use emit::{Abort, FamilySeries, Scratch};
use metric::{Family, text};
use wire::{Cursor, find};

use std::borrow::Cow;

use model::MetricType;
use xxhash_rust::xxh3::xxh3_64;

use crate::error::Error;
use crate::visitor::{Entry, Visitor};

/// The default message size limit. It equals the default body size limit, because one family may make up most
/// of a body.
pub const DEFAULT_MAX_MESSAGE: usize = 256 << 20;

/// The maximum buffer capacity that is retained between bodies.
const MAX_RETAINED_CARRY: usize = 64 << 10;

/// The maximum size of a length prefix (Go: `binary.MaxVarintLen32`).
const MAX_LENGTH_BYTES: usize = 5;

/// Selects which forms of a histogram are emitted. As in Alloy, the default is only the classic form,
/// whatever else the target exposes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct HistogramForms {
    /// `scrape_native_histograms`: emits native histograms, and omits their classic series unless
    /// `keep_classic` is set. If false, all histograms are treated as classic.
    pub native: bool,
    /// `scrape_classic_histograms`: also emits the classic series of native and converted histograms.
    pub keep_classic: bool,
    /// `convert_classic_histograms_to_nhcb`: converts classic histograms to native histograms with custom
    /// buckets.
    pub convert_classic: bool,
}

/// A push parser for one body at a time.
///
/// The series of a metric are always emitted in the order `_count`, `_sum`, then `_bucket`s or quantiles. A
/// native histogram precedes its classic series, and a converted one follows them. Visitors identify series
/// by [`crate::Series::text`], which is an opaque ID in this format.
#[derive(Debug)]
pub struct ProtobufParser {
    /// The incomplete last message of the input so far, including its length prefix.
    carry: Vec<u8>,
    max_message: usize,
    forms: HistogramForms,
    /// The number of messages parsed so far.
    messages: u64,
    scratch: Scratch,
}

impl Default for ProtobufParser {
    fn default() -> Self {
        Self::new(DEFAULT_MAX_MESSAGE)
    }
}

impl ProtobufParser {
    /// Returns the number of buffered bytes of an incomplete message.
    #[must_use]
    pub fn buffered_bytes(&self) -> usize {
        self.carry.len()
    }

    /// Creates a parser that rejects messages larger than `max_message_bytes`. It buffers at most one
    /// incomplete message.
    #[must_use]
    pub fn new(max_message_bytes: usize) -> Self {
        Self {
            carry: Vec::new(),
            // Offsets into the escaped strings of a message must fit in 32 bits.
            max_message: max_message_bytes.min(u32::MAX as usize / 4),
            forms: HistogramForms::default(),
            messages: 0,
            scratch: Scratch::default(),
        }
    }

    /// Sets which forms of histograms are emitted from now on.
    pub fn set_histograms(&mut self, forms: HistogramForms) {
        self.forms = forms;
    }

    /// Resets the parser for a new body. Buffers are kept unless an unusually long message enlarged them.
    pub fn reset(&mut self) {
        self.carry.clear();
        self.carry.shrink_to(MAX_RETAINED_CARRY);
        self.scratch.shrink(MAX_RETAINED_CARRY);
        self.messages = 0;
    }

    /// Parses the messages that `bytes` complete.
    ///
    /// # Errors
    /// Returns [`Error`] for the first message that is invalid or that the visitor rejects. The parser is
    /// then unusable until [`ProtobufParser::reset`].
    pub fn feed<V: Visitor>(&mut self, mut bytes: &[u8], visitor: &mut V) -> Result<(), Error<V::Error>> {
        while !self.carry.is_empty() {
            // Complete either the length prefix, one byte at a time, or the message.
            let (start, end) = match self.find_frame(&self.carry)? {
                Some((start, end)) => (start, end),
                None => (0, self.carry.len() + 1),
            };
            let missing = (end - self.carry.len()).min(bytes.len());
            self.carry.extend_from_slice(&bytes[..missing]);
            bytes = &bytes[missing..];
            if self.carry.len() < end {
                return Ok(());
            }
            if start > 0 {
                let mut carry = std::mem::take(&mut self.carry);
                self.parse_message(&carry[start..], visitor)?;
                carry.clear();
                self.carry = carry;
            }
        }
        while let Some((start, end)) = self.find_frame(bytes)?.filter(|(_, end)| *end <= bytes.len()) {
            self.parse_message(&bytes[start..end], visitor)?;
            bytes = &bytes[end..];
        }
        self.carry.extend_from_slice(bytes);
        Ok(())
    }

    /// Ends the body.
    ///
    /// # Errors
    /// Returns [`Error`] if the last message is incomplete.
    pub fn finish<V: Visitor>(&mut self, _visitor: &mut V) -> Result<(), Error<V::Error>> {
        if self.carry.is_empty() { Ok(()) } else { Err(self.error(b"", Malformed::Truncated.into())) }
    }

    /// Returns the start and end of the first message in `bytes`, or `None` if its length prefix is
    /// incomplete.
    fn find_frame<E>(&self, bytes: &[u8]) -> Result<Option<(usize, usize)>, Error<E>> {
        let mut length = 0;
        for (index, byte) in bytes.iter().take(MAX_LENGTH_BYTES).enumerate() {
            length |= u64::from(byte & 0x7f) << (7 * index);
            if *byte < 0x80 {
                if length > self.max_message as u64 {
                    return Err(self.error(b"", ProtobufReason::TooLong { length, max: self.max_message }));
                }
                return Ok(Some((index + 1, index + 1 + length as usize)));
            }
        }
        if bytes.len() < MAX_LENGTH_BYTES { Ok(None) } else { Err(self.error(b"", ProtobufReason::Length)) }
    }

    fn parse_message<V: Visitor>(&mut self, message: &[u8], visitor: &mut V) -> Result<(), Error<V::Error>> {
        let mut family = Family::default();
        let result = family.read(message).map_err(Abort::from).and_then(|()| self.family(&family, visitor));
        result.map_err(|abort| match abort {
            Abort::Invalid(reason) => self.error(family.name, reason),
            Abort::Rejected(error) => Error::Rejected(error),
        })?;
        self.messages += 1;
        Ok(())
    }

    fn family<V: Visitor>(&mut self, family: &Family<'_>, visitor: &mut V) -> Result<(), Abort<V::Error>> {
        // As in Prometheus, a family without metrics is not validated.
        let Some(metrics) = family.metrics else { return Ok(()) };
        if family.name.is_empty() || !is_utf8(family.name) {
            return Err(ProtobufReason::MetricName.into());
        }
        if !is_utf8(family.help) {
            return Err(ProtobufReason::HelpUtf8.into());
        }
        let kind = metric_type(family.kind).ok_or(ProtobufReason::MetricType(family.kind))?;
        if visitor.wants_metadata() {
            emit_metadata(family, kind, visitor);
        }
        let series = FamilySeries { name: family.name, hash: xxh3_64(family.name), kind, forms: self.forms };
        let mut metrics = Cursor::new(metrics);
        while let Some(metric) = find(&mut metrics, Family::METRIC)? {
            series.emit(metric, &mut self.scratch, visitor)?;
        }
        Ok(())
    }

    fn error<E>(&self, family: &[u8], reason: ProtobufReason) -> Error<E> {
        ProtobufError::new(self.messages + 1, family, reason).into()
    }
}

/// Validates UTF-8, with a fast path for ASCII.
fn is_utf8(bytes: &[u8]) -> bool {
    bytes.is_ascii() || text(bytes).is_some()
}

/// Emits a family's metadata in the same order as Prometheus. A unit that is not valid UTF-8 is skipped,
/// because Prometheus does not validate it.
fn emit_metadata<V: Visitor>(family: &Family<'_>, kind: MetricType, visitor: &mut V) {
    let name = text(family.name).unwrap_or_default();
    visitor.metadata(Entry::Help { family: name, text: &escape_help(text(family.help).unwrap_or_default()) });
    if let Some(unit) = text(family.unit).filter(|unit| !unit.is_empty()) {
        visitor.metadata(Entry::Unit { family: name, unit });
    }
    visitor.metadata(Entry::Type { family: name, kind });
}

fn metric_type(number: i32) -> Option<MetricType> {
    Some(match number {
        0 => MetricType::Counter,
        1 => MetricType::Gauge,
        2 => MetricType::Summary,
        3 => MetricType::Unknown,
        4 => MetricType::Histogram,
        5 => MetricType::GaugeHistogram,
        _ => return None,
    })
}

/// Escapes help text as in the text format, which is the form that visitors expect.
fn escape_help(text: &str) -> Cow<'_, str> {
    if memchr::memchr2(b'\\', b'\n', text.as_bytes()).is_none() {
        return Cow::Borrowed(text);
    }
    Cow::Owned(text.replace('\\', "\\\\").replace('\n', "\\n"))
}

#[cfg(test)]
mod tests;
