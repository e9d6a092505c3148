//! The unit in which OTLP data flows through pipelines: a list of encoded export requests.

use std::sync::Arc;

use bytes::Bytes;
use model::flow::{Items, Owned, Signal};
use model::{ItemRef, Receipt};
use proto::wire::{Malformed, Reader};

use crate::check::{self, MAX_DEPTH, ValidationError};
use crate::{Origin, render, schema};

/// An OpenTelemetry signal type.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Kind {
    /// Spans.
    Traces,
    /// Data points.
    Metrics,
    /// Log records.
    Logs,
}

impl Kind {
    /// All signal types.
    pub const ALL: [Self; 3] = [Self::Traces, Self::Metrics, Self::Logs];

    /// Returns the name used in blocks, paths and directories.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Traces => "traces",
            Self::Metrics => "metrics",
            Self::Logs => "logs",
        }
    }

    /// Returns the name of the signal's items, as used in metric names.
    #[must_use]
    pub const fn items(self) -> &'static str {
        match self {
            Self::Traces => "spans",
            Self::Metrics => "metric_points",
            Self::Logs => "log_records",
        }
    }
}

/// Telemetry of one signal type. Clones share the bytes.
#[derive(Clone, Debug)]
pub struct Telemetry {
    kind: Kind,
    parts: Vec<Part>,
}

/// Data that arrived in one request.
#[derive(Clone, Debug, Default)]
pub struct Part {
    /// An encoded export request. It consists of a single repeated field, so concatenated requests form a
    /// valid request.
    pub bytes: Bytes,
    /// The number of spans, data points or log records.
    pub items: usize,
    /// The metadata of the request.
    pub origin: Option<Arc<Origin>>,
    /// The receipt, which the component that stores the data acknowledges.
    pub receipt: Receipt,
}

impl Part {
    /// Returns a copy without the receipt, for read-only consumers.
    #[must_use]
    pub fn content(&self) -> Self {
        Self {
            bytes: self.bytes.clone(),
            items: self.items,
            origin: self.origin.clone(),
            receipt: Receipt::default(),
        }
    }
}

impl Telemetry {
    /// Validates a received export request. Invalid UTF-8 and legacy scope fields are repaired, because the
    /// Go collector also accepts such requests.
    ///
    /// # Errors
    /// Returns an error if the bytes are not a valid export request.
    pub fn validate(kind: Kind, bytes: Bytes) -> Result<Self, Malformed> {
        let schema = schema::request(kind);
        let (bytes, items) = match check::check(&bytes, schema) {
            Ok(items) => (bytes, items),
            Err(ValidationError::Malformed(error)) => return Err(error),
            Err(ValidationError::Repairable) => {
                let mut repaired = Vec::with_capacity(bytes.len() + 64);
                check::repair(Reader::new(&bytes), schema, MAX_DEPTH, &mut repaired);
                match check::check(&repaired, schema) {
                    Ok(items) => (repaired.into(), items),
                    Err(ValidationError::Malformed(error)) => return Err(error),
                    Err(ValidationError::Repairable) => {
                        return Err(Malformed("a string is not valid UTF-8"));
                    }
                }
            }
        };
        Ok(Self::from_part(kind, Part { bytes, items: items as usize, ..Part::default() }))
    }

    /// Wraps a part that is known to be valid.
    #[must_use]
    pub fn from_part(kind: Kind, part: Part) -> Self {
        Self { kind, parts: vec![part] }
    }

    /// Creates empty telemetry.
    #[must_use]
    pub const fn empty(kind: Kind) -> Self {
        Self { kind, parts: Vec::new() }
    }

    /// Returns the signal type.
    #[must_use]
    pub const fn kind(&self) -> Kind {
        self.kind
    }

    /// Returns the number of spans, data points or log records.
    #[must_use]
    pub fn items(&self) -> usize {
        self.parts.iter().map(|part| part.items).sum()
    }

    /// Returns the encoded size in bytes.
    #[must_use]
    pub fn len(&self) -> usize {
        self.parts.iter().map(|part| part.bytes.len()).sum()
    }

    /// Returns whether there is no data.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.parts.iter().all(|part| part.bytes.is_empty())
    }

    /// Returns the parts.
    #[must_use]
    pub fn parts(&self) -> &[Part] {
        &self.parts
    }

    /// Consumes the telemetry and returns its parts.
    #[must_use]
    pub fn into_parts(self) -> Vec<Part> {
        self.parts
    }

    /// Returns a receipt that covers all parts. They keep their own, so each can still be rejected.
    #[must_use]
    pub fn clone_receipt(&self) -> Receipt {
        Receipt::combine(Otlp::receipts(self).cloned())
    }

    /// Adds a part.
    pub fn push(&mut self, part: Part) {
        self.parts.push(part);
    }

    /// Adds other telemetry of the same kind, without copying it.
    pub fn append(&mut self, other: Self) {
        self.parts.extend(other.parts);
    }

    /// Replaces each part with the result of `edit`.
    #[must_use]
    pub fn map(self, edit: impl FnMut(Part) -> Part) -> Self {
        Self { kind: self.kind, parts: self.parts.into_iter().map(edit).collect() }
    }

    /// Sets the origin and the receipt of every part. The previous receipts are acknowledged.
    #[must_use]
    pub fn with_origin_and_receipt(self, origin: Option<Arc<Origin>>, receipt: &Receipt) -> Self {
        self.map(|Part { bytes, items, receipt: previous, .. }| {
            previous.acknowledge();
            Part { bytes, items, origin: origin.clone(), receipt: receipt.clone() }
        })
    }
}

/// The signal type of OpenTelemetry data.
pub enum Otlp {}

impl Signal for Otlp {
    const RECEIVER: &'static str = "otelcol.Consumer";
    const ITEMS: Items = Items::OpenTelemetry;
    const ITEMS_BY_KIND: &'static [Items] = &[Items::Spans, Items::DataPoints, Items::LogRecords];
    const FANOUT_METRICS: [&'static str; 3] = [
        "collector_otelcol_fanout_latency",
        "collector_forwarded_otelcol_items_total",
        "collector_refused_otelcol_items_total",
    ];
    type Data<'a> = Telemetry;
    type Kind = Kind;

    fn kind(telemetry: &Telemetry) -> Kind {
        telemetry.kind
    }

    fn kind_index(kind: Kind) -> usize {
        kind as usize
    }

    fn count(telemetry: &Telemetry) -> usize {
        telemetry.items()
    }

    fn items<'a, 'b: 'a>(telemetry: &'a Telemetry) -> impl Iterator<Item = ItemRef<'a>> {
        render::items(telemetry)
    }

    fn receipts<'a, 'b: 'a>(telemetry: &'a Telemetry) -> impl Iterator<Item = &'a Receipt> {
        telemetry.parts.iter().map(|part| &part.receipt)
    }

    fn take_receipt(telemetry: &mut Telemetry) -> Receipt {
        Receipt::combine(telemetry.parts.iter_mut().map(|part| std::mem::take(&mut part.receipt)))
    }

    /// Saves the allocation of a combined receipt.
    fn acknowledge(telemetry: Telemetry) {
        telemetry.parts.into_iter().for_each(|part| part.receipt.acknowledge());
    }
}

impl Owned for Otlp {
    const KINDS: &'static [Kind] = &Kind::ALL;
    type OwnedData = Telemetry;
}
