//! The metrics that exist for each of samples, histograms and exemplars. Their names differ only in the kind.

use prometheus::core::Collector;
use prometheus::{IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Opts};

use super::LABELS;

/// The values of the `reason` label of `…_dropped_total`. The first three are from Prometheus.
const REASONS: [&str; 5] = ["dropped_series", "too_old", UNSUPPORTED, DISK_FULL, CORRUPT];
/// A histogram with custom buckets, which 1.0 cannot represent.
pub(super) const UNSUPPORTED: &str = "nhcb_in_rw1_not_supported";
/// The oldest data, dropped from a full disk.
pub(super) const DISK_FULL: &str = "disk_full";
/// Data that could not be read from disk.
pub(super) const CORRUPT: &str = "corrupt";

/// The families of one kind.
#[derive(Clone)]
pub(super) struct KindFamilies {
    received: IntCounter,
    total: IntCounterVec,
    failed: IntCounterVec,
    retried: IntCounterVec,
    dropped: IntCounterVec,
    pending: IntGaugeVec,
}

/// An endpoint's values of one kind.
#[derive(Clone)]
pub(crate) struct KindMetrics {
    /// The received items, summed over all endpoints.
    pub received: IntCounter,
    /// The sent items, counted for each attempt.
    pub total: IntCounter,
    /// The permanently failed items.
    pub failed: IntCounter,
    /// The retried items.
    pub retried: IntCounter,
    pub dropped_series: IntCounter,
    pub too_old: IntCounter,
    pub pending: IntGauge,
}

/// Returns the name and the description of a family. `kind` replaces the `{}` in `help`.
fn opts(kind: &str, suffix: &str, help: &str) -> Opts {
    Opts::new(format!("prometheus_remote_storage_{kind}_{suffix}"), help.replace("{}", kind))
}

impl KindFamilies {
    /// Creates the families for `kind`, the plural noun in the metric names.
    pub fn new(kind: &str) -> prometheus::Result<Self> {
        let received = opts(kind, "in_total", "Total {} received, counted once per endpoint.");
        let total = opts(kind, "total", "Total {} sent, counted for each attempt.");
        let failed = opts(kind, "failed_total", "Total {} that failed with a non-recoverable error.");
        let retried = opts(kind, "retried_total", "Total {} that were retried after a recoverable error.");
        let dropped = opts(kind, "dropped_total", "Total {} dropped before sending, by reason.");
        let pending = opts(kind, "pending", "Number of {} in memory that the backend has not acknowledged.");

        Ok(Self {
            received: IntCounter::with_opts(received)?,
            total: IntCounterVec::new(total, &LABELS)?,
            failed: IntCounterVec::new(failed, &LABELS)?,
            retried: IntCounterVec::new(retried, &LABELS)?,
            dropped: IntCounterVec::new(dropped, &[LABELS[0], LABELS[1], "reason"])?,
            pending: IntGaugeVec::new(pending, &LABELS)?,
        })
    }

    pub fn collectors(&self) -> Vec<Box<dyn Collector>> {
        let counters = [&self.total, &self.failed, &self.retried, &self.dropped]
            .map(|family| Box::new(family.clone()) as Box<dyn Collector>);
        counters
            .into_iter()
            .chain([Box::new(self.received.clone()) as Box<dyn Collector>, Box::new(self.pending.clone())])
            .collect()
    }

    /// The values of an endpoint.
    pub fn endpoint(&self, label_values: [&str; 2]) -> KindMetrics {
        KindMetrics {
            received: self.received.clone(),
            total: self.total.with_label_values(&label_values),
            failed: self.failed.with_label_values(&label_values),
            retried: self.retried.with_label_values(&label_values),
            dropped_series: self.dropped(label_values, REASONS[0]),
            too_old: self.dropped(label_values, REASONS[1]),
            pending: self.pending.with_label_values(&label_values),
        }
    }

    /// Returns an endpoint's drop counter for one reason.
    pub fn dropped(&self, [name, url]: [&str; 2], reason: &str) -> IntCounter {
        self.dropped.with_label_values(&[name, url, reason])
    }

    /// Removes an endpoint's series.
    pub fn remove(&self, [name, url]: [&str; 2]) {
        // An error means that the series does not exist, which is the goal.
        [&self.total, &self.failed, &self.retried]
            .into_iter()
            .for_each(|family| drop(family.remove_label_values(&[name, url])));
        drop(self.pending.remove_label_values(&[name, url]));
        REASONS.iter().for_each(|reason| drop(self.dropped.remove_label_values(&[name, url, reason])));
    }
}
