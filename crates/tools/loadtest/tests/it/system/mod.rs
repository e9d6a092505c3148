//! Tests that run clusters of mock processes in real time.

mod engine;
mod local_cluster;
mod mock;
