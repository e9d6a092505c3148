//! The metrics of the exporter.

use component::{BuildError, Setup};
use otlp::Kind;
use prometheus::{IntCounter, IntGauge};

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
        let ungrouped = setup.metrics().counter(
            "collector_exporter_file_ungrouped_resources_total",
            "Number of resources that were dropped because they lack the attribute of group_by.",
        );
        let backlog_bytes = setup.metrics().gauge(
            "collector_exporter_file_backlog_bytes",
            "Size of the data that waits in the storage directory because its file cannot be written.",
        );

        Ok(Self {
            sent: ItemCounters::new(metrics, "sent", "successfully sent to destination.")?,
            failed: ItemCounters::new(
                metrics,
                "send_failed",
                "that could not be delivered to the destination.",
            )?,
            dropped: ItemCounters::new(
                metrics,
                "enqueue_failed",
                "that could not be added to the sending queue.",
            )?,
            ungrouped: ungrouped.map_err(BuildError::new)?,
            backlog_bytes: backlog_bytes.map_err(BuildError::new)?,
        })
    }
}
