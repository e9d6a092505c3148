//! Shared code of the Azure and Google Cloud exporters: concurrent requests with retries, and a set of
//! unique series.

#[cfg(test)]
pub(crate) mod slow_server;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::time::{Duration, Instant, SystemTime};

use bytes::Bytes;
use component::exporter::{Families, Kind, Metric, Points};
use component::{ClassifiedError, ErrorKind};
use delivery::retry_after;
use futures_util::{Stream, StreamExt as _, stream};
use http::header::{CONTENT_TYPE, RETRY_AFTER};
use http::{Method, Request, StatusCode};
use http_body_util::Full;
use memory::{Exhausted, Reservation};
use net::{
    BodyError, Client, ClientOptions, CloudAuthConfig, HttpClientConfig, ProxyConfig, Step, read_body,
};
use pacing::{Backoff, Jitter};
use rand::seq::SliceRandom as _;
use serde_json::Value;
use tokio::sync::Semaphore;
use url::Url;

/// The maximum number of concurrent requests of one exporter, over all projects or subscriptions. At 300 ms
/// each, it allows 6,000 requests within the default scrape timeout.
const MAX_CONCURRENT_REQUESTS: usize = 200;
/// The maximum number of pages of one list.
pub(crate) const MAX_PAGES: usize = 1000;
const MAX_RESPONSE_BYTES: usize = 32 << 20;
const MAX_RETRIES: usize = 4;

/// The labels of a series.
pub(crate) type LabelMap = BTreeMap<String, String>;

/// Runs the queries of one project or subscription, `limit` at a time.
///
/// The order is random, so that a scrape that runs out of time or quota does not always omit the same ones.
pub(crate) fn run_queries<F: Future>(mut queries: Vec<F>, limit: usize) -> impl Stream<Item = F::Output> {
    queries.shuffle(&mut rand::rng());
    stream::iter(queries).buffer_unordered(limit)
}

/// A failed attempt of a request.
struct Failure {
    error: ClassifiedError,
    is_retryable: bool,
    retry_after: Option<Duration>,
}

impl Failure {
    /// A failure that another attempt would repeat.
    fn permanent(error: impl Into<ClassifiedError>) -> Self {
        Self { error: error.into(), is_retryable: false, retry_after: None }
    }

    /// A failure that another attempt may avoid.
    fn transient(error: impl Into<ClassifiedError>) -> Self {
        Self { error: error.into(), is_retryable: true, retry_after: None }
    }
}

/// A client for a cloud provider's JSON API.
pub(crate) struct CloudApi {
    client: Client,
    base: Url,
    /// The timeout of one attempt. Zero leaves only the scrape's deadline.
    timeout: Duration,
    /// The role that the credentials need, for error messages.
    role: &'static str,
    /// Permits are granted in the order of the requests, so every project or subscription gets its share.
    permits: Semaphore,
}

impl CloudApi {
    pub(crate) fn new(
        base: &str,
        cloud: &CloudAuthConfig,
        options: ClientOptions,
        timeout: Duration,
        role: &'static str,
    ) -> Result<Self, String> {
        let http = HttpClientConfig { proxy: ProxyConfig::from_environment(), ..HttpClientConfig::default() };
        let client = Client::with_cloud_auth(&http, cloud, options).map_err(|error| error.to_string())?;
        let base = Url::parse(base).map_err(|error| format!("{base}: {error}"))?;
        Ok(Self { client, base, timeout, role, permits: Semaphore::new(MAX_CONCURRENT_REQUESTS) })
    }

    /// Creates a client without credentials or a proxy for a mock server.
    #[cfg(test)]
    pub(crate) fn mock(base: &str) -> Self {
        let client = Client::new(&HttpClientConfig::default(), ClientOptions::default()).unwrap();
        let permits = Semaphore::new(MAX_CONCURRENT_REQUESTS);
        Self { client, base: base.parse().unwrap(), timeout: Duration::ZERO, role: "a role", permits }
    }

    /// Builds a URL, omitting parameters with empty values.
    pub(crate) fn url(&self, path: &str, parameters: &[(&str, &str)]) -> Url {
        let mut query = url::form_urlencoded::Serializer::new(String::new());
        query.extend_pairs(parameters.iter().filter(|(_, value)| !value.is_empty()));
        let mut url = self.base.clone();
        url.set_path(path);
        // Azure does not decode `+` as a space.
        url.set_query(Some(&query.finish().replace('+', "%20")));
        url
    }

    /// Sends a GET request, or a POST request if there is a body. Throttled requests, server errors and
    /// failed connections are retried with exponential backoff while the deadline allows it.
    pub(crate) async fn request(
        &self,
        url: &Url,
        body: Option<&Value>,
        deadline: Instant,
    ) -> Result<Value, ClassifiedError> {
        let mut backoff = Backoff::new(Duration::from_millis(500), Duration::from_secs(5), Jitter::Equal);
        let path = net::redacted_path(&url);
        let mut retries = 0;

        loop {
            let failure = match self.attempt(url, body, deadline).await {
                Ok(response) => return parse(&response).map_err(|error| format!("{path}: {error}").into()),
                Err(failure) => failure,
            };

            let delay = backoff.requested_or_next_delay(failure.retry_after);
            let has_time = delay < deadline.saturating_duration_since(Instant::now());
            if !failure.is_retryable || retries == MAX_RETRIES || !has_time {
                return Err(failure.error.context(path));
            }
            retries += 1;
            tokio::time::sleep(delay).await;
        }
    }

    /// Sends a request once, within the limits on concurrency and time.
    async fn attempt(&self, url: &Url, body: Option<&Value>, deadline: Instant) -> Result<Bytes, Failure> {
        let timed_out = || {
            let message = "the request timed out; raise the timeout or select fewer metrics";
            Failure::permanent(ErrorKind::Timeout.error(message))
        };

        // The semaphore is never closed.
        let permit = tokio::time::timeout_at(deadline.into(), self.permits.acquire()).await;
        let _permit = permit.map_err(|_| timed_out())?;

        let remaining = deadline.saturating_duration_since(Instant::now());
        let timeout = if self.timeout.is_zero() { remaining } else { self.timeout.min(remaining) };
        if timeout.is_zero() {
            return Err(timed_out());
        }
        tokio::time::timeout(timeout, self.exchange(url, body)).await.map_err(|_| timed_out())?
    }

    /// Returns the body of a successful response.
    async fn exchange(&self, url: &Url, body: Option<&Value>) -> Result<Bytes, Failure> {
        let request = Request::builder()
            .method(if body.is_some() { Method::POST } else { Method::GET })
            .uri(url.as_str())
            .header(CONTENT_TYPE, "application/json")
            .body(Full::new(Bytes::from(body.map(Value::to_string).unwrap_or_default())))
            .map_err(|error| Failure::permanent(error.to_string()))?;

        // All requests only read, so even a POST request can be repeated.
        let response = self.client.send(request).await.map_err(|error| {
            let is_retryable = matches!(error.step, Step::Connect | Step::Tls | Step::Exchange);
            if is_retryable { Failure::transient(error) } else { Failure::permanent(error) }
        })?;

        let status = response.status();
        let delay = response.headers().get(RETRY_AFTER).and_then(|value| value.to_str().ok());
        let delay = delay.and_then(|text| retry_after(text, SystemTime::now()));
        let body = read_body(response, MAX_RESPONSE_BYTES).await;
        let body = body.map_err(|error| {
            let is_retryable = matches!(error, BodyError::Interrupted(_));
            let error = net::classified(error);
            if is_retryable { Failure::transient(error) } else { Failure::permanent(error) }
        })?;
        if status.is_success() {
            return Ok(body);
        }

        let is_retryable = status == StatusCode::TOO_MANY_REQUESTS || status.is_server_error();
        let error = ErrorKind::of_status(status.as_u16()).error(self.describe(status, &body));
        Err(Failure { error, is_retryable, retry_after: delay })
    }

    fn describe(&self, status: StatusCode, body: &[u8]) -> String {
        let body: Value = serde_json::from_slice(body).unwrap_or_default();
        let message = body["error"]["message"].as_str().or(body["message"].as_str());
        let message: String = message.unwrap_or("no error message").chars().take(300).collect();
        match status.as_u16() {
            401 | 403 => format!("{status}: {message}; grant {} to the credentials", self.role),
            429 => format!("{status}: {message}; scrape less often or select fewer metrics"),
            _ => format!("{status}: {message}"),
        }
    }
}

fn parse(response: &[u8]) -> Result<Value, String> {
    // The parsed form of a JSON document is several times as large as its text.
    let _reservation = memory::budget().reserve(4 * response.len()).map_err(|error| error.to_string())?;
    serde_json::from_slice(response).map_err(|error| format!("invalid JSON: {error}"))
}

/// Returns a JSON string, or an empty string for any other value.
pub(crate) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Returns the items of a JSON array, or no items for any other value.
pub(crate) fn items(value: &Value) -> &[Value] {
    value.as_array().map(Vec::as_slice).unwrap_or_default()
}

/// The series of one scrape. A series that is added again replaces its earlier value.
pub(crate) struct SeriesSet {
    families: BTreeMap<String, SeriesFamily>,
    /// After an error, the set is empty and stays so. A partial result would give wrong sums.
    reservation: Result<Reservation, Exhausted>,
}

impl Default for SeriesSet {
    fn default() -> Self {
        Self { families: BTreeMap::new(), reservation: Ok(memory::budget().empty_reservation()) }
    }
}

/// Labels in the order of their names. A list takes a fraction of the memory of a map.
type LabelList = Vec<(Cow<'static, str>, String)>;

struct SeriesFamily {
    help: String,
    kind: Kind,
    series: BTreeMap<LabelList, (Option<i64>, Points)>,
}

impl SeriesSet {
    /// Adds a series, unless the name already belongs to a different kind of metric.
    pub(crate) fn insert(
        &mut self,
        name: String,
        help: &str,
        kind: Kind,
        mut labels: LabelMap,
        timestamp: Option<i64>,
        points: Points,
    ) {
        labels.retain(|_, value| !value.is_empty());
        let Ok(reservation) = &mut self.reservation else { return };

        // The response and its scrape need about as much memory again.
        let bytes = reservation.bytes() + series_bytes(&name, &labels, &points);
        if let Err(error) = memory::budget().admit_growth(0, bytes).and_then(|()| reservation.resize(bytes)) {
            self.reservation = Err(error);
            self.families.clear();
            return;
        }

        let new_family = || SeriesFamily { help: help.to_owned(), kind, series: BTreeMap::new() };
        let family = self.families.entry(name).or_insert_with(new_family);
        if family.kind == kind {
            let labels = labels.into_iter().map(|(name, value)| (name.into(), value)).collect();
            family.series.insert(labels, (timestamp, points));
        }
    }

    /// Fails if the series have exceeded the memory budget, so that further requests are useless.
    pub(crate) fn check(&self) -> Result<(), String> {
        self.reservation.as_ref().map(drop).map_err(|error| format!("too many series: {error}"))
    }

    pub(crate) fn write(self, families: &mut Families) -> Result<(), String> {
        self.check()?;

        for (name, SeriesFamily { help, kind, series }) in self.families {
            let metrics =
                series.into_iter().map(|(labels, (timestamp, points))| Metric { labels, timestamp, points });
            families.family(name, help, kind).metrics.extend(metrics);
        }
        Ok(())
    }
}

/// Estimates the memory of a series in a [`SeriesSet`], and of its lines in the response to the scrape.
fn series_bytes(name: &str, labels: &LabelMap, points: &Points) -> usize {
    const SERIES_BYTES: usize = 160;
    const LABEL_BYTES: usize = 64;

    let text: usize = labels.iter().map(|(name, value)| name.len() + value.len()).sum();
    let lines = match points {
        Points::Single(_) => 1,
        Points::Distribution { parts, .. } => parts.len() + 2,
    };
    SERIES_BYTES + LABEL_BYTES * labels.len() + text + lines * (name.len() + text)
}
