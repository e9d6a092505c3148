//! Reaches the dead-letter queues of running collectors through the API of any node.

use std::time::Duration;

use admin::DeadLetterStatus;
use anyhow::{Result, ensure};
use bytes::Bytes;
use clap::Args;
use http::Method;
use serde::{Deserialize, Serialize};

use super::discover::Filter;
use crate::cli::cluster::client::ClientArgs;
use crate::cli::cluster_key::ClusterKey;

const PATH: &str = "/api/v1/cluster/dead-letters";
/// Longer than a node waits for its peers.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// The collector that a command applies to, with the other nodes of its cluster.
#[derive(Args)]
pub struct Server {
    /// The running collector, or any node of its cluster: HOST, HOST:PORT, or the URL of its UI
    #[arg(long, default_value = "127.0.0.1:12345", value_name = "HOST:PORT|URL", env = "COLLECTOR_SERVER")]
    server: String,
    #[command(flatten)]
    key: ClusterKey,
}

/// Dead-letter queues, in the format of `--output json`.
#[derive(Default, Serialize, Deserialize)]
pub struct Listing {
    pub queues: Vec<DeadLetterStatus>,
    /// One for each node or selected name that is missing.
    #[serde(default)]
    pub warnings: Vec<String>,
}

#[derive(Deserialize)]
struct ApiResponse {
    data: Listing,
    #[serde(default)]
    warnings: Vec<String>,
}

impl Server {
    /// Returns the selected queues of all nodes.
    pub async fn list(&self, filter: &Filter) -> Result<Listing> {
        self.request(Method::GET, PATH, filter).await
    }

    /// Like [`Self::list`], and starts a replay of each queue that has none running.
    pub async fn start_replay(&self, filter: &Filter) -> Result<Listing> {
        self.request(Method::POST, &format!("{PATH}/replay"), filter).await
    }

    async fn request(&self, method: Method, path: &str, filter: &Filter) -> Result<Listing> {
        let query = url::form_urlencoded::Serializer::new(String::new())
            .extend_pairs(filter.component.iter().map(|id| ("component", id)))
            .extend_pairs(filter.endpoint.iter().map(|name| ("endpoint", name)))
            .finish();
        let path = if query.is_empty() { path.to_owned() } else { format!("{path}?{query}") };

        let client = ClientArgs::for_server(&self.server).with_key(&self.key);
        let ApiResponse { data, mut warnings } =
            client.send(method, &path, Bytes::new(), REQUEST_TIMEOUT).await?;

        ensure!(
            !data.queues.is_empty() || query.is_empty(),
            "no running endpoint matches --component and --endpoint; run `collector queue dead-letters` \
             without them to see the names"
        );

        let has_component = |id: &String| data.queues.iter().any(|queue| queue.id.component == *id);
        let has_endpoint = |name: &String| data.queues.iter().any(|queue| queue.id.endpoint == *name);
        let components = filter.component.iter().filter(|id| !has_component(id));
        let endpoints = filter.endpoint.iter().filter(|name| !has_endpoint(name));
        warnings
            .extend(components.chain(endpoints).map(|name| format!("{name:?} matches no running endpoint")));

        Ok(Listing { warnings, ..data })
    }
}
