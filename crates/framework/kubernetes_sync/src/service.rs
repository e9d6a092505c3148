//! The HTTP client for the service that receives the objects.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::{HeaderValue, Method, Request, StatusCode, header};
use http_body_util::Full;
use net::{Client, ClientOptions, HttpClientConfig, HttpUrl, read_body};
use prometheus::HistogramVec;
use self_metrics::Metrics;
use tokio::time::{Instant, timeout};

/// The timeout of a request, including its response.
const PATIENCE: Duration = Duration::from_secs(30);
/// The size limit of a response, enough for tens of thousands of rule groups.
const MAX_ANSWER: usize = 256 << 20;
/// The maximum number of characters of an error response to report.
const MAX_SHOWN: usize = 300;
/// The histogram buckets that Alloy uses (`instrument.DefBuckets` in Grafana's dskit).
const BUCKETS: [f64; 14] = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 25.0, 50.0, 100.0];

/// A failed operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// The cause and its location.
    pub message: String,
    /// Whether a retry cannot succeed.
    pub is_final: bool,
}

impl Failure {
    /// Creates a transient failure.
    #[must_use]
    pub fn passing(message: String) -> Self {
        Self { message, is_final: false }
    }

    /// Creates a permanent failure, which the user must fix.
    #[must_use]
    pub fn lasting(message: String) -> Self {
        Self { message, is_final: true }
    }

    /// Prefixes the message with the affected item.
    #[must_use]
    pub fn of(self, what: &str) -> Self {
        Self { message: format!("{what}: {}", self.message), ..self }
    }
}

/// A client for the service.
pub struct Service {
    client: Client,
    address: HttpUrl,
    tenant: Option<HeaderValue>,
    timing: HistogramVec,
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
        at: &str,
        client: &HttpClientConfig,
        tenant: &str,
        metrics: &Metrics,
        metric: &str,
    ) -> Result<Self, String> {
        // Redirects must keep the body. Otherwise a change that became a GET would appear to succeed.
        let options = ClientOptions { timeout: Some(PATIENCE), keeps_body: true, ..ClientOptions::default() };
        let help = "Duration of requests to the service.";
        let timing = metrics.histograms(metric, help, &["operation", "status_code"], &BUCKETS);
        let tenant = (!tenant.is_empty()).then(|| HeaderValue::from_str(tenant)).transpose();
        Ok(Self {
            client: Client::new(client, options).map_err(|error| error.to_string())?,
            address: address(at)?,
            tenant: tenant.map_err(|_| "tenant_id is not a valid header value".to_owned())?,
            timing: timing.map_err(|error| error.to_string())?,
        })
    }

    /// Sends a request to `path` followed by the segments `below`. Returns the response body, or `None` for
    /// status 404.
    ///
    /// # Errors
    /// Fails if there is no response, or for any other unsuccessful status.
    // Boxed, so that the future is compiled here and not in each calling crate.
    pub fn ask<'a>(
        &'a self,
        method: Method,
        path: &'a str,
        below: &'a [&str],
        body: Bytes,
    ) -> BoxFuture<'a, Result<Option<Bytes>, Failure>> {
        Box::pin(self.answer(method, path, below, body))
    }

    async fn answer(
        &self,
        method: Method,
        path: &str,
        below: &[&str],
        body: Bytes,
    ) -> Result<Option<Bytes>, Failure> {
        let began = Instant::now();
        let answer = timeout(PATIENCE, self.exchange(method, path, below, body)).await;
        let answer = answer.unwrap_or_else(|_| Err(format!("the request timed out after {PATIENCE:?}")));
        let code =
            answer.as_ref().map_or_else(|_| "error".to_owned(), |(status, _)| status.as_str().to_owned());
        let names = ["/<namespace>", "/<group_name>"];
        let operation = format!("{path}{}", names[..below.len().min(names.len())].concat());
        self.timing.with_label_values(&[&operation, &code]).observe(began.elapsed().as_secs_f64());
        let (status, body) =
            answer.map_err(|error| Failure::passing(format!("{}: {error}", self.address)))?;
        match status {
            status if status.is_success() => Ok(Some(body)),
            StatusCode::NOT_FOUND => Ok(None),
            status => Err(self.refusal(status, &body)),
        }
    }

    /// Returns the failure for a required path that the service does not serve.
    #[must_use]
    pub fn unknown(&self, path: &str) -> Failure {
        Failure::lasting(format!("{} does not serve {path}; check address", self.address))
    }

    fn refusal(&self, status: StatusCode, body: &[u8]) -> Failure {
        let said = String::from_utf8_lossy(body);
        let said: String = said.trim().chars().filter(|c| !c.is_control()).take(MAX_SHOWN).collect();
        let wants_tenant = status == StatusCode::UNAUTHORIZED && said.contains("org id");
        let remedy = match status {
            _ if wants_tenant => "; set tenant_id",
            status if status.is_redirection() => "; set address to the redirect target",
            _ => "",
        };
        Failure {
            message: format!("{} returned {status}: {said}{remedy}", self.address),
            is_final: status.is_client_error() && status != StatusCode::TOO_MANY_REQUESTS,
        }
    }

    async fn exchange(
        &self,
        method: Method,
        path: &str,
        below: &[&str],
        body: Bytes,
    ) -> Result<(StatusCode, Bytes), String> {
        let mut url = self.address.parsed().clone();
        if let Ok(mut segments) = url.path_segments_mut() {
            segments.pop_if_empty().extend(path.split('/').filter(|part| !part.is_empty())).extend(below);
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
        let response = self.client.send(request).await.map_err(|error| error.to_string())?;
        let status = response.status();
        let body = read_body(response, MAX_ANSWER).await.map_err(|error| error.to_string())?;
        Ok((status, body))
    }
}
