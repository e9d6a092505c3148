//! The smart HTTP transport (<https://git-scm.com/docs/http-protocol>).

use std::io::Write;

use bytes::Bytes;
use component::{ClassifiedError, ErrorKind};
use http::{Request, Response, StatusCode, header};
use http_body_util::Full;
use net::{BasicAuth, BodyError, Client, ClientOptions, HttpClientConfig, HttpUrl, ResponseBody};
use percent_encoding::percent_decode_str;
use syntax::Secret;
use url::Url;

/// The path of the reference advertisement.
const REFERENCES: &str = "info/refs?service=git-upload-pack";
/// The limit on requests while following redirects.
const MAX_REDIRECTS: usize = 10;

/// An HTTP client for one repository.
pub(super) struct Http {
    /// The URL without credentials.
    pub url: HttpUrl,
    credentials: Option<(String, Secret)>,
    client: Client,
    /// The client for the location that the last reference request was redirected to.
    redirected: Option<Box<Self>>,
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
        let credentials = credentials.or(url_credentials);
        let basic_auth = credentials.clone().map(|(username, password)| BasicAuth {
            username,
            password,
            ..BasicAuth::default()
        });
        let proxy = net::ProxyConfig::from_environment();
        let config =
            HttpClientConfig { basic_auth, proxy, follow_redirects: false, ..HttpClientConfig::default() };
        let client = Client::new(&config, ClientOptions::default()).map_err(|error| error.to_string())?;
        Ok(Self { url: url.as_str().trim_end_matches('/').parse()?, credentials, client, redirected: None })
    }

    /// Creates a client for a redirect or a submodule. It inherits the credentials only on the same host,
    /// and never after a downgrade from TLS.
    pub fn related(&self, url: &Url) -> Result<Self, String> {
        let own = self.url.parsed();
        let is_trusted = url.host() == own.host() && !is_downgrade(own, url);
        Self::new(url, self.credentials.clone().filter(|_| is_trusted))
    }

    /// Resolves the relative URL of a submodule.
    pub fn join(&self, relative: &str) -> Result<HttpUrl, String> {
        let base = Url::parse(&format!("{}/", self.url.as_written()));
        base.and_then(|base| base.join(relative)).map_err(|error| error.to_string())?.as_str().parse()
    }

    /// Fetches the reference list, following redirects. Later requests go to the final location.
    pub async fn references(&mut self, limit: usize) -> Result<Bytes, ClassifiedError> {
        // A redirect may be temporary, so each poll starts at the configured URL.
        self.redirected = None;
        for _ in 0..MAX_REDIRECTS {
            let current = self.current();
            let request = current.request("GET", REFERENCES, Bytes::new())?;
            let response = current.client.send(request).await.map_err(net::classified)?;
            if !response.status().is_redirection() {
                check_status(&response)?;
                let body = net::read_body(response, limit).await.map_err(net::classified)?;
                check_references(&body)?;
                return Ok(body);
            }
            let location =
                response.headers().get(header::LOCATION).and_then(|location| location.to_str().ok());
            let requested = format!("{}/{REFERENCES}", current.url.as_written());
            let location = location
                .and_then(|location| Url::parse(&requested).ok()?.join(location).ok())
                .ok_or("the redirect has no valid Location header")?;
            let base = location.as_str().strip_suffix(REFERENCES).and_then(|base| Url::parse(base).ok());
            let Some(base) = base.filter(|base| !is_downgrade(current.url.parsed(), base)) else {
                return Err(format!(
                    "the server redirects to a page or an unencrypted URL at {}; set the repository's new \
                     URL, and basic_auth if the repository is private",
                    location.origin().ascii_serialization()
                )
                .into());
            };
            self.redirected = Some(Box::new(current.related(&base)?));
        }
        Err("too many redirects".into())
    }

    /// Sends a request to `git-upload-pack`, and writes the response to `output`.
    pub async fn upload_pack(
        &self,
        body: String,
        limit: usize,
        output: &mut (dyn Write + Send),
    ) -> Result<(), ClassifiedError> {
        let current = self.current();
        let mut request = current.request("POST", "git-upload-pack", body.into())?;
        let content_type = header::HeaderValue::from_static("application/x-git-upload-pack-request");
        request.headers_mut().insert(header::CONTENT_TYPE, content_type);

        let response = current.client.send(request).await.map_err(net::classified)?;
        check_status(&response)?;

        // The callback of `stream_body` can return only a message.
        let mut kind = ErrorKind::Other;
        let streamed = net::stream_body(response, limit, |data| {
            output.write_all(data).map_err(|error| {
                kind = ErrorKind::of_io(&error);
                BodyError::Rejected(format!("failed to store the response: {error}"))
            })
        })
        .await;

        streamed.map_err(|error| ErrorKind::combine([kind, error.kind()]).error(error.to_string()))
    }

    fn current(&self) -> &Self {
        self.redirected.as_deref().unwrap_or(self)
    }

    fn request(&self, method: &str, path: &str, body: Bytes) -> Result<Request<Full<Bytes>>, String> {
        let base = self.url.as_written().trim_end_matches('/');
        let request = Request::builder().method(method).uri(format!("{base}/{path}"));
        request.body(Full::new(body)).map_err(|error| error.to_string())
    }
}

fn is_downgrade(from: &Url, to: &Url) -> bool {
    from.scheme() == "https" && to.scheme() != "https"
}

fn check_status(response: &Response<ResponseBody>) -> Result<(), ClassifiedError> {
    let status = response.status();

    match status {
        StatusCode::OK => Ok(()),
        StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN | StatusCode::NOT_FOUND => {
            // Servers return 404 for private repositories too.
            let message = format!("{status}; check the URL, and basic_auth if the repository is private");
            Err(ErrorKind::of_status(status.as_u16()).error(message))
        }
        status => {
            Err(ErrorKind::of_status(status.as_u16()).error(format!("unexpected status code {status}")))
        }
    }
}

/// Checks that a response with status 200 starts like a reference list, to report a remedy if it does not.
fn check_references(response: &[u8]) -> Result<(), String> {
    let line = response.get(4..).unwrap_or_default().split(|byte| *byte == b'\n').next().unwrap_or_default();
    if let Some(error) = line.strip_prefix(b"ERR ") {
        return Err(String::from_utf8_lossy(error).trim().to_owned());
    }
    // Without the service header, the first line is a reference and the capabilities, separated by NUL.
    if line.starts_with(b"# service=") || line.contains(&0) {
        return Ok(());
    }
    Err("the response is not from a Git server and may be a login page or a file listing; use the URL that \
         `git clone` accepts, and set basic_auth if the repository is private"
        .to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn responses_without_references_are_reported() {
        assert_eq!(check_references(b"001e# service=git-upload-pack\n0000"), Ok(()));
        assert_eq!(check_references(b"0016ERR access denied\n"), Err("access denied".to_owned()));
        for other in ["", "<!DOCTYPE html><title>Sign in</title>", "95dcfa36\trefs/heads/main\n"] {
            let error = check_references(other.as_bytes()).unwrap_err();
            assert!(error.contains("not from a Git server"), "{other}");
        }
    }

    #[tokio::test]
    async fn credentials_stay_on_the_same_host_and_are_never_downgraded() {
        for (from, to, is_inherited) in [
            ("http://me:pw@a.test/r", "https://a.test/r", true),
            ("https://me:pw@a.test/r", "https://a.test/s", true),
            ("https://me:pw@a.test/r", "http://a.test/r", false),
            ("https://me:pw@a.test/r", "https://b.test/r", false),
        ] {
            let http = Http::new(&from.parse().unwrap(), None).unwrap();
            let related = http.related(&to.parse().unwrap()).unwrap();
            assert_eq!(related.credentials.is_some(), is_inherited, "{from} to {to}");
        }
    }
}
