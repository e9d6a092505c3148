//! Plaintext HTTP/1.1 and HTTP/2 with buffered bodies, for receivers and mirrors on local ports.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use bytes::Bytes;
use http::{Request, Response, StatusCode, Version};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper_util::rt::{TokioExecutor, TokioIo};
use process_kit::http::{AcceptLimits, Buffered, accept, serve_stream};
pub use process_kit::http::{MAX_BODY_BYTES, Trailers};
use tokio::net::{TcpListener, TcpStream};

/// The limits of each listener.
pub const ACCEPT_LIMITS: AcceptLimits =
    AcceptLimits { max_connections: 256, error_delay: Duration::from_millis(100) };

/// Creates a response with a text body.
pub fn text_response(status: StatusCode, text: impl Into<Bytes>) -> Response<Bytes> {
    let mut response = Response::new(text.into());
    *response.status_mut() = status;
    response
}

/// Serves requests until the future is dropped.
pub async fn serve<H, F>(listener: TcpListener, handler: H)
where
    H: Fn(Request<Bytes>) -> F + Send + Sync + 'static,
    F: Future<Output = Response<Bytes>> + Send + 'static,
{
    let handler = Arc::new(Buffered(handler));
    accept(listener, ACCEPT_LIMITS, move |stream| serve_stream(stream, Arc::clone(&handler))).await;
}

/// Sends one request on a new connection, with the request's HTTP version.
///
/// # Errors
/// Fails if the connection fails or the response is larger than [`MAX_BODY_BYTES`].
pub async fn send(address: SocketAddr, request: Request<Bytes>) -> Result<Response<Bytes>> {
    let stream = TokioIo::new(TcpStream::connect(address).await?);
    let request = request.map(Full::new);
    // The connection task ends when the sender and the response have been dropped.
    let response = if request.version() == Version::HTTP_2 {
        let (mut sender, connection) =
            hyper::client::conn::http2::handshake(TokioExecutor::new(), stream).await?;
        tokio::spawn(connection);
        sender.send_request(request).await?
    } else {
        let (mut sender, connection) = hyper::client::conn::http1::handshake(stream).await?;
        tokio::spawn(connection);
        sender.send_request(request).await?
    };
    let (mut head, body) = response.into_parts();
    let body = Limited::new(body, MAX_BODY_BYTES).collect().await.map_err(anyhow::Error::from_boxed)?;
    if let Some(trailers) = body.trailers() {
        head.extensions.insert(Trailers(trailers.clone()));
    }
    Ok(Response::from_parts(head, body.to_bytes()))
}
