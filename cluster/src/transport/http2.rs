//! Streams over HTTP/2. Each stream is one POST on its own connection: the request body carries the opener's
//! frames, and the response body the accepter's. It uses the collector's single listener, over TLS or in
//! plain text (h2c with prior knowledge).

use std::{
    convert::Infallible,
    io,
    net::SocketAddr,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::{Stream, StreamExt};
use http::{Method, Request, Response, StatusCode, Version, header};
use http_body::{Body, Frame};
use http_body_util::{BodyDataStream, BodyExt, Full, combinators::BoxBody};
use hyper::{body::Incoming, client::conn::http2};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
    sync::mpsc,
    task::AbortHandle,
};

use super::{
    ConnectError, Connector, PIPE_CHUNKS, PeerTls, Pipe, RejectReason, Step,
    alloy::{self, ALLOY_PATH_PREFIX},
    failure::CHECK_PORT_REMEDY,
    inbound::Inbound,
    tls::{self, TlsErrorSlot},
};

/// The path on which peers open streams.
pub const PATH: &str = "/api/v1/cluster/stream";

/// Distinguishes this protocol from other servers.
const CONTENT_TYPE: &str = "application/vnd.collector.cluster";

/// The flow control window of a stream and its connection, in bytes. It allows 10 MiB/s at a 100 ms round
/// trip between regions.
const WINDOW: u32 = 1024 * 1024;

/// The body type of responses.
pub type StreamBody = BoxBody<Bytes, Infallible>;

/// How a request reached the listener, which sets this in the request's extensions. The default is
/// [`Self::Plain`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Channel {
    /// In plain text.
    Plain,
    /// Over TLS, without a client certificate.
    Encrypted,
    /// Over TLS, with a client certificate that was checked against the cluster's authority.
    Verified,
}

/// Returns whether requests on `path` belong to the cluster: its own streams and Alloy's cluster transport.
pub fn is_cluster_path(path: &str) -> bool {
    path == PATH || path.starts_with(ALLOY_PATH_PREFIX)
}

/// Opens streams over TCP, and TLS if there is any.
#[derive(Debug, Default)]
pub(crate) struct Http2 {
    pub(crate) tls: Option<Arc<dyn PeerTls>>,
}

#[async_trait]
impl Connector for Http2 {
    async fn is_listening(&self, addr: SocketAddr) -> bool {
        TcpStream::connect(addr).await.is_ok()
    }
    async fn connect(&self, addr: SocketAddr) -> Result<Pipe, ConnectError> {
        let socket = TcpStream::connect(addr).await.map_err(tcp_error)?;
        socket.set_nodelay(true).map_err(tcp_error)?;
        match &self.tls {
            None => open(addr, socket, None).await,
            Some(tls) => {
                let (stream, tls_error) = tls::encrypt(&**tls, addr, socket).await?;
                open(addr, stream, Some(tls_error)).await
            }
        }
    }
}

/// Opens the stream on a connection. With TLS, `tls_error` explains a failure.
async fn open<S>(addr: SocketAddr, stream: S, tls_error: Option<TlsErrorSlot>) -> Result<Pipe, ConnectError>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let (mut sender, connection) = http2::Builder::new(TokioExecutor::new())
        .initial_stream_window_size(WINDOW)
        .initial_connection_window_size(WINDOW)
        .handshake(TokioIo::new(stream))
        .await
        .map_err(|error| to_connect_error(&error, tls_error.as_ref()))?;
    let connection = ConnectionGuard(tokio::spawn(connection).abort_handle());

    let (outgoing, body) = channel();
    let scheme = if tls_error.is_some() { "https" } else { "http" };
    let request = Request::post(format!("{scheme}://{addr}{PATH}"))
        .version(Version::HTTP_2)
        .header(header::CONTENT_TYPE, CONTENT_TYPE)
        .body(body.boxed())
        .map_err(|error| ConnectError::WrongProtocol(error.to_string()))?;
    let response =
        sender.send_request(request).await.map_err(|error| to_connect_error(&error, tls_error.as_ref()))?;

    if let Err(error) = check_response(&response, tls_error.is_some()) {
        let may_be_alloy = matches!(error, ConnectError::WrongProtocol(_))
            && response.status() != StatusCode::SERVICE_UNAVAILABLE;
        if may_be_alloy && alloy::is_alloy(&mut sender, scheme, addr).await {
            return Err(ConnectError::Alloy);
        }
        return Err(error);
    }

    let incoming = ResponseChunks { body: BodyDataStream::new(response.into_body()), connection };
    Ok(Pipe { outgoing, incoming: Box::pin(incoming) })
}

/// Converts an HTTP/2 failure. With TLS, the cause is the one in `tls_error`.
fn to_connect_error(error: &hyper::Error, tls_error: Option<&TlsErrorSlot>) -> ConnectError {
    match tls_error {
        Some(tls_error) => tls::error_after_handshake(tls_error),
        None => ConnectError::Interrupted {
            cause: format!("the peer has exited, or the port does not support HTTP/2: {error}"),
            step: Step::Http,
            remedy: CHECK_PORT_REMEDY,
        },
    }
}

fn check_response<B>(response: &Response<B>, is_tls: bool) -> Result<(), ConnectError> {
    let status = response.status();
    let is_cluster_content =
        response.headers().get(header::CONTENT_TYPE).is_some_and(|value| value == CONTENT_TYPE);
    match status {
        StatusCode::OK if is_cluster_content => Ok(()),
        StatusCode::UPGRADE_REQUIRED => Err(tls::tls_required_error(is_tls)),
        // The request was sent over HTTP/2, so only a proxy can have changed its version.
        StatusCode::HTTP_VERSION_NOT_SUPPORTED => Err(ConnectError::Http1Proxy),
        StatusCode::SERVICE_UNAVAILABLE => Err(ConnectError::WrongProtocol(
            "the peer is not accepting new streams at the moment (503)".into(),
        )),
        status => Err(ConnectError::WrongProtocol(format!(
            "{PATH} returned {status} and is not a cluster endpoint"
        ))),
    }
}

fn tcp_error(error: io::Error) -> ConnectError {
    match error.kind() {
        io::ErrorKind::ConnectionRefused => ConnectError::ConnectionRefused,
        io::ErrorKind::TimedOut => ConnectError::TimedOut,
        _ => ConnectError::Unreachable(error.into()),
    }
}

/// Closes the connection when its only stream is dropped.
struct ConnectionGuard(AbortHandle);

impl Drop for ConnectionGuard {
    fn drop(&mut self) {
        self.0.abort();
    }
}

struct ResponseChunks {
    body: BodyDataStream<Incoming>,
    #[expect(dead_code, reason = "closes the connection when dropped")]
    connection: ConnectionGuard,
}

impl Stream for ResponseChunks {
    type Item = Result<Bytes, String>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.body.poll_next_unpin(context).map_err(|error| error.to_string())
    }
}

/// A body that streams the contents of a channel, subject to the peer's flow control.
struct ChannelBody(mpsc::Receiver<Bytes>);

fn channel() -> (mpsc::Sender<Bytes>, ChannelBody) {
    let (sender, receiver) = mpsc::channel(PIPE_CHUNKS);
    (sender, ChannelBody(receiver))
}

impl Body for ChannelBody {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        self.0.poll_recv(context).map(|chunk| chunk.map(|chunk| Ok(Frame::data(chunk))))
    }
}

/// Serves a request whose path matches [`is_cluster_path`], with a stream or an error response. The sender's
/// address and its [`Channel`] are read from the request's extensions if present. The [`SocketAddr`] is only
/// used in logs.
pub(crate) fn serve(inbound: &Inbound, request: Request<Incoming>) -> Response<StreamBody> {
    let remote = request.extensions().get::<SocketAddr>().copied();
    if request.uri().path() != PATH {
        inbound.reject(remote, RejectReason::Alloy, "the peer uses Grafana Alloy's cluster protocol");
        return error_response(
            StatusCode::MISDIRECTED_REQUEST,
            "this is a collector node, which cannot form a cluster with Grafana Alloy",
        );
    }

    if let Some((status, message)) = validate_request(&request) {
        return error_response(status, message);
    }
    if !inbound.has_capacity() {
        return error_response(
            StatusCode::SERVICE_UNAVAILABLE,
            "too many cluster streams are being opened, or this node is shutting down",
        );
    }

    if inbound.needs_tls() {
        let channel = request.extensions().get().copied().unwrap_or(Channel::Plain);
        if channel != Channel::Verified {
            let detail = if channel == Channel::Plain {
                "the peer does not use TLS"
            } else {
                "the peer presented no certificate"
            };
            inbound.reject(remote, RejectReason::Tls, detail);
            return error_response(
                StatusCode::UPGRADE_REQUIRED,
                "cluster streams require TLS with a certificate issued by the cluster's CA",
            );
        }
    }

    let (outgoing, body) = channel();
    let incoming =
        BodyDataStream::new(request.into_body()).map(|chunk| chunk.map_err(|error| error.to_string()));
    let pipe = Pipe { outgoing, incoming: Box::pin(incoming) };
    tokio::spawn(inbound.clone().serve(pipe, remote));

    let mut response = Response::new(body.boxed());
    response.headers_mut().insert(header::CONTENT_TYPE, header::HeaderValue::from_static(CONTENT_TYPE));
    response
}

fn validate_request<B>(request: &Request<B>) -> Option<(StatusCode, &'static str)> {
    if request.version() != Version::HTTP_2 {
        return Some((
            StatusCode::HTTP_VERSION_NOT_SUPPORTED,
            "cluster streams require HTTP/2 end to end: check for an HTTP/1 proxy between the nodes",
        ));
    }

    if request.method() != Method::POST {
        return Some((StatusCode::METHOD_NOT_ALLOWED, "cluster streams are opened with POST"));
    }

    let is_cluster_content =
        request.headers().get(header::CONTENT_TYPE).is_some_and(|value| value == CONTENT_TYPE);
    if !is_cluster_content {
        return Some((StatusCode::UNSUPPORTED_MEDIA_TYPE, "this path is for streams between collectors"));
    }
    None
}

fn error_response(status: StatusCode, message: &'static str) -> Response<StreamBody> {
    let mut response = Response::new(Full::new(Bytes::from_static(message.as_bytes())).boxed());
    *response.status_mut() = status;
    response
        .headers_mut()
        .insert(header::CONTENT_TYPE, header::HeaderValue::from_static("text/plain; charset=utf-8"));
    response
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transport::DialError;

    #[test]
    fn response_to_a_downgraded_stream_is_a_rejection() {
        let request = Request::post(PATH).version(Version::HTTP_11).body(()).unwrap();
        let (status, message) = validate_request(&request).unwrap();

        let error = DialError::from(check_response(&error_response(status, message), false).unwrap_err());

        assert!(error.is_rejection(), "the node would start its own cluster: {error}");
        assert!(error.remedy().contains("appProtocol"), "{}", error.remedy());
    }
}
