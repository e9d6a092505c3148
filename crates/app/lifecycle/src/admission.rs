//! Keeps a starting node out of a working cluster until it has discovered its targets.
//!
//! The node stays a viewer, and is not ready, while a discovery of its clustered components is incomplete and
//! a working peer does better. A rollout that breaks discovery therefore stops at its first node. A failure
//! that the peers share, or a cluster without a working peer, delays nothing: waiting would protect no
//! target. See `docs/development/adr/0036-joining-needs-current-information.md`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cluster::{Cluster, IncompleteCause, IncompleteDiscovery, Obstacle, Peer, RejectionKind, State};
use component::HealthState;
use futures_util::future::join_all;
use runtime::Controller;
use serde::{Deserialize, Serialize};
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep, timeout};

/// The kind of the peer request that returns a [`DiscoveryStatus`].
const REQUEST_KIND: &str = "discovery-status";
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
/// The number of components that `/-/ready` names.
const MAX_REASONS: usize = 3;

/// The state of a node's discoveries, as its peers receive it.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(default)]
struct DiscoveryStatus {
    /// Whether the node collects nothing, for example because it has no quorum.
    idle: bool,
    /// The number of targets of each incomplete discovery, by component ID.
    incomplete: BTreeMap<String, usize>,
}

impl DiscoveryStatus {
    /// Whether the reporting node may have targets that a node with the incomplete discoveries `own` lacks.
    fn is_ahead_of(&self, own: &[IncompleteDiscovery]) -> bool {
        let is_ahead = |own: &IncompleteDiscovery| {
            self.incomplete.get(&own.component).is_none_or(|targets| *targets > own.targets)
        };
        !self.idle && own.iter().any(is_ahead)
    }
}

/// Decides when a starting node takes part in its cluster.
#[derive(Clone)]
pub struct Admission {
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

impl Admission {
    /// Starts the search for the cluster, and admits the node in the background.
    pub fn start(self) {
        let admission = self.clone();
        self.cluster.on_request(REQUEST_KIND, move |_| {
            let admission = admission.clone();
            let report = admission.data.clone().spawn(async move { admission.report() });
            async move {
                let report = report.await.map_err(|error| error.to_string())?;
                serde_json::to_vec(&report).map(Into::into).map_err(|error| error.to_string())
            }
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

            let is_stale = !failed.is_empty() && self.is_behind(&self.working_peers(), &failed).await;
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
        }
    }

    /// Returns when the node has no reason to stay a viewer, or has stopped being one.
    async fn wait(&self) {
        let started = Instant::now();
        let (mut next_comparison, mut propagating_since) = (started, None);
        // The component that was logged last, and whether it had failed.
        let mut last_logged = None;
        while self.cluster.peers().iter().any(|peer| peer.is_self && peer.state == State::Viewer) {
            // Checked before and after: a result must have reached its consumers, and can create further
            // discovery components.
            let is_complete = self.incomplete().is_empty();
            let is_converged = is_complete && self.controller.is_converged().await;
            let incomplete = self.incomplete();
            let failed = incomplete.iter().find(|discovery| discovery.cause.is_failure());
            let Some(IncompleteDiscovery { component, cause, obstacle, .. }) = failed.or(incomplete.first())
            else {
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
            let cause = cause.as_str();

            propagating_since = None;
            if !self.timeout.is_zero() && started.elapsed() >= self.timeout {
                tracing::warn!(
                    component_id = component,
                    cause,
                    "timed out waiting for discovery; joining the cluster with the targets discovered so \
                     far"
                );
                return;
            }
            let peers = self.working_peers();
            if !peers.is_empty() && Instant::now() >= next_comparison {
                (self.on_waiting)(Some(waiting_reasons(&incomplete)));
                if !self.is_behind(&peers, &incomplete).await {
                    tracing::info!(
                        component_id = component,
                        cause,
                        "discovery is also incomplete on the other nodes; not waiting for it"
                    );
                    return;
                }
                next_comparison = Instant::now() + COMPARE_INTERVAL;
                let state = Some((component.clone(), failed.is_some()));
                if last_logged != state && (failed.is_some() || started.elapsed() >= LOG_AFTER) {
                    last_logged = state;
                    let message = match obstacle {
                        Obstacle::Discovery => {
                            "node is not ready and accepts no targets until discovery is complete"
                        }
                        Obstacle::Delivery => "node is not ready and accepts no targets until it can deliver",
                    };
                    tracing::warn!(component_id = component, cause, "{message}");
                }
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    fn report(&self) -> DiscoveryStatus {
        let incomplete =
            self.incomplete().into_iter().map(|discovery| (discovery.component, discovery.targets));
        DiscoveryStatus { idle: !self.cluster.is_admitting(), incomplete: incomplete.collect() }
    }

    /// Everything that keeps the clustered components from knowing all their targets.
    fn incomplete(&self) -> Vec<IncompleteDiscovery> {
        let cause = |health: component::Health| match health.state {
            HealthState::Unhealthy | HealthState::Exited => IncompleteCause::Failed(health.message),
            HealthState::Unknown | HealthState::Healthy => IncompleteCause::Pending,
        };
        // A module or a secret that has not loaded yet can hide discovery components.
        let blocker = self.controller.readiness_blocker().map(|(id, health)| (id, health, 0));
        let pending = self.controller.pending_discoveries().into_iter();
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

    /// Whether one of `peers` may have targets that this node lacks. A peer that does not respond counts.
    async fn is_behind(&self, peers: &[Peer], own: &[IncompleteDiscovery]) -> bool {
        let own_keys = self.cluster.peers().iter().find(|peer| peer.is_self).and_then(|peer| peer.keys);
        let requests = peers.iter().map(|peer| self.cluster.request(&peer.name, REQUEST_KIND, "".into()));
        let Ok(responses) = timeout(COMPARE_TIMEOUT, join_all(requests)).await else { return true };
        peers.iter().zip(responses).any(|(peer, response)| match response {
            Ok(body) => serde_json::from_slice::<DiscoveryStatus>(&body)
                .map_or(true, |report| report.is_ahead_of(own)),
            // Earlier releases have no handler for the request, but publish the number of their keys.
            Err(error)
                if matches!(
                    error.rejection_kind(),
                    Some(RejectionKind::NoHandler | RejectionKind::LegacyNoHandler)
                ) =>
            {
                peer.keys > own_keys
            }
            Err(_) => true,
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

/// Returns the reasons that `/-/ready` reports: one for each failed component, or else the first pending one.
fn waiting_reasons(incomplete: &[IncompleteDiscovery]) -> String {
    let mut reported: Vec<_> = incomplete.iter().filter(|discovery| discovery.cause.is_failure()).collect();
    reported.dedup_by_key(|discovery| &discovery.component);
    reported.truncate(MAX_REASONS);
    if reported.is_empty() {
        reported.extend(incomplete.first());
    }

    let reasons = reported
        .iter()
        .map(|discovery| waiting_reason(discovery.obstacle, &discovery.component, &discovery.cause));
    reasons.collect::<Vec<_>>().join("; ")
}

fn waiting_reason(obstacle: Obstacle, component: &str, cause: &IncompleteCause) -> String {
    let text = cause.as_str();

    match obstacle {
        Obstacle::Discovery => format!(
            "{component} has not discovered its targets ({text}); the other nodes keep collecting them, and \
             this node takes none until its discovery succeeds"
        ),
        Obstacle::Delivery if *cause == IncompleteCause::Pending => {
            format!("{component} is testing whether it reaches its receiver")
        }
        Obstacle::Delivery => format!(
            "{component} cannot deliver ({text}), but the other nodes can; check this node's URL, credentials \
             and network"
        ),
    }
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
        let failing =
            |id: &str, targets| DiscoveryStatus { idle: false, incomplete: [(id.into(), targets)].into() };
        assert!(DiscoveryStatus::default().is_ahead_of(&own));
        assert!(failing("b", 0).is_ahead_of(&own));
        assert!(failing("a", 8).is_ahead_of(&own), "the peer keeps targets from an earlier refresh");
        assert!(!failing("a", 1).is_ahead_of(&own));
        assert!(!DiscoveryStatus { idle: true, ..DiscoveryStatus::default() }.is_ahead_of(&own));
    }
}
