//! Request bodies, which are counted, have a deadline and share a server-wide memory budget. They also count
//! against the memory budget of the process.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::task::{Context, Poll};

use bytes::Bytes;
use http::header::CONTENT_LENGTH;
use http::{HeaderMap, Request};
use http_body::{Body, Frame, SizeHint};
use http_body_util::BodyExt;
use memory::{Exhausted, Reservation};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout_at};

use super::TrackedBody;
use crate::error::format_chain;

/// An incoming request body.
pub struct RequestBody {
    incoming: TrackedBody,
    deadline: Instant,
    read: Arc<AtomicU64>,
}

impl RequestBody {
    pub(super) fn new(incoming: TrackedBody, deadline: Instant, bytes_read: Arc<AtomicU64>) -> Self {
        Self { incoming, deadline, read: bytes_read }
    }
}

impl Body for RequestBody {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        let polled = Pin::new(&mut self.incoming).poll_frame(cx);
        if let Poll::Ready(Some(Ok(frame))) = &polled {
            self.read.fetch_add(frame.data_ref().map_or(0, Bytes::len) as u64, Relaxed);
        }
        polled
    }

    fn is_end_stream(&self) -> bool {
        self.incoming.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.incoming.size_hint()
    }
}

/// The memory budget that all request bodies share.
#[derive(Clone)]
pub struct MemoryBudget(Arc<Semaphore>);

/// The number of bytes per permit, chosen so that permit counts fit in 32 bits.
const BYTES_PER_PERMIT: usize = 1 << 10;

impl MemoryBudget {
    /// Creates a budget of `bytes` bytes.
    #[must_use]
    pub fn new(bytes: usize) -> Self {
        Self(Arc::new(Semaphore::new(bytes / BYTES_PER_PERMIT)))
    }

    /// Acquires permits for `bytes` bytes. Memory is only reserved for data that has arrived.
    fn try_reserve(&self, bytes: usize) -> Option<OwnedSemaphorePermit> {
        let permits = u32::try_from(bytes.div_ceil(BYTES_PER_PERMIT)).ok()?;
        self.0.clone().try_acquire_many_owned(permits).ok()
    }
}

/// A buffered body and its share of the memory budget.
pub struct BufferedBody {
    bytes: Bytes,
    _memory: Vec<OwnedSemaphorePermit>,
    _reservation: Reservation,
}

impl BufferedBody {
    /// Returns a handle to the bytes. It does not count against the budget once this body is dropped.
    #[must_use]
    pub fn bytes(&self) -> Bytes {
        self.bytes.clone()
    }
}

impl std::ops::Deref for BufferedBody {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.bytes
    }
}

/// An error from reading a request body.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ReadError {
    /// The body exceeds the size limit.
    #[error("the request body is larger than {limit} bytes")]
    TooLarge {
        /// The limit in bytes.
        limit: usize,
    },
    /// Other requests have exhausted the memory budget.
    #[error("too many concurrent large requests; retry later")]
    Busy,
    /// The request does not fit the memory budget of the process.
    #[error(transparent)]
    Memory(#[from] Exhausted),
    /// The process is applying backpressure.
    #[error("memory usage is near the limit (--memory.limit); retry later")]
    MemoryPressure,
    /// The body did not arrive before the deadline.
    #[error("timed out reading the request body")]
    Timeout,
    /// The client aborted the request.
    #[error("failed to read the request body: {0}")]
    Interrupted(String),
}

impl RequestBody {
    /// Reads a request body of at most `limit` bytes, charging it to `memory`.
    ///
    /// # Errors
    /// Returns a [`ReadError`] and releases the memory of the data read so far.
    pub async fn read(
        request: Request<Self>,
        limit: usize,
        memory: &MemoryBudget,
    ) -> Result<(http::request::Parts, BufferedBody), ReadError> {
        let (parts, mut body) = request.into_parts();
        let declared =
            content_length(&parts.headers).map(|length| usize::try_from(length).unwrap_or(usize::MAX));
        if declared.is_some_and(|length| length > limit) {
            return Err(ReadError::TooLarge { limit });
        }
        if !memory::budget().admits_input() {
            return Err(ReadError::MemoryPressure);
        }

        let deadline = body.deadline;
        let read = timeout_at(deadline, collect(&mut body, limit, declared, memory)).await;
        Ok((parts, read.unwrap_or(Err(ReadError::Timeout))?))
    }
}

fn content_length(headers: &HeaderMap) -> Option<u64> {
    headers.get(CONTENT_LENGTH)?.to_str().ok()?.parse().ok()
}

async fn collect(
    body: &mut RequestBody,
    limit: usize,
    declared_length: Option<usize>,
    memory: &MemoryBudget,
) -> Result<BufferedBody, ReadError> {
    let mut permits = Vec::new();
    let mut reservation = memory::budget().empty_reservation();
    let mut first_frame = Bytes::new();
    let mut buffer: Vec<u8> = Vec::new();
    let mut len = 0;
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|error| ReadError::Interrupted(format_chain(&error)))?;
        let Ok(data) = frame.into_data() else { continue };
        len += data.len();
        if len > limit {
            return Err(ReadError::TooLarge { limit });
        }
        // The buffer doubles as it grows, but only the received bytes are charged.
        permits.push(memory.try_reserve(data.len()).ok_or(ReadError::Busy)?);
        if first_frame.is_empty() && buffer.is_empty() {
            reservation.resize(data.len())?;
            first_frame = data; // most bodies are one frame and need no copy
        } else {
            let additional = len - buffer.len();
            reservation.grow_buffer(&mut buffer, additional, declared_length.unwrap_or(limit))?;
            buffer.extend_from_slice(&std::mem::take(&mut first_frame));
            buffer.extend_from_slice(&data);
        }
        merge_permits(&mut permits);
    }
    Ok(BufferedBody {
        bytes: if buffer.is_empty() { first_frame } else { buffer.into() },
        _memory: permits,
        _reservation: reservation,
    })
}

/// Merges permits, so that a body with many frames does not hold one permit per frame.
fn merge_permits(permits: &mut Vec<OwnedSemaphorePermit>) {
    if let [_, _] = permits[..]
        && let (Some(last), Some(first)) = (permits.pop(), permits.first_mut())
    {
        first.merge(last);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_is_released_on_drop() {
        let memory = MemoryBudget::new(4 * BYTES_PER_PERMIT);
        let first_permit = memory.try_reserve(3 * BYTES_PER_PERMIT).unwrap();
        assert!(memory.try_reserve(BYTES_PER_PERMIT + 1).is_none());
        let rest = memory.try_reserve(1).unwrap();
        assert!(memory.try_reserve(1).is_none());
        drop((first_permit, rest));
        assert!(memory.try_reserve(4 * BYTES_PER_PERMIT).is_some());
    }
}
