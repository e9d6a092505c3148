//! Finds the nodes that have started with a backlog while others keep up. The samples of a new target would
//! wait behind that backlog, so they leave such targets to the others.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::Instant;

use super::{Backlogs, QueueId, Record, State};
use crate::ownership::Name;

/// A node keeps lagging for this long after the others have fallen behind too. A single failed request puts
/// them behind for seconds, and a node does not return the targets that it has taken.
const HOLD_TIME: Duration = Duration::from_secs(15);
/// A node lags for at most this long after its start, in which it replays hundreds of megabytes. A backlog
/// that lasts longer usually belongs to a dead endpoint or a failing tenant, and delays no other target.
const MAX_UPTIME: Duration = Duration::from_secs(120);

/// Why a node counts as lagging.
#[derive(Clone, Copy)]
enum Lag {
    Observed,
    HeldUntil(Instant),
}

/// The nodes that lag.
#[derive(Default)]
pub(crate) struct LaggingNodes {
    nodes: BTreeMap<Name, Lag>,
    next_expiry: Option<Instant>,
}

impl LaggingNodes {
    /// Compares the `records` of all live nodes. `wall_ms` is `now` as Unix time.
    pub(crate) fn update(&mut self, records: &[&Record], now: Instant, wall_ms: u64) {
        let observed = compare(records.iter().copied());
        let previous = std::mem::take(&mut self.nodes);
        let mut expiries = Vec::new();

        for record in records.iter().filter(|record| record.backlogs != Backlogs::default()) {
            // The generation is the time of the start.
            let uptime = Duration::from_millis(wall_ms.saturating_sub(record.identity.generation));
            if uptime >= MAX_UPTIME {
                continue;
            }

            let name = &record.identity.name;
            let lag = match previous.get(name) {
                _ if observed.contains(name) => Lag::Observed,
                Some(Lag::Observed) => Lag::HeldUntil(now + HOLD_TIME),
                Some(&Lag::HeldUntil(until)) if now < until => Lag::HeldUntil(until),
                _ => continue,
            };

            expiries.push(now + MAX_UPTIME.saturating_sub(uptime));
            if let Lag::HeldUntil(until) = lag {
                expiries.push(until);
            }
            self.nodes.insert(name.clone(), lag);
        }

        self.next_expiry = expiries.into_iter().min();
    }

    /// Returns whether an update is due even if no record has changed.
    pub(crate) fn has_expired(&self, now: Instant) -> bool {
        self.next_expiry.is_some_and(|at| at <= now)
    }

    pub(crate) fn names(&self) -> BTreeSet<Name> {
        self.nodes.keys().cloned().collect()
    }
}

/// The participants, grouped by their backlogs. Even a large cluster has only a few groups.
type Groups<'a> = BTreeMap<&'a Backlogs, Vec<&'a Name>>;

/// Returns the participants that are behind with a queue with which at least half of the others keep up. With
/// fewer, the receiver is the likely cause, and those nodes would be overloaded.
fn compare<'a>(records: impl Iterator<Item = &'a Record>) -> BTreeSet<Name> {
    let mut groups = Groups::new();
    for record in records.filter(|record| record.state == State::Participant) {
        groups.entry(&record.backlogs).or_default().push(&record.identity.name);
    }

    let lagging = groups.iter().filter(|(backlogs, _)| is_lagging(backlogs, &groups));
    lagging.flat_map(|(_, names)| names).map(|name| Name::clone(name)).collect()
}

fn is_lagging(backlogs: &Backlogs, groups: &Groups<'_>) -> bool {
    // A node that does not publish its queues would lag forever.
    let Backlogs::Listed(queues) = backlogs else { return false };
    let queues: Vec<QueueId> = queues.iter().copied().collect();
    let others = groups.values().map(Vec::len).sum::<usize>() - 1;

    queues.iter().any(|queue| {
        let keeping_up = groups.iter().filter(|(other, _)| !other.may_include(*queue, &queues));
        let count: usize = keeping_up.map(|(_, names)| names.len()).sum();

        count > 0 && 2 * count >= others
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The generation of [`Record::named`].
    const STARTED_MS: u64 = 1;

    /// Returns a participant that is behind with these endpoints of one component.
    fn node(name: &str, endpoints: &[&str]) -> Record {
        let backlogs = endpoints.iter().map(|endpoint| QueueId::new("writer", endpoint)).collect();
        Record { backlogs, ..Record::named(name) }
    }

    fn lagging(records: &[Record]) -> String {
        Vec::from_iter(compare(records.iter())).join(",")
    }

    #[test]
    fn node_lags_if_half_of_the_others_keep_up() {
        assert_eq!(lagging(&[node("a", &["x"]), node("b", &[])]), "a");
        assert_eq!(lagging(&[node("a", &["x"]), node("b", &["x"]), node("c", &[])]), "a,b");
        assert_eq!(lagging(&[node("a", &["x"]), node("b", &["x"]), node("c", &["x"]), node("d", &[])]), "");
    }

    #[test]
    fn node_keeps_lagging_while_the_others_are_briefly_behind() {
        let start = Instant::now();
        let behind = node("a", &["x"]);
        let mut nodes = LaggingNodes::default();
        nodes.update(&[&behind, &node("b", &[])], start, STARTED_MS);

        nodes.update(&[&behind, &node("b", &["x"])], start, STARTED_MS);
        assert_eq!(nodes.names(), ["a".into()].into());
        assert!(!nodes.has_expired(start) && nodes.has_expired(start + HOLD_TIME));

        nodes.update(&[&behind, &node("b", &["x"])], start + HOLD_TIME, STARTED_MS);
        assert!(nodes.names().is_empty() && !nodes.has_expired(start + HOLD_TIME));
    }

    #[test]
    fn lasting_backlog_does_not_keep_a_node_from_its_share() {
        let start = Instant::now();
        let records = [&node("a", &["dead"]), &node("b", &[])];
        let mut nodes = LaggingNodes::default();

        nodes.update(&records, start, STARTED_MS);
        assert_eq!(nodes.names(), ["a".into()].into());
        assert!(nodes.has_expired(start + MAX_UPTIME));

        nodes.update(&records, start + MAX_UPTIME, STARTED_MS + MAX_UPTIME.as_millis() as u64);
        assert!(nodes.names().is_empty() && !nodes.has_expired(start + MAX_UPTIME));
    }

    #[test]
    fn outage_makes_no_node_lag() {
        assert_eq!(lagging(&[node("a", &["x"]), node("b", &["x"])]), "");
        assert_eq!(lagging(&[node("a", &["new URL"]), node("b", &["old URL"])]), "");
    }

    #[test]
    fn dead_endpoint_does_not_hide_the_backlog_of_another() {
        assert_eq!(lagging(&[node("a", &["dead", "x"]), node("b", &["dead"])]), "a");
    }

    #[test]
    fn only_participants_that_publish_their_queues_count_as_keeping_up() {
        let leaving = Record { state: State::Terminating, ..node("b", &[]) };
        let unlisted = Record { backlogs: Backlogs::Unknown, ..node("b", &[]) };

        assert_eq!(lagging(&[node("a", &["x"])]), "");
        assert_eq!(lagging(&[node("a", &["x"]), leaving]), "");
        assert_eq!(lagging(&[node("a", &["x"]), unlisted.clone()]), "");
        assert_eq!(lagging(&[node("a", &[]), unlisted]), "");
    }
}
