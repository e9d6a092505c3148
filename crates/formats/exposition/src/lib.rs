//! Push parsers for the Prometheus text format (0.0.4, and 1.0.0 with quoted UTF-8 names) and OpenMetrics
//! (0.0.1 and 1.0.0).
//!
//! The caller feeds bytes as they are decompressed, and the parser emits one event per line. It accepts and
//! rejects the same input as the text parsers of Prometheus. The crate does no I/O and reads no clock. Series
//! identity, limits, staleness and target labels are handled in `scrape`.
//!
//! For each sample, the parser first checks with its [`Visitor`] whether the line starts with the series
//! expected at that position. Labels are parsed only for unknown series ([`Visitor::learn`]). Lexing depends
//! only on the text, so a known series always has the same length, and a hash comparison can replace lexing.
//!
//! [`ProtobufParser`] emits the same events for the protobuf format.

mod buffer;
mod comment;
mod error;
mod exemplar;
mod float;
mod format;
mod nhcb;
mod number;
mod open_metrics;
mod parser;
mod protobuf;
#[cfg(test)]
mod recorder;
mod render;
mod series;
mod visitor;

pub use buffer::{DuplicateLabel, LabelBuffer};
pub use error::{Error, Reason, SyntaxError};
pub use exemplar::{MAX_EXEMPLAR_CHARS, RejectedExemplar, build_exemplar};
pub use float::open_metrics_float;
pub use format::Format;
pub use nhcb::{ClassicHistograms, ConvertError, ConvertingVisitor};
pub use number::{NumberError, parse_value};
pub use parser::{DEFAULT_MAX_LINE, Parser};
pub use protobuf::{
    DEFAULT_MAX_MESSAGE, HistogramForms, Malformed, ProtobufError, ProtobufParser, ProtobufReason,
};
pub use series::{Series, parse_series};
pub use visitor::{Comments, Entry, Visitor, unescape_help};
