//! The HTTP client. Each component or endpoint has one, which all of its requests share.

mod abort;
pub(crate) mod api;
pub(crate) mod body;
pub(crate) mod connect;
pub(crate) mod connection;
pub(crate) mod dial;
pub(crate) mod dialer;
pub(crate) mod echo;
pub(crate) mod fetch;
pub(crate) mod head_normalizer;
pub(crate) mod headers;
pub(crate) mod http2;
pub(crate) mod internal;
pub(crate) mod lease;
pub(crate) mod lifetime;
pub(crate) mod liveness;
pub(crate) mod poller;
pub(crate) mod pool;
pub mod probe;
pub(crate) mod proxy;
pub(crate) mod redirect;
pub(crate) mod request_target;
pub(crate) mod resolve;
pub(crate) mod round_robin;
pub(crate) mod stream;
pub(crate) mod window;

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use error_kind::ErrorKind;
use futures_util::future::BoxFuture;
use http::header::{AUTHORIZATION, CONNECTION, HOST, PROXY_AUTHORIZATION, USER_AGENT as USER_AGENT_HEADER};
use http::request::Parts;
use http::uri::Authority;
use http::{HeaderValue, Request, Response, Uri};
use http_body::Body as _;
use http_body_util::Full;
use pacing::{Backoff, Jitter};

use crate::auth::credentials::{Credentials, basic_auth_header};
use crate::config::{CloudAuthConfig, HttpClientConfig};
use crate::environment::Environment;
use crate::error::{ConfigError, Error, Step, StepError};
use crate::tls::{Alpn, TlsSource};
use crate::url::decode_userinfo;
use body::drain;
use connect::Connector;
use connection::ResponseBody;
use echo::RequestSecrets;
use headers::ConfiguredHeaders;
use internal::InternalAddress;
use liveness::Liveness;
use pool::{Failure, Pool};
use proxy::{Kind, Proxy};
use redirect::{MAX_REQUESTS, Redirect};
use resolve::Resolver;
use stream::OpenConnections;
use window::ReadPace;

#[doc(hidden)]
pub use self::head_normalizer::fuzz as fuzz_response_head;

/// The default scope of Google tokens. As in Prometheus, it allows writing to Cloud Monitoring.
pub(crate) const GOOGLE_SCOPE: &str = "https://www.googleapis.com/auth/monitoring.write";
/// The default `User-Agent` header.
pub const USER_AGENT: &str = concat!("collector/", env!("CARGO_PKG_VERSION"));

/// The size and time limits for draining a redirect's body so that its connection can be reused. The size is
/// the same as in Go.
const MAX_DRAIN_BYTES: u64 = 2 << 10;
const DRAIN_TIMEOUT: Duration = Duration::from_millis(100);
/// How long to wait for the server to close a connection without requests. It covers a distant round trip.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// The maximum number of retries of a request that the server did not process. As in Go's HTTP/2 client, the
/// first is immediate and the others follow after 1, 2, 4 … seconds.
const MAX_UNPROCESSED_RETRIES: u32 = 6;
const UNPROCESSED_BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), Duration::MAX, Jitter::None);

/// When a client uses HTTP/2.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Http2Use {
    /// Only HTTP/1.1 is used.
    Never,
    /// HTTP/2 is used if the server selects it in the TLS handshake.
    Offered,
    /// HTTP/2 is also used without TLS, by prior knowledge (RFC 9113, 3.3), as gRPC requires.
    Always,
}

/// Client settings that the component chooses, as opposed to those in the user's configuration.
#[derive(Clone, Debug)]
pub struct ClientOptions {
    /// The `User-Agent` header of requests that have none.
    pub user_agent: &'static str,
    /// Whether connections are reused.
    pub keep_alive: bool,
    /// How long an idle connection stays open. The default of 5 minutes outlasts common scrape intervals.
    pub idle_timeout: Duration,
    /// The age at which a connection is replaced even though it works, so that requests follow a server that
    /// has moved or scaled. Repeated failures replace a connection regardless of this setting.
    pub max_connection_age: Option<Duration>,
    /// The maximum number of idle connections per host. Defaults to 1000, as in Prometheus.
    pub max_idle_per_host: usize,
    /// While more connections than this are open, idle or not, connections are closed after their request.
    /// Defaults to 20,000, as in Prometheus.
    pub max_pooled: usize,
    /// The combined timeout for the DNS lookup, connecting and handshakes.
    pub connect_timeout: Duration,
    /// The timeout of [`Client::send`] until the response head arrives, including redirects. With `None`, the
    /// caller must enforce a timeout.
    pub timeout: Option<Duration>,
    /// Enables TCP keepalive and sets the timing of HTTP/2 pings, for responses that stream for a long time.
    /// With `None`, only HTTP/2 connections are probed, after 60 s.
    pub liveness: Option<Liveness>,
    /// The maximum read buffer of an HTTP/1.1 connection in bytes, which also limits the response head. At
    /// least 8192.
    pub max_buffer: usize,
    /// Whether to return a redirect instead of following it when following would drop the request body, as Go
    /// does for a 301, 302 or 303 response to a POST.
    pub keeps_body: bool,
    /// When HTTP/2 is used if `enable_http2` is not set.
    pub http2: Http2Use,
    /// How responses are read, which determines how much unread data an HTTP/2 server may send.
    pub read_pace: ReadPace,
    /// A Unix socket, such as Docker's, that is used for all connections regardless of the URL's host.
    pub socket: Option<PathBuf>,
    /// Whether each connection uses one randomly chosen address of the host, without fallback
    /// (`round_robin_dns` in remote write).
    pub round_robin_dns: bool,
    /// The internal address of the collector's own HTTP server, if requests may go there.
    pub internal: Option<InternalAddress>,
    /// The scope of Google Cloud tokens. Defaults to writing to Cloud Monitoring, as in Prometheus.
    pub google_scope: &'static str,
    /// The environment variables that configure proxies and credentials.
    pub environment: Environment,
}

impl Default for ClientOptions {
    fn default() -> Self {
        Self {
            user_agent: USER_AGENT,
            keep_alive: true,
            idle_timeout: Duration::from_secs(300),
            max_connection_age: None,
            max_idle_per_host: 1000,
            max_pooled: 20_000,
            connect_timeout: Duration::from_secs(30),
            timeout: None,
            liveness: None,
            max_buffer: 64 << 10,
            keeps_body: false,
            http2: Http2Use::Offered,
            read_pace: ReadPace::Prompt,
            socket: None,
            round_robin_dns: false,
            internal: None,
            google_scope: GOOGLE_SCOPE,
            environment: Environment::from_process(),
        }
    }
}

/// An HTTP client. Cloning shares the connections.
#[derive(Clone)]
pub struct Client(Arc<Inner>);

struct Inner {
    pool: Pool,
    connector: Connector,
    credentials: Credentials,
    headers: ConfiguredHeaders,
    user_agent: HeaderValue,
    follows_redirects: bool,
    keeps_body: bool,
    keep_alive: bool,
    timeout: Option<Duration>,
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Client")
    }
}

impl Client {
    /// Creates a client. No files are read and no connections are opened, so the files need not exist yet.
    ///
    /// # Errors
    /// Fails if an argument is unusable or unsupported. The error names the argument.
    pub fn new(config: &HttpClientConfig, options: ClientOptions) -> Result<Self, ConfigError> {
        Self::with_cloud_auth(config, &CloudAuthConfig::default(), options)
    }

    /// Creates a client that uses the cloud provider authentication in `cloud`, if any is configured.
    ///
    /// # Errors
    /// See [`Client::new`].
    pub fn with_cloud_auth(
        config: &HttpClientConfig,
        cloud: &CloudAuthConfig,
        options: ClientOptions,
    ) -> Result<Self, ConfigError> {
        let offers_http2 = config.enable_http2.unwrap_or(options.http2 != Http2Use::Never);
        let alpn = if offers_http2 { Alpn::Http2OrHttp1 } else { Alpn::Http1 };

        let connector = Connector(Arc::new(connect::ConnectorState {
            tls: TlsSource::new(&config.tls_config, alpn)?
                .with_system_roots(config.further.include_system_roots)
                .with_policy(&config.further.tls_policy),
            socket: config.further.socket.clone().or_else(|| options.socket.clone()),
            is_http2: options.http2 == Http2Use::Always,
            proxy: Proxy::new(&config.proxy, &options.environment)?,
            timeout: options.connect_timeout,
            liveness: options.liveness,
            internal: options.internal.clone(),
            round_robin_dns: options.round_robin_dns,
            resolver: Resolver::shared(),
            open_connections: OpenConnections::new(options.max_pooled),
        }));
        Ok(Self(Arc::new(Inner {
            connector: connector.clone(),
            credentials: Credentials::new(config, cloud, &options)?,
            headers: ConfiguredHeaders::new(config)
                .map_err(|error| ConfigError::new("http_headers", error))?,
            user_agent: HeaderValue::from_static(options.user_agent),
            follows_redirects: config.follow_redirects,
            keeps_body: options.keeps_body,
            keep_alive: options.keep_alive,
            timeout: options.timeout,
            pool: Pool::new(connector, options).with_extra_options(&config.further),
        })))
    }

    /// Sends a request to an absolute URL and returns the response before its body is read.
    ///
    /// The configured headers and credentials are added. An `Authorization` header or userinfo in the URL
    /// takes precedence over them. Redirects are followed for up to ten requests in total. Credentials,
    /// configured headers and headers marked as sensitive are sent only to the original host and its
    /// subdomains. If the server rejects a token, a new one is fetched for later requests.
    ///
    /// # Errors
    /// Fails if no response arrives. The error names the failed step. No HTTP status is an error.
    // The future is boxed so that it is compiled once here instead of in every calling crate.
    pub fn send(
        &self,
        request: Request<Full<Bytes>>,
    ) -> BoxFuture<'_, Result<Response<ResponseBody>, Error>> {
        Box::pin(async move {
            let uri = request.uri().clone();
            match self.0.timeout {
                None => self.0.follow_redirects(request).await,
                Some(timeout) => tokio::time::timeout(timeout, self.0.follow_redirects(request))
                    .await
                    .unwrap_or_else(|_| {
                        let error = format!("no response within {timeout:?}");
                        Err(StepError::new(Step::Timeout, error).with_kind(ErrorKind::Timeout).with_uri(&uri))
                    }),
            }
        })
    }

    /// Makes later requests use new connections. Requests in progress continue.
    pub fn retire_connections(&self) {
        self.0.pool.retire_all();
    }

    /// Opens a connection as for a request to `uri`, including the proxy and the TLS handshake, and closes it
    /// without a request. Without TLS, a connection through an HTTP proxy ends at the proxy.
    ///
    /// # Errors
    /// The error names the failed step.
    pub fn check_connection<'a>(&'a self, uri: &'a Uri) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            let stream = self.0.connector.connect(uri, None).await.map_err(|error| error.with_uri(uri))?;

            // The server is reachable, however the connection ends.
            let _ = tokio::time::timeout(CLOSE_TIMEOUT, stream.close()).await;
            Ok(())
        })
    }
}

impl Inner {
    async fn follow_redirects(&self, request: Request<Full<Bytes>>) -> Result<Response<ResponseBody>, Error> {
        let (mut parts, mut body) = request.into_parts();
        let mut is_trusted = true;
        let mut visited: Vec<Uri> = Vec::new();
        loop {
            let mut response = self
                .send_with_retries(&parts, &body, is_trusted)
                .await
                .map_err(|error| error.with_uri(&parts.uri))?;
            if is_trusted {
                self.credentials.renew_if_rejected(&response);
            }
            if !response.status().is_success()
                && let Some(secrets) = RequestSecrets::of(&parts, response.extensions().get())
            {
                response.extensions_mut().insert(secrets);
            }

            let next = match redirect::next_request(&response, &parts.uri, &parts.method) {
                Ok(Some(next))
                    if self.follows_redirects && (next.method == parts.method || !self.keeps_body) =>
                {
                    next
                }
                Err(error) if self.follows_redirects => return Err(error.with_uri(&parts.uri)),
                _ => return Ok(response),
            };
            visited.push(parts.uri.clone());
            // Requests to the internal address bypass authentication, so other servers must not redirect to
            // it.
            let internal = self.connector.0.internal.as_ref();
            if internal
                .is_some_and(|internal| internal.matches_uri(&next.uri) && !internal.matches_uri(&visited[0]))
            {
                let error = StepError::new(
                    Step::Redirect,
                    "redirects to the collector's internal address are not allowed",
                );
                return Err(error.with_uri(&parts.uri));
            }
            if visited.len() >= MAX_REQUESTS {
                return Err(too_many_redirects(&visited, &next).with_uri(&parts.uri));
            }
            // If the body is not drained in time, its connection is closed.
            let _ = tokio::time::timeout(DRAIN_TIMEOUT, drain(response.into_body(), MAX_DRAIN_BYTES)).await;
            if !redirect::may_forward_credentials(&visited[0], &next.uri) {
                is_trusted = false; // even if a later redirect returns to the original host
                redirect::remove_secrets(&mut parts.headers);
            }
            if !next.keeps_body {
                body = Full::default();
                redirect::remove_body_headers(&mut parts.headers);
            }
            redirect::mark_cross_site(&mut parts.headers, &parts.uri, &next.uri);
            parts.headers.remove(HOST);
            (parts.uri, parts.method) = (next.uri, next.method);
        }
    }

    /// Sends one request, retrying if the connection was stale or the server did not process the request.
    async fn send_with_retries(
        &self,
        parts: &Parts,
        body: &Full<Bytes>,
        is_trusted: bool,
    ) -> Result<Response<ResponseBody>, StepError> {
        let mut retries: u32 = 0;
        loop {
            match self.exchange(parts.clone(), body.clone(), is_trusted).await {
                Ok(response) => return Ok(response),
                // This terminates: each attempt consumes an idle connection, and a new connection is never
                // stale.
                Err(failure) if failure.is_stale => {}
                Err(failure) if failure.is_unprocessed && retries < MAX_UNPROCESSED_RETRIES => {
                    let delay = match retries {
                        0 => Duration::ZERO,
                        _ => UNPROCESSED_BACKOFF.delay_after(retries - 1),
                    };
                    tokio::time::sleep(delay).await;
                    retries += 1;
                }
                Err(failure) => return Err(failure.error),
            }
        }
    }

    async fn exchange(
        &self,
        mut parts: Parts,
        body: Full<Bytes>,
        is_trusted: bool,
    ) -> Result<Response<ResponseBody>, Failure> {
        if let Some(internal) = &self.connector.0.internal
            && body.is_end_stream()
            && let Some(response) = internal.handle(&parts)
        {
            return Ok(response.await.map(ResponseBody::from));
        }
        let url_credentials = take_userinfo(&mut parts)?;
        if !parts.headers.contains_key(USER_AGENT_HEADER) {
            parts.headers.insert(USER_AGENT_HEADER, self.user_agent.clone());
        }
        if !self.keep_alive {
            parts.headers.insert(CONNECTION, HeaderValue::from_static("close"));
        }
        if let Some(header) = url_credentials
            && !parts.headers.contains_key(AUTHORIZATION)
        {
            parts.headers.insert(AUTHORIZATION, header);
        }
        if is_trusted {
            self.headers.append_to(&mut parts.headers)?;
            self.credentials.authorize(&mut parts, &body).await?;
        }
        let mut uses_tls = parts.uri.scheme_str() == Some("https");
        if !uses_tls && let Some(route) = self.connector.0.route(&parts.uri)? {
            uses_tls = route.kind == Kind::Https;
            parts.headers.extend(route.authorization.clone().map(|value| (PROXY_AUTHORIZATION, value)));
        }
        let authorization = parts.headers.get(AUTHORIZATION).cloned();
        let mut response = self.pool.send(Request::from_parts(parts, body), uses_tls).await?;
        if let Some(header) = authorization.filter(|_| !response.status().is_success()) {
            response.extensions_mut().insert(echo::SentAuthorization(header));
        }
        Ok(response)
    }
}

fn too_many_redirects(visited: &[Uri], next: &Redirect) -> StepError {
    let loop_note = if visited.contains(&next.uri) { " (redirect loop)" } else { "" };
    StepError::new(Step::Redirect, format!("stopped after {MAX_REQUESTS} redirects{loop_note}"))
}

/// Moves `user:password@` from the URL into a header, so that it never appears in a request line.
fn take_userinfo(parts: &mut Parts) -> Result<Option<HeaderValue>, StepError> {
    let Some((userinfo, host)) =
        parts.uri.authority().and_then(|authority| authority.as_str().rsplit_once('@'))
    else {
        return Ok(None);
    };
    let (user, password) = userinfo.split_once(':').unwrap_or((userinfo, ""));
    let header = basic_auth_header(&decode_userinfo(user), &decode_userinfo(password));
    let invalid_userinfo = || StepError::new(Step::Request, "invalid userinfo in the URL");
    let mut uri = parts.uri.clone().into_parts();
    uri.authority = Some(host.parse::<Authority>().map_err(|_| invalid_userinfo())?);
    parts.uri = Uri::from_parts(uri).map_err(|_| invalid_userinfo())?;
    Ok(Some(header))
}
