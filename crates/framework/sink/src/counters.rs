//! The queue metrics that have no equivalent in Alloy. They carry their endpoint's labels.

use delivery::{Counters, GaugeShare, Pending};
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
    let help = format!("How many {rows} are in memory and not acknowledged.");
    let pending = metrics.gauge("collector_queue_pending", &help)?;
    Ok(Counters {
        pending: Pending::new(move |count| pending.set(count as i64)),
        refused_payloads: counter("refused_batches", "Batches for which there was no room.".to_owned())?,
        refused: counter("refused", format!("How many {rows} there was no room for."))?,
        spilled: counter("spilled", format!("How many {rows} were written to disk."))?,
        replayed: counter("replayed", format!("How many {rows} were read back from disk."))?,
        disk_full: counter(
            "disk_full_dropped",
            format!("How many {rows} were dropped as the oldest on a full disk."),
        )?,
        corrupt: counter("corrupt", format!("How many {rows} on disk could not be read."))?,
        corrupt_records: counter("corrupt_records", "Records on disk that could not be read.".to_owned())?,
        disk_errors: counter("disk_errors", "Failed attempts to write to disk.".to_owned())?,
        pauses_expired: counter("pauses_expired", "Sources that were paused for too long.".to_owned())?,
        adopted: counter("adopted", format!("How many {rows} were taken over from nodes that left."))?,
        unconfirmed: counter(
            "unconfirmed",
            format!("Number of {rows} in partially rejected requests that the response did not account for."),
        )?,
        isolated: counter("isolated", format!("Number of {rows} moved to the isolation queue."))?,
        partitions: gauge(
            "partitions",
            "Number of separate queues for failing tenants and isolated data.".to_owned(),
        )?,
        queue_bytes: gauge("memory_bytes", "Bytes of memory that the queue takes.".to_owned())?,
        paused: gauge("paused", format!("How many {rows} of paused sources are kept back."))?,
        disk_bytes: gauge("disk_bytes", "Bytes that the queue takes on disk.".to_owned())?,
        disk_max_bytes: gauge("disk_max_bytes", "Bytes that the queue may take on disk.".to_owned())?,
        disk_rows: gauge("disk_pending", format!("How many {rows} are on disk and not in memory."))?,
        shards: gauge("shards", "Requests that may be under way at a time.".to_owned())?,
        shards_desired: gauge(
            "shards_desired",
            "Shards that the rates of what comes and goes ask for.".to_owned(),
        )?,
    })
}
