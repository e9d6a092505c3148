//! Connects the current limiter to the mechanism that keeps admitted series.
//!
//! Waiting series count on the node that has them, so that rejected series cannot take their budget.

use std::collections::HashSet;
use std::sync::{Arc, OnceLock};
use std::time::SystemTime;

use arc_swap::ArcSwap;
use bytes::Bytes;
use cluster::{Cluster, State};
use component::Setup;
use model::source_state::{SourceId, SourceState as _};
use parking_lot::Mutex;

use super::Stage;
use super::limiter::Limiter;
use super::source::Placement;
use crate::admissions::{
    Admissions, Destination, Origin, Record, respond_to_successors, running_processes, successor,
};
use crate::reach::Reach;

/// The sources that were restored from the file of the previous process.
struct RestoredFile {
    stored_at: SystemTime,
    sources: HashSet<SourceId>,
}

/// The admitted series of the component.
pub(super) struct LimitAdmissions {
    stage: Arc<ArcSwap<Stage>>,
    cluster: Option<Arc<Cluster>>,
    restored_file: Mutex<Option<RestoredFile>>,
    /// The encoded process that had the backup of that file, if there was one.
    previous_holder: OnceLock<Bytes>,
}

impl LimitAdmissions {
    pub(super) fn new(stage: Arc<ArcSwap<Stage>>, setup: &Setup) -> Self {
        Self {
            stage,
            cluster: setup.services().get::<Cluster>(),
            restored_file: Mutex::default(),
            previous_holder: OnceLock::new(),
        }
    }

    /// Records that the waiting sources come from a file of this time.
    pub(super) fn set_file_time(&self, stored_at: SystemTime) {
        let sources = self.limiter().waiting_sources().into_iter().collect();
        *self.restored_file.lock() = Some(RestoredFile { stored_at, sources });
    }

    /// Makes the series available to the successors of their targets, until this is dropped.
    pub(super) fn share_with_successors(self: &Arc<Self>, name: &str) {
        let Some(cluster) = &self.cluster else { return };

        let weak = Arc::downgrade(self);
        respond_to_successors(cluster, name, move |successors| {
            Some(weak.upgrade()?.limiter().predecessor_records(successors))
        });
    }

    /// Returns the limiter, without the sources of a file that has turned out to be outdated.
    fn limiter(&self) -> Arc<Limiter> {
        let limiter = self.stage.load().limiter.clone();

        let mut restored_file = self.restored_file.lock();
        if let Some(file) = restored_file.take_if(|file| self.is_superseded(file)) {
            waiting_among(&limiter, &file.sources).for_each(|id| limiter.discard(id));
        }
        limiter
    }

    /// Returns whether nodes that kept running have taken over the sources with their series.
    fn is_superseded(&self, file: &RestoredFile) -> bool {
        let Some(cluster) = &self.cluster else { return false };

        // If the holder was lost too, only the file has the series.
        if let Some(holder) = self.previous_holder.get() {
            return running_processes(cluster).iter().any(|process| process.encode() == *holder);
        }

        let peers = cluster.peers();
        let mut participants = peers.iter().filter(|peer| !peer.is_self && peer.state == State::Participant);
        participants.any(|peer| peer.started < file.stored_at)
    }

    /// Returns the record that names the holder of this node's backup.
    fn holder_record(&self) -> Option<Record> {
        let holder = successor(self.cluster.as_ref()?)?;
        Some(Record { origin: Origin::BackupHolder, state: holder.encode() })
    }
}

/// Returns those of `sources` whose series wait on this node.
fn waiting_among(limiter: &Limiter, sources: &HashSet<SourceId>) -> impl Iterator<Item = SourceId> {
    limiter.waiting_sources().into_iter().filter(|id| sources.contains(id))
}

impl Admissions for LimitAdmissions {
    /// While the budgets have capacity, all series are admitted again. Restoring those that have ended with
    /// their node would only keep their successors out.
    fn need_protection(&self) -> bool {
        self.limiter().accounts.is_contested()
    }

    fn records(&self, destination: Destination) -> Vec<Record> {
        let mut records = self.limiter().records(|_, _| true);
        if destination == Destination::Disk {
            if !records.is_empty() {
                records.extend(self.holder_record());
            }
            return records;
        }

        // Series that stay on this node take none of a peer's own budget.
        let limiter = self.limiter();
        records.retain(|record| match record.origin {
            Origin::Assigned(_) => true,
            Origin::Pushed => limiter.reach == Reach::Cluster || limiter.accounts.nodes() > 1,
            _ => limiter.reach == Reach::Cluster,
        });

        // On the peer, they wait for the return of this node.
        for record in &mut records {
            record.origin = record.origin.source().map_or(Origin::Pushed, Origin::Assigned);
        }
        records
    }

    fn restore(&self, record: &Record) -> Option<()> {
        if record.origin == Origin::BackupHolder {
            self.previous_holder.get_or_init(|| record.state.clone());
        } else {
            self.limiter().restore(record);
        }
        Some(())
    }

    fn waiting_sources(&self) -> Vec<SourceId> {
        self.limiter().waiting_sources()
    }

    fn waiting_records(&self, sources: &HashSet<SourceId>) -> Vec<Record> {
        self.limiter().records(|id, placement| {
            placement == Placement::Waiting && id.is_some_and(|id| sources.contains(&id))
        })
    }

    fn active_sources(&self) -> HashSet<SourceId> {
        let is_active = |placement| matches!(placement, Placement::Assigned | Placement::Local);
        self.limiter().source_ids(is_active).into_iter().collect()
    }

    fn release(&self, sources: &HashSet<SourceId>) {
        let limiter = self.limiter();

        // As in a handover, the series count here until the next rounds have passed.
        for id in waiting_among(&limiter, sources) {
            limiter.export(id, usize::MAX);
        }
    }
}
