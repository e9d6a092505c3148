//! The raw samples and the aggregates that a receiver has accepted.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{ALL_TARGETS, GROUPINGS};

/// Further samples are ignored, so the windows that contain them never become complete.
const MAX_SAMPLES: usize = 1_000_000;

/// Values by timestamp.
pub(crate) type Series = BTreeMap<i64, f64>;

/// The aggregates of one group.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub(crate) struct Group {
    /// By the name of the output.
    pub(crate) outputs: BTreeMap<String, Series>,
    /// The timestamps and descriptions of staleness markers and of samples that Prometheus would reject.
    pub(crate) anomalies: Vec<(i64, String)>,
}

/// The samples of the counter and of its aggregates, at most one million.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Samples {
    /// By instance.
    pub(crate) inputs: BTreeMap<String, Series>,
    pub(crate) groups: BTreeMap<String, Group>,
    count: usize,
}

impl Samples {
    /// Records a sample of the series `name` if it is the counter `metric` or one of its aggregates. Call it
    /// in order of arrival, and only for the first replica.
    pub fn record(&mut self, metric: &str, name: &str, instance: Option<&str>, timestamp: i64, value: f64) {
        let Some(suffix) = name.strip_prefix(metric).filter(|_| self.count < MAX_SAMPLES) else { return };
        self.count += 1;
        let group = instance.unwrap_or(ALL_TARGETS).to_owned();
        if suffix.is_empty() && !value.is_nan() {
            self.inputs.entry(group).or_default().insert(timestamp, value);
        } else if let Some((_, output)) =
            GROUPINGS.iter().find_map(|label| suffix.split_once(&format!("_by_{label}_")))
        {
            self.groups.entry(group).or_default().record(output, timestamp, value);
        }
    }

    /// Returns the number of targets with raw samples.
    #[must_use]
    pub fn targets(&self) -> usize {
        self.inputs.len()
    }

    /// Returns the timestamp that all series have reached, or `None` if there are no aggregates.
    #[must_use]
    pub fn complete_until(&self) -> Option<i64> {
        let outputs = self.groups.values().flat_map(|group| group.outputs.values());
        let newest = outputs.chain(self.inputs.values()).filter_map(|series| series.keys().next_back());
        newest.min().copied().filter(|_| !self.groups.is_empty())
    }
}

impl Group {
    fn record(&mut self, output: &str, timestamp: i64, value: f64) {
        if value.is_nan() {
            self.anomalies.push((timestamp, format!("{output} has a staleness marker")));
            return;
        }
        let series = self.outputs.entry(output.to_owned()).or_default();
        let is_resent = series.get(&timestamp) == Some(&value);
        if !is_resent && series.range(timestamp..).next().is_some() {
            self.anomalies.push((timestamp, format!("{output} is out of order or has two values")));
        }
        let stored = series.entry(timestamp).or_insert(value);
        *stored = stored.max(value);
    }
}
