//! Assembles a remote write endpoint from its queue, input and sender.

use std::sync::Arc;
use std::time::Duration;

use delivery::{DrainResult, Endpoint, OpenedDelivery, Payload as _, StartError, Status};
use model::flow::{Consume, QueueControl as _, Samples, Signal as _, Visitor};
use model::{Batch, Labels};
use model::{Receipt, SharedReceipts};
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::task::JoinSet;
use tracing::error;
use transfer::Adapter;

use crate::backlog::BacklogAdapter;
use crate::batch::{QueuedBatch, validate_batch};
use crate::config::Config;
use crate::encode::{Content, Encoder, Message, OutgoingLabels, Tally};
use crate::metadata::{self, FamilyTracker};
use crate::metrics::{EndpointMetrics, Metrics};
use crate::negotiation::Negotiation;
use crate::reports::Reporter;
use crate::retention::{Retention, now_millis};
use crate::route::Route;
use crate::rules::{Deduplicator, WriteRules};
use crate::send::{BoxedPost, Post, box_post};
use crate::sender::{Encoders, Sender};
use crate::tenants::{LabelRemoval, Router};

/// The queue of an endpoint.
pub type EndpointQueue = Endpoint<QueuedBatch>;

/// Delivers batches to one endpoint, in order per source and durably if a disk is configured. Requests are
/// retried until the receiver accepts or rejects them. Dropping this value without [`Delivery::shutdown`]
/// loses the data that is only in memory.
pub struct Delivery {
    queue: delivery::Delivery<QueuedBatch>,
    /// The task that sends metadata.
    tasks: JoinSet<()>,
    input: Arc<EndpointInput>,
    rules: Option<Arc<WriteRules>>,
    route: Route,
    metrics_guard: MetricsGuard,
}

/// Removes the endpoint's metrics on drop.
pub struct MetricsGuard(EndpointMetrics);

impl Drop for MetricsGuard {
    fn drop(&mut self) {
        self.0.remove();
    }
}

impl Delivery {
    /// Starts an endpoint whose tasks run on `handle`. Only one endpoint may use a name, URL and directory at
    /// a time, so shut down the old endpoint before starting its replacement. The configuration must have
    /// passed [`Config::validate`].
    ///
    /// # Errors
    /// Returns [`StartError`] if the queue directory is unusable.
    pub fn start<P: Post>(
        config: Config,
        post: P,
        metrics: &Metrics,
        handle: &Handle,
    ) -> Result<Self, StartError> {
        Self::start_with(config, box_post(post), metrics, handle)
    }

    fn start_with(
        config: Config,
        post: BoxedPost,
        metrics: &Metrics,
        handle: &Handle,
    ) -> Result<Self, StartError> {
        let mut endpoint_metrics = None;
        let opened = OpenedDelivery::new(&config.queue_config(), |url| {
            let metrics = metrics.endpoint(&config.name, url);
            metrics.restore_previous_values();
            let counters = metrics.counters(config.content);
            endpoint_metrics = Some(metrics);
            counters
        })?;

        let metrics = endpoint_metrics.unwrap_or_else(|| metrics.endpoint(&config.name, "")); // always `Some`
        set_limit_metrics(&metrics, &config);
        if config.is_clustered {
            opened.enable_coordination();
        }

        let endpoint = opened.endpoint().clone();
        let families = Arc::new(FamilyTracker::default());
        let reporter = Arc::new(Reporter::new(&endpoint, metrics.clone()));
        let outgoing = OutgoingLabels::new(config.external_labels.clone(), config.relabel.clone());
        let router = config.tenant.clone().map(|tenant| Arc::new(Router::new(tenant, outgoing.clone())));
        let input = Arc::new(EndpointInput {
            endpoint,
            reporter: reporter.clone(),
            families: config.metadata.is_some().then(|| families.clone()),
            router: router.clone(),
            retention: config.retention,
            last_push: Mutex::default(),
            content: config.content,
            metrics: metrics.clone(),
        });

        let sender = Arc::new(sender(config, &outgoing, post, reporter, families, router));
        let mut tasks = JoinSet::new();
        if let Some(config) = sender.config.metadata.clone() {
            tasks.spawn_on(attribution::inherit(metadata::run(sender.clone(), config)), handle);
        }

        let route = Route(sender.clone());
        let queue = opened.start(sender, handle);
        let metrics_guard = MetricsGuard(metrics);
        Ok(Self { queue, tasks, input, rules: outgoing.rules().cloned(), route, metrics_guard })
    }

    /// Returns the input for batches. After shutdown, it drops and counts them.
    #[must_use]
    pub fn consumer(&self) -> Arc<dyn Consume<Samples>> {
        self.input.clone()
    }

    /// Like [`Delivery::consumer`], but drops the samples that write relabeling makes equal to another one.
    #[must_use]
    pub fn deduplicating_consumer(&self) -> Arc<dyn Consume<Samples>> {
        match self.rules.clone() {
            Some(rules) => Arc::new(Deduplicator { rules, next: self.consumer() }),
            None => self.consumer(),
        }
    }

    /// Returns the queue, for the ordering across a cluster.
    #[must_use]
    pub fn queue(&self) -> Arc<EndpointQueue> {
        self.queue.endpoint().clone()
    }

    /// Sends the queued data without waiting for requests to fill. Returns immediately.
    pub fn flush(&self) {
        self.queue.endpoint().flush();
    }

    /// Returns the status of the endpoint.
    #[must_use]
    pub fn status(&self) -> Status {
        self.queue.endpoint().status()
    }

    /// Returns the adapter for exchanging backlogs with other nodes.
    #[must_use]
    pub fn backlog_adapter(&self) -> Arc<dyn Adapter<QueuedBatch>> {
        Arc::new(BacklogAdapter::new(self.input.clone(), self.route.0.clone()))
    }

    /// Returns the way to the receiver.
    #[must_use]
    pub fn route(&self) -> Route {
        self.route.clone()
    }

    /// Stops accepting data, flushes the queue and stops. See [`delivery::Delivery::shutdown`].
    pub async fn shutdown(self, deadline: Duration) -> DrainResult {
        self.queue.shutdown(deadline).await
    }

    /// Hands over the task that sends metadata, so that it outlasts [`Delivery::into_queue`].
    #[must_use]
    pub fn take_tasks(&mut self) -> JoinSet<()> {
        std::mem::take(&mut self.tasks)
    }

    /// Stops sending metadata, and returns the queue so that the caller can shut it down. The endpoint's
    /// metrics stay exposed until the guard is dropped.
    #[must_use]
    pub fn into_queue(self) -> (delivery::Delivery<QueuedBatch>, MetricsGuard) {
        (self.queue, self.metrics_guard)
    }
}

fn set_limit_metrics(metrics: &EndpointMetrics, config: &Config) {
    metrics.shard_capacity.set(config.queue.capacity as i64);
    metrics.max_samples_per_send.set(config.queue.max_samples_per_send as i64);
    metrics.shards_min.set(config.queue.min_shards as i64);
    metrics.shards_max.set(config.queue.max_shards as i64);
    metrics.message_version.set(if config.encoding.message == Message::V2 { 2 } else { 1 });
}

fn sender(
    config: Config,
    outgoing: &OutgoingLabels,
    post: BoxedPost,
    reporter: Arc<Reporter>,
    families: Arc<FamilyTracker>,
    router: Option<Arc<Router>>,
) -> Sender {
    let (encoders, tenant_encoders) = match config.tenant.as_ref().filter(|tenant| tenant.drop_label) {
        Some(tenant) => {
            let removing = |removal| {
                let relabel = tenant.with_label_removal(config.relabel.clone(), removal);
                new_encoders(&config, &OutgoingLabels::new(config.external_labels.clone(), Some(relabel)))
            };
            (removing(LabelRemoval::OnlyDefaultValue), Some(removing(LabelRemoval::AnyValue)))
        }
        None => (new_encoders(&config, outgoing), None),
    };

    Sender {
        encoders,
        tenant_encoders,
        verbatim_encoders: new_encoders(&config, &OutgoingLabels::new(Labels::empty(), None)),
        router,
        negotiation: Negotiation::new(config.encoding),
        reporter,
        families,
        client: post,
        templates: Mutex::default(),
        histograms_resume_at: Mutex::default(),
        config,
    }
}

fn new_encoders(config: &Config, outgoing: &OutgoingLabels) -> Encoders {
    let max_samples = config.queue.max_samples_per_send;
    let encoder = |message| Encoder::with_outgoing(outgoing.clone(), config.content, message, max_samples);

    Encoders { v1: encoder(Message::V1).joining_small_batches(), v2: encoder(Message::V2) }
}

/// The input of the queue.
pub(crate) struct EndpointInput {
    pub endpoint: Arc<Endpoint<QueuedBatch>>,
    /// The metadata of incoming series, if metadata requests are enabled.
    pub families: Option<Arc<FamilyTracker>>,
    router: Option<Arc<Router>>,
    retention: Option<Retention>,
    /// The arrival time of the latest batch of a shared push source.
    last_push: Mutex<i64>,
    content: Content,
    reporter: Arc<Reporter>,
    pub metrics: EndpointMetrics,
}

impl EndpointInput {
    /// Sets the arrival time of a batch, and records its metadata unless it belongs to a tenant.
    pub fn record_arrival(&self, queued: &mut QueuedBatch) {
        let QueuedBatch(batch, envelope) = queued;
        if let Some(retention) = self.retention.filter(|_| !QueuedBatch::is_pushed(batch.source)) {
            envelope.arrival_time = retention.arrival_time(batch, now_millis());
        }
        if let Some(families) = &self.families
            && self.router.is_none()
            && envelope.tenant.is_none()
        {
            families.record(&batch.layout);
        }
    }

    /// Enqueues a batch with a clone of `receipt`, and returns its contents.
    fn enqueue(&self, mut queued: QueuedBatch, receipt: &Receipt) -> Tally {
        let batch = &queued.0;
        let latest_row_timestamp = batch.timestamps.as_ref().and_then(|all| all.iter().copied().max());
        let latest = latest_row_timestamp.unwrap_or(batch.timestamp);

        let tally = Tally::from_batch(batch);
        if tally.histograms > 0 && !self.content.native_histograms {
            let advice = "remove send_native_histograms = false to send them";
            self.reporter.report_disabled_histograms(tally.histograms, advice);
        }

        queued.1.receipts = SharedReceipts::new([receipt.clone()]);
        queued.1.is_protected = queued.1.receipts.is_tracked();
        if queued.0.slot.is_some() && !QueuedBatch::is_pushed(queued.0.source) {
            self.endpoint.reserve_share_of_scrapes();
        }

        self.record_arrival(&mut queued);
        if self.enqueue_in_order(queued) {
            self.metrics.count(self.content.filter(tally), |kind| &kind.received);
            EndpointMetrics::set_max_timestamp(&self.metrics.highest, latest);
            EndpointMetrics::set_max_timestamp(&self.metrics.highest_in, latest);
            if self.metrics.first_in.get() <= 0.0 {
                EndpointMetrics::set_max_timestamp(&self.metrics.first_in, latest);
            }
        }
        tally
    }

    /// Gives a pushed batch an arrival time and enqueues any batch. Those times follow the order of the queue,
    /// except for batches that were [delayed on their way](QueuedBatch::arriving_by).
    fn enqueue_in_order(&self, mut queued: QueuedBatch) -> bool {
        if !QueuedBatch::is_pushed(queued.0.source) {
            return self.endpoint.enqueue(queued);
        }

        let mut last_push = self.last_push.lock();
        *last_push = now_millis().max(*last_push);
        queued.1.arrival_time = Some(queued.0.slot.map_or(*last_push, |slot| slot.start.min(*last_push)));
        self.endpoint.enqueue(queued)
    }

    /// Enqueues one batch per tenant, and counts the series that write relabeling drops.
    fn enqueue_by_tenant(&self, router: &Router, batch: Batch, receipt: &Receipt) {
        let mut dropped = Tally::from_batch(&batch);
        let slot = batch.slot;
        let routed = router.route(batch, self.families.is_some());
        if routed.fallbacks > 0 {
            self.reporter.report_tenant_fallbacks(routed.fallbacks);
        }
        for mut queued in routed.batches {
            queued.0.slot = slot;
            dropped -= self.enqueue(queued, receipt);
        }
        let dropped = self.content.filter(dropped);
        self.metrics.count(dropped, |kind| &kind.received);
        self.metrics.count(dropped, |kind| &kind.dropped_series);
    }
}

impl Consume<Samples> for EndpointInput {
    fn consume(&self, mut batch: Batch) {
        // The queue clones and slices its batches, so their envelopes hold the receipt.
        let receipt = Samples::take_receipt(&mut batch);

        if let Err(part) = validate_batch(&batch) {
            error!(
                remote_name = &*self.endpoint.name,
                series = batch.layout.len(),
                values = batch.values.len(),
                %part, "dropping a batch that does not match its series layout"
            );
        } else if !batch.is_empty() {
            match &self.router {
                Some(router) => self.enqueue_by_tenant(router, batch, &receipt),
                None => _ = self.enqueue(batch.into(), &receipt),
            }
        }
        receipt.acknowledge();
    }

    fn walk(&self, (): (), visitor: &mut dyn Visitor) {
        visitor.queue(&*self.endpoint);
    }
}
