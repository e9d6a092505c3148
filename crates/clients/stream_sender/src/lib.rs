//! Sends batches over stream sockets for protocols without acknowledgments, such as syslog.
//!
//! Each batch has its own connection, because only its end shows what the server has done. A server that has
//! read everything closes the connection. One that closes it with unread data, or crashes, resets it. Some
//! servers reset every connection, which only a connection without data can reveal.

mod sender;
mod server;
mod socket;
#[cfg(test)]
mod tests;

pub use sender::{BrokenBatch, Receipt, Remainder, StreamSender};
pub use server::Stall;
pub use socket::{TcpMonitor, Transport};
