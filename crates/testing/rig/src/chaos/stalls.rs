//! Measures how long the nodes and the load test wait for a CPU, so that the verifier can distinguish an
//! overloaded machine from a fault.

use std::collections::HashMap;
use std::convert::Infallible;
use std::time::Duration;

use loadtest::clock::{millis, now_ms};
use loadtest::local_cluster::LocalCluster;
use loadtest::stats::thread_waits;

use crate::history::{Stall, TimeRange};

const PERIOD: Duration = Duration::from_millis(500);

/// Samples until the future is dropped.
pub(super) async fn monitor(cluster: &LocalCluster, mut record: impl FnMut(Stall)) -> Infallible {
    let mut totals = HashMap::new();
    let mut from_ms = now_ms();
    loop {
        tokio::time::sleep(PERIOD).await;
        let span = TimeRange::new(from_ms, now_ms());
        from_ms = span.to_ms;
        // A late timer also reveals a suspended machine, which the scheduler statistics do not show.
        record(Stall { node: None, span, waited_ms: (span.to_ms - span.from_ms - millis(PERIOD)).max(0) });
        for node in cluster.nodes().iter().filter(|node| node.is_alive()) {
            let Some(pid) = node.process().map(|process| process.pid()) else { continue };
            // Threads wait concurrently, so their sum would overstate the delay and excuse real faults.
            let waits = thread_waits(pid).map(|(thread, total)| {
                total.saturating_sub(totals.insert(thread, total).unwrap_or_default())
            });
            let waited_ms = millis(waits.max().unwrap_or_default());
            record(Stall { node: Some(node.name().to_owned()), span, waited_ms });
        }
    }
}
