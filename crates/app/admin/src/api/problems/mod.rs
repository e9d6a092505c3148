//! `/api/v1/problems`: this node's problems, most severe first. With `?scope=cluster`, those of all nodes.

mod local;

use std::collections::{BTreeMap, BTreeSet};

use axum::Json;
use axum::extract::{Query, State};
use axum::response::{IntoResponse, Response};
use cluster::PeerCall;
use node_state::failure_causes::{self, FailureCause};
use node_state::numbers::number;
use node_state::peer_query::{self, MissingNode, NodeQuery};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::api::overview::report::Severity;
use crate::{Api, bad_request, respond_on_data_runtime, success};
pub(crate) use local::{local_problems, loss_problems};
use local::{problem, target_problem, unread_files};

const DEAD_END: &str = "A pipeline sends nothing";
const DELIVERY_FAILING: &str = "Delivery to an endpoint is failing";
const LARGE_SHARE_REJECTED: &str = "A backend rejects a large share of the data";
/// The number of different errors that one problem lists for its nodes.
const MAX_ERRORS: usize = 5;

/// What a problem is about.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum ProblemKind {
    /// It leads the list, because much data is missing while the rest looks normal.
    LargeShareRejected,
    DeliveryFailing,
    RateLimited,
    Loss,
    DeadLetters,
    DeadEnd,
    DifferentConfigurations,
    Memory,
    Unhealthy,
    Degraded,
    Exited,
    /// Its summary describes it. Targets that are down have [`Problem::down`].
    #[default]
    #[serde(other)]
    Other,
}

/// Items that were lost in the last half hour, or that wait for a replay.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RecentLoss {
    pub items: String,
    pub count: u64,
    /// `None` for dead letters.
    pub cause: Option<self_metrics::LossCause>,
    /// When the last of them was lost or rejected.
    pub last_ms: u64,
}

/// A failure or degradation.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub(crate) struct Problem {
    #[serde(default)]
    pub kind: ProblemKind,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub loss: Option<RecentLoss>,
    pub state: Severity,
    /// The affected component, or `None` for the configuration or the cluster.
    pub component: Option<String>,
    /// A short summary.
    pub what: String,
    /// For a component with failing targets: how many are down, and the total.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub down: Option<(u64, u64)>,
    /// The distinct reasons for which those targets are down, the most common first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub causes: Vec<FailureCause>,
    /// For a writer: the hosts of the failing endpoints.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub receivers: BTreeSet<String>,
    /// The original error message.
    pub error: String,
    /// For a writer: the items queued, and those lost since it started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waiting: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lost: Option<u64>,
    /// The part of the lost items that the receiver may have stored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unconfirmed: Option<u64>,
    /// The estimated seconds until its disk queue is full.
    #[serde(default, rename = "diskFullInSeconds", skip_serializing_if = "Option::is_none")]
    pub disk_full_in: Option<u64>,
    /// A remedy, if the error is recognized.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub advice: Option<String>,
    /// Milliseconds since the epoch, if that is known.
    #[serde(rename = "sinceMs")]
    pub since_ms: Option<u64>,
    /// The affected nodes.
    pub nodes: Vec<String>,
}

/// The query of a request.
#[derive(Deserialize, Default)]
#[serde(default)]
pub(crate) struct ProblemsQuery {
    scope: String,
}

impl Problem {
    /// Whether the overview folds it. A degradation that is known to lose data is not a warning.
    pub fn is_warning(&self) -> bool {
        use ProblemKind::{DeadEnd, DeadLetters, Loss, Memory};
        let loses_data = self.down.is_some() || matches!(self.kind, Loss | DeadLetters | DeadEnd | Memory);
        self.state == Severity::Degraded && !loses_data
    }

    /// Identifies the problem across nodes. The reasons for failing targets are separate within one problem.
    fn key(&self) -> impl Ord + use<> {
        let cause =
            self.down.is_none().then(|| (self.what.clone(), self.advice.clone(), self.receivers.clone()));
        (self.component.clone(), cause)
    }

    /// Sets the number of failing targets. The problem is unhealthy if all are down, and otherwise degraded.
    fn set_down_count(&mut self, (down, total): (u64, u64)) {
        self.down = Some((down, total));
        self.state = if down == total { Severity::Unhealthy } else { Severity::Degraded };
        self.what = describe_down((down, total));
    }

    /// Merges the same problem from another node.
    fn merge(&mut self, other: Self) {
        self.add_totals(&other);
        if self.nodes.is_empty() {
            (self.error, self.advice) = (other.error, other.advice);
        } else if self.down.is_none() && self.nodes.len() < MAX_ERRORS && !self.error.contains(&other.error) {
            self.error += &format!("; on {}: {}", other.nodes.join(", "), other.error);
        }
        self.nodes.extend(other.nodes);
        self.receivers.extend(other.receivers);
        failure_causes::extend(&mut self.causes, other.causes);
        if let (Some(local), Some(remote)) = (self.down, other.down) {
            self.set_down_count((local.0 + remote.0, local.1 + remote.1));
        }
    }

    /// Adds the queue statistics of another problem, and keeps the earlier start.
    pub fn add_totals(&mut self, other: &Self) {
        (self.waiting, self.lost) = (sum(self.waiting, other.waiting), sum(self.lost, other.lost));
        self.unconfirmed = sum(self.unconfirmed, other.unconfirmed);
        if let Some((own, added)) = self.loss.as_mut().zip(other.loss.as_ref()) {
            own.count += added.count;
            own.last_ms = own.last_ms.max(added.last_ms);
        }
        self.disk_full_in = self.disk_full_in.into_iter().chain(other.disk_full_in).min();
        self.since_ms = self.since_ms.into_iter().chain(other.since_ms).min();
    }
}

/// Describes the number of failing targets and the total.
pub(crate) fn describe_down((down, total): (u64, u64)) -> String {
    match (down, total) {
        (1, 1) => "The only target is down".to_owned(),
        _ if down == total => format!("All {} targets are down", number(total)),
        (1, _) => format!("1 of {} targets is down", number(total)),
        _ => format!("{} of {} targets are down", number(down), number(total)),
    }
}

/// Returns a node's problems for merging.
#[derive(Clone)]
pub(crate) struct Problems;

impl PeerCall for Problems {
    const KIND: &str = "problems";
    type Request = ();
    type Response = cluster::Json<Vec<Problem>>;
}

impl NodeQuery<Api> for Problems {
    async fn respond(&self, api: &Api, (): &()) -> Result<Vec<Problem>, String> {
        let mut problems = unread_files(api).await;
        problems.extend(mergeable_problems(api));
        Ok(problems)
    }
}

/// Handles `/api/v1/problems`.
pub(crate) async fn list(State(api): State<Api>, Query(query): Query<ProblemsQuery>) -> Response {
    if !["", "node", "cluster"].contains(&query.scope.as_str()) {
        return bad_request(&format!("unknown scope {:?}; use \"node\" or \"cluster\"", query.scope));
    }
    let data = api.data_runtime.clone();
    let response = async move {
        let (problems, warnings) = if query.scope == "cluster" {
            cluster_wide(&api).await
        } else {
            let mut problems = unread_files(&api).await;
            problems.extend(local_problems(&api));
            sort(&mut problems);
            (problems, Vec::new())
        };
        Json(success(json!({ "problems": problems }), warnings)).into_response()
    };
    respond_on_data_runtime(&data, response).await
}

/// Returns the merged problems of all nodes, and warnings for those that did not respond.
pub(crate) async fn cluster_wide(api: &Api) -> (Vec<Problem>, Vec<MissingNode>) {
    let (responses, warnings) = peer_query::ask_all(api, &Problems, &(), "its problems").await;
    let mut all = merge_problems(responses.into_iter().flat_map(|(_, problems)| problems));
    all.extend(different_configurations(api));
    sort(&mut all);
    (all, warnings)
}

/// Reports nodes with a different configuration, as during a rollout or after a node was missed.
fn different_configurations(api: &Api) -> Option<Problem> {
    let peers = super::configuration::comparable_peers(api.cluster.as_ref()?);
    let mut nodes: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for peer in peers.iter().filter(|peer| !peer.config_hash.is_empty()) {
        nodes.entry(&peer.config_hash).or_default().push(&peer.name);
    }
    let majority_size = nodes.values().map(Vec::len).max()?;
    let outliers = nodes.values().filter(|nodes| nodes.len() < majority_size).flatten();
    let mut outliers: Vec<String> = outliers.map(|name| (*name).to_owned()).collect();
    if nodes.len() > 1 && outliers.is_empty() {
        outliers = peers.iter().map(|peer| peer.name.clone()).collect();
    }
    let error = format!("there are {} different configurations in the cluster", nodes.len());
    let base =
        problem(api, Severity::Degraded, None, "Some nodes have a different configuration", error, None);
    (nodes.len() > 1).then_some(Problem {
        kind: ProblemKind::DifferentConfigurations,
        nodes: outliers,
        ..base
    })
}

/// Returns this node's problems for merging. Healthy clustered pools are included with an empty node list, so
/// that their targets count toward the cluster's totals.
fn mergeable_problems(api: &Api) -> Vec<Problem> {
    let mut problems = local_problems(api);
    for pool in api.targets.pools().iter().filter(|pool| pool.is_shared) {
        let targets = target_problem(api, pool);
        if targets.nodes.is_empty() {
            problems.push(targets);
        }
    }
    problems
}

/// Merges equal problems from several nodes.
fn merge_problems(problems: impl IntoIterator<Item = Problem>) -> Vec<Problem> {
    let mut all = BTreeMap::<_, Problem>::new();
    for problem in problems {
        match all.get_mut(&problem.key()) {
            Some(existing) => existing.merge(problem),
            None => drop(all.insert(problem.key(), problem)),
        }
    }
    let mut all: Vec<Problem> = all.into_values().filter(|problem| !problem.nodes.is_empty()).collect();
    for problem in &mut all {
        problem.nodes.sort_unstable();
        problem.nodes.dedup();
    }
    all
}

/// Sorts by severity, then newest first. [`ProblemKind::LargeShareRejected`] precedes all others.
fn sort(problems: &mut [Problem]) {
    problems.sort_by_key(|problem| {
        (problem.kind != ProblemKind::LargeShareRejected, problem.state, std::cmp::Reverse(problem.since_ms))
    });
}

fn sum(left: Option<u64>, right: Option<u64>) -> Option<u64> {
    left.into_iter().chain(right).reduce(u64::saturating_add)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn problem_on(node: &str, what: &str, since_ms: Option<u64>) -> Problem {
        Problem {
            kind: ProblemKind::Other,
            loss: None,
            state: Severity::Unhealthy,
            component: Some("loki.write.a".to_owned()),
            what: what.to_owned(),
            down: None,
            causes: Vec::new(),
            receivers: BTreeSet::new(),
            error: node.to_owned(),
            waiting: None,
            lost: None,
            unconfirmed: None,
            disk_full_in: None,
            advice: None,
            since_ms,
            nodes: node.split_terminator(',').map(str::to_owned).collect(),
        }
    }

    #[test]
    fn equal_problems_of_several_nodes_are_merged() {
        let mut all = merge_problems([
            problem_on("a", "x", Some(5)),
            problem_on("b", "x", Some(3)),
            problem_on("c", "x", None),
            problem_on("b", "y", Some(9)),
        ]);
        sort(&mut all);
        let actual: Vec<_> =
            all.iter().map(|problem| (&*problem.what, problem.since_ms, problem.nodes.len())).collect();
        assert_eq!(actual, [("y", Some(9), 1), ("x", Some(3), 3)]);
    }

    #[test]
    fn large_rejected_share_precedes_newer_failures() {
        let rejected = Problem { kind: ProblemKind::LargeShareRejected, ..problem_on("a", "older", Some(1)) };
        let mut all = [problem_on("a", "newer", Some(9)), rejected];
        sort(&mut all);

        assert_eq!(all[0].what, "older");
    }

    #[test]
    fn merged_problem_has_the_error_of_each_node() {
        let all = merge_problems([problem_on("a", "x", None), problem_on("b", "x", None)]);
        assert_eq!(all[0].error, "a; on b: b");
    }

    #[test]
    fn down_targets_are_counted_across_nodes() {
        let down = |node, down| Problem { down: Some(down), ..problem_on(node, "", None) };
        let [partial_outage] = &merge_problems([down("", (0, 5)), down("b", (1, 1)), down("c", (2, 4))])[..]
        else {
            panic!()
        };
        assert_eq!(
            (&*partial_outage.what, partial_outage.state),
            ("3 of 10 targets are down", Severity::Degraded)
        );
        assert_eq!((&*partial_outage.error, partial_outage.nodes.len()), ("b", 2));
        let all = merge_problems([down("a", (2, 2)), down("b", (1, 1))]);
        assert_eq!((&*all[0].what, all[0].state), ("All 3 targets are down", Severity::Unhealthy));
        assert!(merge_problems([down("", (0, 5)), down("", (0, 4))]).is_empty());
    }
}
