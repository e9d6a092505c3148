//! `pyroscope.write`: sends profiles to Pyroscope.
//!
//! This module converts profiles to requests. The `delivery` crate provides the queue, disk storage and
//! retries, and [`Writer`] manages the life cycle of endpoints.

mod arguments;
mod payload;
mod protocol;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use component::{BuildError, Footprint, Setup};
use delivery::{
    BufferConfig, Config, DEFAULT_MEMORY_BYTES, OpenedDelivery, Payload as _, QueueConfig, RetryLimit,
    WhenFull,
};
use model::flow::{Consume, Visitor};
use model::profiles::{Profile, Profiles};
use net::{CloudAuthConfig, Http2Use, HttpClientConfig, HttpUrl};
use sink::{EndpointIdentity, EndpointSpec, EndpointState, Outputs, Poster, PosterConfig, QueueSpec, Writer};
use tokio::runtime::Handle;

use crate::ProfilesReceiver;
use crate::names::{NAME, SERVICE};
pub use arguments::Arguments;
use arguments::Endpoint;
pub use payload::QueuedProfile;
use protocol::{Metrics, Pyroscope, VERSION};

/// The number of concurrent requests per endpoint.
const SHARDS: usize = 10;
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

impl EndpointIdentity for Endpoint {
    fn name(&self) -> &str {
        &self.name
    }

    fn url(&self) -> &HttpUrl {
        &self.url
    }
}

impl Writer for Write {
    const NAME: &'static str = "pyroscope.write";
    const MAX_BUFFERED_ROWS: usize = 1000;
    type Arguments = Arguments;
    type Exports = Exports;
    type Debug = DebugInfo;
    type Input = Profiles;
    type Output = Profiles;
    type Payload = QueuedProfile;
    type Endpoint = Endpoint;

    fn new(
        arguments: &Arguments,
        _: &Setup,
        outputs: Arc<Outputs<Profiles>>,
    ) -> Result<(Self, impl Consume<Profiles> + 'static), BuildError> {
        let writer = Self { external_labels: Arc::default() };
        writer.update(arguments);
        let external_labels = writer.external_labels.clone();
        Ok((writer, WriteInput { external_labels, outputs }))
    }

    fn exports(receiver: ProfilesReceiver) -> Exports {
        Exports { receiver }
    }

    fn declare_footprint(arguments: &Arguments, footprint: &mut Footprint) {
        arguments.external_labels.iter().for_each(|(name, value)| footprint.add(name, value));
        for endpoint in &arguments.endpoint {
            sink::declare_headers(&endpoint.headers, footprint);
        }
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
        dir: &Path,
        setup: &Setup,
    ) -> Result<EndpointSpec<Profiles, QueuedProfile>, BuildError> {
        let queue_metrics = setup.metrics().with_labels([("endpoint", name)]);
        let counters =
            sink::queue_counters(&queue_metrics, QueuedProfile::ROW_NAME).map_err(BuildError::new)?;
        let url = endpoint.url.to_string();
        let metrics = Metrics::new(setup.metrics(), &url).map_err(BuildError::new)?;
        let poster_config = PosterConfig {
            url: &endpoint.url,
            http_client: &endpoint.http_client,
            cloud_auth: &CloudAuthConfig::default(),
            headers: sink::headers(&endpoint.headers).map_err(BuildError::new)?,
            reserved_headers: &[VERSION],
            connections: SHARDS,
            http2: Http2Use::Offered,
            round_robin_dns: false,
        };
        let tenant = poster_config.headers.get("x-scope-orgid").cloned();
        let poster = Poster::new(poster_config, setup)?;
        let connection_check = poster.connection_check();
        let opened =
            OpenedDelivery::new(&config(name, endpoint, dir), |_| counters).map_err(net::classified)?;
        let pyroscope =
            Arc::new(Pyroscope { poster, metrics: metrics.clone(), remote_timeout: endpoint.remote_timeout });

        let consumer = Arc::new(QueueInput(opened.endpoint().clone(), metrics));
        let delivery = opened.start(pyroscope.clone(), &Handle::current());
        let queue = QueueSpec::new(delivery, queue_metrics, move |_| pyroscope.clone().probe());
        Ok(EndpointSpec { queue: QueueSpec { tenant, ..queue }, consumer, connection_check })
    }

    fn update(&self, arguments: &Arguments) {
        self.external_labels.store(Arc::new(arguments.external_labels.clone().into_iter().collect()));
    }

    fn debug(endpoints: Vec<EndpointState>) -> DebugInfo {
        DebugInfo { endpoint: endpoints.into_iter().map(EndpointInfo::from).collect() }
    }
}

fn config(name: &str, endpoint: &Endpoint, dir: &Path) -> Config {
    Config {
        name: name.into(),
        url: endpoint.url.as_written().into(),
        queue: QueueConfig {
            capacity: 1, // The memory limit is in bytes.
            // Use several shards, so that retrying one profile does not block the others.
            min_shards: SHARDS,
            max_shards: SHARDS,
            max_samples_per_send: 1,
            batch_send_deadline: Duration::from_millis(1),
            min_backoff: endpoint.min_backoff_period,
            max_backoff: endpoint.max_backoff_period,
            retry_on_http_429: endpoint.retry_on_http_429,
            sample_age_limit: Duration::ZERO,
            retry_limit: RetryLimit::from_retries(endpoint.max_backoff_retries),
            order: delivery::SendOrder::Strict,
            rate_limit: delivery::RateLimit::bytes(endpoint.max_bytes_per_second.0),
        },
        buffer: BufferConfig {
            memory_bytes: DEFAULT_MEMORY_BYTES,
            disk: Some(endpoint.disk_queue.config(dir)),
        },
        when_full: WhenFull::Reject,
    }
}

/// The component's input, which removes internal labels and adds the external ones.
struct WriteInput {
    external_labels: Arc<ArcSwap<Vec<(String, String)>>>,
    outputs: Arc<Outputs<Profiles>>,
}

impl Consume<Profiles> for WriteInput {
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

    fn walk(&self, (): (), visitor: &mut dyn Visitor) {
        self.outputs.walk((), visitor);
    }
}

/// Enqueues profiles for one endpoint.
struct QueueInput(Arc<delivery::Endpoint<QueuedProfile>>, Metrics);

impl Consume<Profiles> for QueueInput {
    fn consume(&self, profile: Profile) {
        let queued = QueuedProfile::from(profile);
        let size = queued.0.body.len();
        if !self.0.enqueue(queued) {
            self.1.dropped(size);
        }
    }

    fn walk(&self, (): (), visitor: &mut dyn Visitor) {
        visitor.queue(&*self.0);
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

/// Fuzzing entry point for the records of the disk queue, and the frames that transfer them.
#[doc(hidden)]
pub fn fuzz(data: &[u8]) {
    delivery::fuzz_codec::<payload::ProfileCodec>(data);
    sink::fuzz_frame::<QueuedProfile>(data);
}

#[cfg(test)]
mod tests;
