//! The metrics that all Kafka sources have.

use std::time::{Instant, SystemTime, UNIX_EPOCH};

use prometheus::{GaugeVec, IntCounterVec};
use self_metrics::Metrics;
use self_metrics::{AccountEntry, LossCause, items};

use crate::topics::TopicPartition;

/// Why records were not read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SkipReason {
    /// The broker deleted them first.
    Retention,
    /// Their batch is corrupt or too large.
    Unreadable,
}

/// The metrics of a component's consumers. Each assigned partition has its own gauges.
#[derive(Clone)]
pub struct ConsumerMetrics {
    lag: GaugeVec,
    last_fetch: GaugeVec,
    skipped: IntCounterVec,
}

impl ConsumerMetrics {
    /// Registers the metrics, or returns those that the component already has.
    ///
    /// # Errors
    /// Fails if a name is registered with another type.
    pub fn new(metrics: &Metrics) -> Result<Self, prometheus::Error> {
        Ok(Self {
            lag: metrics.gauges(
                "collector_source_kafka_lag_messages",
                "Messages of an assigned partition that are not yet delivered or on disk.",
                &["topic", "partition"],
            )?,
            last_fetch: metrics.gauges(
                "collector_source_kafka_last_fetch_timestamp_seconds",
                "Time of the last successful fetch of an assigned partition, or of its assignment.",
                &["topic", "partition"],
            )?,
            skipped: metrics.loss_counters(
                "collector_source_kafka_skipped_messages_total",
                "Messages that were deleted before they were read, or whose batch is corrupt or too large.",
                &["topic", "reason"],
                AccountEntry::lost(items::MESSAGES, LossCause::Unread),
            )?,
        })
    }

    /// Creates the counters at zero, so that `increase` sees their first change.
    pub(super) fn add_partition(&self, id: &TopicPartition) {
        self.count_skipped(id, SkipReason::Retention, 0);
        self.count_skipped(id, SkipReason::Unreadable, 0);
    }

    pub(super) fn update_partition(&self, id: &TopicPartition, lag: Option<i64>, last_fetch: Instant) {
        let partition = id.partition.to_string();
        let labels = [&*id.topic, &partition];

        if let Some(lag) = lag {
            self.lag.with_label_values(&labels).set(lag as f64);
        }

        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        self.last_fetch
            .with_label_values(&labels)
            .set(now.saturating_sub(last_fetch.elapsed()).as_secs_f64());
    }

    pub(super) fn remove_partition(&self, id: &TopicPartition) {
        let partition = id.partition.to_string();
        for gauges in [&self.lag, &self.last_fetch] {
            // The partition may have been revoked before its first update.
            drop(gauges.remove_label_values(&[&*id.topic, &partition]));
        }
    }

    pub(super) fn count_skipped(&self, id: &TopicPartition, reason: SkipReason, messages: u64) {
        let reason = match reason {
            SkipReason::Retention => "retention",
            SkipReason::Unreadable => "unreadable",
        };
        self.skipped.with_label_values(&[&*id.topic, reason]).inc_by(messages);
    }
}
