//! Replaces the Unix datagram socket on Windows, which has none.

use std::io::{self, ErrorKind};
use std::path::Path;

/// A socket that cannot be opened.
pub enum OwnedUnixSocket {}

impl OwnedUnixSocket {
    pub fn open(_: &Path, _: u32) -> io::Result<Self> {
        let message = "Unix datagram sockets are not available on Windows; use listen_udp or listen_tcp";
        Err(io::Error::new(ErrorKind::Unsupported, message))
    }

    pub async fn recv(&self, _: &mut [u8]) -> io::Result<usize> {
        match *self {}
    }
}
