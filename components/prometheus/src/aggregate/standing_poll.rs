//! Queries the [`Standing`](super::standing::Standing) of peers if the component has no clustering.
//!
//! With clustering, the responses to partials include it. Without, a new node needs it too: its totals within
//! a scrape have a second writer if it has joined a minority.

use std::sync::Arc;
use std::time::Duration;

use aggregate::Participation;
use bytes::Bytes;
use cluster::Cluster;
use futures_util::future::join_all;
use parking_lot::Mutex;
use tokio::task::JoinHandle;

use super::standing::PeerReports;

/// The time between two polls, and the timeout of each request.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The responses. Any other one, such as an empty one, reports nothing.
const ESTABLISHED: Bytes = Bytes::from_static(&[1]);
const STRANDED: Bytes = Bytes::from_static(&[2]);

/// What the component shares with the handler and the task.
#[derive(Default)]
struct PollState {
    /// `None` while the component needs no majority, or has clustering.
    own: Option<Participation>,
    peers: PeerReports,
}

/// Polls and responds until it is dropped.
pub(super) struct StandingPoll {
    state: Arc<Mutex<PollState>>,
    task: JoinHandle<()>,
}

impl StandingPoll {
    pub(super) fn start(cluster: &Cluster, component_id: &str) -> Self {
        let kind = format!("aggregate.standing {component_id}");
        let state = Arc::<Mutex<PollState>>::default();

        let weak = Arc::downgrade(&state);
        cluster.on_request(&kind, move |_| {
            let response = match weak.upgrade().and_then(|state| state.lock().own) {
                Some(Participation::Established) => ESTABLISHED,
                Some(Participation::Stranded) => STRANDED,
                _ => Bytes::new(),
            };
            std::future::ready(Ok(response))
        });

        let task = attribution::spawn(poll(cluster.clone(), kind, state.clone()));
        Self { state, task }
    }

    /// Sets what this node reports. With `None`, it neither reports nor polls.
    pub(super) fn publish(&self, own: Option<Participation>) {
        self.state.lock().own = own;
    }

    /// Returns the result of the last poll.
    pub(super) fn reports(&self) -> PeerReports {
        self.state.lock().peers
    }
}

impl Drop for StandingPoll {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn poll(cluster: Cluster, kind: String, state: Arc<Mutex<PollState>>) {
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;

        // An established node relies on its own voters.
        let is_needed = state.lock().own.is_some_and(|own| own != Participation::Established);
        let reports = if is_needed { query_peers(&cluster, &kind).await } else { PeerReports::default() };

        state.lock().peers = reports;
    }
}

async fn query_peers(cluster: &Cluster, kind: &str) -> PeerReports {
    let members = cluster.peers();
    let peers = members.iter().filter(|peer| !peer.is_self);

    let requests = peers
        .map(|peer| tokio::time::timeout(POLL_INTERVAL, cluster.request(&peer.name, kind, Bytes::new())));
    let responses: Vec<Bytes> = join_all(requests).await.into_iter().flatten().flatten().collect();

    PeerReports {
        has_established: responses.contains(&ESTABLISHED),
        has_stranded: responses.contains(&STRANDED),
    }
}
