//! Fetches the admitted series of sources that this node has acquired, from all nodes that may have them.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cluster::{Cluster, RequestError};
use component::Component as _;
use futures_util::future::join_all;
use model::flow::{Consume, Downstream as _, Samples};
use model::source_state::SourceId;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::record::encode_id;
use super::recovery::Request;
use super::succession::Successor;
use crate::limit::Limit;

/// How long a round collects sources. The keys of a lost node arrive together, and then share their requests.
const COLLECTION_TIME: Duration = Duration::from_millis(20);
/// How long an unresponsive peer can delay a first scrape. It offers its series when it responds again.
const FETCH_TIMEOUT: Duration = Duration::from_secs(2);

/// A request to all nodes, whose responses are records.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Query {
    kind: String,
    /// The name of the limit on this node that gets the records.
    recipient: String,
}

/// The sources that are fetched together.
#[derive(Default)]
struct Round {
    /// The body of each request.
    wanted: BTreeMap<Query, Vec<u8>>,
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
            let query = Query { kind: Request::Fetch.kind(&name), recipient: name };
            self.add_to_round(source.key, query, encode_id(source));
        }
    }

    /// Starts to fetch the admissions that the limits named `holder` have for the predecessor of a target.
    /// The limit named `recipient` gets them.
    pub(crate) fn fetch_predecessor(&self, successor: Successor, holder: &str, recipient: &str) {
        let query = Query { kind: Request::Predecessors.kind(holder), recipient: recipient.to_owned() };
        self.add_to_round(successor.source.key, query, successor.encode());
    }

    fn add_to_round(&self, key: u64, query: Query, item: impl Iterator<Item = u8>) {
        let mut rounds = self.rounds.lock();
        if rounds.open.is_none() {
            attribution::spawn(run_round(self.cluster.clone(), self.rounds.clone()));
        }

        let round = rounds.open.get_or_insert_default();
        round.wanted.entry(query).or_default().extend(item);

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

    sink.for_each_queue((), |queue| {
        let Some(id) = queue.source_state().map(|state| state.name()) else { return };

        // The ID of a component in a module starts with that of the module.
        let is_limit = id.rsplit('/').next().is_some_and(|local_id| local_id.starts_with(Limit::NAME));
        if is_limit && !names.iter().any(|name| name == id) {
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
    let mut requests = Vec::new();
    for (query, body) in &round.wanted {
        requests.extend(members.iter().map(|member| fetch_from(&cluster, &member.name, query, body)));
    }

    if tokio::time::timeout(FETCH_TIMEOUT, join_all(requests)).await.is_err() {
        tracing::debug!("timed out fetching admitted series; starting the targets without them");
    }

    let finished = round.running.subscribe();
    rounds.lock().pending.retain(|_, running| !running.same_channel(&finished));
}

async fn fetch_from(cluster: &Cluster, node: &str, query: &Query, body: &[u8]) {
    if let Err(error) = try_fetch_from(cluster, node, query, body).await {
        tracing::debug!(peer = %node, %error, "failed to fetch admitted series");
    }
}

async fn try_fetch_from(
    cluster: &Cluster,
    node: &str,
    query: &Query,
    body: &[u8],
) -> Result<(), RequestError> {
    let records = cluster.request(node, &query.kind, Bytes::copy_from_slice(body)).await?;

    // The limit can be another component, which accepts records as if a peer had offered them.
    if !records.is_empty() {
        cluster.request(cluster.node_name(), &Request::Series.kind(&query.recipient), records).await?;
    }
    Ok(())
}
