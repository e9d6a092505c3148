//! The metrics of the exporter.

use component::Metrics as MetricSet;
use component::{BuildError, Setup};
use model::flow::Signal;
use otlp::Kind;
use prometheus::{IntCounter, IntGauge};
use self_metrics::Fate;
use self_metrics::{AccountEntry, LossCause, items};

use crate::own_metrics::Identified;

/// Counters of items, indexed by signal.
pub(super) struct ItemCounters(Vec<IntCounter>);

impl ItemCounters {
    fn new(metrics: &Identified, outcome: &str, help: &str) -> Result<Self, BuildError> {
        let counters = Kind::ALL.into_iter().map(|kind| {
            let help = format!("Number of {} {help}", kind.items().replace('_', " "));
            metrics.counter(&format!("otelcol_exporter_{outcome}_{}_total", kind.items()), &help)
        });
        counters.collect::<Result<Vec<_>, _>>().map(Self).map_err(BuildError::new)
    }

    /// Adds the counts to the account of the component.
    fn counting_as(self, fate: Fate, metrics: &MetricSet) -> Self {
        for (counter, items) in self.0.iter().zip(otlp::Otlp::ITEMS_BY_KIND) {
            metrics.account().track(AccountEntry::new(items.name(), fate), counter);
        }
        self
    }

    pub fn add(&self, kind: Kind, items: usize) {
        self.0[kind as usize].inc_by(items as u64);
    }
}

/// The metrics of one exporter.
pub(super) struct Metrics {
    pub sent: ItemCounters,
    pub failed: ItemCounters,
    pub dropped: ItemCounters,
    pub ungrouped: IntCounter,
    pub backlog_bytes: IntGauge,
}

impl Metrics {
    /// Registers the metrics.
    pub fn new(metrics: &Identified, setup: &Setup) -> Result<Self, BuildError> {
        let ungrouped = setup.metrics().loss_counter(
            "collector_exporter_file_ungrouped_resources_total",
            "Number of resources that were dropped because they lack the attribute of group_by.",
            AccountEntry::lost(items::MESSAGES, LossCause::Invalid),
        );
        let backlog_bytes = setup.metrics().gauge(
            "collector_exporter_file_backlog_bytes",
            "Size of the data that waits in the storage directory because its file cannot be written.",
        );

        Ok(Self {
            sent: ItemCounters::new(metrics, "sent", "successfully sent to destination.")?
                .counting_as(Fate::Delivered, setup.metrics()),
            failed: ItemCounters::new(
                metrics,
                "send_failed",
                "that could not be delivered to the destination.",
            )?
            .counting_as(Fate::Lost(LossCause::Stopped), setup.metrics()),
            dropped: ItemCounters::new(
                metrics,
                "enqueue_failed",
                "that could not be added to the sending queue.",
            )?
            .counting_as(Fate::Lost(LossCause::QueueFull), setup.metrics()),
            ungrouped: ungrouped.map_err(BuildError::new)?,
            backlog_bytes: backlog_bytes.map_err(BuildError::new)?,
        })
    }
}
