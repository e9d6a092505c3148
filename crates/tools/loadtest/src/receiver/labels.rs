//! The labels by which the verifiers attribute a series.

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::wire::{Malformed, Series};
use crate::history::{CHANGING_SEQ, Metric};
use crate::targets::PROBE_SEQ;

/// Information extracted from the labels of a series.
#[derive(Default)]
pub(crate) struct SeriesLabels<'a> {
    /// A hash of the labels that is independent of their order. It omits the replica label, which Mimir
    /// removes.
    pub(crate) identity: u64,
    pub(crate) name: &'a str,
    pub(crate) job: &'a str,
    pub(crate) instance: Option<&'a str>,
    pub(crate) cluster: Option<&'a str>,
    pub(crate) replica: Option<&'a str>,
    /// Whether the labels are sorted and unique.
    pub(crate) is_sorted: bool,
}

impl<'a> SeriesLabels<'a> {
    pub(crate) fn read(series: &Series<'a>) -> Result<Self, Malformed> {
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

    pub(crate) fn metric(&self) -> Metric {
        match self.name {
            "up" => Metric::Up,
            PROBE_SEQ => Metric::Sequence,
            CHANGING_SEQ => Metric::Changing,
            _ => Metric::Other,
        }
    }
}
