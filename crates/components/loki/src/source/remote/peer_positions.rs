//! Copies the positions of the other nodes, so that any node can resume any log after a crash or a restart
//! of the whole cluster. The first node to start owns all logs, and has no peer to query then.
//!
//! A position may cover lines that are still in the peer's queue, and a crashed peer may never return. A copy
//! is therefore used only after the peer has responded to the next poll, when it has had time to send them.

use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use cluster::{CallRejection, Cluster, Json, Peer, PeerCall, PeerError};
use futures_util::future::join_all;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout};

use super::position_store::{LogNames, PositionReport, PositionStore, Revision};

/// How often each peer is queried. It exceeds the default `batch_wait` of `loki.write`. A crash repeats the
/// lines of up to two intervals.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// A large cluster polls less often, so that a node sends one request in this time on average.
const TIME_PER_REQUEST: Duration = Duration::from_millis(50);
/// How long the start of a log waits for the first report of a peer.
const FIRST_REPORT_TIMEOUT: Duration = Duration::from_secs(2);

/// The name and the encoded cursor of some logs.
pub(super) type ReportedPositions = Vec<(String, String)>;

/// Returns the positions that have changed since a revision, or all of them.
struct GetPositions {
    component: String,
    names: LogNames,
}

impl PeerCall for GetPositions {
    const KIND: &str = "log.positions";
    type Request = Json<Option<Revision>>;
    type Response = Json<PositionReport>;

    fn scope(&self) -> Option<String> {
        Some(match self.names {
            LogNames::Keys => self.component.clone(),
            LogNames::GroupedKeys => format!("{} grouped", self.component),
        })
    }
}

/// Serves this node's positions, and polls those of its peers.
pub(super) struct PeerPositions {
    cluster: Cluster,
    call: GetPositions,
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
    /// The positions of that report, unless it was the first of a run.
    unconfirmed: ReportedPositions,
    is_being_polled: bool,
    /// Whether the start of a log has waited for its first report.
    was_awaited: bool,
}

struct PeerResponse {
    peer: String,
    result: Result<PositionReport, PeerError>,
}

impl PeerPositions {
    pub fn start(
        cluster: Cluster,
        component: &str,
        names: LogNames,
        store: &Arc<Mutex<PositionStore>>,
    ) -> Self {
        let call = GetPositions { component: component.to_owned(), names };
        let store = Arc::downgrade(store);
        cluster.calls().serve_on(&call, &Handle::current(), move |known| {
            std::future::ready(report(&store, known, names))
        });

        Self {
            cluster,
            call,
            members: Arc::default(),
            peers: HashMap::new(),
            polls: JoinSet::new(),
            next_poll: Instant::now(),
        }
    }

    /// Returns how the reports name the logs.
    pub const fn names(&self) -> LogNames {
        self.call.names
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
                let request = request(&self.cluster, &self.call, name.clone(), None);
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
                let request = request(&self.cluster, &self.call, name.clone(), peer.revision);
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

    /// Returns the positions that apply after a response. After a failure, the next poll requests them again.
    fn record(&mut self, PeerResponse { peer, result }: PeerResponse) -> ReportedPositions {
        let Some(state) = self.peers.get_mut(&peer) else { return Vec::new() };

        match result {
            Ok(PositionReport { revision, positions }) => {
                if state.revision.replace(revision).is_some_and(|known| known.is_same_run(revision)) {
                    return std::mem::replace(&mut state.unconfirmed, positions);
                }
                // A restart needs the stored positions at once.
                state.unconfirmed.clear();
                positions
            }
            Err(error) => {
                tracing::debug!(peer, %error, "failed to copy the log positions of a peer");
                Vec::new()
            }
        }
    }
}

fn request(
    cluster: &Cluster,
    call: &GetPositions,
    peer: String,
    known: Option<Revision>,
) -> impl Future<Output = PeerResponse> + use<> {
    let response = cluster.calls().ask(call, &peer, &known);
    async { PeerResponse { peer, result: response.await } }
}

fn report(
    store: &Weak<Mutex<PositionStore>>,
    known: Option<Revision>,
    names: LogNames,
) -> Result<PositionReport, CallRejection> {
    Ok(store.upgrade().ok_or("the component has stopped")?.lock().report(known, names))
}
