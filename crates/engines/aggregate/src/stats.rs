//! What an aggregator counts for each rule, as input for metrics and health.

use std::collections::BTreeMap;

/// A reason why a rule's results are incomplete.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Problem {
    /// Samples of new groups were dropped at the group limit.
    GroupLimit,
    /// Samples of new groups were dropped for lack of memory.
    Memory,
    /// Samples were dropped because another rule writes the same series.
    Conflict,
    /// Samples were scraped at a longer interval than the rule's.
    ShortInterval,
    /// Samples of targets that are distributed across a cluster were aggregated on one node.
    NotClustered,
    /// Pushed samples were not aggregated.
    Pushed,
    /// Native histogram samples were ignored by an output.
    Histogram,
    /// Samples arrived after their window was written.
    Late,
    /// Samples with old timestamps were ignored by a rule without interval.
    OldTimestamp,
    /// Samples could not be delivered to the owner of their partition.
    Undelivered,
    /// Responses came from a partition owner that does not have the rule.
    MissingOnPeer,
    /// Targets or partitions moved without their state.
    StateTooLarge,
}

impl Problem {
    /// Returns the value of the `reason` label.
    #[must_use]
    pub fn reason(self) -> &'static str {
        match self {
            Self::GroupLimit => "max_groups",
            Self::Memory => "memory",
            Self::Conflict => "conflict",
            Self::ShortInterval => "short_interval",
            Self::NotClustered => "not_clustered",
            Self::Pushed => "pushed",
            Self::Histogram => "histogram",
            Self::Late => "late",
            Self::OldTimestamp => "old_timestamp",
            Self::Undelivered => "undelivered",
            Self::MissingOnPeer => "missing_on_peer",
            Self::StateTooLarge => "state_too_large",
        }
    }

    /// Returns the cause and the remedy, as a phrase that follows the name of a rule.
    #[must_use]
    pub fn description(self) -> &'static str {
        match self {
            Self::GroupLimit => {
                "drops new groups because it has reached max_groups; keep fewer labels or raise max_groups"
            }
            Self::Memory => {
                "drops new groups because memory is short; keep fewer labels or raise --memory.limit"
            }
            Self::Conflict => {
                "drops groups that another rule writes under the same name; make the selectors disjoint"
            }
            Self::ShortInterval => {
                "has gaps because its interval is shorter than the scrape interval; use a longer interval"
            }
            Self::NotClustered => {
                "covers only this node's share of the targets, so the outputs of the nodes collide; set enabled \
                 = true in the clustering block"
            }
            Self::Pushed => {
                "forwards pushed series unchanged; they need a rule with interval and only the outputs avg, \
                 count_samples, max, min and sum_samples"
            }
            Self::Histogram => {
                "ignores native histograms in avg, max, min and sum_samples; use total, increase or sum"
            }
            Self::Late => {
                "drops samples that arrive after their window was written; set delay above the scrape timeout"
            }
            Self::OldTimestamp => {
                "drops samples with timestamps that are over an hour old; set honor_timestamps = false"
            }
            Self::Undelivered => {
                "lost samples because the owner of their groups failed or was unreachable; check the cluster"
            }
            Self::MissingOnPeer => {
                "is missing or different on a node that owns some of its groups; use the same rules on all nodes"
            }
            Self::StateTooLarge => {
                "lost state that exceeded 4 MiB in a move between nodes; match fewer series or keep fewer labels"
            }
        }
    }
}

/// The activity of a rule since the previous report.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RuleReport {
    /// The rule's name.
    pub name: String,
    /// The number of input samples that matched.
    pub matched: u64,
    /// The number of output samples, including staleness markers.
    pub written: u64,
    /// The current number of groups on this node, in the stage that has more.
    pub groups: usize,
    /// How often each problem occurred, in the unit that the problem documents.
    pub problems: BTreeMap<Problem, u64>,
}

impl RuleReport {
    pub(crate) fn count(&mut self, problem: Problem, count: u64) {
        if count > 0 {
            *self.problems.entry(problem).or_default() += count;
        }
    }
}
