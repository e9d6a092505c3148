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
    /// Samples were omitted together with a series that another target or node also has.
    Duplicate,
    /// Samples were scraped at a longer interval than the rule's.
    ShortInterval,
    /// Pushed samples were not aggregated.
    Pushed,
    /// Native histogram samples were ignored by an output.
    Histogram,
    /// Samples arrived after their window was written.
    Late,
    /// Samples with old timestamps were ignored.
    OldTimestamp,
    /// Samples could not be delivered to the owner of their partition.
    Undelivered,
    /// Responses came from a peer that does not have the same rule.
    MissingOnPeer,
    /// Targets or partitions moved without their state.
    StateTooLarge,
    /// Samples belong to a window that is known to lack those of another node.
    Incomplete,
    /// Samples belong to a window that is partial because the node has started or the rules have changed.
    Transition,
    /// Samples of gauges were treated as counters, or the reverse.
    WrongType,
    /// Samples were not aggregated by the output `auto`, because their type is unknown.
    UnknownType,
    /// Samples of quantiles were added up.
    Quantile,
    /// Samples of different buckets were added up.
    MergedBuckets,
}

impl Problem {
    /// Returns the value of the `reason` label.
    #[must_use]
    pub fn reason(self) -> &'static str {
        match self {
            Self::GroupLimit => "max_groups",
            Self::Memory => "memory",
            Self::Conflict => "conflict",
            Self::Duplicate => "duplicate",
            Self::ShortInterval => "short_interval",
            Self::Pushed => "pushed",
            Self::Histogram => "histogram",
            Self::Late => "late",
            Self::OldTimestamp => "old_timestamp",
            Self::Undelivered => "undelivered",
            Self::MissingOnPeer => "missing_on_peer",
            Self::StateTooLarge => "state_too_large",
            Self::Incomplete => "incomplete",
            Self::Transition => "transition",
            Self::WrongType => "wrong_type",
            Self::UnknownType => "unknown_type",
            Self::Quantile => "quantile",
            Self::MergedBuckets => "merged_buckets",
        }
    }

    /// Returns whether the problem also occurs in normal operation, and needs no remedy.
    #[must_use]
    pub fn is_expected(self) -> bool {
        self == Self::Transition
    }

    /// Whether a group or a series was rejected for lack of capacity.
    pub(crate) fn is_limit(self) -> bool {
        matches!(self, Self::GroupLimit | Self::Memory)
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
            Self::Duplicate => {
                "omitted windows because several targets or nodes have the same series, which now counts once; \
                 give the targets distinct labels if they measure different things"
            }
            Self::ShortInterval => {
                "has gaps because its interval is shorter than that of its input; use a longer interval"
            }
            Self::Pushed => {
                "forwards pushed series unchanged; they need a rule with interval and without the outputs sum, \
                 count_series and last. Counters would be counted by each node that receives them, so set \
                 exclusive_pushes = true only if all samples of a series reach one node"
            }
            Self::Histogram => {
                "ignores native histograms in avg, max, min and sum_samples; use total, increase or sum"
            }
            Self::Late => {
                "receives samples after their window was written, of which only the increases count; set delay \
                 above the scrape timeout and the lag of senders"
            }
            Self::OldTimestamp => {
                "drops samples with old timestamps; set honor_timestamps = false, or check the sender's clock and \
                 backlog"
            }
            Self::Undelivered => {
                "lost samples because the owner of their groups failed or was unreachable; check the cluster"
            }
            Self::MissingOnPeer => {
                "is missing or different on another node, so it aggregates only the series that all nodes \
                 aggregate; use the same rules on all nodes"
            }
            Self::Incomplete => {
                "omitted windows that lack the samples of a node that failed or was unreachable; check the cluster"
            }
            Self::Transition => "omitted partial windows after a start or a change of the rules",
            Self::WrongType => {
                "treats gauges as counters, or counters as gauges; use total for counters, sum for gauges, or auto"
            }
            Self::UnknownType => {
                "forwards series of unknown type unchanged; set honor_metadata = true in prometheus.scrape, or \
                 replace auto with total or sum"
            }
            Self::Quantile => "adds up the quantiles of a summary; add quantile=\"\" to match",
            Self::MergedBuckets => "adds up the buckets of a histogram; keep the label le",
            Self::StateTooLarge => {
                "lost state that exceeded 4 MiB in a move between nodes; match fewer series or keep fewer labels"
            }
        }
    }
}

/// The samples of counters whose increase is not the difference from the previous sample.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CounterEvents {
    /// First values that counted in full, because the counter had just been created.
    pub counted_first_values: u64,
    /// First values, also after a gap, that only set the baseline.
    pub skipped_first_values: u64,
    /// Values below the previous one.
    pub resets: u64,
    /// Baselines that were discarded, because they were too old or their series seemed to be renamed.
    pub omitted_gaps: u64,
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
    /// The irregular samples of counters.
    pub counters: CounterEvents,
    /// How often each problem occurred, in the unit that the problem documents.
    pub problems: BTreeMap<Problem, u64>,
}

impl RuleReport {
    /// Adds the report on the gauges of the same rule.
    pub(crate) fn add_gauges(&mut self, other: &Self) {
        self.matched += other.matched;
        self.written += other.written;
        self.groups += other.groups;
        other.problems.iter().for_each(|(problem, count)| self.count(*problem, *count));
    }

    pub(crate) fn count(&mut self, problem: Problem, count: u64) {
        if count > 0 {
            *self.problems.entry(problem).or_default() += count;
        }
    }
}
