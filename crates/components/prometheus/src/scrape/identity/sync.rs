//! Keeps this node's claims equal to the coordinator's, and responds to peers when this node is the
//! coordinator.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use cluster::{Cluster, Peer, PeerCall, PeerError, RequestOf, ResponseOf, State};
use futures_util::stream::{FuturesOrdered, StreamExt as _};
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep, timeout};

use super::registry::{Claim, ClaimQuery};
use super::table::{ClaimStatus, ClaimTable, QueryScope};
use super::wire::{self, GetDigest, Resolve};

/// How often the node sends queries while it has any. New targets of one interval share a request.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How often the node compares its claims with the coordinator's.
const COMPARE_INTERVAL: Duration = Duration::from_secs(10);
/// After this time without a response, new targets get provisional claims so that scraping can start.
const TIMEOUT: Duration = Duration::from_secs(2);
/// How many of the next oldest participants are queried while the coordinator does not respond.
const DEPUTIES: usize = 4;

/// Identifies a process: a restarted node has the same name.
type ProcessId = (String, SystemTime);

fn process_id(peer: &Peer) -> ProcessId {
    (peer.name.clone(), peer.started)
}

/// Registers the request handlers.
pub(super) fn serve(cluster: &Cluster, table: &Arc<Mutex<ClaimTable>>) {
    // Gossip must not wait for the lock.
    let runtime = Handle::current();

    let digested = table.clone();
    cluster.calls().serve_blocking(&GetDigest, &runtime, move |()| Ok(digested.lock().digest()));

    let table = table.clone();
    cluster.calls().serve_blocking(&Resolve, &runtime, move |queries| {
        Ok(table.lock().resolve(&queries, Instant::now()))
    });
}

/// Resolves new targets and periodically compares all claims. Runs until it is aborted.
pub(super) async fn follow_coordinator(cluster: Cluster, table: Arc<Mutex<ClaimTable>>) {
    let mut last_comparison: Option<(ProcessId, Instant)> = None;
    let mut failing_since: Option<Instant> = None;
    loop {
        sleep(POLL_INTERVAL).await;
        let peers = cluster.peers();
        // The oldest participant has seen the most configurations, and a new node never displaces it.
        let participants = peers.iter().filter(|peer| peer.state == State::Participant);
        let Some(coordinator) = participants.min_by_key(|peer| (peer.started, &peer.name)) else { continue };
        let started_at = Instant::now();
        let mut result = Ok(());
        let is_current = |(compared_process, compared_at): &(ProcessId, Instant)| {
            compared_process.0 == coordinator.name
                && compared_process.1 == coordinator.started
                && started_at < *compared_at + COMPARE_INTERVAL
        };
        if !last_comparison.as_ref().is_some_and(is_current) {
            table.lock().registry.prune(started_at);
            result = compare(&cluster, coordinator, &table).await;
            last_comparison = if result.is_ok() { Some((process_id(coordinator), started_at)) } else { None };
        }
        if result.is_ok() {
            result = resolve(&cluster, coordinator, &table).await;
        }
        let Err(error) = result else {
            failing_since = None;
            wait_for_work(&cluster, &peers, &table).await;
            continue;
        };
        tracing::debug!(coordinator = coordinator.name, %error, "claim request failed");
        if failing_since.get_or_insert(started_at).elapsed() >= TIMEOUT {
            resolve_with_deputies(&cluster, &peers, &table).await;
            resolve_provisionally(&mut table.lock());
        }
    }
}

/// Returns when there may be claims to resolve or to compare, so that an idle node does not poll.
async fn wait_for_work(cluster: &Cluster, peers: &Arc<Vec<Peer>>, table: &Mutex<ClaimTable>) {
    if !table.lock().is_confirmed() {
        return;
    }

    let added = table.lock().unconfirmed_added.clone();
    tokio::select! {
        () = added.notified() => {}
        () = cluster.peers_changed(peers) => {}
        () = sleep(COMPARE_INTERVAL) => {}
    }
}

fn request<C: PeerCall>(
    cluster: &Cluster,
    peer: &Peer,
    call: &C,
    request: &RequestOf<C>,
) -> impl Future<Output = Result<ResponseOf<C>, PeerError>> + use<C> {
    let response = cluster.calls().ask(call, &peer.name, request);
    async { timeout(TIMEOUT, response).await.unwrap_or(Err(PeerError::TimedOut)) }
}

async fn compare(cluster: &Cluster, coordinator: &Peer, table: &Mutex<ClaimTable>) -> Result<(), PeerError> {
    if !coordinator.is_self {
        let digest = request(cluster, coordinator, &GetDigest, &()).await?;
        table.lock().compare(&digest);
    }
    Ok(())
}

/// Sends the queries that are due, in as many requests as necessary.
async fn resolve(cluster: &Cluster, coordinator: &Peer, table: &Mutex<ClaimTable>) -> Result<(), PeerError> {
    loop {
        let (ids, queries): (Vec<_>, Vec<ClaimQuery>) = table
            .lock()
            .due_queries(Instant::now(), QueryScope::Unconfirmed, wire::MAX_QUERIES)
            .into_iter()
            .unzip();
        if queries.is_empty() {
            return Ok(());
        }
        let claims: Vec<Claim> = if coordinator.is_self {
            tokio::task::yield_now().await;
            table.lock().resolve(&queries, Instant::now())
        } else {
            request_claims(cluster, coordinator, &queries).await?
        };
        let targets = table.lock().apply(ids.into_iter().zip(claims).collect(), ClaimStatus::Confirmed);
        if targets > 0 {
            tracing::info!(
                targets,
                coordinator = coordinator.name,
                "adopted the coordinator's target claims"
            );
        }
        if queries.len() < wire::MAX_QUERIES {
            return Ok(());
        }
    }
}

async fn request_claims(
    cluster: &Cluster,
    peer: &Peer,
    queries: &[ClaimQuery],
) -> Result<Vec<Claim>, PeerError> {
    let claims = request(cluster, peer, &Resolve, &queries.to_vec()).await?;
    if claims.len() == queries.len() { Ok(claims) } else { Err(wire::malformed().into()) }
}

/// Resolves pending targets provisionally with the oldest peer that responds, which will be the coordinator
/// if the silent ones are lost. A new node knows no inherited claims, and would scrape their targets twice.
async fn resolve_with_deputies(cluster: &Cluster, peers: &[Peer], table: &Mutex<ClaimTable>) {
    let mut by_age: Vec<&Peer> = peers.iter().filter(|peer| peer.state == State::Participant).collect();
    by_age.sort_unstable_by_key(|peer| (peer.started, &peer.name));
    let mut deputies: Vec<&Peer> =
        by_age.into_iter().skip(1).take_while(|peer| !peer.is_self).take(DEPUTIES).collect();

    while !deputies.is_empty() {
        let (ids, queries): (Vec<_>, Vec<ClaimQuery>) = table
            .lock()
            .due_queries(Instant::now(), QueryScope::Pending, wire::MAX_QUERIES)
            .into_iter()
            .unzip();
        if queries.is_empty() {
            return;
        }

        let mut responses: FuturesOrdered<_> =
            deputies.iter().map(|&deputy| request_claims(cluster, deputy, &queries)).collect();
        while let Some(response) = responses.next().await {
            if let Ok(claims) = response {
                table.lock().apply(ids.into_iter().zip(claims).collect(), ClaimStatus::Provisional);
                break;
            }
            deputies.remove(0);
        }

        if queries.len() < wire::MAX_QUERIES {
            return;
        }
    }
}

/// Resolves pending targets with this node's own registry. The coordinator confirms or corrects them later.
fn resolve_provisionally(table: &mut ClaimTable) {
    let now = Instant::now();
    let (ids, queries): (Vec<_>, Vec<ClaimQuery>) =
        table.due_queries(now, QueryScope::Pending, usize::MAX).into_iter().unzip();
    let claims = table.resolve(&queries, now);
    table.apply(ids.into_iter().zip(claims).collect(), ClaimStatus::Provisional);
}
