//! Limits, aggregation and the analysis of series.

mod aggregates;
mod aggregation;
mod explorer;
mod failures;
mod limits;
mod restarts;
mod rule_changes;
#[cfg(feature = "usage")]
mod usage;
