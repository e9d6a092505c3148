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
use remote_write::{BacklogReceiver, Delivery, NotTaken, Shipped, Successors, Taken};
use tokio::runtime::Handle;
use tokio::time::Instant;

/// The responses to a frame.
const TAKEN: &[u8] = &[0];
const LATER: &[u8] = &[1];

/// How long endpoints keep sending at exit if other nodes can take their backlog. The remaining time is for
/// the transfer.
const SENDING_DEADLINE: Duration = Duration::from_secs(6);

/// The backlog transfer state of a component.
pub(super) struct BacklogTransfer {
    cluster: Cluster,
    /// The kind of its cluster requests.
    kind: String,
    /// The receivers of transferred data, by endpoint name.
    places: Mutex<HashMap<String, BacklogReceiver>>,
}

impl BacklogTransfer {
    /// Starts accepting transfers for the component `id`.
    pub(super) fn new(cluster: Cluster, id: &str) -> Arc<Self> {
        let kind = format!("remote_write.backlog {id}");
        Arc::new_cyclic(|own: &Weak<Self>| {
            let (own, data, component): (_, _, Arc<str>) = (own.clone(), Handle::current(), id.into());
            cluster.on_request(&kind, move |parcel: Bytes| {
                let taking = data.spawn(take(own.clone(), component.clone(), parcel));
                async move { taking.await.map_err(|_| "the node is shutting down".to_owned())? }
            });
            Self { cluster, kind, places: Mutex::default() }
        })
    }

    /// Registers the endpoint `name` to receive transfers until the result is dropped.
    pub(super) fn place(self: &Arc<Self>, name: &str, receiver: BacklogReceiver) -> Place {
        self.places.lock().insert(name.to_owned(), receiver);
        Place { transfer: self.clone(), name: name.to_owned() }
    }

    /// Returns the other participating nodes, or `None` if there are none.
    fn remaining(&self) -> Option<Remaining> {
        let peers = self.cluster.peers();
        let others = peers.iter().filter(|peer| !peer.is_self && peer.state == State::Participant);
        let nodes: BTreeSet<Arc<str>> = others.map(|peer| peer.name.as_str().into()).collect();
        if nodes.is_empty() {
            return None;
        }
        Some(Remaining {
            cluster: self.cluster.clone(),
            kind: self.kind.clone(),
            nodes,
            next_owners: self.cluster.next_owners(),
        })
    }
}

/// An endpoint's registration for transfers.
pub(super) struct Place {
    transfer: Arc<BacklogTransfer>,
    name: String,
}

impl Place {
    /// Unregisters the endpoint at exit. Returns `None` if no other node can take its backlog.
    pub(super) fn leave(self) -> Option<Leaving> {
        self.transfer.remaining().map(|remaining| Leaving { remaining, name: self.name.clone() })
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        self.transfer.places.lock().remove(&self.name);
    }
}

/// An endpoint whose backlog goes to other nodes.
pub(super) struct Leaving {
    remaining: Remaining,
    name: String,
}

impl Leaving {
    /// Sends as much as the deadline allows, and transfers the rest. Data that no node accepts stays on disk
    /// and is logged.
    pub(super) async fn hand_over(self, delivery: Delivery) -> Shipped {
        let until = Instant::now() + sink::EXIT_DEADLINE;
        let backlog = delivery.shutdown_for_others(SENDING_DEADLINE).await;
        backlog.ship(&self.remaining.of_endpoint(&self.name), until).await
    }
}

/// The nodes that stay.
struct Remaining {
    cluster: Cluster,
    kind: String,
    nodes: BTreeSet<Arc<str>>,
    next_owners: Arc<HashMap<u64, NextOwner>>,
}

/// The remaining nodes, as recipients for one endpoint.
struct OfEndpoint<'a> {
    remaining: &'a Remaining,
    endpoint: &'a str,
}

impl Remaining {
    fn of_endpoint<'a>(&'a self, endpoint: &'a str) -> OfEndpoint<'a> {
        OfEndpoint { remaining: self, endpoint }
    }
}

impl Successors for OfEndpoint<'_> {
    fn of(&self, source: u64, failed: &BTreeSet<Arc<str>>) -> Option<Arc<str>> {
        successor(&self.remaining.nodes, self.remaining.next_owners.get(&source), source, failed)
    }

    async fn ship(&self, node: &str, frame: Bytes) -> Result<(), NotTaken> {
        let Remaining { cluster, kind, .. } = self.remaining;
        match cluster.request(node, kind, wrap(self.endpoint, &frame)).await {
            Ok(answer) if answer == TAKEN => Ok(()),
            Ok(answer) if answer == LATER => Err(NotTaken::Later("the node has no capacity".to_owned())),
            Ok(_) => Err(NotTaken::Refused("the node sent an invalid response".to_owned())),
            Err(error @ (RequestError::NotConnected(_) | RequestError::TimedOut | RequestError::Busy)) => {
                Err(NotTaken::Later(error.to_string()))
            }
            Err(error) => Err(NotTaken::Refused(error.to_string())),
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
    let fits = |node: &&Arc<str>| nodes.contains(&**node) && !failed.contains(&**node);
    let known = next_owner.and_then(|known| known.new_owner.iter().chain(&known.proposed).find(fits));
    let rank = |node: &&Arc<str>| {
        let mut hasher = DefaultHasher::new();
        (source, node).hash(&mut hasher);
        hasher.finish()
    };
    known.or_else(|| nodes.iter().filter(fits).max_by_key(rank)).cloned()
}

/// Prefixes a frame with its endpoint's name: length u16 │ name │ frame.
fn wrap(endpoint: &str, frame: &[u8]) -> Bytes {
    let mut parcel = Vec::with_capacity(2 + endpoint.len() + frame.len());
    // A name that is too long is not found by the recipient.
    parcel.put_u16_le(u16::try_from(endpoint.len()).unwrap_or(0));
    parcel.extend_from_slice(endpoint.as_bytes());
    parcel.extend_from_slice(frame);
    parcel.into()
}

/// Splits a message into the endpoint's name and the frame.
fn unwrap(mut parcel: Bytes) -> Option<(String, Bytes)> {
    let (len, _) = parcel.split_first_chunk()?;
    let end = 2 + usize::from(u16::from_le_bytes(*len));
    let name = String::from_utf8(parcel.get(2..end)?.to_vec()).ok()?;
    Some((name, parcel.split_off(end)))
}

async fn take(transfer: Weak<BacklogTransfer>, component: Arc<str>, parcel: Bytes) -> Result<Bytes, String> {
    let Some((endpoint, frame)) = unwrap(parcel) else {
        return Err("malformed backlog transfer message".to_owned());
    };
    let transfer = transfer.upgrade().ok_or("the component has stopped")?;
    let backlog_receiver = transfer.places.lock().get(&endpoint).cloned();
    let backlog_receiver =
        backlog_receiver.ok_or_else(|| format!("{component} has no endpoint {endpoint:?} on this node"))?;
    match backlog_receiver.take(frame).await {
        Ok(Taken::All) => Ok(Bytes::from_static(TAKEN)),
        Ok(Taken::Later) => Ok(Bytes::from_static(LATER)),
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
        let gone = NextOwner { new_owner: Some("gone".into()), proposed: None };
        assert_eq!(successor(&nodes, Some(&gone), 7, &names(&[])), successor(&nodes, None, 7, &names(&[])));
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
        let parcel = wrap("endpoint", b"frame");
        assert_eq!(unwrap(parcel.clone()), Some(("endpoint".to_owned(), Bytes::from_static(b"frame"))));
        assert!((0..10).all(|len| unwrap(parcel.slice(..len)).is_none()));
    }
}
