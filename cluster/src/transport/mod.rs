//! Streams between peers. Each pair has a persistent stream that carries gossip, ownership messages, node
//! records and requests. This module opens, frames, authenticates, encrypts and queues for streams. The node
//! decides whom to dial and when, and interprets the messages.

mod alloy;
pub(crate) mod clock_skew;
mod compression;
mod connector;
mod encryption;
pub(crate) mod event;
mod failure;
pub(crate) mod frame;
pub mod fuzz;
pub(crate) mod gossip_message;
pub(crate) mod handshake;
pub(crate) mod http2;
pub(crate) mod inbound;
mod local;
pub mod memory;
pub(crate) mod outbound;
pub(crate) mod outbox;
pub(crate) mod pool;
pub mod protocol;
pub(crate) mod quorum_report;
mod rejection_log;
pub(crate) mod rpc;
pub(crate) mod stream;
mod timeouts;
mod tls;
pub(crate) mod wire;

pub(crate) use connector::{Connector, PIPE_CHUNKS};
pub use failure::Step;
pub(crate) use failure::{ConnectError, DialError, RejectReason};
pub(crate) use frame::Pipe;
pub use http2::{Channel, PATH as STREAM_PATH, StreamBody, is_cluster_path};
pub(crate) use local::LocalNode;
pub(crate) use timeouts::LONGEST_DIAL;
pub use tls::PeerTls;
