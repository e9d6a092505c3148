//! Reads the targets of a node one page at a time, locally or through a peer request.

use std::io::{self, Write as _};

use axum::body::Bytes;
use cluster::{Cluster, PeerCall, StatusReader};
use node_state::ownership::{self, claim_domain};
use node_state::target_json::{brief_target_json, local_target_json};
use scrape::{PoolTargets, Target};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_json::value::RawValue;
use tokio::runtime::Handle;

use crate::Api;
use crate::response_memory::ResponseBuffer;
use crate::response_stream::write_element;

/// The number of targets in a page. Those of a ServiceMonitor then take about 2 MB.
pub(super) const PAGE_SIZE: usize = 256;

/// The body of the peer request.
#[derive(Deserialize, Serialize)]
pub(super) struct PageRequest {
    /// The pool and the key with which the previous page ended.
    pub after: Option<(String, u64)>,
    /// A page has more targets than this only to complete its last key.
    pub limit: usize,
    /// Whether to omit the discovered labels.
    pub brief: bool,
}

/// The response: targets in the order of pools and keys, followed by `null` if there are more.
pub(super) type Page<'a> = Vec<Option<&'a RawValue>>;

/// A target with the name of its pool.
pub(super) type PoolTarget<'a> = (&'a str, &'a Target);

/// Iterates over the targets of this node in the order of pools and keys.
pub(super) fn local_targets(pools: &[PoolTargets]) -> impl Iterator<Item = PoolTarget<'_>> {
    pools.iter().flat_map(|pool| pool.targets.iter().map(move |target| (pool.pool.as_str(), &**target)))
}

/// Formats targets with their ownership on this node. It must be used on a blocking thread.
pub(super) struct TargetFormat {
    pub runtime: Handle,
    /// `None` without a cluster.
    pub status: Option<StatusReader>,
    pub is_brief: bool,
}

impl TargetFormat {
    /// Formats each target when the iterator reaches it.
    pub fn apply(&self, targets: &[PoolTarget<'_>]) -> impl Iterator<Item = Value> {
        let to_json = if self.is_brief { brief_target_json } else { local_target_json };

        targets.chunks(PAGE_SIZE).flat_map(move |page| {
            let keys = page.iter().map(|(pool, target)| (claim_domain(pool, target), target.key));
            let owners = match &self.status {
                Some(status) => self.runtime.block_on(status.owners_of(keys.collect())),
                None => vec![None; page.len()],
            };

            page.iter().zip(owners).map(move |((pool, target), owner)| {
                let mut json = to_json(pool, target);
                ownership::add_ownership(&mut json, owner.as_ref());
                json
            })
        })
    }
}

/// Returns an encoded [`Page`], which is written one target at a time within the memory budget.
pub(super) struct FetchPage;

impl PeerCall for FetchPage {
    const KIND: &str = "targets";
    type Request = cluster::Json<PageRequest>;
    type Response = Bytes;
}

/// Registers the handler for peer requests.
pub(crate) fn register_peer_handlers(api: &Api, cluster: &Cluster) {
    let registry = api.targets.clone();
    let runtime = api.data_runtime.clone();
    let status = cluster.status();

    cluster.calls().serve_blocking(&FetchPage, &api.data_runtime, move |request| {
        let format =
            TargetFormat { runtime: runtime.clone(), status: Some(status.clone()), is_brief: request.brief };
        encode_page(&registry.pools(), &request, &format).map_err(|error| error.to_string().into())
    });
}

/// Encodes a [`Page`] of the targets that this node scrapes. The requester adds their owner.
fn encode_page(pools: &[PoolTargets], request: &PageRequest, format: &TargetFormat) -> io::Result<Bytes> {
    let after = request.after.as_ref().map(|(pool, key)| (pool.as_str(), *key));
    let mut remaining = local_targets(pools)
        .filter(|entry| Some(position(entry)) > after && entry.1.status().owned)
        .peekable();

    let mut targets: Vec<_> = remaining.by_ref().take(request.limit).collect();
    let last = targets.last().map(position);
    targets.extend(std::iter::from_fn(|| remaining.next_if(|entry| Some(position(entry)) == last)));

    let mut page = ResponseBuffer::new(memory::budget());
    page.write_all(b"[")?;
    for (index, element) in format.apply(&targets).chain(remaining.next().map(|_| Value::Null)).enumerate() {
        write_element(&mut page, index, &element)?;
    }
    page.write_all(b"]")?;
    Ok(page.into_bytes())
}

fn position<'a>(&(pool, target): &PoolTarget<'a>) -> (&'a str, u64) {
    (pool, target.key)
}
