//! The `operators` of the `otelcol` receivers that read text, such as `otelcol.receiver.filelog`
//! (<https://github.com/open-telemetry/opentelemetry-collector-contrib/tree/main/pkg/stanza/docs/operators>).
//!
//! [`Operators`] is the type of the argument, and is compiled when the configuration is decoded. A receiver
//! creates a [`Pipeline`] from it, passes each [`Entry`] to [`Pipeline::process`], and forwards the resulting
//! [`Records`]. The crate has no tasks, so the receiver also calls [`Pipeline::release`] periodically.

mod blocks;
mod compile;
mod container;
mod entry;
mod expression;
mod field;
mod parsers;
mod pipeline;
mod recombine;
mod record_fields;
mod records;
mod settings;
mod syslog_parser;
#[cfg(test)]
mod tests;
mod transformers;

pub use blocks::{Encoding, InputEnd, Multiline, RetryOnFailure, Splitter, Trim};
pub use compile::Operators;
pub use entry::{Entry, Map, Value};
pub use expression::Templates;
pub use pipeline::Pipeline;
pub use records::Records;
pub use syslog_parser::{SyslogOptions, SyslogParser};
