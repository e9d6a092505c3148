//! The losses of the last half hour, each with its component, its cause and its node.

use std::collections::BTreeMap;

use self_metrics::LossCause;
use serde::{Deserialize, Serialize};

use super::{MAX_STEPS, STEP_SECONDS};

/// The number of records of a node, which take less than 1 MiB. Further losses only add to the totals.
const MAX_RECORDS: usize = 1_000;
const MAX_ERROR_BYTES: usize = 500;

/// Identifies a loss.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct LossKey {
    /// The node that has lost the items.
    pub node: String,
    /// The ID of the component.
    pub component: String,
    /// The URL of a writer's endpoint, or empty.
    pub destination: String,
    /// The kind of the items.
    pub items: String,
    /// Why they were lost.
    pub cause: LossCause,
}

/// The extent of a loss.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub struct LossRecord {
    /// The number of items by the number of the step.
    by_step: BTreeMap<u64, u64>,
    /// The time of the last loss, in milliseconds since the epoch.
    pub last_ms: u64,
    /// What the component reported at that time, or empty.
    pub error: String,
}

impl LossRecord {
    /// Returns the number of lost items.
    pub fn count(&self) -> u64 {
        self.by_step.values().sum()
    }

    /// Returns the start of the first step with a loss.
    pub fn since_ms(&self) -> Option<u64> {
        self.by_step.keys().next().map(|step| step.saturating_sub(1) * STEP_SECONDS * 1000)
    }
}

/// The losses of this node, and of the departed nodes whose records it keeps.
#[derive(Clone, Default, Deserialize, Serialize)]
#[serde(from = "Vec<(LossKey, LossRecord)>", into = "Vec<(LossKey, LossRecord)>")]
pub(crate) struct Losses(pub BTreeMap<LossKey, LossRecord>);

impl From<Vec<(LossKey, LossRecord)>> for Losses {
    fn from(records: Vec<(LossKey, LossRecord)>) -> Self {
        Self(records.into_iter().collect())
    }
}

impl From<Losses> for Vec<(LossKey, LossRecord)> {
    fn from(losses: Losses) -> Self {
        losses.0.into_iter().collect()
    }
}

impl Losses {
    /// Records a loss in the step that ends next.
    pub fn add(&mut self, key: LossKey, count: u64, error: &str, now_ms: u64) {
        let by_step = BTreeMap::from([(now_ms / 1000 / STEP_SECONDS + 1, count)]);
        let error = error[..error.floor_char_boundary(MAX_ERROR_BYTES)].to_owned();
        self.add_record(key, LossRecord { by_step, last_ms: now_ms, error });
    }

    /// Adds the losses of another node.
    pub fn merge(&mut self, other: Self) {
        other.0.into_iter().for_each(|(key, record)| self.add_record(key, record));
    }

    fn add_record(&mut self, key: LossKey, added: LossRecord) {
        if self.0.len() >= MAX_RECORDS && !self.0.contains_key(&key) {
            return;
        }

        let record = self.0.entry(key).or_default();
        added.by_step.into_iter().for_each(|(step, count)| *record.by_step.entry(step).or_default() += count);
        record.last_ms = record.last_ms.max(added.last_ms);
        if !added.error.is_empty() {
            record.error = added.error;
        }
    }

    /// Forgets what is older than the flows that end with `last_step`.
    pub fn expire(&mut self, last_step: u64) {
        self.0.retain(|_, record| {
            record.by_step.retain(|step, _| step + MAX_STEPS > last_step);
            !record.by_step.is_empty()
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn loss_is_kept_for_half_an_hour_and_survives_encoding() {
        let key = LossKey {
            node: "a".to_owned(),
            component: "c".to_owned(),
            destination: String::new(),
            items: "spans".to_owned(),
            cause: LossCause::DiskFull,
        };
        let mut losses = Losses::default();
        losses.add(key.clone(), 3, "full", 10_000);
        losses.add(key.clone(), 4, "", 70_000);
        let mut losses: Losses = serde_json::from_value(serde_json::json!(losses)).unwrap();

        losses.expire(MAX_STEPS);
        assert_eq!((losses.0[&key].count(), &*losses.0[&key].error), (7, "full"));
        losses.expire(MAX_STEPS + 1);
        assert_eq!(losses.0[&key].count(), 4);
        losses.expire(MAX_STEPS + 3);
        assert!(losses.0.is_empty());
    }
}
