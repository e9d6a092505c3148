//! Performs the events that impair a running node or its surroundings.

use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::{Driver, POLL_INTERVAL, Status, TIMEOUT};
use crate::chaos::{Fault, NodeNumber, StepError, Testbed};
use crate::history::{ImpairedNode, Listing, TimeRange};

/// How often the other nodes list their targets while one is silent.
const LISTING_INTERVAL: Duration = Duration::from_millis(400);

impl<T: Testbed> Driver<T> {
    /// Injects a fault, and records when it was in effect.
    pub(super) async fn inject(&self, fault: Fault, for_ms: u64) -> Result<(), StepError> {
        let length = Duration::from_millis(for_ms);

        match fault {
            Fault::Partition(node) | Fault::Stalls(node) => self.silence(node, fault, length).await,
            Fault::ReceiverDown | Fault::ReceiverUnavailable => {
                let _exclusive = self.outage.lock().await;
                self.inject_now(fault, length).await
            }
            _ => self.inject_now(fault, length).await,
        }
    }

    async fn inject_now(&self, fault: Fault, length: Duration) -> Result<(), StepError> {
        let [beginning, end] = describe(fault);
        let from_ms = self.observe(beginning);
        self.testbed.inject(fault, length).await?;
        let span = TimeRange::new(from_ms, self.observe(end));

        let impaired = |node: NodeNumber| ImpairedNode { node: node.to_string(), span };
        let mut history = self.history.lock();
        match fault {
            Fault::ReceiverDown => {
                history.aborts.push(TimeRange::new(from_ms, from_ms));
                history.outages.push(span);
            }
            Fault::ReceiverUnavailable => history.outages.push(span),
            Fault::ExpiredToken(node) => history.denials.push(impaired(node)),
            Fault::SlowTargets(_) => history.slow_targets.push(span),
            Fault::SlowDiscovery(_) | Fault::StaleDiscovery(_) => history.discovery_faults.push(span),
            Fault::Partition(node) => history.partitions.push(impaired(node)),
            Fault::Stalls(node) => history.suspensions.push(impaired(node)),
            Fault::SlowLinks => {}
        }
        Ok(())
    }

    /// Injects a fault that hides a node from its peers. No other step uses the node until it is ready again.
    async fn silence(&self, node: NodeNumber, fault: Fault, length: Duration) -> Result<(), StepError> {
        let Some(since_ms) = self.acquire(node, Status::Impaired).await else { return Ok(()) };

        tokio::select! {
            biased;
            result = self.inject_now(fault, length) => result?,
            () = self.record_listings(node) => {}
        }

        let ready = async {
            while !self.testbed.is_ready(node).await {
                sleep(POLL_INTERVAL).await;
            }
        };
        timeout(TIMEOUT, ready).await.map_err(|_| format!("{node} did not become ready again"))?;

        self.set_status(node, Status::Ready { since_ms });
        Ok(())
    }

    /// Records what the other nodes own until the future is dropped. A target that one of them hands to the
    /// silent node may return without any scrape that shows the move.
    async fn record_listings(&self, silent: NodeNumber) {
        loop {
            for node in (1..=self.schedule.total_nodes()).map(NodeNumber) {
                if node != silent
                    && let Some(targets) = self.testbed.owned_targets(node).await
                {
                    let listing = Listing { node: node.to_string(), at_ms: self.testbed.now_ms(), targets };
                    self.history.lock().listings.push(listing);
                }
            }
            sleep(LISTING_INTERVAL).await;
        }
    }
}

/// Returns the report's texts for the beginning and the end of a fault.
fn describe(fault: Fault) -> [String; 2] {
    let slow = |subject| [format!("{subject} slow"), format!("{subject} fast")];
    let recovered = |node| format!("{node} is no longer impaired");

    match fault {
        Fault::ReceiverDown | Fault::ReceiverUnavailable => {
            ["receiver is down", "receiver is up"].map(str::to_owned)
        }
        Fault::SlowTargets(_) => slow("targets are"),
        Fault::SlowDiscovery(_) => slow("discovery is"),
        Fault::SlowLinks => slow("links are"),
        Fault::ExpiredToken(node) => [format!("receiver denies {node}"), recovered(node)],
        Fault::StaleDiscovery(node) => [format!("discovery fails on {node}"), recovered(node)],
        Fault::Partition(node) => [format!("{node} is cut off"), recovered(node)],
        Fault::Stalls(node) => [format!("{node} stalls"), recovered(node)],
    }
}
