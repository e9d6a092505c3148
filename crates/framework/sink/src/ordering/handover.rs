//! Finds the targets that cannot be in the unknown backlog of a node that is absent or does not respond.
//!
//! A target's previous owner waits for all older samples itself. If it handed the target over directly, and
//! waits for nothing, then no other node has samples of the target that are worth waiting for.
//!
//! That holds only until this node transfers a backlog of the target, which the previous owner never waits
//! for. The endpoint restarts after a transfer, so only handovers since its start count. It also ends when a
//! partition heals, because the other side has scraped the target without a handover.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use cluster::Peer;
use cluster::ownership::{Owner, StartReason};
use delivery::Payload;
use futures_util::future::join_all;

use super::PeerClient;
use super::messages::{Reply, Request};

/// After a partition, targets move for this long, and their previous owners may not have queried the other
/// side yet.
const MERGE_PERIOD: Duration = Duration::from_secs(30);
/// A node that starts finds the running ones within this time, which is not the end of a partition.
const JOIN_PERIOD: Duration = Duration::from_secs(5);

/// Returns those of `sources` that one of `candidates` has handed over, and does not wait for.
pub(super) async fn cleared_sources<P: Payload>(
    peers: &PeerClient<P>,
    candidates: &[&Peer],
    sources: &[u64],
) -> BTreeSet<u64> {
    let sources: BTreeSet<u64> = sources.iter().copied().collect();

    let since = earliest_conclusive(peers.started, peers.cluster.merged_at());

    // Several components can scrape one target, and each acquires it separately.
    let mut uncertain = BTreeSet::new();
    let mut handed_over: BTreeMap<&str, Vec<u64>> = BTreeMap::new();
    for target in peers.cluster.status().local_owners().await {
        if target.reason.is_none() || !sources.contains(&target.key) {
            continue;
        }

        match previous_owner(&target, candidates, since) {
            Some(peer) => handed_over.entry(&peer.name).or_default().push(target.key),
            None => uncertain.extend([target.key]),
        }
    }

    let queries = handed_over.iter().map(|(node, keys)| waiting_on(peers, node, keys));
    uncertain.extend(join_all(queries).await.into_iter().flatten());
    handed_over.into_values().flatten().filter(|key| !uncertain.contains(key)).collect()
}

/// Returns the time from which handovers count, for an endpoint that has `started` then.
fn earliest_conclusive(started: SystemTime, merged_at: Option<SystemTime>) -> SystemTime {
    match merged_at {
        Some(merged_at) if merged_at > started + JOIN_PERIOD => merged_at + MERGE_PERIOD,
        Some(merged_at) => merged_at.max(started),
        None => started,
    }
}

/// Returns the node that has handed `target` over after `since`, unless it has lost its holds in a restart.
fn previous_owner<'a>(target: &Owner, candidates: &[&'a Peer], since: SystemTime) -> Option<&'a Peer> {
    let Some(StartReason::Handover { from }) = &target.reason else { return None };
    let acquired_at = UNIX_EPOCH + Duration::from_millis(target.since_ms?);
    if acquired_at < since {
        return None;
    }

    candidates.iter().copied().find(|peer| *peer.name == **from && peer.started < acquired_at)
}

/// Returns those of `sources` that wait for other nodes on `node`, or all of them if it does not report that.
async fn waiting_on<P: Payload>(peers: &PeerClient<P>, node: &str, sources: &[u64]) -> Vec<u64> {
    let request = Request::Waiting { address: peers.address(), sources: sources.to_vec() };

    match peers.while_member(node, peers.request(node, &request)).await {
        Ok(Reply::Waiting(waiting)) => waiting,
        _ => sources.to_vec(),
    }
}
