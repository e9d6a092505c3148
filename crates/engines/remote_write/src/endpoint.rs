//! Assembles a remote write endpoint from its queue, input and sender.

use std::sync::Arc;
use std::time::Duration;

use delivery::{Drained, Endpoint, Opened, StartError, Status, Undelivered};
use model::flow::{Consume, QueueControl, Samples};
use model::{Batch, Labels};
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::task::JoinSet;
use tracing::error;

use crate::backlog::Backlog;
use crate::backlog_receiver::BacklogReceiver;
use crate::batch::{Queued, check};
use crate::config::Config;
use crate::encode::{Content, Encoder, Message, Tally};
use crate::metadata::{self, Families};
use crate::metrics::{EndpointMetrics, Metrics};
use crate::negotiation::Negotiation;
use crate::reports::Reporter;
use crate::send::{Post, Posting, posting};
use crate::sender::{Encoders, Sender};

/// The queue of an endpoint.
pub type EndpointQueue = Endpoint<Queued>;

/// Delivers batches to one endpoint, in order per source and durably if a disk is configured. Requests are
/// retried until the receiver accepts or rejects them. Dropping this value without [`Delivery::shutdown`]
/// loses the data that is only in memory.
pub struct Delivery {
    queue: delivery::Delivery<Queued>,
    /// The task that sends metadata.
    _tasks: JoinSet<()>,
    entrance: Arc<Entrance>,
    external_labels: Labels,
    backlog_receiver: BacklogReceiver,
    shown: Shown,
}

/// Removes the endpoint's metrics on drop.
pub(crate) struct Shown(pub EndpointMetrics);

impl Drop for Shown {
    fn drop(&mut self) {
        self.0.remove();
    }
}

impl Delivery {
    /// Starts an endpoint whose tasks run on `handle`. Only one endpoint may use a name, URL and directory at
    /// a time, so shut down the old endpoint before starting its replacement.
    ///
    /// # Errors
    /// Returns [`StartError`] if the configuration is invalid or the queue directory is unusable.
    pub fn start<P: Post>(
        config: Config,
        post: P,
        metrics: &Metrics,
        handle: &Handle,
    ) -> Result<Self, StartError> {
        Self::start_with(config, posting(post), metrics, handle)
    }

    fn start_with(
        config: Config,
        post: Posting,
        metrics: &Metrics,
        handle: &Handle,
    ) -> Result<Self, StartError> {
        config.validate()?;
        let mut own = None;
        let opened = Opened::new(&config.of_queue(), |url| {
            let metrics = metrics.endpoint(&config.name, url);
            metrics.resume();
            let counters = metrics.counters(config.content);
            own = Some(metrics);
            counters
        })?;
        let metrics = own.unwrap_or_else(|| metrics.endpoint(&config.name, "")); // always `Some`
        show_limits(&metrics, &config);
        if config.is_clustered {
            opened.coordinate();
        }
        let endpoint = opened.endpoint().clone();
        let families = Arc::new(Families::default());
        let reporter = Arc::new(Reporter::new(&endpoint, metrics.clone()));
        let entrance = Arc::new(Entrance {
            endpoint,
            reporter: reporter.clone(),
            families: config.metadata.is_some().then(|| families.clone()),
            content: config.content,
            metrics: metrics.clone(),
        });
        let backlog_receiver = BacklogReceiver::new(entrance.clone());
        let external_labels = config.external_labels.clone();
        let sender = Arc::new(sender(config, post, reporter, families));
        let mut tasks = JoinSet::new();
        if let Some(config) = sender.config.metadata.clone() {
            tasks.spawn_on(metadata::run(sender.clone(), config), handle);
        }
        let queue = opened.start(sender, handle);
        let shown = Shown(metrics);
        Ok(Self { queue, _tasks: tasks, entrance, external_labels, backlog_receiver, shown })
    }

    /// Returns the input for batches. After shutdown, it drops and counts them.
    #[must_use]
    pub fn consumer(&self) -> Arc<dyn Consume<Samples>> {
        self.entrance.clone()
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

    /// Returns the receiver for the backlog of the same endpoint on a departing node.
    #[must_use]
    pub fn backlog_receiver(&self) -> BacklogReceiver {
        self.backlog_receiver.clone()
    }

    /// Stops accepting data, flushes the queue and stops. See [`delivery::Delivery::shutdown`].
    pub async fn shutdown(self, deadline: Duration) -> Drained {
        self.queue.shutdown(deadline).await
    }

    /// Shuts down an endpoint whose backlog other nodes can take over. Held data is not sent, and becomes
    /// part of the backlog.
    pub async fn shutdown_for_others(self, deadline: Duration) -> Backlog {
        let endpoint = self.queue.endpoint().clone();
        // Isolated samples stay on this node's disk.
        let Undelivered { drained, log, .. } = self.queue.shutdown_for_others(deadline).await;
        Backlog::new(endpoint, self.shown, self.external_labels, log, drained)
    }
}

fn show_limits(metrics: &EndpointMetrics, config: &Config) {
    metrics.shard_capacity.set(config.queue.capacity as i64);
    metrics.max_samples_per_send.set(config.queue.max_samples_per_send as i64);
    metrics.shards_min.set(config.queue.min_shards as i64);
    metrics.shards_max.set(config.queue.max_shards as i64);
    metrics.message_version.set(if config.dialect.message == Message::V2 { 2 } else { 1 });
}

fn sender(config: Config, post: Posting, reporter: Arc<Reporter>, families: Arc<Families>) -> Sender {
    let encoder = |message| {
        let (external, relabel) = (config.external_labels.clone(), config.relabel.clone());
        Encoder::new(external, relabel, config.content, message, config.queue.max_samples_per_send)
    };
    Sender {
        encoders: Encoders { v1: encoder(Message::V1), v2: encoder(Message::V2) },
        negotiation: Negotiation::new(config.dialect),
        reporter,
        families,
        post,
        templates: Mutex::default(),
        config,
    }
}

/// The input of the queue.
pub(crate) struct Entrance {
    pub endpoint: Arc<Endpoint<Queued>>,
    /// The metadata of incoming series, if metadata requests are enabled.
    pub families: Option<Arc<Families>>,
    content: Content,
    reporter: Arc<Reporter>,
    pub metrics: EndpointMetrics,
}

impl Entrance {
    /// Records the metadata of the batch's families.
    pub fn note_families(&self, batch: &Batch) {
        if let Some(families) = &self.families {
            families.note(&batch.layout);
        }
    }
}

impl Consume<Samples> for Entrance {
    fn consume(&self, batch: Batch) {
        if let Err(what) = check(&batch) {
            error!(
                remote_name = &*self.endpoint.name,
                series = batch.layout.len(),
                values = batch.values.len(),
                %what, "dropping a batch that does not match its series layout"
            );
            return;
        }
        if batch.is_empty() {
            return;
        }
        let own = batch.timestamps.as_ref().and_then(|all| all.iter().copied().max());
        let latest = own.unwrap_or(batch.timestamp);
        let tally = Tally::of(&batch);
        if tally.histograms > 0 && !self.content.native_histograms {
            self.reporter.histograms_disabled(tally.histograms);
        }
        let came = self.content.of(tally);
        self.note_families(&batch);
        if self.endpoint.take(Queued(batch)) {
            self.metrics.count(came, |kind| &kind.came);
            EndpointMetrics::raise(&self.metrics.highest, latest);
            EndpointMetrics::raise(&self.metrics.highest_in, latest);
        }
    }

    fn queues(&self, (): (), visit: &mut dyn FnMut(&dyn QueueControl)) {
        visit(&*self.endpoint);
    }
}
