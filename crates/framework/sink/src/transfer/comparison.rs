//! Compares a failing endpoint with those of other nodes, to distinguish an impairment from an outage.

use std::sync::Arc;
use std::time::Duration;

use cluster::{Peer, State};
use delivery::{Activity, ClassifiedError, Payload, Status};
use futures_util::future::join_all;
use rand::seq::SliceRandom as _;
use tokio::time::sleep;
use transfer::NodeName;

use super::calls::ListEndpoints;
use super::lag::{self, Lag, Trickle};
use super::probe::{COMPARED_PEERS, PeerState, ProbeReply};
use super::{Impairment, Registered, Transfers};
use crate::endpoint_key::EndpointKey;

/// How often an endpoint is checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// The number of consecutive checks that an endpoint must fail.
const FAILED_CHECKS: u32 = 3;
/// The number of checks that must find further failed attempts. The first may have begun in an outage.
const CHECKS_WITH_NEW_FAILURES: u32 = 2;
/// After this many checks without a delivery, one further failed attempt is enough. Each attempt of a request
/// that hangs lasts for the whole timeout.
const CHECKS_WITHOUT_DELIVERY: u32 = 8;

/// Some of the peers on which an endpoint works.
#[derive(Default)]
struct WorkingPeers {
    names: Vec<NodeName>,
    best_state: PeerState,
}

/// Detects that requests with data keep failing while those of a peer succeed. A mere backoff that has
/// outlasted an outage does not count, and neither does a slow request that may still succeed.
#[derive(Default)]
struct DataFailures {
    attempts_at_last_check: Option<u64>,
    checks: u32,
    checks_with_new_failures: u32,
}

impl DataFailures {
    /// Returns the cause of the failures once they are confirmed.
    fn check(&mut self, status: Status, peers: &WorkingPeers) -> Option<ClassifiedError> {
        let has_recovered = self.attempts_at_last_check > Some(status.failed_attempts);
        if peers.best_state < PeerState::Delivers || has_recovered {
            *self = Self::default();
            return None;
        }

        let previous = self.attempts_at_last_check.replace(status.failed_attempts);
        self.checks = self.checks.saturating_add(1);
        self.checks_with_new_failures +=
            u32::from(previous.is_some_and(|previous| previous < status.failed_attempts));

        let required = if self.checks >= CHECKS_WITHOUT_DELIVERY { 1 } else { CHECKS_WITH_NEW_FAILURES };
        let is_confirmed = self.checks_with_new_failures >= required;
        status.retrying.filter(|_| is_confirmed).map(|failure| failure.kind.error(&*failure.message))
    }
}

impl<P: Payload> Transfers<P> {
    /// Keeps `impairment` up to date until the endpoint stops.
    pub(super) async fn watch(self: Arc<Self>, endpoint: Arc<Registered<P>>, impairment: Arc<Impairment>) {
        let mut failed_checks = 0;
        let mut data_failures = DataFailures::default();
        let mut lag = Lag::default();
        let mut trickle = Trickle::default();

        loop {
            sleep(CHECK_INTERVAL).await;
            let Some(queue) = endpoint.queue.upgrade() else { return };

            let status = queue.status();
            let activity = queue.activity();
            let is_growing = lag.check(&status) && activity == Activity::Delivering;
            let is_lagging = trickle.check(&status, activity, *impairment.awaited_at.lock()) || is_growing;
            let lag_cause = if is_growing { lag::CAUSE } else { lag::TRICKLE_CAUSE };

            // Samples that wait for other nodes cause no requests, but belong to the backlog too.
            let is_impaired = impairment.cause().is_some();
            let is_failing = match activity {
                Activity::Failing => true,
                Activity::Idle | Activity::Stuck => is_impaired && queue.is_behind(),
                Activity::Delivering if lag::is_slow(&status) => is_impaired && queue.is_behind(),
                Activity::Delivering => {
                    impairment.record_delivery();
                    false
                }
            };

            let peers = if is_failing || is_lagging {
                self.working_peers(endpoint.key, &impairment).await
            } else {
                WorkingPeers::default()
            };
            let lags_alone = is_lagging && peers.best_state == PeerState::DeliversPromptly;
            let data_failure = data_failures.check(queue.status(), &peers);
            let data_failure = data_failure.or_else(|| lags_alone.then(|| lag_cause.into()));

            let is_worse_off = lags_alone || is_failing && !peers.names.is_empty();
            if !is_impaired && !is_worse_off {
                failed_checks = 0;
                continue;
            }

            // This node probes last, because the receiver may just have recovered for all nodes.
            let reference = impairment.reference.lock().clone();
            let cause = match endpoint.probe_failure(&reference).await.map(|failure| failure.cause) {
                None if impairment.is_suspended() => impairment.cause(),
                None if data_failure.is_some() => {
                    impairment.suspend();
                    failed_checks = FAILED_CHECKS;
                    data_failure
                }
                cause => cause,
            };
            let Some(cause) = cause else {
                failed_checks = 0;
                impairment.end();
                continue;
            };

            if !peers.names.is_empty() {
                impairment.recipients.lock().clone_from(&peers.names);
            }

            failed_checks += 1;
            if failed_checks >= FAILED_CHECKS {
                impairment.begin(&self.component, &endpoint.name, &cause);

                // The first transfer waits for the targets to move, so that it includes their last scrapes.
                if is_impaired && !peers.names.is_empty() && endpoint.backlog.allows_all(&self.cluster) {
                    impairment.request_transfer();
                }
            }
        }
    }

    /// Finds peers on which the endpoint with the same name and tenant works.
    async fn working_peers(&self, key: EndpointKey, impairment: &Impairment) -> WorkingPeers {
        let members = self.cluster.peers();
        let mut peers: Vec<&Peer> =
            members.iter().filter(|peer| !peer.is_self && peer.state == State::Participant).collect();
        peers.shuffle(&mut rand::rng());

        // Data that is not ordered across nodes stays in order if it goes to the same nodes each time.
        let previous = impairment.recipients.lock().clone();
        peers.sort_by_key(|peer| !previous.contains(&peer.name.as_str().into()));
        peers.truncate(COMPARED_PEERS);

        let replies = join_all(peers.iter().map(|peer| self.probe_same_endpoint(key, peer))).await;
        let working = peers
            .iter()
            .zip(&replies)
            .filter(|(_, reply)| reply.as_ref().is_some_and(|reply| reply.state >= PeerState::Works));
        let working: Vec<NodeName> = working.map(|(peer, _)| peer.name.as_str().into()).collect();

        let best = replies.into_iter().flatten().max_by_key(|reply| reply.state).unwrap_or_default();
        if !working.is_empty() {
            *impairment.reference.lock() = best.reference;
        }

        let still_work = !previous.is_empty() && previous.iter().all(|node| working.contains(node));
        WorkingPeers { names: if still_work { previous } else { working }, best_state: best.state }
    }

    async fn probe_same_endpoint(&self, key: EndpointKey, peer: &Peer) -> Option<ProbeReply> {
        let call = ListEndpoints { component: self.component.clone() };
        let keys = self.cluster.calls().ask(&call, &peer.name, &()).await.ok()?;
        if !keys.contains(&key) {
            return None;
        }
        self.request_probe(key, peer).await.ok()
    }
}

#[cfg(test)]
mod tests {

    use delivery::Failure;

    use super::*;

    /// Runs checks that find these numbers of failed attempts, and returns whether one confirms the failure.
    fn is_confirmed(attempts: &[u64], any_delivers: bool) -> bool {
        let best_state = if any_delivers { PeerState::Delivers } else { PeerState::Works };
        let peers = WorkingPeers { names: Vec::new(), best_state };
        let mut failures = DataFailures::default();

        attempts.iter().any(|&failed_attempts| {
            let retrying = Some(Failure {
                at: wall_clock::now(),
                message: "status 403".into(),
                kind: delivery::ErrorKind::Forbidden,
            });
            failures.check(Status { retrying, failed_attempts, ..Status::default() }, &peers).is_some()
        })
    }

    #[test]
    fn only_repeated_failures_beside_a_delivering_peer_count() {
        assert!(is_confirmed(&[7, 8, 8, 9], true));
        assert!(!is_confirmed(&[7, 8, 9, 10], false), "an outage");
        assert!(!is_confirmed(&[7, 8, 8, 8, 8], true), "a long backoff after an outage");
        assert!(!is_confirmed(&[7, 8, 0, 1, 2], true), "a success in between");
    }

    #[test]
    fn first_timeout_of_a_hanging_request_counts() {
        let hanging = [0; 12];

        assert!(is_confirmed(&[&hanging[..], &[1]].concat(), true));
        assert!(!is_confirmed(&[&hanging[..], &[1]].concat(), false), "an outage");
        assert!(!is_confirmed(&hanging, true), "a slow request may still succeed");
        assert!(!is_confirmed(&[0, 0, 1, 1], true), "a single failure after a slow response");
    }
}
