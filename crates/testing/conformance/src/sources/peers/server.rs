//! An HTTP server for mock peers. Unlike that of `testkit`, it can stream responses and have an outage.

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use http::{Request, Response};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt as _, Full};
use hyper::body::{Body as _, Incoming};
use testkit::link::SlowLink;
use tokio::net::TcpListener;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use super::Availability;

pub(super) type MockResponse = Response<UnsyncBoxBody<Bytes, Infallible>>;
type Handler = dyn Fn(&Request<Bytes>) -> MockResponse + Send + Sync;

/// A server that stops when it is dropped. During an outage, it aborts each request without a response.
pub(super) struct MockServer {
    pub address: SocketAddr,
    availability: watch::Sender<Availability>,
    slow_link: Arc<OnceLock<SlowLink>>,
    task: JoinHandle<()>,
}

impl MockServer {
    pub fn start(
        runtime: &Handle,
        handler: impl Fn(&Request<Bytes>) -> MockResponse + Send + Sync + 'static,
    ) -> io::Result<Self> {
        let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0"))?;
        let address = listener.local_addr()?;

        let (availability, observed) = watch::channel(Availability::Reachable);
        let handler: Arc<Handler> = Arc::new(handler);
        let slow_link = Arc::new(OnceLock::new());

        let served_link = slow_link.clone();
        let task = runtime.spawn(testkit::server::serve(listener, move |request| {
            respond(request, handler.clone(), *observed.borrow(), served_link.clone())
        }));
        Ok(Self { address, availability, slow_link, task })
    }

    pub fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    pub fn set_availability(&self, availability: Availability) {
        self.availability.send_replace(availability);
    }

    /// Delays all further requests by the slow link. A streamed response counts as empty.
    pub fn slow_down(&self) {
        self.slow_link.get_or_init(SlowLink::default);
    }
}

impl Drop for MockServer {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn respond(
    request: Request<Incoming>,
    handler: Arc<Handler>,
    availability: Availability,
    slow_link: Arc<OnceLock<SlowLink>>,
) -> io::Result<MockResponse> {
    if availability == Availability::Unreachable {
        return Err(io::ErrorKind::ConnectionAborted.into());
    }

    let (parts, body) = request.into_parts();
    let body = body.collect().await.map_err(io::Error::other)?;
    let request = Request::from_parts(parts, body.to_bytes());
    let response = handler(&request);

    if let Some(link) = slow_link.get() {
        link.round_trip(request.body().len() + response.body().size_hint().lower() as usize).await;
    }
    Ok(response)
}

/// Returns a response with status 200.
pub(super) fn success(body: impl Into<Bytes>) -> MockResponse {
    Response::new(Full::new(body.into()).boxed_unsync())
}

/// Returns the value of a query parameter, if it is an integer.
pub(super) fn integer_parameter(request: &Request<Bytes>, name: &str) -> Option<i64> {
    let mut parameters = url::form_urlencoded::parse(request.uri().query()?.as_bytes());
    parameters.find(|(key, _)| key == name)?.1.parse().ok()
}
