//! Starts the endpoints of an OTLP exporter.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use component::{BuildError, Setup};
use delivery::{Config, OpenedDelivery};
use otlp::Otlp;
use sink::{
    Backlog, EndpointSpec, Order, ProbeCoverage, PushGroup, QueueSpec, TENANT_HEADER, Tolerance,
    TransferScope,
};
use tokio::runtime::Handle;

use super::input::QueueInput;
use super::metrics::{self, BackendMetrics};
use super::payload::{ORDERED, QueuedTelemetry};
use super::protocol::{Sender, WireFormat};
use super::queue_limit::QueueLimit;
use super::redistribute::BackendBalancer;
use super::route::Router;
use super::transport::{ClientSettings, KafkaHistories};
use super::{Target, ordering};
use crate::batch_limit::BatchLimits;

/// What the endpoints of an exporter share.
pub(super) struct Endpoints {
    /// The name of the component.
    pub component: &'static str,
    /// Set for a load balancer.
    pub router: Option<Arc<Router>>,
    /// Set only in a cluster, for an exporter that orders metrics.
    pub push_group: Option<PushGroup>,
    pub kafka_histories: KafkaHistories,
    pub batch_limits: Arc<BatchLimits>,
}

impl Endpoints {
    /// See [`sink::Writer::start`].
    pub fn start(
        &self,
        name: &str,
        target: &Target,
        dir: &Path,
        setup: &Setup,
    ) -> Result<EndpointSpec<Otlp, QueuedTelemetry>, BuildError> {
        let is_grpc = target.wire_format == WireFormat::Grpc;
        let path = (!is_grpc).then(|| net::redacted_path(target.url.parsed()));
        let (sets, counters, metrics) =
            metrics::register(self.component, target, &target.display_url(), path.as_deref(), setup)
                .map_err(BuildError::new)?;
        let backend = self.router.as_ref().map(|_| BackendMetrics::new(&sets.endpoint));
        let backend = backend.transpose().map_err(BuildError::new)?;

        let config = queue_config(target, dir);
        let mut headers = sink::headers(&target.auth.headers).map_err(BuildError::new)?;
        let host = headers.remove(http::header::HOST);
        let content_type = if is_grpc { None } else { headers.remove(http::header::CONTENT_TYPE) };
        let tenant = headers.get(TENANT_HEADER).cloned();
        let options = target.options(config.buffer.memory_bytes as u64, host, content_type);
        let connections = config.queue.max_shards;
        let client = ClientSettings { headers, connections, dir, options: &options, metrics: &metrics };
        let (transport, monitor) = target.connect(client, &self.kafka_histories, setup)?;
        let connection_check = transport.clone().connection_check().with_start(target.probe_start);

        let opened = OpenedDelivery::new(&config, |_| counters).map_err(net::classified)?;
        let endpoint = opened.endpoint().clone();
        metrics.update_queue_gauges(&endpoint.status(), options.capacity);
        let batch_limits = self.batch_limits.clone();
        let sender = Arc::new(Sender { transport, endpoint, metrics, backend, batch_limits, options });
        let input = self.input(target, &sender);

        // The name includes the signal.
        let tolerance = Tolerance::None;
        let order = if input.push_group.is_some() {
            opened.enable_coordination();
            ordering::by_source(TransferScope { name, tenant: tenant.as_ref(), tolerance }, target, dir)
        } else {
            Order::Any
        };

        let delivery = opened.start(sender.clone(), &Handle::current());
        let balancer = self.router.clone().map(|router| BackendBalancer { router, target: target.clone() });
        let has_credentials = target.may_queue_credentials();
        let queue = QueueSpec {
            tenant,
            tolerance,
            coverage: if balancer.is_some() { ProbeCoverage::Backend } else { ProbeCoverage::Partial },
            backlog: if has_credentials { Backlog::OnlyEncrypted } else { Backlog::Transferable },
            order,
            balancer: balancer.map(|balancer| Arc::new(balancer) as _),
            monitor,
            ..QueueSpec::new(delivery, sets, move |headers| sender.clone().probe(headers))
        };
        Ok(EndpointSpec { queue, consumer: Arc::new(input), connection_check })
    }

    fn input(&self, target: &Target, sender: &Sender) -> QueueInput {
        QueueInput {
            queue: sender.endpoint.clone(),
            metrics: sender.metrics.clone(),
            limit: QueueLimit::new(&target.queue),
            tenant_keys: target.tenant_keys(),
            target: target.clone(),
            next_source: AtomicU64::new(ORDERED + 1),
            payload_limit: None,
            push_group: self.push_group.clone().filter(|_| target.needs_order()),
            last_arrival: <_>::default(),
            batch_limits: self.batch_limits.clone(),
        }
    }
}

fn queue_config(target: &Target, dir: &Path) -> Config {
    let mut config = target.queue.config(target.kind, target.url.as_written(), dir, &target.retry);
    if target.is_serial() {
        config.queue.max_shards = 1;
    }
    // Adding shards would take a minute, in which data waits although consumers are idle.
    config.queue.min_shards = config.queue.max_shards;
    config
}
