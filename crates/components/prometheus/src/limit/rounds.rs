//! Exchanges reports and grants between the nodes. The leader runs one round per second.

use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use cluster::{Body, CallRejection, Cluster, Json, Leadership, Malformed, PeerCall, PeerError};
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};

use super::ledger::{Grant, Report};
use super::limiter::Limiter;
use crate::admissions::{ProcessId, running_processes};
use crate::reach::Reach;

const ROUND_INTERVAL: Duration = Duration::from_secs(1);
/// After a restart, the other nodes get this long to join. Their stored series would otherwise look like
/// unused budget.
const RESTART_DELAY: Duration = Duration::from_secs(5);
/// After the loss of a node, the holder of its backup gets this long in addition to restore it.
const LOSS_DELAY: Duration = Duration::from_secs(1);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// What a limiter has when it joins the rounds.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Start {
    /// No file of a previous process.
    Empty,
    /// The admitted series of the previous process.
    Restored,
}

/// Collects the report of a node, or sends it a grant.
struct LedgerCall {
    scope: String,
}

impl PeerCall for LedgerCall {
    const KIND: &str = "limit.ledger";
    type Request = Json<Request>;
    type Response = OptionalReport;

    fn scope(&self) -> Option<String> {
        Some(self.scope.clone())
    }
}

/// A report in JSON, or an empty body in response to a grant.
struct OptionalReport;

impl Body for OptionalReport {
    type Value = Option<Report>;

    fn encode(report: &Self::Value) -> Result<Bytes, Malformed> {
        report.as_ref().map_or(Ok(Bytes::new()), Json::<Report>::encode)
    }

    fn decode(body: Bytes) -> Result<Self::Value, Malformed> {
        (!body.is_empty()).then(|| Json::<Report>::decode(body)).transpose()
    }
}

/// A request from the leader. Without a grant, the response is the node's report.
#[derive(Serialize, Deserialize)]
struct Request {
    label: String,
    /// A random ID, which prevents a delayed grant or a second leader from assigning an allowance twice.
    round: u64,
    grant: Option<Grant>,
}

/// This node's part in the rounds of one component. The node responds to requests until this is dropped.
struct Member {
    cluster: Cluster,
    call: LedgerCall,
    limiter: Arc<Limiter>,
}

/// Joins the rounds of a component. The future runs them while this node is the leader, and never completes.
pub(super) fn join(
    cluster: &Cluster,
    scope: &str,
    limiter: Arc<Limiter>,
    start: Start,
) -> impl Future<Output = ()> + Send + use<> {
    let call = LedgerCall { scope: scope.to_owned() };
    let mut leadership = match limiter.reach {
        Reach::Group(group) => Leadership::in_group(cluster, scope, group.0),
        Reach::Node | Reach::Cluster => Leadership::new(Some(cluster), scope),
    };
    let member = Arc::new(Member { cluster: cluster.clone(), call, limiter });
    let weak = Arc::downgrade(&member);
    cluster.calls().serve(&member.call, move |request| std::future::ready(respond(&weak, &request)));

    async move {
        if start == Start::Restored {
            tokio::time::sleep(RESTART_DELAY).await;
        }

        let mut nodes: Vec<ProcessId> = Vec::new();
        loop {
            let is_leader = leadership.is_leader();
            let round = async {
                if is_leader {
                    member.run_round(&mut nodes).await;
                } else {
                    nodes = running_processes(&member.cluster);
                }
                tokio::time::sleep(ROUND_INTERVAL).await;
            };
            let is_changed = tokio::select! {
                () = leadership.changed() => true,
                () = round => false,
            };
            if is_changed {
                // A new leader must notice the loss of its predecessor, and of a member in its first round.
                let mut joined = running_processes(&member.cluster);
                joined.retain(|process| !nodes.contains(process));
                nodes.append(&mut joined);
            }
        }
    }
}

fn respond(member: &Weak<Member>, request: &Request) -> Result<Option<Report>, CallRejection> {
    let member = member.upgrade().ok_or("the component does not share its budgets")?;
    let limiter = &member.limiter;
    if request.label != *limiter.label {
        return Err(format!("the component limits by the label {:?}", limiter.label).into());
    }
    match &request.grant {
        Some(grant) => {
            limiter.apply(request.round, grant);
            Ok(None)
        }
        None => Ok(Some(limiter.report(request.round))),
    }
}

impl Member {
    /// Collects the reports and sends the grants. `nodes` holds the participants of the previous round.
    async fn run_round(&self, nodes: &mut Vec<ProcessId>) {
        let round: u64 = rand::random();
        let peers = running_processes(&self.cluster);
        let responses = join_all(peers.iter().map(|peer| self.request(&peer.name, round, None))).await;
        let mut participants: Vec<ProcessId> = Vec::new();
        let mut reports: Vec<Report> = Vec::new();
        for (peer, response) in peers.iter().zip(responses) {
            match response {
                Ok(Some(report)) => reports.push(report),
                // The node does not run the component with this label, so it uses none of the budgets.
                Err(PeerError::Rejected(_)) => continue,
                Ok(None) => return,
                Err(error) => {
                    tracing::debug!(peer = %peer.name, %error, "skipping a round of series budgets");
                    return;
                }
            }
            participants.push(peer.clone());
        }

        // The series of a node that just left may not have reached their new owners yet.
        let has_lost_node = nodes.iter().any(|node| !participants.contains(node));
        if has_lost_node {
            tokio::time::sleep(LOSS_DELAY).await;
            *nodes = participants;
            return;
        }

        *nodes = participants;
        let grants = nodes.iter().zip(self.limiter.accounts.allocate(&reports));

        // A lost grant needs no retry, because the next round starts from new reports.
        join_all(grants.map(|(node, grant)| self.request(&node.name, round, Some(grant)))).await;
    }

    async fn request(
        &self,
        node: &str,
        round: u64,
        grant: Option<Grant>,
    ) -> Result<Option<Report>, PeerError> {
        let request = Request { label: self.limiter.label.to_string(), round, grant };
        let response = self.cluster.calls().ask(&self.call, node, &request);
        tokio::time::timeout(REQUEST_TIMEOUT, response).await.unwrap_or(Err(PeerError::TimedOut))
    }
}
