//! Traces the matching targets on their owners, and combines the results.

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};

use futures_util::future::join_all;
use node_state::NodeState;
use node_state::numbers::number;
use runtime::ComponentInfo;

use crate::evidence::Fact;
use crate::report::{Diagnosis, Outcome, Stage, Step};
use crate::response::MAX_REQUESTS;
use crate::rules::COLLISION_REMEDY;
use crate::search::{Match, Matches};
use crate::trace::{self, Trace, TraceRequest};

/// A target and the result of its owner.
struct TracedTarget {
    found: Match,
    trace: Trace,
}

impl TracedTarget {
    async fn update(&mut self, this_node: &NodeState, request: &TraceRequest, subject: Option<&str>) {
        let request = TraceRequest { target: self.found.target.clone(), ..request.clone() };

        self.trace = match (&self.found.owner, subject) {
            (Ok(node), None) => trace::on_node(this_node, node, request).await,
            (Ok(node), Some(subject)) => trace::related_on_node(this_node, node, request, subject).await,
            (Err(step), _) => Trace::ending_at(step.clone()),
        };
    }

    const fn result(&self) -> &Step {
        &self.trace.diagnosis.result
    }

    /// Sorts the targets that have the metric first, and those that certainly lack it last.
    fn rank(&self) -> (bool, bool, Outcome, Reverse<Stage>) {
        let (stage, outcome) = (self.result().stage, self.result().outcome());
        (stage <= Stage::Response, stage == Stage::Response, outcome, Reverse(stage))
    }

    /// Returns the job, the port and the path, which the replicas of a workload share.
    fn endpoint(&self) -> String {
        let target = &self.found.target;
        format!("{} {}", target.pool, target.url.rsplit(':').next().unwrap_or_default())
    }
}

/// Returns the diagnosis of the most relevant target, or `None` if there are no targets. With the query
/// of a `subject`, only the series that describe it are followed.
pub(super) async fn diagnose(
    this_node: &NodeState,
    components: &[ComponentInfo],
    matches: Matches,
    metric: &str,
    subject: Option<&str>,
) -> Option<Diagnosis> {
    let mut targets = trace_all(this_node, matches.first, metric, subject).await;
    let followed = targets.len();
    mark_collisions(&mut targets);

    let failures = failures(&targets);
    let is_partial = targets.first()?.result().outcome() == Outcome::Sent && !failures.is_empty();
    let TracedTarget { found, trace } = targets.remove(if is_partial { failures[0] } else { 0 });

    let mut diagnosis = trace.diagnosis;
    diagnosis.steps.splice(..0, found.steps(this_node, components));

    let result = &mut diagnosis.result;
    if is_partial {
        if result.outcome() == Outcome::Unconfirmed {
            // These would be listed as not sent.
            diagnosis.metrics.retain(|fate| fate.result.outcome() != Outcome::Unconfirmed);
        }
        result.add_fact(Fact::OtherSeries(Outcome::Sent));
        result.text = format!(
            "for {} of {followed} targets, such as {}, {}",
            failures.len(),
            found.instance,
            result.text
        );
    }
    if matches.total > followed {
        let total = number(matches.total as u64);
        result.add_remedy(&format!(
            "Only {followed} of {total} matching targets were followed, failing ones first."
        ));
    }
    if matches.omitted_down > 0 {
        let count = number(matches.omitted_down as u64);
        result
            .add_remedy(&format!("{count} more are down; list them with collector cluster targets --down."));
        result.add_fact(Fact::UnfollowedFailures);
    }

    targets.sort_by_key(|target| target.result().outcome() == Outcome::Sent);
    for other in
        targets.iter().filter(|other| !other.trace.needs_scrape || other.result().stage != Stage::Response)
    {
        let text =
            format!("{} in {}: {}", other.found.instance, other.found.target.pool, other.result().text);
        diagnosis.others.push(Step { text, ..other.result().clone() });
    }
    Some(diagnosis)
}

/// Returns the traces, the most relevant first.
async fn trace_all(
    this_node: &NodeState,
    matches: Vec<Match>,
    metric: &str,
    subject: Option<&str>,
) -> Vec<TracedTarget> {
    let mut targets: Vec<_> =
        matches.into_iter().map(|found| TracedTarget { found, trace: Trace::default() }).collect();
    let mut request = TraceRequest { metric: metric.to_owned(), ..TraceRequest::default() };

    let updates: Vec<_> =
        targets.iter_mut().map(|target| target.update(this_node, &request, subject)).collect();
    join_all(updates).await;
    targets.sort_by_key(TracedTarget::rank);

    // One replica stands for the others, so that a diagnosis does not scrape a whole workload.
    request.may_scrape = true;
    let mut endpoints = HashSet::new();
    let mut updates = Vec::new();
    for target in &mut targets {
        if target.trace.needs_scrape && updates.len() < MAX_REQUESTS && endpoints.insert(target.endpoint()) {
            updates.push(target.update(this_node, &request, subject));
        }
    }
    join_all(updates).await;

    targets.sort_by_key(|target| (target.trace.needs_scrape, target.rank()));
    targets
}

/// Reports the targets that send the same series as an earlier one of their job.
fn mark_collisions(targets: &mut [TracedTarget]) {
    let mut senders = HashMap::new();

    for TracedTarget { found, trace: Trace { diagnosis, .. } } in targets {
        let is_aggregated = diagnosis.steps.iter().any(|step| step.stage == Stage::Aggregation);
        if diagnosis.result.outcome() != Outcome::Sent || is_aggregated {
            continue;
        }

        let series = (found.target.pool.clone(), diagnosis.example.clone());
        if let Some(other) = senders.insert(series, found.target.url.clone()) {
            let text = format!("{other} also sends {}, so their samples are mixed", diagnosis.example);
            diagnosis.result =
                Step::new(Stage::MetricRules, Outcome::Partial, text).with_remedy(COLLISION_REMEDY);
        }
    }
}

/// Returns the index of each target that loses data, or else of each that may. A closed port of a pod that is
/// sent does not count.
fn failures(targets: &[TracedTarget]) -> Vec<usize> {
    let sent = targets.iter().filter(|target| target.result().outcome() == Outcome::Sent);
    let sent: HashSet<_> = sent.map(|target| (&target.found.target.pool, &target.found.instance)).collect();

    let has_failed = |target: &TracedTarget| {
        matches!(target.result().outcome(), Outcome::Partial | Outcome::Unconfirmed | Outcome::NotSent)
            && target.result().stage != Stage::Response
            && (target.result().stage > Stage::Scrape
                || !sent.contains(&(&target.found.target.pool, &target.found.instance)))
    };
    let (possible, certain): (Vec<usize>, Vec<usize>) = (0..targets.len())
        .filter(|index| has_failed(&targets[*index]))
        .partition(|index| targets[*index].result().outcome() == Outcome::Unconfirmed);

    if certain.is_empty() { possible } else { certain }
}

#[cfg(test)]
mod tests {
    use super::super::survey::OwnedTarget;
    use super::*;

    #[test]
    fn unconfirmed_target_is_not_counted_among_losses() {
        let target = |outcome| TracedTarget {
            found: Match::from(OwnedTarget::default()),
            trace: Trace::ending_at(Step::new(Stage::Receiver, outcome, "")),
        };
        let targets = [Outcome::Sent, Outcome::Unconfirmed, Outcome::NotSent].map(target);

        assert_eq!(failures(&targets), [2]);
        assert_eq!(failures(&targets[..2]), [1]);
    }
}
