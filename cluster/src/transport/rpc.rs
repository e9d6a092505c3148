//! Requests between nodes. The requester waits for responses in [`PendingRequests`], and the receiver
//! dispatches to [`Handlers`]. The callers define the content; this module enforces timeouts and size limits.

use std::{
    collections::HashMap,
    future::Future,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use arc_swap::ArcSwap;
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::{sync::oneshot, time::timeout};

use super::{
    frame::MAX_BODY_BYTES,
    wire::{Response, sanitize},
};

/// The timeout for a response, on both the requesting and the handling side.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// The maximum number of this node's outstanding requests.
const MAX_PENDING: usize = 4096;

/// The error that a handler returns if its component does not use clustering. It is part of the protocol.
pub const NOT_CLUSTERED: &str = "clustering is disabled";

/// The start of the error for a request of an unknown kind. It is part of the protocol.
const NO_HANDLER: &str = "this node has no handler for requests";

/// The start of the same error from a release before 1.0.0.
const LEGACY_NO_HANDLER: &str = "this node answers no questions";

/// The reason that a request failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RequestError {
    /// No live node has this name.
    #[error("no live cluster node is named \"{0}\"")]
    UnknownPeer(String),
    /// There is no stream to the peer at the moment.
    #[error("no stream to the cluster node \"{0}\" is currently open")]
    NotConnected(String),
    /// The request or its response exceeds [`MAX_BODY_BYTES`].
    #[error("{0} bytes exceed the limit of {MAX_BODY_BYTES} for a message between cluster nodes")]
    TooLarge(usize),
    /// No response arrived within [`REQUEST_TIMEOUT`].
    #[error("the request to the cluster node timed out after {} s", REQUEST_TIMEOUT.as_secs())]
    TimedOut,
    /// Too many requests are outstanding.
    #[error("{MAX_PENDING} requests to cluster nodes are already pending")]
    Busy,
    /// The peer returned an error.
    #[error("the cluster node returned an error: {0}")]
    Failed(String),
    /// The node has shut down.
    #[error("the cluster node has shut down")]
    Stopped,
}

/// Why a peer returned an error instead of a response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RejectionKind {
    /// The peer has never had a handler for the request.
    NoHandler,
    /// Like `NoHandler`, from a release before 1.0.0.
    LegacyNoHandler,
    /// The peer's component does not use clustering.
    NotClustered,
    /// Only the message describes the error.
    Other,
}

impl RequestError {
    /// Classifies the error that the peer returned. Returns `None` if the peer did not return one.
    #[must_use]
    pub fn rejection_kind(&self) -> Option<RejectionKind> {
        let Self::Failed(message) = self else { return None };

        // A response has no error code, and released peers send only these texts.
        let kind = if message.starts_with(NO_HANDLER) {
            RejectionKind::NoHandler
        } else if message.starts_with(LEGACY_NO_HANDLER) {
            RejectionKind::LegacyNoHandler
        } else if message == NOT_CLUSTERED {
            RejectionKind::NotClustered
        } else {
            RejectionKind::Other
        };

        Some(kind)
    }
}

type RequestResult = Result<Bytes, RequestError>;

/// The stream on which a request was sent, and the channel for its response.
type PendingEntry = (u64, oneshot::Sender<RequestResult>);

/// The outstanding requests. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct PendingRequests {
    next_id: Arc<AtomicU64>,
    waiting: Arc<Mutex<HashMap<u64, PendingEntry>>>,
}

/// A registered request. Dropping it cancels the wait.
pub(crate) struct PendingRequest {
    pub(crate) id: u64,
    response: oneshot::Receiver<RequestResult>,
    pending: PendingRequests,
}

impl PendingRequests {
    /// Registers a request that is sent over the given stream.
    pub(crate) fn register(&self, stream_id: u64) -> Result<PendingRequest, RequestError> {
        let mut waiting = self.waiting.lock();
        if waiting.len() >= MAX_PENDING {
            return Err(RequestError::Busy);
        }
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        let (sender, receiver) = oneshot::channel();
        waiting.insert(id, (stream_id, sender));
        Ok(PendingRequest { id, response: receiver, pending: self.clone() })
    }

    /// Delivers a response that arrived over a stream. Unexpected responses and those from another stream
    /// are ignored.
    pub(crate) fn deliver_response(&self, stream_id: u64, response: Response) {
        let mut waiting = self.waiting.lock();
        if waiting.get(&response.id).is_none_or(|(expected, _)| *expected != stream_id) {
            return;
        }
        let Some((_, sender)) = waiting.remove(&response.id) else { return };
        let result = match response.error.is_empty() {
            true => Ok(response.body),
            false => Err(RequestError::Failed(sanitize(&response.error))),
        };
        // The requester may have stopped waiting.
        drop(sender.send(result));
    }

    /// Fails the requests of a closed stream.
    pub(crate) fn fail(&self, stream_id: u64, peer: &str) {
        let failed: Vec<_> = self.waiting.lock().extract_if(|_, (stream, _)| *stream == stream_id).collect();
        for (_, (_, sender)) in failed {
            drop(sender.send(Err(RequestError::NotConnected(peer.to_owned()))));
        }
    }
}

impl PendingRequest {
    /// Waits for the response.
    pub(crate) async fn response(mut self) -> RequestResult {
        match timeout(REQUEST_TIMEOUT, &mut self.response).await {
            Ok(Ok(response)) => response,
            Ok(Err(_)) => Err(RequestError::Stopped),
            Err(_) => Err(RequestError::TimedOut),
        }
    }
}

impl Drop for PendingRequest {
    fn drop(&mut self) {
        self.pending.waiting.lock().remove(&self.id);
    }
}

type HandlerFuture = Pin<Box<dyn Future<Output = Result<Bytes, String>> + Send>>;
type Handler = Arc<dyn Fn(Bytes) -> HandlerFuture + Send + Sync>;

/// The handlers by request kind. Clones share the table.
#[derive(Clone, Default)]
pub(crate) struct Handlers {
    table: Arc<ArcSwap<HashMap<String, Handler>>>,
}

impl Handlers {
    /// Sets or replaces the handler for requests of `kind`.
    pub(crate) fn set<H, F>(&self, kind: &str, handler: H)
    where
        H: Fn(Bytes) -> F + Send + Sync + 'static,
        F: Future<Output = Result<Bytes, String>> + Send + 'static,
    {
        let handler: Handler = Arc::new(move |body| Box::pin(handler(body)));
        self.table.rcu(|table| {
            let mut table = HashMap::clone(table);
            table.insert(kind.to_owned(), handler.clone());
            table
        });
    }

    /// Handles a request.
    pub(crate) async fn handle(&self, kind: &str, body: Bytes) -> Result<Bytes, String> {
        let handler = self.table.load().get(kind).cloned();
        let handler = handler.ok_or_else(|| format!("{NO_HANDLER} of kind \"{}\"", sanitize(kind)))?;
        let result = timeout(REQUEST_TIMEOUT, handler(body))
            .await
            .map_err(|_| RequestError::TimedOut.to_string())??;
        match result.len() {
            length if length > MAX_BODY_BYTES => Err(RequestError::TooLarge(length).to_string()),
            _ => Ok(result),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn response(id: u64, error: &str) -> Response {
        Response { id, error: error.into(), body: Bytes::from_static(b"body") }
    }

    #[tokio::test]
    async fn response_is_matched_to_its_request() {
        let pending = PendingRequests::default();
        let (first, second) = (pending.register(1).unwrap(), pending.register(1).unwrap());
        pending.deliver_response(1, response(second.id, ""));
        pending.deliver_response(1, response(first.id, "no idea"));
        assert_eq!(first.response().await, Err(RequestError::Failed("no idea".into())));
        assert_eq!(second.response().await, Ok(Bytes::from_static(b"body")));
    }

    #[tokio::test(start_paused = true)]
    async fn response_from_another_stream_is_ignored() {
        let pending = PendingRequests::default();
        let waiting = pending.register(1).unwrap();
        pending.deliver_response(2, response(waiting.id, ""));
        assert_eq!(waiting.response().await, Err(RequestError::TimedOut));
        assert!(pending.waiting.lock().is_empty(), "timed-out requests must be removed");
    }

    #[tokio::test]
    async fn broken_stream_fails_its_requests_immediately() {
        let pending = PendingRequests::default();
        let (lost, unaffected) = (pending.register(1).unwrap(), pending.register(2).unwrap());
        pending.fail(1, "a");
        assert_eq!(lost.response().await, Err(RequestError::NotConnected("a".into())));
        pending.deliver_response(2, response(unaffected.id, ""));
        assert!(unaffected.response().await.is_ok());
    }

    #[tokio::test]
    async fn pending_requests_are_bounded() {
        let pending = PendingRequests::default();
        let waiting: Vec<_> = (0..MAX_PENDING).map(|_| pending.register(1).unwrap()).collect();
        assert_eq!(pending.register(1).err(), Some(RequestError::Busy));
        drop(waiting);
        assert!(pending.register(1).is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn handlers_dispatch_by_kind_with_time_and_size_limits() {
        let handlers = Handlers::default();
        handlers.set("echo", |body| async { Ok(body) });
        handlers.set("slow", |_| std::future::pending());
        handlers.set("huge", |_| async { Ok(Bytes::from(vec![0; MAX_BODY_BYTES + 1])) });
        assert_eq!(handlers.handle("echo", Bytes::from_static(b"x")).await, Ok(Bytes::from_static(b"x")));
        for (kind, part) in
            [("slow", "10 s"), ("huge", "limit"), ("other", "no handler for requests of kind \"other\"")]
        {
            let error = handlers.handle(kind, Bytes::new()).await.unwrap_err();
            assert!(error.contains(part), "{error}");
        }
    }

    #[test]
    fn errors_of_released_peers_are_classified() {
        for (message, expected) in [
            ("this node has no handler for requests of kind \"discovery-status\"", RejectionKind::NoHandler),
            ("this node answers no questions of kind \"discovery-status\"", RejectionKind::LegacyNoHandler),
            ("clustering is disabled", RejectionKind::NotClustered),
            ("the component was removed", RejectionKind::Other),
        ] {
            assert_eq!(RequestError::Failed(message.into()).rejection_kind(), Some(expected), "{message}");
        }

        assert_eq!(RequestError::TimedOut.rejection_kind(), None);
    }
}
