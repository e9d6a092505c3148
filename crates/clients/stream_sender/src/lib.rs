//! Sends batches over stream sockets for protocols without acknowledgments, such as syslog.
//!
//! Each batch has its own connection, because only its end shows what the server has done. A server that has
//! read everything closes the connection. One that closes it with unread data, or crashes, resets it. Some
//! servers reset every connection, which only a connection without data can reveal.
//!
//! A server that has never closed a connection may be frozen, so its batches stay in doubt for a minute. They
//! wait in the background, and the next batches share a connection meanwhile.

mod connections;
mod sender;
mod server;
mod socket;
#[cfg(test)]
mod tests;
mod transfer;

pub use connections::{BatchState, Connections, SentBatch};
pub use sender::{BrokenBatch, Receipt, StreamSender};
pub use server::Stall;
pub use socket::{TcpMonitor, Transport};
pub use transfer::{Batch, Remainder};
