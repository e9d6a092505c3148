//! Client connections and their response bodies.
//!
//! An HTTP/1.1 connection serves one request at a time, so the task that awaits the response or reads the
//! body drives it. This saves two task switches per chunk, which cost more than reading a small response.
//! Between requests only the stream is kept, and hyper's buffers (16 KiB or more) are allocated per request.
//! An HTTP/2 connection multiplexes requests and has its own task.

use std::fmt;
use std::future::{Future, poll_fn};
use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use http::{Request, Response};
use http_body::{Body, Frame, SizeHint};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::client::conn::http1;

use crate::client::abort::AbortSwitch;
use crate::client::head_normalizer::HeadNormalizer;
use crate::client::http2::StreamSlot;
use crate::client::pool::PoolSlot;
use crate::client::stream::Stream;

/// The maximum number of response headers. It is generous because Go's client has no such limit. Each slot
/// takes 64 bytes while the head is parsed.
const MAX_HEADERS: usize = 1000;

/// An HTTP/1.1 connection that serves a request.
pub(crate) struct Http1 {
    sender: http1::SendRequest<Full<Bytes>>,
    /// `None` once the connection has ended. Dropping the driver is what wakes the tasks that wait on it.
    driver: Option<http1::Connection<HeadNormalizer, Full<Bytes>>>,
    abort_switch: AbortSwitch,
}

/// An error that occurred before a response arrived.
pub(crate) struct SendError {
    pub(crate) error: hyper::Error,
    /// Whether no part of the request was sent.
    pub(crate) is_unsent: bool,
    /// Whether the server reported that it did not process the request, which makes any request safe to retry
    /// (RFC 9113, 8.7).
    pub(crate) is_unprocessed: bool,
}

impl Http1 {
    pub(crate) async fn new(stream: Stream, max_buffer: usize) -> hyper::Result<Box<Self>> {
        let abort_switch = stream.abort_switch();
        let normalizer = HeadNormalizer::new(stream, max_buffer);

        // Some embedded servers recognize header names only in the capitalization that Go sends.
        let (sender, driver) = http1::Builder::new()
            .title_case_headers(true)
            .max_buf_size(max_buffer)
            .max_headers(MAX_HEADERS)
            .handshake(normalizer)
            .await?;
        Ok(Box::new(Self { sender, driver: Some(driver), abort_switch }))
    }

    /// Sends a request and waits for the response head. If the caller gives up on a request with a body,
    /// dropping the connection resets it.
    pub(crate) async fn exchange(
        &mut self,
        request: Request<Full<Bytes>>,
    ) -> Result<Response<Incoming>, SendError> {
        if !request.body().is_end_stream() {
            self.abort_switch.arm();
        }

        let mut response = pin!(self.sender.try_send_request(request));
        let result = poll_fn(|context| {
            self.drive(context);
            response.as_mut().poll(context)
        })
        .await;
        self.abort_switch.disarm();

        result.map_err(|mut send_error| SendError {
            is_unsent: send_error.take_message().is_some(),
            is_unprocessed: false,
            error: send_error.into_error(),
        })
    }

    /// Polls the connection to make progress on reads and writes.
    fn drive(&mut self, context: &mut Context<'_>) {
        if let Some(driver) = &mut self.driver
            && Pin::new(driver).poll(context).is_ready()
        {
            self.driver = None; // any error has been delivered to the response future
        }
    }

    /// Returns the stream if it can be reused: the response is complete, no extra data follows, and the
    /// server keeps it open.
    fn into_reusable_stream(mut self) -> Option<Stream> {
        self.drive(&mut Context::from_waker(Waker::noop()));
        // A ready sender means that the last request was fully written. The streams support vectored writes,
        // so hyper keeps no copy in its own buffer.
        if !self.sender.is_ready() {
            return None;
        }
        let parts = self.driver?.into_parts();
        if parts.read_buf.is_empty() { parts.io.into_stream() } else { None }
    }
}

/// A response body. Reading it to the end frees the connection for reuse. Dropping it earlier closes an
/// HTTP/1.1 connection.
pub struct ResponseBody {
    incoming: Source,
    /// The connection resource that is held until the body ends.
    held: Option<HeldResource>,
}

enum Source {
    Incoming(Incoming),
    /// A response generated inside the collector.
    Internal(Full<Bytes>),
}

impl Source {
    fn poll_frame(&mut self, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        match self {
            Self::Incoming(body) => Pin::new(body).poll_frame(context),
            Self::Internal(body) => {
                Pin::new(body).poll_frame(context).map_err(|never: std::convert::Infallible| match never {})
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        match self {
            Self::Incoming(body) => body.is_end_stream(),
            Self::Internal(body) => body.is_end_stream(),
        }
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            Self::Incoming(body) => body.size_hint(),
            Self::Internal(body) => body.size_hint(),
        }
    }
}

enum HeldResource {
    /// The HTTP/1.1 connection, and the pool entry to return it to.
    Connection(Box<Http1>, PoolSlot),
    /// A stream slot on an HTTP/2 connection.
    Stream(#[expect(dead_code, reason = "the slot is released on drop")] StreamSlot),
}

impl ResponseBody {
    pub(crate) fn new(incoming: Incoming, connection: Box<Http1>, slot: PoolSlot) -> Self {
        Self::with_resource(incoming, HeldResource::Connection(connection, slot))
    }

    /// Creates the body of an HTTP/2 response, whose connection has its own task.
    pub(crate) fn from_http2(incoming: Incoming, slot: StreamSlot) -> Self {
        Self::with_resource(incoming, HeldResource::Stream(slot))
    }

    fn with_resource(incoming: Incoming, held: HeldResource) -> Self {
        let mut body = Self { incoming: Source::Incoming(incoming), held: Some(held) };
        body.release_at_end();
        body
    }

    fn release_at_end(&mut self) {
        if self.incoming.is_end_stream() {
            self.release();
        }
    }

    fn release(&mut self) {
        if let Some(HeldResource::Connection(connection, slot)) = self.held.take()
            && let Some(stream) = connection.into_reusable_stream()
        {
            slot.release(stream);
        }
    }
}

impl From<Incoming> for ResponseBody {
    /// Wraps a body whose connection is driven elsewhere.
    fn from(incoming: Incoming) -> Self {
        Self { incoming: Source::Incoming(incoming), held: None }
    }
}

impl From<Bytes> for ResponseBody {
    /// Wraps a body that was produced without a connection.
    fn from(body: Bytes) -> Self {
        Self { incoming: Source::Internal(body.into()), held: None }
    }
}

impl fmt::Debug for ResponseBody {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ResponseBody")
    }
}

impl Body for ResponseBody {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        let this = &mut *self;
        let mut frame = this.incoming.poll_frame(context);
        if let (Poll::Pending, Some(HeldResource::Connection(connection, _))) = (&frame, &mut this.held) {
            connection.drive(context);
            frame = this.incoming.poll_frame(context);
        }
        match &frame {
            Poll::Ready(Some(Ok(_))) => this.release_at_end(),
            Poll::Ready(None) => this.release(),
            Poll::Ready(Some(Err(_))) => this.held = None,
            Poll::Pending => {}
        }
        frame
    }

    fn is_end_stream(&self) -> bool {
        self.incoming.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.incoming.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::client::stream::OpenConnections;

    #[tokio::test]
    async fn closed_connection_fails_request_immediately() {
        // Simulate a received FIN: reads return EOF, and writes succeed.
        let half_closed = tokio::io::join(tokio::io::empty(), tokio::io::sink());
        let mut connection =
            Http1::new(Stream::new(Box::new(half_closed), OpenConnections::new(0)), 8192).await.unwrap();
        let request = Request::get("/").body(Full::default()).unwrap();
        let send_error = tokio::time::timeout(Duration::from_secs(5), connection.exchange(request))
            .await
            .unwrap()
            .unwrap_err();
        assert!(send_error.is_unsent || send_error.error.is_incomplete_message(), "{}", send_error.error);
    }
}
