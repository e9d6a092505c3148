//! A bounded list of events, in the format of the API and of the peer response. Times are milliseconds since
//! the epoch.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// How long an event is kept after its end.
const RETENTION_MS: u64 = 24 * 3600 * 1000;
/// The number of events of a node and of a response. They take less than 1 MiB.
pub(crate) const MAX_EVENTS: usize = 1_000;
const MAX_DETAIL_BYTES: usize = 300;
/// Occurrences that are at most this far apart are one event, so that a flapping problem is listed once.
const MAX_GAP_MS: u64 = 30_000;

/// The type of an event.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum EventKind {
    /// Targets of a job are down.
    Targets,
    /// A load of the configuration.
    Reload,
    /// A node has started, left or been lost.
    Membership,
    /// Any other problem of the overview.
    #[default]
    #[serde(other)]
    Problem,
}

/// Something that has happened on one or more nodes.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Event {
    /// Its type.
    pub kind: EventKind,
    /// A short summary.
    pub what: String,
    /// The affected component, or empty.
    pub component: String,
    /// The start of the first error message, the effect of a reload, or empty.
    pub detail: String,
    /// When it began.
    pub start_ms: u64,
    /// `None` while it lasts. It equals the start if the event has no duration.
    pub end_ms: Option<u64>,
    /// The nodes that have recorded it.
    pub nodes: BTreeSet<String>,
}

impl Event {
    /// Returns the affected nodes for display. A membership change names its node in the summary.
    #[must_use]
    pub fn affected_nodes(&self) -> String {
        match self.nodes.len() {
            _ if self.kind == EventKind::Membership => String::new(),
            ..=3 => Vec::from_iter(self.nodes.iter().map(String::as_str)).join(", "),
            count => format!("{count} nodes"),
        }
    }

    fn identity(&self) -> (EventKind, &str, &str) {
        (self.kind, &self.component, &self.what)
    }

    fn is_continued_by(&self, later: &Self) -> bool {
        // A node can load the same configuration twice, with different effects.
        let is_further_reload = self.kind == EventKind::Reload && !self.nodes.is_disjoint(&later.nodes);
        !is_further_reload
            && self.identity() == later.identity()
            && self.end_ms.is_none_or(|end| later.start_ms <= end.saturating_add(MAX_GAP_MS))
    }
}

/// The events of a node or a cluster.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Timeline {
    /// Earlier events may be missing, because the cluster has started, a node was lost, or the list was full.
    pub complete_since_ms: u64,
    /// In a response, the newest comes first.
    pub events: Vec<Event>,
}

impl Timeline {
    pub(crate) fn push(&mut self, mut event: Event) {
        event.detail.truncate(event.detail.floor_char_boundary(MAX_DETAIL_BYTES));
        self.events.push(event);
    }

    /// Replaces the event of the reload that starts at the same time, or adds it.
    pub(crate) fn set_reload(&mut self, reload: Event) {
        self.events.retain(|event| event.kind != EventKind::Reload || event.start_ms != reload.start_ms);
        self.push(reload);
    }

    /// Starts or continues the `current` problems, and ends all others.
    pub(crate) fn set_problems(&mut self, current: Vec<Event>, now: u64) {
        for event in &mut self.events {
            event.end_ms.get_or_insert(now);
        }

        for problem in current {
            match self.events.iter_mut().rev().find(|event| event.is_continued_by(&problem)) {
                Some(event) => event.end_ms = None,
                None => self.push(problem),
            }
        }
    }

    pub(crate) fn mark_incomplete_before(&mut self, time: u64) {
        self.complete_since_ms = self.complete_since_ms.max(time);
    }

    /// Applies the limits on age and number.
    pub(crate) fn expire(&mut self, now: u64) {
        let oldest = now.saturating_sub(RETENTION_MS);
        self.events.retain(|event| event.end_ms.is_none_or(|end| end >= oldest));
        self.mark_incomplete_before(oldest);

        if let Some(end) = self.shrink(MAX_EVENTS) {
            self.mark_incomplete_before(end);
        }
    }

    /// Keeps `limit` events, and returns the latest time of the others. Failing targets are removed first,
    /// because pod churn would otherwise displace an outage.
    pub(crate) fn shrink(&mut self, limit: usize) -> Option<u64> {
        self.events.sort_by_key(|event| {
            (event.kind == EventKind::Targets, Reverse(event.end_ms.unwrap_or(u64::MAX)))
        });
        let removed = self.events.split_off(limit.min(self.events.len()));
        self.events.sort_by_key(|event| event.start_ms);

        removed.iter().map(|event| event.end_ms.unwrap_or(event.start_ms)).max()
    }

    /// Adds the events of another node, and joins those that both have recorded.
    pub(crate) fn merge(&mut self, other: Self) {
        self.mark_incomplete_before(other.complete_since_ms);
        self.events.extend(other.events);
        self.events
            .sort_by(|left, right| (left.identity(), left.start_ms).cmp(&(right.identity(), right.start_ms)));

        self.events.dedup_by(|later, event| {
            let is_same = event.is_continued_by(later);
            if is_same {
                // Nodes notice a change at different times, which gives it no duration.
                if later.end_ms != Some(later.start_ms) {
                    event.end_ms = event.end_ms.zip(later.end_ms).map(|(first, second)| first.max(second));
                }
                event.nodes.append(&mut later.nodes);
            }
            is_same
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: u64 = 60_000;

    fn outage(node: &str, start_ms: u64, end_ms: Option<u64>) -> Event {
        Event {
            what: "outage".to_owned(),
            start_ms,
            end_ms,
            nodes: [node.to_owned()].into(),
            ..Event::default()
        }
    }

    fn spans(timeline: &Timeline) -> Vec<(u64, Option<u64>)> {
        timeline.events.iter().map(|event| (event.start_ms, event.end_ms)).collect()
    }

    #[test]
    fn flapping_problem_is_one_event_that_stays_for_a_day() {
        let mut timeline = Timeline::default();
        for start in [0, 20_000, 5 * MINUTE] {
            timeline.set_problems(vec![outage("a", start, None)], start);
            timeline.set_problems(Vec::new(), start + 10_000);
        }
        assert_eq!(spans(&timeline), [(0, Some(30_000)), (5 * MINUTE, Some(310_000))]);

        timeline.expire(RETENTION_MS + MINUTE);
        assert_eq!((timeline.events.len(), timeline.complete_since_ms), (1, MINUTE));
    }

    #[test]
    fn failing_targets_do_not_displace_an_outage() {
        let mut timeline = Timeline::default();
        timeline.push(outage("a", 0, Some(1)));
        for time in (10..).take(MAX_EVENTS) {
            timeline.push(Event { kind: EventKind::Targets, ..outage("a", time, Some(time)) });
        }

        timeline.expire(MINUTE);

        assert_eq!((timeline.events.len(), timeline.complete_since_ms), (MAX_EVENTS, 10));
        assert_eq!(timeline.events[0].kind, EventKind::Problem);
    }

    #[test]
    fn overlapping_events_of_nodes_are_joined() {
        let mut timeline = Timeline { complete_since_ms: 1, events: vec![outage("a", 5, Some(MINUTE))] };
        let events = vec![outage("b", 9, Some(2 * MINUTE)), outage("b", 9 * MINUTE, None)];

        timeline.merge(Timeline { complete_since_ms: 3, events });

        assert_eq!(spans(&timeline), [(5, Some(2 * MINUTE)), (9 * MINUTE, None)]);
        assert_eq!((timeline.events[0].affected_nodes().as_str(), timeline.complete_since_ms), ("a, b", 3));
    }
}
