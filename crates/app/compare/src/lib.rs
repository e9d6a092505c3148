//! Compares the telemetry that two agents send.
//!
//! A [`Capture`] receives remote write, Loki pushes and OTLP, and reduces them to flat [`Record`]s, so that
//! one algorithm ([`Report::new`]) compares all signals. [`Session`] runs Alloy and the collector on a
//! configuration whose writers are redirected. `collector compare` and the differential suite in
//! `tests/compat` both use this crate.

mod capture;
mod decode;
mod diff;
pub mod edit;
mod health;
mod mirror;
mod record;
mod redirect;
mod render;
mod session;
mod time;
pub mod transport;

pub use capture::{Capture, Precision};
pub use diff::{Difference, Example, Report, Summary, unmatched};
pub use record::{Counts, Fields, Ignore, Record};
pub use session::{Programs, Session};
