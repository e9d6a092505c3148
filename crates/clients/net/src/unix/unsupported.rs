//! Replacements for tokio's Unix socket types on platforms that lack them. No value of these types can exist.

use std::convert::Infallible;
use std::io;
use std::path::Path;
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

fn unsupported() -> io::Error {
    io::Error::new(io::ErrorKind::Unsupported, "Unix sockets are not supported on Windows; use a TCP address")
}

/// A connection over a Unix socket.
#[derive(Debug)]
pub struct UnixStream(Infallible);

impl UnixStream {
    /// Connects to a Unix socket.
    ///
    /// # Errors
    /// Always fails on this platform.
    pub async fn connect(_path: impl AsRef<Path>) -> io::Result<Self> {
        Err(unsupported())
    }
}

impl AsyncRead for UnixStream {
    fn poll_read(self: Pin<&mut Self>, _: &mut Context<'_>, _: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        match self.0 {}
    }
}

impl AsyncWrite for UnixStream {
    fn poll_write(self: Pin<&mut Self>, _: &mut Context<'_>, _: &[u8]) -> Poll<io::Result<usize>> {
        match self.0 {}
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.0 {}
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.0 {}
    }
}

/// A listening Unix socket.
#[derive(Debug)]
pub struct UnixListener(Infallible);

impl UnixListener {
    /// Listens on a Unix socket.
    ///
    /// # Errors
    /// Always fails on this platform.
    pub fn bind(_path: impl AsRef<Path>) -> io::Result<Self> {
        Err(unsupported())
    }

    /// Waits for a connection. The second value takes the place of the peer's address.
    ///
    /// # Errors
    /// Never returns, because no listener can exist.
    pub async fn accept(&self) -> io::Result<(UnixStream, ())> {
        match self.0 {}
    }
}
