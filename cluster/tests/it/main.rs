//! Whole clusters through the crate's public interface: in memory under paused time, and over real sockets.

#![allow(clippy::unwrap_used, clippy::expect_used)] // a panic is how a test fails

mod chaos;
mod diagnostics;
mod harness;
mod hostile;
mod lifecycle;
mod majority;
mod memory;
mod one_writer;
mod placement;
mod raw_client;
mod scenarios;
mod slots;
mod system;
mod unsupported;
mod without_gossip;
