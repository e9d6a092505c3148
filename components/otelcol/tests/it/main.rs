//! Components of the family over real sockets on loopback.

#![allow(clippy::unwrap_used, clippy::expect_used)] // a test that can't go on has failed

mod authentication;
mod balancing;
mod buffering;
mod connectors;
mod durability;
mod edits;
mod expansion;
mod gateway;
mod pipeline;
mod results;
mod stage;
