//! Turns an aggregator that has worked alone into one of a cluster, without losing or repeating an increase.

use model::Batch;

use super::{Aggregator, RuleState, count_samples};
use crate::partition::Emit;

impl Aggregator {
    /// Whether other nodes with the same rules would add to the same groups: a rule with interval has matched
    /// pushed series or those of an assigned target, or has removed `instance`. So would they to the totals of an
    /// assigned target.
    #[must_use]
    pub fn needs_peers(&self) -> bool {
        self.needs_peers
    }

    /// Whether the peers of a previous process may not have found this one yet.
    #[must_use]
    pub fn is_reuniting(&self, now: i64) -> bool {
        self.reunion().contains(&now)
    }

    /// Whether a peer has recently responded.
    #[must_use]
    pub fn has_partners(&self) -> bool {
        !self.peers.is_empty()
    }

    /// Gives up all partitions, and starts to aggregate across nodes. Returns the last samples of the totals
    /// that this node has written, which the owners restart from zero. The frames of other partitions are
    /// sent to their owners.
    pub fn join_peers(&mut self, now: i64) -> Vec<Batch> {
        let mut batches = Vec::new();
        let mut lacks_samples = false;

        for RuleState { rule, partitions, outboxes, report, .. } in &mut self.states {
            for (index, partition) in partitions {
                let is_concluded = rule.has_total() && partition.output.has_written_totals();

                // Restored windows have no frames.
                let loses_frames = (is_concluded || self.is_restored) && partition.next_open().is_some();
                lacks_samples |= loses_frames && rule.omits_partial_windows();

                if is_concluded {
                    let emit = Emit { rule, source: self.keys[*index], settings: self.settings };
                    let last = partition.conclude(&emit);
                    report.written += count_samples(&last);
                    batches.extend(last);
                    outboxes[*index].remove_merged();
                }
            }
        }

        if lacks_samples {
            self.record_discard(now);
        }
        for index in self.held.clone() {
            self.forfeit(index);
        }
        self.settings.is_clustered = true;
        batches
    }
}
