//! Withholds the staleness markers of the series that another target with the same labels continues.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use model::{Batch, Labels};
use tokio::time::{sleep, timeout};

use crate::engine::Shared;
use crate::engine::task::forward_batches;
use crate::target::Target;
use crate::target::continuation::{EndedTarget, ScrapedSeries};

/// The delays between the checks of waiting markers, in seconds. Together they cover the first scrape of a
/// new target at the default interval. The markers are sent after the last one.
const CHECK_DELAYS: [u64; 9] = [0, 1, 2, 4, 8, 15, 15, 15, 15];
/// How long the samples of a scrape wait for the series of a target on another node. Its markers cannot wait
/// alone, because the next scrape would overtake them.
const QUERY_TIMEOUT: Duration = Duration::from_secs(1);

/// Returns the targets of any job that have the labels of `target` and write to the same receivers.
pub(super) fn with_equal_labels(shared: &Shared, target: &EndedTarget<'_>) -> Vec<Arc<Target>> {
    let mut targets = shared.deps.slots.continuing_targets(target);
    targets.extend(shared.current.lock().builder.continuing_targets(target));
    targets
}

/// Removes from the batches of a scrape the markers of the series that `siblings` had in their last scrape.
pub(super) async fn omit_continued(
    shared: &Shared,
    labels: &Labels,
    siblings: &[Arc<Target>],
    batches: Vec<Batch>,
) -> Vec<Batch> {
    let mut series = ScrapedSeries::default();
    series.add_local(siblings);

    let missing = series.missing_keys(siblings);
    if !missing.is_empty()
        && let Some(query) = shared.deps.slots.query_series(labels, missing)
    {
        series.0.extend(timeout(QUERY_TIMEOUT, query).await.unwrap_or_default().0);
    }

    series.filter_scrape(batches, siblings)
}

/// Sends the markers of the series that no other target continues. They wait if a target with the same labels
/// is on another node, or has yet to be scraped.
pub(super) fn forward_markers(shared: &Arc<Shared>, ended: &EndedTarget<'_>, markers: Vec<Batch>) {
    if markers.is_empty() {
        return;
    }

    let mut pending = PendingMarkers {
        shared: shared.clone(),
        key: ended.key,
        labels: ended.labels.clone(),
        url: ended.url.map(Box::from),
        markers,
        others: Vec::new(),
        series: ScrapedSeries::default(),
    };
    if pending.check_locally().is_empty() {
        pending.send();
    } else {
        attribution::spawn(pending.wait_and_send());
    }
}

struct PendingMarkers {
    shared: Arc<Shared>,
    key: u64,
    labels: Labels,
    url: Option<Box<str>>,
    markers: Vec<Batch>,
    /// The targets with the same labels, as of the last check.
    others: Vec<Arc<Target>>,
    series: ScrapedSeries,
}

impl PendingMarkers {
    /// Returns the keys of the targets whose series must still be determined.
    fn check_locally(&mut self) -> BTreeSet<u64> {
        let ended = EndedTarget { key: self.key, labels: &self.labels, url: self.url.as_deref() };
        self.others = with_equal_labels(&self.shared, &ended);

        if self.others.iter().any(|other| ended.is_continued_by(other)) {
            self.markers.clear();
            return BTreeSet::new();
        }

        self.series.add_local(&self.others);
        self.series.missing_keys(&self.others)
    }

    async fn wait_and_send(mut self) {
        for delay in CHECK_DELAYS {
            sleep(Duration::from_secs(delay)).await;

            let missing = self.series.missing_keys(&self.others);
            if let Some(query) = self.shared.deps.slots.query_series(&self.labels, missing) {
                self.series.0.extend(query.await.0);
            }
            if self.check_locally().is_empty() {
                break;
            }
        }
        self.send();
    }

    fn send(self) {
        let markers = self.series.filter_markers(self.markers, &self.others);
        if !markers.is_empty() {
            forward_batches(&self.shared, markers);
        }
    }
}
