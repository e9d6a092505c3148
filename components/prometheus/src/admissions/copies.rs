//! Keeps copies of a node's admitted series on its peers, and replaces them periodically.
//!
//! A request is `node name │ index │ count │ validity │ piece`. The name starts with its length, the numbers
//! are big-endian u32, and the validity is in seconds. A count of 0 deletes the copy.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::{BufMut as _, Bytes};
use cluster::{Cluster, RequestError, State};
use component::{Setup, StateCharge, StateLimit};
use futures_util::future::join_all;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::process::{ProcessId, running_processes};
use super::record::{put_field, split_field};
use super::time_between_copies;

/// The minimum time between two copies.
const MIN_COPY_INTERVAL: Duration = Duration::from_secs(1);
/// How long a copy stays valid after its replacement was due. It exceeds the time to detect a lost node.
const GRACE_PERIOD: Duration = Duration::from_secs(30);
/// The copies and the admitted series of a component may use the memory limit divided by this.
const MEMORY_DIVISOR: usize = 8;

/// A part of a copy. Each is valid alone, so a copy can be replaced piece by piece.
struct Piece {
    content: Bytes,
    expires_at: Instant,
    _charge: StateCharge,
}

/// The copies of one kind that this node holds. It accepts them until this is dropped.
pub(crate) struct Copies {
    cluster: Cluster,
    kind: String,
    setup: Setup,
    /// Created for the first piece, because most scrape jobs have no limit and do not need its metrics.
    state_limit: OnceLock<Option<StateLimit>>,
    /// The pieces of each sender by index.
    held: Mutex<HashMap<ProcessId, BTreeMap<u32, Piece>>>,
}

impl Copies {
    /// Starts to accept requests of this kind.
    pub(crate) fn open(cluster: &Cluster, setup: &Setup, kind: String) -> Arc<Self> {
        let copies = Arc::new(Self {
            cluster: cluster.clone(),
            kind,
            setup: setup.clone(),
            state_limit: OnceLock::new(),
            held: Mutex::default(),
        });

        let weak = Arc::downgrade(&copies);
        cluster.on_request(&copies.kind, move |body: Bytes| {
            let accepted = weak.upgrade().and_then(|copies| copies.accept(&body));
            let error = || "the component was removed, lacks memory or cannot use the request".to_owned();
            std::future::ready(accepted.map(|()| Bytes::new()).ok_or_else(error))
        });
        copies
    }

    /// Returns the pieces of all copies.
    pub(crate) fn pieces(&self) -> Vec<Bytes> {
        self.held.lock().values().flat_map(BTreeMap::values).map(|piece| piece.content.clone()).collect()
    }

    /// Returns the pieces of the processes that are no longer members.
    pub(super) fn pieces_of_lost_peers(&self) -> Vec<(ProcessId, Vec<Bytes>)> {
        if self.held.lock().is_empty() {
            return Vec::new();
        }

        let running = running_processes(&self.cluster);
        let held = self.held.lock();

        let lost = held.iter().filter(|(process, _)| !running.contains(process));
        lost.map(|(process, pieces)| {
            (process.clone(), pieces.values().map(|piece| piece.content.clone()).collect())
        })
        .collect()
    }

    /// Removes the copy of a process.
    pub(super) fn remove(&self, process: &ProcessId) {
        self.held.lock().remove(process);
    }

    /// Removes the pieces that their sender has neither replaced nor been able to delete.
    pub(crate) fn expire(&self) {
        let now = Instant::now();

        self.held.lock().retain(|_, pieces| {
            pieces.retain(|_, piece| piece.expires_at > now);
            !pieces.is_empty()
        });
    }

    /// Stores a piece. Returns `None` if it is malformed, is from an unknown node, or does not fit.
    fn accept(&self, request: &[u8]) -> Option<()> {
        let (name, rest) = split_field(request)?;
        let (index, rest) = split_number(rest)?;
        let (count, rest) = split_number(rest)?;
        let (valid_seconds, content) = split_number(rest)?;

        let processes = running_processes(&self.cluster);
        let sender = processes.into_iter().find(|process| process.name.as_bytes() == name)?;

        let mut held = self.held.lock();
        let pieces = held.entry(sender).or_default();
        pieces.retain(|other, _| *other < count && *other != index);

        if index < count {
            let charge = self.state_limit()?.admit(size_of::<Piece>() + content.len())?;
            let expires_at = Instant::now() + Duration::from_secs(valid_seconds.into());

            // A slice of the request would keep the receive buffer alive.
            let content = Bytes::copy_from_slice(content);
            pieces.insert(index, Piece { content, expires_at, _charge: charge });
        }
        Some(())
    }

    fn state_limit(&self) -> Option<&StateLimit> {
        self.state_limit.get_or_init(|| StateLimit::new(&self.setup, "series", MEMORY_DIVISOR).ok()).as_ref()
    }
}

fn split_number(bytes: &[u8]) -> Option<(u32, &[u8])> {
    let (number, rest) = bytes.split_first_chunk()?;
    Some((u32::from_be_bytes(*number), rest))
}

/// The peers that hold a copy.
#[derive(Clone, Copy)]
pub(crate) enum Audience {
    /// The participant that follows this node in the cyclic order of names.
    Successor,
    /// All other members.
    AllPeers,
}

/// Sends this node's copies of one kind.
pub(crate) struct CopySender {
    cluster: Cluster,
    kind: String,
    audience: Audience,
    /// The peers that may have a copy.
    holders: BTreeSet<String>,
}

impl CopySender {
    /// Creates the sender for the kind of `copies`.
    pub(crate) fn new(copies: &Copies, audience: Audience) -> Self {
        Self {
            cluster: copies.cluster.clone(),
            kind: copies.kind.clone(),
            audience,
            holders: BTreeSet::new(),
        }
    }

    /// Replaces the copy, and returns the time until the next call. Without pieces, it deletes the copy.
    pub(crate) async fn replace(&mut self, pieces: &[Bytes]) -> Duration {
        let interval = time_between_copies(pieces.iter().map(Bytes::len).sum(), MIN_COPY_INTERVAL);

        let recipients = if pieces.is_empty() { BTreeSet::new() } else { self.recipients() };
        join_all(recipients.iter().map(|peer| self.send_copy(peer, pieces, interval + GRACE_PERIOD))).await;

        // An outdated copy would reserve budget for series that have ended, so a failed deletion is repeated.
        let previous = self.holders.difference(&recipients);
        let undeleted = join_all(previous.map(|peer| self.delete_copy(peer))).await;

        self.holders = recipients.into_iter().chain(undeleted.into_iter().flatten()).collect();
        interval
    }

    fn recipients(&self) -> BTreeSet<String> {
        let members = self.cluster.peers();
        let peers = members.iter().filter(|peer| !peer.is_self);

        match self.audience {
            Audience::AllPeers => peers.map(|peer| peer.name.clone()).collect(),
            Audience::Successor => {
                let own_name = self.cluster.node_name();
                let participants = peers.filter(|peer| peer.state == State::Participant);

                let successor = participants.min_by_key(|peer| (peer.name.as_str() < own_name, &peer.name));
                successor.map(|peer| peer.name.clone()).into_iter().collect()
            }
        }
    }

    async fn send_copy(&self, peer: &str, pieces: &[Bytes], validity: Duration) {
        let count = pieces.len() as u32;

        for (index, piece) in (0..).zip(pieces) {
            if let Err(error) = self.send(peer, [index, count, validity.as_secs() as u32], piece).await {
                tracing::debug!(%peer, %error, "failed to copy admitted series to a peer");
                return;
            }
        }
    }

    /// Returns the peer if it may still have the copy.
    async fn delete_copy(&self, peer: &str) -> Option<String> {
        match self.send(peer, [0; 3], &[]).await {
            Ok(_) | Err(RequestError::UnknownPeer(_) | RequestError::Failed(_)) => None,
            Err(_) => Some(peer.to_owned()),
        }
    }

    async fn send(&self, peer: &str, numbers: [u32; 3], piece: &[u8]) -> Result<Bytes, RequestError> {
        let mut request = Vec::new();
        put_field(&mut request, self.cluster.node_name().as_bytes());
        numbers.into_iter().for_each(|number| request.put_u32(number));
        request.put_slice(piece);

        self.cluster.request(peer, &self.kind, request.into()).await
    }
}
