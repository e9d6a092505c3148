//! Response bodies, which consist of one buffer and optional trailers.

use std::convert::Infallible;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use http::HeaderMap;
use http_body::{Body, Frame, SizeHint};

/// A buffered response body with optional trailers.
#[derive(Clone, Debug, Default)]
pub struct ReplyBody {
    data: Bytes,
    trailers: Option<HeaderMap>,
}

impl ReplyBody {
    /// Returns the number of bytes that have not been sent yet.
    #[must_use]
    pub fn data_size(&self) -> usize {
        self.data.len()
    }

    /// Adds trailers, such as the status of a gRPC call.
    #[must_use]
    pub fn with_trailers(self, trailers: HeaderMap) -> Self {
        Self { trailers: Some(trailers), ..self }
    }
}

impl<T: Into<Bytes>> From<T> for ReplyBody {
    fn from(data: T) -> Self {
        Self { data: data.into(), trailers: None }
    }
}

impl Body for ReplyBody {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let data = std::mem::take(&mut self.data);
        let frame =
            if data.is_empty() { self.trailers.take().map(Frame::trailers) } else { Some(Frame::data(data)) };
        Poll::Ready(frame.map(Ok))
    }

    fn is_end_stream(&self) -> bool {
        self.data.is_empty() && self.trailers.is_none()
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.data.len() as u64)
    }
}
