//! The labels by which the verifiers attribute a series.

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::wire::{Malformed, Series};
use crate::targets::{CHANGING_SEQ, PROBE_SEQ};

/// The role of a series in a scrape.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Metric {
    /// Whether the scrape succeeded.
    Up,
    /// The target's scrape counter, which links the samples to an entry of the target's log.
    Sequence,
    /// A series that a later scrape may replace: [`CHANGING_SEQ`].
    Changing,
    /// Any other series.
    Other,
}

/// Information extracted from the labels of a series.
#[derive(Default)]
pub struct SeriesLabels<'a> {
    /// A hash of the labels that is independent of their order. It omits the replica label, which Mimir
    /// removes.
    pub identity: u64,
    /// The metric name.
    pub name: &'a str,
    /// The label `job`, or empty.
    pub job: &'a str,
    /// The label `instance`.
    pub instance: Option<&'a str>,
    /// The label `cluster`.
    pub cluster: Option<&'a str>,
    /// The label `__replica__`.
    pub replica: Option<&'a str>,
    /// Whether the labels are sorted and unique.
    pub is_sorted: bool,
}

impl<'a> SeriesLabels<'a> {
    /// Reads the labels of a series.
    pub fn read(series: &Series<'a>) -> Result<Self, Malformed> {
        let mut labels = Self { is_sorted: true, ..Self::default() };
        let mut last = "";

        for label in series.labels() {
            let (name, value) = label?;
            labels.is_sorted &= last < name;
            last = name;

            match name {
                "__name__" => labels.name = value,
                "job" => labels.job = value,
                "instance" => labels.instance = Some(value),
                "cluster" => labels.cluster = Some(value),
                "__replica__" => {
                    labels.replica = Some(value);
                    continue;
                }
                _ => {}
            }
            let hash = xxh3_64_with_seed(value.as_bytes(), xxh3_64(name.as_bytes()));
            labels.identity = labels.identity.wrapping_add(hash);
        }
        Ok(labels)
    }

    /// Returns the role of the series.
    pub fn metric(&self) -> Metric {
        match self.name {
            "up" => Metric::Up,
            PROBE_SEQ => Metric::Sequence,
            CHANGING_SEQ => Metric::Changing,
            _ => Metric::Other,
        }
    }
}
