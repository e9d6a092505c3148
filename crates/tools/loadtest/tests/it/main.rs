//! Integration tests of the load test, using mocks.

#![allow(clippy::unwrap_used, clippy::expect_used)] // a panic is a test failure

mod engine;
mod local_cluster;
mod mock;
mod receiver;
mod targets;
mod verifier;
