//! OpenTelemetry data, kept in its protobuf encoding.
//!
//! The bytes are validated once on arrival ([`Telemetry::validate`]). Merging concatenates export requests,
//! and only edits copy data ([`Telemetry::rewrite`]).
//!
//! Views such as [`Span`] read and edit the encoded messages, and writers such as [`SpanWriter`] create new
//! ones. Protobuf field numbers are private to this crate.
//!
//! The crate contains no networking or configuration code. The typed messages in `proto` are used only by
//! tests.

mod builder;
mod check;
pub mod encode;
mod entry;
mod json;
mod message;
mod origin;
mod packed;
mod patch;
mod pieces;
mod render;
mod response;
mod rewrite;
pub mod schema;
mod seek;
pub mod span;
mod split;
mod telemetry;
mod unique_keys;
mod value;
mod value_parser;
mod views;
mod walk;

use std::time::{SystemTime, UNIX_EPOCH};

pub use builder::ExportBuilder;
pub use entry::{Entry, Level};
pub use json::{from_json, hex, id, to_json};
pub use origin::{NameValuePairs, Origin};
pub use response::PartialSuccess;
pub use telemetry::{Kind, Otlp, Part, Telemetry};
pub use unique_keys::UniqueKeys;
pub use value::{MAX_VALUE_DEPTH, Value, json_object, json_text};
pub use value_parser::JsonNumbers;
pub use views::*;
pub use walk::{ResourceGroup, ScopeGroup};

/// Returns the current time in nanoseconds since the epoch.
#[must_use]
pub fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |now| now.as_nanos() as u64)
}
