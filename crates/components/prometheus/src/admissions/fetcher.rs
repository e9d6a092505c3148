//! Fetches the admitted series of sources that this node has acquired, from all nodes that may have them.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use cluster::{Cluster, PeerError};
use futures_util::future::{join, join_all};
use model::flow::{Consume, Downstream as _, Samples};
use model::source_state::{SourceId, StateRole};
use parking_lot::Mutex;
use tokio::sync::watch;

use super::calls::{Fetch, FetchPredecessors, Restore};
use super::record::Record;
use super::succession::Successor;

/// How long a round collects sources. The keys of a lost node arrive together, and then share their requests.
const COLLECTION_TIME: Duration = Duration::from_millis(20);
/// How long an unresponsive peer can delay a first scrape. It offers its series when it responds again.
const FETCH_TIMEOUT: Duration = Duration::from_secs(2);

/// The limits between which the records of predecessors move.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Succession {
    /// The name of the limit that has them on any node.
    holder: String,
    /// The name of the limit on this node that gets them.
    recipient: String,
}

/// The sources that are fetched together.
#[derive(Default)]
struct Round {
    /// By the name of their limit.
    sources: BTreeMap<String, Vec<SourceId>>,
    successors: BTreeMap<Succession, Vec<Successor>>,
    /// Dropped when the round has ended.
    running: watch::Sender<()>,
}

#[derive(Default)]
struct Rounds {
    /// The round that still collects sources.
    open: Option<Round>,
    /// The latest unfinished round of each key.
    pending: HashMap<u64, watch::Receiver<()>>,
}

/// Fetches the admissions for the keys of one claim domain.
pub(crate) struct Fetcher {
    cluster: Cluster,
    rounds: Arc<Mutex<Rounds>>,
}

impl Fetcher {
    pub(crate) fn new(cluster: Cluster) -> Self {
        Self { cluster, rounds: Arc::default() }
    }

    /// Starts to fetch the admissions of a source for the limits with these names.
    pub(crate) fn fetch(&self, source: SourceId, limits: Vec<String>) {
        for name in limits {
            self.add_to_round(source.key, |round| round.sources.entry(name).or_default().push(source));
        }
    }

    /// Starts to fetch the admissions that the limits named `holder` have for the predecessor of a target.
    /// The limit named `recipient` gets them.
    pub(crate) fn fetch_predecessor(&self, successor: Successor, holder: &str, recipient: &str) {
        let succession = Succession { holder: holder.to_owned(), recipient: recipient.to_owned() };
        self.add_to_round(successor.source.key, |round| {
            round.successors.entry(succession).or_default().push(successor)
        });
    }

    fn add_to_round(&self, key: u64, add: impl FnOnce(&mut Round)) {
        let mut rounds = self.rounds.lock();
        if rounds.open.is_none() {
            attribution::spawn(run_round(self.cluster.clone(), self.rounds.clone()));
        }

        let round = rounds.open.get_or_insert_default();
        add(round);

        let running = round.running.subscribe();
        rounds.pending.insert(key, running);
    }

    /// Returns a future that ends with the running fetch of a key, if there is one.
    pub(crate) fn pending(&self, key: u64) -> Option<impl Future<Output = ()> + Send + use<>> {
        let mut running = self.rounds.lock().pending.get(&key)?.clone();

        Some(async move {
            // Nothing is ever sent, so this fails when the round ends.
            let _ = running.changed().await;
        })
    }
}

/// Returns the names of the `prometheus.limit` components behind `sink`.
pub(crate) fn limits_behind(sink: &dyn Consume<Samples>) -> Vec<String> {
    let mut names: Vec<String> = Vec::new();

    sink.for_each_state((), |state| {
        let id = state.name();
        if state.role() == Some(StateRole::SeriesLimit) && !names.iter().any(|name| name == id) {
            names.push(id.to_owned());
        }
    });
    names
}

async fn run_round(cluster: Cluster, rounds: Arc<Mutex<Rounds>>) {
    tokio::time::sleep(COLLECTION_TIME).await;
    let Some(round) = rounds.lock().open.take() else { return };

    // This node is included, because it can hold the backup of the previous owner.
    let members = cluster.peers();
    let nodes: Vec<&str> = members.iter().map(|member| member.name.as_str()).collect();

    let mut of_sources = Vec::new();
    for (limit, sources) in &round.sources {
        let responses = cluster.calls().ask_each(&Fetch { limit: limit.clone() }, &nodes, sources);
        of_sources.push(restore_responses(&cluster, limit, &nodes, responses));
    }

    let mut of_predecessors = Vec::new();
    for (Succession { holder, recipient }, successors) in &round.successors {
        let responses =
            cluster.calls().ask_each(&FetchPredecessors { limit: holder.clone() }, &nodes, successors);
        of_predecessors.push(restore_responses(&cluster, recipient, &nodes, responses));
    }

    let requests = join(join_all(of_sources), join_all(of_predecessors));
    if tokio::time::timeout(FETCH_TIMEOUT, requests).await.is_err() {
        tracing::debug!("timed out fetching admitted series; starting the targets without them");
    }

    let finished = round.running.subscribe();
    rounds.lock().pending.retain(|_, running| !running.same_channel(&finished));
}

/// Passes the records from each node to the limit named `recipient`, as they arrive.
async fn restore_responses(
    cluster: &Cluster,
    recipient: &str,
    nodes: &[&str],
    responses: Vec<impl Future<Output = Result<Vec<Record>, PeerError>>>,
) {
    let mut restoring = Vec::new();

    for (node, response) in nodes.iter().zip(responses) {
        restoring.push(async move {
            if let Err(error) = async { restore(cluster, recipient, response.await?).await }.await {
                tracing::debug!(peer = %node, %error, "failed to fetch admitted series");
            }
        });
    }
    join_all(restoring).await;
}

async fn restore(cluster: &Cluster, recipient: &str, records: Vec<Record>) -> Result<(), PeerError> {
    if records.is_empty() {
        return Ok(());
    }

    // The limit can be another component, which accepts records as if a peer had offered them.
    cluster.calls().ask(&Restore { limit: recipient.to_owned() }, cluster.node_name(), &records).await
}
