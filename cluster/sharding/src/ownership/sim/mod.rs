//! Seeded simulation of clusters of ownership machines, with virtual time and simulated gossip, streams and
//! scrape loops. A run is a pure function of its seed. The real transports and membership have their own
//! tests.
//!
//! `SIM_SEEDS=n` runs n seeds instead of the default number, `SIM_FIRST=f` starts at seed f, and `SIM_SEED=s`
//! replays one seed and prints its log. `SIM_MAJORITY_SEEDS=n` sets the number for the `majority` policy.

mod cluster;
mod gossip;
mod majority;
mod network;
mod node;
mod run;
mod script;
mod system;
mod tables;
mod tests;
mod verify;
