//! HTTP/2 connections. Each multiplexes as many requests as its server allows. Additional requests need
//! another connection.

use std::error::Error as StdError;
use std::future::{Future as _, poll_fn};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use http::{Request, Response};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::client::conn::http2::{Builder, Connection, SendRequest};
use hyper_util::rt::TokioTimer;
use parking_lot::Mutex;

use crate::client::connection::SendError;
use crate::client::liveness::Liveness;
use crate::client::stream::Stream;
use crate::client::window::{self, CONNECTION_WINDOW, ReadPace};
use crate::executor::Executor;

/// How many cancelled streams are remembered, and for how long, so that their remaining frames are ignored.
/// h2 counts a frame for a forgotten stream as an error, and closes the connection after 1024 errors. The
/// number covers the stream limit of a Kubernetes API server.
const MAX_CANCELLED_STREAMS: usize = 1024;
const CANCELLED_STREAM_MEMORY: Duration = Duration::from_secs(30);

type Driver = Connection<Stream, Full<Bytes>, Executor>;

/// A connection. Cloning shares it.
#[derive(Clone)]
pub(crate) struct Http2 {
    sender: SendRequest<Full<Bytes>>,
    /// The connection driver, which tracks the server's stream limit. `None` once the connection has ended.
    driver: Arc<Mutex<Option<Driver>>>,
    active_streams: Arc<AtomicUsize>,
    /// How many streams fit into the connection's window.
    streams_in_window: usize,
}

/// A request's stream slot on a connection, released on drop.
pub(crate) struct StreamSlot(Arc<AtomicUsize>);

impl Drop for StreamSlot {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Whether a connection sends pings while it has no open streams.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IdlePings {
    Send,
    Skip,
}

/// Whether a connection has served earlier requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ConnectionUse {
    First,
    Reused,
}

impl Http2 {
    /// Performs the HTTP/2 handshake. `max_head` limits the size of response headers.
    pub(crate) async fn new(
        stream: Stream,
        max_head: usize,
        pings: Liveness,
        idle_pings: IdlePings,
        read_pace: ReadPace,
    ) -> hyper::Result<Self> {
        stream.abort_switch().limit_unsent_data();

        let stream_window = read_pace.stream_window(memory::budget().limit());
        let (sender, driver) = Builder::new(Executor)
            .initial_stream_window_size(stream_window)
            .initial_connection_window_size(CONNECTION_WINDOW)
            .max_concurrent_reset_streams(MAX_CANCELLED_STREAMS)
            .reset_stream_duration(CANCELLED_STREAM_MEMORY)
            .timer(TokioTimer::new())
            .keep_alive_interval(pings.idle)
            .keep_alive_timeout(pings.timeout)
            .keep_alive_while_idle(idle_pings == IdlePings::Send)
            .initial_max_send_streams(1_usize)
            .max_header_list_size(u32::try_from(max_head).unwrap_or(u32::MAX))
            .handshake(stream)
            .await?;
        let driver = Arc::new(Mutex::new(Some(driver)));
        attribution::spawn(drive(driver.clone()));
        let streams_in_window = window::max_streams(stream_window);
        Ok(Self { sender, driver, active_streams: Arc::default(), streams_in_window })
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.sender.is_closed()
    }

    /// Whether the server allows another concurrent request. Until its settings arrive the limit is one,
    /// because the server might reject more.
    pub(crate) fn has_capacity(&self) -> bool {
        let max_streams = self.driver.lock().as_ref().map_or(0, Driver::current_max_send_streams);
        !self.is_closed()
            && self.active_streams.load(Ordering::Relaxed) < max_streams.min(self.streams_in_window)
    }

    /// Reserves a stream slot even if none is free. In that case, the request waits for another one to
    /// finish.
    pub(crate) fn reserve_stream(self) -> (Self, StreamSlot) {
        self.active_streams.fetch_add(1, Ordering::Relaxed);
        let slot = StreamSlot(self.active_streams.clone());
        (self, slot)
    }

    /// Sends a request and waits for the response head.
    pub(crate) async fn exchange(
        mut self,
        request: Request<Full<Bytes>>,
        connection_use: ConnectionUse,
    ) -> Result<Response<Incoming>, SendError> {
        self.sender.try_send_request(request).await.map_err(|mut send_error| {
            let is_unsent = send_error.take_message().is_some();
            let error = send_error.into_error();
            SendError {
                is_unprocessed: is_unsent || is_unprocessed(&error, connection_use),
                is_unsent,
                error,
            }
        })
    }
}

/// Drives a connection until it fails or all senders and responses are dropped. Errors are delivered to the
/// pending responses.
async fn drive(driver: Arc<Mutex<Option<Driver>>>) {
    poll_fn(|context| {
        let mut driver = driver.lock();
        let polled =
            driver.as_mut().map_or(Poll::Ready(()), |driver| Pin::new(driver).poll(context).map(drop));
        if polled.is_ready() {
            *driver = None; // senders now see the connection as closed
        }
        polled
    })
    .await;
}

/// Whether the server reported that it did not process the request.
///
/// This is the case after `REFUSED_STREAM`, or after a GOAWAY for an earlier stream, which h2 reports only to
/// later streams. As in Go (golang/go#47635), `PROTOCOL_ERROR` also counts, because servers use it for
/// requests that raced with the settings that forbid them. A GOAWAY with an error on the first request does
/// not count, because a retry would fail in the same way.
fn is_unprocessed(error: &hyper::Error, connection_use: ConnectionUse) -> bool {
    use h2::Reason;
    // The request was still waiting for a stream when the connection closed.
    if error.is_user() {
        return true;
    }
    let Some(cause) =
        error.source().and_then(|cause| cause.downcast_ref::<h2::Error>()).filter(|cause| cause.is_remote())
    else {
        return false;
    };
    let reason = cause.reason().unwrap_or(Reason::NO_ERROR);
    if cause.is_go_away() {
        connection_use == ConnectionUse::Reused || reason == Reason::NO_ERROR
    } else {
        matches!(reason, Reason::REFUSED_STREAM | Reason::PROTOCOL_ERROR)
    }
}
