//! Sends the staleness markers of an ended target, once it is known which series other targets continue.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use model::{Batch, Labels};
use tokio::time::sleep;

use crate::continuation::{EndedTarget, ScrapedSeries};
use crate::engine::Shared;
use crate::engine::task::forward_batches;
use crate::target::Target;

/// The delays between the checks of waiting markers, in seconds. Together they cover the first scrape of a
/// new target at the default interval. The markers are sent after the last one.
const CHECK_DELAYS: [u64; 9] = [0, 1, 2, 4, 8, 15, 15, 15, 15];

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
        self.others = self.shared.deps.slots.continuing_targets(&ended);
        self.others.extend(self.shared.current.lock().builder.continuing_targets(&ended));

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
