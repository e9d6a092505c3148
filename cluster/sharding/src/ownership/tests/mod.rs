//! Scenarios with a few machines and no delays, one per rule. The simulation covers arbitrary schedules.

mod bounds;
mod churn;
mod claiming;
mod discovery;
mod fence;
mod granting;
mod harness;
mod incremental;
mod lagging;
mod leaving;
mod replicas;
mod surge;
