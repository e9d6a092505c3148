//! [`PeerCalls`], which sends and serves [`PeerCall`]s from any task. A request travels over the peer's
//! stream, or goes directly to this node's own handler.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::join_all;
use tokio::{runtime::Handle, task::JoinHandle};

use super::status::Status;
use crate::{
    call::{Body, CallRejection, Malformed, PeerCall, PeerError, RequestOf, ResponseOf, scoped_kind},
    ownership::Name,
    transport::{frame::MAX_BODY_BYTES, stream::Transport},
};

/// Sends requests to nodes by name, and registers the handlers of this node. It does not keep the node
/// running.
#[derive(Clone)]
pub struct PeerCalls {
    pub(super) me: Name,
    pub(super) transport: Arc<Transport>,
    pub(super) status: Arc<Status>,
}

impl PeerCalls {
    /// Sets or replaces the handler of `call`. The codec and the handler run on the runtime that sends
    /// heartbeats, so they must do little work.
    pub fn serve<C, H, F>(&self, call: &C, handler: H)
    where
        C: PeerCall,
        H: Fn(RequestOf<C>) -> F + Send + Sync + 'static,
        F: Future<Output = Result<ResponseOf<C>, CallRejection>> + Send + 'static,
    {
        let handler = Arc::new(handler);
        self.transport
            .handlers
            .set(&scoped_kind(call), move |body| respond::<C, H, F>(handler.clone(), body));
    }

    /// Like [`Self::serve`], with the codec and the handler in a task of `runtime`.
    pub fn serve_on<C, H, F>(&self, call: &C, runtime: &Handle, handler: H)
    where
        C: PeerCall,
        H: Fn(RequestOf<C>) -> F + Send + Sync + 'static,
        F: Future<Output = Result<ResponseOf<C>, CallRejection>> + Send + 'static,
    {
        let handler = Arc::new(handler);
        let runtime = runtime.clone();

        self.transport.handlers.set(&scoped_kind(call), move |body| {
            join_handler(runtime.spawn(respond::<C, H, F>(handler.clone(), body)))
        });
    }

    /// Like [`Self::serve`], with the codec and the handler on a blocking thread of `runtime`.
    pub fn serve_blocking<C, H>(&self, call: &C, runtime: &Handle, handler: H)
    where
        C: PeerCall,
        H: Fn(RequestOf<C>) -> Result<ResponseOf<C>, CallRejection> + Send + Sync + 'static,
    {
        let handler = Arc::new(handler);
        let runtime = runtime.clone();

        self.transport.handlers.set(&scoped_kind(call), move |body| {
            let handler = handler.clone();
            join_handler(runtime.spawn_blocking(move || {
                let response = handler(C::Request::decode(body)?)?;
                Ok(C::Response::encode(&response)?)
            }))
        });
    }

    /// Sends a request to `node`, which may be this one, and waits at most [`crate::REQUEST_TIMEOUT`] for the
    /// response. The request is encoded at once, and sent when the future is first polled.
    ///
    /// # Errors
    /// See [`PeerError`].
    pub fn ask<C: PeerCall>(
        &self,
        call: &C,
        node: &str,
        request: &RequestOf<C>,
    ) -> impl Future<Output = Result<ResponseOf<C>, PeerError>> + Send + use<C> {
        self.clone().ask_encoded::<C>(node.to_owned(), scoped_kind(call), C::Request::encode(request))
    }

    /// Like [`Self::ask`], with one future for each of `nodes`. The request is encoded only once.
    pub fn ask_each<C: PeerCall>(
        &self,
        call: &C,
        nodes: &[&str],
        request: &RequestOf<C>,
    ) -> Vec<impl Future<Output = Result<ResponseOf<C>, PeerError>> + Send + use<C>> {
        let kind = scoped_kind(call);
        let body = C::Request::encode(request);

        let ask = |node: &&str| self.clone().ask_encoded::<C>((*node).to_owned(), kind.clone(), body.clone());
        nodes.iter().map(ask).collect()
    }

    /// Like [`Self::ask`], for all other live nodes at once. Returns the results by node name.
    pub fn ask_others<C: PeerCall>(
        &self,
        call: &C,
        request: &RequestOf<C>,
    ) -> impl Future<Output = Vec<(String, Result<ResponseOf<C>, PeerError>)>> + Send + use<C> {
        let kind = scoped_kind(call);
        let body = C::Request::encode(request);

        let peers = self.status.peers();
        let others = peers.iter().filter(|peer| !peer.is_self).map(|peer| peer.name.clone());
        let requests = others.map(|node| {
            let response = self.clone().ask_encoded::<C>(node.clone(), kind.clone(), body.clone());
            async move { (node, response.await) }
        });
        join_all(requests)
    }

    async fn ask_encoded<C: PeerCall>(
        self,
        node: String,
        kind: String,
        body: Result<Bytes, Malformed>,
    ) -> Result<ResponseOf<C>, PeerError> {
        let response = self.request(&node, &kind, body?).await?;
        Ok(C::Response::decode(response)?)
    }

    async fn request(&self, node: &str, kind: &str, body: Bytes) -> Result<Bytes, PeerError> {
        if body.len() > MAX_BODY_BYTES {
            return Err(PeerError::TooLarge(body.len()));
        }

        if node == &*self.me {
            return self.transport.handlers.handle(kind, body).await.map_err(PeerError::Rejected);
        }

        match self.transport.pool.request(node, kind, body) {
            Err(PeerError::NotConnected(name)) if !self.is_known(node) => Err(PeerError::UnknownPeer(name)),
            sent => sent?.response().await,
        }
    }

    fn is_known(&self, node: &str) -> bool {
        self.status.peers().iter().any(|known| known.name == node)
    }
}

async fn respond<C, H, F>(handler: Arc<H>, body: Bytes) -> Result<Bytes, CallRejection>
where
    C: PeerCall,
    H: Fn(RequestOf<C>) -> F,
    F: Future<Output = Result<ResponseOf<C>, CallRejection>>,
{
    let request = C::Request::decode(body)?;
    let response = handler(request).await?;
    Ok(C::Response::encode(&response)?)
}

/// Waits for a handler that runs on another runtime.
async fn join_handler(task: JoinHandle<Result<Bytes, CallRejection>>) -> Result<Bytes, CallRejection> {
    task.await.unwrap_or_else(|error| {
        Err(if error.is_cancelled() { "the node is shutting down" } else { "the request failed" }.into())
    })
}
