//! Sends requests to nodes from any task, over a peer's stream or to this node's own handlers, and waits for
//! the response.

use std::sync::Arc;

use bytes::Bytes;

use crate::{
    node::status::Status,
    ownership::Name,
    transport::{frame::MAX_BODY_BYTES, rpc::RequestError, stream::Transport},
};

/// Sends requests to nodes by name.
#[derive(Clone)]
pub(in crate::node) struct Requests {
    pub(super) me: Name,
    pub(super) transport: Arc<Transport>,
    pub(super) status: Arc<Status>,
}

impl Requests {
    pub(in crate::node) async fn request(
        &self,
        peer: &str,
        kind: &str,
        body: Bytes,
    ) -> Result<Bytes, RequestError> {
        if body.len() > MAX_BODY_BYTES {
            return Err(RequestError::TooLarge(body.len()));
        }

        if peer == &*self.me {
            return self.transport.handlers.handle(kind, body).await.map_err(RequestError::Failed);
        }

        match self.transport.pool.request(peer, kind, body) {
            Err(RequestError::NotConnected(name)) if !self.is_known(peer) => {
                Err(RequestError::UnknownPeer(name))
            }
            sent => sent?.response().await,
        }
    }

    fn is_known(&self, peer: &str) -> bool {
        self.status.peers().iter().any(|known| known.name == peer)
    }
}
