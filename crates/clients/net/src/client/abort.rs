//! Keeps the kernel from delivering a request that was abandoned.
//!
//! After a normal close, the kernel still sends the buffered data, which can be megabytes. On a slow link, a
//! request that has timed out would take the bandwidth from its retry, and the server would process both.
//! An HTTP/1.1 connection is therefore reset. An HTTP/2 connection has other requests, so it keeps its
//! backlog out of the kernel instead, where cancelling a stream can still discard it.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

/// The limit on unsent data in the kernel. Data in flight does not count, so the throughput is unaffected.
#[cfg(target_os = "linux")]
const MAX_UNSENT_BYTES: u32 = 128 << 10;

/// Controls what a socket does with unsent data, through any layers of TLS and tunnels above it.
#[derive(Clone, Default)]
pub(crate) struct AbortSwitch(Arc<Settings>);

#[derive(Default)]
struct Settings {
    is_armed: AtomicBool,
    /// Whether the next write must first limit the unsent data.
    is_limit_pending: AtomicBool,
}

impl AbortSwitch {
    /// Makes the socket discard its unsent data when it is dropped.
    pub(crate) fn arm(&self) {
        self.0.is_armed.store(true, Ordering::Relaxed);
    }

    /// Restores the normal close.
    pub(crate) fn disarm(&self) {
        self.0.is_armed.store(false, Ordering::Relaxed);
    }

    /// Limits the unsent data that the kernel accepts. It has an effect only on Linux.
    pub(crate) fn limit_unsent_data(&self) {
        self.0.is_limit_pending.store(true, Ordering::Relaxed);
    }

    /// Puts a socket under the control of this switch.
    pub(crate) fn attach(&self, socket: TcpStream) -> AbortableSocket {
        AbortableSocket { socket, switch: self.clone() }
    }
}

/// A socket that is reset if it is dropped while its [`AbortSwitch`] is armed.
pub(crate) struct AbortableSocket {
    socket: TcpStream,
    switch: AbortSwitch,
}

impl AbortableSocket {
    fn apply_pending_limit(&self) {
        if self.switch.0.is_limit_pending.swap(false, Ordering::Relaxed) {
            // Some sandboxes lack this option. The connection works without it.
            #[cfg(target_os = "linux")]
            let _ = socket2::SockRef::from(&self.socket).set_tcp_notsent_lowat(MAX_UNSENT_BYTES);
        }
    }
}

impl Drop for AbortableSocket {
    fn drop(&mut self) {
        if self.switch.0.is_armed.load(Ordering::Relaxed) {
            let _ = self.socket.set_zero_linger(); // otherwise the socket closes normally
        }
    }
}

impl AsyncRead for AbortableSocket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_read(cx, buf)
    }
}

impl AsyncWrite for AbortableSocket {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        self.apply_pending_limit();
        Pin::new(&mut self.socket).poll_write(cx, buf)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.apply_pending_limit();
        Pin::new(&mut self.socket).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(cx)
    }
}
