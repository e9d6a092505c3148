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
    call::PeerError,
    membership::{Record, State},
    node::{
        context::Context,
        effect::Action,
        placement_job::{PlacementJob, PlacementResult},
    },
    ownership::{Name, Ownership},
    placement::{Plan, PlannerState, Report, Table, mostly_unmeasured},
};

/// The interval between checks of the members.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// How long membership must be stable before planning, because changes come in bursts after a start or crash.
const STABILIZATION_DELAY: Duration = Duration::from_secs(3);

/// The interval between plans. Loads follow the series that targets expose, so they change slowly.
const PLAN_INTERVAL: Duration = Duration::from_secs(30);

/// The retry delay if nodes did not respond, or use another table or set of nodes.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// The delay after a table that reached the move limit, when more moves may be needed.
const PARTIAL_PLAN_DELAY: Duration = Duration::from_secs(10);

/// How long planning is deferred while most keys are unmeasured: twice the usual scrape interval. After that,
/// most targets are assumed to be down and are given a typical weight.
const MEASUREMENT_TIMEOUT: Duration = Duration::from_secs(120);

/// The interval after which a table is written even if it moves no key, so that keys that have become heavy
/// get an entry.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(300);

/// The interval at which this node's keys are weighed.
const WEIGH_INTERVAL: Duration = Duration::from_secs(10);

/// Keeps this node's table up to date, and plans the next table while this node is the author.
pub(super) struct PlacementCoordinator {
    next_check: Instant,
    fetching: bool,
    /// Whether reports or a plan are outstanding.
    planning: bool,
    /// The participants, and since when they are the same.
    participants: Vec<Name>,
    stable_since: Instant,
    /// The participants at the time of the last plan.
    planned_for: Vec<Name>,
    next_plan: Instant,
    last_written: Option<Instant>,
    /// None while the keys are being weighed.
    next_weighing: Option<Instant>,
    /// Since when most keys have not been measured.
    unmeasured_since: Option<Instant>,
    planner_state: PlannerState,
}

impl PlacementCoordinator {
    pub(super) fn new(cx: &Context) -> Self {
        Self {
            next_check: cx.now,
            fetching: false,
            planning: false,
            participants: Vec::new(),
            stable_since: cx.now,
            planned_for: Vec::new(),
            next_plan: cx.now,
            last_written: None,
            next_weighing: Some(cx.now + WEIGH_INTERVAL),
            unmeasured_since: None,
            planner_state: PlannerState::default(),
        }
    }

    pub(super) fn tick(&mut self, cx: &mut Context, leases: &KeyLeases) {
        if cx.now < self.next_check {
            return;
        }
        self.next_check = cx.now + CHECK_INTERVAL;
        cx.metrics.load_ratio.set(max_to_mean_ratio(participants(cx).map(|record| record.load)));

        if !self.fetching
            && let Some(peer) = peer_with_newer_table(cx)
        {
            self.fetching = true;
            cx.push_action(Action::Placement(PlacementJob::Fetch(peer)));
        }

        if self.next_weighing.take_if(|at| *at <= cx.now).is_some() {
            cx.push_action(Action::Placement(PlacementJob::Weigh(leases.load_snapshot())));
        }

        if !self.planning
            && self.track_participants(cx, leases.machine())
            && cx.now >= self.next_plan.max(self.stable_since + STABILIZATION_DELAY)
        {
            self.planning = true;
            let nodes = leases.machine().proposal().ring().nodes().to_vec();
            cx.push_action(Action::Placement(PlacementJob::RequestReports(nodes)));
        }
    }

    /// Handles a job result. Returns a newer table to apply, if any.
    pub(super) fn receive(
        &mut self,
        cx: &mut Context,
        result: PlacementResult,
        leases: &KeyLeases,
    ) -> Option<Arc<Table>> {
        let machine = leases.machine();
        match result {
            PlacementResult::Fetched(table) => {
                self.fetching = false;
                return adopt(cx, table?);
            }
            PlacementResult::Weighed(load) => {
                self.next_weighing = Some(cx.now + WEIGH_INTERVAL);
                publish_load(cx, load?);
            }
            PlacementResult::Reports(responses) => match self.validate_reports(cx, responses, machine) {
                Ok(reports) => {
                    let job = PlacementJob::Plan {
                        proposal: machine.proposal().clone(),
                        table: machine.table().clone(),
                        reports,
                        planner_state: std::mem::take(&mut self.planner_state),
                    };
                    cx.push_action(Action::Placement(job));
                }
                Err(delay) => self.schedule_next_plan(cx, delay),
            },
            PlacementResult::Planned(plan, planner_state) => {
                self.planner_state = planner_state;
                let is_partial = plan.as_ref().is_some_and(|plan| plan.is_partial);
                let delay = if is_partial { PARTIAL_PLAN_DELAY } else { PLAN_INTERVAL };
                self.schedule_next_plan(cx, delay);
                return self.commit_plan(cx, plan?, machine.table());
            }
        }
        None
    }

    /// Tracks the participants. Returns whether this node is the author.
    fn track_participants(&mut self, cx: &Context, machine: &Ownership) -> bool {
        if !participant_names(cx).eq(&self.participants) {
            self.participants = participant_names(cx).cloned().collect();
            self.stable_since = cx.now;
            self.next_plan = cx.now;
        }

        if self.participants.iter().min() != Some(&cx.me().identity.name) || !cx.me().ready {
            return false;
        }

        let discovered =
            participants(cx).filter_map(|record| Some((record.identity.name.clone(), record.keys()?)));
        let has_first_keys = self.planner_state.set_discovered(discovered);
        let has_caught_up = self.planner_state.set_lagging(machine.lagging());
        if has_first_keys || has_caught_up {
            // Let the node first claim the keys that the ring assigns to it.
            self.next_plan = cx.now + STABILIZATION_DELAY;
        }
        true
    }

    /// Returns the reports if they are usable for planning, otherwise the retry delay.
    fn validate_reports(
        &mut self,
        cx: &Context,
        responses: Vec<(Name, Result<Report, PeerError>)>,
        machine: &Ownership,
    ) -> Result<Vec<Report>, Duration> {
        if !responses.iter().map(|(node, _)| node).eq(machine.proposal().ring().nodes()) {
            return Err(RETRY_DELAY);
        }

        let current = (machine.table().version(), machine.proposal().nodes_hash());
        let mut reports = Vec::with_capacity(responses.len());
        for (node, response) in responses {
            match response {
                Ok(report) if (report.version, report.nodes) == current => reports.push(report),
                Ok(_) => return Err(RETRY_DELAY),
                Err(error) => {
                    tracing::debug!(
                        %node,
                        %error,
                        "skipping placement planning because a node did not return its report"
                    );
                    let has_failed = matches!(error, PeerError::Rejected(_) | PeerError::Malformed(_));
                    return Err(if has_failed { PLAN_INTERVAL } else { RETRY_DELAY });
                }
            }
        }

        if mostly_unmeasured(&reports)
            && cx.now - *self.unmeasured_since.get_or_insert(cx.now) < MEASUREMENT_TIMEOUT
        {
            return Err(RETRY_DELAY * 5);
        }

        self.unmeasured_since = None;
        Ok(reports)
    }

    fn schedule_next_plan(&mut self, cx: &Context, delay: Duration) {
        self.planning = false;
        self.next_plan = cx.now + delay;
    }

    /// Adopts a planned table if it moves keys or is due for renewal.
    fn commit_plan(&mut self, cx: &mut Context, plan: Plan, current: &Table) -> Option<Arc<Table>> {
        let participants_changed = self.planned_for != self.participants;
        self.planned_for.clone_from(&self.participants);

        let renewal_due = self.last_written.is_none_or(|at| cx.now - at >= RENEWAL_INTERVAL);
        let may_renew = participants_changed || renewal_due;
        if plan.moved == 0 && (!may_renew || plan.table.has_same_assignments(current)) {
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

fn participant_names(cx: &Context) -> impl Iterator<Item = &Name> {
    participants(cx).map(|record| &record.identity.name)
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
fn publish_load(cx: &mut Context, load: u64) {
    cx.metrics.load.set(load as i64);
    let published = cx.me().load;
    if load.abs_diff(published) > published / 20 {
        cx.change_record(|record| record.load = load);
    }
}

/// Returns a random peer with the newest table, unless this node has it. The random choice spreads the
/// requests and avoids always retrying an unreachable peer.
fn peer_with_newer_table(cx: &Context) -> Option<Name> {
    let newer = cx.members.alive().filter(|record| record.placement > cx.me().placement);
    newer
        .max_by_key(|record| (record.placement, rand::random::<u32>()))
        .map(|record| record.identity.name.clone())
}

fn participants(cx: &Context) -> impl Iterator<Item = &Record> {
    cx.members.alive().chain([cx.me()]).filter(|record| record.state == State::Participant)
}

/// The largest load over the mean; 0 while nothing has been weighed.
fn max_to_mean_ratio(loads: impl Iterator<Item = u64>) -> f64 {
    let loads: Vec<u64> = loads.collect();
    let sum: u64 = loads.iter().fold(0, |sum, load| sum.saturating_add(*load));
    let largest = loads.iter().max().copied().unwrap_or(0);
    if sum == 0 { 0.0 } else { largest as f64 * loads.len() as f64 / sum as f64 }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{clock::Clock, placement::Version};

    fn with_peers(names: &[&str]) -> (Context, PlacementCoordinator, KeyLeases) {
        let mut cx = Context::with_peers(names);
        let leases = KeyLeases::new(&cx, Clock::system(), Arc::new(|_| true));
        let mut placement = PlacementCoordinator::new(&cx);
        placement.tick(&mut cx, &leases);
        (cx, placement, leases)
    }

    fn advance(
        ms: u64,
        (cx, placement, leases): &mut (Context, PlacementCoordinator, KeyLeases),
    ) -> Vec<Action> {
        cx.advance(ms);
        placement.tick(cx, leases);
        cx.actions()
    }

    #[test]
    fn author_requests_reports_when_stable_and_retries_on_timeout() {
        assert!(advance(3_000, &mut with_peers(&["a"])).is_empty());
        let node = &mut with_peers(&["z"]);
        assert!(advance(2_500, node).is_empty());
        assert!(matches!(advance(500, node)[..], [Action::Placement(PlacementJob::RequestReports(_))]));
        assert!(advance(3_000, node).is_empty(), "one round at a time");
        node.1.receive(
            &mut node.0,
            PlacementResult::Reports(vec![("z".into(), Err(PeerError::TimedOut))]),
            &node.2,
        );
        assert_eq!((advance(500, node).len(), advance(500, node).len()), (0, 1));
    }

    #[test]
    fn newer_table_is_fetched_and_applied_once() {
        let node = &mut with_peers(&[]);
        let table = Table::next_after(Version::default(), "a", Vec::new(), [].into());
        node.0.merge_relayed(Record { placement: table.version(), ..Record::named("a") });
        assert!(
            matches!(&advance(500, node)[..], [Action::Placement(PlacementJob::Fetch(from))] if &**from == "a")
        );
        for is_new in [true, false] {
            assert!(advance(500, node).is_empty());
            let adopted = node.1.receive(&mut node.0, PlacementResult::Fetched(Some(table.clone())), &node.2);
            assert_eq!((adopted.is_some(), node.0.me().placement), (is_new, table.version()));
        }
    }

    #[test]
    fn ratio_is_max_load_over_mean() {
        assert!((max_to_mean_ratio([1, 2, 3].into_iter()) - 1.5).abs() < 1e-9);
        assert!(max_to_mean_ratio([0, 0].into_iter()).abs() < 1e-9);
        assert!(max_to_mean_ratio(std::iter::empty()).abs() < 1e-9);
    }
}
