//! Shared code for discoveries that poll a service's API. An implementation provides arguments and a `find`
//! method.
//!
//! A partial result counts as a failure, so a missing page never removes targets.

use std::error::Error;
use std::time::Duration;

use component::discovery::{DiscoveredTargets, Discovery, RefreshResult, counter};
use component::{ClassifiedError, Target};
use net::{Api, Client, ClientOptions, CloudAuthConfig, HttpClientConfig, HttpUrl};
use prometheus::{IntCounter, Registry};
use serde_json::Value;
use syntax::Block;
use url::form_urlencoded::Serializer;

/// The upper limit of the request timeout.
const MAX_REQUEST_TIMEOUT: Duration = Duration::from_secs(120);

/// The result of one poll.
pub type PollResult = Result<Vec<Target>, Box<dyn Error + Send + Sync>>;

/// A discovery mechanism that polls a service for targets.
pub trait Polled: Sized + Send + 'static {
    /// The component's name.
    const NAME: &'static str;
    /// The name of the service-specific failure counter, if Prometheus has one in addition to the common
    /// counter.
    const FAILURES: Option<&'static str> = None;
    /// The component's arguments.
    type Arguments: Block + Clone + PartialEq + Send + Sync + 'static;

    /// See [`Discovery::new`].
    ///
    /// # Errors
    /// Fails if the arguments are unusable.
    fn new(arguments: Self::Arguments) -> Result<Self, ClassifiedError>;

    /// Returns the polling interval.
    fn interval(&self) -> Duration;

    /// Describes the polled service for messages. Must not contain secrets.
    fn source(&self) -> String;

    /// Fetches the current targets.
    fn find(&mut self) -> impl Future<Output = PollResult> + Send;
}

/// Adapts a [`Polled`] service to the `Discovery` trait.
pub struct PollingDiscovery<P>(P);

impl<P: Polled> Discovery for PollingDiscovery<P> {
    const NAME: &'static str = P::NAME;
    const SHARES_REFRESHES: bool = true;
    type Arguments = P::Arguments;
    type Metrics = Option<IntCounter>;

    fn metrics(registry: &Registry) -> Result<Self::Metrics, prometheus::Error> {
        let help = "Number of failed requests to the discovery service.";
        P::FAILURES.map(|name| counter(registry, name, help)).transpose()
    }

    fn new(arguments: P::Arguments) -> Result<Self, ClassifiedError> {
        P::new(arguments).map(Self)
    }

    fn interval(&self) -> Duration {
        self.0.interval()
    }

    fn source(&self) -> String {
        self.0.source()
    }

    async fn refresh(&mut self, failures: &Self::Metrics) -> RefreshResult {
        match self.0.find().await {
            Ok(targets) => RefreshResult {
                targets: Some(DiscoveredTargets::Listed(targets)),
                ..RefreshResult::default()
            },
            Err(error) => {
                if let Some(failures) = failures {
                    failures.inc();
                }
                RefreshResult::failed(net::classify(&*error).error(error.to_string()))
            }
        }
    }
}

/// Returns the request timeout for a refresh interval.
pub fn request_timeout(interval: Duration) -> Duration {
    interval.min(MAX_REQUEST_TIMEOUT)
}

/// Creates a client for the API at `url`.
pub fn api(client: &HttpClientConfig, url: &str) -> Result<Api, ClassifiedError> {
    cloud_api(client, &CloudAuthConfig::default(), ClientOptions::default(), url)
}

/// Creates a client for the API at `url` that uses cloud provider authentication. As in Prometheus, the
/// client's proxy also applies to the login.
pub fn cloud_api(
    client: &HttpClientConfig,
    cloud: &CloudAuthConfig,
    options: ClientOptions,
    url: &str,
) -> Result<Api, ClassifiedError> {
    let url = url.parse().map_err(|error| format!("{url}: {error}"))?;

    let mut client = client.clone();
    client.further.proxies_login = true;
    let client = Client::with_cloud_auth(&client, cloud, options).map_err(net::classified)?;
    Ok(Api { client, url, headers: Vec::new() })
}

/// Parses the constant URL that is an argument's default.
#[allow(clippy::unwrap_used, reason = "the URL is a constant that the tests parse")]
pub fn default_url(url: &'static str) -> HttpUrl {
    url.parse().unwrap()
}

/// Encodes a query string, omitting parameters with empty values.
pub fn query<K: AsRef<str>, V: AsRef<str>>(parameters: impl IntoIterator<Item = (K, V)>) -> String {
    let non_empty = parameters.into_iter().filter(|(_, value)| !value.as_ref().is_empty());
    Serializer::new(String::new()).extend_pairs(non_empty).finish()
}

/// Returns the list in the field `name`. As in Go, null is an empty list. A missing field is an error,
/// because the response then comes from a different service.
pub fn list<'a>(response: &'a Value, name: &str) -> Result<&'a [Value], String> {
    match response.get(name) {
        Some(Value::Array(items)) => Ok(items),
        Some(Value::Null) => Ok(&[]),
        _ => Err(format!("the response has no list {name:?}")),
    }
}

/// Returns a list that the API omits when it is empty. `marker_field` is a field that every valid response
/// has.
pub fn optional_list<'a>(response: &'a Value, name: &str, marker_field: &str) -> Result<&'a [Value], String> {
    match response.get(name) {
        None if response.get(marker_field).is_some() => Ok(&[]),
        _ => list(response, name),
    }
}

/// Concatenates the items of a paginated list.
pub fn all_items<'a>(pages: &'a [Value], name: &str) -> Result<Vec<&'a Value>, String> {
    let lists: Result<Vec<&[Value]>, String> = pages.iter().map(|page| list(page, name)).collect();
    Ok(lists?.into_iter().flatten().collect())
}
