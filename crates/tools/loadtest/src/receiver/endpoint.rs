//! The part of the receiver that needs no socket: injected faults, decompression and the response.

use std::cell::RefCell;
use std::sync::Arc;

use http::{HeaderValue, Response, StatusCode, header};
use parking_lot::Mutex;

use super::{Accepted, Faults, InjectedFailure, MAX_REQUEST_BYTES, Origin, ReceiverTotals, WriteHandler};

/// No Snappy block starts with these bytes, because its first element cannot be a copy.
const ZSTD_MAGIC: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];

/// Responds to request bodies. A [`super::Receiver`] serves one over HTTP, and a simulation calls it.
pub struct Endpoint {
    pub(super) handler: Arc<dyn WriteHandler>,
    pub(super) totals: Mutex<ReceiverTotals>,
    faults: Faults,
}

impl Endpoint {
    /// Creates an endpoint without faults.
    pub fn new(handler: Arc<dyn WriteHandler>) -> Self {
        Self { handler, totals: Mutex::default(), faults: Faults::default() }
    }

    /// Returns the fault injector.
    pub fn faults(&self) -> &Faults {
        &self.faults
    }

    /// Responds to a node's compressed request, which arrived at `at_ms` (Unix milliseconds).
    pub async fn respond(&self, node: &str, body: &[u8], at_ms: i64) -> Response<String> {
        self.respond_to(Origin { node, ..Origin::default() }, body, at_ms).await
    }

    pub(super) async fn respond_to(&self, origin: Origin<'_>, body: &[u8], at_ms: i64) -> Response<String> {
        if self.faults.is_denied(origin.node) {
            return text(StatusCode::UNAUTHORIZED, "injected failure: the token has expired");
        }
        if self.faults.is_throttled(origin.tenant) {
            return text(StatusCode::TOO_MANY_REQUESTS, "injected failure: the tenant is throttled");
        }
        if let Some(failure) = self.faults.next_failure() {
            return failure_response(failure);
        }

        let response = self.decode_and_accept(origin, body, at_ms);

        let delay = self.faults.current_delay();
        if !delay.is_zero() {
            tokio::time::sleep(delay).await;
        }
        response
    }

    fn decode_and_accept(&self, origin: Origin<'_>, body: &[u8], at_ms: i64) -> Response<String> {
        if self.handler.is_otlp() {
            return self.accept(origin, body, body.len(), at_ms);
        }

        // One buffer per worker thread, grown to the largest request.
        thread_local!(static DECOMPRESSED: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) });
        DECOMPRESSED.with_borrow_mut(|buffer| match decompress(body, buffer) {
            Ok(len) => self.accept(origin, &buffer[..len], body.len(), at_ms),
            Err(message) => text(StatusCode::BAD_REQUEST, &message),
        })
    }

    fn accept(&self, origin: Origin<'_>, request: &[u8], wire_bytes: usize, at_ms: i64) -> Response<String> {
        let Accepted { counts, deduplicated } = match self.handler.accept_from(origin, request, at_ms) {
            Ok(accepted) => accepted,
            Err(rejection) => return text(StatusCode::BAD_REQUEST, &rejection.to_string()),
        };

        let mut totals = self.totals.lock();
        totals.accepted += 1;
        totals.wire_bytes += wire_bytes as u64;
        totals.decoded_bytes += request.len() as u64;
        totals.series += counts.series;
        totals.samples += counts.samples;
        totals.histograms += counts.histograms;

        let stored = if self.handler.is_otlp() { StatusCode::OK } else { StatusCode::NO_CONTENT };
        text(if deduplicated { StatusCode::ACCEPTED } else { stored }, "")
    }
}

/// Decompresses a Snappy block or a zstd frame into the start of `buffer`, and returns its length.
pub fn decompress(body: &[u8], buffer: &mut Vec<u8>) -> Result<usize, String> {
    if body.starts_with(&ZSTD_MAGIC) {
        // Only the part that is written becomes resident.
        buffer.clear();
        buffer.reserve_exact(MAX_REQUEST_BYTES);

        let len =
            zstd::bulk::Decompressor::new().and_then(|mut zstd| zstd.decompress_to_buffer(body, buffer));
        return len.map_err(|error| format!("corrupt or oversized zstd frame: {error}"));
    }

    let declared = snap::raw::decompress_len(body).map_err(|e| format!("not a snappy block: {e}"))?;
    if declared > MAX_REQUEST_BYTES {
        return Err(format!(
            "the snappy block declares {declared} bytes, more than the limit of {MAX_REQUEST_BYTES}"
        ));
    }
    if buffer.len() < declared {
        *buffer = vec![0; declared];
    }
    snap::raw::Decoder::new().decompress(body, buffer).map_err(|e| format!("corrupt snappy block: {e}"))
}

fn failure_response(failure: InjectedFailure) -> Response<String> {
    let status = StatusCode::from_u16(failure.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let mut response = text(status, "injected failure");
    if let Some(after) = failure.retry_after {
        response.headers_mut().insert(header::RETRY_AFTER, HeaderValue::from(after.as_secs()));
    }
    response
}

fn text(status: StatusCode, message: &str) -> Response<String> {
    let mut response = Response::new(message.to_owned());
    *response.status_mut() = status;
    response
}
