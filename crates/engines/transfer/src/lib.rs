//! Moves the queue of a node that leaves its cluster to the remaining nodes, for all signals.
//!
//! Sources advance once their data is on disk. The queue is then the only copy, and the node may never start
//! again with the same storage. [`ship`] therefore sends the queue in its record format, and a [`Receiver`]
//! on each remaining node adds it to that node's queue, which restores the order if the signal needs one.
//!
//! The caller provides the transport through [`Peers`]. The tests of `remote_write` and `sink` also cover
//! this crate, with their payloads.

mod confirmation;
mod deadline;
mod destination;
mod frame;
mod link;
mod receiver;
mod shipment;
#[cfg(test)]
mod tests;
mod window;

use std::sync::Arc;

use bytes::Bytes;
use delivery::MalformedRecord;

pub use destination::Router;
#[doc(hidden)]
pub use frame::fuzz_frame;
pub use frame::{FrameWriter, Reply, decode_letters, encode_letters};
pub use receiver::{ReceiveError, Receiver};
pub use shipment::{Shipped, ship};

/// The name of a node.
pub type NodeName = Arc<str>;

/// Identifies the settings with which an endpoint changes the payloads that it sends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct SettingsHash(pub u64);

/// The nodes that can accept a backlog.
pub trait Peers: Sync {
    /// The address of an endpoint on one node.
    type Route: Send + Sync;

    /// Returns the other nodes that stay in the cluster.
    fn nodes(&self) -> Vec<NodeName>;

    /// Returns whether a node that [`Peers::nodes`] lacks may return soon, as after a stall or a crash.
    fn expects_return(&self) -> bool {
        false
    }

    /// Returns the nodes that take over `source`, in order of preference.
    fn next_owners(&self, source: u64) -> Vec<NodeName>;

    /// Finds the endpoint on `node`.
    fn connect(&self, node: &str) -> impl Future<Output = Result<Self::Route, SendError>> + Send;

    /// Returns the [`Adapter::settings`] of that endpoint, or `None` if it has none.
    fn settings(
        &self,
        _node: &str,
        _route: &Self::Route,
    ) -> impl Future<Output = Result<Option<SettingsHash>, SendError>> + Send {
        std::future::ready(Ok(None))
    }

    /// Passes a frame to the [`Receiver`] of that endpoint.
    fn send(
        &self,
        node: &str,
        route: &Self::Route,
        frame: Bytes,
    ) -> impl Future<Output = Result<Reply, SendError>> + Send;
}

/// Why a node did not accept data.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SendError {
    /// A later attempt may succeed. If no response arrived, the node may have accepted the frame.
    #[error("{0}")]
    Temporary(String),
    /// The node accepts no data of this endpoint.
    #[error("{0}")]
    Permanent(String),
}

/// The steps of a transfer that are specific to a signal.
pub trait Adapter<P>: Send + Sync {
    /// Returns the hash of the settings that this endpoint applies to adopted payloads too, if it has any.
    fn settings(&self) -> Option<SettingsHash> {
        None
    }

    /// Changes payloads before they leave for an endpoint that has reported the settings `recipient`.
    fn prepare(&self, _payloads: &mut [P], _recipient: Option<SettingsHash>) {}

    /// Validates and changes payloads before they enter this node's queue.
    ///
    /// # Errors
    /// Fails if a payload is invalid.
    fn admit(&self, _payloads: &mut [P]) -> Result<(), MalformedRecord> {
        Ok(())
    }

    /// Counts rows that another node has accepted.
    fn count_shipped(&self, _rows: u64) {}

    /// Counts a frame that this node has rejected.
    fn count_malformed(&self) {}
}

/// The adapter of a signal whose payloads move as they are.
pub struct Unchanged;

impl<P> Adapter<P> for Unchanged {}
