//! `otelcol.exporter.*` components.
//!
//! The OTLP exporters differ only in their arguments. Each signal has its own endpoint and queue, so that one
//! signal cannot block another.

pub mod awss3;
mod cookies;
pub mod debug;
pub mod file;
mod input;
pub mod kafka;
pub mod loadbalancing;
pub mod loki;
mod metric_sources;
mod metrics;
mod ordering;
pub mod otlp;
pub mod otlphttp;
mod payload;
pub mod prometheus;
mod protocol;
mod queue;
mod queue_limit;
mod redistribute;
pub(crate) mod resource_groups;
mod resource_labels;
mod response;
mod route;
pub mod syslog;
mod tenants;

use std::collections::HashMap;
use std::marker::PhantomData;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use ::otlp::{Kind, Otlp};
use cluster::Cluster;
use component::{BuildError, Footprint, Setup};
use delivery::{OpenedDelivery, Payload as _, Status};
use http::HeaderValue;
use model::flow::{Consume, TenantKey};
use net::{BodyEncoding, CloudAuthConfig, Encoding, Http2Use, HttpClientConfig, HttpUrl};
use parking_lot::Mutex;
use sink::{
    Backlog, EndpointIdentity, EndpointSpec, EndpointState, Monitor, NamedConsumer, Order, OrderingSpec,
    Outputs, Poster, PosterConfig, ProbeCoverage, ProbeStart, PushGroup, QueueSpec, TENANT_HEADER,
    TenantRouting, Tolerance, TransferScope, Writer,
};
use syntax::{Block, Stability};
use tokio::runtime::Handle;

use self::kafka::{KafkaHistory, KafkaSender, KafkaTarget};
use crate::auth::{self, Client};
use crate::batch_limit::BatchLimits;
use crate::client::Compression;
use crate::own_metrics::qualified_id;
use crate::{Consumer, Exports};
use cookies::CookieJar;
use input::{ExporterInput, LimitedInput, QueueInput};
use metrics::{BackendMetrics, MetricSets, Metrics};
use model::flow::Signal;
use ordering::Clustering;
use payload::ORDERED;
pub use payload::QueuedTelemetry;
use protocol::{Options, Sender, Transport, WireFormat};
pub use queue::{Retry, SendingQueue};
use queue_limit::QueueLimit;
use redistribute::BackendBalancer;
use route::{Router, Routing};

/// An exporter that sends OTLP.
pub trait OtlpExporter: Send + Sync + 'static {
    /// The component name.
    const NAME: &'static str;
    /// The component's stability level.
    const STABILITY: Stability = Stability::GenerallyAvailable;
    /// Whether telemetry is load-balanced over the targets. Otherwise each target receives all data of its
    /// signal.
    const IS_LOAD_BALANCED: bool = false;
    /// Whether the nodes of a cluster keep the metrics of each resource in order together.
    const ORDERS_METRICS: bool = false;
    /// The component's arguments.
    type Arguments: Block + Clone + PartialEq + Send + Sync + 'static;

    /// Returns the `clustering` block of an exporter that [orders metrics](Self::ORDERS_METRICS).
    fn clustering(_arguments: &Self::Arguments) -> Option<&Clustering> {
        None
    }

    /// Returns the targets. A signal without a configured address has none.
    fn targets(arguments: &Self::Arguments) -> Vec<Target>;

    /// Returns the routing key and the backend addresses for load balancing.
    fn routes(_arguments: &Self::Arguments) -> Option<(Routing, &[String])> {
        None
    }
}

/// The destination and delivery settings of one signal.
#[derive(Clone, PartialEq)]
pub struct Target {
    kind: Kind,
    name: String,
    /// The backend address when load balancing; empty otherwise.
    address: String,
    url: HttpUrl,
    wire_format: WireFormat,
    compression: Compression,
    level: Option<i32>,
    timeout: Duration,
    http: HttpClientConfig,
    auth: Client,
    stores_cookies: bool,
    queue: SendingQueue,
    retry: Retry,
    transport: TransportConfig,
    probe_start: ProbeStart,
    tenant: Option<TenantRouting>,
}

/// The transport of a target, with the settings that only it has.
#[derive(Clone, PartialEq)]
enum TransportConfig {
    /// Requests go to the target's URL.
    Direct,
    /// Requests become Kafka messages. The HTTP settings do not apply.
    Kafka(Box<KafkaTarget>),
    /// Requests become S3 objects.
    S3(Arc<awss3::Uploader>),
}

impl EndpointIdentity for Target {
    fn name(&self) -> &str {
        &self.name
    }

    fn url(&self) -> &HttpUrl {
        &self.url
    }
}

/// Adapts an OTLP exporter to the `Writer` trait.
pub struct ExportWriter<E> {
    router: Option<Arc<Router>>,
    /// Set only in a cluster, for an exporter that orders metrics.
    push_group: Option<PushGroup>,
    /// The history of each Kafka queue, by its directory.
    kafka_histories: Mutex<HashMap<PathBuf, Arc<KafkaHistory>>>,
    batch_limits: Arc<BatchLimits>,
    kind: PhantomData<E>,
}

impl<E: OtlpExporter> Writer for ExportWriter<E> {
    const NAME: &'static str = E::NAME;
    const STABILITY: Stability = E::STABILITY;
    const MAX_BUFFERED_ROWS: usize = 100_000;
    const PARTITIONS_DATA: bool = E::IS_LOAD_BALANCED;
    type Arguments = E::Arguments;
    type Exports = Exports;
    type Debug = DebugInfo;
    type Input = Otlp;
    type Output = Otlp;
    type Payload = QueuedTelemetry;
    type Endpoint = Target;

    fn new(
        arguments: &E::Arguments,
        setup: &Setup,
        outputs: Arc<Outputs<Otlp>>,
    ) -> Result<(Self, impl Consume<Otlp> + 'static), BuildError> {
        let router = E::IS_LOAD_BALANCED.then(Arc::<Router>::default);
        let input = match &router {
            Some(router) => ExporterInput::Routed(router.clone()),
            None => ExporterInput::All(outputs),
        };
        let of_load_balancer = setup.services().get::<Arc<BatchLimits>>().as_deref().cloned();
        let batch_limits = of_load_balancer.unwrap_or_else(|| BatchLimits::new(setup));
        let input = LimitedInput { input, batch_limits: batch_limits.clone() };

        let kafka_histories = Mutex::default();
        let is_ordered = E::ORDERS_METRICS && setup.services().get::<Cluster>().is_some();
        let push_group = is_ordered.then(|| PushGroup::new(setup));
        let writer = Self { router, push_group, kafka_histories, batch_limits, kind: PhantomData };
        writer.update(arguments);
        Ok((writer, input))
    }

    fn update(&self, arguments: &E::Arguments) {
        if let Some(group) = &self.push_group {
            group.update(E::clustering(arguments).map(|block| block.enabled));
        }
    }

    fn ordering(&self, _: &Setup) -> Option<OrderingSpec> {
        Some(OrderingSpec { push_group: self.push_group.clone()?, remove_unshared: Box::new(|_| {}) })
    }

    fn set_consumers(&self, arguments: &E::Arguments, outputs_by_name: &[NamedConsumer<'_, Otlp>]) {
        if let (Some(router), Some((key, addresses))) = (&self.router, E::routes(arguments)) {
            router.set(key, addresses, outputs_by_name);
        }
    }

    fn exports(input: Consumer) -> Exports {
        Exports { input }
    }

    fn declare_footprint(arguments: &E::Arguments, footprint: &mut Footprint) {
        for target in E::targets(arguments) {
            sink::declare_headers(&target.auth.headers, footprint);
            if let TransportConfig::S3(uploader) = &target.transport {
                uploader.declare_footprint(footprint);
            }
        }
    }

    fn endpoints(arguments: &E::Arguments) -> Vec<Target> {
        E::targets(arguments)
    }

    fn client(target: &Target) -> (&HttpClientConfig, Option<&CloudAuthConfig>) {
        (&target.http, Some(&target.auth.cloud))
    }

    fn items(target: &Target) -> &'static str {
        Otlp::items_of(target.kind).name()
    }

    /// The path of a gRPC method is not part of the configured endpoint.
    fn display_url(target: &Target) -> String {
        target.url.to_string().split("/opentelemetry.proto.").next().unwrap_or_default().to_owned()
    }

    fn start(
        &self,
        name: &str,
        target: &Target,
        dir: &Path,
        setup: &Setup,
    ) -> Result<EndpointSpec<Otlp, QueuedTelemetry>, BuildError> {
        let url = &*Self::display_url(target);
        let labels = [("data_type", target.kind.name()), ("endpoint", &*target.address), ("url", url)];
        let labels = labels.into_iter().filter(|(_, value)| !value.is_empty());
        let is_grpc = target.wire_format == WireFormat::Grpc;
        let metrics = setup.metrics().with_labels(labels);
        let path = net::redacted_path(target.url.parsed());
        let path = (!is_grpc).then_some(path.as_str());
        let metrics = MetricSets::new(metrics, &qualified_id(E::NAME, setup), target.url.parsed(), path);
        let counters =
            sink::queue_counters(&metrics.endpoint, QueuedTelemetry::ROW_NAME).map_err(BuildError::new)?;
        let exporter_metrics = Metrics::new(&metrics, target.kind, &counters).map_err(BuildError::new)?;
        let mut config = target.queue.config(target.kind, target.url.as_written(), dir, &target.retry);
        if target.is_serial() {
            config.queue.max_shards = 1;
        }
        // Adding shards would take a minute, in which data waits although consumers are idle.
        config.queue.min_shards = config.queue.max_shards;
        let backend = E::IS_LOAD_BALANCED
            .then(|| BackendMetrics::new(&metrics.endpoint))
            .transpose()
            .map_err(BuildError::new)?;
        let mut headers = sink::headers(&target.auth.headers).map_err(BuildError::new)?;
        let host = headers.remove(http::header::HOST);
        let content_type = if is_grpc { None } else { headers.remove(http::header::CONTENT_TYPE) };
        let tenant = headers.get(TENANT_HEADER).cloned();
        let cloud = auth::sigv4::for_endpoint(&target.auth.cloud, &target.url);
        let poster_config = PosterConfig {
            url: &target.url,
            http_client: &target.http,
            cloud_auth: &cloud,
            headers,
            reserved_headers: &["te", "grpc-encoding", "grpc-timeout"],
            connections: config.queue.max_shards,
            http2: if is_grpc { Http2Use::Always } else { Http2Use::Offered },
            round_robin_dns: false,
        };
        let per_request = target.auth.from_origin.iter().map(auth::headers::OriginHeader::name);
        let per_request = per_request.chain(target.tenant.as_ref().map(|_| TENANT_HEADER));
        let mut monitor: Option<Arc<dyn Monitor>> = None;
        let transport = match &target.transport {
            TransportConfig::Kafka(destination) => {
                let history = self.kafka_histories.lock().entry(dir.to_owned()).or_default().clone();
                monitor = Some(history.clone());
                Transport::Kafka(KafkaSender::new(destination, history))
            }
            TransportConfig::S3(uploader) => {
                Transport::S3(Poster::new(poster_config, setup)?, uploader.clone())
            }
            TransportConfig::Direct => {
                Transport::Http(Poster::new(poster_config, setup)?.with_overridable(per_request))
            }
        };
        let memory = config.buffer.memory_bytes as u64;
        let opened = OpenedDelivery::new(&config, |_| counters).map_err(net::classified)?;
        let push_group = self.push_group.clone().filter(|_| target.needs_order());
        if push_group.is_some() {
            opened.enable_coordination();
        }
        let queue = opened.endpoint().clone();
        let options = target.options(memory, host, content_type);
        exporter_metrics.update_queue_gauges(&queue.status(), options.capacity);
        let cookies = target.stores_cookies.then(|| CookieJar::new(target.url.parsed().clone()));
        let sender = Sender {
            transport,
            cookies,
            endpoint: queue.clone(),
            metrics: exporter_metrics.clone(),
            backend,
            batch_limits: self.batch_limits.clone(),
            options,
        };
        let sender = Arc::new(sender);
        let connection_check = sender.connection_check().with_start(target.probe_start);

        // The name includes the signal.
        let scope = TransferScope { name, tenant: tenant.as_ref(), tolerance: Tolerance::None };
        let order = if push_group.is_some() { ordering::by_source(scope, target, dir) } else { Order::Any };
        let delivery = opened.start(sender.clone(), &Handle::current());
        let spec = QueueSpec {
            tolerance: scope.tolerance,
            tenant,
            coverage: if E::IS_LOAD_BALANCED { ProbeCoverage::Backend } else { ProbeCoverage::Partial },
            backlog: if target.may_queue_credentials() {
                Backlog::OnlyEncrypted
            } else {
                Backlog::Transferable
            },
            order,
            balancer: self
                .router
                .clone()
                .map(|router| Arc::new(BackendBalancer { router, target: target.clone() }) as _),
            monitor,
            ..QueueSpec::new(delivery, metrics, move |headers| sender.clone().probe(headers))
        };
        let input = QueueInput {
            queue,
            metrics: exporter_metrics,
            limit: QueueLimit::new(&target.queue),
            tenant_keys: target.tenant_keys(),
            target: target.clone(),
            next_source: AtomicU64::new(ORDERED + 1),
            payload_limit: None,
            push_group,
            last_arrival: <_>::default(),
            batch_limits: self.batch_limits.clone(),
        };
        Ok(EndpointSpec { queue: spec, consumer: Arc::new(input), connection_check })
    }

    fn debug(endpoints: Vec<EndpointState>) -> DebugInfo {
        DebugInfo { endpoint: endpoints.into_iter().map(EndpointInfo::from).collect() }
    }
}

impl Target {
    /// Returns whether all data is sent one request at a time. The consumers of a topic or a bucket read data
    /// points in the order of their arrival, and more lanes would only make messages and objects smaller.
    fn is_serial(&self) -> bool {
        self.kind == Kind::Metrics && self.transport != TransportConfig::Direct
    }

    /// Returns whether the data must wait for other nodes. A client that waits for the server's response keeps
    /// its own order.
    fn needs_order(&self) -> bool {
        self.kind == Kind::Metrics && self.queue.ack_mode(&self.retry) == payload::AckMode::Stored
    }

    /// Returns whether the queued request metadata may be more than a tenant.
    fn may_queue_credentials(&self) -> bool {
        match &self.transport {
            TransportConfig::Direct => {
                self.auth.from_origin.iter().any(|header| header.name() != TENANT_HEADER)
            }
            TransportConfig::Kafka(_) | TransportConfig::S3(_) => self.forwards_metadata(),
        }
    }

    /// Returns whether request metadata is queued with the data.
    fn forwards_metadata(&self) -> bool {
        match &self.transport {
            TransportConfig::Direct => !self.auth.from_origin.is_empty(),
            TransportConfig::Kafka(destination) => destination.uses_metadata(),
            TransportConfig::S3(_) => false,
        }
    }

    /// Returns the request metadata that the exporter forwards.
    fn tenant_keys(&self) -> Vec<TenantKey> {
        match &self.transport {
            TransportConfig::Direct => {
                self.auth.from_origin.iter().flat_map(|header| header.tenant_keys()).collect()
            }
            TransportConfig::Kafka(destination) => {
                let names = destination.metadata_names().into_iter();
                names.map(|name| TenantKey::Header(name.as_str().into())).collect()
            }
            TransportConfig::S3(_) => Vec::new(),
        }
    }

    fn options(&self, memory: u64, host: Option<HeaderValue>, content_type: Option<HeaderValue>) -> Options {
        let encoding = match self.compression {
            Compression::Gzip => BodyEncoding::Http(Encoding::Gzip),
            Compression::Zlib | Compression::Deflate => BodyEncoding::Http(Encoding::Deflate),
            Compression::Zstd => BodyEncoding::Http(Encoding::Zstd),
            // Over HTTP, `snappy` means the block format
            // (https://github.com/open-telemetry/opentelemetry-collector/tree/main/config/configcompression).
            Compression::Snappy if self.wire_format == WireFormat::Grpc => BodyEncoding::Snappy,
            Compression::Snappy => BodyEncoding::SnappyBlock,
            Compression::None | Compression::Empty => BodyEncoding::Http(Encoding::Identity),
        };
        // Receivers match `zlib` and `deflate` separately against their `compression_algorithms`.
        let encoding_name =
            if self.compression == Compression::Zlib { Some("zlib") } else { encoding.header() };
        let disk = self.queue.disk_queue.max_bytes;
        Options {
            kind: self.kind,
            wire_format: self.wire_format,
            encoding,
            encoding_name,
            level: self.level,
            timeout: self.timeout,
            host,
            content_type,
            queue: self.queue.clone(),
            capacity: memory + if disk == 0 { delivery::DEFAULT_DISK_BYTES } else { disk },
        }
    }
}

/// Debug information for the UI.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct DebugInfo {
    #[syntax(block)]
    endpoint: Vec<EndpointInfo>,
}

#[derive(Block, Clone, Debug, PartialEq)]
struct EndpointInfo {
    name: String,
    url: String,
    error: String,
    pending_items: usize,
    disk_items: u64,
    disk_bytes: u64,
}

impl From<EndpointState> for EndpointInfo {
    fn from(EndpointState { name, url, error, status }: EndpointState) -> Self {
        let Status { pending_samples: pending_items, disk_samples: disk_items, disk_bytes, .. } = status;
        Self { name, url, error, pending_items, disk_items, disk_bytes }
    }
}

/// Fuzzing entry point for the records of the disk queue, and the frames that transfer them.
#[doc(hidden)]
pub fn fuzz(data: &[u8]) {
    delivery::fuzz_codec::<payload::TelemetryCodec>(data);
    sink::fuzz_frame::<QueuedTelemetry>(data);
}
