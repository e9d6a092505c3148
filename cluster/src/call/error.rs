//! The errors of peer calls: [`CallRejection`] for the handler, and [`PeerError`] for the requester.

use std::fmt::Display;

use super::kinds;
use crate::transport::{
    frame::MAX_BODY_BYTES,
    rpc::{MAX_PENDING, REQUEST_TIMEOUT},
};

/// The remedy for a peer that needs a protocol that this release lacks.
pub const UPGRADE_STEP: &str = "run the same release on all nodes; nodes older than 2.0.0 must be upgraded to 2.0.0 \
    first, or the whole cluster stopped and started on the same storage";

/// The reason that a call failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PeerError {
    /// No live node has this name.
    #[error("no live cluster node is named \"{0}\"")]
    UnknownPeer(String),
    /// There is no stream to the peer at the moment.
    #[error("no stream to the cluster node \"{0}\" is currently open")]
    NotConnected(String),
    /// The request or its response exceeds [`MAX_BODY_BYTES`].
    #[error("{0} bytes exceed the limit of {MAX_BODY_BYTES} for a message between cluster nodes")]
    TooLarge(usize),
    /// No response arrived within [`REQUEST_TIMEOUT`].
    #[error("the request to the cluster node timed out after {} s", REQUEST_TIMEOUT.as_secs())]
    TimedOut,
    /// Too many requests are outstanding.
    #[error("{MAX_PENDING} requests to cluster nodes are already pending")]
    Busy,
    /// The peer returned an error.
    #[error("the cluster node returned an error: {0}")]
    Rejected(CallRejection),
    /// The response could not be decoded, or the request could not be encoded.
    #[error(transparent)]
    Malformed(#[from] Malformed),
    /// The node has shut down.
    #[error("the cluster node has shut down")]
    Stopped,
}

impl PeerError {
    /// Classifies the error that the peer returned. Returns `None` if the peer did not return one.
    #[must_use]
    pub fn rejection_kind(&self) -> Option<RejectionKind> {
        match self {
            Self::Rejected(rejection) => Some(rejection.kind),
            _ => None,
        }
    }
}

/// The reason that a body could not be encoded or decoded.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Malformed(String);

impl Malformed {
    /// Creates the error from its cause.
    pub fn new(cause: impl Display) -> Self {
        Self(cause.to_string())
    }
}

/// The error that a node returns instead of a response. A message converts to one of
/// [`RejectionKind::Other`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct CallRejection {
    pub(crate) kind: RejectionKind,
    pub(crate) message: String,
}

/// Why a peer returned an error instead of a response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RejectionKind {
    /// The peer has never had a handler for the request.
    NoHandler,
    /// The peer's component does not use clustering.
    NotClustered,
    /// The peer cannot read this version of the request.
    Unsupported,
    /// Only the message describes the error.
    Other,
}

impl CallRejection {
    /// The rejection of a component that does not use clustering.
    #[must_use]
    pub fn not_clustered() -> Self {
        Self { kind: RejectionKind::NotClustered, message: "clustering is disabled".to_owned() }
    }

    /// The rejection of a request in a version that this release cannot read. The node logs [`UPGRADE_STEP`].
    #[must_use]
    pub fn unsupported() -> Self {
        let message = "this node does not support this version of the request".to_owned();
        Self { kind: RejectionKind::Unsupported, message }
    }

    pub(crate) fn no_handler(kind: &str) -> Self {
        let message = format!("this node has no handler for requests of kind \"{kind}\"");
        Self { kind: RejectionKind::NoHandler, message }
    }

    /// Returns whether the sender of the rejected request needs a protocol that this release lacks.
    pub(crate) fn needs_upgrade(&self, scoped_kind: &str) -> bool {
        match self.kind {
            RejectionKind::Unsupported => true,
            RejectionKind::NoHandler => !kinds::is_implemented(scoped_kind),
            RejectionKind::NotClustered | RejectionKind::Other => false,
        }
    }
}

impl From<String> for CallRejection {
    fn from(message: String) -> Self {
        Self { kind: RejectionKind::Other, message }
    }
}

impl From<&str> for CallRejection {
    fn from(message: &str) -> Self {
        message.to_owned().into()
    }
}

impl From<Malformed> for CallRejection {
    fn from(Malformed(message): Malformed) -> Self {
        message.into()
    }
}
