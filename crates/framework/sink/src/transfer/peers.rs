//! The recipients of a transfer: finding the corresponding endpoint on another node, and sending it frames.

use std::time::Duration;

use bytes::Bytes;
use cluster::{Cluster, PeerError, State};
use transfer::{NodeName, Peers, Reply, SendError, SettingsHash};

use super::calls::{GetSettings, ListEndpoints, SendFrame};
use crate::endpoint_key::EndpointKey;
use crate::endpoint_spec::Backlog;

/// How long a transfer that has run out of recipients waits for a lost node.
const RETURN_WINDOW: Duration = Duration::from_secs(30);

/// The remaining nodes, as recipients for one endpoint.
pub(super) struct ClusterPeers {
    pub cluster: Cluster,
    pub component: String,
    pub key: EndpointKey,
    /// The router that accepts the backlog on a node without this endpoint.
    pub router: Option<EndpointKey>,
    /// All endpoints of the component on this node.
    pub own_keys: Vec<EndpointKey>,
    /// The nodes that may receive the backlog, unless all may.
    pub allowed: Option<Vec<NodeName>>,
    pub backlog: Backlog,
}

impl Peers for ClusterPeers {
    /// The key of the endpoint or the router on that node.
    type Route = EndpointKey;

    fn nodes(&self) -> Vec<NodeName> {
        if !self.backlog.allows_all(&self.cluster) {
            return Vec::new();
        }

        let peers = self.cluster.peers();
        let is_allowed = |name: &str| self.allowed.as_ref().is_none_or(|nodes| nodes.contains(&name.into()));
        let others = peers.iter().filter(|peer| !peer.is_self && is_allowed(&peer.name));

        // A viewer may be unable to deliver for now, but the alternative is to lose the data.
        let has_participant = others.clone().any(|peer| peer.state == State::Participant);
        let state = if has_participant { State::Participant } else { State::Viewer };
        others.filter(|peer| peer.state == state).map(|peer| peer.name.as_str().into()).collect()
    }

    fn expects_return(&self) -> bool {
        // A node that keeps running can transfer later.
        self.allowed.is_none()
            && self.backlog.allows_all(&self.cluster)
            && self.cluster.lost_nodes().iter().any(|node| node.ago < RETURN_WINDOW)
    }

    fn next_owners(&self, source: u64) -> Vec<NodeName> {
        let next_owners = self.cluster.next_owners();
        let of_source = next_owners.get(&source).into_iter();
        of_source.flat_map(|next| next.new_owner.iter().chain(&next.proposed)).cloned().collect()
    }

    async fn connect(&self, node: &str) -> Result<EndpointKey, SendError> {
        let call = ListEndpoints { component: self.component.clone() };
        let other_keys =
            self.cluster.calls().ask(&call, node, &()).await.map_err(|error| send_error(&error))?;

        self.key.counterpart(&self.own_keys, &other_keys).or(self.router).ok_or_else(|| {
            let cause =
                "the node has no corresponding endpoint; give the endpoint the same `name` on all nodes";
            SendError::Permanent(cause.to_owned())
        })
    }

    async fn settings(&self, node: &str, key: &EndpointKey) -> Result<Option<SettingsHash>, SendError> {
        let call = GetSettings { component: self.component.clone(), key: *key };

        match self.cluster.calls().ask(&call, node, &()).await {
            Ok(settings) => Ok(Some(settings)),
            // The endpoint has no such settings.
            Err(PeerError::Rejected(_)) => Ok(None),
            Err(error) => Err(send_error(&error)),
        }
    }

    async fn send(&self, node: &str, key: &EndpointKey, frame: Bytes) -> Result<Reply, SendError> {
        let call = SendFrame { component: self.component.clone(), key: *key };
        self.cluster.calls().ask(&call, node, &frame).await.map_err(|error| send_error(&error))
    }
}

fn send_error(error: &PeerError) -> SendError {
    match error {
        PeerError::NotConnected(_) | PeerError::TimedOut | PeerError::Busy => {
            SendError::Temporary(error.to_string())
        }
        _ => SendError::Permanent(error.to_string()),
    }
}
