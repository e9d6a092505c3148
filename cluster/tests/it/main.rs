//! Whole clusters through the crate's public interface: in memory under paused time, and over real sockets.

#![allow(clippy::unwrap_used, clippy::expect_used)] // a panic is how a test fails

mod chaos;
mod diagnostics;
mod harness;
mod hostile;
mod http2;
mod majority;
mod memory;
mod one_writer;
mod placement;
mod raw_client;
mod relay;
mod scale;
mod slots;
mod strangers;
mod tls;
mod unsupported;
mod without_gossip;
