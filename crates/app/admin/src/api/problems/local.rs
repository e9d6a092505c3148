//! Collects the problems of this node from its components, its targets and its account.

use std::cell::LazyCell;
use std::collections::{BTreeSet, HashSet};
use std::time::SystemTime;

use component::{EndpointCondition, EndpointReport, HealthCause, HealthState};
use node_state::failure_causes::{self, FailureCause};
use node_state::flows::{LossKey, LossRecord};
use node_state::numbers::{count, unix_millis};
use node_state::{advice, log_sources};
use runtime::ComponentInfo;
use scrape::{Health, PoolTargets};

use super::{DEAD_END, DELIVERY_FAILING, LARGE_SHARE_REJECTED, Problem, ProblemKind, RecentLoss, sort};
use crate::Api;
use crate::api::delivery::endpoint_host;
use crate::api::overview::report::Severity;
use crate::ui::capitalize;

/// Returns this node's problems.
pub(crate) fn local_problems(api: &Api) -> Vec<Problem> {
    let pools = api.targets.pools();
    let mut problems: Vec<Problem> = pools.iter().map(|pool| target_problem(api, pool)).collect();
    problems.retain(|problem| !problem.nodes.is_empty());
    let down: HashSet<String> = problems.iter().filter_map(|problem| problem.component.clone()).collect();
    let mut missing = loss_problems(api);
    missing.extend(dead_letter_problems(api));

    let components = api.controller.components();
    let endpoints = api.controller.endpoints();
    for ComponentInfo { id, health, .. } in &components {
        let message = &health.message;
        // Skip a module that only repeats the message of one of its components.
        if health.cause == HealthCause::NestedComponent {
            continue;
        }
        if matches!(health.cause, HealthCause::Endpoints(_)) && health.state == HealthState::Unhealthy {
            let own = endpoints.iter().filter(|(writer, _)| writer == id).map(|(_, report)| report);
            let is_missing_data = missing.iter().any(|problem| problem.component.as_ref() == Some(id));
            problems.extend(endpoint_problems(api, id, health, own, is_missing_data));
            continue;
        }

        let (state, kind, what) = match health.state {
            HealthState::Unhealthy if down.contains(id) && health.cause == HealthCause::AllTargetsDown => {
                continue;
            }
            HealthState::Unhealthy => {
                (Severity::Unhealthy, ProblemKind::Unhealthy, "A component is unhealthy")
            }
            HealthState::Exited => (Severity::Unhealthy, ProblemKind::Exited, "A component has exited"),
            _ if health.is_degraded && api.dead_ends.contains(id) => {
                problems.push(dead_end_problem(api, id, health));
                continue;
            }
            _ if health.is_degraded
                && (!down.contains(id) || memory::budget().restriction_of(id).is_some()) =>
            {
                (Severity::Degraded, ProblemKind::Degraded, "A component is degraded")
            }
            _ => continue,
        };

        let base = problem(api, state, Some(id.clone()), what, message.clone(), Some(health.since));
        problems.push(Problem {
            kind,
            advice: advice::for_error(health.error_kind, message).map(str::to_owned),
            ..base
        });
    }

    problems.extend(missing);
    problems.extend(emptied_jobs(api));
    problems.extend(duplicate_scrapes(api));
    problems.extend(config_problem(api));
    problems.extend(cluster_problem(api));
    problems.extend(memory_problem(api));
    sort(&mut problems);
    problems
}

/// Reports the failing endpoints of a writer by their hosts, because their default names are hashes. What a
/// backend has rejected is reported as lost or as dead letters, and ends with those.
fn endpoint_problems<'a>(
    api: &Api,
    id: &str,
    health: &component::Health,
    endpoints: impl Iterator<Item = &'a EndpointReport>,
    is_missing_data: bool,
) -> Vec<Problem> {
    let mut problems = Vec::new();
    for report in endpoints {
        let Some((condition, error)) = &report.failure else { continue };
        let (state, kind, what) = match condition {
            EndpointCondition::Failing => {
                (Severity::Unhealthy, ProblemKind::DeliveryFailing, DELIVERY_FAILING)
            }
            EndpointCondition::RateLimited => {
                (Severity::Degraded, ProblemKind::RateLimited, "The send rate limit causes a backlog")
            }
            EndpointCondition::RejectingLargeShare if is_missing_data => {
                (Severity::Unhealthy, ProblemKind::LargeShareRejected, LARGE_SHARE_REJECTED)
            }
            EndpointCondition::RejectingLargeShare | EndpointCondition::Rejecting => continue,
        };

        let host = endpoint_host(&report.url);
        let text = &error.message;
        let text = if text.contains(host) { text.clone() } else { format!("{host}: {text}") };
        problems.push(Problem {
            kind,
            receivers: BTreeSet::from([host.to_owned()]),
            advice: advice::for_error(error.kind, &error.message).map(str::to_owned),
            waiting: Some(report.pending),
            lost: Some(report.lost),
            unconfirmed: Some(report.unconfirmed),
            disk_full_in: api.flows.seconds_until_full(id, &report.name, report.disk_max_bytes),
            ..problem(api, state, Some(id.to_owned()), what, text, Some(health.since))
        });
    }
    // An OpenTelemetry exporter has the same error for each signal.
    super::merge_problems(problems)
}

/// Reports a loss of the last half hour, which may be that of a node that has left.
fn loss_problem(api: &Api, key: LossKey, record: LossRecord) -> Problem {
    let LossKey { node, component, destination, items, cause } = key;
    let verb = if cause.is_uncertain() { "may have been" } else { "were" };
    let what = capitalize(&format!("{items} {verb} lost because {}", cause.description()));
    let base = problem(api, Severity::Degraded, Some(component), &what, record.error.clone(), None);

    Problem {
        kind: ProblemKind::Loss,
        loss: Some(RecentLoss { items, count: record.count(), cause: Some(cause), last_ms: record.last_ms }),
        receivers: (!destination.is_empty())
            .then(|| endpoint_host(&destination).to_owned())
            .into_iter()
            .collect(),
        advice: Some(cause.remedy().to_owned()),
        since_ms: record.since_ms(),
        nodes: vec![node],
        ..base
    }
}

/// Reports the recent losses of this node, and of those that have passed their records to it.
pub(crate) fn loss_problems(api: &Api) -> Vec<Problem> {
    let losses = api.flows.losses(&api.controller);
    losses.into_iter().map(|(key, record)| loss_problem(api, key, record)).collect()
}

/// Reports the endpoints that have dead letters.
fn dead_letter_problems(api: &Api) -> Vec<Problem> {
    let endpoints = LazyCell::new(|| api.controller.endpoints());
    let mut problems = Vec::new();

    for (id, queue) in api.dead_letters.queues() {
        let summary = queue.summary();
        let Some(largest) = summary.groups().first() else { continue };
        let is_its = |(writer, report): &&(String, EndpointReport)| {
            component::is_same_or_subcomponent(&id.component, writer) && report.name == id.endpoint
        };
        let Some((writer, report)) = endpoints.iter().find(is_its) else { continue };

        let times = summary.groups().iter().filter_map(|group| u64::try_from(group.last_rejected_ms).ok());
        let what = capitalize(&format!("rejected {} wait for a replay", report.items));
        let advice = if summary.items_in_retry() == summary.items() {
            advice::RETRIED_LETTERS
        } else {
            advice::DEAD_LETTERS
        };
        problems.push(Problem {
            kind: ProblemKind::DeadLetters,
            loss: Some(RecentLoss {
                items: report.items.to_owned(),
                count: summary.items(),
                cause: None,
                last_ms: times.clone().max().unwrap_or_default(),
            }),
            receivers: BTreeSet::from([endpoint_host(&report.url).to_owned()]),
            advice: Some(advice.to_owned()),
            since_ms: times.min(),
            ..problem(api, Severity::Degraded, Some(writer.clone()), &what, largest.reason.clone(), None)
        });
    }
    problems
}

/// Reports that the data of a pipeline ends at a component.
fn dead_end_problem(api: &Api, id: &str, health: &component::Health) -> Problem {
    let error = health.message.clone();
    let base = problem(api, Severity::Degraded, Some(id.to_owned()), DEAD_END, error, Some(health.since));

    Problem { kind: ProblemKind::DeadEnd, advice: Some(advice::DEAD_END.to_owned()), ..base }
}

/// Reports the components that do not read a file which their configuration names.
pub(super) async fn unread_files(api: &Api) -> Vec<Problem> {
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

/// Reports the jobs that have lost all their targets through a reload.
fn emptied_jobs(api: &Api) -> impl Iterator<Item = Problem> {
    api.history.emptied_jobs().current(&api.controller, &api.targets).into_iter().map(|(id, job)| {
        let what = "A reload removed all targets of a job";
        let before = count(job.targets_before, "target");
        let error = format!("it had {before} until configuration {:.8} was loaded", job.configuration);
        let base = problem(api, Severity::Degraded, Some(id), what, error, Some(job.since));

        Problem { kind: ProblemKind::DeadEnd, advice: Some(advice::EMPTIED_JOB.to_owned()), ..base }
    })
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
pub(super) fn target_problem(api: &Api, pool: &PoolTargets) -> Problem {
    let statuses =
        pool.targets.iter().map(|target| (target, target.status())).filter(|(_, status)| status.owned);
    let down: Vec<_> = statuses.clone().filter(|(_, status)| status.health == Health::Down).collect();

    let mut base = problem(api, Severity::Degraded, Some(pool.pool.clone()), "", String::new(), None);
    base.set_down_count((down.len() as u64, statuses.count() as u64));

    let Some((first, first_status)) = down.first() else { return Problem { nodes: Vec::new(), ..base } };
    base.error = first_status.last_error.to_string();
    base.advice = FailureCause::of_target(&api.name, first, first_status).advice;
    base.since_ms = down.iter().filter_map(|(_, status)| u64::try_from(status.health_changed_at).ok()).min();

    let causes = down.iter().map(|(target, status)| FailureCause::of_target(&api.name, target, status));
    failure_causes::extend(&mut base.causes, causes);
    base
}

pub(super) fn problem(
    api: &Api,
    state: Severity,
    component: Option<String>,
    what: &str,
    error: String,
    since: Option<SystemTime>,
) -> Problem {
    let nodes = vec![api.name.to_string()];
    Problem {
        kind: ProblemKind::Other,
        loss: None,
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
    let base =
        problem(api, Severity::Degraded, None, "There is not enough memory", budget.describe_usage(), None);

    Some(Problem { kind: ProblemKind::Memory, advice: Some(advice::MEMORY.to_owned()), ..base })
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
