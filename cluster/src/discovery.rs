//! The interface to peer sources other than DNS (`--cluster.discover-peers`). The caller provides the
//! implementations.

use std::{borrow::Cow, fmt, net::IpAddr};

use async_trait::async_trait;
use net::ErrorKind;

/// A source of peer addresses, queried before each round of dialling.
#[async_trait]
pub trait PeerDiscovery: fmt::Debug + Send + Sync + 'static {
    /// Returns the source's name for messages, such as `k8s`. It must not include arguments, which may
    /// contain secrets.
    fn name(&self) -> &str;

    /// Returns the current peer addresses, with ports where known. Includes this node if the source lists it.
    ///
    /// # Errors
    /// The query failed or its response was invalid. An empty list is not an error here, but the node treats
    /// it as one, because a working source lists at least the node itself.
    async fn peers(&self) -> Result<Vec<(IpAddr, Option<u16>)>, DiscoveryError>;
}

/// An uncached source for the addresses behind a DNS name: the endpoints of a Kubernetes Service.
#[async_trait]
pub trait ServiceEndpoints: fmt::Debug + Send + Sync + 'static {
    /// The current addresses of `host`, ready or not. Empty if they are unknown; DNS is used then. Must
    /// return within a few seconds.
    async fn addresses(&self, host: &str) -> Vec<IpAddr>;
}

/// A failed query of a peer source.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{cause}")]
pub struct DiscoveryError {
    /// The observed failure. Must not contain secrets.
    pub cause: String,
    /// The suggested remedy.
    pub remedy: Cow<'static, str>,
    /// The kind of the cause.
    pub kind: ErrorKind,
}
