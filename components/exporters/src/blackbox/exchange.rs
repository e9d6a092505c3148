//! Sends one HTTP request over a new connection and measures each phase.

use std::net::IpAddr;
use std::time::Instant;

use bytes::Bytes;
use http::{Request, Response, Uri, Version};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper_util::rt::{TokioExecutor, TokioIo};
use net::{Dialer, Secured, Wire};

/// A response and the duration of each phase in seconds.
pub struct Exchanged {
    pub response: Response<Incoming>,
    pub secured: Option<Secured>,
    pub connect: f64,
    pub tls: f64,
    pub processing: f64,
}

/// The connection parameters of a request.
pub struct Way<'a> {
    pub dialer: &'a Dialer,
    pub address: IpAddr,
    /// The name that the server's certificate must match.
    pub name: &'a str,
    /// The ALPN protocols to offer. Without TLS, HTTP/2 is used only if it is the sole entry.
    pub offered: &'a [&'a [u8]],
    pub deadline: tokio::time::Instant,
}

impl Way<'_> {
    pub async fn ask(&self, request: Request<Full<Bytes>>) -> Result<Exchanged, String> {
        let is_tls = request.uri().scheme_str() == Some("https");
        let port = request.uri().port_u16().unwrap_or(if is_tls { 443 } else { 80 });
        let start = Instant::now();
        let mut wire =
            self.dialer.connect(&self.address.to_string(), port, self.deadline).await.map_err(told)?;
        let connect = start.elapsed().as_secs_f64();
        let (mut secured, start) = (None, Instant::now());
        if is_tls {
            let (inner, facts) =
                self.dialer.secure(wire, self.name, self.offered, self.deadline).await.map_err(told)?;
            (wire, secured) = (inner, Some(facts));
        }
        let tls = start.elapsed().as_secs_f64();
        let agreed = secured
            .as_ref()
            .map_or(*self.offered == [b"h2" as &[u8]], |facts| facts.protocol.as_deref() == Some(b"h2"));
        let start = Instant::now();
        let response = if agreed { http2(wire, request).await? } else { http1(wire, request).await? };
        let processing = start.elapsed().as_secs_f64();
        Ok(Exchanged { response, secured, connect, tls, processing })
    }
}

fn told(error: impl ToString) -> String {
    error.to_string()
}

async fn http1(wire: Wire, mut request: Request<Full<Bytes>>) -> Result<Response<Incoming>, String> {
    let (mut sender, connection) =
        hyper::client::conn::http1::handshake(TokioIo::new(wire)).await.map_err(told)?;
    tokio::spawn(connection);
    // The HTTP/1 request line contains only the path and query.
    let path = request.uri().path_and_query().map_or("/", |path| path.as_str());
    *request.uri_mut() = path.parse::<Uri>().map_err(told)?;
    sender.send_request(request).await.map_err(told)
}

async fn http2(wire: Wire, mut request: Request<Full<Bytes>>) -> Result<Response<Incoming>, String> {
    let io = TokioIo::new(wire);
    let (mut sender, connection) =
        hyper::client::conn::http2::handshake(TokioExecutor::new(), io).await.map_err(told)?;
    tokio::spawn(connection);
    // In HTTP/2, the host belongs in the URI's authority.
    if let Some(host) = request.headers_mut().remove(http::header::HOST) {
        let mut parts = request.uri().clone().into_parts();
        parts.authority = host.to_str().ok().and_then(|host| host.parse().ok()).or(parts.authority);
        *request.uri_mut() = Uri::from_parts(parts).map_err(told)?;
    }
    *request.version_mut() = Version::HTTP_2;
    sender.send_request(request).await.map_err(told)
}
