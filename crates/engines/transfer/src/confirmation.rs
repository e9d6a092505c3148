//! Finds out whether a node has accepted a frame that got no response, so that only one node delivers it.
//!
//! The sender keeps the payloads of such a frame, and sends a query before they go anywhere else. If the
//! transfer ends first, the query follows at the next start. Without a reply, the payloads count as not
//! transferred, because a duplicate is better than a loss.

use std::path::PathBuf;
use std::sync::{Arc, Weak};
use std::time::Duration;

use delivery::{Endpoint, Payload};
use futures_util::future::join_all;
use tokio::time::{Instant, sleep, timeout};
use tracing::warn;

use crate::frame::{Format, FrameId, Reply};
use crate::{NodeName, Peers, unconfirmed_file};

/// The timeout of a query. A node that has the frame may wait 2 s for its disk.
const QUERY_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a starting node repeats its queries. The queue waits a little longer for the result.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(8);
/// The delay before a starting node repeats them.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// A frame that got no response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Unconfirmed<T> {
    pub node: NodeName,
    pub id: FrameId,
    /// Its payloads, as indices in a window or as records of a log.
    pub payloads: Vec<T>,
}

/// Queries the nodes of `frames`, and removes the frames that get a reply. Returns the payloads of those that
/// were accepted.
pub(crate) async fn confirm<T>(peers: &impl Peers, frames: &mut Vec<Unconfirmed<T>>) -> Vec<T> {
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
    let (route, Format::Stream) = peers.connect(node).await.ok()? else { return None };
    peers.send(node, &route, id.query()).await.ok()
}

/// Logs that the payloads of `frames` count as not transferred.
pub(crate) fn log_possible_duplicates<T>(frames: &[Unconfirmed<T>]) {
    for Unconfirmed { node, payloads, .. } in frames {
        let batches = payloads.len();
        warn!(%node, batches, "node did not confirm a queue transfer; the data may be delivered twice");
    }
}

/// Completes the transfer that the previous run of `endpoint` has left unconfirmed, if there is one. The
/// affected queues do not replay their logs until then.
pub fn confirm_earlier_transfer<P: Payload, T: Peers>(
    endpoint: &Arc<Endpoint<P>>,
    peers: T,
) -> impl Future<Output = ()> + use<P, T> {
    let queues = endpoint.unconfirmed_queues().into_iter();
    let queues: Vec<_> = queues.map(|(queue, file)| (Arc::downgrade(&queue), file)).collect();

    async move {
        join_all(queues.into_iter().map(|(queue, file)| confirm_log(queue, file, &peers))).await;
    }
}

async fn confirm_log<P: Payload>(queue: Weak<Endpoint<P>>, file: PathBuf, peers: &impl Peers) {
    let until = Instant::now() + STARTUP_TIMEOUT;
    let frames = attribution::spawn_blocking(move || unconfirmed_file::load(&file)).await;
    let mut frames = frames.unwrap_or_default();

    // The first queries fail until this node has joined the cluster.
    let mut transferred = confirm(peers, &mut frames).await;
    while !frames.is_empty() && Instant::now() < until {
        sleep(RETRY_DELAY).await;
        transferred.extend(confirm(peers, &mut frames).await);
    }

    // A queue that has stopped leaves the file to its successor.
    if let Some(queue) = queue.upgrade().filter(|queue| queue.is_open()) {
        log_possible_duplicates(&frames);
        queue.resume_replay(&transferred);
    }
}
