//! The trait that connects a wire protocol to the queue.

use std::future::Future;
use std::ops::Range;

use crate::payload::Payload;
use crate::response::Response;

/// Encodes requests, sends them and classifies the responses. Retrying, splitting, isolating and
/// dropping follow the one policy in `shards`. A protocol may only guide the search for invalid times.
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

    /// Copies what is still to be sent of a payload, when its queue stops or it moves to the disk of a
    /// partition. `None` keeps all of it. The protocol may then forget which of its rows have arrived.
    fn remainder(&self, _: &Self::Payload, _is_resolved: &dyn Fn(usize) -> bool) -> Option<Self::Payload> {
        None
    }

    /// Sends a request once and classifies the response. `attempt` counts from zero. The protocol counts
    /// accepted and partially rejected rows in its metrics here.
    fn send(&self, request: &Self::Request, attempt: u32) -> impl Future<Output = Response> + Send;

    /// Sends a rejected request again, in a form of which the receiver stores the valid rows. Returns `None`
    /// if there is no such form.
    fn resend(&self, _: &Self::Request, _: &Response) -> impl Future<Output = Option<Response>> + Send {
        async { None }
    }

    /// Returns how to proceed with the rows of a payload that were rejected for a time. The last argument is
    /// whether the search is paced, because the isolation queue is long.
    fn plan_search(&self, _: &Self::Payload, _: Range<usize>, _: &Response, _: bool) -> SearchStep<Self> {
        SearchStep::Halve
    }

    /// Sends a request without rows, with the tenant and the credentials of `payload`. The response shows
    /// whether a rejection of the payload is about its data.
    fn send_empty(&self, payload: &Self::Payload) -> impl Future<Output = Response> + Send;

    /// Counts a request whose rows will be sent again, in the same request or in others.
    fn count_retry(&self, request: &Self::Request);

    /// Counts a request whose rows are dropped.
    fn count_drop(&self, request: &Self::Request, response: &Response);

    /// Called once when the rows of a request leave the queue: delivered, dropped or filtered out.
    fn on_complete(&self, _request: &Self::Request) {}

    /// Returns whether the receiver has accepted newer data in place of a payload, from any node.
    fn is_outdated(&self, _payload: &Self::Payload) -> bool {
        false
    }

    /// Returns whether rows can expire while they wait, so that a request must be built again for each retry.
    fn has_retention_limit(&self) -> bool {
        false
    }

    /// Called every few seconds, for example to sweep caches.
    fn tick(&self) {}
}

/// The next step of a search in the rejected rows of one payload.
pub enum SearchStep<R: Protocol> {
    /// Halve the rows. Without budget, they move to the isolation queue.
    Halve,
    /// Halve them in their lane, whatever the budget. In the isolation queue, the next payload would overtake
    /// the valid ones.
    HalveInOrder,
    /// Like `Halve`, for a paced search that has stopped finding valid rows.
    HalveSlowly,
    /// Replace the payload with one that differs only in the order of these rows, and split before this row.
    Reorder(R::Payload, usize),
    /// Search them in the isolation queue, because most are probably invalid.
    Isolate,
    /// Drop them without a search.
    Drop,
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
