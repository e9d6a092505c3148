//! What a running node knows about its components, its targets and its data, and the requests that collect
//! this from all nodes. The API, `explain` and `plan` build on it.

pub mod advice;
pub mod blocking;
pub mod failure_causes;
pub mod flows;
pub mod listing;
pub mod live_debugging;
pub mod log_sources;
pub mod numbers;
pub mod origin;
pub mod ownership;
pub mod peer_query;
pub mod selector;
pub mod target_json;
pub mod target_labels;
pub mod topology;
pub mod views;

use std::sync::Arc;
use std::time::Duration;

use prometheus_components::inspection::Inspection;
use prometheus_components::remote_write::sent::WriterRegistry;

use flows::Flows;

/// Registers the handlers for the peer requests of this crate.
pub fn register_peer_handlers(this_node: &NodeState, cluster: &cluster::Cluster) {
    peer_query::serve(this_node, cluster, flows::NodeFlows);
    peer_query::serve(this_node, cluster, listing::SearchTargets);
    peer_query::serve(this_node, cluster, log_sources::LogSources);
    peer_query::serve(this_node, cluster, views::Views::new(this_node));
}

/// Cloneable handles to the state of this node.
#[derive(Clone)]
pub struct NodeState {
    /// This node's name.
    pub name: Arc<str>,
    /// The components.
    pub controller: runtime::Controller,
    /// The cluster, if clustering is on.
    pub cluster: Option<cluster::Cluster>,
    /// The timeout for peer requests. UI pages use less than [`peer_query::PEER_QUERY_TIMEOUT`].
    pub peer_timeout: Duration,
    /// Targets of all scraping components.
    pub targets: scrape::TargetRegistry,
    /// The components whose input counts as sent.
    pub writers: WriterRegistry,
    /// The state of monitors and limits.
    pub inspection: Inspection,
    /// The flow history of the last half hour.
    pub flows: Flows,
    /// The runtime for slow work.
    pub data_runtime: tokio::runtime::Handle,
}

impl AsRef<Self> for NodeState {
    fn as_ref(&self) -> &Self {
        self
    }
}

impl AsMut<Self> for NodeState {
    fn as_mut(&mut self) -> &mut Self {
        self
    }
}
