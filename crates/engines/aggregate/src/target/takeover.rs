//! Recovers the increases between the last scrape of a paused node and the first one of its successor.
//!
//! The successor has no baselines, and the paused node does not see that scrape. The successor therefore keeps
//! its first values with the target for a while, until they meet the baselines of the paused node.

use super::Target;
use crate::codec::{Reader, Writer};
use crate::plan::Plan;

/// How long first values are kept beyond the scrape interval. It covers a pause and the recovery from it.
const RETENTION: i64 = 120_000;
/// The maximum number of first values of a target. They take a sixth of a handover's 4 MiB.
const MAX_FIRST_VALUES: usize = 45_000;

/// The first scrape of a target that the cluster has assigned without state.
#[derive(Clone, Default)]
pub(super) struct Takeover {
    slot: i64,
    /// The value of each counter, by the hash of its series.
    values: Vec<(u64, f64)>,
}

impl Takeover {
    pub(super) fn expire(&mut self, now: i64) {
        if now - self.slot > RETENTION {
            *self = Self::default();
        }
    }
}

impl Target {
    /// Records the current baselines as those of the first scrape.
    pub(super) fn record_takeover(&mut self) {
        let values = self.lanes[0].plans.iter().flat_map(Plan::baselines_by_hash);
        self.takeover = Takeover { slot: self.seen, values: values.take(MAX_FIRST_VALUES).collect() };
    }

    /// Lowers the baselines, so that the next scrape also counts the increases between an `earlier` state and
    /// the takeover. That happens at most once.
    pub(crate) fn bridge_takeover(&mut self, earlier: &mut Self) {
        if earlier.has_ended || earlier.seen >= self.takeover.slot {
            return;
        }
        earlier.discard_plans();
        self.discard_plans();

        for (hash, first) in std::mem::take(&mut self.takeover).values {
            if let Some((last, _)) = earlier.detached.get(&hash)
                && let Some((baseline, _)) = self.detached.get_mut(&hash)
                && first >= *last
            {
                *baseline -= first - last;
            }
        }
    }

    pub(crate) fn encode_takeover(&self, out: &mut Writer) {
        out.time(self.takeover.slot);
        out.count(self.takeover.values.len());
        for (hash, value) in &self.takeover.values {
            out.fixed(*hash);
            out.float(*value);
        }
    }

    pub(crate) fn decode_takeover(&mut self, input: &mut Reader<'_>) -> Option<()> {
        self.takeover.slot = input.time()?;
        for _ in 0..input.count()? {
            self.takeover.values.push((input.fixed()?, input.float()?));
        }
        Some(())
    }
}
