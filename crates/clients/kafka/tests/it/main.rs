//! Tests of the client against mock brokers and real ones.

#![allow(clippy::unwrap_used, clippy::expect_used)] // a panic is how a test fails

mod mock_cluster;
mod support;
mod system;
mod tls;
