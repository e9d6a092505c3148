//! Helpers that run a single discovery component, and mock servers for it.

use std::convert::Infallible;
use std::sync::Arc;

use bytes::Bytes;
pub use conformance::RunningComponent;
use http::{HeaderMap, Response};
use http_body_util::Full;
use parking_lot::Mutex;
use tokio::net::TcpListener;

/// Builds and runs the component `name` with the arguments in `body`.
pub fn running(name: &str, body: &str) -> Result<RunningComponent, String> {
    RunningComponent::start(discovery_components::COMPONENTS, name, body)
}

pub type MockResponse = Response<Full<Bytes>>;

/// An HTTP server that records the headers of each request.
pub struct Server {
    pub url: String,
    pub requests: Arc<Mutex<Vec<HeaderMap>>>,
}

impl Server {
    /// Starts the server. `respond` receives the zero-based request number. If it returns `None`, the request
    /// hangs.
    pub async fn start(respond: impl Fn(usize) -> Option<MockResponse> + Send + Sync + 'static) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/sd", listener.local_addr().unwrap());
        let requests: Arc<Mutex<Vec<HeaderMap>>> = Arc::default();
        let recorded = requests.clone();
        let respond = Arc::new(respond);
        tokio::spawn(testkit::server::serve(listener, move |request| {
            let number = recorded.lock().len();
            recorded.lock().push(request.headers().clone());
            let response = respond(number);
            async move {
                match response {
                    Some(response) => Ok::<_, Infallible>(response),
                    None => std::future::pending().await,
                }
            }
        }));
        Self { url, requests }
    }
}

/// Builds a JSON response.
pub fn json(body: &str) -> MockResponse {
    Response::builder()
        .header("content-type", "application/json")
        .body(Full::new(Bytes::copy_from_slice(body.as_bytes())))
        .unwrap()
}
