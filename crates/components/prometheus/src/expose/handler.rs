//! Responds to scrapes, on the collector's HTTP server and on the component's own listener.

use std::sync::Arc;

use bytes::Bytes;
use component::{BuildError, ComponentHttp, HttpReply, HttpRequest, Setup, StateCharge, StateLimit};
use futures_util::future::BoxFuture;
use http::request::Parts;
use http::{HeaderValue, Method, Request, Response, StatusCode, header};
use memory::Budget;
use net::server::{Handler, Reply, RequestBody};
use tokio::sync::Mutex;

use super::page::{self, Encoding};
use super::store::Store;

const METRICS_PATH: &str = "/metrics";
/// The pages that are being sent may use the memory limit divided by this. A page is less than half as large
/// as its series, so one page of a full store fits.
const MEMORY_DIVISOR: usize = 4;

/// Serves the series of a store.
#[derive(Clone)]
pub(super) struct ScrapeHandler {
    store: Arc<Store>,
    page_memory: Arc<StateLimit>,
    /// Held while a page is written, because the charge of a series covers only one snapshot.
    write_lock: Arc<Mutex<()>>,
}

/// A page that counts towards the memory budget until it has been sent.
struct ChargedPage {
    text: String,
    _charge: StateCharge,
}

impl AsRef<[u8]> for ChargedPage {
    fn as_ref(&self) -> &[u8] {
        self.text.as_bytes()
    }
}

impl ScrapeHandler {
    /// Creates a handler.
    ///
    /// # Errors
    /// Fails if the metrics cannot be registered.
    pub(super) fn new(store: Arc<Store>, budget: &'static Budget, setup: &Setup) -> Result<Self, BuildError> {
        let page_memory =
            StateLimit::with_budget(budget, setup.metrics(), setup.id(), "pages", MEMORY_DIVISOR)?;

        Ok(Self { store, page_memory: Arc::new(page_memory), write_lock: Arc::default() })
    }

    async fn respond(self, request: Parts) -> HttpReply {
        if request.uri.path() != METRICS_PATH {
            return error(StatusCode::NOT_FOUND, "the series are served at /metrics\n");
        }
        if request.method != Method::GET && request.method != Method::HEAD {
            return error(StatusCode::METHOD_NOT_ALLOWED, "use GET\n");
        }

        // The blocking task holds the lock, because it continues if the scraper disconnects.
        let guard = self.write_lock.clone().lock_owned().await;
        let writing = attribution::spawn_blocking(move || {
            let accept = request.headers.get(header::ACCEPT).and_then(|value| value.to_str().ok());
            let reply = self.write_page(accept.unwrap_or(""));
            drop(guard);
            reply
        });

        writing
            .await
            .unwrap_or_else(|_| error(StatusCode::INTERNAL_SERVER_ERROR, "failed to write the page\n"))
    }

    fn write_page(&self, accept: &str) -> HttpReply {
        let snapshot = self.store.snapshot();
        let estimate = page::estimate_bytes(&snapshot);
        if !self.page_memory.fits(estimate) {
            let message = "not enough memory for another page; scrape less often, or raise --memory.limit\n";
            return error(StatusCode::SERVICE_UNAVAILABLE, message);
        }

        let encoding = Encoding::negotiate(accept, snapshot.arguments.enable_open_metrics);
        let mut charge = self.page_memory.charge(estimate);
        let text = page::write(snapshot, encoding);
        charge.resize(text.capacity());

        let mut reply = Response::new(Bytes::from_owner(ChargedPage { text, _charge: charge }));
        reply.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(encoding.content_type()));
        reply
    }
}

impl ComponentHttp for ScrapeHandler {
    fn call(&self, request: HttpRequest) -> BoxFuture<'static, HttpReply> {
        Box::pin(self.clone().respond(request.into_parts().0))
    }
}

impl Handler for ScrapeHandler {
    fn route(&self, path: &str) -> &'static str {
        if path == METRICS_PATH { "metrics" } else { "other" }
    }

    fn handle(self: Arc<Self>, request: Request<RequestBody>) -> BoxFuture<'static, Reply> {
        let response = Self::clone(&self).respond(request.into_parts().0);

        Box::pin(async move { response.await.map(Into::into) })
    }
}

fn error(status: StatusCode, message: &'static str) -> HttpReply {
    let mut reply = Response::new(Bytes::from_static(message.as_bytes()));
    *reply.status_mut() = status;
    reply.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
    reply
}
