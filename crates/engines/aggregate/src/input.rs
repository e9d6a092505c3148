//! A batch and the context in which a rule reads it.

use std::ops::Range;

use model::stale::is_stale;
use model::{Batch, SeriesRef, Slot, SlotPart};
use xxhash_rust::xxh3::xxh3_64;

use crate::admission::GroupLimiter;
use crate::member::{IsolatedSeries, Observer};
use crate::rule::{Kind, Rule};
use crate::series_type::BatchTypes;

/// Which first values of counters count as increases.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum FirstValues {
    /// Those that were created since the previous scrape of their target. Any other counter may have been
    /// counted under other labels, or by another node.
    Witnessed,
    /// All, in tests of configurations.
    All,
}

pub(crate) struct Input<'a> {
    pub(crate) batch: &'a Batch,
    /// For pushed samples, it starts at their arrival.
    pub(crate) slot: Slot,
    pub(crate) rule: &'a Rule,
    pub(crate) admission: GroupLimiter<'a>,
    /// Returns whether another rule writes the group with this hash.
    pub(crate) is_taken: &'a dyn Fn(u64) -> bool,
    pub(crate) first_values: FirstValues,
    /// The observer of a target that has none yet, or of pushed series.
    pub(crate) new_observer: Observer,
    pub(crate) isolated: &'a IsolatedSeries,
    /// Whether a sample with the value NaN is added to its group.
    pub(crate) keeps_nan: bool,
    /// The last period in which the process was paused.
    pub(crate) pause: &'a Range<i64>,
}

impl Input<'_> {
    pub(crate) fn is_report(&self) -> bool {
        self.slot.part == SlotPart::Report
    }

    pub(crate) fn types(&self) -> BatchTypes<'_> {
        BatchTypes::new(self.batch)
    }

    /// Whether a label is part of a series' group. A window has no replicas, and a receiver that has elected
    /// the second replica would discard it.
    pub(crate) fn keeps_label(&self, name: &str) -> bool {
        self.rule.keeps_label(name)
            && !(self.is_replica_label(name) && matches!(self.rule.kind, Kind::Window(_)))
    }

    fn is_replica_label(&self, name: &str) -> bool {
        self.slot.replica_label.is_some_and(|hash| hash == xxh3_64(name.as_bytes()))
    }

    /// Whether a database would store the total of a series' group as that series itself.
    pub(crate) fn has_identity_of_total(&self, series: SeriesRef<'_>) -> bool {
        self.rule.keeps_metric_names()
            && self.rule.has_total()
            && series.iter().all(|(name, _)| self.rule.keeps_label(name) || self.is_replica_label(name))
    }

    /// Whether a float sample is added to its group.
    #[inline]
    pub(crate) fn accepts(&self, value: f64) -> bool {
        !value.is_nan() || self.keeps_nan && !is_stale(value)
    }
}
