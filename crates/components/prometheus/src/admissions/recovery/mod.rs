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
use cluster::{CallRejection, Cluster, PeerCall, PeerError, RequestOf, ResponseOf};
use component::Setup;
use model::source_state::SourceId;
use tokio::runtime::Handle;
use tokio::task::JoinHandle;

use super::calls::{Backup, Fetch, Offer, Restore, fit_response};
use super::copies::{Audience, Copies, CopySender};
use super::record::{self, Record};
use super::{Admissions, Destination, restore_all};

/// How often a node that holds a backup looks for lost peers. It must notice a loss before the leader divides
/// the budgets again.
const LOSS_CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// How often a node with peers looks for the owners of its waiting sources.
const OFFER_INTERVAL: Duration = Duration::from_secs(1);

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
            backups: Copies::open(&cluster, setup, Backup { limit: name.to_owned() }),
        });

        member.serve(&Offer { limit: name.to_owned() }, |member, offered| Ok(member.select_active(offered)));
        member.serve(&Fetch { limit: name.to_owned() }, |member, sources| Ok(member.find_records(sources)));
        member.serve(&Restore { limit: name.to_owned() }, |member, records| member.accept_records(&records));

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
    backups: Arc<Copies<Backup>>,
}

impl Member {
    /// Runs until it is dropped. Every scrape job has a member, so it uses no timer on a node that is alone.
    async fn run(&self) {
        tokio::join!(self.send_backups(), self.restore_lost_peers(), self.offer_waiting());
    }

    /// Responds on the blocking pool, because a request can have millions of series.
    fn serve<C: PeerCall>(
        self: &Arc<Self>,
        call: &C,
        respond: impl Fn(&Self, RequestOf<C>) -> Result<ResponseOf<C>, CallRejection> + Send + Sync + 'static,
    ) {
        let weak = Arc::downgrade(self);
        self.cluster.calls().serve_blocking(call, &Handle::current(), move |request| {
            respond(&*weak.upgrade().ok_or("the component was removed")?, request)
        });
    }

    fn select_active(&self, mut offered: Vec<SourceId>) -> Vec<SourceId> {
        let active = self.admissions.active_sources();
        offered.retain(|id| active.contains(id));
        offered
    }

    fn accept_records(&self, records: &[Record]) -> Result<(), CallRejection> {
        let restored = records.iter().try_for_each(|record| self.admissions.restore(record));
        restored.ok_or_else(|| "a record is malformed".into())
    }

    /// The records stay here until an offer has succeeded, because the response can be lost.
    fn find_records(&self, requested: Vec<SourceId>) -> Vec<Record> {
        let sources = HashSet::from_iter(requested);

        // The new owner can notice a loss before this node does. The backups are read first, because the
        // records of a lost peer move from there to the waiting ones.
        let mut records: Vec<Record> =
            self.backups.pieces().iter().filter_map(record::decode).flatten().collect();
        records.retain(|record| record.origin.source().is_some_and(|id| sources.contains(&id)));
        records.extend(self.admissions.waiting_records(&sources));

        // An offer delivers the records that do not fit.
        fit_response(records)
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

    async fn offer(&self, peer: &str) -> Result<(), PeerError> {
        let offered = self.admissions.waiting_sources();
        if offered.is_empty() {
            return Ok(());
        }

        let calls = self.cluster.calls();
        let wanted =
            HashSet::from_iter(calls.ask(&Offer { limit: self.name.clone() }, peer, &offered).await?);

        let restore = Restore { limit: self.name.clone() };
        for records in record::divide(&self.admissions.waiting_records(&wanted)) {
            calls.ask(&restore, peer, &records.to_vec()).await?;
        }

        self.admissions.release(&wanted);
        Ok(())
    }
}
