//! Collects the data of the HTTP API from this node and its peers. Nodes that do not respond in time become
//! warnings.

use std::fmt;
use std::time::Duration;

use cluster::{Cluster, PeerCall, PeerError, RequestOf, ResponseOf};
use futures_util::StreamExt as _;
use tokio::time::{Instant, timeout_at};

use crate::Api;

/// The number of concurrent requests. Each response may be megabytes in size.
const MAX_CONCURRENT_REQUESTS: usize = 16;
/// The timeout for one node.
const PEER_TIMEOUT: Duration = Duration::from_secs(2);
/// The timeout for all nodes. It is below the CLI's timeout of 5 s (`cli::cluster::client`).
pub const PEER_QUERY_TIMEOUT: Duration = Duration::from_secs(4);

/// A call with its handler. This node calls the handler directly, so it needs no cluster and no encoding.
pub(crate) trait NodeQuery: PeerCall + Send + Sync {
    /// Returns this node's response. It may block. In a request of a peer, `api` has no cluster.
    fn respond(
        &self,
        api: &Api,
        request: &RequestOf<Self>,
    ) -> impl Future<Output = Result<ResponseOf<Self>, String>> + Send;
}

/// A node whose data is missing from a result.
#[derive(Clone, Debug)]
pub(crate) struct MissingNode {
    pub node: String,
    /// The requested data, such as "its targets".
    pub subject: String,
    pub cause: String,
}

impl MissingNode {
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
pub(crate) fn partial_warning(missing: &impl fmt::Display) -> String {
    format!("partial response: {missing}")
}

/// The responses by node, and the nodes without one.
type Responses<C> = (Vec<(String, ResponseOf<C>)>, Vec<MissingNode>);

/// Responds to the query of peers, on a blocking thread of the data runtime.
pub(crate) fn serve<Q: NodeQuery + Clone>(api: &Api, cluster: &Cluster, query: Q) {
    let data = &api.data_runtime;
    // Avoid a reference cycle through the cluster's handler.
    let api = Api { cluster: None, ..api.clone() };

    cluster.calls().serve_blocking(&query.clone(), data, move |request| {
        Ok(api.data_runtime.block_on(query.respond(&api, &request))?)
    });
}

/// Queries all nodes. The response of this node comes first. `subject` names the requested data in warnings.
pub(crate) async fn ask_all<Q: NodeQuery>(
    api: &Api,
    query: &Q,
    request: &RequestOf<Q>,
    subject: &str,
) -> Responses<Q> {
    // A response may block this task, which must not count against the peers' deadline.
    let own = query.respond(api, request).await;
    let (mut responses, mut missing) = ask_others(api, query, request, subject).await;

    match own {
        Ok(response) => responses.insert(0, (api.name.to_string(), response)),
        Err(cause) => missing.push(MissingNode::new(&api.name, subject, cause)),
    }
    (responses, missing)
}

/// Like [`ask_all`], without this node.
pub(crate) async fn ask_others<C: PeerCall>(
    api: &Api,
    call: &C,
    request: &RequestOf<C>,
    subject: &str,
) -> Responses<C> {
    let (mut responses, mut missing) = (Vec::new(), Vec::new());
    let Some(cluster) = &api.cluster else { return (responses, missing) };
    let deadline = Instant::now() + api.peer_timeout;

    let mut requests = Vec::new();
    for peer in cluster.peers().iter().filter(|peer| !peer.is_self) {
        let node = peer.name.clone();
        let response = with_timeout(cluster.calls().ask(call, &node, request), deadline);
        requests.push(async move { (node, response.await) });
    }

    let mut results = futures_util::stream::iter(requests).buffer_unordered(MAX_CONCURRENT_REQUESTS);
    while let Some((node, result)) = results.next().await {
        match result {
            Ok(response) => responses.push((node, response)),
            Err(cause) => missing.push(MissingNode::new(&node, subject, cause)),
        }
    }
    (responses, missing)
}

/// Queries another node, with the timeout for one node.
pub(crate) async fn ask_peer<C: PeerCall>(
    cluster: &Cluster,
    call: &C,
    node: &str,
    request: &RequestOf<C>,
) -> Result<ResponseOf<C>, String> {
    with_timeout(cluster.calls().ask(call, node, request), Instant::now() + PEER_TIMEOUT).await
}

/// Queries `node`, which may be this one. It waits for as long as the cluster allows.
pub(crate) async fn ask<Q: NodeQuery>(
    api: &Api,
    query: &Q,
    node: &str,
    request: &RequestOf<Q>,
) -> Result<ResponseOf<Q>, String> {
    match api.cluster.as_ref().filter(|_| *node != *api.name) {
        Some(cluster) => cluster.calls().ask(query, node, request).await.map_err(|error| error.to_string()),
        None => query.respond(api, request).await,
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
