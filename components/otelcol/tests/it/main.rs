//! Components of the family over real sockets on loopback.

#![allow(clippy::unwrap_used, clippy::expect_used)] // a test that can't go on has failed

mod balancing;
mod connectors;
mod edits;
mod gateway;
mod results;
mod stage;
