//! The peer requests of a transfer: finding the corresponding endpoint on another node, and sending it
//! frames.

use std::time::Duration;

use bytes::Bytes;
use cluster::{Cluster, RequestError, State};
use transfer::{NodeName, Peers, Reply, SendError, SettingsHash};

use crate::endpoint_key::EndpointKey;

/// How long a transfer that has run out of recipients waits for a lost node.
const RETURN_WINDOW: Duration = Duration::from_secs(30);

/// The kinds of a component's peer requests.
#[derive(Clone)]
pub(super) struct RequestKinds {
    pub component: String,
}

impl RequestKinds {
    pub fn new(component: &str) -> Self {
        Self { component: component.to_owned() }
    }

    /// Lists the [`EndpointKey`]s of the component.
    pub fn endpoints(&self) -> String {
        format!("queue.endpoints {}", self.component)
    }

    /// Lets a node test its way to the receiver; see `probe`.
    pub fn probe(&self) -> String {
        format!("queue.probe {}", self.component)
    }

    /// Carries a frame.
    pub fn stream(&self, key: EndpointKey) -> String {
        format!("queue.stream {} {:016x}", self.component, key.identity)
    }

    /// Returns the [`SettingsHash`] of an endpoint as a little-endian u64.
    pub fn settings(&self, key: EndpointKey) -> String {
        format!("queue.settings {} {:016x}", self.component, key.identity)
    }
}

/// The remaining nodes, as recipients for one endpoint.
pub(super) struct ClusterPeers {
    pub cluster: Cluster,
    pub kinds: RequestKinds,
    pub key: EndpointKey,
    /// The router that accepts the backlog on a node without this endpoint.
    pub router: Option<EndpointKey>,
    /// All endpoints of the component on this node.
    pub own_keys: Vec<EndpointKey>,
    /// The nodes that may receive the backlog, unless all may.
    pub allowed: Option<Vec<NodeName>>,
}

impl Peers for ClusterPeers {
    /// The key of the endpoint or the router on that node.
    type Route = EndpointKey;

    fn nodes(&self) -> Vec<NodeName> {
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
        self.allowed.is_none() && self.cluster.lost_nodes().iter().any(|node| node.ago < RETURN_WINDOW)
    }

    fn next_owners(&self, source: u64) -> Vec<NodeName> {
        let next_owners = self.cluster.next_owners();
        let of_source = next_owners.get(&source).into_iter();
        of_source.flat_map(|next| next.new_owner.iter().chain(&next.proposed)).cloned().collect()
    }

    async fn connect(&self, node: &str) -> Result<EndpointKey, SendError> {
        let body = self.cluster.request(node, &self.kinds.endpoints(), Bytes::new()).await;
        let other_keys = EndpointKey::decode_list(&body.map_err(|error| send_error(&error))?);

        self.key.counterpart(&self.own_keys, &other_keys).or(self.router).ok_or_else(|| {
            let cause =
                "the node has no corresponding endpoint; give the endpoint the same `name` on all nodes";
            SendError::Permanent(cause.to_owned())
        })
    }

    async fn settings(&self, node: &str, key: &EndpointKey) -> Result<Option<SettingsHash>, SendError> {
        match self.cluster.request(node, &self.kinds.settings(*key), Bytes::new()).await {
            Ok(body) => Ok(body.first_chunk().map(|bytes| SettingsHash(u64::from_le_bytes(*bytes)))),
            // The endpoint has no such settings.
            Err(RequestError::Failed(_)) => Ok(None),
            Err(error) => Err(send_error(&error)),
        }
    }

    async fn send(&self, node: &str, key: &EndpointKey, frame: Bytes) -> Result<Reply, SendError> {
        let response = self.cluster.request(node, &self.kinds.stream(*key), frame).await;
        let response = response.map_err(|error| send_error(&error))?;
        Reply::decode(&response)
            .ok_or_else(|| SendError::Permanent("the node sent an invalid response".to_owned()))
    }
}

fn send_error(error: &RequestError) -> SendError {
    match error {
        RequestError::NotConnected(_) | RequestError::TimedOut | RequestError::Busy => {
            SendError::Temporary(error.to_string())
        }
        _ => SendError::Permanent(error.to_string()),
    }
}
