//! Keeps staleness markers from ending the series that another target with the same labels continues.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::stale::is_stale;
use model::{Batch, Labels, SeriesRef};

use crate::series::{FAILURE_REASON_METRIC, is_report_series};
use crate::target::Target;

/// A target that its job no longer has.
pub struct EndedTarget<'a> {
    pub(crate) key: u64,
    pub(crate) labels: &'a Labels,
    /// The state from another node does not include the URL.
    pub(crate) url: Option<&'a str>,
}

impl<'a> EndedTarget<'a> {
    pub(crate) fn new(target: &'a Target) -> Self {
        Self { key: target.key, labels: &target.labels, url: Some(target.request_url()) }
    }

    /// Returns whether `other`, which has the same labels, is the same endpoint and continues all series.
    pub(crate) fn is_continued_by(&self, other: &Target) -> bool {
        // Another URL can inherit a key, so the key decides only if the URL is unknown.
        self.url.map_or(self.key == other.key, |url| url == other.request_url())
    }
}

/// The series of targets that have the same labels, as stable hashes by target key. It lacks the targets that
/// have not been scraped.
#[derive(Debug, Default)]
pub struct ScrapedSeries(pub BTreeMap<u64, BTreeSet<u64>>);

impl ScrapedSeries {
    /// Adds those of `targets` that this node has scraped.
    pub(crate) fn add_local<'a>(&mut self, targets: impl IntoIterator<Item = &'a Arc<Target>>) {
        for target in targets {
            if let Some(inventory) = target.status().inventory {
                let series = inventory.layouts().flat_map(|layout| layout.iter());
                self.0.entry(target.key).or_default().extend(series.map(|series| series.stable_hash()));
            }
        }
    }

    /// Returns the keys of those `targets` whose series are unknown.
    pub(crate) fn missing_keys(&self, targets: &[Arc<Target>]) -> BTreeSet<u64> {
        targets.iter().map(|target| target.key).filter(|key| !self.0.contains_key(key)).collect()
    }

    /// Removes the markers of the series that `others` continue after a target has ended.
    pub(crate) fn filter_markers(&self, markers: Vec<Batch>, others: &[Arc<Target>]) -> Vec<Batch> {
        if others.is_empty() {
            return markers;
        }

        without(markers, |series| is_in_every_scrape(series.metric_name()) || self.has(series, others))
    }

    /// Removes from the batches of a scrape the markers of the series that `others` have.
    pub(crate) fn filter_scrape(&self, batches: Vec<Batch>, others: &[Arc<Target>]) -> Vec<Batch> {
        let filtered = batches.into_iter().flat_map(|batch| {
            if is_marker_batch(&batch) {
                without(vec![batch], |series| self.has(series, others))
            } else {
                vec![batch]
            }
        });
        filtered.collect()
    }

    /// Returns whether one of `targets` has the series.
    fn has(&self, series: &SeriesRef<'_>, targets: &[Arc<Target>]) -> bool {
        let hash = series.stable_hash();
        targets.iter().filter_map(|target| self.0.get(&target.key)).any(|hashes| hashes.contains(&hash))
    }
}

/// Returns whether a batch of a scrape holds staleness markers. No sample of a scrape has the bits of a
/// marker, and markers have batches of their own.
pub(crate) fn is_marker_batch(batch: &Batch) -> bool {
    batch.values.first().copied().is_some_and(is_stale)
}

fn is_in_every_scrape(metric_name: &str) -> bool {
    is_report_series(metric_name) && metric_name != FAILURE_REASON_METRIC
}

/// Removes the markers of the series that continue.
pub(crate) fn without(markers: Vec<Batch>, is_continued: impl Fn(&SeriesRef<'_>) -> bool) -> Vec<Batch> {
    let filtered = markers.into_iter().map(|batch| {
        let continued = (0..).zip(batch.layout.iter()).filter(|(_, series)| is_continued(series));
        let rows: Vec<u32> = continued.map(|(row, _)| row).collect();

        let layout = batch.layout.without_rows(&rows);
        batch.without_rows(&rows, layout)
    });
    filtered.filter(|batch| !batch.is_empty()).collect()
}
