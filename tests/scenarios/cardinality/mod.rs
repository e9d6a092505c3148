//! Limits, aggregation and the analysis of series.

mod aggregate_restart;
mod aggregates;
#[cfg(feature = "usage")]
mod usage;
