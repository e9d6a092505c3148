//! Load testing for clusters: synthetic scrape targets, a remote-write receiver with a verifier that detects
//! gaps and duplicates, clusters of real collector processes and a scenario engine.
//!
//! `collector loadtest`, `collector demo`, the project's tests and the benchmarks use this crate. It drives
//! the collector only through flags and the HTTP API, never as a library.

pub mod alloy;
pub mod clock;
pub mod command;
pub mod engine;
pub mod fleet;
pub mod load;
pub mod local_cluster;
pub mod logs;
pub mod loss_model;
pub mod pages;
pub mod receiver;
pub mod relay;
pub mod report;
pub mod scenario;
pub mod scheduler;
pub mod sizing;
pub mod standalone;
pub mod stats;
pub mod targets;
pub mod verifier;
