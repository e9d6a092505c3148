//! `prometheus.remote_write`: sends metrics to remote-write endpoints. The `remote_write` crate provides
//! queues, shards, retries and encoding, and [`Writer`] manages the endpoints' lifecycle. This module
//! connects them to the arguments and the input.

mod arguments;
mod destination;
mod forwarding;
mod labeling;
mod moved_series;
mod post;
pub mod sent;
mod series;
mod tenant;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use cluster::Cluster;
use component::{BuildError, Footprint, MetricsReceiver, RuleBlock, Setup, UnstableFeature};
use model::Batch;
use model::flow::{Consume, Samples, Signal as _, Visitor};
use net::{CloudAuthConfig, HttpClientConfig, HttpUrl};
use remote_write::{
    BufferConfig, Config, Content, Delivery, MetadataConfig, Metrics, Payload as _, QueueConfig, QueuedBatch,
    Retention, SendOrder, SettingsHash,
};
use scrape::TargetRegistry;
use sink::{
    EndpointIdentity, EndpointSpec, EndpointState, Order, OrderingSpec, Outputs, ProbeCoverage, PushGroup,
    QueueSpec, Writer,
};
use syntax::Block;
use tokio::runtime::Handle;

pub use arguments::{Arguments, Endpoint};
use forwarding::{Forwarding, ForwardingMetrics};
pub use labeling::{LABELING_FILE, Labeling};
use moved_series::MovedSeries;
use post::Poster;
use sent::{SentSeries, WriterRegistry};
use series::ActiveSeries;

/// Exports of `prometheus.remote_write`.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Exports {
    /// Receiver for the metrics to send.
    #[syntax(required)]
    pub receiver: MetricsReceiver,
}

/// The state that the endpoints of a component share.
pub struct RemoteWrite {
    metrics: Metrics,
    series: Arc<ActiveSeries>,
    sent: Arc<SentSeries>,
    /// Set only in a cluster.
    moved: Option<Arc<MovedSeries>>,
    /// Set only in a cluster.
    forwarding: Option<Forwarding>,
    push_group: PushGroup,
}

/// The configuration of an endpoint.
#[derive(Clone, PartialEq)]
pub struct EndpointConfig {
    endpoint: Endpoint,
    external_labels: BTreeMap<String, String>,
    retention: Option<Retention>,
    /// Whether it is one of several unnamed endpoints with the same URL.
    is_named_by_position: bool,
}

impl EndpointIdentity for EndpointConfig {
    fn name(&self) -> &str {
        &self.endpoint.name
    }

    fn url(&self) -> &HttpUrl {
        &self.endpoint.url
    }
}

impl Writer for RemoteWrite {
    const NAME: &'static str = "prometheus.remote_write";
    /// The number of samples that a large node scrapes in a few seconds.
    const MAX_BUFFERED_ROWS: usize = 5_000_000;
    type Arguments = Arguments;
    type Exports = Exports;
    type Debug = DebugInfo;
    type Input = Samples;
    type Output = Samples;
    type Payload = QueuedBatch;
    type Endpoint = EndpointConfig;

    fn unstable_features(arguments: &Arguments) -> Vec<UnstableFeature> {
        arguments.endpoint.iter().filter_map(Endpoint::unstable_feature).collect()
    }

    fn new(
        arguments: &Arguments,
        setup: &Setup,
        outputs: Arc<Outputs<Samples>>,
    ) -> Result<(Self, impl Consume<Samples> + 'static), BuildError> {
        let metrics = Metrics::register(setup.registry()).map_err(BuildError::new)?;
        let series = Arc::new(ActiveSeries::register(setup.registry()).map_err(BuildError::new)?);
        let cluster = setup.services().get::<Cluster>();
        let push_group = PushGroup::new(setup);
        let moved =
            cluster.as_deref().map(|cluster| MovedSeries::start(cluster, setup.id(), outputs.clone()));

        let sent = Arc::new(SentSeries::default());
        if let Some(registry) = setup.services().get::<WriterRegistry>() {
            registry.register(setup.id(), &sent);
        }

        let local: Arc<dyn Consume<Samples>> = Arc::new(LocalInput {
            series: series.clone(),
            sent: sent.clone(),
            moved: moved.clone(),
            outputs,
        });
        let forwarding_metrics = ForwardingMetrics::register(setup.metrics()).map_err(BuildError::new)?;
        let forwarding = cluster.as_deref().map(|cluster| {
            let group = push_group.clone();
            Forwarding::start(cluster.clone(), setup.id(), group, local.clone(), forwarding_metrics)
        });
        let input = RemoteWriteInput(forwarding.as_ref().map_or(local, Forwarding::input));

        let writer = Self { metrics, series, sent, moved, forwarding, push_group };
        writer.update(arguments);
        Ok((writer, input))
    }

    fn exports(receiver: MetricsReceiver) -> Exports {
        Exports { receiver }
    }

    fn declare_footprint(arguments: &Arguments, footprint: &mut Footprint) {
        arguments.external_labels.iter().for_each(|(name, value)| footprint.add(name, value));
        for endpoint in &arguments.endpoint {
            sink::declare_headers(&endpoint.headers, footprint);
            RuleBlock::declare_footprint(&endpoint.write_relabel_config, footprint);
            if let Some(tenant) = &endpoint.tenant {
                footprint.add("tenant", &tenant.default);
            }
        }
    }

    fn endpoints(arguments: &Arguments) -> Vec<EndpointConfig> {
        let unnamed = arguments.endpoint.iter().filter(|endpoint| endpoint.name.is_empty());
        let is_shared = |url: &HttpUrl| unnamed.clone().filter(|other| other.url == *url).count() > 1;

        let endpoint_config = |endpoint: &Endpoint| EndpointConfig {
            endpoint: endpoint.clone(),
            external_labels: arguments.external_labels.clone(),
            retention: arguments.wal.retention(),
            is_named_by_position: endpoint.name.is_empty() && is_shared(&endpoint.url),
        };
        arguments.endpoint.iter().map(endpoint_config).collect()
    }

    fn client(endpoint_config: &EndpointConfig) -> (&HttpClientConfig, Option<&CloudAuthConfig>) {
        (&endpoint_config.endpoint.http_client, Some(&endpoint_config.endpoint.cloud_auth))
    }

    fn ordering(&self, setup: &Setup) -> Option<OrderingSpec> {
        let targets = setup.services().get::<TargetRegistry>().as_deref().cloned().unwrap_or_default();
        Some(OrderingSpec {
            push_group: self.push_group.clone(),
            remove_unshared: Box::new(move |sources| targets.remove_unshared(sources)),
        })
    }

    fn start(
        &self,
        name: &str,
        endpoint_config: &EndpointConfig,
        dir: &Path,
        setup: &Setup,
    ) -> Result<EndpointSpec<Samples, QueuedBatch>, BuildError> {
        let EndpointConfig { endpoint, external_labels, retention, .. } = endpoint_config;
        let poster = Poster::new(endpoint, setup)?;
        let connection_check = poster.connection_check();
        let mut config = config(name, endpoint, external_labels, dir).map_err(BuildError::new)?;
        config.is_clustered = setup.services().get::<Cluster>().is_some();
        config.retention = *retention;
        let delivery =
            Delivery::start(config, poster, &self.metrics, &Handle::current()).map_err(net::classified)?;
        let write_relabel_config = endpoint.write_relabel_config.clone();
        let labeling = Labeling { external_labels: external_labels.clone(), write_relabel_config };
        // A full or failing disk must not stop the endpoint, which can still send from memory.
        if let Err(error) = labeling.store(dir) {
            tracing::warn!(component_id = setup.id(), %error, "failed to store the labels and rules of the queue");
        }

        let consumer = if endpoint.write_relabel_config.iter().any(modifies_labels) {
            delivery.deduplicating_consumer()
        } else {
            delivery.consumer()
        };

        let queue = describe_queue(name, endpoint_config, dir, delivery);
        Ok(EndpointSpec { queue, consumer, connection_check })
    }

    fn update(&self, arguments: &Arguments) {
        self.sent.configure(arguments);
        self.moved.iter().for_each(|moved| moved.set_labels(&arguments.external_labels));

        let needs_order = arguments.endpoint.iter().any(|endpoint| !endpoint.accepts_out_of_order);
        let is_enabled = arguments.clustering.as_ref().map(|block| block.enabled);
        self.push_group.update(if needs_order { is_enabled } else { Some(false) });
    }

    async fn close(&self) {
        if let Some(forwarding) = &self.forwarding {
            forwarding.close().await;
        }
    }

    fn tick(&self) {
        self.sent.sweep();
        self.moved.iter().for_each(|moved| moved.sweep());
        self.series.update_gauge();
    }

    fn debug(endpoints: Vec<EndpointState>) -> DebugInfo {
        DebugInfo { endpoint: endpoints.into_iter().map(EndpointInfo::from).collect() }
    }
}

/// Returns whether a rule can do more than keep or drop series, and thus make two series equal.
fn modifies_labels(rule: &RuleBlock) -> bool {
    !matches!(rule.action.to_lowercase().as_str(), "keep" | "drop" | "keepequal" | "dropequal")
}

fn describe_queue(
    name: &str,
    config: &EndpointConfig,
    dir: &Path,
    mut delivery: Delivery,
) -> QueueSpec<QueuedBatch> {
    let route = delivery.route();
    let probe = move |tenant: String| {
        let route = route.clone();
        async move { route.probe_tenant(&tenant).await }
    };
    let adapter = delivery.backlog_adapter();
    let tasks = delivery.take_tasks();
    let (queue, metrics) = delivery.into_queue();

    QueueSpec {
        tenant: destination::static_tenant(config),
        tolerance: destination::TOLERANCE,
        coverage: if config.endpoint.tenant.is_some() {
            ProbeCoverage::Partial
        } else {
            ProbeCoverage::Complete
        },
        adapter,
        order: Order::BySource {
            destination: destination::identify(name, config),
            directory: dir.to_owned(),
        },
        tasks,
        ..QueueSpec::new(queue, metrics, probe)
    }
}

fn config(
    name: &str,
    endpoint: &Endpoint,
    external_labels: &BTreeMap<String, String>,
    dir: &Path,
) -> Result<Config, String> {
    let rules = RuleBlock::compile(&endpoint.write_relabel_config)?;
    let (queue, metadata) = (&endpoint.queue_config, &endpoint.metadata_config);
    let static_headers = endpoint.headers.keys().chain(endpoint.http_client.http_headers.keys());
    let static_headers = static_headers.chain(endpoint.http_client.http_header_files.keys());
    let tenant = endpoint.tenant.as_ref().map(|tenant| tenant.config(static_headers)).transpose()?;

    // The values of external labels travel with a backlog, so they may differ. An empty one is no label.
    let present = external_labels.iter().filter(|(_, value)| !value.is_empty());
    let label_names = Vec::from_iter(present.map(|(name, _)| name));
    let labeling = SettingsHash(component::fingerprint((&endpoint.write_relabel_config, label_names)));

    Ok(Config {
        labeling,
        name: name.into(),
        url: endpoint.url.as_written().into(),
        user_agent: net::USER_AGENT.into(),
        external_labels: external_labels
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_str()))
            .collect(),
        relabel: (!rules.is_empty()).then(|| {
            Arc::new(move |labels: &mut model::LabelsBuilder| rules.apply(labels)) as remote_write::Relabel
        }),
        tenant,
        content: Content {
            exemplars: endpoint.send_exemplars,
            native_histograms: endpoint.send_native_histograms,
        },
        encoding: endpoint.encoding()?,
        metadata: metadata.send.then_some(MetadataConfig {
            interval: metadata.send_interval,
            max_per_send: match metadata.max_samples_per_send {
                0 => MetadataConfig::default().max_per_send,
                limit => limit,
            },
        }),
        remote_timeout: endpoint.remote_timeout,
        queue: QueueConfig {
            capacity: queue.capacity.max(1),
            min_shards: queue.min_shards,
            max_shards: queue.max_shards.max(queue.min_shards),
            max_samples_per_send: queue.max_samples_per_send,
            batch_send_deadline: queue.batch_send_deadline.max(Duration::from_millis(1)),
            min_backoff: queue.min_backoff,
            max_backoff: queue.max_backoff.max(queue.min_backoff),
            retry_on_http_429: queue.retry_on_http_429,
            sample_age_limit: queue.sample_age_limit,
            rate_limit: remote_write::RateLimit::rows(queue.max_samples_per_second),
            order: if endpoint.accepts_out_of_order { SendOrder::LiveFirst } else { SendOrder::Strict },
            ..QueueConfig::default()
        },
        buffer: BufferConfig { disk: Some(endpoint.disk_queue.config(dir)), ..BufferConfig::default() },
        retention: None,
        is_clustered: false,
    })
}

/// The component's input.
struct RemoteWriteInput(Arc<dyn Consume<Samples>>);

impl Consume<Samples> for RemoteWriteInput {
    fn consume(&self, batch: Batch) {
        self.0.consume(batch);
    }

    fn walk(&self, (): (), visitor: &mut dyn Visitor) {
        self.0.walk((), visitor);
    }
}

/// The input for the samples that this node sends.
struct LocalInput {
    series: Arc<ActiveSeries>,
    sent: Arc<SentSeries>,
    moved: Option<Arc<MovedSeries>>,
    outputs: Arc<Outputs<Samples>>,
}

impl Consume<Samples> for LocalInput {
    fn consume(&self, mut batch: Batch) {
        let receipt = Samples::take_receipt(&mut batch);
        if !batch.is_exemplars_only() {
            self.series.record(&batch.layout);

            // The slot of a forwarded batch only carries its time of arrival.
            let pushed = QueuedBatch::is_pushed(batch.source).then(|| Batch { slot: None, ..batch.clone() });
            self.sent.record(pushed.as_ref().unwrap_or(&batch));
            self.moved.iter().for_each(|moved| moved.record(&batch));
        }
        self.outputs.consume(Batch { receipt, ..batch });
    }

    fn walk(&self, (): (), visitor: &mut dyn Visitor) {
        self.outputs.walk((), visitor);
        self.moved.iter().for_each(|moved| visitor.state(&**moved));
    }
}

/// The component's debug information.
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
    shards: usize,
    pending_samples: usize,
    disk_samples: u64,
    disk_bytes: u64,
    #[syntax(block)]
    last_rejection: Option<RejectionInfo>,
}

#[derive(Block, Clone, Debug, PartialEq)]
struct RejectionInfo {
    message: String,
    age_seconds: u64,
}

impl From<EndpointState> for EndpointInfo {
    fn from(EndpointState { name, url, error, status }: EndpointState) -> Self {
        Self {
            name,
            url,
            error,
            shards: status.shards,
            pending_samples: status.pending_samples,
            disk_samples: status.disk_samples,
            disk_bytes: status.disk_bytes,
            last_rejection: status.last_rejection.map(|(at, failure)| RejectionInfo {
                message: failure.message.into(),
                age_seconds: at.elapsed().as_secs(),
            }),
        }
    }
}

#[cfg(test)]
mod tests;
