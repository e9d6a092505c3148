//! `loki.write`: converts log lines to Loki push requests. `delivery` provides queues, disk buffering and
//! retries, and [`Writer`] manages the endpoints' lifecycle.

mod arguments;
mod block;
mod block_slice;
mod codec;
mod fragment;
mod metrics;
mod open_blocks;
mod protocol;
mod rejection;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use component::{BuildError, Footprint, Setup, UnstableFeature};
use delivery::{
    BufferConfig, Config, DEFAULT_MEMORY_BYTES, OpenedDelivery, Payload as _, QueueConfig, RetryLimit,
    WhenFull,
};
use http::HeaderValue;
use model::flow::{Consume, Visitor};
use model::logs::{Lines, Logs};
use net::{CloudAuthConfig, Http2Use, HttpClientConfig, HttpUrl};
use sink::{
    EndpointIdentity, EndpointSpec, EndpointState, Outputs, Poster, PosterConfig, ProbeCoverage, QueueSpec,
    Writer,
};
use syntax::ByteSize;
use tokio::runtime::Handle;

use crate::LogsReceiver;
pub use arguments::Arguments;
use arguments::Endpoint;
pub use block::{Block, Blocks, SealedBlock};
use metrics::Metrics;
use open_blocks::StreamSettings;
use open_blocks::{MAX_OPEN_TIME, OpenBlocks, SHARDS};
use protocol::{Loki, ORG_ID, Options};

/// Exports of `loki.write`.
#[derive(syntax::Block, Clone, Debug, PartialEq)]
pub struct Exports {
    /// Receiver for the lines to send.
    #[syntax(required)]
    pub receiver: LogsReceiver,
}

/// What the endpoints of a component share.
pub struct Write {
    blocks: Arc<OpenBlocks>,
}

/// The configuration of an endpoint.
#[derive(Clone, PartialEq)]
pub struct EndpointConfig {
    endpoint: Endpoint,
    max_streams: usize,
}

impl EndpointIdentity for EndpointConfig {
    fn name(&self) -> &str {
        &self.endpoint.name
    }

    fn url(&self) -> &HttpUrl {
        &self.endpoint.url
    }
}

impl Writer for Write {
    const NAME: &'static str = "loki.write";
    const TICK_INTERVAL: Duration = MAX_OPEN_TIME;
    const MAX_BUFFERED_ROWS: usize = 500_000;
    type Arguments = Arguments;
    type Exports = Exports;
    type Debug = DebugInfo;
    type Input = Logs;
    type Output = Blocks;
    type Payload = Block;
    type Endpoint = EndpointConfig;

    fn unstable_features(arguments: &Arguments) -> Vec<UnstableFeature> {
        arguments.unstable_features()
    }

    fn new(
        arguments: &Arguments,
        _: &Setup,
        outputs: Arc<Outputs<Blocks>>,
    ) -> Result<(Self, impl Consume<Logs> + 'static), BuildError> {
        let blocks = Arc::new(OpenBlocks::new(outputs));
        let writer = Self { blocks: blocks.clone() };
        writer.update(arguments);
        Ok((writer, WriteInput(blocks)))
    }

    fn exports(receiver: LogsReceiver) -> Exports {
        Exports { receiver }
    }

    fn declare_footprint(arguments: &Arguments, footprint: &mut Footprint) {
        arguments.external_labels.iter().for_each(|(name, value)| footprint.add(name, value));
        for endpoint in &arguments.endpoint {
            sink::declare_headers(&endpoint.headers, footprint);
            footprint.add("tenant", endpoint.default_tenant());
        }
    }

    fn endpoints(arguments: &Arguments) -> Vec<EndpointConfig> {
        let max_streams = max_streams(arguments);
        arguments
            .endpoint
            .iter()
            .map(|endpoint| EndpointConfig { endpoint: endpoint.clone(), max_streams })
            .collect()
    }

    fn client(target: &EndpointConfig) -> (&HttpClientConfig, Option<&CloudAuthConfig>) {
        (&target.endpoint.http_client, None)
    }

    fn start(
        &self,
        name: &str,
        target: &EndpointConfig,
        dir: &Path,
        setup: &Setup,
    ) -> Result<EndpointSpec<Blocks, Block>, BuildError> {
        let (endpoint, metrics) = (&target.endpoint, setup.metrics().with_labels([("endpoint", name)]));
        let limit = component::StateLimit::new(setup, "tenant_metrics", 8)?;
        let request_metrics = Metrics::new(&metrics, &endpoint.url, limit).map_err(BuildError::new)?;
        let counters = sink::queue_counters(&metrics, Block::ROW_NAME).map_err(BuildError::new)?;
        let mut headers = sink::headers(&endpoint.headers).map_err(BuildError::new)?;
        let options = options(target, headers.remove(ORG_ID));
        let poster_config = PosterConfig {
            url: &endpoint.url,
            http_client: &endpoint.http_client,
            cloud_auth: &CloudAuthConfig::default(),
            headers,
            reserved_headers: &[],
            connections: SHARDS,
            http2: Http2Use::Offered,
            round_robin_dns: false,
        };
        let poster = Poster::new(poster_config, setup)?;
        let connection_check = poster.connection_check();
        let opened =
            OpenedDelivery::new(&config(name, endpoint, dir), |_| counters).map_err(net::classified)?;
        let default_tenant = options.default_tenant();
        let request_metrics = request_metrics.with_default_tenant(default_tenant);
        let loki = Arc::new(Loki { poster, metrics: request_metrics.clone(), options });
        request_metrics.tenant(loki.default_tenant()).initialize();

        let consumer = Arc::new(QueueInput(opened.endpoint().clone(), request_metrics));
        let tenant = loki.options.tenant.clone();
        let delivery = opened.start(loki.clone(), &Handle::current());
        let queue = QueueSpec {
            coverage: if tenant.is_some() { ProbeCoverage::Complete } else { ProbeCoverage::Partial },
            tenant,
            ..QueueSpec::new(delivery, metrics, move |tenant| loki.clone().probe(tenant))
        };
        Ok(EndpointSpec { queue, consumer, connection_check })
    }

    fn update(&self, arguments: &Arguments) {
        let external = arguments.external_labels.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        let sizes = arguments.endpoint.iter().map(|endpoint| size(endpoint.batch_size));
        self.blocks.reconfigure(
            StreamSettings {
                external_labels: external.collect(),
                tenant: arguments.endpoint.iter().find_map(|endpoint| endpoint.tenant.clone()),
            },
            max_streams(arguments),
            sizes.min().unwrap_or(usize::MAX),
        );
    }

    fn tick(&self) {
        self.blocks.flush_due();
    }

    fn flush(&self) {
        self.blocks.flush_all();
    }

    fn debug(endpoints: Vec<EndpointState>) -> DebugInfo {
        DebugInfo { endpoint: endpoints.into_iter().map(EndpointInfo::from).collect() }
    }
}

fn size(size: ByteSize) -> usize {
    usize::try_from(size.0).unwrap_or(usize::MAX)
}

fn max_streams(arguments: &Arguments) -> usize {
    usize::try_from(arguments.max_streams).ok().filter(|max| *max > 0).unwrap_or(usize::MAX)
}

/// Builds the request options. `header` is the tenant from `headers`, used if `tenant_id` is empty.
fn options(target: &EndpointConfig, header: Option<HeaderValue>) -> Options {
    let endpoint = &target.endpoint;
    let tenant = HeaderValue::from_bytes(endpoint.default_tenant().as_bytes())
        .ok()
        .filter(|tenant| !tenant.is_empty());
    Options {
        tenant: tenant.or(header),
        batch_size: size(endpoint.batch_size),
        max_streams: target.max_streams,
        remote_timeout: endpoint.remote_timeout,
    }
}

fn config(name: &str, endpoint: &Endpoint, dir: &Path) -> Config {
    let queue = &endpoint.queue_config;
    let min_backoff = endpoint.min_backoff_period.max(Duration::from_millis(1));
    Config {
        name: name.into(),
        url: endpoint.url.as_written().into(),
        queue: QueueConfig {
            capacity: 1, // rows; memory is bounded in bytes
            min_shards: queue.min_shards.max(1),
            max_shards: queue.min_shards.max(SHARDS),
            max_samples_per_send: size(endpoint.batch_size).max(1),
            batch_send_deadline: endpoint.batch_wait.max(Duration::from_millis(1)),
            min_backoff,
            max_backoff: endpoint.max_backoff_period.max(min_backoff),
            retry_on_http_429: endpoint.retry_on_http_429,
            sample_age_limit: Duration::ZERO,
            // Alloy counts the first attempt too.
            retry_limit: RetryLimit { retries: endpoint.max_backoff_retries.checked_sub(1), elapsed: None },
            order: delivery::SendOrder::Strict,
            rate_limit: delivery::RateLimit::bytes(endpoint.max_bytes_per_second.0),
        },
        buffer: BufferConfig {
            memory_bytes: DEFAULT_MEMORY_BYTES.max(size(queue.capacity)),
            disk: Some(endpoint.disk_queue.config(dir)),
        },
        when_full: if queue.block_on_overflow { WhenFull::StopAll } else { WhenFull::Reject },
    }
}

/// The component's input.
struct WriteInput(Arc<OpenBlocks>);

impl Consume<Logs> for WriteInput {
    fn consume(&self, lines: Lines<'_>) {
        self.0.append_batch(lines);
    }

    fn walk(&self, (): (), visitor: &mut dyn Visitor) {
        visitor.buffer(&|| self.0.flush_all());
        self.0.outputs().walk((), visitor);
    }
}

/// Adds blocks to an endpoint's queue.
struct QueueInput(Arc<delivery::Endpoint<Block>>, Metrics);

impl Consume<Blocks> for QueueInput {
    fn consume(&self, block: SealedBlock) {
        let (tenant, entries, bytes) =
            (block.content.tenant.clone(), block.content.entries as usize, block.content.fragment.size());
        if !self.0.enqueue(block.into()) {
            self.1.tenant(&tenant).record_dropped("queue_is_full", entries, bytes);
        }
    }

    fn walk(&self, (): (), visitor: &mut dyn Visitor) {
        visitor.queue(&*self.0);
    }
}

/// The component's debug information.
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
    shards: usize,
    pending_entries: usize,
    disk_entries: u64,
    disk_bytes: u64,
}

impl From<EndpointState> for EndpointInfo {
    fn from(EndpointState { name, url, error, status }: EndpointState) -> Self {
        Self {
            name,
            url,
            error,
            shards: status.shards,
            pending_entries: status.pending_samples,
            disk_entries: status.disk_samples,
            disk_bytes: status.disk_bytes,
        }
    }
}

/// Fuzzing entry point for the records of the disk queue, and the frames that transfer them.
#[doc(hidden)]
pub fn fuzz(data: &[u8]) {
    delivery::fuzz_codec::<codec::BlockCodec>(data);
    sink::fuzz_frame::<Block>(data);
}

#[cfg(test)]
mod tests;
