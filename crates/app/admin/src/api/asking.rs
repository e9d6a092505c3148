//! Sends a request to every cluster node. Nodes that do not respond in time become warnings.

use std::time::Duration;

use axum::body::Bytes;
use cluster::Cluster;
use futures_util::StreamExt as _;
use serde::de::DeserializeOwned;
use tokio::time::{Instant, timeout_at};

use crate::Api;

/// The number of concurrent requests. Each response may be megabytes in size.
const ASKED_AT_ONCE: usize = 16;
/// The timeout for one node.
const PATIENCE_FOR_ONE: Duration = Duration::from_secs(2);
/// The timeout for all nodes. It is below the CLI's timeout of 5 s (`cli::cluster::client`).
pub const PATIENCE: Duration = Duration::from_secs(4);

/// The prefix of a warning about a node.
pub(crate) const PARTIAL: &str = "partial response: ";

/// The responses by node, and a warning for each missing one.
type Answers<T> = (Vec<(String, T)>, Vec<String>);

/// Queries the other nodes. `what` names the requested data in warnings.
pub(crate) async fn others<T: DeserializeOwned>(
    api: &Api,
    kind: &'static str,
    question: Bytes,
    what: &str,
) -> Answers<T> {
    read(ask(api, kind, question, false).await, what)
}

/// Queries all nodes, including this one.
pub(crate) async fn all<T: DeserializeOwned>(
    api: &Api,
    kind: &'static str,
    question: Bytes,
    what: &str,
) -> Answers<T> {
    read(ask(api, kind, question, true).await, what)
}

fn read<T: DeserializeOwned>(raw: Vec<(String, Result<Bytes, String>)>, what: &str) -> Answers<T> {
    let (mut answers, mut warnings) = (Vec::new(), Vec::new());
    for (node, answer) in raw {
        match answer.and_then(|answer| serde_json::from_slice(&answer).map_err(|error| error.to_string())) {
            Ok(answer) => answers.push((node, answer)),
            Err(error) => warnings.push(format!("{PARTIAL}{node} did not report {what}: {error}")),
        }
    }
    (answers, warnings)
}

async fn ask(
    api: &Api,
    kind: &'static str,
    question: Bytes,
    self_too: bool,
) -> Vec<(String, Result<Bytes, String>)> {
    let Some(cluster) = &api.cluster else { return Vec::new() };
    let peers = cluster.peers();
    let asked: Vec<String> =
        peers.iter().filter(|peer| self_too || !peer.is_self).map(|peer| peer.name.clone()).collect();
    let end = Instant::now() + api.patience;
    let asking = asked.into_iter().map(|peer| ask_one(cluster.clone(), peer, kind, question.clone(), end));
    futures_util::stream::iter(asking).buffer_unordered(ASKED_AT_ONCE).collect().await
}

async fn ask_one(
    cluster: Cluster,
    peer: String,
    kind: &'static str,
    question: Bytes,
    end: Instant,
) -> (String, Result<Bytes, String>) {
    let end = end.min(Instant::now() + PATIENCE_FOR_ONE);
    let answer = match timeout_at(end, cluster.request(&peer, kind, question)).await {
        Ok(answer) => answer.map_err(|error| error.to_string()),
        Err(_) => Err("request timed out".to_owned()),
    };
    (peer, answer)
}
