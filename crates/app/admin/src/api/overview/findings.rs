//! Regroups the problems of components by cause, and names each after its target or receiver.

use std::collections::hash_map::Entry;
use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use node_state::failure_causes::{FailureCause, MAX_NAMES};
use node_state::numbers::{count, number};

use super::report::{Finding, FindingKind};
use crate::api::problems::{self, Problem, ProblemKind, RecentLoss};
use crate::ui::format_duration;

/// Problems with equal causes are one finding.
#[derive(PartialEq, Eq, Hash)]
enum Cause {
    /// Several jobs often scrape the same targets, such as the three endpoints of a kubelet.
    Targets {
        names: BTreeSet<String>,
        reason: String,
        status: Option<u16>,
    },
    Receivers {
        hosts: BTreeSet<String>,
        what: String,
        /// The advice, or else the error.
        reason: String,
    },
    Error {
        what: String,
        error: String,
    },
}

impl Cause {
    /// `problem` has at most one reason for which its targets are down.
    fn of(problem: &Problem) -> Self {
        let what = problem.what.clone();

        match problem.causes.first() {
            Some(cause) => Self::Targets {
                names: cause.names.clone(),
                reason: cause.advice.as_ref().unwrap_or(&cause.error).clone(),
                status: cause.status,
            },
            None if problem.receivers.is_empty() && problem.loss.is_none() => {
                Self::Error { what, error: problem.error.clone() }
            }
            None => Self::Receivers {
                hosts: problem.receivers.clone(),
                what,
                reason: problem.advice.as_ref().unwrap_or(&problem.error).clone(),
            },
        }
    }
}

/// The problems that have one cause.
struct Group {
    /// The first of them, with the totals of all.
    problem: Problem,
    components: Vec<String>,
}

/// Returns one finding for each cause, in the order of `problems`.
pub(crate) fn by_cause(problems: &[Problem]) -> Vec<Finding> {
    let mut groups: Vec<Group> = Vec::new();
    let mut index_by_cause = HashMap::<Cause, usize>::new();

    for problem in problems.iter().flat_map(split_by_reason) {
        match index_by_cause.entry(Cause::of(&problem)) {
            Entry::Occupied(index) => groups[*index.get()].add(problem),
            Entry::Vacant(index) => {
                index.insert(groups.len());
                groups.push(Group { components: Vec::from_iter(problem.component.clone()), problem });
            }
        }
    }

    groups.into_iter().map(Group::into_finding).collect()
}

/// Returns one problem for each reason for which the targets of a job are down.
fn split_by_reason(problem: &Problem) -> Vec<Problem> {
    let Some((_, total)) = problem.down.filter(|_| !problem.causes.is_empty()) else {
        return vec![problem.clone()];
    };

    let with_reason = |cause: &FailureCause| Problem {
        down: Some((cause.targets, total)),
        error: cause.error.clone(),
        advice: cause.advice.clone(),
        causes: vec![cause.clone()],
        nodes: cause.nodes.iter().cloned().collect(),
        since_ms: cause.since_ms,
        ..problem.clone()
    };
    problem.causes.iter().map(with_reason).collect()
}

impl Group {
    fn add(&mut self, other: Problem) {
        let problem = &mut self.problem;
        problem.add_totals(&other);
        problem.state = problem.state.min(other.state);
        problem.down = problem.down.zip(other.down).map(|(own, added)| (own.0 + added.0, own.1 + added.1));

        // The jobs scrape the same targets, so the title must not count them twice.
        if let (Some(own), Some(added)) = (problem.causes.first_mut(), other.causes.first()) {
            own.targets = own.targets.max(added.targets);
        }

        problem.nodes.extend(other.nodes);
        self.components.extend(other.component);
    }

    fn cause_ids(&self) -> Vec<String> {
        let cause = self.problem.causes.first();
        self.components.iter().filter_map(|pool| Some(cause?.id(pool))).collect()
    }

    fn into_finding(mut self) -> Finding {
        self.components.sort_unstable();
        self.problem.nodes.sort_unstable();
        self.problem.nodes.dedup();

        Finding {
            state: self.problem.state,
            kind: self.kind(),
            title: self.title(),
            impact: self.impact(),
            cause_ids: self.cause_ids(),
            components: self.components,
            nodes: self.problem.nodes,
            error: self.problem.error,
            advice: self.problem.advice,
            since_ms: self.problem.since_ms,
        }
    }

    fn kind(&self) -> FindingKind {
        match self.problem.kind {
            ProblemKind::Loss => FindingKind::Loss,
            ProblemKind::DeadLetters => FindingKind::DeadLetters,
            ProblemKind::DeadEnd => FindingKind::DeadEnd,
            ProblemKind::DifferentConfigurations => FindingKind::DifferentConfigurations,
            _ if self.problem.down.is_some() => FindingKind::Targets,
            _ if !self.problem.receivers.is_empty() => FindingKind::Delivery,
            _ => FindingKind::Other,
        }
    }

    fn title(&self) -> String {
        let problem = &self.problem;
        if let Some(down) = problem.down {
            return problem.causes.first().map_or_else(|| problems::describe_down(down), targets_title);
        }
        if let Some(loss) = &problem.loss {
            return loss_title(loss, problem);
        }
        if !problem.receivers.is_empty() {
            return receivers_title(problem);
        }

        // The path of a module is long, and the full IDs follow the title.
        let Some(first) = self.components.first().and_then(|id| id.rsplit('/').next()) else {
            return problem.what.clone();
        };
        let (subject, is, has) = match self.components.len() - 1 {
            0 => (first.to_owned(), "is", "has"),
            others => (format!("{first} and {}", count(others, "more component")), "are", "have"),
        };

        match problem.kind {
            ProblemKind::Unhealthy => format!("{subject} {is} unhealthy"),
            ProblemKind::Degraded => format!("{subject} {is} degraded"),
            ProblemKind::Exited => format!("{subject} {has} exited"),
            _ => format!("{}: {subject}", problem.what),
        }
    }

    fn impact(&self) -> String {
        match (self.problem.down, self.components.len()) {
            (Some(down), 1) => format!("{}.", problems::describe_down(down)),
            (Some(down), jobs) => format!("{} in {}.", problems::describe_down(down), count(jobs, "job")),
            (None, _) => self.problem.loss.as_ref().map_or_else(|| queue_impact(&self.problem), loss_impact),
        }
    }
}

fn targets_title(cause: &FailureCause) -> String {
    let mut names = Vec::from_iter(cause.names.iter().cloned());

    // A full list may be truncated.
    if names.len() >= MAX_NAMES && cause.targets > MAX_NAMES as u64 {
        names.truncate(MAX_NAMES - 1);
        names.push(count(cause.targets as usize - names.len(), "more target"));
    }

    // Such a target responds, although its `up` is 0.
    let exceeds_limit = cause.exceeds_limit;

    match names.as_slice() {
        [name] if exceeds_limit => format!("{name} exceeds a scrape limit"),
        names if exceeds_limit => format!("{} exceed a scrape limit", enumerate(names)),
        [name] => format!("{name} is down"),
        names => format!("{} are down", enumerate(names)),
    }
}

fn receivers_title(problem: &Problem) -> String {
    let hosts = enumerate(&Vec::from_iter(&problem.receivers));
    let rejects = if problem.receivers.len() == 1 { "rejects" } else { "reject" };

    match problem.kind {
        ProblemKind::DeliveryFailing => format!("Delivery to {hosts} is failing"),
        ProblemKind::LargeShareRejected => format!("{hosts} {rejects} a large share of the data"),
        _ => format!("{} for {hosts}", problem.what),
    }
}

fn loss_title(loss: &RecentLoss, problem: &Problem) -> String {
    let hosts = enumerate(&Vec::from_iter(&problem.receivers));
    let (mut subject, were, wait) = match loss.count {
        1 => (format!("One of the {}", loss.items), "was", "waits"),
        count => (format!("{} {}", number(count), loss.items), "were", "wait"),
    };
    if !hosts.is_empty() {
        subject += &format!(" for {hosts}");
    }

    match loss.cause {
        Some(cause) if cause.is_uncertain() => {
            format!("{subject} may have been lost because {}", cause.description())
        }
        Some(cause) => format!("{subject} {were} lost because {}", cause.description()),
        None => format!("{subject} {were} rejected, and {wait} for a replay"),
    }
}

fn loss_impact(loss: &RecentLoss) -> String {
    let last = jiff::Timestamp::from_second((loss.last_ms / 1000) as i64).unwrap_or_default();
    match loss.cause {
        Some(_) => format!("The last loss was at {last}. It is listed for 30 minutes."),
        None => format!("The last rejection was at {last}."),
    }
}

/// Describes the queued and lost data of a failing writer.
fn queue_impact(problem: &Problem) -> String {
    let (Some(pending), Some(lost)) = (problem.waiting, problem.lost) else { return String::new() };

    let losses = match (lost, problem.unconfirmed.unwrap_or_default()) {
        (0, _) => "none lost".to_owned(),
        (_, 0) => format!("{} lost", number(lost)),
        (_, unconfirmed) => {
            format!("{} lost, {} unconfirmed", number(lost.saturating_sub(unconfirmed)), number(unconfirmed))
        }
    };
    // The table of signals covers another period.
    let period = if lost == 0 { "" } else { " since the writer started" };
    let disk_full_note = problem.disk_full_in.filter(|_| lost == 0).map(|seconds| {
        let time = format_duration(Duration::from_secs(seconds));
        format!(" At this rate, the disk queue will be full in about {time}.")
    });

    format!("{} pending, {losses}{period}.{}", number(pending), disk_full_note.unwrap_or_default())
}

/// `a, b and c`
pub(super) fn enumerate(items: &[impl AsRef<str>]) -> String {
    let items: Vec<&str> = items.iter().map(AsRef::as_ref).collect();

    match items.split_last() {
        Some((last, others)) if !others.is_empty() => format!("{} and {last}", others.join(", ")),
        _ => items.concat(),
    }
}
