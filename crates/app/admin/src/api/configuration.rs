//! `/api/v1/config`: the running configuration and the flags of any node, with secrets masked.

use std::collections::BTreeMap;
use std::path::PathBuf;

use axum::Json;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use cluster::PeerCall;
use node_state::peer_query::{self, MissingNode, NodeQuery};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::{Api, error_response, respond_on_data_runtime, success};

/// The effective value of a command-line flag.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub struct Flag {
    /// The name without dashes.
    pub name: String,
    /// The value, with secrets masked.
    pub value: String,
    /// Where the value comes from.
    pub source: FlagSource,
}

/// The origin of a flag's value.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum FlagSource {
    /// The command line.
    CommandLine,
    /// A `COLLECTOR_*` variable.
    Environment,
    /// The flag is not set.
    Default,
}

/// A file of the configuration, or an imported module.
#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct SourceFile {
    pub name: String,
    /// The text, with each byte of a secret replaced by `x`.
    pub text: String,
}

/// Everything that configures a node.
#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct NodeConfiguration {
    pub node: String,
    pub version: String,
    /// The hash of the unmasked configuration and its modules. `None` if none is running.
    pub hash: Option<String>,
    pub flags: Vec<Flag>,
    pub files: Vec<SourceFile>,
}

/// The files that a node has last tried to load, and the outcome.
#[derive(Debug, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ConfigurationStatus {
    /// The node's name.
    pub node: String,
    /// The value of `--revision`, or empty.
    pub revision: String,
    /// The hash of the file or directory, without modules. `None` if it could not be read.
    pub source_hash: Option<String>,
    /// The hashes of the imported files and directories.
    pub imports: BTreeMap<PathBuf, String>,
    /// Why they are not running, or not completely.
    pub error: Option<String>,
}

/// Why another node's configuration is missing.
#[derive(Debug)]
pub(crate) enum Unavailable {
    UnknownNode,
    /// The node did not respond. Contains a description.
    NoResponse(String),
}

/// The query of a request.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct ConfigurationQuery {
    node: String,
}

/// Returns a node's configuration.
#[derive(Clone)]
pub(crate) struct Configuration;

impl PeerCall for Configuration {
    const KIND: &str = "configuration";
    type Request = ();
    type Response = cluster::Json<NodeConfiguration>;
}

impl NodeQuery<Api> for Configuration {
    async fn respond(&self, api: &Api, (): &()) -> Result<NodeConfiguration, String> {
        Ok(local(api))
    }
}

/// Returns only the flags, which is cheap enough to request from every node.
#[derive(Clone)]
pub(crate) struct Flags;

impl PeerCall for Flags {
    const KIND: &str = "flags";
    type Request = ();
    type Response = cluster::Json<Vec<Flag>>;
}

impl NodeQuery<Api> for Flags {
    async fn respond(&self, api: &Api, (): &()) -> Result<Vec<Flag>, String> {
        Ok(api.flags.to_vec())
    }
}

/// Handles `/api/v1/config`.
pub(crate) async fn get(State(api): State<Api>, Query(query): Query<ConfigurationQuery>) -> Response {
    let data = api.data_runtime.clone();
    let response = async move {
        match of_node(&api, &query.node).await {
            Ok(configuration) => Json(success(json!(configuration), Vec::new())).into_response(),
            Err(Unavailable::UnknownNode) => {
                let error = format!("there is no node {:?}; /api/v0/web/peers lists the nodes", query.node);
                error_response(StatusCode::NOT_FOUND, "not_found", &error)
            }
            Err(Unavailable::NoResponse(error)) => {
                error_response(StatusCode::SERVICE_UNAVAILABLE, "unavailable", &error)
            }
        }
    };
    respond_on_data_runtime(&data, response).await
}

/// Handles `/api/v1/config/status`.
pub(crate) async fn status(State(api): State<Api>) -> Response {
    let load = api.controller.loads().borrow().clone();
    let revision = api.flags.iter().find(|flag| flag.name == "revision");
    let status = ConfigurationStatus {
        node: api.name.to_string(),
        revision: revision.map(|flag| flag.value.clone()).unwrap_or_default(),
        source_hash: load.attempted_hash,
        imports: load.attempted_imports,
        error: load.error,
    };
    Json(success(json!(status), Vec::new())).into_response()
}

/// Returns the members of a cluster, with configuration hashes that include the modules.
pub(crate) fn comparable_peers(cluster: &cluster::Cluster) -> Vec<cluster::Peer> {
    let mut peers = cluster.peers().to_vec();
    for peer in &mut peers {
        peer.config_hash.clone_from(&peer.full_config_hash);
    }
    peers
}

/// Returns this node's configuration.
pub(crate) fn local(api: &Api) -> NodeConfiguration {
    let sources = api.controller.sources();
    // The name of an imported module can be a URL with credentials.
    let files = sources.iter().map(|(name, text)| SourceFile {
        name: syntax::redact_urls(name).into_owned(),
        text: text.to_owned(),
    });

    NodeConfiguration {
        node: api.name.to_string(),
        version: crate::VERSION.to_owned(),
        hash: api.controller.config_hash(),
        flags: api.flags.to_vec(),
        files: files.collect(),
    }
}

/// Returns the configuration of the node with this name. An empty name selects this node.
pub(crate) async fn of_node(api: &Api, node: &str) -> Result<NodeConfiguration, Unavailable> {
    if node.is_empty() || node == &*api.name {
        return Ok(local(api));
    }

    let cluster = api.cluster.as_ref().filter(|cluster| cluster.peers().iter().any(|peer| peer.name == node));
    let cluster = cluster.ok_or(Unavailable::UnknownNode)?;

    peer_query::ask_peer(cluster, &Configuration, node, &()).await.map_err(|error| {
        Unavailable::NoResponse(MissingNode::new(node, "its configuration", error).to_string())
    })
}

/// Returns the flags of the other nodes, and warnings for those that did not respond.
pub(crate) async fn flags_of_peers(api: &Api) -> (Vec<(String, Vec<Flag>)>, Vec<MissingNode>) {
    peer_query::ask_others(api, &Flags, &(), "its flags").await
}
