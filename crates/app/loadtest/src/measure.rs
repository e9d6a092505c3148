//! Benchmarks of agents. Each runs against the same targets and sink and is measured after a warm-up
//! ([`compare`]).

mod agent;
mod aggregation;
mod cases;
mod compare;
mod discovery;
mod logs;
mod otlp;
mod outage;
mod pods;
mod table;

pub use agent::{Agent, Job};
pub use aggregation::{AggregationLoad, AggregationMeasurement, measure_aggregation};
pub use cases::{CASES, Case, CaseResult, cases_table};
pub use compare::{CompareError, CompareOptions, Measurement, compare};
pub use discovery::{
    DiscoveryAgent, DiscoveryLoad, DiscoveryMeasurement, DiscoverySource, measure_discovery,
};
pub use logs::{LogAgent, LogLoad, LogMeasurement, measure_logs};
pub use otlp::{OtlpAgent, OtlpCase, OtlpLoad, OtlpMeasurement, measure_otlp};
pub use outage::{OutageMeasurement, measure_outage};
pub use table::table;
