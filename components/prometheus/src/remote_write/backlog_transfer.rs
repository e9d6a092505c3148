//! Transfers an endpoint's undelivered data to other nodes when its node leaves the cluster. This module
//! picks the recipients and receives transfers. `delivery` decides the order, and the cluster provides the
//! transport.

use std::collections::{BTreeSet, HashMap};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::{BufMut, Bytes};
use cluster::{Cluster, NextOwner, RequestError, State};
use parking_lot::Mutex;
use remote_write::{BacklogReceiver, Delivery, ReceiveOutcome, ShipError, ShipResult, Successors};
use tokio::runtime::Handle;
use tokio::time::Instant;

/// The responses to a frame.
const ACCEPTED: &[u8] = &[0];
const RETRY_LATER: &[u8] = &[1];

/// How long endpoints keep sending at exit if other nodes can take their backlog. The remaining time is for
/// the transfer.
const SENDING_DEADLINE: Duration = Duration::from_secs(6);

/// The backlog transfer state of a component.
pub(super) struct BacklogTransfer {
    cluster: Cluster,
    /// The kind of its cluster requests.
    kind: String,
    /// The receivers of transferred data, by endpoint name.
    receivers: Mutex<HashMap<String, BacklogReceiver>>,
}

impl BacklogTransfer {
    /// Starts accepting transfers for the component `id`.
    pub(super) fn new(cluster: Cluster, id: &str) -> Arc<Self> {
        let kind = format!("remote_write.backlog {id}");
        Arc::new_cyclic(|weak_self: &Weak<Self>| {
            let (weak_self, runtime, component): (_, _, Arc<str>) =
                (weak_self.clone(), Handle::current(), id.into());
            cluster.on_request(&kind, move |message: Bytes| {
                let task = runtime.spawn(receive_frame(weak_self.clone(), component.clone(), message));
                async move { task.await.map_err(|_| "the node is shutting down".to_owned())? }
            });
            Self { cluster, kind, receivers: Mutex::default() }
        })
    }

    /// Registers the endpoint `name` to receive transfers until the result is dropped.
    pub(super) fn register(self: &Arc<Self>, name: &str, receiver: BacklogReceiver) -> TransferRegistration {
        self.receivers.lock().insert(name.to_owned(), receiver);
        TransferRegistration { transfer: self.clone(), name: name.to_owned() }
    }

    /// Returns the other participating nodes, or `None` if there are none.
    fn remaining_nodes(&self) -> Option<RemainingNodes> {
        let peers = self.cluster.peers();
        let others = peers.iter().filter(|peer| !peer.is_self && peer.state == State::Participant);
        let nodes: BTreeSet<Arc<str>> = others.map(|peer| peer.name.as_str().into()).collect();
        if nodes.is_empty() {
            return None;
        }
        Some(RemainingNodes {
            cluster: self.cluster.clone(),
            kind: self.kind.clone(),
            nodes,
            next_owners: self.cluster.next_owners(),
        })
    }
}

/// An endpoint's registration for transfers.
pub(super) struct TransferRegistration {
    transfer: Arc<BacklogTransfer>,
    name: String,
}

impl TransferRegistration {
    /// Unregisters the endpoint at exit. Returns `None` if no other node can take its backlog.
    pub(super) fn leave(self) -> Option<LeavingEndpoint> {
        self.transfer
            .remaining_nodes()
            .map(|remaining| LeavingEndpoint { remaining, name: self.name.clone() })
    }
}

impl Drop for TransferRegistration {
    fn drop(&mut self) {
        self.transfer.receivers.lock().remove(&self.name);
    }
}

/// An endpoint whose backlog goes to other nodes.
pub(super) struct LeavingEndpoint {
    remaining: RemainingNodes,
    name: String,
}

impl LeavingEndpoint {
    /// Sends as much as the deadline allows, and transfers the rest. Data that no node accepts stays on disk
    /// and is logged.
    pub(super) async fn hand_over(self, delivery: Delivery) -> ShipResult {
        let deadline = Instant::now() + sink::EXIT_DEADLINE;
        let backlog = delivery.shutdown_for_handover(SENDING_DEADLINE).await;
        backlog.ship(&self.remaining.for_endpoint(&self.name), deadline).await
    }
}

/// The nodes that remain in the cluster.
struct RemainingNodes {
    cluster: Cluster,
    kind: String,
    nodes: BTreeSet<Arc<str>>,
    next_owners: Arc<HashMap<u64, NextOwner>>,
}

/// The remaining nodes, as recipients for one endpoint.
struct EndpointSuccessors<'a> {
    remaining: &'a RemainingNodes,
    endpoint: &'a str,
}

impl RemainingNodes {
    fn for_endpoint<'a>(&'a self, endpoint: &'a str) -> EndpointSuccessors<'a> {
        EndpointSuccessors { remaining: self, endpoint }
    }
}

impl Successors for EndpointSuccessors<'_> {
    fn node_for(&self, source: u64, failed: &BTreeSet<Arc<str>>) -> Option<Arc<str>> {
        successor(&self.remaining.nodes, self.remaining.next_owners.get(&source), source, failed)
    }

    async fn ship(&self, node: &str, frame: Bytes) -> Result<(), ShipError> {
        let RemainingNodes { cluster, kind, .. } = self.remaining;
        match cluster.request(node, kind, encode_message(self.endpoint, &frame)).await {
            Ok(response) if response == ACCEPTED => Ok(()),
            Ok(response) if response == RETRY_LATER => {
                Err(ShipError::Retryable("the node has no capacity".to_owned()))
            }
            Ok(_) => Err(ShipError::Rejected("the node sent an invalid response".to_owned())),
            Err(error @ (RequestError::NotConnected(_) | RequestError::TimedOut | RequestError::Busy)) => {
                Err(ShipError::Retryable(error.to_string()))
            }
            Err(error) => Err(ShipError::Rejected(error.to_string())),
        }
    }
}

/// Picks the recipient for data from `source`: the target's new owner, else its proposed owner, else a node
/// chosen by hash.
fn successor(
    nodes: &BTreeSet<Arc<str>>,
    next_owner: Option<&NextOwner>,
    source: u64,
    failed: &BTreeSet<Arc<str>>,
) -> Option<Arc<str>> {
    let is_eligible = |node: &&Arc<str>| nodes.contains(&**node) && !failed.contains(&**node);
    let preferred = next_owner.and_then(|next| next.new_owner.iter().chain(&next.proposed).find(is_eligible));
    let rank = |node: &&Arc<str>| {
        let mut hasher = DefaultHasher::new();
        (source, node).hash(&mut hasher);
        hasher.finish()
    };
    preferred.or_else(|| nodes.iter().filter(is_eligible).max_by_key(rank)).cloned()
}

/// Prefixes a frame with its endpoint's name: length u16 │ name │ frame.
fn encode_message(endpoint: &str, frame: &[u8]) -> Bytes {
    let mut message = Vec::with_capacity(2 + endpoint.len() + frame.len());
    // A name that is too long is not found by the recipient.
    message.put_u16_le(u16::try_from(endpoint.len()).unwrap_or(0));
    message.extend_from_slice(endpoint.as_bytes());
    message.extend_from_slice(frame);
    message.into()
}

/// Splits a message into the endpoint's name and the frame.
fn decode_message(mut message: Bytes) -> Option<(String, Bytes)> {
    let (len, _) = message.split_first_chunk()?;
    let end = 2 + usize::from(u16::from_le_bytes(*len));
    let name = String::from_utf8(message.get(2..end)?.to_vec()).ok()?;
    Some((name, message.split_off(end)))
}

async fn receive_frame(
    transfer: Weak<BacklogTransfer>,
    component: Arc<str>,
    message: Bytes,
) -> Result<Bytes, String> {
    let Some((endpoint, frame)) = decode_message(message) else {
        return Err("malformed backlog transfer message".to_owned());
    };
    let transfer = transfer.upgrade().ok_or("the component has stopped")?;
    let backlog_receiver = transfer.receivers.lock().get(&endpoint).cloned();
    let backlog_receiver =
        backlog_receiver.ok_or_else(|| format!("{component} has no endpoint {endpoint:?} on this node"))?;
    match backlog_receiver.receive(frame).await {
        Ok(ReceiveOutcome::Accepted) => Ok(Bytes::from_static(ACCEPTED)),
        Ok(ReceiveOutcome::QueueFull) => Ok(Bytes::from_static(RETRY_LATER)),
        Err(error) => {
            tracing::warn!(component_id = &*component, endpoint, %error, "failed to accept the backlog of a leaving node");
            Err(error.to_string())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(names: &[&str]) -> BTreeSet<Arc<str>> {
        names.iter().map(|name| (*name).into()).collect()
    }

    #[test]
    fn successor_prefers_new_owner_then_proposed_owner() {
        let nodes = names(&["a", "b", "c", "d"]);
        let next_owner = NextOwner { new_owner: Some("b".into()), proposed: Some("c".into()) };
        let successor_without = |failed: &[&str]| successor(&nodes, Some(&next_owner), 7, &names(failed));
        assert_eq!(successor_without(&[]).as_deref(), Some("b"));
        assert_eq!(successor_without(&["b"]).as_deref(), Some("c"));
        assert!(["a", "d"].contains(&successor_without(&["b", "c"]).as_deref().unwrap()));
        assert_eq!(successor_without(&["a", "b", "c", "d"]), None);
        let departed = NextOwner { new_owner: Some("gone".into()), proposed: None };
        assert_eq!(
            successor(&nodes, Some(&departed), 7, &names(&[])),
            successor(&nodes, None, 7, &names(&[]))
        );
    }

    #[test]
    fn unowned_sources_are_spread_by_consistent_hash() {
        let nodes = names(&["a", "b", "c"]);
        let all: Vec<_> =
            (0..100).map(|source| successor(&nodes, None, source, &names(&[])).unwrap()).collect();
        let counts = nodes.iter().map(|node| all.iter().filter(|successor| *successor == node).count());
        assert!(counts.clone().all(|count| count > 10), "{:?}", counts.collect::<Vec<_>>());
        for (source, before) in (0..).zip(&all).filter(|(_, successor)| &***successor != "c") {
            assert_eq!(successor(&nodes, None, source, &names(&["c"])).as_ref(), Some(before));
        }
    }

    #[test]
    fn message_round_trips_and_truncation_is_rejected() {
        let message = encode_message("endpoint", b"frame");
        assert_eq!(
            decode_message(message.clone()),
            Some(("endpoint".to_owned(), Bytes::from_static(b"frame")))
        );
        assert!((0..10).all(|len| decode_message(message.slice(..len)).is_none()));
    }
}
