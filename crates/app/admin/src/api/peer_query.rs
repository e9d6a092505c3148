//! Sends a request to every cluster node. Nodes that do not respond in time become warnings.

use std::time::Duration;

use axum::body::Bytes;
use cluster::Cluster;
use futures_util::StreamExt as _;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::{Instant, timeout_at};

use crate::{Api, run_on_data_runtime};

/// The number of concurrent requests. Each response may be megabytes in size.
const MAX_CONCURRENT_REQUESTS: usize = 16;
/// The timeout for one node.
const PEER_TIMEOUT: Duration = Duration::from_secs(2);
/// The timeout for all nodes. It is below the CLI's timeout of 5 s (`cli::cluster::client`).
pub const PEER_QUERY_TIMEOUT: Duration = Duration::from_secs(4);

/// The prefix of a warning about a node.
pub(crate) const PARTIAL_PREFIX: &str = "partial response: ";

/// The responses by node, and a warning for each missing one.
type PeerResponses<T> = (Vec<(String, T)>, Vec<String>);

/// Queries the other nodes. `subject` names the requested data in warnings.
pub(crate) async fn query_others<T: DeserializeOwned>(
    api: &Api,
    kind: &'static str,
    body: Bytes,
    subject: &str,
) -> PeerResponses<T> {
    decode_responses(send_requests(api, kind, body, Recipients::OtherNodes).await, subject)
}

/// Queries all nodes, including this one.
pub(crate) async fn query_all<T: DeserializeOwned>(
    api: &Api,
    kind: &'static str,
    body: Bytes,
    subject: &str,
) -> PeerResponses<T> {
    decode_responses(send_requests(api, kind, body, Recipients::AllNodes).await, subject)
}

/// Queries one node, with an empty body.
pub(crate) async fn query_one<T: DeserializeOwned>(
    cluster: &Cluster,
    node: &str,
    kind: &'static str,
) -> Result<T, String> {
    query_one_with(cluster, node, kind, Bytes::new()).await
}

/// Queries one node.
pub(crate) async fn query_one_with<T: DeserializeOwned>(
    cluster: &Cluster,
    node: &str,
    kind: &'static str,
    body: Bytes,
) -> Result<T, String> {
    let deadline = Instant::now() + PEER_TIMEOUT;
    let (_, response) = send_request(cluster.clone(), node.to_owned(), kind, body, deadline).await;

    serde_json::from_slice(&response?).map_err(|error| error.to_string())
}

/// Registers a handler whose request and response are JSON. It runs off the control runtime.
pub(crate) fn serve<Q, R, F>(api: &Api, cluster: &Cluster, kind: &'static str, handler: fn(Api, Q) -> F)
where
    Q: DeserializeOwned + Send + 'static,
    R: Serialize + 'static,
    F: Future<Output = Result<R, String>> + Send + 'static,
{
    // Avoid a reference cycle through the cluster's handler.
    let api = Api { cluster: None, ..api.clone() };

    cluster.on_request(kind, move |body: Bytes| {
        let api = api.clone();
        let data = api.data_runtime.clone();
        let respond = async move {
            let request = serde_json::from_slice(&body).map_err(|error| error.to_string())?;
            let response = handler(api, request).await?;
            serde_json::to_vec(&response).map(Bytes::from).map_err(|error| error.to_string())
        };
        async move {
            run_on_data_runtime(&data, respond).await.unwrap_or_else(|| Err("the request failed".to_owned()))
        }
    });
}

/// Runs a handler of [`serve`] on `node`, which may be this one. It waits for as long as the cluster allows.
pub(crate) async fn call<Q, R, F>(
    api: &Api,
    node: &str,
    kind: &'static str,
    request: Q,
    handler: fn(Api, Q) -> F,
) -> Result<R, String>
where
    Q: Serialize,
    R: DeserializeOwned,
    F: Future<Output = Result<R, String>>,
{
    let Some(cluster) = api.cluster.as_ref().filter(|_| *node != *api.name) else {
        return handler(api.clone(), request).await;
    };

    let body = serde_json::to_vec(&request).map_err(|error| error.to_string())?;
    let response = cluster.request(node, kind, body.into()).await.map_err(|error| error.to_string())?;
    serde_json::from_slice(&response).map_err(|error| error.to_string())
}

fn decode_responses<T: DeserializeOwned>(
    raw: Vec<(String, Result<Bytes, String>)>,
    subject: &str,
) -> PeerResponses<T> {
    let (mut responses, mut warnings) = (Vec::new(), Vec::new());
    for (node, response) in raw {
        match response
            .and_then(|response| serde_json::from_slice(&response).map_err(|error| error.to_string()))
        {
            Ok(response) => responses.push((node, response)),
            Err(error) => warnings.push(format!("{PARTIAL_PREFIX}{node} did not report {subject}: {error}")),
        }
    }
    (responses, warnings)
}

/// Returns the node that a warning is about.
pub(crate) fn node_of_warning(warning: &str) -> &str {
    let message = warning.trim_start_matches(PARTIAL_PREFIX);
    message.split_once(" did not report ").map_or(message, |(node, _)| node)
}

/// The nodes that receive a request.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Recipients {
    AllNodes,
    OtherNodes,
}

async fn send_requests(
    api: &Api,
    kind: &'static str,
    body: Bytes,
    recipients: Recipients,
) -> Vec<(String, Result<Bytes, String>)> {
    let Some(cluster) = &api.cluster else { return Vec::new() };
    let peers = cluster.peers();
    let names: Vec<String> = peers
        .iter()
        .filter(|peer| recipients == Recipients::AllNodes || !peer.is_self)
        .map(|peer| peer.name.clone())
        .collect();
    let deadline = Instant::now() + api.peer_timeout;
    let requests =
        names.into_iter().map(|peer| send_request(cluster.clone(), peer, kind, body.clone(), deadline));
    futures_util::stream::iter(requests).buffer_unordered(MAX_CONCURRENT_REQUESTS).collect().await
}

async fn send_request(
    cluster: Cluster,
    peer: String,
    kind: &'static str,
    body: Bytes,
    deadline: Instant,
) -> (String, Result<Bytes, String>) {
    let deadline = deadline.min(Instant::now() + PEER_TIMEOUT);
    let response = match timeout_at(deadline, cluster.request(&peer, kind, body)).await {
        Ok(response) => response.map_err(|error| error.to_string()),
        Err(_) => Err("request timed out".to_owned()),
    };
    (peer, response)
}
