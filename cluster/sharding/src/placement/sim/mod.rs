//! Seeded simulation of placement: a few keys outweigh all others, nodes join and leave, and an author plans
//! every 30 seconds from the measured weights. A run is a pure function of its seed. `SIM_SEEDS=10000` runs
//! that many seeds, and `SIM_SEED=7` runs one.
//!
//! `script` generates a cluster and its events, `cluster` runs them and `verify` checks the result.

mod cluster;
mod script;
mod system;
mod tests;
mod verify;
