//! Telemetry on its way: whole pieces of export requests.

use std::sync::Arc;

use bytes::Bytes;
use model::flow::{Owned, Signal};
use model::{ItemRef, Receipt};
use proto::wire::{Malformed, Reader};

use crate::check::{self, Fault, MAX_DEPTH};
use crate::{Origin, schema, show};

/// What there is.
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
    /// All of them.
    pub const ALL: [Self; 3] = [Self::Traces, Self::Metrics, Self::Logs];

    /// As blocks, paths and folders call it.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Traces => "traces",
            Self::Metrics => "metrics",
            Self::Logs => "logs",
        }
    }

    /// What it consists of, as the names of metrics have it.
    #[must_use]
    pub const fn items(self) -> &'static str {
        match self {
            Self::Traces => "spans",
            Self::Metrics => "metric_points",
            Self::Logs => "log_records",
        }
    }
}

/// Data of one kind. A clone shares the bytes.
#[derive(Clone, Debug)]
pub struct Telemetry {
    kind: Kind,
    parts: Vec<Part>,
}

/// What came together.
#[derive(Clone, Debug, Default)]
pub struct Part {
    /// An export request: any number of them one after the other are one again, as it has nothing but one
    /// repeated field.
    pub bytes: Bytes,
    /// How many spans, data points or log records it has.
    pub items: usize,
    /// Where it came from.
    pub origin: Option<Arc<Origin>>,
    /// Whoever keeps it settles this.
    pub receipt: Receipt,
}

impl Part {
    /// The same telemetry for somebody who only reads it: nobody waits for what becomes of this copy.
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
    /// An export request as it came. Texts that are no UTF-8 are mended; Go's collector takes them, too.
    ///
    /// # Errors
    /// It is no such request.
    pub fn received(kind: Kind, bytes: Bytes) -> Result<Self, Malformed> {
        let schema = schema::request(kind);
        let (bytes, items) = match check::check(&bytes, schema) {
            Ok(items) => (bytes, items),
            Err(Fault::Malformed(error)) => return Err(error),
            Err(Fault::Text) => {
                let mut mended = Vec::with_capacity(bytes.len() + 64);
                check::mend(Reader::new(&bytes), schema, MAX_DEPTH, &mut mended);
                match check::check(&mended, schema) {
                    Ok(items) => (mended.into(), items),
                    Err(Fault::Malformed(error)) => return Err(error),
                    Err(Fault::Text) => return Err(Malformed("a text is no UTF-8")),
                }
            }
        };
        Ok(Self::of(kind, Part { bytes, items: items as usize, ..Part::default() }))
    }

    /// One part, which is known to be right.
    #[must_use]
    pub fn of(kind: Kind, part: Part) -> Self {
        Self { kind, parts: vec![part] }
    }

    /// Nothing yet.
    #[must_use]
    pub const fn empty(kind: Kind) -> Self {
        Self { kind, parts: Vec::new() }
    }

    /// What it is.
    #[must_use]
    pub const fn kind(&self) -> Kind {
        self.kind
    }

    /// How many spans, data points or log records.
    #[must_use]
    pub fn items(&self) -> usize {
        self.parts.iter().map(|part| part.items).sum()
    }

    /// How many bytes.
    #[must_use]
    pub fn len(&self) -> usize {
        self.parts.iter().map(|part| part.bytes.len()).sum()
    }

    /// Whether there is nothing in it.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.parts.iter().all(|part| part.bytes.is_empty())
    }

    /// What it is made of.
    #[must_use]
    pub fn parts(&self) -> &[Part] {
        &self.parts
    }

    /// Takes it apart.
    #[must_use]
    pub fn into_parts(self) -> Vec<Part> {
        self.parts
    }

    /// Adds a part.
    pub fn push(&mut self, part: Part) {
        self.parts.push(part);
    }

    /// Adds other telemetry of the same kind, without copying it.
    pub fn append(&mut self, other: Self) {
        self.parts.extend(other.parts);
    }

    /// Each part made anew by `edit`.
    #[must_use]
    pub fn map(self, edit: impl FnMut(Part) -> Part) -> Self {
        Self { kind: self.kind, parts: self.parts.into_iter().map(edit).collect() }
    }

    /// Says of each part where it came from, and who waits to know that it is safe. Earlier receipts are
    /// settled.
    #[must_use]
    pub fn with(self, origin: Option<Arc<Origin>>, receipt: &Receipt) -> Self {
        self.map(|Part { bytes, items, receipt: earlier, .. }| {
            earlier.settle();
            Part { bytes, items, origin: origin.clone(), receipt: receipt.clone() }
        })
    }
}

/// OpenTelemetry's data.
pub enum Otlp {}

impl Signal for Otlp {
    const RECEIVER: &'static str = "otelcol.Consumer";
    const ITEMS: &'static str = "OpenTelemetry items";
    const ITEMS_BY_WAY: &'static [&'static str] = &["spans", "data points", "log records"];
    const FANOUT: [&'static str; 3] = [
        "collector_otelcol_fanout_latency",
        "collector_forwarded_otelcol_items_total",
        "collector_refused_otelcol_items_total",
    ];
    type Data<'a> = Telemetry;
    type Kind = Kind;

    fn kind(telemetry: &Telemetry) -> Kind {
        telemetry.kind
    }

    fn way(kind: Kind) -> usize {
        kind as usize
    }

    fn count(telemetry: &Telemetry) -> usize {
        telemetry.items()
    }

    fn items<'a, 'b: 'a>(telemetry: &'a Telemetry) -> impl Iterator<Item = ItemRef<'a>> {
        show::items(telemetry)
    }

    fn settle(telemetry: Telemetry) {
        telemetry.parts.into_iter().for_each(|part| part.receipt.settle());
    }
}

impl Owned for Otlp {
    const KINDS: &'static [Kind] = &Kind::ALL;
    type Kept = Telemetry;
}
