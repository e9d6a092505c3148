//! Moves the dead letters of a leaving node to the nodes that stay.

use std::io;

use bytes::Bytes;
use cluster::CallRejection;
use delivery::{Endpoint, LetterBatch, Payload};
use tokio::time::{Instant, timeout_at};
use transfer::{Adapter, Peers as _};

use super::calls::SendLetters;
use super::peers::ClusterPeers;

/// Sends the dead letters of the stopped `queue` until none remains, no node accepts them, or `until`.
pub(super) async fn ship<P: Payload>(
    queue: &Endpoint<P>,
    peers: &ClusterPeers,
    adapter: &dyn Adapter<P>,
    until: Instant,
) {
    let before = queue.dead_letters().items();
    if let Ok(Err(error)) = timeout_at(until, send_all(queue, peers, adapter)).await {
        tracing::warn!(remote_name = &*queue.name, %error, "failed to read the dead letters");
    }

    let transferred = before.saturating_sub(queue.dead_letters().items());
    if transferred > 0 {
        tracing::info!(
            remote_name = &*queue.name,
            url = &*queue.url,
            transferred,
            unit = P::ROW_NAME,
            "transferred dead letters to other nodes"
        );
    }
}

async fn send_all<P: Payload>(
    queue: &Endpoint<P>,
    peers: &ClusterPeers,
    adapter: &dyn Adapter<P>,
) -> io::Result<()> {
    // One node gets all letters while it accepts them, because a replay must keep their order.
    let mut nodes = peers.nodes();
    let mut export = queue.export_dead_letters().await?;

    while !nodes.is_empty()
        && let Some(batch) = export.advance().await?
    {
        while let Some(node) = nodes.last()
            && let Err(error) = send(&batch, node, peers, adapter).await
        {
            tracing::warn!(%node, error, "node did not accept the dead letters");
            nodes.pop();
        }
    }
    Ok(())
}

async fn send<P: Payload>(
    batch: &LetterBatch<P>,
    node: &str,
    peers: &ClusterPeers,
    adapter: &dyn Adapter<P>,
) -> Result<(), String> {
    let key = peers.connect(node).await.map_err(|error| error.to_string())?;
    let settings = peers.settings(node, &key).await.map_err(|error| error.to_string())?;

    let mut payloads = batch.payloads.clone();
    adapter.prepare(&mut payloads, settings);

    let call = SendLetters { component: peers.component.clone(), key };
    let body = transfer::encode_letters(&batch.notes, &payloads);
    peers.cluster.calls().ask(&call, node, &body).await.map_err(|error| error.to_string())
}

/// Handles the request of a leaving node.
pub(super) async fn receive<P: Payload>(queue: &Endpoint<P>, body: Bytes) -> Result<(), CallRejection> {
    let decoded = attribution::spawn_blocking(move || transfer::decode_letters(&body)).await;
    let batch = decoded.ok().and_then(Result::ok).ok_or("the dead letters are malformed")?;

    queue.adopt_dead_letters(batch).await.map_err(|error| error.to_string().into())
}
