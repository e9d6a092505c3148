//! Copies the positions of the other nodes, so that any node can resume any log after a crash or a restart
//! of the whole cluster. The first node to start owns all logs, and has no peer to query then.

use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use cluster::{Cluster, Peer, RequestError};
use futures_util::future::join_all;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout};

use super::position_store::{PositionReport, PositionStore, Revision};

/// How often each peer is queried, and thus the period whose lines are repeated.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// A large cluster polls less often, so that a node sends one request in this time on average.
const TIME_PER_REQUEST: Duration = Duration::from_millis(50);
/// How long the start of a log waits for the first report of a peer.
const FIRST_REPORT_TIMEOUT: Duration = Duration::from_secs(2);

/// The key and the encoded cursor of some logs.
pub(super) type ReportedPositions = Vec<(String, String)>;

/// Serves this node's positions, and polls those of its peers.
pub(super) struct PeerPositions {
    cluster: Cluster,
    kind: String,
    /// The member list that `peers` reflects.
    members: Arc<Vec<Peer>>,
    peers: HashMap<String, PeerState>,
    polls: JoinSet<PeerResponse>,
    next_poll: Instant,
}

#[derive(Default)]
struct PeerState {
    /// The revision of its last report.
    revision: Option<Revision>,
    is_being_polled: bool,
    /// Whether the start of a log has waited for its first report.
    was_awaited: bool,
}

struct PeerResponse {
    peer: String,
    result: Result<Bytes, RequestError>,
}

impl PeerPositions {
    pub fn start(cluster: Cluster, component: &str, store: &Arc<Mutex<PositionStore>>) -> Self {
        let kind = format!("log.positions {component}");

        // The handler runs on the runtime that sends heartbeats.
        let (store, runtime) = (Arc::downgrade(store), Handle::current());
        cluster.on_request(&kind, move |request: Bytes| {
            let store = store.clone();
            let task = runtime.spawn(async move { respond(&store, &request) });
            async move { task.await.map_err(|error| error.to_string())? }
        });

        Self {
            cluster,
            kind,
            members: Arc::default(),
            peers: HashMap::new(),
            polls: JoinSet::new(),
            next_poll: Instant::now(),
        }
    }

    /// Waits for the next report. Cancel-safe.
    pub async fn next_report(&mut self) -> ReportedPositions {
        loop {
            tokio::select! {
                Some(Ok(response)) = self.polls.join_next() => {
                    self.peers.entry(response.peer.clone()).and_modify(|peer| peer.is_being_polled = false);
                    return self.record(response);
                }
                () = sleep_until(self.next_poll) => self.poll_peers(),
            }
        }
    }

    /// Returns the positions of the peers that have not reported yet. A peer delays only one call.
    pub async fn first_reports(&mut self) -> ReportedPositions {
        self.update_members();

        let mut requests = Vec::new();
        for (name, peer) in &mut self.peers {
            if peer.revision.is_none() && !std::mem::replace(&mut peer.was_awaited, true) {
                let request = request(self.cluster.clone(), self.kind.clone(), name.clone(), None);
                requests.push(timeout(FIRST_REPORT_TIMEOUT, request));
            }
        }

        let responses = join_all(requests).await;
        responses.into_iter().flatten().flat_map(|response| self.record(response)).collect()
    }

    fn poll_peers(&mut self) {
        self.update_members();
        self.next_poll = Instant::now() + POLL_INTERVAL.max(TIME_PER_REQUEST * self.peers.len() as u32);

        for (name, peer) in &mut self.peers {
            if !std::mem::replace(&mut peer.is_being_polled, true) {
                let request = request(self.cluster.clone(), self.kind.clone(), name.clone(), peer.revision);
                self.polls.spawn(attribution::inherit(request));
            }
        }
    }

    fn update_members(&mut self) {
        let members = self.cluster.peers();
        if Arc::ptr_eq(&members, &self.members) {
            return;
        }

        let mut previous = std::mem::take(&mut self.peers);
        for member in members.iter().filter(|member| !member.is_self) {
            self.peers.insert(member.name.clone(), previous.remove(&member.name).unwrap_or_default());
        }

        self.members = members;
    }

    /// Returns the positions in a response. After a failure, the next poll requests them again.
    fn record(&mut self, PeerResponse { peer, result }: PeerResponse) -> ReportedPositions {
        let Some(state) = self.peers.get_mut(&peer) else { return Vec::new() };

        let report = match result {
            Ok(body) => serde_json::from_slice::<PositionReport>(&body).map_err(|error| error.to_string()),
            Err(error) => Err(error.to_string()),
        };

        match report {
            Ok(PositionReport { revision, positions }) => {
                state.revision = Some(revision);
                positions
            }
            Err(error) => {
                tracing::debug!(peer, error, "failed to copy the log positions of a peer");
                Vec::new()
            }
        }
    }
}

async fn request(cluster: Cluster, kind: String, peer: String, known: Option<Revision>) -> PeerResponse {
    let body = serde_json::to_vec(&known).unwrap_or_default();
    let result = cluster.request(&peer, &kind, body.into()).await;

    PeerResponse { peer, result }
}

fn respond(store: &Weak<Mutex<PositionStore>>, request: &[u8]) -> Result<Bytes, String> {
    let known: Option<Revision> = serde_json::from_slice(request).map_err(|error| error.to_string())?;
    let report = store.upgrade().ok_or("the component has stopped")?.lock().report(known);

    serde_json::to_vec(&report).map(Bytes::from).map_err(|error| error.to_string())
}
