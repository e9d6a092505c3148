//! Benchmarks of agents. Each agent gets the same input and its own sink. Comparisons produce a [`Report`].

mod agent;
mod aggregation;
mod cases;
mod compare;
mod discovery;
mod kafka;
mod kubernetes;
mod outage;
mod pods;
mod program;
mod report;
mod scrape_targets;
mod workload;

pub use agent::{Agent, Compression, Job};
pub use aggregation::{AggregationLoad, AggregationMeasurement, measure_aggregation};
pub use cases::{CASES, Case, CaseResult, cases_table};
pub use compare::{CompareError, CompareOptions, Measurement, measure_scraping};
pub use discovery::{
    DiscoveryAgent, DiscoveryLoad, DiscoveryMeasurement, DiscoverySource, measure_discovery,
};
pub use kafka::{KafkaAgent, KafkaLoad, compare_kafka};
pub use kubernetes::{Behavior, Kind};
pub use outage::{OutageMeasurement, measure_outage};
pub use program::until_interrupted;
pub use report::{Report, ReportOptions};
pub use workload::{ScrapeRun, Workload};
