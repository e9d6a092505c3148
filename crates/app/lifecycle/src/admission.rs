//! Keeps a starting node out of a working cluster until it has its configuration and its targets.
//!
//! The node stays a viewer, and is not ready, while a discovery of its clustered components is incomplete and
//! a working peer does better. A rollout that breaks discovery therefore stops at its first node. A failure
//! that the peers share, or a cluster without a working peer, delays nothing: waiting would protect no
//! target. See `docs/development/design/cluster.md#joining`. The same applies to remote
//! content that a peer runs and this node lacks ([`configuration`]).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cluster::{Cluster, IncompleteCause, IncompleteDiscovery, Json, Obstacle, Peer, PeerCall, State};
use component::HealthState;
use futures_util::future::join_all;
use runtime::{Controller, MissingBlock, PendingDiscovery};
use serde::{Deserialize, Serialize};
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep, timeout};

use crate::configuration::{self, RunningBlocks};
use crate::delay::Delay;

/// How often the node checks its own discoveries.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How often the node compares them with those of its peers.
const COMPARE_INTERVAL: Duration = Duration::from_secs(1);
/// How long a comparison may take.
const COMPARE_TIMEOUT: Duration = Duration::from_secs(2);
/// The number of peers that are compared. The oldest are chosen, as they are most likely to have targets.
const COMPARED_PEERS: usize = 3;
/// How long discovered targets may take to reach their consumers. Exports that change constantly never
/// settle.
const PROPAGATION_TIMEOUT: Duration = Duration::from_secs(10);
/// A discovery that is merely slow is logged after this time.
const LOG_AFTER: Duration = Duration::from_secs(2);
/// How often a participant checks whether one of its discoveries fails.
const STALENESS_INTERVAL: Duration = Duration::from_millis(500);
/// How often it compares a failing discovery with those of its peers.
const STALENESS_COMPARE_INTERVAL: Duration = Duration::from_secs(5);

/// Returns the state of a node's discoveries, and of the blocks whose IDs the request lists.
struct CompareDiscoveries;

impl PeerCall for CompareDiscoveries {
    const KIND: &str = "discovery-status";
    type Request = Json<Vec<String>>;
    type Response = Json<DiscoveryStatus>;
}

/// The state of a node's discoveries, as its peers receive it.
#[derive(Debug, Default, Deserialize, Serialize)]
struct DiscoveryStatus {
    /// Whether the node collects nothing, for example because it has no quorum.
    idle: bool,
    /// The number of targets of each incomplete discovery, by component ID.
    incomplete: BTreeMap<String, usize>,
    /// The state of the blocks that the request lists.
    running: RunningBlocks,
}

/// What a working peer has that this node lacks.
enum Lag<'a> {
    /// It may have more targets.
    Discovery,
    /// It runs this block.
    Block(&'a MissingBlock),
}

impl DiscoveryStatus {
    /// Whether the reporting node may have targets that a node with the incomplete discoveries `own` lacks.
    fn is_ahead_of(&self, own: &[IncompleteDiscovery]) -> bool {
        let is_ahead = |own: &IncompleteDiscovery| {
            self.incomplete.get(&own.component).is_none_or(|targets| *targets > own.targets)
        };
        !self.idle && own.iter().any(is_ahead)
    }

    /// Returns what the reporting node has that the requesting node lacks.
    fn lead_over<'a>(
        &self,
        incomplete: &[IncompleteDiscovery],
        missing: &'a [MissingBlock],
        has_more_keys: bool,
    ) -> Option<Lag<'a>> {
        let block = configuration::run_by_peer(missing, &self.running, has_more_keys).filter(|_| !self.idle);
        block.map(Lag::Block).or_else(|| self.is_ahead_of(incomplete).then_some(Lag::Discovery))
    }
}

/// Decides when a starting node takes part in its cluster.
#[derive(Clone)]
pub struct JoinGate {
    /// The components.
    pub controller: Controller,
    /// The node.
    pub cluster: Cluster,
    /// Receives the reason that `/-/ready` reports, and `None` when the wait ends.
    pub on_waiting: Arc<dyn Fn(Option<String>) + Send + Sync>,
    /// The runtime that inspects the components, which takes time in proportion to their targets.
    pub data: Handle,
    /// The longest wait for discovery. Zero means no limit.
    pub timeout: Duration,
}

impl JoinGate {
    /// Starts the search for the cluster, and admits the node in the background.
    pub fn start(self) {
        let admission = self.clone();
        self.cluster.calls().serve_on(&CompareDiscoveries, &self.data, move |blocks| {
            std::future::ready(Ok(admission.report(blocks)))
        });
        self.cluster.set_discovering(true);
        self.cluster.participate();
        self.data.clone().spawn(async move {
            self.wait().await;
            (self.on_waiting)(None);
            self.cluster.set_discovering(false);

            tokio::select! {
                () = self.watch_staleness() => {}
                () = self.controller.stopped() => {}
            }
        });
    }

    /// Marks components as stale while their discovery fails only on some nodes. This node would otherwise
    /// take over every target that the others have seen deleted.
    async fn watch_staleness(&self) {
        let mut previous = BTreeSet::new();
        // The discoveries of a leaving node have stopped, not failed.
        while self.cluster.peers().iter().any(|peer| peer.is_self && peer.state != State::Terminating) {
            let mut failed = self.incomplete();
            failed.retain(|discovery| {
                discovery.obstacle == Obstacle::Discovery && discovery.cause.is_failure()
            });

            let is_stale =
                !failed.is_empty() && self.lag(&self.working_peers(), &failed, &[]).await.is_some();
            let stale = if is_stale {
                let sources: Vec<&str> =
                    failed.iter().map(|discovery| discovery.component.as_str()).collect();
                self.controller.clustered_dependents(&sources)
            } else {
                BTreeSet::new()
            };

            if stale != previous {
                previous.clone_from(&stale);
                self.cluster.set_stale(stale);
                match failed.first().filter(|_| is_stale) {
                    Some(discovery) => tracing::warn!(
                        component_id = discovery.component,
                        "discovery fails only on some nodes; this node takes no targets that others have dropped"
                    ),
                    None => tracing::info!("this node's discovery is no longer behind that of other nodes"),
                }
            }

            sleep(if failed.is_empty() { STALENESS_INTERVAL } else { STALENESS_COMPARE_INTERVAL }).await;
            if previous.is_empty() {
                self.cluster.wait_for_peer().await;
            }
        }
    }

    /// Returns when the node has no reason to stay a viewer, or has stopped being one.
    async fn wait(&self) {
        let started = Instant::now();
        let (mut next_comparison, mut propagating_since) = (started, None);
        // The component that was logged last, and whether it had failed.
        let mut last_logged = None;
        let mut needs_missing_blocks = true;
        while self.cluster.peers().iter().any(|peer| peer.is_self && peer.state == State::Viewer) {
            // Checked before and after: a result must have reached its consumers, and can create further
            // discovery components.
            let missing_blocks = || {
                if needs_missing_blocks {
                    configuration::missing_blocks(&self.controller)
                } else {
                    Vec::new()
                }
            };
            let is_complete = self.awaited().is_empty() && missing_blocks().is_empty();
            let is_converged = is_complete && self.controller.is_converged().await;
            let incomplete = self.awaited();
            let missing = missing_blocks();

            let blocker = self.controller.readiness_blocker().map(|(id, _)| id);
            let delay = Delay::for_discoveries(&incomplete, blocker.as_deref());
            let Some(mut delay) = delay.or_else(|| missing.first().map(Delay::for_block)) else {
                if is_converged
                    || propagating_since.get_or_insert_with(Instant::now).elapsed() >= PROPAGATION_TIMEOUT
                {
                    if last_logged.is_some() {
                        tracing::info!("discovery is complete; joining the cluster as a participant");
                    }
                    return;
                }
                sleep(POLL_INTERVAL / 10).await;
                continue;
            };

            propagating_since = None;
            if !self.timeout.is_zero() && started.elapsed() >= self.timeout {
                tracing::warn!(
                    component_id = delay.component,
                    cause = delay.cause,
                    "timed out waiting for discovery; joining the cluster with the targets discovered so \
                     far"
                );
                return;
            }

            let peers = self.working_peers();
            if !peers.is_empty() && Instant::now() >= next_comparison {
                // The first comparison can take seconds, and `/-/ready` needs a reason meanwhile.
                if next_comparison == started {
                    (self.on_waiting)(Some(delay.reason.clone()));
                }

                match self.lag(&peers, &incomplete, &missing).await {
                    Some(Lag::Block(block)) => delay = Delay::for_block(block),
                    Some(Lag::Discovery) => {}
                    // No peer runs them either, but the discovered targets must still reach their consumers.
                    None if incomplete.is_empty() => {
                        needs_missing_blocks = false;
                        continue;
                    }
                    None => {
                        tracing::info!(
                            component_id = delay.component,
                            cause = delay.cause,
                            "discovery is also incomplete on the other nodes; not waiting for it"
                        );
                        return;
                    }
                }
                (self.on_waiting)(Some(delay.reason));
                next_comparison = Instant::now() + COMPARE_INTERVAL;

                let state = Some((delay.component.clone(), delay.is_failure));
                if last_logged != state && (delay.is_failure || started.elapsed() >= LOG_AFTER) {
                    last_logged = state;
                    tracing::warn!(
                        component_id = delay.component,
                        cause = delay.cause,
                        "{}",
                        delay.log_message
                    );
                }
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    fn report(&self, blocks: Vec<String>) -> DiscoveryStatus {
        let incomplete =
            self.incomplete().into_iter().map(|discovery| (discovery.component, discovery.targets));
        DiscoveryStatus {
            idle: !self.cluster.is_admitting(),
            incomplete: incomplete.collect(),
            running: configuration::running_blocks(&self.controller, blocks),
        }
    }

    /// Everything that keeps the clustered components from knowing all their targets.
    fn incomplete(&self) -> Vec<IncompleteDiscovery> {
        self.incomplete_among(|_| true)
    }

    /// The part of [`Self::incomplete`] that a starting node waits for. Without a `clustering` block, it may
    /// have targets that no peer scrapes, so it waits only for the first attempt of a discovery.
    fn awaited(&self) -> Vec<IncompleteDiscovery> {
        self.incomplete_among(|pending| pending.is_required || pending.health.state == HealthState::Unknown)
    }

    fn incomplete_among(&self, is_included: fn(&PendingDiscovery) -> bool) -> Vec<IncompleteDiscovery> {
        let cause = |health: component::Health| match health.state {
            HealthState::Unhealthy | HealthState::Exited => IncompleteCause::Failed(health.message),
            HealthState::Unknown | HealthState::Healthy => IncompleteCause::Pending,
        };
        // A module or a secret that has not loaded yet can hide discovery components.
        let blocker = self.controller.readiness_blocker().map(|(id, health)| (id, health, 0));
        let pending = self.controller.pending_discoveries().into_iter().filter(is_included);
        let components = blocker
            .into_iter()
            .chain(pending.map(|discovery| (discovery.id, discovery.health, discovery.target_count)));
        let components = components.map(|(component, health, targets)| IncompleteDiscovery {
            component,
            cause: cause(health),
            targets,
            obstacle: Obstacle::Discovery,
        });
        let reported = self.cluster.incomplete_discoveries().into_iter().map(with_redacted_urls);
        components.chain(reported).collect()
    }

    fn working_peers(&self) -> Vec<Peer> {
        let is_working = |peer: &&Peer| !peer.is_self && peer.ready && peer.state == State::Participant;
        let mut peers: Vec<Peer> = self.cluster.peers().iter().filter(is_working).cloned().collect();
        peers.sort_by_key(|peer| peer.started);
        peers.truncate(COMPARED_PEERS);
        peers
    }

    /// Returns what one of `peers` may have that this node lacks. A peer that does not respond counts.
    async fn lag<'a>(
        &self,
        peers: &[Peer],
        incomplete: &[IncompleteDiscovery],
        missing: &'a [MissingBlock],
    ) -> Option<Lag<'a>> {
        let own_keys = self.cluster.peers().iter().find(|peer| peer.is_self).and_then(|peer| peer.keys);
        let unconfirmed = || Some(missing.first().map_or(Lag::Discovery, Lag::Block));

        let blocks = missing.iter().map(|block| block.id.clone()).collect();
        let requests =
            peers.iter().map(|peer| self.cluster.calls().ask(&CompareDiscoveries, &peer.name, &blocks));
        let Ok(responses) = timeout(COMPARE_TIMEOUT, join_all(requests)).await else { return unconfirmed() };

        peers.iter().zip(responses).find_map(|(peer, response)| match response {
            Ok(report) => report.lead_over(incomplete, missing, peer.keys > own_keys),
            Err(_) => unconfirmed(),
        })
    }
}

/// Hides the credentials of URLs in the cause, which is logged and exposed by `/-/ready`.
fn with_redacted_urls(mut discovery: IncompleteDiscovery) -> IncompleteDiscovery {
    if let IncompleteCause::Failed(message) = &mut discovery.cause {
        *message = syntax::redact_urls(message).into_owned();
    }

    discovery
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn peer_is_ahead_unless_idle_or_failing_identically() {
        let own = [IncompleteDiscovery {
            component: "a".into(),
            cause: IncompleteCause::Failed("403".into()),
            targets: 1,
            obstacle: Obstacle::Discovery,
        }];
        let failing = |id: &str, targets| DiscoveryStatus {
            incomplete: [(id.into(), targets)].into(),
            ..DiscoveryStatus::default()
        };
        assert!(DiscoveryStatus::default().is_ahead_of(&own));
        assert!(failing("b", 0).is_ahead_of(&own));
        assert!(failing("a", 8).is_ahead_of(&own), "the peer keeps targets from an earlier refresh");
        assert!(!failing("a", 1).is_ahead_of(&own));
        assert!(!DiscoveryStatus { idle: true, ..DiscoveryStatus::default() }.is_ahead_of(&own));
    }
}
