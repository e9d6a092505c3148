//! Sends one HTTP request over a new connection and measures each phase.

use std::net::IpAddr;
use std::time::Instant;

use bytes::Bytes;
use http::{Request, Response, Uri, Version};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper_util::rt::{TokioExecutor, TokioIo};
use net::{BoxedStream, Dialer, TlsInfo};

/// A response and the duration of each phase in seconds.
pub struct TimedResponse {
    pub response: Response<Incoming>,
    pub tls_session: Option<TlsInfo>,
    pub connect_seconds: f64,
    pub tls_seconds: f64,
    pub processing_seconds: f64,
}

/// The connection parameters of a request.
pub struct Transport<'a> {
    pub dialer: &'a Dialer,
    pub address: IpAddr,
    /// The name that the server's certificate must match.
    pub server_name: &'a str,
    /// The ALPN protocols to offer. Without TLS, HTTP/2 is used only if it is the sole entry.
    pub alpn_protocols: &'a [&'a [u8]],
    pub deadline: tokio::time::Instant,
}

impl Transport<'_> {
    pub async fn send(&self, request: Request<Full<Bytes>>) -> Result<TimedResponse, String> {
        let is_tls = request.uri().scheme_str() == Some("https");
        let port = request.uri().port_u16().unwrap_or(if is_tls { 443 } else { 80 });
        let start = Instant::now();
        let mut stream =
            self.dialer.connect(&self.address.to_string(), port, self.deadline).await.map_err(to_message)?;
        let connect = start.elapsed().as_secs_f64();
        let (mut tls_session, start) = (None, Instant::now());
        if is_tls {
            let (inner, tls_info) = self
                .dialer
                .start_tls(stream, self.server_name, self.alpn_protocols, self.deadline)
                .await
                .map_err(to_message)?;
            (stream, tls_session) = (inner, Some(tls_info));
        }
        let tls = start.elapsed().as_secs_f64();
        let use_http2 = tls_session.as_ref().map_or(*self.alpn_protocols == [b"h2" as &[u8]], |tls_info| {
            tls_info.protocol.as_deref() == Some(b"h2")
        });
        let start = Instant::now();
        let response =
            if use_http2 { send_http2(stream, request).await? } else { send_http1(stream, request).await? };
        let processing = start.elapsed().as_secs_f64();
        Ok(TimedResponse {
            response,
            tls_session,
            connect_seconds: connect,
            tls_seconds: tls,
            processing_seconds: processing,
        })
    }
}

fn to_message(error: impl ToString) -> String {
    error.to_string()
}

async fn send_http1(
    stream: BoxedStream,
    mut request: Request<Full<Bytes>>,
) -> Result<Response<Incoming>, String> {
    let (mut sender, connection) =
        hyper::client::conn::http1::handshake(TokioIo::new(stream)).await.map_err(to_message)?;
    tokio::spawn(connection);
    // The HTTP/1 request line contains only the path and query.
    let path = request.uri().path_and_query().map_or("/", |path| path.as_str());
    *request.uri_mut() = path.parse::<Uri>().map_err(to_message)?;
    sender.send_request(request).await.map_err(to_message)
}

async fn send_http2(
    stream: BoxedStream,
    mut request: Request<Full<Bytes>>,
) -> Result<Response<Incoming>, String> {
    let io = TokioIo::new(stream);
    let (mut sender, connection) =
        hyper::client::conn::http2::handshake(TokioExecutor::new(), io).await.map_err(to_message)?;
    tokio::spawn(connection);
    // In HTTP/2, the host belongs in the URI's authority.
    if let Some(host) = request.headers_mut().remove(http::header::HOST) {
        let mut parts = request.uri().clone().into_parts();
        parts.authority = host.to_str().ok().and_then(|host| host.parse().ok()).or(parts.authority);
        *request.uri_mut() = Uri::from_parts(parts).map_err(to_message)?;
    }
    *request.version_mut() = Version::HTTP_2;
    sender.send_request(request).await.map_err(to_message)
}
