//! `prometheus.aggregate`: streaming aggregation. The `aggregate` crate computes the results. This module
//! connects it to the pipeline, the clock, the cluster and the disk.
//!
//! Without a `clustering` block, a node works alone until it or a peer of its sharing group has input that
//! needs the other. A replica, or a node with only the series of its host, thus needs no majority
//! (docs/development/design/metrics.md).

mod arguments;
#[cfg(test)]
mod crash_tests;
mod exchange;
mod legacy_gauges;
mod partitions;
mod run_marker;
#[cfg(test)]
mod seed_tests;
mod shared;
#[cfg(test)]
mod split_tests;
mod status;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use aggregate::{Aggregator, Participation, Rules, Settings};
use arc_swap::ArcSwap;
use cluster::{ClaimEvent, Clock, Cluster, LostNodePolicy, Majority, MajorityWatch};
use component::{
    BuildError, Component, Context, Event, Fanout, Footprint, Locality, MetricsReceiver, RunError, Setup,
    Stop, TestDoubles,
};
use parking_lot::Mutex;
use scrape::TargetRegistry;
use tokio::time::{Instant, Interval, MissedTickBehavior};

pub use aggregate::delay;
pub use arguments::{Arguments, Clustering, Exports, Rule};
use exchange::{Exchange, PeerResponse};
pub use legacy_gauges::end_orphaned_gauges;
use partitions::Partitions;
use run_marker::RunMarker;
use shared::{Input, Shared};
use status::Status;

use crate::reach::Reach;
use crate::state_file::StateFile;

/// The file that keeps the state of a component across a restart, unless `clustering` is enabled.
const STATE_FILE: &str = "aggregate.state";
/// The file in which the cluster keeps its voters for this component.
const VOTER_FILE: &str = "aggregate.voters";
/// How often partials are sent and due windows are written.
const TICK: Duration = Duration::from_millis(250);
/// The status is updated once in this many ticks.
const SLOW_TICKS: u64 = 4;
/// Up to the memory limit divided by this, other state does not keep a component from adding groups.
const SMALL_STATE_DIVISOR: usize = 32;
/// The groups may take this percentage of the memory limit.
const MAX_STATE_PERCENT: u8 = 30;
/// How long a node that exits tries to deliver its partials.
const EXIT_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a node that exits waits for its peers to learn that it has delivered them.
const DEPARTURE_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a removed component waits for other nodes to take its partitions: 5 s for nodes that still have
/// the component, plus the time of a handover.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(8);
/// How long a removed component responds at least, so that its peers learn that it has no rules.
const ANNOUNCEMENT_TIME: Duration = Duration::from_secs(2);

/// The component's state.
pub struct Aggregate {
    setup: Setup,
    receiver: MetricsReceiver,
    shared: Arc<Shared>,
    partitions: Partitions,
    exchange: Exchange,
    status: Status,
    /// `None` if no other node can write the same results.
    majority_watch: Option<MajorityWatch>,
    /// The result of the last tick.
    majority: Majority,
    run_marker: RunMarker,
    ticks: Interval,
    tick_count: u64,
}

/// An input of the run loop that does not come from the runtime.
enum Work {
    Tick,
    Claim(Option<ClaimEvent>),
    Response(PeerResponse),
}

impl Component for Aggregate {
    const NAME: &'static str = "prometheus.aggregate";
    type Arguments = Arguments;
    type Exports = Exports;

    /// Without its peers, the component needs all series, so the sources in front of it must not be shared.
    fn declare_footprint(arguments: &Arguments, footprint: &mut Footprint) {
        if arguments.clustering.as_ref().is_some_and(|clustering| !clustering.enabled) {
            footprint.restrict(Locality::Node);
        }
    }

    fn build(arguments: Arguments, setup: &Setup) -> Result<(Self, Exports), BuildError> {
        let cluster = setup.services().get::<Cluster>().as_deref().cloned();
        let clock = cluster.as_ref().map_or_else(Clock::system, |cluster| cluster.clock().clone());
        let rules = arguments.rules().map_err(BuildError::new)?;
        let settings = arguments.settings(&rules, cluster.is_some());
        let mut status = Status::new(setup.metrics())?;
        status.warning = lone_node_warning(&arguments, &rules, settings);
        let next = Fanout::new(arguments.forward_to.clone(), setup).map_err(BuildError::new)?;

        let now = shared::now_ms(&clock);
        let mut aggregator = Aggregator::new(setup.id(), rand::random(), rules, settings, now);
        if let Some(cluster) = &cluster {
            aggregator.set_node_name(cluster.node_name());
        }

        let run_marker = RunMarker::open(setup.data_path());
        if let Some(coverage) = run_marker.coverage() {
            aggregator.record_unstored_windows();
            aggregator.recall_coverage(coverage);
        }

        let markers =
            legacy_gauges::take(setup.data_path()).map(|(_, record)| aggregator.recall_gauges(record, now));

        // This cannot wait for `run`: a batch before it would write totals that start from zero. With
        // `enabled = true`, the state is only deleted, because other nodes may have continued its series.
        StateFile::new(setup.data_path(), STATE_FILE)
            .restore(|state| if settings.is_clustered { Some(()) } else { aggregator.restore(state, now) });

        let shared = Arc::new(Shared {
            id: setup.id().to_owned(),
            aggregator: Mutex::new(aggregator),
            next: ArcSwap::from_pointee(next),
            cluster,
            reach: Mutex::new(arguments.reach(setup)),
            has_partner: AtomicBool::new(false),
            targets: setup.services().get::<TargetRegistry>().as_deref().cloned().unwrap_or_default(),
            clock,
            is_test: setup.services().get::<TestDoubles>().is_some(),
        });
        shared.forward(markers.unwrap_or_default());

        let partitions = Partitions::new(shared.clone(), settings.is_clustered);
        let exchange = Exchange::new(shared.clone());
        let receiver: MetricsReceiver = setup.receiver();
        receiver.fill(Input(shared.clone()));
        let mut ticks = tokio::time::interval(TICK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let exports = Exports { receiver: receiver.clone() };
        let setup = setup.clone();
        let mut component = Self {
            setup,
            receiver,
            shared,
            partitions,
            exchange,
            status,
            majority_watch: None,
            majority: Majority::Held,
            run_marker,
            ticks,
            tick_count: 0,
        };
        component.watch_majority(arguments.lost_node_policy());
        component.report();
        Ok((component, exports))
    }

    async fn run(mut self, mut context: Context<Self>) -> Result<(), RunError> {
        let stop = loop {
            tokio::select! {
                event = context.next() => match event {
                    Event::Update(arguments) => {
                        if let Err(error) = self.update(arguments) {
                            context.health().reject_update(error);
                        }
                    }
                    Event::Debug(_) => {}
                    Event::Stop(stop) => break stop,
                },
                work = self.next_work() => self.handle(work),
            }
        };
        self.shutdown(stop).await;
        Ok(())
    }
}

/// Returns a warning if `clustering` has no effect, and other collectors could write the same series.
fn lone_node_warning(arguments: &Arguments, rules: &Rules, settings: Settings) -> Option<String> {
    let rule =
        rules.rule_across_targets().filter(|_| arguments.wants_clustering() && !settings.is_clustered)?;

    Some(format!(
        "clustering has no effect without --cluster.enabled, so other collectors with rule {rule} would \
         write the same series; set the flag, or remove the block if this is the only one"
    ))
}

/// What a node waits for when it leaves the aggregation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LeaveCondition {
    /// Its partials have been delivered.
    Delivered,
    /// In addition, other nodes have taken over all of its partitions.
    HandedOver,
}

impl Aggregate {
    fn update(&mut self, arguments: Arguments) -> Result<(), BuildError> {
        let rules = arguments.rules().map_err(BuildError::new)?;
        let mut settings = arguments.settings(&rules, self.shared.cluster.is_some());
        let next = Fanout::new(arguments.forward_to.clone(), &self.setup).map_err(BuildError::new)?;
        self.status.warning = lone_node_warning(&arguments, &rules, settings);

        let reach = arguments.reach(&self.setup);
        let has_other_peers = std::mem::replace(&mut *self.shared.reach.lock(), reach) != reach;
        if has_other_peers {
            self.shared.has_partner.store(false, Ordering::Relaxed);
            self.exchange = Exchange::new(self.shared.clone());
        } else {
            settings.is_clustered = self.partitions.is_clustered();
        }

        let markers = self.shared.aggregator.lock().configure(rules, settings, self.shared.now());
        // The markers belong to the receivers that got the series.
        self.shared.forward(markers);
        self.shared.next.store(Arc::new(next));
        if has_other_peers && (settings.is_clustered || self.partitions.is_clustered()) {
            self.partitions.discard_all();
            self.partitions = Partitions::new(self.shared.clone(), settings.is_clustered);
        }
        if settings.is_clustered {
            // The peers must learn of other rules before they write their next window.
            self.exchange.send();
        }

        self.watch_majority(arguments.lost_node_policy());
        self.report();
        Ok(())
    }

    /// Starts or stops following the majority, as the current rules require.
    fn watch_majority(&mut self, policy: LostNodePolicy) {
        // The totals of a rule without interval move with their targets, even without `clustering`.
        let rules = self.shared.aggregator.lock().rules();
        let needs_majority = self.partitions.is_clustered() || rules.has_scrape_totals();

        match (self.shared.cluster.as_ref().filter(|_| needs_majority), &mut self.majority_watch) {
            (Some(_), Some(watch)) => watch.set_policy(policy),
            (Some(cluster), watch) => {
                *watch = Some(cluster.watch_majority(policy, self.setup.data_path().join(VOTER_FILE)));
            }
            (None, watch) => *watch = None,
        }
    }

    /// Waits for the next work item. Cancel-safe.
    async fn next_work(&mut self) -> Work {
        tokio::select! {
            _ = self.ticks.tick() => Work::Tick,
            event = self.partitions.next_event() => Work::Claim(event),
            Some(response) = self.exchange.next_response() => Work::Response(response),
        }
    }

    fn handle(&mut self, work: Work) {
        match work {
            Work::Tick if self.shared.is_test => {}
            Work::Tick => self.tick(),
            Work::Claim(event) => self.partitions.handle_event(event),
            Work::Response(response) => self.exchange.handle_response(response),
        }
    }

    fn tick(&mut self) {
        self.tick_count += 1;
        let is_slow_tick = self.tick_count.is_multiple_of(SLOW_TICKS);
        let now = self.shared.now();
        self.shared.follow_members();
        if self.is_alone_in_group() {
            self.seek_partners(now);
        }
        self.follow_majority(now);

        let mut aggregator = self.shared.aggregator.lock();
        aggregator.set_group_memory(group_memory());
        let markers = aggregator.tick(now);
        self.run_marker.update(aggregator.coverage());
        // The peers of a node that has just started may be writing the same series.
        let awaits_partners = self.is_alone_in_group() && aggregator.is_reuniting(now);
        drop(aggregator);
        self.shared.forward(markers);

        if self.partitions.is_clustered() {
            self.exchange.send();
        }
        self.exchange.send_orphans();
        if !awaits_partners && (self.majority == Majority::Held || !self.partitions.is_clustered()) {
            self.partitions.write(now);
        }
        if is_slow_tick {
            self.report();
        }
    }

    /// Whether the node has a sharing group, but does not aggregate with any peer yet.
    fn is_alone_in_group(&self) -> bool {
        self.shared.reach().is_group() && !self.partitions.is_clustered()
    }

    /// Looks for a peer of the sharing group if the input needs one, and aggregates with it once it is found.
    fn seek_partners(&mut self, now: i64) {
        if !self.shared.has_partner.load(Ordering::Relaxed) {
            if self.shared.aggregator.lock().needs_peers() {
                self.exchange.send();
            }
            return;
        }

        let last_totals = self.shared.aggregator.lock().join_peers(now);
        if !last_totals.is_empty() {
            self.shared.forward(last_totals);
            self.shared.flush_outputs();
        }

        self.partitions = Partitions::new(self.shared.clone(), true);
        self.watch_majority(LostNodePolicy::Wait);
    }

    /// Discards the state when the majority is lost, and claims the partitions again when it has returned.
    fn follow_majority(&mut self, now: i64) {
        let is_clustered = self.partitions.is_clustered();
        let was_excluded = self.majority.is_lost();
        self.majority = self.majority_watch.as_mut().map_or(Majority::Held, MajorityWatch::poll);

        let is_excluded = is_clustered && self.majority.is_lost();
        let participation = if is_excluded { Participation::Excluded } else { Participation::Active };

        let is_cut_off = self.majority != Majority::Held && !self.is_alone_in_group();

        let mut aggregator = self.shared.aggregator.lock();
        aggregator.set_participation(participation, now);
        aggregator.set_cut_off(is_cut_off);
        drop(aggregator);

        if !is_clustered || is_excluded == was_excluded {
            return;
        }

        self.partitions.discard_all();
        if was_excluded {
            self.partitions = Partitions::new(self.shared.clone(), is_clustered);
        } else {
            tracing::warn!(component_id = self.setup.id(), "lost contact with the majority; not aggregating");
        }
    }

    /// Updates the metrics and the health.
    fn report(&mut self) {
        let now = self.shared.now();
        let mut aggregator = self.shared.aggregator.lock();
        let (reports, pending_bytes) = (aggregator.take_reports(), aggregator.pending_bytes());
        let rules = aggregator.rules();
        let is_clustered = self.partitions.is_clustered();
        let needs_majority = is_clustered || (aggregator.has_assigned_targets() && !self.is_alone_in_group());
        drop(aggregator);

        self.status.record(reports, now);
        self.status.pending_bytes.set(pending_bytes as i64);
        self.status.partitions.set(self.partitions.count() as i64);

        if needs_majority
            && self.majority.is_lost()
            && let (Some(watch), Some(cluster)) = (&self.majority_watch, &self.shared.cluster)
        {
            return self.setup.health().degraded(status::describe_exclusion(self.majority, watch, cluster));
        }
        let has_peers = self.shared.cluster.as_ref().is_some_and(|cluster| cluster.peers().len() > 1);
        self.status.report_health(self.setup.health(), rules.longest_interval(), has_peers, now);
    }

    async fn shutdown(mut self, stop: Stop) {
        self.receiver.close();
        match stop {
            // State that a panic may have left inconsistent is dropped, as in a crash.
            Stop::Restart => {}
            _ if self.shared.is_test => {}
            Stop::Exit if self.partitions.is_clustered() => self.exit_cluster().await,
            Stop::Exit => self.save().await,
            Stop::Removed => {
                self.setup.release_resources();
                self.remove().await;
                self.run_marker.clear().await;
            }
        }
        self.partitions.discard_all();
        self.shared.flush_outputs();

        if let Some(watch) = self.majority_watch.take() {
            watch.close().await;
        }
    }

    /// Ends all outputs, also on other nodes. The input already bypasses the component, so a further window
    /// would count it twice.
    async fn remove(&mut self) {
        let markers = self.shared.aggregator.lock().remove_rules(self.shared.now());
        self.shared.forward(markers);
        if !self.partitions.is_clustered() {
            return;
        }

        self.exchange.send();
        self.partitions.withdraw();

        let announced_at = Instant::now() + ANNOUNCEMENT_TIME;
        self.leave(REMOVAL_TIMEOUT, LeaveCondition::HandedOver).await;
        tokio::time::sleep_until(announced_at).await;
    }

    /// Delivers the last partials, and ends the gauges that no other node has taken over.
    async fn exit_cluster(&mut self) {
        self.leave(EXIT_TIMEOUT, LeaveCondition::Delivered).await;
        self.interrupt_gauges();

        let is_delivered = self.shared.aggregator.lock().is_delivered();
        if is_delivered {
            // A peer that misses this omits a few windows if the node restarts at once.
            let _ = tokio::time::timeout(DEPARTURE_TIMEOUT, self.exchange.depart()).await;
        }

        // The baselines of the node's own targets stay, and so do the partitions of the group's last node.
        if self.shared.reach().is_group() {
            if self.shared.aggregator.lock().has_partners() {
                self.partitions.discard_all();
                self.store().await;
            } else if self.store().await {
                self.run_marker.clear().await;
            }
        }
    }

    fn interrupt_gauges(&self) {
        let markers = self.shared.aggregator.lock().interrupt_gauges(self.shared.now());
        self.shared.forward(markers);
    }

    /// Delivers the partials of all windows, including open ones, and waits until the condition is met.
    async fn leave(&mut self, timeout: Duration, until: LeaveCondition) {
        let deadline = Instant::now() + timeout;
        self.shared.aggregator.lock().flush(self.shared.now());
        loop {
            let is_delivered = self.shared.aggregator.lock().is_delivered();
            if is_delivered && (until == LeaveCondition::Delivered || self.partitions.count() == 0) {
                return;
            }
            let Ok(work) = tokio::time::timeout_at(deadline, self.next_work()).await else { break };
            self.handle(work);
        }
        tracing::warn!("timed out handing over aggregates to other nodes; their open windows may be too low");
    }

    /// Writes the due windows, and stores the remaining state for the next start.
    async fn save(&mut self) {
        // It is too late to join a peer.
        *self.shared.reach.lock() = Reach::Node;
        self.tick();
        self.interrupt_gauges();

        if self.store().await {
            self.run_marker.clear().await;
        }
    }

    /// Moves all state to the disk, and returns whether that has succeeded.
    async fn store(&mut self) -> bool {
        let state = self.shared.aggregator.lock().snapshot(self.shared.now());
        StateFile::new(self.setup.data_path(), STATE_FILE).save(state.unwrap_or_default()).await
    }
}

/// Returns the memory up to which the current component may add groups.
fn group_memory() -> usize {
    let budget = memory::budget();
    if !budget.admits_state() {
        return 0;
    }

    let own = attribution::CostOwner::current().usage().live_bytes as usize;
    let of_others = budget.used().saturating_sub(own + budget.charged(memory::ChargeKind::Cache));
    let left = budget.percent(memory::Pressure::Spill.threshold()).saturating_sub(of_others);

    left.clamp(budget.share(SMALL_STATE_DIVISOR), budget.percent(MAX_STATE_PERCENT))
}
