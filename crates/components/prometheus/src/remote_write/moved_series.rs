//! Ends the series of a target that moves to a node with other external labels.
//!
//! The next owner writes different series, so queries would count the target twice for five minutes. Only the
//! previous owner has the labels for the staleness markers.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Weak};
use std::time::{Duration, SystemTime};

use cluster::{Cluster, Json, Peer, PeerCall, State};
use model::flow::{Consume as _, Downstream as _, Samples};
use model::source_state::{SourceId, SourceState};
use model::{Batch, Labels, Layout, Slot, SlotPart};
use parking_lot::Mutex;
use sink::Outputs;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

/// Queries ignore a series after this time even without a marker.
const LOOKBACK: Duration = Duration::from_secs(300);
/// How often the labels are compared while the members stay the same. A file can change them.
const COMPARE_INTERVAL: Duration = Duration::from_secs(30);

/// Returns the hash of a writer's external labels, or nothing if the writer has stopped.
struct GetLabels {
    component: String,
}

impl PeerCall for GetLabels {
    const KIND: &str = "remote_write.labels";
    type Request = ();
    type Response = Json<Option<u64>>;

    fn scope(&self) -> Option<String> {
        Some(self.component.clone())
    }
}

/// A process and its configuration.
type PeerVersion = (String, SystemTime, String);

/// The series of the latest slot of a target.
struct LatestSlot {
    slot: Slot,
    /// The timestamp of their markers.
    end: i64,
    layouts: Vec<Arc<Layout>>,
    expires_at: Instant,
}

/// The series that a writer may have to end.
pub(super) struct MovedSeries {
    call: GetLabels,
    cluster: Cluster,
    outputs: Arc<Outputs<Samples>>,
    /// The hash of the external labels. A notification starts a comparison.
    labels: watch::Sender<u64>,
    /// Whether the writer has external labels, and no peer is known to have the same.
    is_tracking: AtomicBool,
    /// The peers that are known to have other labels.
    differing: Mutex<BTreeSet<PeerVersion>>,
    /// By source and target, for the targets that this node has scraped within [`LOOKBACK`]. The layouts are
    /// shared with the scrapes.
    latest: Mutex<HashMap<SourceId, BTreeMap<u64, LatestSlot>>>,
    /// The entries of `latest` that have moved, each with its source, until the next comparison has finished.
    undecided: Mutex<Vec<(u64, LatestSlot)>>,
}

impl MovedSeries {
    /// Starts to compare the labels with those of the peers, until the result is dropped.
    pub(super) fn start(cluster: &Cluster, id: &str, outputs: Arc<Outputs<Samples>>) -> Arc<Self> {
        let (labels, changes) = watch::channel(Labels::default().stable_hash());
        let moved = Arc::new(Self {
            call: GetLabels { component: id.to_owned() },
            cluster: cluster.clone(),
            outputs,
            labels,
            is_tracking: AtomicBool::new(false),
            differing: Mutex::default(),
            latest: Mutex::default(),
            undecided: Mutex::default(),
        });

        let weak = Arc::downgrade(&moved);
        cluster.calls().serve(&moved.call, move |()| {
            std::future::ready(Ok(weak.upgrade().map(|moved| *moved.labels.borrow())))
        });
        component::spawn(follow_peers(Arc::downgrade(&moved), cluster.clone(), changes));
        moved
    }

    pub(super) fn set_labels(&self, labels: &BTreeMap<String, String>) {
        let labels: Labels = labels.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
        let hash = labels.stable_hash();

        if *self.labels.borrow() != hash {
            self.differing.lock().clear();
            self.labels.send_replace(hash);
        }
    }

    /// Remembers the series of a batch whose source can move.
    pub(super) fn record(&self, batch: &Batch) {
        let is_tracked = |slot: &Slot| slot.is_assigned && slot.part != SlotPart::StartZeros;
        let Some(slot) = batch.slot.filter(|slot| self.is_tracking.load(Relaxed) && is_tracked(slot)) else {
            return;
        };

        let new = || LatestSlot { slot, end: 0, layouts: Vec::new(), expires_at: Instant::now() + LOOKBACK };
        let mut sources = self.latest.lock();
        let targets = sources.entry(SourceId { key: batch.source, replica: slot.replica }).or_default();
        let latest = targets.entry(slot.target).or_insert_with(new);
        if latest.slot.start != slot.start {
            *latest = new();
        }

        if !batch.has_only_markers() {
            latest.end = latest.end.max(end_of(batch, slot));
            latest.layouts.push(batch.layout.clone());
        }
    }

    /// Forgets the targets that have ended, or that this node has lost without a handover.
    pub(super) fn sweep(&self) {
        let now = Instant::now();
        self.latest.lock().retain(|_, targets| {
            targets.retain(|_, latest| latest.expires_at > now && !latest.layouts.is_empty());
            !targets.is_empty()
        });
    }

    /// Queries the peers until one has the same labels, which is the first in most clusters.
    async fn compare(&self, labels: u64, peers: &BTreeSet<PeerVersion>) {
        let moved = std::mem::take(&mut *self.undecided.lock());
        let mut differing = BTreeSet::new();
        let mut is_unique = labels != Labels::default().stable_hash();

        for peer in peers {
            if !is_unique {
                break;
            }
            match self.cluster.calls().ask(&self.call, &peer.0, &()).await {
                Ok(Some(theirs)) if theirs == labels => is_unique = false,
                Ok(Some(_)) => drop(differing.insert(peer.clone())),
                Ok(None) | Err(_) => {}
            }
        }

        *self.differing.lock() = differing;
        self.is_tracking.store(is_unique, Relaxed);
        if !is_unique {
            self.latest.lock().clear();
        }
        if self.differs_from_all_peers() {
            self.end(moved);
        }
    }

    /// Whether no node can continue this node's series. A marker in a series that continues would be a gap.
    fn differs_from_all_peers(&self) -> bool {
        let peers = self.cluster.peers();
        let mut others =
            peers.iter().filter(|peer| !peer.is_self && peer.state != State::Terminating).peekable();
        let differing = self.differing.lock();

        others.peek().is_some() && others.all(|peer| differing.contains(&version(peer)))
    }

    fn end(&self, moved: Vec<(u64, LatestSlot)>) {
        for (source, LatestSlot { end, layouts, .. }) in moved {
            layouts.into_iter().for_each(|layout| self.outputs.consume(Batch::markers(source, layout, end)));
            self.outputs.flush_all(());
        }
    }
}

impl SourceState for MovedSeries {
    fn name(&self) -> &str {
        &self.call.component
    }

    fn export(&self, source: SourceId, _: usize) -> Option<Vec<u8>> {
        let targets = self.latest.lock().remove(&source)?;
        let moved = targets.into_values().map(|latest| (source.key, latest));

        if self.differs_from_all_peers() {
            self.end(moved.collect());
        } else {
            // A node that has just joined takes targets before it has been compared.
            self.undecided.lock().extend(moved);
            self.labels.send_modify(|_| {});
        }
        None
    }

    fn import(&self, _: SourceId, _: Option<&[u8]>) {}
}

/// Returns the last moment before the next samples of a source. Queries then see the old series until the new
/// ones begin, and a target that returns at once is not out of order.
fn end_of(batch: &Batch, slot: Slot) -> i64 {
    let start = if slot.part == SlotPart::Window { batch.timestamp } else { slot.start };
    let own_timestamps = batch.timestamps.iter().flat_map(|timestamps| timestamps.iter().copied());
    let newest = own_timestamps.fold(batch.timestamp, i64::max);

    (start + slot.interval.min(LOOKBACK.as_millis() as i64) - 1).max(newest.saturating_add(1))
}

fn version(peer: &Peer) -> PeerVersion {
    (peer.name.clone(), peer.started, peer.config_hash.clone())
}

fn versions(peers: &[Peer]) -> BTreeSet<PeerVersion> {
    peers.iter().filter(|peer| !peer.is_self).map(version).collect()
}

/// Compares the labels whenever they or the members change.
async fn follow_peers(moved: Weak<MovedSeries>, cluster: Cluster, mut labels: watch::Receiver<u64>) {
    while let Some(moved) = moved.upgrade() {
        let hash = *labels.borrow_and_update();
        let compared = versions(&cluster.peers());
        moved.compare(hash, &compared).await;
        drop(moved);

        let members_changed = async {
            cluster.wait_for_peer().await;
            let mut peers = cluster.peers();
            while versions(&peers) == compared {
                cluster.peers_changed(&peers).await;
                peers = cluster.peers();
            }
        };
        tokio::select! {
            // It fails once the writer is gone.
            _ = labels.changed() => {}
            _ = timeout(COMPARE_INTERVAL, members_changed), if hash != Labels::default().stable_hash() => {}
        }
    }
}
