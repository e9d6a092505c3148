//! Turns changes in a node's problems, configuration and peers into events.

use std::collections::{BTreeMap, BTreeSet};
use std::time::SystemTime;

use cluster::Cluster;
use node_state::NodeState;
use node_state::failure_causes::MAX_NAMES;
use node_state::numbers::unix_millis;

use super::timeline::{Event, EventKind, Timeline};
use crate::Api;
use crate::api::problems::{self, Problem};

pub(super) fn millis(time: SystemTime) -> u64 {
    unix_millis(time).unwrap_or_default()
}

/// Names the first targets, and gives the most common error.
fn describe_down_targets(problem: &Problem) -> String {
    let names: BTreeSet<&str> =
        problem.causes.iter().flat_map(|cause| &cause.names).map(String::as_str).collect();
    let names = Vec::from_iter(names.into_iter().take(MAX_NAMES));
    let has_more = names.len() == MAX_NAMES && problem.down.is_some_and(|(down, _)| down > MAX_NAMES as u64);

    format!("{}{}: {}", names.join(", "), if has_more { " and more" } else { "" }, problem.error)
}

/// Returns the end of each loss of a node that stops, which the last reading may have missed.
pub(super) fn last_losses(api: &Api) -> Timeline {
    let mut timeline = Timeline::default();
    for problem in problems::loss_problems(api) {
        let Some(loss) = problem.loss.filter(|_| *problem.nodes.concat() == *api.name) else { continue };
        timeline.push(Event {
            kind: EventKind::Problem,
            what: problem.what,
            component: problem.component.unwrap_or_default(),
            detail: problem.error,
            start_ms: loss.last_ms,
            end_ms: Some(loss.last_ms),
            nodes: problem.nodes.into_iter().collect(),
        });
    }
    timeline
}

/// The state at the previous reading.
pub(super) struct Recorder {
    api: Api,
    started_ms: u64,
    read_at_ms: u64,
    /// The start of each member's process.
    members: BTreeMap<String, SystemTime>,
}

impl Recorder {
    /// Records the start of this node.
    pub fn start(api: Api) -> Self {
        let now = millis(SystemTime::now());
        let targets = api.targets.clone();
        api.controller
            .count_targets_with(move |controller| super::reloads::count_targets(controller, &targets));
        let recorder = Self { api, started_ms: now, read_at_ms: now, members: BTreeMap::new() };

        let event = recorder.membership(&recorder.api.name, "started", now);
        let timeline = Timeline { complete_since_ms: 0, events: vec![event] };
        recorder.api.history.adopt(super::Excerpt {
            timeline,
            omitted_until_ms: None,
            started_ms: Some(now),
        });
        recorder
    }

    /// Records the changes since the previous call.
    pub fn read(&mut self) {
        let api = self.api.clone();
        let reload = self.read_reload();
        let mut problems = problems::local_problems(&api);
        let now = millis(SystemTime::now());
        // The event of a loss lasts while items are lost, and belongs to the node that loses them.
        problems.retain(|problem| {
            let is_past = problem.loss.as_ref().is_some_and(|loss| loss.last_ms < self.read_at_ms);
            problem.kind != problems::ProblemKind::Loss || (!is_past && *problem.nodes.concat() == *api.name)
        });

        let timeline = &mut api.history.0.lock().timeline;
        timeline.set_problems(problems.into_iter().map(|problem| self.problem(problem, now)).collect(), now);
        if let Some(reload) = reload {
            timeline.set_reload(reload);
        }
        if let Some(cluster) = &api.cluster {
            self.read_members(cluster, timeline, now);
        }

        timeline.expire(now);
        self.read_at_ms = now;
    }

    fn instant(&self, kind: EventKind, what: String, time: u64) -> Event {
        Event {
            kind,
            what,
            start_ms: time,
            end_ms: Some(time),
            nodes: [self.api.name.to_string()].into(),
            ..Event::default()
        }
    }

    fn membership(&self, node: &str, change: &str, time: u64) -> Event {
        self.instant(EventKind::Membership, format!("Node {node} {change}"), time)
    }

    fn problem(&self, problem: Problem, now: u64) -> Event {
        // A component's state can be older than the problem, which the previous reading did not have.
        let start = problem.since_ms.unwrap_or(now).max(self.read_at_ms).min(now);
        // The summary identifies the event, so it does not change with the targets or their nodes.
        let (kind, what, detail) = match problem.down {
            Some(_) => (EventKind::Targets, "Targets are down".to_owned(), describe_down_targets(&problem)),
            None => (EventKind::Problem, problem.what, problem.error),
        };

        Event {
            component: problem.component.unwrap_or_default(),
            detail,
            end_ms: None,
            ..self.instant(kind, what, start)
        }
    }

    /// Returns the last reload while its effect can change. A rejected one is a problem, and is recorded as one.
    fn read_reload(&self) -> Option<Event> {
        let Api { state: NodeState { controller, targets, .. }, history, .. } = &self.api;
        let status = controller.loads().borrow().clone();
        let change = status.change?;
        let detail = history.emptied_jobs().update(controller, targets, &change)?;

        let what = format!("Configuration {:.8} was loaded", status.full_hash?);
        Some(Event { detail, ..self.instant(EventKind::Reload, what, millis(change.at)) })
    }

    fn read_members(&mut self, cluster: &Cluster, timeline: &mut Timeline, now: u64) {
        let current = cluster
            .peers()
            .iter()
            .filter(|peer| !peer.is_self)
            .map(|peer| (peer.name.clone(), peer.started))
            .collect();
        let previous = std::mem::replace(&mut self.members, current);
        let lost = cluster.lost_nodes();

        for name in previous.keys().filter(|name| !self.members.contains_key(*name)) {
            let event = match lost.iter().find(|node| node.name == *name) {
                Some(node) => {
                    self.membership(name, "was lost", now.saturating_sub(node.silent_for.as_millis() as u64))
                }
                None => self.membership(name, "left", now),
            };

            // A node that leaves passes its own events on.
            if lost.iter().any(|node| node.name == *name) {
                timeline.mark_incomplete_before(event.start_ms);
            }
            timeline.push(event);
        }

        for (name, started) in
            self.members.iter().filter(|(name, started)| previous.get(*name) != Some(*started))
        {
            let loss = self.membership(name, "was lost", now);
            let last_loss = timeline.events.iter_mut().rev().find(|event| event.what == loss.what);
            if let Some(event) = last_loss.filter(|event| event.end_ms == Some(event.start_ms)) {
                event.end_ms = Some(now);
            }

            let start = self.membership(name, "started", millis(*started));
            let is_known = timeline
                .events
                .iter()
                .any(|event| event.what == start.what && event.start_ms == start.start_ms);
            if start.start_ms > self.started_ms && !is_known {
                timeline.push(start);
            }
        }
    }
}
