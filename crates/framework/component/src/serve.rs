//! Per-component HTTP handlers under `/api/v0/component/<id>/`. The application owns the listener and routes
//! requests to them.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;

use crate::supervisor::Supervisor;

/// A request under the component's path. The body has already been read, subject to the listener's size
/// limit.
pub type HttpRequest = http::Request<Bytes>;
/// A fully buffered response.
pub type HttpReply = http::Response<Bytes>;

/// The sender of an [`HttpRequest`], in its extensions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Requester {
    /// A component of this collector, whose requests the configuration and discovery determine.
    Component,
    /// Root or the collector's own user, on this host.
    Owner,
    /// Any other client.
    #[default]
    Other,
}

/// Handles a component's HTTP requests. The prefix `/api/v0/component/<id>` is stripped from the request
/// path.
pub trait ComponentHttp: Send + Sync {
    /// Returns the response to `request`.
    fn call(&self, request: HttpRequest) -> BoxFuture<'static, HttpReply>;
}

/// The cell in which a component registers its handler.
pub(crate) type HttpCell = Arc<parking_lot::Mutex<Option<Arc<dyn ComponentHttp>>>>;

/// A handler whose panics fail its component. Responds with 503 once the component has failed.
pub(crate) struct SupervisedHttp {
    pub handler: Arc<dyn ComponentHttp>,
    pub supervisor: Supervisor,
}

impl ComponentHttp for SupervisedHttp {
    fn call(&self, request: HttpRequest) -> BoxFuture<'static, HttpReply> {
        let (handler, supervisor) = (self.handler.clone(), self.supervisor.clone());
        Box::pin(async move {
            if !supervisor.has_failed()
                && let Some(reply) = supervisor.catch_async(async { handler.call(request).await }).await
            {
                return reply;
            }
            let mut reply =
                HttpReply::new(Bytes::from_static(b"the component has failed and is restarting\n"));
            *reply.status_mut() = http::StatusCode::SERVICE_UNAVAILABLE;
            reply
        })
    }
}
