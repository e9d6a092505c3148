//! A replica: one complete copy of the component's series, with an engine and the keys that this node holds.
//! Without clustering there is one. With replication, different nodes hold each target's replicas, and a
//! label distinguishes them.

use std::sync::Arc;
use std::time::Duration;

use cluster::ownership::StartReason;
use cluster::{ClaimEvent, Cluster, StopCause, domain_of_rank};
use component::{BuildError, ClassifiedError, Setup, Targets};
use futures_util::FutureExt as _;
use futures_util::future::select_all;
use model::flow::{Consume, Downstream as _, Samples};
use model::source_state::{self, SourceId};
use parking_lot::Mutex;
use scrape::fetch::Transport;
use scrape::{
    Config, Dependencies, EndedTarget, Engine, LocalTargets, Metrics, Ownership, PoolTargets, Registration,
    StopReason, Target, TargetEvent, TargetJournal, TargetKeys, TargetRegistry, TargetSource,
};
use tokio::task::JoinSet;
use tokio::task::coop::unconstrained;
use tokio::time::{Instant, timeout};

use super::admissions::{self, ReplicaLimits, TargetAdmissions};
use super::continuation::Continuations;
use super::identity::{PoolRegistration, ReplicaClaims, ReplicaKeys};
use super::ownership::{self, TargetShare};
use super::unreached::UnreachedTargets;
use super::{Arguments, Sink, job};
use crate::admissions::{Checkpoints, Recovery, limits_behind};
use crate::downstream_state;

/// How long a removed component waits for the next event on its keys: up to 11 s for nodes that still have
/// the component, plus the time of a handover.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(14);
/// How often an idle removed replica checks whether it is still needed.
const REMOVAL_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The targets that are found this long after the start may have been scraped by the previous process.
const DISCOVERY_TIME: Duration = Duration::from_secs(300);

/// One replica of the component on this node.
pub(super) struct Replica {
    /// The claim domain: the component's ID, with a numeric suffix for additional replicas.
    domain: String,
    rank: u32,
    pub(super) engine: Arc<Engine>,
    sink: Arc<Sink>,
    /// The consumer of the engine, which ends in `sink`. All state of a target is behind it.
    engine_sink: Arc<dyn Consume<Samples>>,
    share: Arc<TargetShare>,
    /// `None` outside a cluster.
    unreached: Option<Arc<UnreachedTargets>>,
    started: Instant,
    /// The keys of the last target list.
    keys: Arc<Mutex<TargetKeys>>,
    claims: Option<ReplicaClaims>,
    /// Keys that are being handed over.
    handovers: JoinSet<()>,
    registration: Option<Registration>,
    /// The target states that have been logged.
    journal: TargetJournal,
    pub(super) checkpoints: Checkpoints,
    /// `None` outside a cluster.
    _recovery: Option<Recovery>,
}

/// Returns the number of replicas to run: `replication_factor` if clustered, otherwise 1.
pub(super) fn desired_count(arguments: &Arguments, setup: &Setup) -> u32 {
    let in_cluster = setup.services().get::<Cluster>().is_some();
    let enabled_clustering =
        arguments.clustering.as_ref().filter(|clustering| clustering.enabled && in_cluster);
    enabled_clustering.map_or(1, |clustering| clustering.replication_factor as u32)
}

/// Waits for the next claim event of any replica, and returns it with the replica's index. Never completes
/// without claims.
pub(super) async fn next_claim_event(replicas: &mut [Replica]) -> (usize, Option<ClaimEvent>) {
    if let [replica] = replicas {
        return (0, replica.next_claim_event().await);
    }
    let next_events = replicas.iter_mut().map(|replica| Box::pin(replica.next_claim_event()));
    let (event, rank, _) = select_all(next_events).await;
    (rank, event)
}

impl Replica {
    /// Starts the replica that `config` describes.
    pub(super) fn start(
        config: Config,
        arguments: &Arguments,
        setup: &Setup,
        sink: &Arc<Sink>,
        metrics: &Metrics,
        pool: Option<Arc<PoolRegistration>>,
    ) -> Result<Self, BuildError> {
        let cluster = setup.services().get::<Cluster>().as_deref().cloned();
        let rank = config.replica_rank;
        let domain = domain_of_rank(setup.id(), rank);
        let registry = setup.services().get::<TargetRegistry>().as_deref().cloned();
        let continuations = registry.clone().map(|registry| Continuations { registry, sink: sink.clone() });
        let keys = pool.map(|pool| ReplicaKeys::new(pool, rank));
        let limits = ReplicaLimits { domain: domain.clone(), rank, sink: sink.clone() };
        let share = TargetShare::new(cluster.clone()).with_keys(keys).with_continuations(continuations);
        let share = Arc::new(share.with_limits(limits).with_node_name(setup.services().get()));

        let unreached =
            cluster.map(|cluster| Arc::new(UnreachedTargets::new(sink.clone(), Arc::new(cluster))));
        let engine_sink: Arc<dyn Consume<Samples>> = match &unreached {
            Some(unreached) => unreached.clone(),
            None => sink.clone(),
        };

        let deps = Dependencies {
            sink: engine_sink.clone(),
            transport: job::transport(arguments, setup)?,
            slots: share.clone(),
            clock: share.clone(),
            metrics: metrics.clone(),
        };
        share.set_assigned(config.ownership == Ownership::Assigned);
        let engine = Arc::new(Engine::start(config, deps).map_err(ClassifiedError::from)?);

        let keys = Arc::new(Mutex::default());
        let admissions = Arc::new(TargetAdmissions {
            store: engine.admissions(),
            keys: Arc::clone(&keys),
            share: share.clone(),
            rank,
        });
        let checkpoints = Checkpoints::restore(admissions::state_file(setup, &domain), admissions.clone());
        let recovery = Recovery::start(setup, &domain, admissions);
        admissions::share_with_successors(setup, &engine);

        let source = Arc::new(ReplicaTargets {
            keys: Arc::clone(&keys),
            domain: domain.clone(),
            engine: engine.clone(),
            share: share.clone(),
            sink: sink.clone(),
        });
        let registration = registry.map(|registry| registry.register(&domain, source));
        Ok(Self {
            domain,
            rank,
            engine,
            sink: sink.clone(),
            engine_sink,
            share,
            unreached,
            started: Instant::now(),
            keys,
            claims: None,
            handovers: JoinSet::new(),
            registration,
            journal: TargetJournal::default(),
            checkpoints,
            _recovery: recovery,
        })
    }

    /// Applies new arguments.
    pub(super) fn reload(
        &mut self,
        config: Config,
        transport: Option<Arc<dyn Transport>>,
    ) -> Result<(), BuildError> {
        self.share.set_assigned(config.ownership == Ownership::Assigned);
        self.engine.reload(config, transport).map_err(ClassifiedError::from)?;
        Ok(())
    }

    /// Passes the targets to the engine and, in a cluster, claims their keys.
    pub(super) fn apply_targets(&mut self, targets: &Targets) {
        let sync_result = self.engine.set_target_list(targets.0.clone());
        match (self.share.is_assigned(), &self.claims) {
            (true, None) => self.claims = self.share.claims(&self.engine),
            (false, Some(_)) => {
                self.release_all();
            }
            _ => {}
        }

        let index = self.engine.known_targets().keys().clone();
        let keys = TargetKeys { is_shared: self.claims.is_some(), keys: sync_result.keys, index };
        let earlier = std::mem::replace(&mut *self.keys.lock(), keys.clone());
        self.order_local_targets(&keys, &earlier);

        if let Some(claims) = &mut self.claims {
            claims.set_keys(keys.keys);
        }
    }

    /// Orders the targets that stay on this node, because its previous process has transferred their backlog.
    fn order_local_targets(&self, current: &TargetKeys, earlier: &TargetKeys) {
        let is_in_cluster = self.unreached.is_some();
        if !is_in_cluster || self.started.elapsed() >= DISCOVERY_TIME {
            return;
        }

        for change in
            current.unshared().changes_since(earlier.unshared()).iter().filter(|change| change.old.is_none())
        {
            self.sink.order_after_other_nodes((), change.key);
        }
    }

    async fn next_claim_event(&mut self) -> Option<ClaimEvent> {
        match &mut self.claims {
            Some(claims) => claims.next_event().await,
            None => std::future::pending().await,
        }
    }

    /// Applies a claim event, and all that are waiting behind it.
    ///
    /// A rollout moves all keys at once. If they took turns with the updates of a long target list, a node
    /// that is short of CPU time would miss its deadline for leaving.
    pub(super) fn handle_events(&mut self, first: Option<ClaimEvent>) {
        self.handle_event(first);
        self.handle_waiting_events();
    }

    fn handle_waiting_events(&mut self) {
        while let Some(event) = unconstrained(self.next_claim_event()).now_or_never() {
            self.handle_event(event);
        }
    }

    /// Applies a claim event.
    pub(super) fn handle_event(&mut self, event: Option<ClaimEvent>) {
        match event {
            Some(ClaimEvent::Start(start)) => {
                let engine_state = start.state.as_deref().map(downstream_state::engine_part);
                let source =
                    SourceId { key: self.engine.source_of(start.key, engine_state), replica: self.rank };
                self.share.insert_lease(start.key, start.lease, source.key);

                // A rescheduled key stays on this node, and so does its state.
                let state = match start.reason {
                    StartReason::Rescheduled => start.state,
                    _ => {
                        let state = downstream_state::import(&*self.engine_sink, source, start.state);
                        self.fetch_admissions(start.key, source);
                        state
                    }
                };

                self.order_acquired(source.key, &start.reason);
                self.engine.own(start.key, start.first_slot, state);
            }
            Some(ClaimEvent::Stop(stop)) => {
                let key = self
                    .share
                    .remove_lease(stop.key)
                    .unwrap_or_else(|| self.engine.source_of(stop.key, None));
                let source = SourceId { key, replica: self.rank };
                if let Some(unreached) = self.unreached.as_ref().filter(|_| stop.handover.is_none()) {
                    unreached.forget(source.key);
                }

                match stop.handover {
                    Some(handover) => {
                        while self.handovers.try_join_next().is_some() {}
                        self.handovers.spawn(attribution::inherit(ownership::hand_over(
                            &self.engine,
                            self.engine_sink.clone(),
                            stop.key,
                            source,
                            handover,
                        )));
                    }
                    None if stop.reason == StopCause::Undiscovered => self.engine.retire(stop.key),
                    None => {
                        self.engine.disown(stop.key);
                        source_state::import(&*self.sink, source, &[]);
                    }
                }
            }
            // The node has left the cluster and holds no keys.
            None => self.release_all(),
        }
    }

    /// Requests the admitted series of an acquired key. Even a handover can lack them, if they did not fit.
    fn fetch_admissions(&self, key: u64, source: SourceId) {
        let Some(fetcher) = &self.share.fetcher else { return };

        let mut limits = limits_behind(&*self.sink);
        if self.engine.limits_series(key) {
            limits.push(self.domain.clone());
        }
        fetcher.fetch(source, limits);
    }

    /// Makes the samples of an acquired source wait for the older ones of other nodes.
    fn order_acquired(&self, key: u64, reason: &StartReason) {
        let Some(unreached) = &self.unreached else { return };

        match reason {
            StartReason::Handover { .. } | StartReason::Free { .. } => {
                self.sink.order_after_other_nodes((), key)
            }
            StartReason::Returned { .. } | StartReason::Rescheduled => {}
        }
        unreached.on_acquired(key, reason);
    }

    /// Logs changes in the targets' state.
    pub(super) fn log_events(&mut self, component_id: &str) {
        for event in self.engine.log_events(&mut self.journal) {
            match event {
                TargetEvent::Recovered { .. } => {
                    tracing::info!(component_id, detail = %event, "targets recovered")
                }
                _ => tracing::warn!(component_id, detail = %event, "detected a problem with targets"),
            }
        }
    }

    /// Removes the replica's targets from the target registry.
    pub(super) fn unregister(&mut self) {
        self.registration = None;
    }

    /// Removes the replica from this node. Configurations change node by node, so other nodes may still have
    /// it and take over its targets and series. The remaining series are marked stale.
    pub(super) async fn remove(mut self) {
        self.drain().await;
        self.stop(StopReason::Removed).await;
    }

    /// Waits until each key has moved to another node or is not wanted by any.
    async fn drain(&mut self) {
        self.apply_targets(&Targets::default());
        let mut last_event = Instant::now();
        while self.claims.is_some() {
            if let Ok(event) = timeout(REMOVAL_POLL_INTERVAL, self.next_claim_event()).await {
                self.handle_event(event);
                last_event = Instant::now();
            } else if self.claims.as_ref().is_some_and(|claims| claims.is_releasing()) {
                // Stopping the engine would cancel the scrape. The scrape timeout bounds this wait.
                last_event = Instant::now();
            } else if !self.is_needed().await {
                return;
            } else if last_event.elapsed() > REMOVAL_TIMEOUT {
                tracing::warn!(
                    domain = self.domain,
                    "timed out handing over the targets of a removed replica; marking their series stale"
                );
                return;
            }
        }
    }

    /// Whether other nodes may still need a key, or the state of a key whose handover is pending.
    async fn is_needed(&mut self) -> bool {
        while self.handovers.try_join_next().is_some() {}
        let Some(claims) = &self.claims else { return false };
        !self.handovers.is_empty() || self.share.holds_any() || claims.holds_any().await
    }

    /// Stops scraping and ends scrapes in progress.
    pub(super) async fn stop(mut self, reason: StopReason) {
        // The end of a deleted key is often the last thing that a leaving node has waited for.
        if reason == StopReason::Continued {
            self.handle_waiting_events();
        }

        self.engine.stop(reason).await;
        // No scrapes are in progress, so the handovers finish without waiting.
        while self.handovers.join_next().await.is_some() {}

        match reason {
            StopReason::Continued => self.checkpoints.close().await,
            StopReason::Removed => self.checkpoints.discard().await,
        }
    }

    /// Drops all claims and leases. Without clustering, the engine then scrapes all targets.
    fn release_all(&mut self) {
        self.claims = None;
        self.share.clear_leases();
        self.unreached.iter().for_each(|unreached| unreached.forget_all());
        self.engine.disown_all();
    }
}

/// Exposes the replica's targets to the target registry.
struct ReplicaTargets {
    keys: Arc<Mutex<TargetKeys>>,
    domain: String,
    engine: Arc<Engine>,
    share: Arc<TargetShare>,
    sink: Arc<Sink>,
}

impl ReplicaTargets {
    /// Whether the cluster assigns the targets. A job that has only local ones counts as unshared.
    fn is_shared(&self) -> bool {
        let keys = self.keys.lock();
        self.share.is_assigned() && (!keys.keys.is_empty() || keys.index.local().is_empty())
    }
}

impl TargetSource for ReplicaTargets {
    fn targets(&self) -> PoolTargets {
        let (dropped, dropped_count) = self.engine.dropped();
        let (_, targets) = self.engine.local_targets();

        PoolTargets {
            pool: self.domain.clone(),
            is_shared: self.is_shared(),
            known: self.engine.known_targets(),
            targets: targets.into(),
            dropped,
            dropped_count,
        }
    }

    fn counts(&self) -> (usize, usize) {
        let overview = self.engine.overview();
        (overview.owned, overview.targets)
    }

    fn local_targets(&self) -> LocalTargets {
        let (known, targets) = self.engine.local_targets();
        let is_shared = self.is_shared();
        let local = targets.iter().filter(|target| is_shared && target.is_local()).count();

        LocalTargets { is_shared, known: known.saturating_sub(local), targets }
    }

    fn keys(&self) -> TargetKeys {
        self.keys.lock().clone()
    }

    fn inspector(&self) -> Option<scrape::JobInspector> {
        Some(self.engine.inspector())
    }

    fn receivers_of(&self, ended: &EndedTarget<'_>) -> Vec<(u64, Arc<Target>)> {
        let mut routes = Vec::new();
        for target in self.engine.continuing_targets(ended) {
            routes.extend(self.sink.fingerprints().into_iter().map(|receiver| (receiver, target.clone())));
        }
        routes
    }
}
