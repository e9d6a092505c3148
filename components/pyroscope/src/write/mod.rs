//! `pyroscope.write`: sends profiles to Pyroscope.
//!
//! This module converts profiles to requests. The `delivery` crate provides the queue, disk storage and
//! retries, and [`Writer`] manages the life cycle of endpoints.

mod arguments;
mod protocol;
mod waiting;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use component::{BuildError, Setup};
use delivery::{
    BufferConfig, Config, DEFAULT_MEMORY_BYTES, Opened, Payload as _, QueueConfig, RetryLimit, WhenFull,
};
use model::flow::{Consume, QueueControl};
use model::profiles::{Profile, Profiles};
use net::{CloudAuthConfig, Http2Use, HttpClientConfig, HttpUrl};
use sink::{Address, Addressed, EndpointState, Outputs, Poster, Queued, Started, Transfer, Writer};
use tokio::runtime::Handle;

use crate::ProfilesReceiver;
use crate::names::{NAME, SERVICE};
pub use arguments::Arguments;
use arguments::Endpoint;
use protocol::{Metrics, Pyroscope, VERSION};
pub use waiting::Waiting;

/// The number of concurrent requests per endpoint.
const WAYS: usize = 10;
/// The label that controls whether Pyroscope computes deltas. It is sent although it starts with `__`.
const DELTA: &str = "__delta__";
/// The label by which Pyroscope distributes an SDK's uploads (`LabelNameSessionID` in its
/// `pkg/model/labels.go`).
const SESSION: &str = "__session_id__";

/// Exports of `pyroscope.write`.
#[derive(syntax::Block, Clone, Debug, PartialEq)]
pub struct Exports {
    /// Receiver to list in the `forward_to` argument of other `pyroscope.*` components.
    #[syntax(required)]
    pub receiver: ProfilesReceiver,
}

/// The state that all endpoints of a component share.
pub struct Write {
    external_labels: Arc<ArcSwap<Vec<(String, String)>>>,
}

impl Addressed for Endpoint {
    fn name(&self) -> &str {
        &self.name
    }

    fn url(&self) -> &HttpUrl {
        &self.url
    }
}

impl Writer for Write {
    const NAME: &'static str = "pyroscope.write";
    const GAP: usize = 1000;
    type Arguments = Arguments;
    type Exports = Exports;
    type Debug = DebugInfo;
    type Input = Profiles;
    type Output = Profiles;
    type Payload = Waiting;
    type Endpoint = Endpoint;
    type Delivery = Queued<Waiting>;

    fn new(
        arguments: &Arguments,
        _: &Setup,
        outputs: Arc<Outputs<Profiles>>,
    ) -> Result<(Self, impl Consume<Profiles> + 'static), BuildError> {
        let writer = Self { external_labels: Arc::default() };
        writer.update(arguments);
        let external_labels = writer.external_labels.clone();
        Ok((writer, Entrance { external_labels, outputs }))
    }

    fn exports(receiver: ProfilesReceiver) -> Exports {
        Exports { receiver }
    }

    fn endpoints(arguments: &Arguments) -> Vec<Endpoint> {
        arguments.endpoint.clone()
    }

    fn client(endpoint: &Endpoint) -> (&HttpClientConfig, Option<&CloudAuthConfig>) {
        (&endpoint.http_client, None)
    }

    fn start(
        &self,
        name: &str,
        endpoint: &Endpoint,
        folder: &Path,
        setup: &Setup,
    ) -> Result<Started<Self>, BuildError> {
        let of_queue = setup.metrics().with_labels([("endpoint", name)]);
        let counters = sink::queue_counters(&of_queue, Waiting::ROWS).map_err(BuildError::new)?;
        let url = endpoint.url.to_string();
        let metrics = Metrics::new(setup.metrics(), &url).map_err(BuildError::new)?;
        let address = Address {
            url: &endpoint.url,
            http_client: &endpoint.http_client,
            cloud_auth: &CloudAuthConfig::default(),
            headers: sink::headers(&endpoint.headers).map_err(BuildError::new)?,
            own: &[VERSION],
            connections: WAYS,
            http2: Http2Use::Offered,
            round_robin_dns: false,
        };
        let tenant = address.headers.get("x-scope-orgid").cloned();
        let poster = Poster::new(address, setup)?;
        let opened = Opened::new(&config(name, endpoint, folder), |_| counters).map_err(BuildError::new)?;
        let queue = opened.endpoint().clone();
        let pyroscope =
            Pyroscope { poster, metrics: metrics.clone(), remote_timeout: endpoint.remote_timeout };
        let transfer = Transfer::register(setup, name, tenant.as_ref(), &queue);
        let delivery = Queued::new(opened.start(Arc::new(pyroscope), &Handle::current()), transfer, of_queue);
        Ok(Started { delivery, consumer: Arc::new(IntoQueue(queue, metrics)) })
    }

    fn update(&self, arguments: &Arguments) {
        self.external_labels.store(Arc::new(arguments.external_labels.clone().into_iter().collect()));
    }

    fn debug(endpoints: Vec<EndpointState>) -> DebugInfo {
        DebugInfo { endpoint: endpoints.into_iter().map(EndpointInfo::from).collect() }
    }
}

fn config(name: &str, endpoint: &Endpoint, folder: &Path) -> Config {
    Config {
        name: name.into(),
        url: endpoint.url.as_written().into(),
        queue: QueueConfig {
            capacity: 1, // The memory limit is in bytes.
            // Use several shards, so that retrying one profile does not block the others.
            min_shards: WAYS,
            max_shards: WAYS,
            max_samples_per_send: 1,
            batch_send_deadline: Duration::from_millis(1),
            min_backoff: endpoint.min_backoff_period,
            max_backoff: endpoint.max_backoff_period,
            retry_on_http_429: endpoint.retry_on_http_429,
            sample_age_limit: Duration::ZERO,
            retry_limit: RetryLimit::of_retries(endpoint.max_backoff_retries),
        },
        buffer: BufferConfig {
            memory_bytes: DEFAULT_MEMORY_BYTES,
            disk: Some(endpoint.disk_queue.config(folder)),
        },
        when_full: WhenFull::Refuse,
    }
}

/// The component's input, which removes internal labels and adds the external ones.
struct Entrance {
    external_labels: Arc<ArcSwap<Vec<(String, String)>>>,
    outputs: Arc<Outputs<Profiles>>,
}

impl Consume<Profiles> for Entrance {
    fn consume(&self, profile: Profile) {
        let mut labels = profile.labels.to_builder();
        let is_session = |name: &str| profile.upload.is_some() && name == SESSION;
        labels.retain(|name, _| !name.starts_with("__") || [NAME, DELTA].contains(&name) || is_session(name));
        // An SDK upload is identified by its name, so set that to the service name.
        let service = labels.get(SERVICE).filter(|service| profile.upload.is_some() && !service.is_empty());
        if let Some(service) = service.map(str::to_owned) {
            labels.set(NAME, &service);
        }
        for (name, value) in self.external_labels.load().iter() {
            labels.set(name, value);
        }
        self.outputs.consume(Profile { labels: labels.build(), ..profile });
    }

    fn queues(&self, (): (), visit: &mut dyn FnMut(&dyn QueueControl)) {
        self.outputs.queues((), visit);
    }
}

/// Enqueues profiles for one endpoint.
struct IntoQueue(Arc<delivery::Endpoint<Waiting>>, Metrics);

impl Consume<Profiles> for IntoQueue {
    fn consume(&self, profile: Profile) {
        let waiting = Waiting::from(profile);
        let size = waiting.0.body.len();
        if !self.0.take(waiting) {
            self.1.dropped(size);
        }
    }

    fn queues(&self, (): (), visit: &mut dyn FnMut(&dyn QueueControl)) {
        visit(&*self.0);
    }
}

/// Debug information for the UI.
#[derive(syntax::Block, Clone, Debug, PartialEq)]
pub struct DebugInfo {
    #[syntax(block)]
    endpoint: Vec<EndpointInfo>,
}

#[derive(syntax::Block, Clone, Debug, PartialEq)]
struct EndpointInfo {
    name: String,
    url: String,
    error: String,
    pending_profiles: usize,
    disk_profiles: u64,
    disk_bytes: u64,
}

impl From<EndpointState> for EndpointInfo {
    fn from(EndpointState { name, url, error, status }: EndpointState) -> Self {
        Self {
            name,
            url,
            error,
            pending_profiles: status.pending_samples,
            disk_profiles: status.disk_samples,
            disk_bytes: status.disk_bytes,
        }
    }
}

#[cfg(test)]
mod tests;
