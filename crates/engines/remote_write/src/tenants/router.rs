//! Splits batches by tenant, and limits the number of tenants.
//!
//! The split of a chunk is cached for the chunk's lifetime. A chunk of one tenant is not copied, so the cache
//! holds at most one copy of the live series that share a chunk with other tenants or with dropped series.

use std::sync::{Arc, Weak};
use std::time::Duration;

use hashbrown::HashMap;
use model::{Batch, Chunk, Layout, LayoutBuilder};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::{TenantConfig, is_valid_tenant};
use crate::batch::{Envelope, QueuedBatch};
use crate::encode::OutgoingLabels;
use crate::metadata::FamilyTracker;

/// A tenant that has had no series for this long no longer counts against the limit.
const IDLE_TIMEOUT: Duration = Duration::from_secs(600);
/// The minimum number of cached chunks that triggers a sweep on insert.
const MIN_SWEEP_ENTRIES: usize = 256;

/// The tenant routing of one endpoint.
pub(crate) struct Router {
    config: TenantConfig,
    outgoing: OutgoingLabels,
    default: Arc<Tenant>,
    /// The other tenants.
    tenants: Mutex<HashMap<Arc<str>, AdmittedTenant>>,
    cache: Mutex<SplitCache>,
}

struct Tenant {
    id: Arc<str>,
    families: Arc<FamilyTracker>,
}

impl Tenant {
    fn new(id: Arc<str>) -> Arc<Self> {
        Arc::new(Self { id, families: Arc::default() })
    }
}

struct AdmittedTenant {
    tenant: Arc<Tenant>,
    /// When it was last known to have series.
    used_at: Instant,
}

#[derive(Default)]
struct SplitCache {
    /// Keyed by [`Chunk::id`].
    splits: HashMap<u64, (Weak<Chunk>, Arc<ChunkSplit>)>,
    sweep_at: usize,
}

impl SplitCache {
    fn sweep(&mut self) {
        self.splits.retain(|_, (chunk, _)| chunk.strong_count() > 0);
        self.sweep_at = 2 * self.splits.len();
    }
}

/// The series of a chunk by tenant, without those that write relabeling drops.
struct ChunkSplit {
    parts: Vec<ChunkPart>,
    /// See [`RoutedBatch::fallbacks`].
    fallbacks: usize,
}

/// The series of one tenant in a chunk.
struct ChunkPart {
    tenant: Arc<Tenant>,
    rows: Vec<u32>,
    /// A copy of those series, or `None` if they are the whole chunk, which the cache must not keep alive.
    copy: Option<Layout>,
}

impl ChunkPart {
    /// Returns the index of a tenant's part, which is added if the tenant has none.
    fn find_or_add(parts: &mut Vec<Self>, tenant: Arc<Tenant>) -> usize {
        if let Some(index) = parts.iter().position(|part| Arc::ptr_eq(&part.tenant, &tenant)) {
            return index;
        }

        parts.push(Self { tenant, rows: Vec::new(), copy: None });
        parts.len() - 1
    }
}

/// The series of one tenant in a batch.
struct BatchPart {
    tenant: Arc<Tenant>,
    rows: Vec<u32>,
    chunks: Vec<Arc<Chunk>>,
}

/// The result of splitting a batch.
pub(crate) struct RoutedBatch {
    /// One batch per tenant. Series that write relabeling drops have no tenant and are omitted.
    pub batches: Vec<QueuedBatch>,
    /// The rows that went to the default tenant because their value is invalid or exceeds the tenant limit.
    pub fallbacks: usize,
}

impl Router {
    pub fn new(config: TenantConfig, outgoing: OutgoingLabels) -> Self {
        Self {
            default: Tenant::new(config.default.clone()),
            config,
            outgoing,
            tenants: Mutex::default(),
            cache: Mutex::default(),
        }
    }

    /// Splits a batch by tenant. With `records_families`, it also records the metadata of each tenant.
    pub fn route(&self, batch: Batch, records_families: bool) -> RoutedBatch {
        let mut parts: Vec<BatchPart> = Vec::new();
        let mut offset = 0_u32;
        let mut fallbacks = 0_usize;

        for chunk in batch.layout.chunks() {
            // A chunk that only this batch references will not return. Without a cache entry, its copies
            // count against the memory limit of the queue.
            let may_return = Arc::strong_count(&batch.layout) > 1 || Arc::strong_count(chunk) > 1;
            let split = if may_return { self.cached_split(chunk) } else { Arc::new(self.split(chunk)) };
            fallbacks += split.fallbacks;

            for ChunkPart { tenant, rows, copy } in &split.parts {
                let index = parts.iter().position(|part| Arc::ptr_eq(&part.tenant, tenant));
                let index = index.unwrap_or_else(|| {
                    parts.push(BatchPart { tenant: tenant.clone(), rows: Vec::new(), chunks: Vec::new() });
                    parts.len() - 1
                });

                let part = &mut parts[index];
                part.rows.extend(rows.iter().map(|row| offset + row));
                match copy {
                    Some(copy) => part.chunks.extend_from_slice(copy.chunks()),
                    None => part.chunks.push(chunk.clone()),
                }
            }
            offset += chunk.len() as u32; // a chunk has at most 512 rows
        }

        let mut batches = Vec::with_capacity(parts.len());
        for BatchPart { tenant, rows, chunks } in parts {
            let selected =
                if rows.len() == batch.len() { batch.clone() } else { select(&batch, &rows, chunks) };
            if records_families {
                tenant.families.record(&selected.layout);
            }

            let envelope = Envelope { tenant: Some(tenant.id.clone()), ..Envelope::default() };
            batches.push(QueuedBatch(selected, envelope));
        }
        RoutedBatch { batches, fallbacks }
    }

    /// Returns each tenant with its metadata.
    pub fn families(&self) -> Vec<(Arc<str>, Arc<FamilyTracker>)> {
        let tenants = self.tenants.lock();
        let all = tenants.values().map(|admitted| &admitted.tenant).chain([&self.default]);
        all.map(|tenant| (tenant.id.clone(), tenant.families.clone())).collect()
    }

    /// Evicts the splits of dropped chunks, and the tenants that have been idle for [`IDLE_TIMEOUT`].
    pub fn sweep(&self) {
        self.cache.lock().sweep();
        self.outgoing.sweep();

        let now = Instant::now();
        self.tenants.lock().retain(|_, AdmittedTenant { tenant, used_at }| {
            if Arc::strong_count(tenant) > 1 {
                *used_at = now;
            }
            now - *used_at < IDLE_TIMEOUT
        });
    }

    fn cached_split(&self, chunk: &Arc<Chunk>) -> Arc<ChunkSplit> {
        if let Some((_, split)) = self.cache.lock().splits.get(&chunk.id()) {
            return split.clone();
        }

        let split = Arc::new(self.split(chunk));
        let mut cache = self.cache.lock();
        if cache.splits.len() >= cache.sweep_at.max(MIN_SWEEP_ENTRIES) {
            cache.sweep();
        }
        cache.splits.insert(chunk.id(), (Arc::downgrade(chunk), split.clone()));
        split
    }

    fn split(&self, chunk: &Arc<Chunk>) -> ChunkSplit {
        let mut parts: Vec<ChunkPart> = Vec::new();
        let mut fallbacks = 0_usize;
        let mut id = String::new();

        let relabeled = self.outgoing.relabel(chunk);
        for (row, series) in relabeled.parts().iter().flat_map(|part| part.iter()).enumerate() {
            id.clear();
            let is_sent = self.outgoing.labels(series, |name, value| {
                if name == &*self.config.label {
                    id.push_str(value);
                }
            });
            if !is_sent {
                continue;
            }

            let index = parts.iter().rposition(|part| *part.tenant.id == *id);
            let index = index.unwrap_or_else(|| {
                let admitted = self.admit(&id);
                fallbacks += usize::from(admitted.is_none());
                ChunkPart::find_or_add(&mut parts, admitted.unwrap_or_else(|| self.default.clone()))
            });
            parts[index].rows.push(row as u32); // a chunk has at most 512 rows
        }

        for part in parts.iter_mut().filter(|part| part.rows.len() < chunk.len()) {
            let mut builder = LayoutBuilder::default();
            part.rows.iter().for_each(|row| builder.push_existing(chunk.series(*row as usize)));
            part.copy = Some(builder.finish());
        }
        ChunkSplit { parts, fallbacks }
    }

    /// Returns the tenant for a label value, or `None` if the value is invalid or the limit is reached.
    fn admit(&self, id: &str) -> Option<Arc<Tenant>> {
        if id.is_empty() || id == &*self.default.id {
            return Some(self.default.clone());
        }
        let mut tenants = self.tenants.lock();
        if let Some(AdmittedTenant { tenant, used_at }) = tenants.get_mut(id) {
            *used_at = Instant::now();
            return Some(tenant.clone());
        }
        if !is_valid_tenant(id) || tenants.len() >= self.config.max_tenants {
            return None;
        }
        let tenant = Tenant::new(id.into());
        tenants.insert(tenant.id.clone(), AdmittedTenant { tenant: tenant.clone(), used_at: Instant::now() });
        Some(tenant)
    }
}

/// Returns the ascending `rows` of a batch. `chunks` contains their series.
fn select(batch: &Batch, rows: &[u32], chunks: Vec<Arc<Chunk>>) -> Batch {
    let values: Arc<[f64]> = rows.iter().map(|row| batch.values[*row as usize]).collect();
    let mut selected = Batch::new(batch.source, Arc::new(Layout::new(chunks)), batch.timestamp, values);
    selected.timestamps =
        batch.timestamps.as_ref().map(|all| rows.iter().map(|row| all[*row as usize]).collect());

    let Some(details) = &batch.details else { return selected };
    selected.with_details(details.remap_rows(|row| rows.binary_search(&row).ok().map(|index| index as u32)))
}

#[cfg(test)]
mod tests {
    use http::HeaderName;

    use super::*;

    fn router(max_tenants: usize) -> Router {
        let header = HeaderName::from_static(TenantConfig::DEFAULT_HEADER);
        let config = TenantConfig {
            label: "team".into(),
            default: "shared".into(),
            header,
            drop_label: false,
            max_tenants,
        };
        Router::new(config, OutgoingLabels::new(model::Labels::empty(), None))
    }

    /// Returns a batch with one series per team, whose value is its row.
    fn batch(teams: &[&str]) -> Batch {
        let mut builder = LayoutBuilder::default();
        for (row, team) in teams.iter().enumerate() {
            let name = format!("m{row}");
            builder.push([("__name__", name.as_str()), ("team", *team)].into_iter()).unwrap();
        }
        let values: Vec<f64> = (0..teams.len()).map(|row| row as f64).collect();
        Batch::new(1, Arc::new(builder.finish()), 5, values)
    }

    fn describe(routed: &RoutedBatch) -> Vec<String> {
        let text =
            |queued: &QueuedBatch| format!("{} {:?}", queued.1.tenant.as_deref().unwrap(), queued.0.values);
        routed.batches.iter().map(text).collect()
    }

    #[test]
    fn invalid_and_excess_values_fall_back_to_the_default_tenant() {
        let routed = router(2).route(batch(&["a", "x y", "b", "shared", "c", "a", "c"]), false);
        assert_eq!(describe(&routed), ["a [0.0, 5.0]", "shared [1.0, 3.0, 4.0, 6.0]", "b [2.0]"]);
        assert_eq!(routed.fallbacks, 3);
    }

    #[test]
    fn rows_keep_their_series_and_timestamps_across_chunks() {
        let teams: Vec<&str> =
            (0..1300).map(|row| if row < 512 || row % 3 == 0 { "a" } else { "b" }).collect();
        let mut input = batch(&teams);
        input.timestamps = Some((0..1300_i64).collect());
        let routed = router(2).route(input, false);
        assert_eq!(routed.batches.iter().map(|queued| queued.0.len()).sum::<usize>(), 1300);
        for QueuedBatch(part, envelope) in &routed.batches {
            for (series, timestamp, value) in part.iter() {
                assert_eq!(series.get("team"), envelope.tenant.as_deref());
                assert_eq!(series.metric_name(), format!("m{timestamp}"));
                assert_eq!(value, timestamp as f64);
            }
        }
    }

    #[test]
    fn chunks_are_copied_once_and_only_if_they_mix_tenants() {
        let (router, mixed, uniform) = (router(2), batch(&["a", "b"]), batch(&["a", "a"]));
        let first_chunk =
            |input: &Batch| router.route(input.clone(), false).batches[0].0.layout.chunks()[0].id();
        assert_eq!(first_chunk(&mixed), first_chunk(&mixed));
        assert_eq!(first_chunk(&uniform), uniform.layout.chunks()[0].id());
        drop((mixed, uniform));
        router.sweep();
        assert!(router.cache.lock().splits.is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn idle_tenant_frees_its_slot() {
        let (router, live) = (router(1), batch(&["a"]));
        router.route(live.clone(), false);
        tokio::time::advance(IDLE_TIMEOUT).await;
        router.sweep();
        assert_eq!(describe(&router.route(batch(&["b"]), false)), ["shared [0.0]"]);
        drop(live);
        tokio::time::advance(IDLE_TIMEOUT).await;
        router.sweep();
        assert_eq!(describe(&router.route(batch(&["b"]), false)), ["b [0.0]"]);
    }
}
