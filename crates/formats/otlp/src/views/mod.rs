//! Typed views of encoded messages, and writers for new ones.
//!
//! A view, such as [`Span`], reads the encoded bytes in place and records edits. Its setters keep the fields
//! in numeric order and omit default values. A writer, such as [`SpanWriter`], appends each field to a buffer
//! as it is called, including default values.
//!
//! The methods are named after the fields of the `.proto` files. Times are nanoseconds since the epoch.

#[macro_use]
mod macros;

mod attributes;
mod encoded;
mod enums;
mod logs;
mod metrics;
mod points;
mod request;
mod traces;
mod values;

pub use attributes::{Attributes, AttributesMut};
pub use encoded::Encoded;
pub use enums::{Severity, SpanKind, StatusCode, Temporality};
pub use logs::{LogRecord, LogRecordWriter};
pub use metrics::{Metric, MetricData, MetricDataWriter, MetricKind, MetricWriter, Points};
pub use points::{
    Buckets, BucketsWriter, DataPoint, EncodedPoint, Exemplar, ExemplarWriter, ExponentialPoint,
    ExponentialPointWriter, HistogramPoint, HistogramPointWriter, NO_RECORDED_VALUE, NumberPoint,
    NumberPointWriter, Quantile, QuantileWriter, SummaryPoint, SummaryPointWriter,
};
pub use request::{
    RequestWriter, Resource, ResourceGroupWriter, ResourceWriter, Scope, ScopeGroupWriter, ScopeWriter,
};
pub use traces::{
    Span, SpanEvent, SpanEventWriter, SpanLink, SpanLinkWriter, SpanWriter, Status, StatusWriter,
};
pub use values::{ListWriter, MapWriter, ValueWriter};
