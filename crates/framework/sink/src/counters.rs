//! The queue metrics that have no equivalent in Alloy. They carry their endpoint's labels.

use delivery::{Counters, GaugeShare};
use self_metrics::{Error, Metrics};

/// Registers the metrics of an endpoint's queue. `rows` names the items in its payloads.
///
/// # Errors
/// Fails if the metric names are already in use.
pub fn queue_counters(metrics: &Metrics, rows: &str) -> Result<Counters<usize>, Error> {
    let counter = |name: &str, help: String| metrics.counter(&format!("collector_queue_{name}_total"), &help);
    let gauge = |name: &str, help: String| {
        metrics.gauge(&format!("collector_queue_{name}"), &help).map(GaugeShare::from)
    };
    let pending = gauge("pending", format!("Number of unacknowledged {rows} in memory."))?;

    Ok(Counters {
        totals: std::sync::Arc::default(),
        pending: vec![(pending, std::convert::identity)],
        rejected_payloads: counter(
            "refused_batches",
            "Total batches rejected because the queue was full.".to_owned(),
        )?,
        rejected: counter("refused", format!("Total {rows} rejected because the queue was full."))?,
        spilled: counter("spilled", format!("Total {rows} written to disk."))?,
        replayed: counter("replayed", format!("Total {rows} read back from disk."))?,
        disk_full: counter(
            "disk_full_dropped",
            format!("Total {rows} evicted, oldest first, because the disk queue was full."),
        )?,
        corrupt: counter("corrupt", format!("Total {rows} on disk that could not be read."))?,
        corrupt_records: counter("corrupt_records", "Records on disk that could not be read.".to_owned())?,
        disk_errors: counter("disk_errors", "Total failed disk writes.".to_owned())?,
        pauses_expired: counter(
            "pauses_expired",
            "Total source pauses that exceeded their time limit.".to_owned(),
        )?,
        adopted: counter("adopted", format!("Total {rows} received from departing nodes."))?,
        unconfirmed: counter(
            "unconfirmed",
            format!("Number of {rows} that count as failed after a partial write, but may be stored."),
        )?,
        isolated: counter("isolated", format!("Number of {rows} set aside as dead letters."))?,
        partitions: gauge(
            "partitions",
            "Number of separate queues for failing tenants and isolated data.".to_owned(),
        )?,
        queue_bytes: gauge("memory_bytes", "Memory used by the queue, in bytes.".to_owned())?,
        paused: gauge("paused", format!("Number of {rows} held for paused sources."))?,
        disk_bytes: gauge("disk_bytes", "Disk space used by the queue, in bytes.".to_owned())?,
        disk_max_bytes: gauge("disk_max_bytes", "Disk limit of the queue, in bytes.".to_owned())?,
        disk_rows: gauge("disk_pending", format!("Number of {rows} that are on disk and not in memory."))?,
        shards: gauge(
            "shards",
            "Number of shards, which is the maximum number of concurrent requests.".to_owned(),
        )?,
        shards_desired: gauge(
            "shards_desired",
            "Number of shards required by the incoming and outgoing rates.".to_owned(),
        )?,
        oldest_age: gauge(
            "oldest_undelivered_age_seconds",
            format!(
                "Age of the oldest {rows} that the backend has not acknowledged, or 0 if there are none."
            ),
        )?,
        rate_limited: counter(
            "rate_limited_seconds",
            "Total time for which max_bytes_per_second has delayed requests.".to_owned(),
        )?,
    })
}
