//! Waits until the nodes deliver what they will deliver during the scenario.

use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::EngineError;
use crate::local_cluster::LocalCluster;
use crate::targets::Targets;
use crate::verifier::{Pipeline, Verifier};

/// The timeout for the first samples after all nodes are ready, in addition to two intervals.
const FIRST_SAMPLES_TIMEOUT: Duration = Duration::from_secs(30);
/// The time allowed for a scrape and a request in flight.
const IN_FLIGHT_MARGIN: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

pub(super) struct WarmUp<'a> {
    pub(super) targets: &'a Targets,
    pub(super) verifier: &'a Verifier,
    pub(super) cluster: &'a LocalCluster,
    pub(super) interval: Duration,
}

impl WarmUp<'_> {
    /// Waits for a sample from every target.
    pub(super) async fn wait_for_all_targets(&self) -> Result<(), EngineError> {
        if wait(self.timeout(), || self.verifier.targets_seen() >= self.targets.listed_count()).await {
            return Ok(());
        }
        Err(self.no_samples(self.verifier.targets_seen()))
    }

    /// Lets the verifier learn what a user's pipeline forwards. Returns a note if some jobs do not scrape.
    pub(super) async fn learn(&self, pipeline: Pipeline, jobs: usize) -> Result<Option<String>, EngineError> {
        let listed = self.targets.listed_count();
        let count_scraped =
            || self.targets.listed().filter(|target| self.targets.served(*target) > 0).count();
        wait(self.timeout(), || count_scraped() == listed).await;

        let scraped = count_scraped();
        if scraped == 0 || (scraped < listed && jobs == 1) {
            return Err(self.no_samples(scraped));
        }

        // With aggregation, only the second sample of a series shows that it is not downsampled.
        sleep(self.interval.min(pipeline.window) + pipeline.batch_deadline + IN_FLIGHT_MARGIN).await;

        let limit = self.timeout() + 2 * pipeline.window;
        if !wait(limit, || self.verifier.totals().samples > 0).await {
            return Err(EngineError::NothingForwarded(limit));
        }
        self.verifier.learn_writers(listed);

        Ok((scraped < listed).then(|| {
            format!("only {scraped} of {listed} targets are tested: some jobs do not scrape their share")
        }))
    }

    fn timeout(&self) -> Duration {
        FIRST_SAMPLES_TIMEOUT + 2 * self.interval
    }

    fn no_samples(&self, received: usize) -> EngineError {
        let log = self.cluster.node(0).map(|node| node.log_tail()).unwrap_or_default();
        EngineError::NoSamples {
            received,
            targets: self.targets.listed_count(),
            timeout: self.timeout(),
            log,
        }
    }
}

/// Returns whether the condition became true in time.
async fn wait(limit: Duration, is_met: impl Fn() -> bool) -> bool {
    let polling = async {
        while !is_met() {
            sleep(POLL_INTERVAL).await;
        }
    };
    timeout(limit, polling).await.is_ok()
}
