//! Keeps copies of a node's admitted series on its peers, and replaces them periodically.
//!
//! A request is `node name │ index │ count │ validity │ digest │ piece`. The name starts with its length, the
//! digest is the piece's XXH3 hash (u64), and the other numbers are u32. All are big-endian, and the validity
//! is in seconds. A count of 0 deletes the copy.
//!
//! Most pieces rarely change, so each is first announced without its content. That renews it if the peer has
//! it. Otherwise, the response is [`PieceStatus::Missing`].

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::{Buf as _, BufMut as _, Bytes};
use cluster::{Body, Cluster, Malformed, PeerCall, PeerError};
use component::{Setup, StateCharge, StateLimit};
use futures_util::future::join_all;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_64;

use super::process::{ProcessId, running_processes, successor};
use super::record::{put_field, split_field};
use super::time_between_copies;

/// The minimum time between two copies.
const MIN_COPY_INTERVAL: Duration = Duration::from_secs(1);
/// How long a copy stays valid after its replacement was due. It exceeds the time to detect a lost node.
const GRACE_PERIOD: Duration = Duration::from_secs(30);
/// The copies and the admitted series of a component may use the memory limit divided by this.
const MEMORY_DIVISOR: usize = 8;

/// A request that carries the pieces of one kind of copy.
pub(crate) trait CopyCall:
    PeerCall<Request = PieceRequest, Response = PieceStatus> + Clone + Send + Sync
{
}

impl<C: PeerCall<Request = PieceRequest, Response = PieceStatus> + Clone + Send + Sync> CopyCall for C {}

/// Announces or delivers a piece.
pub(crate) struct PieceRequest {
    sender: String,
    header: Header,
    /// Empty in an announcement.
    content: Bytes,
}

impl Body for PieceRequest {
    type Value = Self;

    fn encode(request: &Self) -> Result<Bytes, Malformed> {
        let mut body = Vec::new();
        put_field(&mut body, request.sender.as_bytes());
        request.header.encode(&mut body);
        body.put_slice(&request.content);
        Ok(body.into())
    }

    fn decode(body: Bytes) -> Result<Self, Malformed> {
        let malformed = || Malformed::new("malformed piece of a copy");
        let (name, mut rest) = split_field(&body).ok_or_else(malformed)?;
        let sender = str::from_utf8(name).map_err(Malformed::new)?.to_owned();
        let header = Header::decode(&mut rest).ok_or_else(malformed)?;

        Ok(Self { sender, header, content: body.slice_ref(rest) })
    }
}

/// The response to a [`PieceRequest`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum PieceStatus {
    /// An empty body.
    Applied,
    /// The byte 1: the peer needs the content.
    Missing,
}

impl Body for PieceStatus {
    type Value = Self;

    fn encode(status: &Self) -> Result<Bytes, Malformed> {
        Ok(Bytes::from_static(match status {
            Self::Applied => &[],
            Self::Missing => &[1],
        }))
    }

    fn decode(body: Bytes) -> Result<Self, Malformed> {
        Ok(if body[..] == [1] { Self::Missing } else { Self::Applied })
    }
}

/// The fields of a request that describe its piece.
#[derive(Clone, Copy, Default)]
struct Header {
    index: u32,
    /// The number of pieces in the copy.
    count: u32,
    valid_seconds: u32,
    digest: u64,
}

impl Header {
    fn encode(self, out: &mut Vec<u8>) {
        out.put_u32(self.index);
        out.put_u32(self.count);
        out.put_u32(self.valid_seconds);
        out.put_u64(self.digest);
    }

    /// Removes a header from the start of `input`.
    fn decode(input: &mut &[u8]) -> Option<Self> {
        Some(Self {
            index: input.try_get_u32().ok()?,
            count: input.try_get_u32().ok()?,
            valid_seconds: input.try_get_u32().ok()?,
            digest: input.try_get_u64().ok()?,
        })
    }
}

/// A part of a copy. Each is valid alone, so a copy can be replaced piece by piece.
struct Piece {
    content: Bytes,
    digest: u64,
    expires_at: Instant,
    _charge: StateCharge,
}

/// The copies of one kind that this node holds. It accepts them until this is dropped.
pub(crate) struct Copies<C> {
    cluster: Cluster,
    call: C,
    setup: Setup,
    /// Created for the first piece, because most scrape jobs have no limit and do not need its metrics.
    state_limit: OnceLock<Option<StateLimit>>,
    /// The pieces of each sender by index.
    held: Mutex<HashMap<ProcessId, BTreeMap<u32, Piece>>>,
    /// Is notified when a sender is added to an empty `held`.
    first_sender_added: Notify,
}

impl<C: CopyCall> Copies<C> {
    /// Starts to accept requests of this kind.
    pub(crate) fn open(cluster: &Cluster, setup: &Setup, call: C) -> Arc<Self> {
        let copies = Arc::new(Self {
            cluster: cluster.clone(),
            call,
            setup: setup.clone(),
            state_limit: OnceLock::new(),
            held: Mutex::default(),
            first_sender_added: Notify::new(),
        });

        let weak = Arc::downgrade(&copies);
        cluster.calls().serve(&copies.call, move |request| {
            let accepted = weak.upgrade().and_then(|copies| copies.accept(&request));
            let error = || "the component was removed, lacks memory or cannot use the request".into();
            std::future::ready(accepted.ok_or_else(error))
        });
        copies
    }

    /// Waits until this node holds a copy. A deleted one counts until the next [`Self::expire`]. Only one
    /// task may wait.
    pub(crate) async fn wait_for_copy(&self) {
        while self.is_empty() {
            self.first_sender_added.notified().await;
        }
    }

    fn is_empty(&self) -> bool {
        self.held.lock().is_empty()
    }

    /// Returns the pieces of all copies.
    pub(crate) fn pieces(&self) -> Vec<Bytes> {
        self.held.lock().values().flat_map(BTreeMap::values).map(|piece| piece.content.clone()).collect()
    }

    /// Returns the pieces of the members whose names precede that of this node.
    pub(crate) fn pieces_of_preceding_peers(&self) -> Vec<Bytes> {
        let mut preceding = running_processes(&self.cluster);
        preceding.retain(|process| process.name.as_str() < self.cluster.node_name());

        let held = self.held.lock();
        let copies = preceding.iter().filter_map(|process| held.get(process));
        copies.flat_map(BTreeMap::values).map(|piece| piece.content.clone()).collect()
    }

    /// Returns the pieces of the processes that are no longer members.
    pub(crate) fn pieces_of_lost_peers(&self) -> Vec<(ProcessId, Vec<Bytes>)> {
        if self.is_empty() {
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
    pub(crate) fn remove(&self, process: &ProcessId) {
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

    /// Stores or renews a piece, and returns the response. Returns `None` if the piece is from an unknown
    /// node, or does not fit.
    fn accept(&self, PieceRequest { sender, header, content }: &PieceRequest) -> Option<PieceStatus> {
        let Header { index, count, valid_seconds, digest } = *header;
        let expires_at = Instant::now() + Duration::from_secs(valid_seconds.into());

        let processes = running_processes(&self.cluster);
        let sender = processes.into_iter().find(|process| process.name == *sender)?;

        let mut held = self.held.lock();
        if held.is_empty() {
            // The waiting task needs the lock, so it sees the new entry.
            self.first_sender_added.notify_one();
        }

        let pieces = held.entry(sender).or_default();
        pieces.retain(|other, _| *other < count);
        if index >= count {
            return Some(PieceStatus::Applied);
        }

        if let Some(piece) = pieces.get_mut(&index).filter(|piece| piece.digest == digest) {
            piece.expires_at = expires_at;
            return Some(PieceStatus::Applied);
        }
        if content.is_empty() {
            return Some(PieceStatus::Missing);
        }

        // The new piece may need the memory of the previous one.
        pieces.remove(&index);
        let charge = self.state_limit()?.admit(size_of::<Piece>() + content.len())?;

        // A slice of the request would keep the receive buffer alive.
        let content = Bytes::copy_from_slice(content);
        pieces.insert(index, Piece { content, digest, expires_at, _charge: charge });
        Some(PieceStatus::Applied)
    }

    fn state_limit(&self) -> Option<&StateLimit> {
        self.state_limit.get_or_init(|| StateLimit::new(&self.setup, "series", MEMORY_DIVISOR).ok()).as_ref()
    }
}

/// The peers that hold a copy.
#[derive(Clone, Copy)]
pub(crate) enum Audience {
    /// The [`successor`] of this node.
    Successor,
    /// All other members.
    AllPeers,
}

/// Sends this node's copies of one kind.
pub(crate) struct CopySender<C> {
    cluster: Cluster,
    call: C,
    audience: Audience,
    /// The peers that may have a copy.
    holders: BTreeSet<String>,
}

impl<C: CopyCall> CopySender<C> {
    /// Creates the sender for the kind of `copies`.
    pub(crate) fn new(copies: &Copies<C>, audience: Audience) -> Self {
        Self {
            cluster: copies.cluster.clone(),
            call: copies.call.clone(),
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
        match self.audience {
            Audience::AllPeers => {
                let members = self.cluster.peers();
                members.iter().filter(|peer| !peer.is_self).map(|peer| peer.name.clone()).collect()
            }
            Audience::Successor => successor(&self.cluster).map(|process| process.name).into_iter().collect(),
        }
    }

    async fn send_copy(&self, peer: &str, pieces: &[Bytes], validity: Duration) {
        let count = pieces.len() as u32;
        let valid_seconds = validity.as_secs() as u32;

        for (index, piece) in (0..).zip(pieces) {
            let header = Header { index, count, valid_seconds, digest: xxh3_64(piece) };

            if let Err(error) = self.send_piece(peer, header, piece).await {
                tracing::debug!(%peer, %error, "failed to copy series to a peer");
                return;
            }
        }
    }

    async fn send_piece(&self, peer: &str, header: Header, piece: &Bytes) -> Result<(), PeerError> {
        if self.send(peer, header, Bytes::new()).await? == PieceStatus::Missing {
            self.send(peer, header, piece.clone()).await?;
        }
        Ok(())
    }

    /// Returns the peer if it may still have the copy.
    async fn delete_copy(&self, peer: &str) -> Option<String> {
        match self.send(peer, Header::default(), Bytes::new()).await {
            Ok(_) | Err(PeerError::UnknownPeer(_) | PeerError::Rejected(_)) => None,
            Err(_) => Some(peer.to_owned()),
        }
    }

    async fn send(&self, peer: &str, header: Header, content: Bytes) -> Result<PieceStatus, PeerError> {
        let request = PieceRequest { sender: self.cluster.node_name().to_owned(), header, content };
        self.cluster.calls().ask(&self.call, peer, &request).await
    }
}
