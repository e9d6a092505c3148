//! OpenTelemetry data, kept in its protobuf encoding.
//!
//! The bytes are validated once on arrival ([`Telemetry::validate`]). Merging concatenates export requests,
//! and only edits copy data ([`Telemetry::rewrite`]).
//!
//! The crate contains no networking or configuration code. The typed messages in `proto` are used only by
//! tests.

mod builder;
mod check;
pub mod encode;
mod json;
mod message;
mod origin;
mod packed;
mod render;
mod rewrite;
pub mod schema;
mod seek;
pub mod span;
mod split;
mod telemetry;
mod value;
mod walk;

use std::time::{SystemTime, UNIX_EPOCH};

pub use builder::ExportBuilder;
pub use json::{from_json, hex, id, to_json};
pub use message::{FieldValue, Message};
pub use origin::{NameValuePairs, Origin};
pub use rewrite::{Entry, Level};
pub use telemetry::{Kind, Otlp, Part, Telemetry};
pub use value::{MAX_VALUE_DEPTH, Value, json_object, json_text, write_pair};
pub use walk::{Group, MetricKind, Points};

/// Returns the current time in nanoseconds since the epoch.
#[must_use]
pub fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |now| now.as_nanos() as u64)
}
