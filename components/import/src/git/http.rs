//! The smart HTTP transport (<https://git-scm.com/docs/http-protocol>).

use bytes::Bytes;
use http::{Request, Response, StatusCode, header};
use http_body_util::Full;
use net::{BasicAuth, Client, ClientOptions, HttpClientConfig, HttpUrl, ResponseBody};
use percent_encoding::percent_decode_str;
use syntax::Secret;
use url::Url;

/// The path of the reference advertisement.
const REFERENCES: &str = "info/refs?service=git-upload-pack";
/// The limit on requests while following redirects.
const MAX_REDIRECTS: usize = 5;

/// An HTTP client for one repository.
pub(super) struct Http {
    /// The URL without credentials.
    pub url: HttpUrl,
    client: Client,
}

impl Http {
    /// Creates a client. Credentials in the URL are used if `credentials` is `None`.
    pub fn new(configured_url: &Url, credentials: Option<(String, Secret)>) -> Result<Self, String> {
        let decoded = |text: &str| percent_decode_str(text).decode_utf8_lossy().into_owned();
        let url_credentials = (!configured_url.username().is_empty()).then(|| {
            (
                decoded(configured_url.username()),
                Secret::new(decoded(configured_url.password().unwrap_or_default())),
            )
        });
        let mut url = configured_url.clone();
        // This cannot fail, because the URL has a host.
        let _ = (url.set_username(""), url.set_password(None));
        let basic_auth = credentials.or(url_credentials);
        let basic_auth =
            basic_auth.map(|(username, password)| BasicAuth { username, password, ..BasicAuth::default() });
        let proxy = net::ProxyConfig::from_environment();
        let config =
            HttpClientConfig { basic_auth, proxy, follow_redirects: false, ..HttpClientConfig::default() };
        let client = Client::new(&config, ClientOptions::default()).map_err(|error| error.to_string())?;
        Ok(Self { url: url.as_str().trim_end_matches('/').parse()?, client })
    }

    /// Fetches the reference list, following redirects on the same host and scheme.
    pub async fn references(&mut self, limit: usize) -> Result<Bytes, String> {
        for _ in 0..MAX_REDIRECTS {
            let request = self.request("GET", REFERENCES, Bytes::new())?;
            let response = self.client.send(request).await.map_err(|error| error.to_string())?;
            if !response.status().is_redirection() {
                return read(response, limit).await;
            }
            let location =
                response.headers().get(header::LOCATION).and_then(|location| location.to_str().ok());
            let location = location
                .and_then(|location| self.url.parsed().join(location).ok())
                .ok_or("the redirect has no valid Location header")?;
            let is_same_host = location.host() == self.url.parsed().host()
                && location.scheme() == self.url.parsed().scheme();
            match location.as_str().strip_suffix(REFERENCES).filter(|_| is_same_host) {
                Some(base) => self.url = base.trim_end_matches('/').parse()?,
                // Do not follow other redirects, which could leak the credentials.
                None => {
                    return Err(format!(
                        "the repository has moved; set its new URL at {}",
                        location.origin().ascii_serialization()
                    ));
                }
            }
        }
        Err("too many redirects".to_owned())
    }

    /// Sends a request to `git-upload-pack`.
    pub async fn upload_pack(&self, body: String, limit: usize) -> Result<Bytes, String> {
        let mut request = self.request("POST", "git-upload-pack", body.into())?;
        let content_type = header::HeaderValue::from_static("application/x-git-upload-pack-request");
        request.headers_mut().insert(header::CONTENT_TYPE, content_type);
        read(self.client.send(request).await.map_err(|error| error.to_string())?, limit).await
    }

    fn request(&self, method: &str, path: &str, body: Bytes) -> Result<Request<Full<Bytes>>, String> {
        let base = self.url.as_written().trim_end_matches('/');
        let request = Request::builder().method(method).uri(format!("{base}/{path}"));
        request.body(Full::new(body)).map_err(|error| error.to_string())
    }
}

async fn read(response: Response<ResponseBody>, limit: usize) -> Result<Bytes, String> {
    match response.status() {
        StatusCode::OK => net::read_body(response, limit).await.map_err(|error| error.to_string()),
        StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN | StatusCode::NOT_FOUND => {
            // Servers return 404 for private repositories too.
            Err(format!("{}; check the URL, and basic_auth if the repository is private", response.status()))
        }
        status => Err(format!("unexpected status code {status}")),
    }
}
