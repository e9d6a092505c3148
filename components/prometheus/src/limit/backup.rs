//! Keeps a copy of a node's admitted series on one peer, which restores them when that node is lost.
//!
//! The restored series count on the peer until `redistribution` has found the new owners of their sources, so
//! rejected series cannot take their budget. A copy is sent only while a budget is exhausted.
//!
//! A request is `node name │ index │ count │ piece`. The name starts with its length, and the numbers are
//! big-endian u32. The piece is a snapshot. A count of 0 deletes the copy.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use bytes::{BufMut as _, Bytes};
use cluster::{Cluster, RequestError, State};
use component::StateCharge;
use parking_lot::Mutex;

use super::limiter::{Limiter, put_field, split_field};
use super::process::{ProcessId, running_processes};

/// How often a node looks for lost peers. It must notice a loss before the leader divides the budgets again.
const LOSS_CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// The minimum time between two copies.
const MIN_COPY_INTERVAL: Duration = Duration::from_secs(1);
/// The average rate at which copies are sent. A million series are then copied every 30 s.
const BYTES_PER_SECOND: f64 = 262_144.0;

/// A part of a peer's admitted series.
struct Piece {
    snapshot: Box<[u8]>,
    _charge: StateCharge,
}

/// This node's part in the backups of one component.
struct Backup {
    cluster: Cluster,
    kind: String,
    limiter: Arc<Limiter>,
    /// The pieces of each peer by index. Each is valid alone, so a copy can be replaced piece by piece.
    copies: Mutex<HashMap<ProcessId, BTreeMap<u32, Piece>>>,
}

/// Starts to accept copies. The future sends this node's, restores those of lost peers, and never ends.
pub(super) fn join(
    cluster: &Cluster,
    component_id: &str,
    limiter: Arc<Limiter>,
) -> impl Future<Output = ()> + Send + use<> {
    let backup = Arc::new(Backup {
        cluster: cluster.clone(),
        kind: format!("limit.backup {component_id}"),
        limiter,
        copies: Mutex::default(),
    });

    let weak = Arc::downgrade(&backup);
    cluster.on_request(&backup.kind, move |body: Bytes| {
        let accepted = weak.upgrade().and_then(|backup| backup.accept(&body));
        let error = || "the component was removed, lacks memory or cannot use the request".to_owned();
        std::future::ready(accepted.map(|()| Bytes::new()).ok_or_else(error))
    });

    async move {
        tokio::join!(backup.send_copies(), backup.restore_lost_peers());
    }
}

impl Backup {
    /// Stores a piece. Returns `None` if it is malformed, is from an unknown node, or does not fit.
    fn accept(&self, request: &[u8]) -> Option<()> {
        let (name, rest) = split_field(request)?;
        let (index, rest) = rest.split_first_chunk::<4>()?;
        let (count, snapshot) = rest.split_first_chunk::<4>()?;
        let index = u32::from_be_bytes(*index);
        let count = u32::from_be_bytes(*count);

        let processes = running_processes(&self.cluster);
        let sender = processes.into_iter().find(|process| process.name.as_bytes() == name)?;

        let mut copies = self.copies.lock();
        let pieces = copies.entry(sender).or_default();
        pieces.retain(|other, _| *other < count && *other != index);

        if index < count {
            let charge = self.limiter.state_limit.admit(size_of::<Piece>() + snapshot.len())?;
            pieces.insert(index, Piece { snapshot: snapshot.into(), _charge: charge });
        }
        Some(())
    }

    /// A peer that left gracefully is restored too, because a handover can lack series that did not fit.
    async fn restore_lost_peers(&self) {
        loop {
            tokio::time::sleep(LOSS_CHECK_INTERVAL).await;
            if self.copies.lock().is_empty() {
                continue;
            }

            let running = running_processes(&self.cluster);
            let lost: Vec<_> =
                self.copies.lock().extract_if(|process, _| !running.contains(process)).collect();

            for (process, pieces) in lost {
                for piece in pieces.into_values() {
                    if self.limiter.restore(&piece.snapshot).is_none() {
                        tracing::warn!(peer = %process.name, "ignoring a malformed backup of series");
                    }
                }
            }
        }
    }

    async fn send_copies(&self) {
        let mut holder: Option<String> = None;

        loop {
            let next_holder = self.limiter.accounts.is_contested().then(|| self.successor()).flatten();
            if let Some(previous) = holder.as_ref().filter(|_| holder != next_holder) {
                // An outdated copy would restore series that have ended. The holder may be lost itself.
                let _ = self.send_piece(previous, 0, 0, &[]).await;
            }
            holder = next_holder;

            let sent_bytes = match &holder {
                Some(peer) => self.send_copy(peer).await,
                None => 0,
            };

            let interval = Duration::from_secs_f64(sent_bytes as f64 / BYTES_PER_SECOND);
            tokio::time::sleep(interval.max(MIN_COPY_INTERVAL)).await;
        }
    }

    /// Returns the participant that follows this node in the cyclic order of names.
    fn successor(&self) -> Option<String> {
        let peers = self.cluster.peers();
        let own_name = &peers.iter().find(|peer| peer.is_self)?.name;

        let candidates = peers.iter().filter(|peer| !peer.is_self && peer.state == State::Participant);
        let successor = candidates.min_by_key(|peer| (peer.name < *own_name, peer.name.as_str()))?;
        Some(successor.name.clone())
    }

    /// Returns the size of the copy.
    async fn send_copy(&self, peer: &str) -> usize {
        let pieces = self.limiter.pieces(&self.limiter.movable_sources());

        for (index, piece) in (0..).zip(&pieces) {
            if let Err(error) = self.send_piece(peer, index, pieces.len() as u32, piece).await {
                tracing::debug!(%peer, %error, "failed to back up admitted series");
                break;
            }
        }
        pieces.iter().map(Vec::len).sum()
    }

    async fn send_piece(&self, peer: &str, index: u32, count: u32, piece: &[u8]) -> Result<(), RequestError> {
        let peers = self.cluster.peers();
        let Some(own) = peers.iter().find(|peer| peer.is_self) else { return Ok(()) };

        let mut request = Vec::new();
        put_field(&mut request, own.name.as_bytes());
        request.put_u32(index);
        request.put_u32(count);
        request.put_slice(piece);

        self.cluster.request(peer, &self.kind, request.into()).await.map(drop)
    }
}
