//! The HTTP client for the service that receives the objects.

use std::time::Duration;

use bytes::Bytes;
use component::{ClassifiedError, ErrorKind};
use futures_util::future::BoxFuture;
use http::{HeaderValue, Method, Request, StatusCode, header};
use http_body_util::Full;
use net::{Client, ClientOptions, HttpClientConfig, HttpUrl, read_body};
use prometheus::HistogramVec;
use self_metrics::Metrics;
use tokio::time::{Instant, timeout};

/// The timeout of a request, including its response.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// The size limit of a response, enough for tens of thousands of rule groups.
const MAX_RESPONSE_BYTES: usize = 256 << 20;
/// The maximum number of characters of an error response to report.
const MAX_ERROR_CHARS: usize = 300;
/// The histogram buckets that Alloy uses (`instrument.DefBuckets` in Grafana's dskit).
const BUCKETS: [f64; 14] = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 25.0, 50.0, 100.0];

/// A failed operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// The cause, with its location.
    pub error: ClassifiedError,
    /// Whether a retry cannot succeed.
    pub is_permanent: bool,
}

impl Failure {
    /// Creates a transient failure.
    #[must_use]
    pub fn transient(error: impl Into<ClassifiedError>) -> Self {
        Self { error: error.into(), is_permanent: false }
    }

    /// Creates a permanent failure, which the user must fix.
    #[must_use]
    pub fn permanent(error: impl Into<ClassifiedError>) -> Self {
        Self { error: error.into(), is_permanent: true }
    }

    /// Prefixes the message with the affected item.
    #[must_use]
    pub fn context(self, subject: &str) -> Self {
        Self { error: self.error.context(subject), ..self }
    }
}

/// A client for the service.
pub struct Service {
    client: Client,
    address: HttpUrl,
    tenant: Option<HeaderValue>,
    duration: HistogramVec,
}

/// Parses the `address` argument. `host:port` means `http://host:port`.
///
/// # Errors
/// Fails if it is not a valid URL.
pub fn address(text: &str) -> Result<HttpUrl, String> {
    let url = if text.contains("://") { text.parse() } else { format!("http://{text}").parse() };
    url.map_err(|error: String| format!("address {error}"))
}

impl Service {
    /// Creates a client without sending any request. `metric` is the name of the request duration histogram.
    ///
    /// # Errors
    /// Fails if the arguments are invalid.
    pub fn new(
        address_text: &str,
        client: &HttpClientConfig,
        tenant: &str,
        metrics: &Metrics,
        metric: &str,
    ) -> Result<Self, ClassifiedError> {
        // Redirects must keep the body. Otherwise a change that became a GET would appear to succeed.
        let options =
            ClientOptions { timeout: Some(REQUEST_TIMEOUT), keeps_body: true, ..ClientOptions::default() };
        let help = "Duration of requests to the service.";
        let duration = metrics.histograms(metric, help, &["operation", "status_code"], &BUCKETS);
        let tenant = (!tenant.is_empty()).then(|| HeaderValue::from_bytes(tenant.as_bytes())).transpose();
        Ok(Self {
            client: Client::new(client, options).map_err(net::classified)?,
            address: address(address_text)?,
            tenant: tenant.map_err(|_| "tenant_id is not a valid header value".to_owned())?,
            duration: duration.map_err(|error| error.to_string())?,
        })
    }

    /// Sends a request to `path` followed by `path_segments`. Returns the response body, or `None` for
    /// status 404.
    ///
    /// # Errors
    /// Fails if there is no response, or for any other unsuccessful status.
    // Boxed, so that the future is compiled here and not in each calling crate.
    pub fn request<'a>(
        &'a self,
        method: Method,
        path: &'a str,
        path_segments: &'a [&str],
        body: Bytes,
    ) -> BoxFuture<'a, Result<Option<Bytes>, Failure>> {
        Box::pin(self.send_request(method, path, path_segments, body))
    }

    async fn send_request(
        &self,
        method: Method,
        path: &str,
        path_segments: &[&str],
        body: Bytes,
    ) -> Result<Option<Bytes>, Failure> {
        let started_at = Instant::now();
        let result = timeout(REQUEST_TIMEOUT, self.exchange(&method, path, path_segments, body)).await;
        let result = result.unwrap_or_else(|_| {
            Err(ErrorKind::Timeout.error(format!("the request timed out after {REQUEST_TIMEOUT:?}")))
        });
        let code = match &result {
            Ok((status, _)) => status.as_str().to_owned(),
            Err(_) => "error".to_owned(),
        };
        let names = ["/<namespace>", "/<group_name>"];
        let operation = format!("{path}{}", names[..path_segments.len().min(names.len())].concat());
        self.duration.with_label_values(&[&operation, &code]).observe(started_at.elapsed().as_secs_f64());
        let (status, body) = result.map_err(|error| Failure::transient(error.context(&self.address)))?;
        match status {
            status if status.is_success() => Ok(Some(body)),
            StatusCode::NOT_FOUND => Ok(None),
            status => Err(self.status_failure(&method, status, &body)),
        }
    }

    /// Returns the failure for a required path that the service does not serve.
    #[must_use]
    pub fn not_found(&self, path: &str) -> Failure {
        Failure::permanent(format!("{} does not serve {path}; check address", self.address))
    }

    fn status_failure(&self, method: &Method, status: StatusCode, body: &[u8]) -> Failure {
        let text = String::from_utf8_lossy(body);
        let text: String = text.trim().chars().filter(|c| !c.is_control()).take(MAX_ERROR_CHARS).collect();
        let needs_tenant = status == StatusCode::UNAUTHORIZED && text.contains("org id");
        let remedy = match status {
            _ if needs_tenant => "; set tenant_id",
            status if status.is_redirection() => "; set address to the redirect target",
            _ => "",
        };

        // Mimir and Loki respond with 400 if they cannot read their storage (`ListRules` in the ruler's
        // `api.go`).
        let is_storage_error = method == Method::GET && status == StatusCode::BAD_REQUEST;

        let message = format!("{} returned {status}: {text}{remedy}", self.address);
        Failure {
            error: ErrorKind::of_status(status.as_u16()).error(message),
            is_permanent: status.is_client_error()
                && status != StatusCode::TOO_MANY_REQUESTS
                && !is_storage_error,
        }
    }

    async fn exchange(
        &self,
        method: &Method,
        path: &str,
        path_segments: &[&str],
        body: Bytes,
    ) -> Result<(StatusCode, Bytes), ClassifiedError> {
        let mut url = self.address.parsed().clone();
        if let Ok(mut segments) = url.path_segments_mut() {
            segments
                .pop_if_empty()
                .extend(path.split('/').filter(|part| !part.is_empty()))
                .extend(path_segments);
        }
        let mut request = Request::builder().method(method).uri(url.as_str());
        if !body.is_empty() {
            // JSON is valid YAML.
            request = request.header(header::CONTENT_TYPE, "application/yaml");
        }
        if let Some(tenant) = &self.tenant {
            request = request.header("X-Scope-OrgID", tenant);
        }
        let request = request.body(Full::new(body)).map_err(|error| error.to_string())?;
        let response = self.client.send(request).await.map_err(net::classified)?;
        let status = response.status();
        let body = read_body(response, MAX_RESPONSE_BYTES).await.map_err(net::classified)?;
        Ok((status, body))
    }
}
