//! Adapts client connections to hyper's I/O traits and counts the open ones.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll, Waker};

use hyper::rt::{Read, ReadBufCursor, Write};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _, ReadBuf};

use crate::client::abort::AbortSwitch;
use crate::socket_memory::OutgoingSocket;

/// A byte stream, such as a socket, a TLS session or a tunnel.
pub trait Io: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Io for T {}

/// The number of open connections of a client, and the limit above which they are not reused.
#[derive(Clone)]
pub(crate) struct OpenConnections {
    count: Arc<AtomicUsize>,
    reuse_limit: usize,
}

impl OpenConnections {
    pub(crate) fn new(reuse_limit: usize) -> Self {
        Self { count: Arc::default(), reuse_limit }
    }

    /// Whether the reuse limit is exceeded, or the memory is needed.
    pub(crate) fn exceeds_limit(&self) -> bool {
        self.count.load(Ordering::Relaxed) > self.reuse_limit || OutgoingSocket::are_too_many()
    }
}

/// A connection.
pub(crate) struct Stream {
    io: TokioIo<Box<dyn Io>>,
    /// Whether the peer is an HTTP proxy, which requires absolute URLs in requests.
    is_proxied: bool,
    is_http2: bool,
    open_connections: OpenConnections,
    abort_switch: AbortSwitch,
    _socket: OutgoingSocket,
}

impl Stream {
    /// Wraps a direct HTTP/1.1 connection.
    pub(crate) fn new(io: Box<dyn Io>, open_connections: OpenConnections) -> Self {
        open_connections.count.fetch_add(1, Ordering::Relaxed);
        Self {
            io: TokioIo::new(io),
            is_proxied: false,
            is_http2: false,
            open_connections,
            abort_switch: AbortSwitch::default(),
            _socket: OutgoingSocket::new(),
        }
    }

    /// Sets whether the peer is an HTTP proxy.
    pub(crate) fn with_proxy(mut self, is_proxied: bool) -> Self {
        self.is_proxied = is_proxied;
        self
    }

    /// Sets whether the connection uses HTTP/2.
    pub(crate) fn with_http2(mut self, is_http2: bool) -> Self {
        self.is_http2 = is_http2;
        self
    }

    /// Sets the switch that the underlying socket is attached to.
    pub(crate) fn with_abort_switch(mut self, abort_switch: AbortSwitch) -> Self {
        self.abort_switch = abort_switch;
        self
    }

    pub(crate) fn abort_switch(&self) -> AbortSwitch {
        self.abort_switch.clone()
    }

    /// Whether the peer has neither closed the connection nor sent unsolicited data.
    pub(crate) fn is_reusable(&mut self) -> bool {
        let mut byte = [0];
        let mut context = Context::from_waker(Waker::noop());
        // A no-op waker suffices, because the runtime already tracks socket readiness.
        Pin::new(self.io.inner_mut()).poll_read(&mut context, &mut ReadBuf::new(&mut byte)).is_pending()
    }

    /// Closes the connection, and reads until the peer does so too. Unread data, such as TLS session tickets
    /// or HTTP/2 settings, would cause a reset, which servers log as an error.
    pub(crate) async fn close(mut self) -> io::Result<()> {
        let io = self.io.inner_mut();
        io.shutdown().await?;

        tokio::io::copy(io, &mut tokio::io::sink()).await.map(drop)
    }

    pub(crate) fn is_proxied(&self) -> bool {
        self.is_proxied
    }

    pub(crate) fn is_http2(&self) -> bool {
        self.is_http2
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        self.open_connections.count.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Read for Stream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: ReadBufCursor<'_>,
    ) -> Poll<io::Result<()>> {
        match Pin::new(&mut self.io).poll_read(cx, buf) {
            // Many servers close TLS connections without `close_notify`. Like Go, treat that as a normal end
            // of stream.
            Poll::Ready(Err(error)) if error.kind() == io::ErrorKind::UnexpectedEof => Poll::Ready(Ok(())),
            polled => polled,
        }
    }
}

impl Write for Stream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write(cx, buf)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }
}
