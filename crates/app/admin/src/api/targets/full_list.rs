//! Writes the list of all targets, without holding more than a few pages of it.

use std::io::{self, Write};

use axum::body::Bytes;
use axum::response::Response;
use cluster::Cluster;
use node_state::peer_query::{self, MissingNode};
use node_state::target_json::labels_json;
use scrape::PoolTargets;
use serde_json::{Map, Value, json};

use super::pages::{FetchPage, PAGE_SIZE, Page, PageRequest, PoolTarget, TargetFormat, local_targets};
use super::unowned::{Fingerprint, ScrapedTargets};
use super::{TargetsQuery, too_large, with_owner};
use crate::api::target_fields::TargetIdentity;
use crate::response_stream::{self, write_element};
use crate::{Api, response_memory};

/// The number of targets in the first pages of all peers together. Those are requested concurrently, so that
/// the timeouts of unresponsive nodes do not add up.
const FIRST_PAGES_SIZE: usize = 2 * PAGE_SIZE;
/// The memory of a target in a page, as received and as decoded.
const PAGED_TARGET_BYTES: usize = 16 << 10;

/// Responds with the targets that the query selects.
pub(super) async fn respond(api: Api, query: TargetsQuery) -> Response {
    let paged = if query.scope == "cluster" { api.targets.counts().1.min(FIRST_PAGES_SIZE) } else { 0 };
    let reservation = match response_memory::reserve(memory::budget(), paged * PAGED_TARGET_BYTES) {
        Ok(reservation) => reservation,
        Err(error) => return too_large(error),
    };

    let runtime = api.data_runtime.clone();
    response_stream::json(&runtime, move |out| {
        let _reservation = reservation;
        ListWriter { api: &api, query: &query, out, written: 0, scraped: Vec::new(), missing: Vec::new() }
            .write()
    })
    .await
}

struct ListWriter<'a> {
    api: &'a Api,
    query: &'a TargetsQuery,
    out: &'a mut dyn Write,
    /// The number of active targets so far.
    written: usize,
    scraped: Vec<Fingerprint>,
    missing: Vec<MissingNode>,
}

impl ListWriter<'_> {
    fn write(mut self) -> io::Result<()> {
        let mut pools = self.api.targets.pools();
        pools.retain(|pool| self.query.includes_pool(&pool.pool));

        self.out.write_all(br#"{"data":{"activeTargets":["#)?;
        if self.query.includes_state("active") {
            self.write_active(&pools)?;
        }

        let counts: Map<String, Value> =
            pools.iter().map(|pool| (pool.pool.clone(), pool.dropped_count.into())).collect();
        write!(self.out, r#"],"droppedTargetCounts":{},"droppedTargets":["#, Value::from(counts))?;
        if self.query.includes_state("dropped") {
            self.write_dropped(&pools)?;
        }

        self.out.write_all(br#"]},"status":"success""#)?;
        if !self.missing.is_empty() {
            let warnings: Value = self.missing.iter().map(peer_query::partial_warning).collect();
            write!(self.out, r#","warnings":{warnings}"#)?;
        }
        self.out.write_all(b"}")
    }

    fn write_active(&mut self, pools: &[PoolTargets]) -> io::Result<()> {
        let api = self.api;
        let name = api.cluster.as_ref().and_then(local_node_name).unwrap_or_else(|| api.name.to_string());
        let owned: Vec<_> = local_targets(pools).filter(|(_, target)| target.status().owned).collect();
        self.write_local(&owned, &name)?;

        let Some(cluster) = api.cluster.as_ref().filter(|_| self.query.scope == "cluster") else {
            return Ok(());
        };
        self.write_peers(cluster)?;

        // A node that has not responded may own any of the others.
        if self.missing.is_empty() {
            let mut scraped = std::mem::take(&mut self.scraped);
            scraped.extend(owned.iter().map(Fingerprint::of_local));
            self.write_unowned(pools, &ScrapedTargets::new(scraped))?;
        }
        Ok(())
    }

    fn write_unowned(&mut self, pools: &[PoolTargets], scraped: &ScrapedTargets) -> io::Result<()> {
        for PoolTargets { pool, known, .. } in pools {
            let mut unowned = known
                .by_key()
                .flat_map(|(key, stubs)| {
                    let targets = stubs.iter().map(|stub| stub.target());
                    scraped.unowned(pool, key.0, targets, |target| {
                        Fingerprint::of_local(&(pool.as_str(), &**target))
                    })
                })
                .peekable();

            while unowned.peek().is_some() {
                let targets: Vec<_> = unowned.by_ref().take(PAGE_SIZE).collect();
                let page: Vec<_> = targets.iter().map(|target| (pool.as_str(), &**target)).collect();
                self.write_local(&page, "")?;
            }
        }
        Ok(())
    }

    fn write_local(&mut self, targets: &[PoolTarget<'_>], owner: &str) -> io::Result<()> {
        let format = TargetFormat {
            runtime: self.api.data_runtime.clone(),
            status: self.api.cluster.as_ref().map(Cluster::status),
            is_brief: self.query.brief,
        };
        format.apply(targets).try_for_each(|target| self.write_target(target, owner))
    }

    fn write_peers(&mut self, cluster: &Cluster) -> io::Result<()> {
        let limit = (FIRST_PAGES_SIZE / cluster.peers().len().max(1)).clamp(1, PAGE_SIZE);
        let request = PageRequest { after: None, limit, brief: self.query.brief };

        let responses = peer_query::ask_others(self.api, &FetchPage, &request, "its targets");
        let (pages, missing) = self.api.data_runtime.block_on(responses);
        self.missing = missing;

        pages.into_iter().try_for_each(|(peer, page)| self.write_peer(cluster, &peer, page))
    }

    /// Writes the targets of a peer, beginning with its first page.
    fn write_peer(&mut self, cluster: &Cluster, peer: &str, mut page: Bytes) -> io::Result<()> {
        let mut request = PageRequest { after: None, limit: PAGE_SIZE, brief: self.query.brief };

        loop {
            // `None` sorts first, so this ends after the last page, and after one that makes no progress.
            let next = self.write_page(peer, &page)?;
            if next <= request.after {
                return Ok(());
            }
            request.after = next;

            match self.api.data_runtime.block_on(peer_query::ask_peer(cluster, &FetchPage, peer, &request)) {
                Ok(next_page) => page = next_page,
                Err(error) => {
                    self.missing.push(MissingNode::new(peer, "all its targets", error));
                    return Ok(());
                }
            }
        }
    }

    /// Returns the last pool and key of the page, if another page follows.
    fn write_page(&mut self, peer: &str, page: &[u8]) -> io::Result<Option<(String, u64)>> {
        let page: Page<'_> = serde_json::from_slice(page).unwrap_or_else(|error| {
            self.missing.push(MissingNode::new(peer, "its targets", error));
            Page::new()
        });
        let mut last = None;

        for element in page {
            let Some(text) = element else { return Ok(last) };
            let Ok(target @ Value::Object(_)) = serde_json::from_str(text.get()) else { continue };

            let identity = TargetIdentity::of(&target);
            last = Some((identity.scrape_pool.to_owned(), identity.claim_key()));
            if self.query.includes_pool(identity.scrape_pool) {
                self.scraped.push(Fingerprint::of_reported(&identity));
                self.write_target(target, peer)?;
            }
        }
        Ok(None)
    }

    fn write_target(&mut self, target: Value, owner: &str) -> io::Result<()> {
        write_element(self.out, self.written, &with_owner(target, owner))?;
        self.written += 1;
        Ok(())
    }

    fn write_dropped(&mut self, pools: &[PoolTargets]) -> io::Result<()> {
        let all = pools.iter().flat_map(|pool| pool.dropped.iter().map(move |dropped| (&pool.pool, dropped)));

        for (index, (pool, dropped)) in all.enumerate() {
            let mut target = json!({ "scrapePool": pool, "reason": dropped.reason.to_string() });
            target["discoveredLabels"] = labels_json(&dropped.discovered.labels());
            write_element(self.out, index, &target)?;
        }
        Ok(())
    }
}

fn local_node_name(cluster: &Cluster) -> Option<String> {
    cluster.peers().iter().find(|peer| peer.is_self).map(|peer| peer.name.clone())
}
