//! Distributes the placement table.
//!
//! The first participant by name is the author and plans the table from the reports of all nodes. Each node
//! publishes its table version in its record and fetches a newer table from any node that has it. If the
//! author leaves, the last table stays in force and the next participant by name takes over.
//! `sharding::placement` defines the content. Keys move as they do after a join.

use std::{sync::Arc, time::Duration};

use tokio::time::Instant;

use super::leases::KeyLeases;
use crate::{
    membership::{Record, State},
    node::{
        context::Context,
        effect::Action,
        placement_job::{Done, Job},
    },
    ownership::{Name, Ownership},
    placement::{Memory, Plan, Report, Table, mostly_unmeasured},
    transport::rpc::RequestError,
};

/// The interval between checks of the members.
const LOOK: Duration = Duration::from_millis(500);

/// How long membership must be stable before planning, because changes come in bursts after a start or crash.
const STABLE: Duration = Duration::from_secs(3);

/// The interval between plans. Loads follow the series that targets expose, so they change slowly.
const PERIOD: Duration = Duration::from_secs(30);

/// The retry delay if nodes did not respond, or use another table or set of nodes.
const RETRY: Duration = Duration::from_secs(1);

/// The delay after a table that reached the move limit, when more moves may be needed.
const NEXT_PART: Duration = Duration::from_secs(10);

/// How long planning is deferred while most keys are unmeasured: twice the usual scrape interval. After that,
/// most targets are assumed to be down and are given a typical weight.
const MEASURING: Duration = Duration::from_secs(120);

/// The interval after which a table is written even if it moves no key, so that keys that have become heavy
/// get an entry.
const RENEWAL: Duration = Duration::from_secs(300);

/// The interval at which this node's keys are weighed.
const WEIGHING: Duration = Duration::from_secs(10);

/// Keeps this node's table up to date, and plans the next table while this node is the author.
pub(super) struct PlacementCoordinator {
    next_look: Instant,
    fetching: bool,
    /// Whether reports or a plan are outstanding.
    writing: bool,
    /// The participants, and since when they are the same.
    participants: Vec<Name>,
    since: Instant,
    /// The participants at the time of the last plan.
    planned_for: Vec<Name>,
    next_plan: Instant,
    last_written: Option<Instant>,
    /// None while the keys are being weighed.
    next_weighing: Option<Instant>,
    /// Since when most keys have not been measured.
    unmeasured: Option<Instant>,
    memory: Memory,
}

impl PlacementCoordinator {
    pub(super) fn new(cx: &Context) -> Self {
        Self {
            next_look: cx.now,
            fetching: false,
            writing: false,
            participants: Vec::new(),
            since: cx.now,
            planned_for: Vec::new(),
            next_plan: cx.now,
            last_written: None,
            next_weighing: Some(cx.now + WEIGHING),
            unmeasured: None,
            memory: Memory::default(),
        }
    }

    pub(super) fn tick(&mut self, cx: &mut Context, leases: &KeyLeases) {
        if cx.now < self.next_look {
            return;
        }
        self.next_look = cx.now + LOOK;
        cx.metrics.load_ratio.set(ratio(participants(cx).map(|record| record.load)));
        if !self.fetching
            && let Some(peer) = ahead(cx)
        {
            self.fetching = true;
            cx.act(Action::Placement(Job::Fetch(peer)));
        }
        if self.next_weighing.take_if(|at| *at <= cx.now).is_some() {
            cx.act(Action::Placement(Job::Weigh(leases.snapshot(cx))));
        }
        if !self.writing && self.watch(cx) && cx.now >= self.next_plan.max(self.since + STABLE) {
            self.writing = true;
            cx.act(Action::Placement(Job::AskReports(leases.machine().proposal().ring().nodes().to_vec())));
        }
    }

    /// Handles a job result. Returns a newer table to apply, if any.
    pub(super) fn receive(&mut self, cx: &mut Context, done: Done, leases: &KeyLeases) -> Option<Arc<Table>> {
        let machine = leases.machine();
        match done {
            Done::Fetched(table) => {
                self.fetching = false;
                return adopt(cx, table?);
            }
            Done::Weighed(load) => {
                self.next_weighing = Some(cx.now + WEIGHING);
                tell_load(cx, load?);
            }
            Done::Reports(answers) => match self.usable(cx, answers, machine) {
                Ok(reports) => {
                    let (proposal, table) = (machine.proposal().clone(), machine.table().clone());
                    let memory = std::mem::take(&mut self.memory);
                    cx.act(Action::Placement(Job::Plan { proposal, table, reports, memory }));
                }
                Err(pause) => self.rest(cx, pause),
            },
            Done::Planned(plan, memory) => {
                self.memory = memory;
                self.rest(
                    cx,
                    if plan.as_ref().is_some_and(|plan| plan.is_part) { NEXT_PART } else { PERIOD },
                );
                return self.write(cx, plan?, machine.table());
            }
        }
        None
    }

    /// Tracks the participants. Returns whether this node is the author.
    fn watch(&mut self, cx: &Context) -> bool {
        let names = || participants(cx).map(|record| &record.identity.name);
        if !names().eq(&self.participants) {
            (self.participants, self.since, self.next_plan) = (names().cloned().collect(), cx.now, cx.now);
        }
        if self.participants.iter().min() != Some(&cx.me().identity.name) || !cx.me().ready {
            return false;
        }
        let discovered =
            participants(cx).filter_map(|record| Some((record.identity.name.clone(), record.targets?.count)));
        if self.memory.set_discovered(discovered) {
            // Let the node first claim the keys that the ring assigns to it.
            self.next_plan = cx.now + STABLE;
        }
        true
    }

    /// Returns the reports if they are usable for planning, otherwise the retry delay.
    fn usable(
        &mut self,
        cx: &Context,
        answers: Vec<(Name, Result<Report, RequestError>)>,
        machine: &Ownership,
    ) -> Result<Vec<Report>, Duration> {
        if !answers.iter().map(|(node, _)| node).eq(machine.proposal().ring().nodes()) {
            return Err(RETRY);
        }
        let present = (machine.table().version(), machine.proposal().nodes_hash());
        let report = |(node, answer): (Name, Result<Report, _>)| match answer {
            Ok(report) if (report.version, report.nodes) == present => Ok(report),
            Ok(_) => Err(RETRY),
            // Earlier releases do not support the request, so the table is unchanged during an upgrade.
            Err(error) => {
                tracing::debug!(%node, %error, "skipping placement planning because a node did not return its report");
                Err(if matches!(error, RequestError::Failed(_)) { PERIOD } else { RETRY })
            }
        };
        let reports = answers.into_iter().map(report).collect::<Result<Vec<_>, _>>()?;
        if mostly_unmeasured(&reports) && cx.now - *self.unmeasured.get_or_insert(cx.now) < MEASURING {
            return Err(RETRY * 5);
        }
        self.unmeasured = None;
        Ok(reports)
    }

    fn rest(&mut self, cx: &Context, pause: Duration) {
        self.writing = false;
        self.next_plan = cx.now + pause;
    }

    /// Adopts a planned table if it moves keys or is due for renewal.
    fn write(&mut self, cx: &mut Context, plan: Plan, present: &Table) -> Option<Arc<Table>> {
        let others = self.planned_for != self.participants;
        self.planned_for.clone_from(&self.participants);
        let old = self.last_written.is_none_or(|at| cx.now - at >= RENEWAL);
        if plan.moved == 0 && (!(others || old) || plan.table.says_the_same(present)) {
            return None;
        }
        self.last_written = Some(cx.now);
        cx.metrics.placement_moves.inc_by(plan.moved as u64);
        tracing::debug!(
            epoch = plan.table.version().epoch,
            keys = plan.table.len(),
            moved = plan.moved,
            "wrote a placement table"
        );
        adopt(cx, plan.table)
    }
}

/// Publishes the version of a table and returns the table, if it is newer.
fn adopt(cx: &mut Context, table: Table) -> Option<Arc<Table>> {
    let version = table.version();
    if version <= cx.me().placement {
        return None;
    }
    cx.metrics.placement_epoch.set(version.epoch as i64);
    cx.metrics.placement_keys.set(table.len() as i64);
    tracing::debug!(
        epoch = version.epoch,
        author = table.author(),
        keys = table.len(),
        "switched to a newer placement table"
    );
    cx.change_record(|record| record.placement = version);
    Some(Arc::new(table))
}

/// Publishes the load if it changed by more than 5%, because each change is broadcast.
fn tell_load(cx: &mut Context, load: u64) {
    cx.metrics.load.set(load as i64);
    let told = cx.me().load;
    if load.abs_diff(told) > told / 20 {
        cx.change_record(|record| record.load = load);
    }
}

/// Returns a random peer with the newest table, unless this node has it. The random choice spreads the
/// requests and avoids always retrying an unreachable peer.
fn ahead(cx: &Context) -> Option<Name> {
    let newer = cx.members.alive().filter(|record| record.placement > cx.me().placement);
    newer
        .max_by_key(|record| (record.placement, rand::random::<u32>()))
        .map(|record| record.identity.name.clone())
}

fn participants(cx: &Context) -> impl Iterator<Item = &Record> {
    cx.members.alive().chain([cx.me()]).filter(|record| record.state == State::Participant)
}

/// The largest load over the mean; 0 while nothing has been weighed.
fn ratio(loads: impl Iterator<Item = u64>) -> f64 {
    let loads: Vec<u64> = loads.collect();
    let sum: u64 = loads.iter().fold(0, |sum, load| sum.saturating_add(*load));
    let largest = loads.iter().max().copied().unwrap_or(0);
    if sum == 0 { 0.0 } else { largest as f64 * loads.len() as f64 / sum as f64 }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{clock::Clock, placement::Version};

    fn among(names: &[&str]) -> (Context, PlacementCoordinator, KeyLeases) {
        let mut cx = Context::among(names);
        let leases = KeyLeases::new(&cx, Clock::system(), Arc::new(|_| true));
        let mut placement = PlacementCoordinator::new(&cx);
        placement.tick(&mut cx, &leases);
        (cx, placement, leases)
    }

    fn after(
        ms: u64,
        (cx, placement, leases): &mut (Context, PlacementCoordinator, KeyLeases),
    ) -> Vec<Action> {
        cx.pass(ms);
        placement.tick(cx, leases);
        cx.actions()
    }

    #[test]
    fn author_requests_reports_when_stable_and_retries_on_timeout() {
        assert!(after(3_000, &mut among(&["a"])).is_empty());
        let node = &mut among(&["z"]);
        assert!(after(2_500, node).is_empty());
        assert!(matches!(after(500, node)[..], [Action::Placement(Job::AskReports(_))]));
        assert!(after(3_000, node).is_empty(), "one round at a time");
        node.1.receive(&mut node.0, Done::Reports(vec![("z".into(), Err(RequestError::TimedOut))]), &node.2);
        assert_eq!((after(500, node).len(), after(500, node).len()), (0, 1));
    }

    #[test]
    fn newer_table_is_fetched_and_applied_once() {
        let node = &mut among(&[]);
        let table = Table::following(Version::default(), "a", Vec::new(), [].into());
        node.0.hear_of(Record { placement: table.version(), ..Record::named("a") });
        assert!(matches!(&after(500, node)[..], [Action::Placement(Job::Fetch(from))] if &**from == "a"));
        for is_news in [true, false] {
            assert!(after(500, node).is_empty());
            let adopted = node.1.receive(&mut node.0, Done::Fetched(Some(table.clone())), &node.2);
            assert_eq!((adopted.is_some(), node.0.me().placement), (is_news, table.version()));
        }
    }

    #[test]
    fn ratio_is_max_load_over_mean() {
        assert!((ratio([1, 2, 3].into_iter()) - 1.5).abs() < 1e-9);
        assert!(ratio([0, 0].into_iter()).abs() < 1e-9);
        assert!(ratio(std::iter::empty()).abs() < 1e-9);
    }
}
