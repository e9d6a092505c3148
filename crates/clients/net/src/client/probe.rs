//! A client for availability probes. It sends each request over a new connection, measures the phases and
//! leaves redirects to the caller. Dialing, proxies, credentials, TLS and response parsing are shared with
//! [`Client`](super::Client).

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use bytes::Bytes;
use error_kind::ClassifiedError;
use futures_util::future::BoxFuture;
use http::header::{AUTHORIZATION, CONNECTION, CONTENT_LENGTH, HOST, PROXY_AUTHORIZATION};
use http::uri::Authority;
use http::{HeaderMap, HeaderValue, Method, Request, Response, Uri};
use http_body::Body as _;
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::client::conn::http1;
use tokio::time::Instant;

use crate::auth::credentials::Credentials;
use crate::client::abort::AbortSwitch;
use crate::client::connect::host_and_port;
use crate::client::connection::ResponseBody;
use crate::client::dialer::{BoxedStream, Dialer, TlsInfo};
use crate::client::head_normalizer::HeadNormalizer;
use crate::client::headers::ConfiguredHeaders;
use crate::client::http2::{ConnectionUse, Http2, IdlePings};
use crate::client::liveness::Liveness;
use crate::client::proxy::{Kind, Proxy, Route};
use crate::client::redirect::next_request;
pub use crate::client::redirect::{
    Redirect, mark_cross_site, may_forward_credentials, remove_body_headers, remove_secrets,
};
use crate::client::request_target::{host, prepare_http1, prepare_http2};
use crate::client::stream::Stream;
use crate::client::window::ReadPace;
use crate::client::{ClientOptions, Http2Use, take_userinfo};
use crate::config::{Authorization, BasicAuth, CloudAuthConfig, HttpClientConfig, TlsConfig};
use crate::error::{ConfigError, Error, Step, StepError};

/// The size limit of a response head.
const MAX_HEAD_SIZE: usize = 1 << 20;
/// The maximum number of response headers.
const MAX_HEADERS: usize = 4096;
/// The timing of HTTP/2 pings, as in Prometheus.
const PINGS: Liveness = Liveness { idle: Duration::from_secs(60), timeout: Duration::from_secs(15) };

/// The duration of each phase, summed over the requests of a probe.
#[derive(Clone, Copy, Debug, Default)]
pub struct Timings {
    /// DNS lookups of hosts that the caller did not resolve.
    pub resolve: Duration,
    /// Opening connections, including proxy tunnels.
    pub connect: Duration,
    /// TLS handshakes.
    pub tls: Duration,
    /// Waiting for response heads.
    pub processing: Duration,
}

/// The settings of one request.
#[derive(Clone, Copy, Debug)]
pub struct RequestOptions<'a> {
    /// The address to connect to instead of the URL's host.
    pub address: Option<IpAddr>,
    /// The name to verify the certificate against instead of the URL's host.
    pub server_name: Option<&'a str>,
    /// Whether the configured credentials and headers are added.
    pub is_trusted: bool,
    /// The deadline for connecting. The caller must enforce it for the other phases.
    pub deadline: Instant,
}

/// A response whose body is unread, and the TLS parameters of its connection.
pub type Exchanged = (Response<ResponseBody>, Option<TlsInfo>);

/// A client that does not reuse connections.
pub struct ProbeClient {
    dialer: Dialer,
    credentials: Credentials,
    headers: ConfiguredHeaders,
    http2: Http2Use,
}

impl fmt::Debug for ProbeClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ProbeClient")
    }
}

impl ProbeClient {
    /// Creates a client. `http2` replaces `enable_http2`, and [`RequestOptions::server_name`] replaces
    /// `tls_config.server_name`.
    ///
    /// # Errors
    /// Fails if an argument is unusable. The error names the argument.
    pub fn new(config: &HttpClientConfig, http2: Http2Use) -> Result<Self, ConfigError> {
        let options = ClientOptions::default();
        let tls = TlsConfig { server_name: String::new(), ..config.tls_config.clone() };
        let mut dialer = Dialer::new(&tls)?;
        dialer.0.proxy = Proxy::new(&config.proxy, &options.environment)?;
        Ok(Self {
            dialer,
            credentials: Credentials::new(config, &CloudAuthConfig::default(), &options)?,
            headers: ConfiguredHeaders::new(config)
                .map_err(|error| ConfigError::new("http_headers", error))?,
            http2,
        })
    }

    /// Returns the dialer, which holds the TLS settings.
    #[must_use]
    pub fn dialer(&self) -> &Dialer {
        &self.dialer
    }

    /// Sends a request to an absolute URL. Returns the response before its body is read, and the parameters
    /// of its TLS connection. Completed phases are added to `timings` even if the request fails.
    ///
    /// # Errors
    /// Fails if no response arrives. The error names the failed step.
    pub fn send<'a>(
        &'a self,
        request: Request<Full<Bytes>>,
        options: RequestOptions<'a>,
        timings: &'a mut Timings,
    ) -> BoxFuture<'a, Result<Exchanged, Error>> {
        Box::pin(async move {
            let uri = request.uri().clone();
            self.exchange(request, options, timings).await.map_err(|error| error.with_uri(&uri))
        })
    }

    async fn exchange(
        &self,
        request: Request<Full<Bytes>>,
        options: RequestOptions<'_>,
        timings: &mut Timings,
    ) -> Result<Exchanged, StepError> {
        let mut request = self.complete(request, options.is_trusted).await?;
        let uri = request.uri().clone();
        let destination = match options.address {
            Some(address) => {
                let authority = SocketAddr::new(address, host_and_port(&uri)?.1).to_string();
                with_authority(&uri, authority.as_bytes())?
            }
            None => uri.clone(),
        };
        let route = self.dialer.0.route(&destination)?;
        let (io, tls_info) = self.connect(&uri, &destination, route.as_deref(), options, timings).await?;
        let forwarding_proxy = route.filter(|route| tls_info.is_none() && route.kind != Kind::Socks5);
        let is_http2 = match &tls_info {
            Some(tls_info) => tls_info.protocol.as_deref() == Some(b"h2".as_slice()),
            None => self.http2 == Http2Use::Always,
        };
        let is_proxied = forwarding_proxy.is_some();
        if let Some(route) = forwarding_proxy {
            // A proxy replaces `Host` with the URL's authority, so the URL must carry the override.
            if let Some(host) = request.headers().get(HOST).cloned() {
                *request.uri_mut() = with_authority(&uri, host.as_bytes())?;
            }
            if let Some(authorization) = &route.authorization {
                request.headers_mut().insert(PROXY_AUTHORIZATION, authorization.clone());
            }
        }
        let stream = Stream::new(io, self.dialer.0.open_connections.clone())
            .with_proxy(is_proxied)
            .with_http2(is_http2);
        let start = Instant::now();
        let response =
            if is_http2 { send_http2(stream, request).await } else { send_http1(stream, request).await };
        let response = response.map_err(|error| StepError::from_chain(Step::Exchange, &error))?;
        timings.processing += start.elapsed();
        Ok((response.map(ResponseBody::from), tls_info))
    }

    /// Adds `Host`, `Content-Length`, the credentials and the configured headers.
    async fn complete(
        &self,
        request: Request<Full<Bytes>>,
        is_trusted: bool,
    ) -> Result<Request<Full<Bytes>>, StepError> {
        let (mut parts, body) = request.into_parts();
        if let Some(header) = take_userinfo(&mut parts)? {
            parts.headers.entry(AUTHORIZATION).or_insert(header);
        }
        // `Host` is the first header (RFC 9110, 7.2).
        let mut ordered = HeaderMap::new();
        if let Some(host) = host(&parts.uri) {
            ordered.insert(HOST, host);
        }
        ordered.extend(std::mem::take(&mut parts.headers));
        parts.headers = ordered;
        // Some servers reject these methods with status 411 if the length is missing.
        if body.is_end_stream() && matches!(parts.method, Method::POST | Method::PUT | Method::PATCH) {
            parts.headers.insert(CONTENT_LENGTH, HeaderValue::from_static("0"));
        }
        if is_trusted {
            self.headers.append_to(&mut parts.headers)?;
            self.credentials.authorize(&mut parts, &body).await?;
        }
        Ok(Request::from_parts(parts, body))
    }

    /// Opens a connection to `destination` for a request to `uri`.
    async fn connect(
        &self,
        uri: &Uri,
        destination: &Uri,
        route: Option<&Route>,
        options: RequestOptions<'_>,
        timings: &mut Timings,
    ) -> Result<(BoxedStream, Option<TlsInfo>), StepError> {
        let state = &self.dialer.0;
        let is_tls = uri.scheme_str() == Some("https");
        let (host, port) = host_and_port(destination)?;
        if route.is_none() && options.address.is_none() {
            // This lookup only separates the phases. `dial` reads its result, or its error, from the cache.
            let start = Instant::now();
            let _ = state.resolver.resolve(&host).await;
            timings.resolve += start.elapsed();
        }
        let start = Instant::now();
        let io: BoxedStream = match route {
            Some(route) => {
                state
                    .connect_via_proxy(route, is_tls, &host, port, options.deadline, &AbortSwitch::default())
                    .await?
            }
            None => Box::new(state.dial(&host, port, options.deadline).await?),
        };
        let connect = start.elapsed();
        if !is_tls {
            timings.connect += connect;
            return Ok((io, None));
        }
        let (url_host, _) = host_and_port(uri)?;
        let name = options.server_name.unwrap_or(&*url_host);
        let alpn_protocols: &[&[u8]] = match self.http2 {
            Http2Use::Never => &[],
            Http2Use::Offered => &[b"h2", b"http/1.1"],
            Http2Use::Always => &[b"h2"],
        };
        let start = Instant::now();
        let handshake = self.dialer.start_tls(io, name, alpn_protocols, options.deadline).await;
        let (io, tls_info) =
            handshake.map_err(|error| StepError::new(error.step, error.cause).with_kind(error.kind))?;
        timings.connect += connect;
        timings.tls += start.elapsed();
        Ok((io, Some(tls_info)))
    }
}

/// Validates settings that were not decoded from a configuration block. No files are read.
///
/// # Errors
/// The message names the invalid setting.
pub fn validate(config: &HttpClientConfig) -> Result<(), ClassifiedError> {
    config.validate()?;
    config.proxy.validate()?;
    config.tls_config.validate()?;
    config.basic_auth.as_ref().map_or(Ok(()), BasicAuth::validate)?;
    config.authorization.as_ref().map_or(Ok(()), Authorization::validate)?;
    if let Some(oauth2) = &config.oauth2 {
        oauth2.validate()?;
        oauth2.proxy.validate()?;
        oauth2.tls_config.validate()?;
    }
    config.validate_tls()
}

/// Returns the next request if `response` is a redirect.
///
/// # Errors
/// Fails if the location is not an HTTP or HTTPS URL.
pub fn redirect<B>(response: &Response<B>, uri: &Uri, method: &Method) -> Result<Option<Redirect>, Error> {
    next_request(response, uri, method).map_err(|error| error.with_uri(uri))
}

fn with_authority(uri: &Uri, authority: &[u8]) -> Result<Uri, StepError> {
    let invalid = || StepError::new(Step::Request, "invalid host");
    let mut parts = uri.clone().into_parts();
    parts.authority = Some(Authority::try_from(authority).map_err(|_| invalid())?);
    Uri::from_parts(parts).map_err(|_| invalid())
}

async fn send_http1(stream: Stream, mut request: Request<Full<Bytes>>) -> hyper::Result<Response<Incoming>> {
    prepare_http1(&mut request, stream.is_proxied());
    request.headers_mut().entry(CONNECTION).or_insert(HeaderValue::from_static("close"));
    // Some embedded servers recognize header names only in the capitalization that Go sends.
    let (mut sender, driver) = http1::Builder::new()
        .title_case_headers(true)
        .max_buf_size(MAX_HEAD_SIZE)
        .max_headers(MAX_HEADERS)
        .handshake::<_, Full<Bytes>>(HeadNormalizer::new(stream, MAX_HEAD_SIZE).requiring_colons())
        .await?;
    // The task ends when the response is complete or dropped.
    attribution::spawn(driver);
    sender.send_request(request).await
}

async fn send_http2(stream: Stream, mut request: Request<Full<Bytes>>) -> hyper::Result<Response<Incoming>> {
    prepare_http2(&mut request);
    let connection = Http2::new(stream, MAX_HEAD_SIZE, PINGS, IdlePings::Skip, ReadPace::Prompt).await?;
    connection.exchange(request, ConnectionUse::First).await.map_err(|failure| failure.error)
}
