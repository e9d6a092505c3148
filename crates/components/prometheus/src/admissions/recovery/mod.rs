//! Backs up a node's admitted series on one peer, and passes waiting ones to the owners of their sources.
//!
//! Sources get new owners without their admissions when a node crashes, when a whole cluster restarts, and
//! when the admissions do not fit into a handover. A new owner fetches them before its first scrape. A node
//! also offers its waiting ones, because it can be down or unreachable at that time.

#[cfg(test)]
mod tests;

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cluster::{Cluster, MAX_BODY_BYTES, RequestError};
use component::Setup;
use model::source_state::SourceId;
use tokio::runtime::Handle;
use tokio::task::JoinHandle;

use super::copies::{Audience, Copies, CopySender};
use super::record::{self, Record, decode_ids, encode_id};
use super::{Admissions, Destination, restore_all};

/// How often a node that holds a backup looks for lost peers. It must notice a loss before the leader divides
/// the budgets again.
const LOSS_CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// How often a node with peers looks for the owners of its waiting sources.
const OFFER_INTERVAL: Duration = Duration::from_secs(1);

/// The requests between the nodes that have one limit.
#[derive(Clone, Copy)]
pub(super) enum Request {
    /// A piece of a backup.
    Backup,
    /// A list of sources. The response lists those that are active on the node.
    Offer,
    /// A list of sources. The response has their waiting records, and those in backups.
    Fetch,
    /// A list of successors. The response has the records of their predecessors.
    Predecessors,
    /// Records to restore.
    Series,
}

impl Request {
    /// Returns the kind of the request for the limit with this name.
    pub(super) fn kind(self, name: &str) -> String {
        let prefix = match self {
            Self::Backup => "limit.backup",
            Self::Offer => "limit.offer",
            Self::Fetch => "limit.fetch",
            Self::Predecessors => "limit.predecessors",
            Self::Series => "limit.series",
        };
        format!("{prefix} {name}")
    }
}

/// A node's part in the recovery of one limit. It ends when this is dropped.
pub(crate) struct Recovery(JoinHandle<()>);

impl Recovery {
    /// Returns `None` outside a cluster. `name` must be equal on all nodes.
    pub(crate) fn start(setup: &Setup, name: &str, admissions: Arc<dyn Admissions>) -> Option<Self> {
        let cluster = setup.services().get::<Cluster>()?;
        let member = Arc::new(Member {
            cluster: (*cluster).clone(),
            name: name.to_owned(),
            admissions,
            backups: Copies::open(&cluster, setup, Request::Backup.kind(name)),
        });

        member.respond_to(Request::Offer, Member::select_active);
        member.respond_to(Request::Fetch, Member::find_records);
        member.respond_to(Request::Series, Member::accept_records);

        Some(Self(attribution::spawn(async move { member.run().await })))
    }
}

impl Drop for Recovery {
    fn drop(&mut self) {
        self.0.abort();
    }
}

struct Member {
    cluster: Cluster,
    name: String,
    admissions: Arc<dyn Admissions>,
    backups: Arc<Copies>,
}

impl Member {
    /// Runs until it is dropped. Every scrape job has a member, so it uses no timer on a node that is alone.
    async fn run(&self) {
        tokio::join!(self.send_backups(), self.restore_lost_peers(), self.offer_waiting());
    }

    fn respond_to(self: &Arc<Self>, request: Request, respond: fn(&Self, &Bytes) -> Option<Bytes>) {
        let weak = Arc::downgrade(self);
        respond_blocking(&self.cluster, &request.kind(&self.name), move |body| {
            respond(&*weak.upgrade()?, body)
        });
    }

    fn select_active(&self, offered: &Bytes) -> Option<Bytes> {
        let active = self.admissions.active_sources();
        Some(decode_ids(offered).filter(|id| active.contains(id)).flat_map(encode_id).collect())
    }

    fn accept_records(&self, records: &Bytes) -> Option<Bytes> {
        restore_all(&*self.admissions, records).map(|()| Bytes::new())
    }

    /// The records stay here until an offer has succeeded, because the response can be lost.
    fn find_records(&self, requested: &Bytes) -> Option<Bytes> {
        let sources: HashSet<SourceId> = decode_ids(requested).collect();

        // The new owner can notice a loss before this node does. The backups are read first, because the
        // records of a lost peer move from there to the waiting ones.
        let mut records: Vec<Record> =
            self.backups.pieces().iter().filter_map(record::decode).flatten().collect();
        records.retain(|record| record.origin.source().is_some_and(|id| sources.contains(&id)));
        records.extend(self.admissions.waiting_records(&sources));

        // An offer delivers the records that do not fit.
        Some(encode_response(&records))
    }

    async fn send_backups(&self) {
        let mut sender = CopySender::new(&self.backups, Audience::Successor);

        loop {
            self.cluster.wait_for_peer().await;

            let interval = sender.replace(&self.backup().await).await;
            tokio::time::sleep(interval).await;
        }
    }

    async fn backup(&self) -> Vec<Bytes> {
        if !self.admissions.need_protection() || self.cluster.peers().len() < 2 {
            return Vec::new();
        }

        let admissions = self.admissions.clone();
        let encode = move || record::pieces(&admissions.records(Destination::Peer));
        attribution::spawn_blocking(encode).await.unwrap_or_default()
    }

    /// A peer that left gracefully is restored too, because its handovers can lack series.
    async fn restore_lost_peers(&self) {
        loop {
            self.backups.wait_for_copy().await;
            tokio::time::sleep(LOSS_CHECK_INTERVAL).await;
            self.backups.expire();

            for (process, pieces) in self.backups.pieces_of_lost_peers() {
                for piece in &pieces {
                    if restore_all(&*self.admissions, piece).is_none() {
                        tracing::warn!(peer = %process.name, "ignoring a malformed backup of series");
                    }
                }
                self.backups.remove(&process);
            }
        }
    }

    async fn offer_waiting(&self) {
        loop {
            self.cluster.wait_for_peer().await;

            if !self.admissions.waiting_sources().is_empty() {
                for peer in self.cluster.peers().iter().filter(|peer| !peer.is_self) {
                    if let Err(error) = self.offer(&peer.name).await {
                        tracing::debug!(peer = %peer.name, %error, "failed to offer admitted series");
                    }
                }
            }
            tokio::time::sleep(OFFER_INTERVAL).await;
        }
    }

    async fn offer(&self, peer: &str) -> Result<(), RequestError> {
        let offered: Bytes = self.admissions.waiting_sources().into_iter().flat_map(encode_id).collect();
        if offered.is_empty() {
            return Ok(());
        }

        let response = self.cluster.request(peer, &Request::Offer.kind(&self.name), offered).await?;
        let wanted: HashSet<SourceId> = decode_ids(&response).collect();

        for piece in record::pieces(&self.admissions.waiting_records(&wanted)) {
            self.cluster.request(peer, &Request::Series.kind(&self.name), piece).await?;
        }

        self.admissions.release(&wanted);
        Ok(())
    }
}

/// Responds to the requests of a kind on the blocking pool. If `respond` returns `None`, the request fails.
pub(super) fn respond_blocking(
    cluster: &Cluster,
    kind: &str,
    respond: impl Fn(&Bytes) -> Option<Bytes> + Send + Sync + 'static,
) {
    // The handler runs on the runtime that sends heartbeats, and a request can have millions of series.
    let runtime = Handle::current();
    let respond = Arc::new(respond);

    cluster.on_request(kind, move |body: Bytes| {
        let respond = respond.clone();
        let response = runtime.spawn_blocking(move || respond(&body));

        async move {
            let error = || "the component was removed or the request is malformed".to_owned();
            response.await.ok().flatten().ok_or_else(error)
        }
    });
}

/// Encodes the records that fit into a response.
pub(super) fn encode_response(records: &[Record]) -> Bytes {
    let mut response = Vec::new();

    for record in records {
        let start = response.len();
        record.encode(&mut response);

        if response.len() > MAX_BODY_BYTES {
            response.truncate(start);
        }
    }
    response.into()
}
