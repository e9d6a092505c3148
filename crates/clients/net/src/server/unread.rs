//! Discards the part of a request body that its handler has not read.
//!
//! A server that responds and closes while the body is arriving resets the connection. The sender then gets a
//! broken pipe instead of the status, which ends some applications.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use http::header::EXPECT;
use http::{Request, Version};
use http_body::{Body, Frame, SizeHint};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout, timeout_at};

/// The most that is discarded of one request. It exceeds the default size limit of Loki pushes, so that a
/// request also gets its status if it is too large only for the memory budget.
pub(super) const MAX_DISCARDED_BYTES: u64 = 128 << 20;
/// The longest time spent on one request, whatever its deadline.
const MAX_DISCARD_TIME: Duration = Duration::from_secs(30);
/// The longest wait for more data. It is half the export timeout of the OpenTelemetry SDKs.
const HTTP1_IDLE_TIMEOUT: Duration = Duration::from_secs(5);
/// With HTTP/2, an early response ends only its stream, and a streaming gRPC client waits for it.
const HTTP2_IDLE_TIMEOUT: Duration = Duration::from_millis(500);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Progress {
    /// The client sends nothing until `100 Continue`, which the first read triggers.
    AwaitingContinue,
    Arriving,
    Ended,
}

struct BodyState {
    incoming: Incoming,
    progress: Progress,
}

/// A request body whose remainder [`UnreadBody`] discards.
pub struct TrackedBody(Arc<Mutex<BodyState>>);

impl Body for TrackedBody {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        let mut state = self.0.lock();
        state.progress = Progress::Arriving;

        let frame = ready!(Pin::new(&mut state.incoming).poll_frame(context));
        if !matches!(frame, Some(Ok(_))) {
            state.progress = Progress::Ended;
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.0.lock().incoming.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.0.lock().incoming.size_hint()
    }
}

/// What a handler leaves of a request body.
pub struct UnreadBody {
    state: Arc<Mutex<BodyState>>,
    idle_timeout: Duration,
}

impl UnreadBody {
    /// Returns the request for the handler, and the means to discard the rest of its body afterwards.
    #[must_use]
    pub fn track(request: Request<Incoming>) -> (Request<TrackedBody>, Self) {
        let (head, incoming) = request.into_parts();
        let awaits_continue = head.headers.contains_key(EXPECT);
        let progress = if awaits_continue { Progress::AwaitingContinue } else { Progress::Arriving };
        let idle_timeout =
            if head.version == Version::HTTP_2 { HTTP2_IDLE_TIMEOUT } else { HTTP1_IDLE_TIMEOUT };

        let state = Arc::new(Mutex::new(BodyState { incoming, progress }));
        (Request::from_parts(head, TrackedBody(state.clone())), Self { state, idle_timeout })
    }

    /// Reads the body to its end, within the limits and at most until `deadline`. Does nothing if the handler
    /// has kept the body.
    pub async fn discard(self, deadline: Instant) {
        let Some(state) = Arc::into_inner(self.state) else { return };
        let BodyState { incoming, progress } = state.into_inner();
        if progress != Progress::Arriving || incoming.size_hint().lower() > MAX_DISCARDED_BYTES {
            return;
        }

        // If data remains, hyper closes the connection or the stream after the response.
        let deadline = deadline.min(Instant::now() + MAX_DISCARD_TIME);
        let _ = timeout_at(deadline, discard_frames(incoming, self.idle_timeout)).await;
    }
}

async fn discard_frames(mut body: Incoming, idle_timeout: Duration) {
    let mut discarded = 0;

    while discarded <= MAX_DISCARDED_BYTES
        && let Ok(Some(Ok(frame))) = timeout(idle_timeout, body.frame()).await
    {
        discarded += frame.data_ref().map_or(0, Bytes::len) as u64;
    }
}
