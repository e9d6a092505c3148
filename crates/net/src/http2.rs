//! HTTP/2 connections. Each serves many requests at once, as many as its server allows; what is more needs
//! another connection.

use std::error::Error as StdError;
use std::future::{Future as _, poll_fn};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::Poll;

use bytes::Bytes;
use http::{Request, Response};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::client::conn::http2::{Builder, Connection, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioTimer};
use parking_lot::Mutex;

use crate::connection::Unanswered;
use crate::liveness::Liveness;
use crate::stream::Stream;

type Driver = Connection<Stream, Full<Bytes>, TokioExecutor>;

/// A connection. Cloning shares it.
#[derive(Clone)]
pub(crate) struct Http2 {
    sender: SendRequest<Full<Bytes>>,
    /// Knows how many requests the server allows at a time. None when the connection has come to its end.
    driver: Arc<Mutex<Option<Driver>>>,
    running: Arc<AtomicUsize>,
}

/// A request's place on a connection, free again when it is dropped.
pub(crate) struct Running(Arc<AtomicUsize>);

impl Drop for Running {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Http2 {
    /// Begins to speak HTTP/2. `max_head` bounds the headers of an answer.
    pub(crate) async fn new(stream: Stream, max_head: usize, pings: Liveness) -> hyper::Result<Self> {
        let (sender, driver) = Builder::new(TokioExecutor::new())
            .timer(TokioTimer::new())
            .keep_alive_interval(pings.idle)
            .keep_alive_timeout(pings.timeout)
            .keep_alive_while_idle(true)
            .initial_max_send_streams(1_usize)
            .max_header_list_size(u32::try_from(max_head).unwrap_or(u32::MAX))
            .handshake(stream)
            .await?;
        let driver = Arc::new(Mutex::new(Some(driver)));
        tokio::spawn(drive(driver.clone()));
        Ok(Self { sender, driver, running: Arc::default() })
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.sender.is_closed()
    }

    /// Whether the server allows another request now. Until it has said how many it allows, that is the one
    /// which the connection was opened for: if more came, it might refuse them.
    pub(crate) fn has_room(&self) -> bool {
        let allowed = self.driver.lock().as_ref().map_or(0, Driver::current_max_send_streams);
        !self.is_closed() && self.running.load(Ordering::Relaxed) < allowed
    }

    /// Takes a place for a request, whether there is room or not; without, it waits for another one's end.
    pub(crate) fn entered(self) -> (Self, Running) {
        self.running.fetch_add(1, Ordering::Relaxed);
        let place = Running(self.running.clone());
        (self, place)
    }

    /// Sends a request and waits for the head of its answer. `is_reused`: the connection has served others
    /// before.
    pub(crate) async fn exchange(
        mut self,
        request: Request<Full<Bytes>>,
        is_reused: bool,
    ) -> Result<Response<Incoming>, Unanswered> {
        self.sender.try_send_request(request).await.map_err(|mut failed| {
            let is_unsent = failed.take_message().is_some();
            let error = failed.into_error();
            Unanswered { is_refused: is_unsent || is_refused(&error, is_reused), is_unsent, error }
        })
    }
}

/// Lets a connection work until nobody has a sender or an answer any more, or it breaks; errors reach those
/// who wait for answers.
async fn drive(driver: Arc<Mutex<Option<Driver>>>) {
    poll_fn(|context| {
        let mut driver = driver.lock();
        let polled =
            driver.as_mut().map_or(Poll::Ready(()), |driver| Pin::new(driver).poll(context).map(drop));
        if polled.is_ready() {
            *driver = None; // which is what tells senders that it is closed
        }
        polled
    })
    .await;
}

/// Whether the server says that it has not processed the request: by `REFUSED_STREAM`, or by a GOAWAY for an
/// earlier one, which h2 makes the error of the later ones only. `PROTOCOL_ERROR` counts as well, as in Go
/// (golang/go#47635): so servers refuse requests that crossed the settings which forbid them. A server that
/// goes away with an error at the first request would do so again.
fn is_refused(error: &hyper::Error, is_reused: bool) -> bool {
    use h2::Reason;
    // A request that still waited for its place when the connection was given up.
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
        is_reused || reason == Reason::NO_ERROR
    } else {
        matches!(reason, Reason::REFUSED_STREAM | Reason::PROTOCOL_ERROR)
    }
}
