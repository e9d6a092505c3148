//! Integration tests of the load test, using mocks.

#![allow(clippy::unwrap_used, clippy::expect_used)] // a panic is a test failure

mod receiver;
mod system;
mod targets;
mod verifier;
