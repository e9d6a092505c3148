//! Keeps staleness markers from ending the series that another target with the same labels continues.

use std::sync::Arc;

use hashbrown::HashSet;
use model::{Batch, Labels, SeriesRef};

use crate::config::Config;
use crate::key::key_hint;
use crate::series::is_report_series;
use crate::target::Target;

/// A target that its job no longer has.
pub struct EndedTarget<'a> {
    pub(crate) key: u64,
    pub(crate) labels: &'a Labels,
    /// The hash of its path. The state from another node does not include it.
    pub(crate) path: Option<u64>,
}

/// Which series of an ended target another job continues.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Continuation {
    /// The job has no target with the same labels.
    #[default]
    None,
    /// `up` and the other generated series. The job's target has another path, and so presumably other
    /// metrics, like a kubelet's `/metrics` and `/metrics/cadvisor`.
    Report,
    /// The target has moved to that job.
    All,
}

impl<'a> EndedTarget<'a> {
    pub(crate) fn new(target: &'a Target, config: &Config) -> Self {
        Self { key: target.key, labels: &target.labels, path: Some(key_hint(target, config).path) }
    }

    /// Compares this target with one that has the same labels in the job with `config`.
    pub(crate) fn continuation_by(&self, other: &Target, config: &Config) -> Continuation {
        let has_same_path = self.path.is_none_or(|path| path == key_hint(other, config).path);
        if has_same_path || self.key == other.key { Continuation::All } else { Continuation::Report }
    }
}

impl Continuation {
    /// Removes the markers of the continued series.
    pub(crate) fn filter(self, markers: Vec<Batch>) -> Vec<Batch> {
        match self {
            Self::None => markers,
            Self::Report => without(markers, |series| is_report_series(series.metric_name())),
            Self::All => Vec::new(),
        }
    }
}

/// Removes the markers of the series that `others` have. One that this node has not scraped may have any.
pub(crate) fn without_series_of(others: &[Arc<Target>], markers: Vec<Batch>) -> Vec<Batch> {
    let mut continued = HashSet::new();
    for other in others {
        let Some(inventory) = other.status().inventory else { return Vec::new() };
        continued
            .extend(inventory.layouts().flat_map(|layout| layout.iter()).map(|series| series.stable_hash()));
    }

    without(markers, |series| continued.contains(&series.stable_hash()))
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
