//! The error of untyped requests, for callers that do not use [`PeerCall`](super::PeerCall) yet.

use super::{PeerError, Rejection, RejectionKind};

/// The reason that an untyped request failed. See [`PeerError`].
#[allow(missing_docs)]
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RequestError {
    #[error("{}", PeerError::UnknownPeer(.0.clone()))]
    UnknownPeer(String),
    #[error("{}", PeerError::NotConnected(.0.clone()))]
    NotConnected(String),
    #[error("{}", PeerError::TooLarge(*.0))]
    TooLarge(usize),
    #[error("{}", PeerError::TimedOut)]
    TimedOut,
    #[error("{}", PeerError::Busy)]
    Busy,
    #[error("the cluster node returned an error: {0}")]
    Failed(String),
    #[error("{}", PeerError::Stopped)]
    Stopped,
}

impl RequestError {
    /// See [`PeerError::rejection_kind`].
    #[must_use]
    pub fn rejection_kind(&self) -> Option<RejectionKind> {
        let Self::Failed(message) = self else { return None };
        Some(Rejection::without_code(message.clone()).kind)
    }
}

impl From<PeerError> for RequestError {
    fn from(error: PeerError) -> Self {
        match error {
            PeerError::UnknownPeer(node) => Self::UnknownPeer(node),
            PeerError::NotConnected(node) => Self::NotConnected(node),
            PeerError::TooLarge(length) => Self::TooLarge(length),
            PeerError::TimedOut => Self::TimedOut,
            PeerError::Busy => Self::Busy,
            PeerError::Rejected(rejection) => Self::Failed(rejection.message),
            PeerError::Malformed(error) => Self::Failed(error.to_string()),
            PeerError::Stopped => Self::Stopped,
        }
    }
}
