//! Compares the telemetry that two agents send.
//!
//! A [`Capture`] receives remote write, Loki pushes and OTLP, and reduces them to flat [`Record`]s, so that
//! one algorithm ([`Report::new`]) compares all signals. [`Session`] runs the collector and a [`Reference`]
//! program on a configuration whose writers are redirected, and also compares the samples of equal records.
//! `collector compare` and the differential suite in `tests/compat` both use this crate.

mod agent;
mod capture;
mod coverage;
mod decode;
mod diff;
mod evaluate;
mod health;
mod mirror;
mod order;
mod own_metrics;
mod pipelines;
mod ports;
mod record;
mod redirect;
mod render;
mod samples;
mod schedule;
mod session;
mod signals;
mod time;
pub mod transport;

pub use agent::{Programs, Reference};
pub use capture::{Capture, Precision};
pub use coverage::NotCompared;
pub use diff::{Difference, Example, Report, Summary, unmatched};
pub use record::{Counts, Fields, Ignore, Record};
pub use sandbox::edit;
pub use schedule::Schedule;
pub use session::Session;
