//! `/api/v1/cluster/overview`: whether data is flowing, and what impairs it. The overview page renders it.

pub(crate) mod findings;
pub mod report;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use cluster::Cluster;
use node_state::flows::{self, Flow, FlowSummary};
use node_state::numbers::count;
use node_state::peer_query::{self, MissingNode};
use serde_json::json;

use crate::api::problems::{self, Problem, ProblemKind};
use crate::ui::capitalize;
use crate::{Api, not_ready_reason, respond_on_data_runtime, success_with_warnings};
use report::{OverallState, Overview, SignalFlow, UnreachableNode};

/// The signal of each kind of item, in the order of the rows.
const SIGNALS: [(&str, &str); 6] = [
    ("samples", "metrics"),
    ("data points", "metrics"),
    ("log entries", "logs"),
    ("log records", "logs"),
    ("spans", "traces"),
    ("profiles", "profiles"),
];
/// The age from which a signal counts as delayed. It exceeds the usual batching deadlines.
pub(crate) const DELAYED_SECONDS: u64 = 60;

/// The causes of missing data that the rates do not reveal.
#[derive(Clone, Copy, Default)]
struct Gaps {
    /// A failed scrape still sends `up` and the `scrape_*` series.
    are_all_targets_down: bool,
    has_rejections: bool,
    has_losses: bool,
    /// The rates span a minute, so they still show output at the start of an outage.
    is_delivery_failing: bool,
}

/// Handles `/api/v1/cluster/overview`.
pub(crate) async fn get(State(api): State<Api>) -> Response {
    let data = api.data_runtime.clone();
    let response = async move {
        let overview = cluster_wide(&api).await;

        let missing = overview.unreachable_nodes.iter().map(|node| &node.message);
        let warnings = missing.map(peer_query::partial_warning).collect();
        Json(success_with_warnings(json!(overview), warnings)).into_response()
    };
    respond_on_data_runtime(&data, response).await
}

/// Returns the overview of all nodes.
pub(crate) async fn cluster_wide(api: &Api) -> Overview {
    let ((all_problems, problem_warnings), (steps, flow_warnings)) =
        tokio::join!(problems::cluster_wide(api), flows::cluster_wide(api));
    let (warnings, problems): (Vec<_>, Vec<_>) = all_problems.into_iter().partition(Problem::is_warning);

    let mut overview = Overview {
        not_ready: not_ready_reason(api),
        nodes: api.cluster.as_ref().map_or(1, |cluster| cluster.peers().len()),
        step_seconds: flows::STEP_SECONDS,
        signals: signals(api, steps),
        problems: findings::by_cause(&problems),
        warnings: findings::by_cause(&warnings),
        unreachable_nodes: unreachable_nodes(flow_warnings.iter().chain(&problem_warnings)),
        lost_nodes: api.cluster.iter().flat_map(Cluster::lost_nodes).map(|node| node.name).collect(),
        ..Overview::default()
    };

    let has = |kind| problems.iter().any(|problem| problem.kind == kind);
    let gaps = Gaps {
        are_all_targets_down: are_all_targets_down(api, &problems, overview.nodes),
        has_rejections: has(ProblemKind::DeadLetters) || has(ProblemKind::LargeShareRejected),
        has_losses: has(ProblemKind::Loss),
        is_delivery_failing: has(ProblemKind::DeliveryFailing),
    };

    overview.state = overall_state(&overview);
    overview.headline = match &overview.not_ready {
        Some(_) => "This node is not ready".to_owned(),
        None if api.controller.components().is_empty() && overview.state == OverallState::Healthy => {
            "No components are configured".to_owned()
        }
        None => format!("{}; {}", describe_flow(&overview.signals, gaps), describe_findings(&overview)),
    };
    overview
}

fn signals(api: &Api, mut steps: BTreeMap<String, BTreeMap<u64, Flow>>) -> Vec<SignalFlow> {
    // A writer without any input gets a row of zeros. An OpenTelemetry exporter has endpoints for the
    // signals that it is not meant to send, too.
    if !steps.is_empty() {
        let endpoints = api.controller.endpoints().into_iter().map(|(_, report)| report);
        for endpoint in endpoints.filter(|endpoint| !flows::OTLP_ITEM_KINDS.contains(&endpoint.items)) {
            steps.entry(endpoint.items.to_owned()).or_insert_with(|| BTreeMap::from([(0, Flow::default())]));
        }
    }

    let position = |items: &str| SIGNALS.iter().position(|(kind, _)| *kind == items);
    let row = |(items, steps): (&String, &BTreeMap<u64, Flow>)| {
        let flow = FlowSummary::from_steps(steps)?;
        Some(SignalFlow {
            signal: position(items).map_or(items.as_str(), |index| SIGNALS[index].1).to_owned(),
            items: items.clone(),
            input_per_second: flow.received,
            output_per_second: flow.sent,
            dropped: flow.dropped,
            lost: flow.lost,
            unconfirmed: flow.unconfirmed,
            pending: flow.pending,
            dead_letters: flow.dead_letters,
            silent_seconds: flow.silent_seconds,
            age_seconds: flow.age_seconds,
            history: flow.history,
        })
    };

    let mut rows: Vec<SignalFlow> = steps.iter().filter_map(row).collect();
    rows.sort_by_key(|flow| position(&flow.items).unwrap_or(SIGNALS.len()));
    rows
}

/// Lists each node once, although it usually misses all requests.
fn unreachable_nodes<'a>(missing: impl Iterator<Item = &'a MissingNode>) -> Vec<UnreachableNode> {
    let by_name: BTreeMap<&str, &MissingNode> = missing.map(|missing| (&*missing.node, missing)).collect();

    by_name
        .into_iter()
        .map(|(name, missing)| UnreachableNode { name: name.to_owned(), message: missing.to_string() })
        .collect()
}

fn overall_state(overview: &Overview) -> OverallState {
    if overview.not_ready.is_some() || !overview.problems.is_empty() {
        OverallState::Failing
    } else if !overview.unreachable_nodes.is_empty() {
        OverallState::Incomplete
    } else if !overview.warnings.is_empty()
        || !overview.lost_nodes.is_empty()
        || overview.signals.iter().any(|flow| flow.silent_seconds > 0)
    {
        OverallState::Warning
    } else {
        OverallState::Healthy
    }
}

/// Whether there are targets, and every job fails for all of them on all nodes.
fn are_all_targets_down(api: &Api, problems: &[Problem], nodes: usize) -> bool {
    let pools = api.targets.pools();
    let mut jobs = pools.iter().filter(|pool| pool.known.iter().next().is_some()).peekable();

    jobs.peek().is_some()
        && jobs.all(|pool| {
            // The totals of a job without clustering omit the nodes on which it is healthy.
            problems.iter().any(|problem| {
                problem.component.as_ref() == Some(&pool.pool)
                    && problem.down.is_some_and(|(down, total)| down == total)
                    && (pool.is_shared || problem.nodes.len() >= nodes)
            })
        })
}

fn describe_flow(signals: &[SignalFlow], gaps: Gaps) -> String {
    let signals_with = |selects: fn(&SignalFlow) -> bool| {
        let mut names: Vec<&str> =
            signals.iter().filter(|flow| selects(flow)).map(|flow| &*flow.signal).collect();
        names.dedup();
        names
    };
    let delayed = signals_with(|flow| flow.age_seconds >= DELAYED_SECONDS);
    let mut stopped = signals_with(|flow| flow.silent_seconds > 0);
    stopped.retain(|signal| !signals_with(|flow| flow.input_per_second > 0.0).contains(signal));

    let mut impairments = Vec::new();
    if gaps.are_all_targets_down {
        impairments.push("all scrapes are failing".to_owned());
    }
    if !stopped.is_empty() {
        impairments.push(format!("{} have stopped arriving", findings::enumerate(&stopped)));
    }
    if gaps.has_losses {
        impairments.push("data was lost in the last 30 minutes".to_owned());
    }
    if gaps.has_rejections {
        impairments.push("some data is rejected".to_owned());
    }
    if !delayed.is_empty() {
        impairments.push(format!("delivery of {} is delayed", findings::enumerate(&delayed)));
    } else if gaps.is_delivery_failing {
        impairments.push("delivery to a backend is failing".to_owned());
    }

    if !impairments.is_empty() {
        capitalize(&impairments.join(", and "))
    } else if signals.is_empty() {
        "No data measured yet".to_owned()
    } else if signals.iter().any(|flow| flow.output_per_second > 0.0) {
        "Data is flowing".to_owned()
    } else {
        "No data was sent in the last minute".to_owned()
    }
}

fn describe_findings(overview: &Overview) -> String {
    let counts = [
        (overview.problems.len(), "problem"),
        (overview.warnings.len(), "warning"),
        (overview.unreachable_nodes.len(), "unreachable node"),
        (overview.lost_nodes.len(), "lost node"),
    ];
    let present = counts.into_iter().filter(|(number, _)| *number > 0);
    let parts: Vec<String> = present.map(|(number, noun)| count(number, noun)).collect();

    if parts.is_empty() { "no problems".to_owned() } else { findings::enumerate(&parts) }
}
