//! Evaluates a run: splits it into periods at its checkpoints and compares the counts of each period with the
//! allowances of the active steps.

use std::collections::BTreeMap;
use std::collections::HashMap;
use std::time::Duration;

use super::{Growth, GuaranteeCheck, NodeCost, PeriodCounts, Report, StepReport};
use crate::clock::millis;
use crate::engine::{Checkpoint, CheckpointKind, Event, StepResult};
use crate::receiver::ReceiverTotals;
use crate::scenario::{Action, Allowance, Limit, Scenario};
use crate::targets::Targets;
use crate::verifier::{TargetScore, Verifier, Window};

/// The maximum number of targets listed in a report.
const MAX_WORST: usize = 10;

/// The inputs of a report.
pub(crate) struct RunData<'a> {
    pub(crate) scenario: &'a Scenario,
    pub(crate) verifier: &'a Verifier,
    pub(crate) targets: &'a Targets,
    pub(crate) received: ReceiverTotals,
    pub(crate) started_ms: i64,
    /// The checkpoints in time order. The last one is the end of the run.
    pub(crate) checkpoints: Vec<Checkpoint>,
    pub(crate) results: Vec<StepResult>,
    pub(crate) events: Vec<Event>,
    pub(crate) nodes: Vec<NodeCost>,
    pub(crate) growth: Vec<Growth>,
    pub(crate) longest_stall_ms: u64,
}

impl Report {
    /// Builds the report.
    pub(crate) fn evaluate(run: &RunData<'_>) -> Self {
        let mut steps: Vec<StepReport> = Vec::new();
        let mut active: Vec<usize> = Vec::new();
        for pair in run.checkpoints.windows(2) {
            match pair[0].kind {
                CheckpointKind::AllowanceEnd(number) => active.retain(|other| *other != number),
                CheckpointKind::Step(number) => active.push(number),
                _ => {}
            }
            if !matches!(pair[0].kind, CheckpointKind::AllowanceEnd(_)) {
                steps.push(run.new_step_report(&pair[0]));
            }
            if let Some(step) = steps.last_mut() {
                run.add_period(step, &pair[0], &pair[1], &active);
            }
        }
        let mut total = PeriodCounts::default();
        steps.iter().for_each(|step| total.add(&step.figures));
        let end_ms = run.checkpoints.last().map_or(run.started_ms, |m| m.at_ms);
        let totals = run.verifier.totals();
        Self {
            scenario: run.scenario.name.clone(),
            // A run without slots or aggregates would show no gap either.
            passed: (total.slots > 0
                || run.checkpoints.first().is_some_and(|start| totals.windows > start.totals.windows))
                && steps.iter().all(StepReport::all_held)
                && run.growth.iter().all(|node| node.steady),
            interrupted: false,
            error: None,
            seconds: (end_ms - run.started_ms) as f64 / 1000.0,
            interval_ms: millis(run.scenario.interval()),
            targets: run.targets.listed_count(),
            series: totals.series,
            unjudged_samples: totals.unjudged_series_samples,
            total,
            steps,
            nodes: run.nodes.clone(),
            stood_still_ms: run.longest_stall_ms,
            receiver: run.received,
            worst: worst_targets(run.scores(run.started_ms, end_ms)),
            events: run.events.clone(),
            config_notes: Vec::new(),
            writers: run.verifier.writers(),
            logs: None,
            checks: BTreeMap::new(),
            growth: run.growth.clone(),
            alloy: None,
        }
    }
}

impl RunData<'_> {
    /// Creates the report of a step, without its counts.
    fn new_step_report(&self, checkpoint: &Checkpoint) -> StepReport {
        let CheckpointKind::Step(number) = checkpoint.kind else {
            let start = || "start".to_owned();
            return StepReport { step: start(), what: start(), ..StepReport::default() };
        };
        let (step, result) = (&self.scenario.steps[number], &self.results[number]);
        let first_scrape_after = |target: &String| self.verifier.first_after(target, result.at_ms);
        // During a partition, the previous owners keep scraping.
        let affected_targets =
            result.affected_targets.as_ref().filter(|_| !matches!(step.action, Action::Partition(..)));
        let scrape_times: Vec<i64> =
            affected_targets.into_iter().flatten().filter_map(first_scrape_after).collect();
        StepReport {
            step: step.action.keyword().to_owned(),
            what: step.action.description(),
            at_ms: checkpoint.at_ms - self.started_ms,
            nodes: result.nodes.clone(),
            took_ms: result.took.map(|took| u64::try_from(took.as_millis()).unwrap_or(u64::MAX)),
            first_scrape_ms: scrape_times.iter().min().map(|ts| ts - result.at_ms),
            all_scraped_ms: scrape_times.iter().max().map(|ts| ts - result.at_ms),
            ..StepReport::default()
        }
    }

    /// Counts one period and checks its guarantees.
    fn add_period(&self, step: &mut StepReport, from: &Checkpoint, to: &Checkpoint, active: &[usize]) {
        let scores = self.scores(from.slots_ms, to.slots_ms);
        let mut counts = PeriodCounts { moved: to.moves - from.moves, ..PeriodCounts::default() };
        counts.add_scores(&scores, millis(self.scenario.interval()));
        counts.add_totals(&from.totals, &to.totals);
        counts.missing_markers = to.missing_stale.saturating_sub(from.missing_stale);
        let allowance = active.iter().fold(Allowance::NO_LOSS, |allowance, number| {
            allowance.or(self.scenario.allowance(&self.scenario.steps[*number]))
        });
        let (limit, affected_targets, other_gaps) = self.gaps(&scores, active);
        let markers = counts.missing_markers + counts.false_markers;
        // A second sample within half an interval is a duplicate in any series.
        let duplicates = counts.duplicates.max(counts.duplicate_samples);
        // If no target may have gaps, there is no distinction between affected and other targets.
        let mut observed = match limit {
            Limit::AtMost(0) => vec![("gaps", limit, other_gaps)],
            limit => vec![
                ("gaps of a target that is hit", limit, affected_targets),
                ("gaps of all other targets", Limit::AtMost(0), other_gaps),
            ],
        };
        observed.extend([
            ("duplicates", allowance.duplicates, duplicates),
            ("refused", allowance.refused, counts.refused_samples),
            ("markers", allowance.markers, markers),
            ("moved", allowance.moved, counts.moved),
        ]);
        if to.totals.windows > 0 {
            let skipped = to.totals.window_gaps - from.totals.window_gaps;
            observed.push(("skipped aggregation windows", self.window_gap_limit(to), skipped));
        }

        let from_ms = from.at_ms - self.started_ms;
        let to_ms = to.at_ms - self.started_ms;

        let [from_time, to_time] = [from_ms, to_ms].map(|ms| Duration::from_millis(ms.max(0).unsigned_abs()));
        if let Some(age_limit) = self.scenario.age_limit(from_time..to_time, allowance.gaps) {
            let age_seconds = counts.max_age_ms.unsigned_abs().div_ceil(1000);
            observed.push((
                "seconds of sample age",
                Limit::AtMost(age_limit.as_secs_f64().ceil() as u64),
                age_seconds,
            ));
        }

        let check = |(quantity, limit, observed): (&'static str, Limit, u64)| GuaranteeCheck {
            of: quantity,
            from_ms,
            to_ms,
            limit,
            found: observed,
            kept: limit.permits(observed),
        };
        step.promises.extend(observed.into_iter().map(check));
        step.figures.add(&counts);
    }

    /// A skipped window is noticed only with a later one, so a step that allows gaps lifts the limit for good.
    fn window_gap_limit(&self, until: &Checkpoint) -> Limit {
        let allows_gaps = |checkpoint: &Checkpoint| match checkpoint.kind {
            CheckpointKind::Step(number) => {
                self.scenario.allowance(&self.scenario.steps[number]).gaps.permits(1)
            }
            _ => false,
        };
        let mut earlier = self.checkpoints.iter().take_while(|checkpoint| checkpoint.kind != until.kind);
        if earlier.any(allows_gaps) { Limit::Any } else { Limit::AtMost(0) }
    }

    /// Returns the gap limit for affected targets, the most gaps of any affected target, and the total gaps
    /// of all other targets. The last includes partial scrapes.
    fn gaps(&self, scores: &[TargetScore], active: &[usize]) -> (Limit, u64, u64) {
        let no_gaps = Limit::AtMost(0);
        let (mut affected, mut global_limit): (HashMap<&str, Limit>, Limit) = (HashMap::new(), no_gaps);
        for number in active {
            let step = &self.scenario.steps[*number];
            let gaps = self.scenario.allowance(step).gaps;
            match &self.results[*number].affected_targets {
                // In a partition, both sides scrape all targets and conflict with each other.
                Some(affected_targets) if !matches!(step.action, Action::Partition(..)) => {
                    affected_targets.iter().for_each(|target| {
                        let limit = affected.entry(target).or_insert(no_gaps);
                        *limit = limit.or(gaps);
                    })
                }
                _ => global_limit = global_limit.or(gaps),
            }
        }
        let mut max_limit = global_limit;
        let mut max_gaps = 0;
        let mut other_gaps = 0;
        for score in scores {
            let limit = affected.get(score.target.as_str()).copied().unwrap_or(no_gaps).or(global_limit);
            max_limit = max_limit.or(limit);
            if limit == no_gaps {
                other_gaps += score.gaps + score.partial;
            } else {
                max_gaps = max_gaps.max(score.gaps);
            }
        }
        (max_limit, max_gaps, other_gaps)
    }

    fn scores(&self, from_ms: i64, to_ms: i64) -> Vec<TargetScore> {
        let served = |instance: &str| self.targets.by_instance(instance).map(|t| self.targets.served(t));
        self.verifier.scores(Window { from_ms, to_ms }, served)
    }
}

/// The worst targets, by gaps and duplicates.
fn worst_targets(mut scores: Vec<TargetScore>) -> Vec<TargetScore> {
    let violations = |s: &TargetScore| s.gaps + s.duplicates + s.partial;
    scores.retain(|s| violations(s) > 0);
    scores.sort_by(|a, b| violations(b).cmp(&violations(a)).then(a.target.cmp(&b.target)));
    scores.truncate(MAX_WORST);
    scores
}
