//! HTTP that a component answers under `/api/v0/component/<id>/`. The product owns the listener and routes to
//! it.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;

use crate::supervisor::Supervisor;

/// A request below the component's path, body already read within the listener's limit.
pub type HttpRequest = http::Request<Bytes>;
/// A whole answer.
pub type HttpReply = http::Response<Bytes>;

/// Answers a component's HTTP requests. The path of the request is what follows `/api/v0/component/<id>`.
pub trait ComponentHttp: Send + Sync {
    /// The answer to `request`.
    fn call(&self, request: HttpRequest) -> BoxFuture<'static, HttpReply>;
}

/// Where a component leaves its handler for the product.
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
