//! Collects the data of the HTTP API from this node and its peers. Nodes that do not respond in time become
//! warnings.

use std::fmt;
use std::pin::pin;
use std::time::Duration;

use cluster::{Cluster, PeerCall, PeerError, RequestOf, ResponseOf};
use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout_at};

use crate::{NodeState, blocking};

/// The number of concurrent requests. Each response may be megabytes in size.
const MAX_CONCURRENT_REQUESTS: usize = 16;
/// The timeout for one node.
const PEER_TIMEOUT: Duration = Duration::from_secs(2);
/// The timeout for all nodes. It is below the CLI's timeout of 5 s (`cli::cluster::client`).
pub const PEER_QUERY_TIMEOUT: Duration = Duration::from_secs(4);

/// A call with its handler. This node calls the handler directly, so it needs no cluster and no encoding.
/// The handler reads the state `S`, which includes the [`NodeState`].
pub trait NodeQuery<S = NodeState>: PeerCall + Send + Sync {
    /// Returns this node's response. It may block. In a request of a peer, `state` has no cluster.
    fn respond(
        &self,
        state: &S,
        request: &RequestOf<Self>,
    ) -> impl Future<Output = Result<ResponseOf<Self>, String>> + Send;
}

/// The reason why a query has no result.
pub enum QueryError {
    /// The request is invalid.
    Invalid(String),
    /// This node is busy or out of memory.
    Unavailable(String),
}

/// A node whose data is missing from a result.
#[derive(Clone, Debug)]
pub struct MissingNode {
    /// Its name.
    pub node: String,
    /// The requested data, such as "its targets".
    pub subject: String,
    /// The error of the request.
    pub cause: String,
}

impl MissingNode {
    /// Records that `node` has not reported `subject`.
    pub fn new(node: &str, subject: &str, cause: impl fmt::Display) -> Self {
        Self { node: node.to_owned(), subject: subject.to_owned(), cause: cause.to_string() }
    }
}

impl fmt::Display for MissingNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} did not report {}: {}", self.node, self.subject, self.cause)
    }
}

/// Formats an entry of a response's `warnings` about a missing node.
pub fn partial_warning(missing: &impl fmt::Display) -> String {
    format!("partial response: {missing}")
}

/// The responses by node, and the nodes without one.
pub type Responses<C> = (Vec<(String, ResponseOf<C>)>, Vec<MissingNode>);

/// Responds to the query of peers, on a blocking thread of the data runtime.
pub fn serve<S, Q>(state: &S, cluster: &Cluster, query: Q)
where
    S: AsRef<NodeState> + AsMut<NodeState> + Clone + Send + Sync + 'static,
    Q: NodeQuery<S> + Clone,
{
    let data = &state.as_ref().data_runtime;
    // Avoid a reference cycle through the cluster's handler.
    let mut state = state.clone();
    state.as_mut().cluster = None;

    cluster.calls().serve_blocking(&query.clone(), data, move |request| {
        let mut response = Err(String::new());
        blocking::block_on(
            &state.as_ref().data_runtime,
            pin!(async { response = query.respond(&state, &request).await }),
        );
        Ok(response?)
    });
}

/// Queries all nodes. The response of this node comes first. `subject` names the requested data in warnings.
pub async fn ask_all<S: AsRef<NodeState>, Q: NodeQuery<S>>(
    state: &S,
    query: &Q,
    request: &RequestOf<Q>,
    subject: &str,
) -> Responses<Q> {
    let this_node = state.as_ref();

    // A response may block this task, which must not count against the peers' deadline.
    let own = query.respond(state, request).await;
    let (mut responses, mut missing) = ask_others(this_node, query, request, subject).await;

    match own {
        Ok(response) => responses.insert(0, (this_node.name.to_string(), response)),
        Err(cause) => missing.push(MissingNode::new(&this_node.name, subject, cause)),
    }
    (responses, missing)
}

/// Like [`ask_all`], without this node.
pub async fn ask_others<C: PeerCall>(
    this_node: &NodeState,
    call: &C,
    request: &RequestOf<C>,
    subject: &str,
) -> Responses<C> {
    let Some(cluster) = &this_node.cluster else { return Responses::<C>::default() };
    let deadline = Instant::now() + this_node.peer_timeout;
    let results = Mutex::new(Responses::<C>::default());

    let mut requests: Vec<BoxFuture<'_, ()>> = Vec::new();
    for peer in cluster.peers().iter().filter(|peer| !peer.is_self) {
        let (node, results) = (peer.name.clone(), &results);
        let response = with_timeout(cluster.calls().ask(call, &node, request), deadline);
        requests.push(Box::pin(async move {
            match response.await {
                Ok(response) => results.lock().0.push((node, response)),
                Err(cause) => results.lock().1.push(MissingNode::new(&node, subject, cause)),
            }
        }));
    }

    run_concurrently(requests).await;
    results.into_inner()
}

/// It is not generic, so that the scheduling of the requests is compiled once for all calls.
fn run_concurrently(requests: Vec<BoxFuture<'_, ()>>) -> BoxFuture<'_, ()> {
    Box::pin(futures_util::stream::iter(requests).buffer_unordered(MAX_CONCURRENT_REQUESTS).collect())
}

/// Queries another node, with the timeout for one node.
pub async fn ask_peer<C: PeerCall>(
    cluster: &Cluster,
    call: &C,
    node: &str,
    request: &RequestOf<C>,
) -> Result<ResponseOf<C>, String> {
    with_timeout(cluster.calls().ask(call, node, request), Instant::now() + PEER_TIMEOUT).await
}

/// Queries `node`, which may be this one. It waits for as long as the cluster allows.
pub async fn ask<S: AsRef<NodeState>, Q: NodeQuery<S>>(
    state: &S,
    query: &Q,
    node: &str,
    request: &RequestOf<Q>,
) -> Result<ResponseOf<Q>, String> {
    let this_node = state.as_ref();
    match this_node.cluster.as_ref().filter(|_| *node != *this_node.name) {
        Some(cluster) => cluster.calls().ask(query, node, request).await.map_err(|error| error.to_string()),
        None => query.respond(state, request).await,
    }
}

/// Waits until `deadline`, and at most [`PEER_TIMEOUT`] from the first poll, which sends the request.
async fn with_timeout<T>(
    response: impl Future<Output = Result<T, PeerError>>,
    deadline: Instant,
) -> Result<T, String> {
    match timeout_at(deadline.min(Instant::now() + PEER_TIMEOUT), response).await {
        Ok(response) => response.map_err(|error| error.to_string()),
        Err(_) => Err("request timed out".to_owned()),
    }
}
