//! The trait that connects a wire protocol to the queue.

use std::future::Future;
use std::ops::Range;

use crate::payload::Payload;
use crate::response::Response;

/// Encodes requests, sends them and classifies the responses. Retrying, splitting and giving up follow
/// the one policy in `shards`.
pub trait Protocol: Sized + Send + Sync + 'static {
    /// The payload type of the queue.
    type Payload: Payload;
    /// An encoded request.
    type Request: Send + Sync;
    /// State that a shard reuses between requests, such as buffers.
    type Shard: Default + Send;

    /// Encodes a prefix of `payloads`, each from the given row on. The payloads belong to one partition. The
    /// request covers at least one row, and otherwise about `max_bytes` at most before compression.
    fn build(
        &self,
        payloads: &mut dyn Iterator<Item = (Self::Payload, usize)>,
        max_bytes: usize,
        shard: &mut Self::Shard,
    ) -> BuiltRequest<Self::Request>;

    /// Copies some rows of a payload, without its receipts. Called only after failures.
    fn slice(&self, payload: &Self::Payload, rows: Range<usize>) -> Self::Payload;

    /// Names the targets, streams or services of a rejected payload for the operator. The calls of `visit`
    /// cover each row once, with a name and a number of rows. An empty name means an unknown origin.
    fn visit_origins(&self, payload: &Self::Payload, visit: &mut dyn FnMut(&str, usize)) {
        visit("", payload.rows());
    }

    /// Copies what is still to be sent of a payload, when its queue stops or it moves to the disk of a
    /// partition. `None` keeps all of it. The protocol may then forget which of its rows have arrived.
    fn remainder(&self, _: &Self::Payload, _is_resolved: &dyn Fn(usize) -> bool) -> Option<Self::Payload> {
        None
    }

    /// Sends a request once and classifies the response. `attempt` counts from zero. The protocol counts
    /// the rows in its metrics here if the response shows how many of them were stored.
    fn send(&self, request: &Self::Request, attempt: u32) -> impl Future<Output = Response> + Send;

    /// Divides a payload into runs of rows of one stream, and returns the stream and the length of each.
    /// Called only after failures.
    fn streams(&self, payload: &Self::Payload) -> Vec<(StreamId, usize)> {
        vec![(StreamId(payload.affinity()), payload.rows())]
    }

    /// Sends a request without rows, with the tenant and the credentials of `payload`. The response shows
    /// whether a rejection of the payload is about its data.
    fn send_empty(&self, payload: &Self::Payload) -> impl Future<Output = Response> + Send;

    /// Counts a request whose rows will be sent again, in the same request or in others.
    fn count_retry(&self, request: &Self::Request);

    /// Counts a request whose rows are given up, or that was stored to an unknown extent.
    fn count_drop(&self, request: &Self::Request, response: &Response);

    /// Called once when the rows of a request leave the queue: delivered, dropped or filtered out.
    fn on_complete(&self, _request: &Self::Request) {}

    /// Returns the rows that a request omits although they count as [`BuiltRequest::kept_rows`].
    fn omitted_rows(&self, _request: &Self::Request) -> OmittedRows {
        OmittedRows::default()
    }

    /// Returns whether rows can expire while they wait, so that a request must be built again for each retry.
    fn has_retention_limit(&self) -> bool {
        false
    }

    /// Called every few seconds, for example to sweep caches.
    fn tick(&self) {}
}

/// Identifies a target, a log stream or an OTLP resource. Different streams may overtake each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StreamId(pub u64);

/// The rows that have passed an endpoint's rules, and are not sent.
#[derive(Clone, Copy, Debug, Default)]
pub struct OmittedRows {
    /// Older than the configured limit.
    pub expired: usize,
    /// Of a type that the protocol or the receiver does not accept.
    pub unsupported: usize,
}

/// An encoded request and the rows that it covers.
pub struct BuiltRequest<R> {
    /// The request.
    pub request: R,
    /// The rows that it covers, including those that were filtered out.
    pub rows: usize,
    /// The rows that were not filtered out.
    pub kept_rows: usize,
    /// Whether everything was filtered out. An empty request is not sent.
    pub is_empty: bool,
    /// Its size before compression.
    pub bytes: usize,
}
