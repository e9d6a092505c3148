//! Helpers that run a single discovery component, and mock servers for it.

use std::convert::Infallible;
use std::sync::Arc;

use bytes::Bytes;
pub use conformance::Running;
use http::{HeaderMap, Request, Response};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use tokio::net::TcpListener;

/// Builds and runs the component `name` with the arguments in `body`.
pub fn running(name: &str, body: &str) -> Result<Running, String> {
    Running::start(discovery_components::COMPONENTS, name, body)
}

pub type Answer = Response<Full<Bytes>>;

/// An HTTP server that records the headers of each request.
pub struct Server {
    pub url: String,
    pub asked: Arc<Mutex<Vec<HeaderMap>>>,
}

impl Server {
    /// Starts the server. `answer` receives the zero-based request number. If it returns `None`, the request
    /// hangs.
    pub async fn start(answer: impl Fn(usize) -> Option<Answer> + Send + Sync + 'static) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/sd", listener.local_addr().unwrap());
        let asked: Arc<Mutex<Vec<HeaderMap>>> = Arc::default();
        let seen = asked.clone();
        let answer = Arc::new(answer);
        tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                let seen = seen.clone();
                let answer = answer.clone();
                let service = service_fn(move |request: Request<Incoming>| {
                    let number = seen.lock().len();
                    seen.lock().push(request.headers().clone());
                    let response = answer(number);
                    async move {
                        match response {
                            Some(response) => Ok::<_, Infallible>(response),
                            None => std::future::pending().await,
                        }
                    }
                });
                tokio::spawn(
                    hyper::server::conn::http1::Builder::new()
                        .serve_connection(TokioIo::new(socket), service),
                );
            }
        });
        Self { url, asked }
    }
}

/// Builds a JSON response.
pub fn json(body: &str) -> Answer {
    Response::builder()
        .header("content-type", "application/json")
        .body(Full::new(Bytes::copy_from_slice(body.as_bytes())))
        .unwrap()
}
