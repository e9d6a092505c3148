//! Measuring agents for the benchmarks: they run against the same targets and sink, are warmed up and
//! measured ([`compare`]).

mod agent;
mod cases;
mod compare;
mod logs;
mod otlp;
mod outage;
mod table;

pub use agent::{Agent, Job};
pub use cases::{CASES, Case, Outcome, cases_table};
pub use compare::{CompareError, CompareOptions, Measured, compare};
pub use logs::{LogAgent, LogFigures, LogLoad, read_logs};
pub use otlp::{OtlpAgent, OtlpCase, OtlpFigures, OtlpLoad, pass_otlp};
pub use outage::{Withstood, withstand};
pub use table::table;
