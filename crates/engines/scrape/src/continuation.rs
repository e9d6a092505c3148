//! Keeps staleness markers from ending the series that another target with the same labels continues.

use std::sync::Arc;

use hashbrown::HashSet;
use model::{Batch, Labels, SeriesRef};

use crate::series::is_report_series;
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

    /// Removes the markers of the series that `others`, which have the same labels, continue.
    pub(crate) fn filter_markers(&self, markers: Vec<Batch>, others: &[Arc<Target>]) -> Vec<Batch> {
        if others.is_empty() {
            return markers;
        }

        let mut continued = HashSet::new();
        for other in others {
            if self.key == other.key || self.url == Some(other.request_url()) {
                return Vec::new();
            }

            // Of another URL that this node has not scraped, only the generated series are known.
            let inventory = other.status().inventory;
            let layouts = inventory.iter().flat_map(|inventory| inventory.layouts());
            continued.extend(layouts.flat_map(|layout| layout.iter()).map(|series| series.stable_hash()));
        }

        without(markers, |series| {
            is_report_series(series.metric_name()) || continued.contains(&series.stable_hash())
        })
    }
}

fn without(markers: Vec<Batch>, is_continued: impl Fn(&SeriesRef<'_>) -> bool) -> Vec<Batch> {
    let filtered = markers.into_iter().map(|batch| {
        let continued = (0..).zip(batch.layout.iter()).filter(|(_, series)| is_continued(series));
        let rows: Vec<u32> = continued.map(|(row, _)| row).collect();

        let layout = batch.layout.without_rows(&rows);
        batch.without_rows(&rows, layout)
    });
    filtered.filter(|batch| !batch.is_empty()).collect()
}
