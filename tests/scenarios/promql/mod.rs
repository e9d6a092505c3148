//! Writes the raw series to one Prometheus and the reduced series to another, and compares the results of the
//! same queries.

mod aggregates;
mod failures;
mod limits;
mod restarts;
mod rig;
mod rule_changes;
#[cfg(feature = "usage")]
mod spikes;
mod usage;
