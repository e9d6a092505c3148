//! Collects from all nodes their views of some keys.

use cluster::ownership::Owner;
use cluster::{Cluster, PeerCall, StatusReader};
use scrape::TargetRegistry;

use crate::ownership::{self, View};
use crate::peer_query::{self, MissingNode, NodeQuery};
use crate::{NodeState, target_json};

/// The body of the peer request: pairs of claim domain and key.
pub type ViewRequest = Vec<(String, u64)>;

/// Returns a node's view of each key.
#[derive(Clone)]
pub(crate) struct Views {
    /// `None` without a cluster.
    status: Option<StatusReader>,
}

impl PeerCall for Views {
    const KIND: &str = "views";
    type Request = cluster::Json<ViewRequest>;
    type Response = cluster::Json<Vec<Option<View>>>;
}

impl NodeQuery for Views {
    async fn respond(&self, this_node: &NodeState, keys: &ViewRequest) -> Result<Vec<Option<View>>, String> {
        match &self.status {
            Some(status) => Ok(views(status, &this_node.targets, &this_node.name, keys).await),
            None => Ok(Vec::new()),
        }
    }
}

impl Views {
    pub fn new(this_node: &NodeState) -> Self {
        Self { status: this_node.cluster.as_ref().map(Cluster::status) }
    }
}

/// Returns this node's view of each key, or `null` if it is unknown. Owned keys include their targets'
/// status.
async fn views(
    status: &StatusReader,
    target_registry: &TargetRegistry,
    node_name: &str,
    keys: &ViewRequest,
) -> Vec<Option<View>> {
    let owners = status.owners_of(keys.clone()).await;
    let view = |(key, owner): (&(String, u64), Option<Owner>)| {
        let mut view = ownership::view(node_name, &owner?);
        if view.is_held() {
            view.targets = Some(target_json::scraped(target_registry, &key.0, key.1));
        }
        Some(view)
    };
    keys.iter().zip(owners).map(view).collect()
}

/// How all nodes, this node included, see the keys.
pub async fn query_views(
    this_node: &NodeState,
    keys: &ViewRequest,
) -> (Vec<Vec<Option<View>>>, Vec<MissingNode>) {
    let (responses, warnings) =
        peer_query::ask_all(this_node, &Views::new(this_node), keys, "its view of the target").await;
    (responses.into_iter().map(|(_, views)| views).collect(), warnings)
}
