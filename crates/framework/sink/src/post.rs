//! Sends an endpoint's requests with the shared HTTP client.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use component::{BuildError, ClassifiedError, Setup};
use delivery::Meaning;
use delivery::{Outcome, Response};
use http::{HeaderMap, HeaderName, HeaderValue, Method, Request, StatusCode, Uri, header};
use http_body_util::BodyExt as _;
use net::{Client, ClientOptions, CloudAuthConfig, Http2Use, HttpClientConfig, HttpUrl, InternalAddress};
use syntax::Secret;
use tokio::time::timeout;

use crate::idle_probe::ConnectionCheck;
use crate::transport::Transport;

/// The maximum length of the response excerpt that explains a status.
pub const EXCERPT_BYTES: usize = 1024;
/// How long to wait for a response body after its status. Some servers neither send a length nor close the
/// connection.
const BODY_TIMEOUT: Duration = Duration::from_secs(2);
/// The maximum number of response bytes that are read to keep the connection reusable. A longer response
/// closes it.
const MAX_RESPONSE_BYTES: usize = 64 << 10;
/// The transport headers, which users cannot set. A protocol may reserve additional ones.
const TRANSPORT_HEADERS: [&str; 5] =
    ["host", "content-encoding", "content-length", "content-type", "connection"];

/// The configured destination and transport settings of an endpoint.
pub struct PosterConfig<'a> {
    /// The endpoint's URL.
    pub url: &'a HttpUrl,
    /// TLS, proxies and authentication.
    pub http_client: &'a HttpClientConfig,
    /// Cloud provider authentication.
    pub cloud_auth: &'a CloudAuthConfig,
    /// Headers of every request.
    pub headers: HeaderMap,
    /// The headers that the protocol reserves, in addition to the transport headers.
    pub reserved_headers: &'a [&'a str],
    /// The maximum number of concurrent requests.
    pub connections: usize,
    /// When HTTP/2 is used if the configuration does not specify it.
    pub http2: Http2Use,
    /// See [`ClientOptions::round_robin_dns`].
    pub round_robin_dns: bool,
}

/// The relevant parts of a response.
#[derive(Clone, Debug, Default)]
pub struct HttpResponse {
    /// The status code.
    pub status: u16,
    /// The headers and trailers.
    pub headers: HeaderMap,
    /// The beginning of the body.
    pub body: Bytes,
    /// The beginning of the body as text, or the target of a redirect.
    pub excerpt: Box<str>,
}

impl HttpResponse {
    /// Classifies the response by the rules that all protocols share, with `text` as the receiver's message.
    #[must_use]
    pub fn classify_text(&self, text: &str) -> Response {
        // The bytes of a message can resemble any text, such as the start of a web page.
        let is_binary_success = (200..300).contains(&self.status) && self.is_protobuf();
        let mut response = Response::parse(self.status, if is_binary_success { "" } else { text });

        let retry_after = self.headers.get(header::RETRY_AFTER).and_then(|value| value.to_str().ok());
        response.retry_after = retry_after.and_then(|value| delivery::retry_after(value, wall_clock::now()));
        response
    }

    fn is_protobuf(&self) -> bool {
        let content_type = self.headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok());

        content_type.is_some_and(|content_type| content_type.contains("protobuf"))
    }

    /// Classifies the response, and adds a remedy if one is known. `rows` names the data, such as `lines`, and
    /// `url` describes the expected value of the `url` argument.
    #[must_use]
    pub fn classify(&self, rows: &str, url: &str) -> Response {
        let mut response = self.classify_text(&self.excerpt);

        let status = if response.meaning == Meaning::WrongUrl { 404 } else { self.status };
        let advice = match status {
            300..=399 => Some(format!(
                "the redirect cannot be followed with a body of {rows}: set `url` to the redirect target"
            )),
            401 | 403 => Some(response.denial_remark(rows)),
            404 | 405 | 410 => Some(format!("the {rows} are kept: check `url`, {url}")),
            500..=599 if response.outcome == Outcome::Failed => {
                Some(format!("the {rows} are kept and will be retried"))
            }
            _ => None,
        };

        response.remark = advice.map(Into::into);
        response
    }
}

/// Sends to one URL.
pub struct Poster {
    client: Arc<dyn Transport>,
    url: Uri,
    headers: HeaderMap,
    /// Configured headers that apply only if a request does not have its own.
    default_headers: HeaderMap,
    /// Configured credentials, which some receivers repeat in their errors.
    credentials: Vec<Secret>,
}

impl Poster {
    /// Creates a client for the address.
    ///
    /// # Errors
    /// Fails if an argument is unusable. The message names the argument.
    pub fn new(config: PosterConfig<'_>, setup: &Setup) -> Result<Self, BuildError> {
        let options = ClientOptions {
            http2: config.http2,
            max_idle_per_host: config.connections,
            round_robin_dns: config.round_robin_dns,
            keeps_body: true,
            max_connection_age: Some(net::WRITER_CONNECTION_AGE),
            internal: setup
                .services()
                .get::<InternalAddress>()
                .map(|internal_address| (*internal_address).clone()),
            ..ClientOptions::default()
        };
        let client = Client::with_cloud_auth(config.http_client, config.cloud_auth, options)
            .map_err(net::classified)?;
        let client: Arc<dyn Transport> = match setup.services().get::<Arc<dyn Transport>>() {
            Some(transport) => (*transport).clone(),
            None => Arc::new(client),
        };

        let url = config.url.to_uri().map_err(|error| BuildError::new(format!("url: {error}")))?;
        let mut headers = config.headers;
        for name in TRANSPORT_HEADERS.iter().chain(config.reserved_headers) {
            if headers.remove(*name).is_some() {
                tracing::warn!(
                    component_id = setup.id(),
                    url = %config.url,
                    header = name,
                    "ignoring a header that the protocol reserves; remove it from `headers`"
                );
            }
        }
        Ok(Self {
            client,
            url,
            headers,
            default_headers: HeaderMap::new(),
            credentials: credentials(config.http_client),
        })
    }

    /// Lets the headers of a request override the configured headers with these names.
    #[must_use]
    pub fn with_overridable<'a>(mut self, names: impl IntoIterator<Item = &'a str>) -> Self {
        for name in names.into_iter().filter_map(|name| name.parse::<HeaderName>().ok()) {
            if let Some(value) = self.headers.remove(&name) {
                self.default_headers.insert(name, value);
            }
        }
        self
    }

    /// POSTs `body` and waits for the response. Configured headers override the given ones.
    ///
    /// # Errors
    /// Fails if no response arrives. The message gives the cause and contains no secrets.
    pub async fn post(&self, headers: HeaderMap, body: Bytes) -> Result<HttpResponse, ClassifiedError> {
        self.send(Method::POST, self.url.clone(), headers, body).await
    }

    /// POSTs to `path` under the URL. The path starts with `/` and may include a query.
    ///
    /// # Errors
    /// See [`Poster::post`]. Also fails if the path is invalid.
    pub async fn post_to_path(
        &self,
        path: &str,
        headers: HeaderMap,
        body: Bytes,
    ) -> Result<HttpResponse, ClassifiedError> {
        let mut parts = self.url.clone().into_parts();
        let path = format!("{}{path}", self.url.path().trim_end_matches('/'));
        parts.path_and_query = Some(path.parse().map_err(|error| format!("{path:?}: {error}"))?);
        let url = Uri::from_parts(parts).map_err(|error| error.to_string())?;
        self.send(Method::POST, url, headers, body).await
    }

    /// Sends a PUT request to `url`.
    ///
    /// # Errors
    /// Fails if no response arrives.
    pub async fn put(
        &self,
        url: Uri,
        headers: HeaderMap,
        body: Bytes,
    ) -> Result<HttpResponse, ClassifiedError> {
        self.send(Method::PUT, url, headers, body).await
    }

    /// Returns a check that connects to the endpoint's URL.
    #[must_use]
    pub fn connection_check(&self) -> ConnectionCheck {
        self.connection_check_for(self.url.clone())
    }

    /// Returns a check that connects to the server of `url`.
    #[must_use]
    pub fn connection_check_for(&self, url: Uri) -> ConnectionCheck {
        let client = self.client.clone();
        ConnectionCheck::new(move || check_connection(client.clone(), url.clone()))
    }

    async fn send(
        &self,
        method: Method,
        url: Uri,
        headers: HeaderMap,
        body: Bytes,
    ) -> Result<HttpResponse, ClassifiedError> {
        let mut request = Request::builder()
            .method(method)
            .uri(url)
            .body(body.into())
            .map_err(|error| error.to_string())?;
        request.headers_mut().extend(self.default_headers.clone());
        request.headers_mut().extend(headers);
        request.headers_mut().extend(self.headers.clone());
        let response = self.client.send(request).await?;
        let (mut parts, mut body) = response.into_parts();
        let mut text = Vec::new();
        let read_body = async {
            while text.len() < MAX_RESPONSE_BYTES
                && let Some(Ok(frame)) = body.frame().await
            {
                match frame.into_data() {
                    Ok(data) => text.extend_from_slice(&data),
                    Err(frame) => parts.headers.extend(frame.into_trailers().unwrap_or_default()),
                }
            }
        };
        // The status determines the outcome and the body only explains it, so an incomplete body is
        // acceptable.
        let _complete = timeout(BODY_TIMEOUT, read_body).await;
        if !parts.status.is_success() {
            self.credentials.iter().for_each(|secret| mask(&mut text, secret.expose().as_bytes()));
            net::mask_request_secrets(&parts.extensions, &mut text);
        }
        let body = Bytes::from(text);
        let text = describe_redirect(parts.status, &parts.headers)
            .unwrap_or_else(|| String::from_utf8_lossy(&body).into_owned());
        let excerpt = text[..text.floor_char_boundary(EXCERPT_BYTES)].into();
        Ok(HttpResponse { status: parts.status.as_u16(), headers: parts.headers, body, excerpt })
    }
}

async fn check_connection(client: Arc<dyn Transport>, url: Uri) -> Response {
    match client.check_connection(&url).await {
        Ok(()) => Response::new(Outcome::Accepted, 200, String::new()),
        Err(error) => Response::transport_error(error),
    }
}

/// Returns the inline credentials of a client, except those so short that they may be ordinary words.
fn credentials(client: &HttpClientConfig) -> Vec<Secret> {
    let others = [
        client.authorization.as_ref().map(|authorization| &authorization.credentials),
        client.basic_auth.as_ref().map(|basic| &basic.password),
    ];
    let all = others.into_iter().flatten().chain([&client.bearer_token]).map(net::trim_if_newline_terminated);
    all.filter(|secret| secret.expose().len() >= 8).collect()
}

/// Overwrites each occurrence of `secret`. The length stays, because the text may be inside a protobuf
/// message.
fn mask(text: &mut [u8], secret: &[u8]) {
    for at in 0..text.len() {
        if text[at..].starts_with(secret) {
            text[at..at + secret.len()].fill(b'x');
        }
    }
}

/// Parses configured headers and marks their values as sensitive, since some are credentials.
///
/// # Errors
/// Fails if a name or value is invalid.
pub fn headers(configured: &BTreeMap<String, Secret>) -> Result<HeaderMap, String> {
    let mut headers = HeaderMap::new();
    for (name, value) in configured {
        let parsed: HeaderName = name.parse().map_err(|error| format!("headers: {name:?}: {error}"))?;
        let mut value = HeaderValue::from_bytes(net::trim_if_newline_terminated(value).expose().as_bytes())
            .map_err(|error| format!("headers: {name:?}: {error}"))?;
        value.set_sensitive(true);
        headers.insert(parsed, value);
    }
    Ok(headers)
}

/// Describes the target of a redirect, without userinfo and query.
fn describe_redirect(status: StatusCode, headers: &HeaderMap) -> Option<String> {
    if !status.is_redirection() {
        return None;
    }
    let location: Uri = headers.get(header::LOCATION)?.to_str().ok()?.parse().ok()?;
    let scheme = location.scheme_str().map(|scheme| format!("{scheme}://")).unwrap_or_default();
    let host =
        location.authority().and_then(|authority| authority.as_str().rsplit('@').next()).unwrap_or_default();
    Some(format!("redirects to {scheme}{host}{}", location.path()))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use component::Services;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::*;

    #[test]
    fn wrong_path_is_distinguished_from_invalid_data() {
        let response =
            |text: &str| HttpResponse { status: 400, excerpt: text.into(), ..HttpResponse::default() };
        let path = response("unsupported path requested: \"/push\"");
        assert!(path.classify("lines", "").error().message.contains("are kept: check `url`"));
        assert!(
            !response("stream '{a=\"missing route for\"}' is too old")
                .classify("lines", "")
                .error()
                .message
                .contains("url")
        );
    }

    /// Sends a request with these configured headers to a server that responds with `response`. Returns the
    /// raw request and the parsed response.
    async fn exchange(configured: &[(&str, &str)], response: &str) -> (String, HttpResponse) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url: HttpUrl = format!("http://{}/write", listener.local_addr().unwrap()).parse().unwrap();
        let setup = Setup::detached("prometheus.remote_write.x", Path::new("/nowhere"), Services::default());
        // Only responses that mention it need a token, and it would conflict with a configured header.
        let token = Secret::from(if response.contains("s3cr3t-token") { "s3cr3t-token" } else { "" });
        let configured =
            configured.iter().map(|(name, value)| ((*name).to_owned(), Secret::from(*value))).collect();
        let config = PosterConfig {
            url: &url,
            http_client: &HttpClientConfig { bearer_token: token, ..HttpClientConfig::default() },
            cloud_auth: &CloudAuthConfig::default(),
            headers: headers(&configured).unwrap(),
            reserved_headers: &["retry-attempt"],
            connections: 1,
            http2: Http2Use::Never,
            round_robin_dns: true,
        };
        let poster = Poster::new(config, &setup).unwrap();
        let serving = async {
            let (mut socket, _) = listener.accept().await.unwrap();
            let mut request = Vec::new();
            while !request.ends_with(b"body") {
                assert!(socket.read_buf(&mut request).await.unwrap() > 0);
            }
            socket.write_all(response.as_bytes()).await.unwrap();
            (String::from_utf8(request).unwrap(), socket)
        };
        let request_headers = [(header::USER_AGENT, "collector"), (header::CONTENT_ENCODING, "snappy")];
        let request_headers = request_headers
            .into_iter()
            .map(|(name, value)| (name, HeaderValue::from_static(value)))
            .collect();
        let (response, (request, _open)) =
            tokio::join!(poster.post(request_headers, Bytes::from_static(b"body")), serving);
        (request, response.unwrap())
    }

    #[tokio::test]
    async fn configured_headers_override_all_but_protocol_headers() {
        let configured = [
            ("Authorization", "Bearer x"),
            ("User-Agent", "mine"),
            ("Content-Encoding", "gzip"),
            ("Retry-Attempt", "9"),
            ("X-Key", "from a file\n"),
        ];
        let (request, response) = exchange(&configured, "HTTP/1.1 204 No Content\r\n\r\n").await;
        assert_eq!(response.status, 204);
        for line in
            ["Authorization: Bearer x", "User-Agent: mine", "Content-Encoding: snappy", "X-Key: from a file"]
        {
            assert!(request.contains(&format!("{line}\r\n")), "{line} in {request}");
        }
        assert!(!request.contains("gzip") && !request.contains("Retry"), "{request}");
    }

    #[tokio::test]
    async fn redirect_that_would_drop_the_body_is_returned() {
        let head = "HTTP/1.1 301 Moved Permanently\r\ncontent-length: 0\r\nlocation: https://u:p@there/write?token=t\r\n\r\n";
        let (_, response) = exchange(&[], head).await;
        assert_eq!((response.status, &*response.excerpt), (301, "redirects to https://there/write"));
    }

    #[tokio::test]
    async fn token_echoed_by_receiver_is_masked() {
        let head = "HTTP/1.1 400 Bad Request\r\ncontent-length: 16\r\n\r\nbad s3cr3t-token";
        assert_eq!(&*exchange(&[], head).await.1.excerpt, "bad xxxxxxxxxxxx");
    }

    #[tokio::test]
    async fn long_response_is_truncated_to_excerpt() {
        let page = format!("<html>{}", "x".repeat(2 * MAX_RESPONSE_BYTES));
        let head = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{page}", page.len());
        let (_, response) = exchange(&[], &head).await;
        assert_eq!((response.status, &*response.excerpt), (200, &page[..EXCERPT_BYTES]));
    }

    #[tokio::test]
    async fn response_without_length_is_returned_after_timeout() {
        let (_, response) = exchange(&[], "HTTP/1.1 200 OK\r\n\r\ntaken").await;
        assert_eq!((response.status, &*response.excerpt), (200, "taken"));
    }
}
