//! Keeps the metrics of each resource in order across the nodes of a cluster
//! (docs/development/design/delivery.md).
//!
//! The data stays on the node that receives it. A resource exports rarely enough for the queues to take turns.

use std::path::Path;

use sink::{Destination, EndpointKey, Order, TransferScope};
use syntax::Block;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::Target;

/// Overrides which nodes of a cluster keep metrics in order together. Without this block, those with the same
/// destination do.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Clustering {
    /// With `true`, all nodes with this setting do. With `false`, this node sends metrics without waiting for
    /// other nodes.
    #[syntax(required)]
    pub enabled: bool,
}

/// Returns the order of the metrics of `target`, whose default directory is `dir`.
pub(super) fn by_source(scope: TransferScope<'_>, target: &Target, dir: &Path) -> Order {
    let key = EndpointKey::new(scope);
    let hash = xxh3_64_with_seed(target.url.identity().as_bytes(), key.to_hashes()[0]);

    Order::BySource { destination: Destination { key, hash }, directory: target.queue.queue_path(dir) }
}
