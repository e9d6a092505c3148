//! Benchmarks of agents. Each runs against the same targets and sink and is measured after a warm-up
//! ([`compare`]).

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
