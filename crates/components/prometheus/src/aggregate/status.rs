//! The metrics and the health of `prometheus.aggregate`.

use std::collections::BTreeMap;

use aggregate::{Problem, RuleReport};
use cluster::{Cluster, LostNodePolicy, Majority, MajorityWatch};
use component::{BuildError, HealthCell, Metrics};
use prometheus::{GaugeVec, IntCounterVec, IntGauge};
use self_metrics::{AccountEntry, ItemTotals, LossCause, items};

/// The minimum time for which a problem stays in the health message, and for which a rule may match nothing,
/// in milliseconds. It covers two scrapes at the default interval.
const MIN_PERIOD: i64 = 120_000;
/// The maximum number of problems in the health message.
const MAX_PROBLEMS: usize = 3;
/// The maximum number of missing nodes in the health message.
const MAX_LISTED_NODES: usize = 5;
/// The values of the label `event`.
const COUNTER_EVENTS: [&str; 4] = ["first_value_counted", "first_value_skipped", "reset", "gap_omitted"];

struct RuleStatus {
    /// When the rule was loaded, or last had input or output.
    active_at: i64,
    /// When each problem last occurred.
    problems: BTreeMap<Problem, i64>,
}

pub(super) struct Status {
    matched: IntCounterVec,
    written: IntCounterVec,
    problems: IntCounterVec,
    account: ItemTotals,
    counter_events: IntCounterVec,
    groups: GaugeVec,
    /// A problem of the configuration.
    pub(super) warning: Option<String>,
    pub(super) partitions: IntGauge,
    pub(super) pending_bytes: IntGauge,
    rules: BTreeMap<String, RuleStatus>,
}

/// Returns the cause if `problem` counts samples that no output includes.
const fn loss_cause(problem: Problem) -> Option<LossCause> {
    match problem {
        Problem::GroupLimit => Some(LossCause::Limit),
        Problem::Memory => Some(LossCause::Memory),
        Problem::Conflict | Problem::Duplicate | Problem::OldTimestamp => Some(LossCause::Timestamp),
        Problem::Histogram => Some(LossCause::Unsupported),
        _ => None,
    }
}

impl Status {
    pub(super) fn new(metrics: &Metrics) -> Result<Self, BuildError> {
        let counters = |name: &str, help: &str, labels: &[&str]| {
            metrics.counters(name, help, labels).map_err(BuildError::new)
        };
        let gauge = |name: &str, help: &str| metrics.gauge(name, help).map_err(BuildError::new);
        Ok(Self {
            matched: counters(
                "collector_aggregate_matched_samples_total",
                "Total number of input samples that matched a rule.",
                &["rule"],
            )?,
            written: counters(
                "collector_aggregate_written_samples_total",
                "Total number of output samples of a rule, including staleness markers.",
                &["rule"],
            )?,
            problems: counters(
                "collector_aggregate_problems_total",
                "Total number of samples, peer responses or handovers that made a rule's results incomplete.",
                &["rule", "reason"],
            )?,
            counter_events: counters(
                "collector_aggregate_counter_events_total",
                "Total number of first values, resets and omitted gaps of the counters that a rule matched.",
                &["rule", "event"],
            )?,
            warning: None,
            account: metrics.account().clone(),
            groups: metrics
                .gauges("collector_aggregate_groups", "Number of groups of a rule on this node.", &["rule"])
                .map_err(BuildError::new)?,
            partitions: gauge(
                "collector_aggregate_partitions",
                "Number of partitions that this node writes.",
            )?,
            pending_bytes: gauge(
                "collector_aggregate_pending_bytes",
                "Size of the partial aggregates that wait for their window to be written.",
            )?,
            rules: BTreeMap::new(),
        })
    }

    /// Records the activity of all current rules, and removes the metrics of other rules.
    pub(super) fn record(&mut self, reports: Vec<RuleReport>, now: i64) {
        let mut previous = std::mem::take(&mut self.rules);
        for report in reports {
            let name = report.name.as_str();
            let mut status =
                previous.remove(name).unwrap_or(RuleStatus { active_at: now, problems: BTreeMap::new() });
            if report.matched > 0 || report.written > 0 {
                status.active_at = now;
            }
            self.matched.with_label_values(&[name]).inc_by(report.matched);
            self.written.with_label_values(&[name]).inc_by(report.written);
            self.groups.with_label_values(&[name]).set(report.groups as f64);

            let events = [
                report.counters.counted_first_values,
                report.counters.skipped_first_values,
                report.counters.resets,
                report.counters.omitted_gaps,
            ];
            for (event, count) in COUNTER_EVENTS.into_iter().zip(events) {
                self.counter_events.with_label_values(&[name, event]).inc_by(count);
            }
            for (problem, count) in &report.problems {
                self.problems.with_label_values(&[name, problem.reason()]).inc_by(*count);
                status.problems.insert(*problem, now);
                if let Some(cause) = loss_cause(*problem) {
                    self.account.add(AccountEntry::lost(items::SAMPLES, cause), *count);
                }
            }
            self.rules.insert(report.name, status);
        }
        for (name, status) in &previous {
            // Removing fails only if the series does not exist.
            let _ = self.matched.remove_label_values(&[name.as_str()]);
            let _ = self.written.remove_label_values(&[name.as_str()]);
            let _ = self.groups.remove_label_values(&[name.as_str()]);
            for event in COUNTER_EVENTS {
                let _ = self.counter_events.remove_label_values(&[name.as_str(), event]);
            }
            for problem in status.problems.keys() {
                let _ = self.problems.remove_label_values(&[name.as_str(), problem.reason()]);
            }
        }
    }

    /// Reports the recent problems and the rules that match nothing. The latter are normal on a node with
    /// peers, which may scrape all matching targets.
    pub(super) fn report_health(
        &self,
        health: &HealthCell,
        longest_interval: i64,
        has_peers: bool,
        now: i64,
    ) {
        let since = now - MIN_PERIOD.max(2 * longest_interval);
        let mut messages = Vec::from_iter(self.warning.clone());
        let mut idle = Vec::new();
        for (name, status) in &self.rules {
            let recent = status.problems.iter().filter(|(_, time)| **time >= since);
            for (problem, _) in recent.filter(|(problem, _)| !problem.is_expected()) {
                messages.push(format!("rule {name} {}", problem.description()));
            }
            if status.active_at < since {
                idle.push(format!("rule {name} matches no series on this node; check its match argument"));
            }
        }

        let is_degraded = !messages.is_empty() || (!idle.is_empty() && !has_peers);
        messages.append(&mut idle);
        messages.truncate(MAX_PROBLEMS);
        let message = if messages.is_empty() {
            "aggregating".to_owned()
        } else {
            format!("aggregating, but {}", messages.join(". Also, "))
        };
        if is_degraded { health.degraded(message) } else { health.healthy(message) }
    }
}

/// Returns the health message of a node that has lost the majority.
pub(super) fn describe_exclusion(majority: Majority, watch: &MajorityWatch, cluster: &Cluster) -> String {
    if majority == Majority::Rejoining {
        return "not aggregating yet, because this node had lost contact with the majority of its cluster; it \
                resumes within 10 s"
            .to_owned();
    }

    let members = cluster.peers();
    let mut missing = watch.voters();
    missing.retain(|name| members.iter().all(|peer| peer.name != *name));
    missing.truncate(MAX_LISTED_NODES);

    let nodes = if missing.is_empty() {
        "the nodes at its join addresses, or those that its peers miss".to_owned()
    } else {
        missing.join(", ")
    };
    let remedy = match watch.policy() {
        LostNodePolicy::Wait => {
            "If they are gone for good, set forget_lost_nodes = true in an enabled clustering block"
        }
        LostNodePolicy::Forget => {
            "Nodes that are gone stop counting when peer discovery drops them, or after --cluster.forget-after"
        }
    };

    format!(
        "not aggregating, because this node has lost contact with the majority of its cluster; start or \
         reconnect {nodes}. {remedy}"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn health_names_the_rule_until_its_problem_ends() {
        let (metrics, health) = (Metrics::detached(), HealthCell::default());
        let mut status = Status::new(&metrics).unwrap();
        let mut message_after = |report: RuleReport, now: i64| {
            status.record(vec![report], now);
            status.report_health(&health, 0, false, now);
            health.get().message
        };
        let idle = RuleReport { name: "a".to_owned(), ..RuleReport::default() };
        let active = RuleReport { matched: 1, ..idle.clone() };
        let limited = RuleReport { problems: [(Problem::GroupLimit, 1)].into(), ..active.clone() };
        assert!(message_after(limited, 0).contains("rule a drops new groups"));
        assert_eq!(message_after(active.clone(), 2 * MIN_PERIOD), "aggregating");
        assert!(message_after(idle, 4 * MIN_PERIOD).contains("rule a matches no series"));
        assert_eq!(
            message_after(RuleReport { name: "b".to_owned(), ..active }, 4 * MIN_PERIOD),
            "aggregating"
        );
        assert!(!metrics.text().contains("rule=\"a\""));
    }
}
