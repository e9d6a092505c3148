//! Go's text formats, which Alloy, Prometheus and the OpenTelemetry Collector expose to their users.
//!
//! The tests compare this crate with tables that `testdata/record.go` records from Go and its libraries.
//! Each item documents where it deviates from Go.

pub mod duration;
pub mod float;
pub mod glob;
pub mod json;
pub mod string;
pub mod time;
pub mod url;
