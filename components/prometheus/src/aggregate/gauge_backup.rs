//! Keeps a copy of a node's [`GaugeRecord`] on one peer, which ends the results if the node loses both its
//! storage and their rule.

use std::sync::Arc;
use std::time::Duration;

use aggregate::GaugeRecord;
use bytes::Bytes;
use cluster::Cluster;
use component::Setup;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::admissions::{Audience, Copies, CopySender, PIECE_BYTES};

/// How long a node that stops tries to delete its copy.
const DELETION_TIMEOUT: Duration = Duration::from_secs(1);

/// The copy of this node, and those that it holds for its peers.
pub(super) struct GaugeBackup {
    held: Arc<Copies>,
    /// `None` once the copy must be deleted.
    pieces: watch::Sender<Option<Vec<Bytes>>>,
    task: JoinHandle<()>,
}

impl GaugeBackup {
    pub(super) fn start(cluster: &Cluster, setup: &Setup) -> Self {
        let held = Copies::open(cluster, setup, format!("aggregate.gauges {}", setup.id()));
        let (pieces, pieces_rx) = watch::channel(Some(Vec::new()));

        let task = attribution::spawn(send_copies(CopySender::new(&held, Audience::Successor), pieces_rx));
        Self { held, pieces, task }
    }

    /// Sets the content of the next copy.
    pub(super) fn replace(&self, record: Option<&GaugeRecord>) {
        let pieces = record.into_iter().flat_map(|record| record.encode_results(PIECE_BYTES));
        self.pieces.send_replace(Some(pieces.map(Bytes::from).collect()));
    }

    /// Removes the copies of the processes that are no longer members, and returns them.
    pub(super) fn take_lost(&self) -> Vec<GaugeRecord> {
        let mut records = Vec::new();

        for (process, pieces) in self.held.pieces_of_lost_peers() {
            records.extend(pieces.iter().filter_map(|piece| GaugeRecord::decode(piece)));
            self.held.remove(&process);
        }

        self.held.expire();
        records
    }

    /// Deletes the copy, because the results have ended or moved to other nodes.
    pub(super) async fn close(mut self) {
        self.pieces.send_replace(None);

        // A copy that remains causes no more than needless markers.
        let _ = tokio::time::timeout(DELETION_TIMEOUT, &mut self.task).await;
    }
}

impl Drop for GaugeBackup {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn send_copies(mut sender: CopySender, mut pieces: watch::Receiver<Option<Vec<Bytes>>>) {
    loop {
        let Some(current) = pieces.borrow().clone() else { break };
        let interval = sender.replace(&current).await;

        // Only the deletion interrupts the wait, which limits the traffic.
        let _ = tokio::time::timeout(interval, pieces.wait_for(Option::is_none)).await;
    }

    sender.replace(&[]).await;
}
