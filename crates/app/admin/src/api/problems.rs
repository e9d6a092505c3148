//! `/api/v1/problems`: this node's problems, most severe first. With `?scope=cluster`, those of all nodes.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::time::SystemTime;

use axum::Json;
use axum::extract::{Query, State};
use axum::response::{IntoResponse, Response};
use cluster::PeerCall;
use component::{EndpointCondition, EndpointFailure, HealthCause, HealthState};
use runtime::ComponentInfo;
use scrape::{Health, PoolTargets};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::api::delivery::{self, EndpointStatus};
use crate::api::failure_causes::{self, FailureCause};
use crate::api::log_sources;
use crate::api::overview::report::Severity;
use crate::api::peer_query::{self, MissingNode, NodeQuery};
use crate::ui::number;
use crate::{Api, advice, bad_request, respond_on_data_runtime, success};

// The summaries that the overview distinguishes. They also identify a problem across nodes and releases.
pub(crate) const DEAD_END: &str = "A pipeline sends nothing";
pub(crate) const DIFFERENT_CONFIGURATIONS: &str = "Some nodes have a different configuration";
pub(crate) const UNHEALTHY: &str = "A component is unhealthy";
pub(crate) const DEGRADED: &str = "A component is degraded";
pub(crate) const EXITED: &str = "A component has exited";
pub(crate) const DELIVERY_FAILING: &str = "Delivery to an endpoint is failing";
pub(crate) const REJECTED: &str = "A receiver rejects data";
const MEMORY_SHORTAGE: &str = "There is not enough memory";
/// The summary of the problem that leads the list, because data is being lost while the rest looks normal.
pub(crate) const LARGE_SHARE_REJECTED: &str = "A receiver rejects a large share of the data";

/// A failure or degradation.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub(crate) struct Problem {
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
        let loses_data =
            self.down.is_some() || [DEAD_END, REJECTED, MEMORY_SHORTAGE].contains(&self.what.as_str());
        self.state == Severity::Degraded && !loses_data
    }

    /// Whether a receiver rejects data, which is then lost.
    pub fn is_rejection(&self) -> bool {
        [REJECTED, LARGE_SHARE_REJECTED].contains(&self.what.as_str())
    }

    /// Identifies the problem across nodes.
    fn key(&self) -> (Option<String>, Option<String>) {
        (self.component.clone(), self.down.is_none().then(|| self.what.clone()))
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

pub(crate) fn unix_millis(time: SystemTime) -> Option<u64> {
    u64::try_from(time.duration_since(SystemTime::UNIX_EPOCH).ok()?.as_millis()).ok()
}

/// Returns a node's problems for merging.
#[derive(Clone)]
pub(crate) struct Problems;

impl PeerCall for Problems {
    const KIND: &str = "problems";
    type Request = ();
    type Response = cluster::Json<Vec<Problem>>;
}

impl NodeQuery for Problems {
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
            problems.extend(local_problems_with_queues(&api));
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
    let peers = api.cluster.as_ref()?.peers();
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
    let base = problem(api, Severity::Degraded, None, DIFFERENT_CONFIGURATIONS, error, None);
    (nodes.len() > 1).then_some(Problem { nodes: outliers, ..base })
}

/// Returns this node's problems for merging. Healthy clustered pools are included with an empty node list, so
/// that their targets count toward the cluster's totals.
fn mergeable_problems(api: &Api) -> Vec<Problem> {
    let mut problems = local_problems_with_queues(api);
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
    all.iter_mut().for_each(|problem| problem.nodes.sort_unstable());
    all
}

/// Sorts by severity, then newest first. [`LARGE_SHARE_REJECTED`] precedes all others.
fn sort(problems: &mut [Problem]) {
    problems.sort_by_key(|problem| {
        (problem.what != LARGE_SHARE_REJECTED, problem.state, std::cmp::Reverse(problem.since_ms))
    });
}

/// Returns this node's problems.
pub(crate) fn local_problems(api: &Api) -> Vec<Problem> {
    let pools = api.targets.pools();
    let mut problems: Vec<Problem> = pools.iter().map(|pool| target_problem(api, pool)).collect();
    problems.retain(|problem| !problem.nodes.is_empty());
    let down: HashSet<String> = problems.iter().filter_map(|problem| problem.component.clone()).collect();
    let components = api.controller.components();
    // Gathering the writers' metrics is slow, and every page counts the problems.
    let endpoints = LazyCell::new(|| delivery::local_endpoints(&api.controller, &api.flows));
    for ComponentInfo { id, health, .. } in &components {
        let message = &health.message;
        // Skip a module that only repeats the message of one of its components.
        if health.cause == HealthCause::NestedComponent {
            continue;
        }
        let (state, what) = match health.state {
            HealthState::Unhealthy if down.contains(id) && health.cause == HealthCause::AllTargetsDown => {
                continue;
            }
            HealthState::Unhealthy => summarize_unhealthy(&health.cause),
            HealthState::Exited => (Severity::Unhealthy, EXITED),
            _ if health.is_degraded && api.dead_ends.contains(id) => {
                problems.push(dead_end_problem(api, id, health));
                continue;
            }
            _ if health.is_degraded
                && (!down.contains(id) || memory::budget().restriction_of(id).is_some()) =>
            {
                (Severity::Degraded, DEGRADED)
            }
            _ => continue,
        };

        let mut found = problem(api, state, Some(id.clone()), what, message.clone(), Some(health.since));
        found.advice = advice::for_error(health.error_kind, message).map(str::to_owned);
        if let HealthCause::Endpoints(failures) = &health.cause {
            name_receivers(&mut found, failures, &endpoints);
        }
        found.error = advice::without_conflicting_hint(&found.error);
        problems.push(found);
    }
    problems.extend(duplicate_scrapes(api));
    problems.extend(config_problem(api));
    problems.extend(cluster_problem(api));
    problems.extend(memory_problem(api));
    sort(&mut problems);
    problems
}

/// Identifies a writer's failing endpoints by their hosts, because their default names are hashes.
fn name_receivers(problem: &mut Problem, failures: &[EndpointFailure], endpoints: &[EndpointStatus]) {
    let mut errors = Vec::new();

    for EndpointFailure { name, error, .. } in failures {
        let mut own =
            endpoints.iter().filter(|endpoint| problem.component.as_ref() == Some(&endpoint.component));
        let host = own
            .find(|endpoint| delivery::is_same_endpoint(&endpoint.name, name))
            .map_or(name.as_str(), EndpointStatus::host);

        errors.push(if error.contains(host) { error.clone() } else { format!("{host}: {error}") });
        problem.receivers.insert(host.to_owned());
    }

    // An OpenTelemetry exporter has the same error for each signal.
    errors.dedup();
    if !errors.is_empty() {
        problem.error = errors.join("; ");
    }
}

/// Returns the severity and the summary for an unhealthy component.
fn summarize_unhealthy(cause: &HealthCause) -> (Severity, &'static str) {
    let HealthCause::Endpoints(failures) = cause else {
        return (Severity::Unhealthy, UNHEALTHY);
    };

    match failures.iter().map(|failure| failure.condition).max() {
        Some(EndpointCondition::Rejecting) => (Severity::Degraded, REJECTED),
        Some(EndpointCondition::RateLimited) => (Severity::Degraded, "The send rate limit causes a backlog"),
        Some(EndpointCondition::RejectingLargeShare) => (Severity::Unhealthy, LARGE_SHARE_REJECTED),
        Some(EndpointCondition::Failing) | None => (Severity::Unhealthy, DELIVERY_FAILING),
    }
}

/// Reports that the data of a pipeline ends at a component.
fn dead_end_problem(api: &Api, id: &str, health: &component::Health) -> Problem {
    let error = health.message.clone();
    let base = problem(api, Severity::Degraded, Some(id.to_owned()), DEAD_END, error, Some(health.since));

    Problem { advice: Some(advice::DEAD_END.to_owned()), ..base }
}

/// Reports the components that do not read a file which their configuration names.
async fn unread_files(api: &Api) -> Vec<Problem> {
    let unread = log_sources::unread_named_files(api).await;

    let to_problem = |file: log_sources::LogSource| {
        let is_missing = file.error.is_empty();
        let error = format!(
            "{}: {}",
            file.name,
            if is_missing { "the file does not exist" } else { file.error.as_str() }
        );
        let base =
            problem(api, Severity::Degraded, Some(file.component), "A log file is not read", error, None);

        Problem { advice: is_missing.then(|| advice::UNREAD_FILE.to_owned()), ..base }
    };
    unread.into_iter().map(to_problem).collect()
}

/// Reports the components whose series another node sends too.
fn duplicate_scrapes(api: &Api) -> impl Iterator<Item = Problem> {
    api.duplicates.current().into_iter().map(|(id, found)| {
        let what = "Several nodes send the same series";
        let base = problem(api, Severity::Degraded, Some(id), what, found.description, Some(found.since));

        Problem { advice: Some(advice::DUPLICATE_SCRAPE.to_owned()), ..base }
    })
}

/// Counts this node's failing targets in a pool. The node list is empty if none is down.
fn target_problem(api: &Api, pool: &PoolTargets) -> Problem {
    let statuses =
        pool.targets.iter().map(|target| (target, target.status())).filter(|(_, status)| status.owned);
    let down: Vec<_> = statuses.clone().filter(|(_, status)| status.health == Health::Down).collect();

    let mut base = problem(api, Severity::Degraded, Some(pool.pool.clone()), "", String::new(), None);
    base.set_down_count((down.len() as u64, statuses.count() as u64));

    let Some((first, first_status)) = down.first() else { return Problem { nodes: Vec::new(), ..base } };
    base.error = first_status.last_error.to_string();
    base.advice = FailureCause::of_target(first, first_status).advice;
    base.since_ms = down.iter().filter_map(|(_, status)| u64::try_from(status.health_changed_at).ok()).min();

    let causes = down.iter().map(|(target, status)| FailureCause::of_target(target, status));
    failure_causes::extend(&mut base.causes, causes);
    base
}

/// Returns this node's problems with queue statistics, which are slower to compute.
fn local_problems_with_queues(api: &Api) -> Vec<Problem> {
    let mut problems = local_problems(api);
    if problems.is_empty() {
        return problems;
    }
    let index_by_component: HashMap<String, usize> = problems
        .iter()
        .enumerate()
        .filter_map(|(index, problem)| Some((problem.component.clone()?, index)))
        .collect();
    for endpoint in delivery::local_endpoints(&api.controller, &api.flows) {
        if let Some(index) = index_by_component.get(&endpoint.component) {
            let problem = &mut problems[*index];
            problem.waiting = sum(problem.waiting, Some(endpoint.waiting_samples));
            problem.lost = sum(problem.lost, Some(endpoint.lost_samples));
            problem.unconfirmed = sum(problem.unconfirmed, Some(endpoint.unconfirmed_samples));
            let full_in = endpoint.disk_full_in_seconds;
            problem.disk_full_in = problem.disk_full_in.into_iter().chain(full_in).min();
        }
    }
    problems
}

fn sum(left: Option<u64>, right: Option<u64>) -> Option<u64> {
    left.into_iter().chain(right).reduce(u64::saturating_add)
}

fn problem(
    api: &Api,
    state: Severity,
    component: Option<String>,
    what: &str,
    error: String,
    since: Option<SystemTime>,
) -> Problem {
    let nodes = vec![api.name.to_string()];
    Problem {
        state,
        component,
        what: what.to_owned(),
        down: None,
        causes: Vec::new(),
        receivers: BTreeSet::new(),
        waiting: None,
        lost: None,
        unconfirmed: None,
        disk_full_in: None,
        advice: None,
        error,
        since_ms: since.and_then(unix_millis),
        nodes,
    }
}

/// Reports why this node does not participate in its cluster, with the reason that `/-/ready` gives.
fn cluster_problem(api: &Api) -> Option<Problem> {
    let cluster = api.cluster.as_ref().filter(|cluster| !cluster.is_admitting())?;
    let reason = cluster.problem()?;
    let what = "This node is not participating in its cluster and scrapes no clustered targets";
    let base = problem(api, Severity::Unhealthy, None, what, reason.to_string(), None);

    let advice = advice::for_kind(reason.kind).map(str::to_owned);
    Some(Problem { advice, ..base })
}

/// Reports that the node sheds load, and what holds its memory.
fn memory_problem(api: &Api) -> Option<Problem> {
    let budget = Some(memory::budget()).filter(|budget| budget.is_short())?;
    let base = problem(api, Severity::Degraded, None, MEMORY_SHORTAGE, budget.describe_usage(), None);

    Some(Problem { advice: Some(advice::MEMORY.to_owned()), ..base })
}

/// Reports a failure of the last configuration load.
fn config_problem(api: &Api) -> Option<Problem> {
    let loads = api.controller.loads();
    let status = loads.borrow();
    let error = status.error.clone()?;
    let (state, what) = match status.running_hash {
        _ if status.running_hash == status.attempted_hash => {
            (Severity::Degraded, "Part of the new configuration failed; the rest is running")
        }
        Some(_) => (
            Severity::Degraded,
            "A configuration change was rejected; the previous configuration is still running",
        ),
        None => (Severity::Unhealthy, "Nothing is running: the configuration was rejected"),
    };

    let advice =
        advice::for_kind(status.error_kind).unwrap_or("Fix the error. The file is reloaded when it changes.");
    let base = problem(api, state, None, what, error, status.finished_at);
    Some(Problem { advice: Some(advice.to_owned()), ..base })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn problem_on(node: &str, what: &str, since_ms: Option<u64>) -> Problem {
        Problem {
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
        let condition = EndpointCondition::RejectingLargeShare;
        let failure = EndpointFailure { condition, ..EndpointFailure::new("a", "no") };
        let (state, what) = summarize_unhealthy(&HealthCause::Endpoints(vec![failure]));

        let mut all =
            [problem_on("a", "newer", Some(9)), Problem { state, ..problem_on("a", what, Some(1)) }];
        sort(&mut all);
        assert_eq!((&*all[0].what, all[0].state), (LARGE_SHARE_REJECTED, Severity::Unhealthy));
    }

    #[test]
    fn failing_endpoint_is_named_by_its_host() {
        let endpoint = EndpointStatus {
            component: "loki.write.a".to_owned(),
            name: "381116".to_owned(),
            url: "https://user:xxxxx@loki:3100/push?a=b".to_owned(),
            ..EndpointStatus::default()
        };
        let mut problem = problem_on("a", DELIVERY_FAILING, None);

        name_receivers(&mut problem, &[EndpointFailure::new("381116", "status 503")], &[endpoint]);

        assert_eq!(problem.error, "loki:3100: status 503");
        assert_eq!(Vec::from_iter(problem.receivers), ["loki:3100"]);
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
