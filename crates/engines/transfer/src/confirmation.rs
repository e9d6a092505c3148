//! Finds out whether a node has accepted a frame that got no response, so that only one node delivers it.
//!
//! The sender keeps the payloads of such a frame, and sends a query before they go anywhere else. Without a
//! reply, the payloads count as not transferred, because a duplicate is better than a loss.

use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::timeout;
use tracing::warn;

use crate::frame::{FrameId, Reply};
use crate::{NodeName, Peers};

/// The timeout of a query. A node that has the frame may wait 2 s for its disk.
const QUERY_TIMEOUT: Duration = Duration::from_secs(3);

/// A frame that got no response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Unconfirmed {
    pub node: NodeName,
    pub id: FrameId,
    /// Its payloads, as indices in a window.
    pub payloads: Vec<usize>,
}

/// Queries the nodes of `frames`, and removes the frames that get a reply. Returns the payloads of those that
/// were accepted.
pub(crate) async fn confirm(peers: &impl Peers, frames: &mut Vec<Unconfirmed>) -> Vec<usize> {
    let queries = frames.iter().map(|frame| timeout(QUERY_TIMEOUT, query(peers, &frame.node, frame.id)));
    let replies = join_all(queries).await;

    let mut accepted = Vec::new();
    for (frame, reply) in std::mem::take(frames).into_iter().zip(replies) {
        match reply {
            Ok(Some(Reply::Accepted)) => accepted.extend(frame.payloads),
            Ok(Some(Reply::Restart | Reply::NoCapacity)) => {}
            Ok(None) | Err(_) => frames.push(frame),
        }
    }
    accepted
}

async fn query(peers: &impl Peers, node: &str, id: FrameId) -> Option<Reply> {
    let route = peers.connect(node).await.ok()?;
    peers.send(node, &route, id.query()).await.ok()
}

/// Logs that the payloads of `frames` count as not transferred.
pub(crate) fn log_possible_duplicates(frames: &[Unconfirmed]) {
    for Unconfirmed { node, payloads, .. } in frames {
        let batches = payloads.len();
        warn!(%node, batches, "node did not confirm a queue transfer; the data may be delivered twice");
    }
}
