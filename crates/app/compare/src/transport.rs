//! Plaintext HTTP/1.1 and HTTP/2 with buffered bodies, for receivers and mirrors on local ports.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::Result;
use bytes::Bytes;
use http::{HeaderMap, Request, Response, StatusCode, Version};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::body::Incoming;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto;
use loadtest::http::{AcceptLimits, accept};
use tokio::net::{TcpListener, TcpStream};

/// The maximum size of a body, before and after decompression.
pub const MAX_BODY_BYTES: usize = 64 << 20;
/// The limits of each listener.
pub const ACCEPT_LIMITS: AcceptLimits =
    AcceptLimits { max_connections: 256, error_delay: Duration::from_millis(100) };

/// The trailers of a response, stored in its extensions. gRPC sends its status in them.
#[derive(Clone, Debug)]
pub struct Trailers(pub HeaderMap);

/// Creates a response with a text body.
pub fn text_response(status: StatusCode, text: impl Into<Bytes>) -> Response<Bytes> {
    let mut response = Response::new(text.into());
    *response.status_mut() = status;
    response
}

/// Serves requests until the future is dropped.
pub async fn serve<H, F>(listener: TcpListener, handler: H)
where
    H: Fn(Request<Bytes>) -> F + Clone + Send + Sync + 'static,
    F: Future<Output = Response<Bytes>> + Send + 'static,
{
    accept(listener, ACCEPT_LIMITS, move |stream| {
        let handler = handler.clone();
        let service = hyper::service::service_fn(move |request: Request<Incoming>| {
            let handler = handler.clone();
            async move {
                let (head, body) = request.into_parts();
                let body =
                    Limited::new(body, MAX_BODY_BYTES).collect().await.map_err(|error| error.to_string());
                let mut response = match body {
                    Ok(body) => handler(Request::from_parts(head, body.to_bytes())).await,
                    Err(error) => text_response(StatusCode::BAD_REQUEST, error),
                };
                let trailers = response.extensions_mut().remove::<Trailers>().map(|trailers| Ok(trailers.0));
                Ok::<_, Infallible>(
                    response.map(|body| Full::new(body).with_trailers(std::future::ready(trailers))),
                )
            }
        });
        async move {
            // A client that disconnects is not an error of the receiver.
            let _ = auto::Builder::new(TokioExecutor::new())
                .serve_connection(TokioIo::new(stream), service)
                .await;
        }
    })
    .await;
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
