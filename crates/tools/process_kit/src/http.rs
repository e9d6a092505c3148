//! A minimal HTTP server and client. There is no routing or TLS; each handler matches its own paths.

use std::convert::Infallible;
use std::future::Future;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Request, Response, StatusCode, header};
use http_body::{Body, Frame, SizeHint};
use http_body_util::{BodyExt, Empty, Limited};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::client::legacy::{Client as PooledClient, connect::HttpConnector};
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::mpsc;
use tokio::task::{JoinHandle, JoinSet};

/// The limits of a synthetic server. Agents keep one connection open per target.
pub const ACCEPT_LIMITS: AcceptLimits =
    AcceptLimits { max_connections: 16_384, error_delay: Duration::from_millis(50) };
/// The listen backlog, equal to tokio's default.
const BACKLOG: u32 = 1024;

/// The maximum size of a request that [`Buffered`] reads.
pub const MAX_BODY_BYTES: usize = 64 << 20;

/// An ephemeral loopback port.
pub const LOOPBACK: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

/// The response type of a handler.
pub type HttpResponse = Response<ChunkedBody>;

/// Handles the requests of one listener.
pub trait Handler: Send + Sync + 'static {
    /// Handles one request. Errors are returned as responses.
    fn handle(&self, request: Request<Incoming>) -> impl Future<Output = HttpResponse> + Send;
}

/// A handler that reads the whole body and passes the request to a function.
pub struct Buffered<H>(pub H);

/// The trailers of a [`Buffered`] response, stored in its extensions. gRPC sends its status in them.
#[derive(Clone, Debug)]
pub struct Trailers(pub HeaderMap);

impl<H, F> Handler for Buffered<H>
where
    H: Fn(Request<Bytes>) -> F + Send + Sync + 'static,
    F: Future<Output = Response<Bytes>> + Send,
{
    async fn handle(&self, request: Request<Incoming>) -> HttpResponse {
        let (head, body) = request.into_parts();
        let body = match Limited::new(body, MAX_BODY_BYTES).collect().await {
            Ok(body) => body.to_bytes(),
            Err(error) => return text(StatusCode::BAD_REQUEST, &error.to_string()),
        };

        let mut response = (self.0)(Request::from_parts(head, body)).await;
        let trailers = response.extensions_mut().remove::<Trailers>();
        let chunks = |body: Bytes| if body.is_empty() { Vec::new() } else { vec![body] };
        response.map(|body| ChunkedBody { trailers, ..ChunkedBody::from(chunks(body)) })
    }
}

/// A type-erased handler, so that hyper's server is compiled only once.
type BoxHandler = Arc<dyn Fn(Request<Incoming>) -> ResponseFuture + Send + Sync>;
type ResponseFuture = Pin<Box<dyn Future<Output = Result<HttpResponse, Infallible>> + Send>>;

fn boxed<H: Handler>(handler: Arc<H>) -> BoxHandler {
    Arc::new(move |request| {
        let handler = Arc::clone(&handler);
        Box::pin(async move { Ok(handler.handle(request).await) })
    })
}

/// An HTTP server. Dropping it closes the listener and its connections.
#[derive(Debug)]
pub struct Server {
    address: SocketAddr,
    accept_task: JoinHandle<()>,
}

impl Server {
    /// Binds an address and serves HTTP/1.1 and HTTP/2 without TLS. Use [`LOOPBACK`] for an ephemeral port.
    pub async fn bind<H: Handler>(address: SocketAddr, handler: Arc<H>) -> io::Result<Self> {
        Self::serve(TcpListener::bind(address).await?, handler)
    }

    /// Serves on a listener that is already bound.
    pub fn serve<H: Handler>(listener: TcpListener, handler: Arc<H>) -> io::Result<Self> {
        let address = listener.local_addr()?;
        let handler = boxed(handler);
        let accept_loop = accept(listener, ACCEPT_LIMITS, move |stream| serve(stream, Arc::clone(&handler)));
        Ok(Self { address, accept_task: tokio::spawn(accept_loop) })
    }

    /// Closes the listener and its connections but keeps the port bound, so that new connections are refused.
    pub async fn suspend(mut self) -> io::Result<ReservedPort> {
        self.accept_task.abort();
        // The task owns the listener and drops it only when the abort takes effect.
        let _ = (&mut self.accept_task).await;
        let socket = if self.address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
        socket.set_reuseaddr(true)?;
        socket.bind(self.address)?;
        Ok(ReservedPort(socket))
    }

    /// Returns the listen address.
    pub fn address(&self) -> SocketAddr {
        self.address
    }
}

/// The reserved port of a stopped server.
#[derive(Debug)]
pub struct ReservedPort(TcpSocket);

impl ReservedPort {
    /// Resumes serving on the port.
    pub fn open<H: Handler>(self, handler: Arc<H>) -> io::Result<Server> {
        Server::serve(self.0.listen(BACKLOG)?, handler)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.accept_task.abort();
    }
}

/// The limits of an [`accept`] loop.
#[derive(Clone, Copy, Debug)]
pub struct AcceptLimits {
    /// The maximum number of open connections. Further clients wait in the listen backlog.
    pub max_connections: usize,
    /// The delay after a failed accept, which prevents a busy loop when file descriptors run out.
    pub error_delay: Duration,
}

/// Runs a task for each connection. Dropping the future closes the listener and all connections.
pub async fn accept<F>(listener: TcpListener, limits: AcceptLimits, mut serve: impl FnMut(TcpStream) -> F)
where
    F: Future<Output = ()> + Send + 'static,
{
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept(), if connections.len() < limits.max_connections => match accepted {
                Ok((stream, _)) => drop(connections.spawn(serve(stream))),
                Err(_) => tokio::time::sleep(limits.error_delay).await,
            },
            Some(_) = connections.join_next() => {}
        }
    }
}

/// Serves one connection. Client errors are ignored.
async fn serve(stream: TcpStream, boxed_handler: BoxHandler) {
    // Responses are small, and Nagle's algorithm would delay some by up to 40 ms.
    let _ = stream.set_nodelay(true);
    serve_boxed(stream, boxed_handler).await;
}

/// Serves one connection of another transport, such as TLS. Client errors are ignored.
pub async fn serve_stream(stream: impl AsyncRead + AsyncWrite + Unpin + 'static, handler: Arc<impl Handler>) {
    serve_boxed(stream, boxed(handler)).await;
}

async fn serve_boxed(stream: impl AsyncRead + AsyncWrite + Unpin + 'static, boxed_handler: BoxHandler) {
    let service = service_fn(|request| boxed_handler(request));
    let _ = auto::Builder::new(TokioExecutor::new()).serve_connection(TokioIo::new(stream), service).await;
}

/// A body of prepared chunks, sent without concatenating them.
#[derive(Debug)]
pub struct ChunkedBody {
    chunks: std::vec::IntoIter<Bytes>,
    remaining: u64,
    trailers: Option<Trailers>,
    /// Replaces the prepared chunks.
    stream: Option<mpsc::Receiver<Bytes>>,
}

impl ChunkedBody {
    /// Returns a body of unknown length, which ends when the sender is dropped.
    pub fn streaming(chunks: mpsc::Receiver<Bytes>) -> Self {
        Self { stream: Some(chunks), ..Self::from(Vec::new()) }
    }
}

impl From<Vec<Bytes>> for ChunkedBody {
    fn from(chunks: Vec<Bytes>) -> Self {
        let remaining = chunks.iter().map(|p| p.len() as u64).sum();
        Self { chunks: chunks.into_iter(), remaining, trailers: None, stream: None }
    }
}

impl Body for ChunkedBody {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        if let Some(stream) = &mut self.stream {
            return stream.poll_recv(context).map(|chunk| chunk.map(Frame::data).map(Ok));
        }

        let chunk = self.chunks.next();
        self.remaining -= chunk.as_ref().map_or(0, |p| p.len() as u64);
        let trailers = || self.trailers.take().map(|trailers| Frame::trailers(trailers.0));
        Poll::Ready(chunk.map(Frame::data).or_else(trailers).map(Ok))
    }

    fn is_end_stream(&self) -> bool {
        self.chunks.len() == 0 && self.trailers.is_none() && self.stream.is_none()
    }

    fn size_hint(&self) -> SizeHint {
        if self.stream.is_some() { SizeHint::new() } else { SizeHint::with_exact(self.remaining) }
    }
}

/// Builds a plain-text response of one line, or an empty one.
pub fn text(status: StatusCode, message: &str) -> HttpResponse {
    let body = if message.is_empty() { Vec::new() } else { vec![Bytes::from(format!("{message}\n"))] };
    with_content_type(status, HeaderValue::from_static("text/plain; charset=utf-8"), body)
}

/// Builds a response with a content type.
pub fn with_content_type(status: StatusCode, content_type: HeaderValue, body: Vec<Bytes>) -> HttpResponse {
    let mut response = Response::new(ChunkedBody::from(body));
    *response.status_mut() = status;
    response.headers_mut().insert(header::CONTENT_TYPE, content_type);
    response
}

/// An error from an HTTP request.
#[derive(Debug, thiserror::Error)]
pub enum FetchError {
    /// The URL is invalid.
    #[error("{url}: invalid address: {reason}")]
    Address {
        /// The request URL.
        url: String,
        /// The cause.
        reason: String,
    },
    /// Connecting, sending or reading failed.
    #[error("{url}: {reason}")]
    Transport {
        /// The request URL.
        url: String,
        /// The failure and its cause.
        reason: String,
    },
    /// The request timed out.
    #[error("{url}: request timed out after {timeout:?}")]
    Timeout {
        /// The request URL.
        url: String,
        /// The timeout that elapsed.
        timeout: Duration,
    },
    /// The response had an unexpected status.
    #[error("{url}: unexpected status {status}: {body}")]
    Status {
        /// The request URL.
        url: String,
        /// The HTTP status.
        status: u16,
        /// The beginning of the body.
        body: String,
    },
    /// The response body could not be parsed.
    #[error("{url}: invalid response: {reason}")]
    Content {
        /// The request URL.
        url: String,
        /// The cause.
        reason: String,
    },
}

/// An HTTP client. Clones share its connection pool.
#[derive(Clone, Debug)]
pub struct Client {
    pool: PooledClient<HttpConnector, Empty<Bytes>>,
    timeout: Duration,
}

/// The maximum response size. A list of 10,000 targets takes about 10 MB.
const MAX_RESPONSE_BYTES: usize = 64 << 20;

impl Client {
    /// Creates a client with a total timeout per request.
    pub fn new(timeout: Duration) -> Self {
        Self { pool: PooledClient::builder(TokioExecutor::new()).build_http(), timeout }
    }

    /// Sends a GET request and returns the status and body.
    pub async fn get(&self, url: &str) -> Result<(StatusCode, Bytes), FetchError> {
        let uri = url
            .parse::<http::Uri>()
            .map_err(|e| FetchError::Address { url: url.to_owned(), reason: e.to_string() })?;
        let fetch = async {
            let response = self.pool.get(uri).await.map_err(|e| transport_error(url, &e))?;
            let (parts, body) = response.into_parts();
            let body = Limited::new(body, MAX_RESPONSE_BYTES)
                .collect()
                .await
                .map_err(|e| transport_error(url, &*e))?;
            Ok((parts.status, body.to_bytes()))
        };
        let timed_out = || FetchError::Timeout { url: url.to_owned(), timeout: self.timeout };
        tokio::time::timeout(self.timeout, fetch).await.unwrap_or_else(|_| Err(timed_out()))
    }

    /// Sends a GET request and fails unless the status is 200.
    pub async fn get_ok(&self, url: &str) -> Result<Bytes, FetchError> {
        let (status, body) = self.get(url).await?;
        if status == StatusCode::OK {
            return Ok(body);
        }
        let body = String::from_utf8_lossy(&body[..body.len().min(300)]).trim().to_owned();
        Err(FetchError::Status { url: url.to_owned(), status: status.as_u16(), body })
    }

    /// Sends a GET request and parses the response as JSON.
    pub async fn get_json<T: serde::de::DeserializeOwned>(&self, url: &str) -> Result<T, FetchError> {
        let body = self.get_ok(url).await?;
        serde_json::from_slice(&body)
            .map_err(|e| FetchError::Content { url: url.to_owned(), reason: e.to_string() })
    }
}

/// Builds a transport error from the innermost cause, which is the informative one (`connection refused`).
fn transport_error(url: &str, error: &(dyn std::error::Error + 'static)) -> FetchError {
    let mut innermost = error;
    while let Some(cause) = innermost.source() {
        innermost = cause;
    }
    FetchError::Transport { url: url.to_owned(), reason: innermost.to_string() }
}
