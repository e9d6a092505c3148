//! Label edits with per-chunk and per-layout caching.
//!
//! An edit depends only on labels, so it runs once per chunk and is cached for the chunk's lifetime. The only
//! work per batch is gathering the values of the remaining series. The caller supplies the edit, such as
//! relabeling or adding external labels.
//!
//! An edit can make distinct series equal, and receivers reject a whole request if a series has two values
//! for one timestamp. So, as in Prometheus scrapes, the first sample of a timestamp wins, and staleness
//! markers of series that are still live are dropped.

mod chunk;

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};

use hashbrown::HashMap;

pub use chunk::{Edit, MappedChunk, map_chunk};

use crate::chunk::Chunk;
use crate::layout::DuplicateRows;
use crate::{Batch, Details, Labels, Layout, duplicates};

/// The statistics of a [`LayoutMapper`]. `size` is a gauge, and the other fields are counters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MapperStats {
    /// The number of series whose edit was cached.
    pub hits: u64,
    /// The number of series that had to be edited.
    pub misses: u64,
    /// The number of series that were evicted because their chunk was dropped or the mapper was cleared.
    pub deletes: u64,
    /// The number of cached series.
    pub size: usize,
    /// Series that were dropped because no chunk can hold them.
    pub too_wide: u64,
    /// Samples that were dropped because the edit made their series equal to another one, which had another
    /// value.
    pub merged: u64,
}

/// Applies one edit to batches and caches the results per chunk and per layout, so that an unchanged input
/// layout yields the same output layout.
///
/// An entry lives as long as its chunk. Dead entries are swept whenever the cache has grown by an eighth.
/// The mapper can be shared between threads, which contend only during lookups.
///
/// When the cache is full, existing entries stay and uncached chunks are edited again for each batch. Scrapes
/// access the cache cyclically, so evicting the oldest entry would make every lookup miss.
pub struct LayoutMapper {
    max_series: usize,
    state: Mutex<State>,
    merged: OnceLock<Labels>,
    filtered: AtomicU64,
}

#[derive(Default)]
struct State {
    /// Keyed by chunk ID, which is never reused.
    chunks: HashMap<u64, CachedChunk>,
    /// Keyed by address. The weak reference prevents the address from being reused.
    layouts: HashMap<usize, CachedLayout>,
    sweep_chunks_at: usize,
    sweep_layouts_at: usize,
    /// The number of further chunks to reject for lack of capacity before the next sweep.
    rejections_until_sweep: usize,
    stats: MapperStats,
}

struct CachedChunk {
    chunk: Weak<Chunk>,
    len: usize,
    edited: ChunkEdit,
}

/// The cached result for a chunk. An unchanged chunk is not referenced, because that would keep it alive.
#[derive(Clone)]
enum ChunkEdit {
    Unchanged,
    Changed(Arc<MappedChunk>),
}

impl ChunkEdit {
    /// Returns the remaining rows, or `None` if all remain.
    fn rows(&self) -> Option<&[u16]> {
        match self {
            Self::Unchanged => None,
            Self::Changed(mapped) => mapped.rows.as_deref(),
        }
    }
}

struct CachedLayout {
    layout: Weak<Layout>,
    mapped: Arc<MappedLayout>,
}

/// The result of editing a layout.
struct MappedLayout {
    layout: Arc<Layout>,
    /// The length and result of each chunk, or `None` if all rows remain.
    gather: Option<Box<[(usize, ChunkEdit)]>>,
    unchanged: bool,
}

impl MappedLayout {
    /// Returns the edited form of `original`.
    fn edited<'a>(&'a self, original: &'a Arc<Layout>) -> &'a Arc<Layout> {
        if self.unchanged { original } else { &self.layout }
    }

    /// Returns the batch with only the remaining rows, or `None` if no rows remain.
    fn gather_rows(&self, batch: Batch) -> Option<Batch> {
        if self.unchanged {
            return Some(batch);
        }
        if self.layout.is_empty() {
            return None;
        }
        let Some(gather) = &self.gather else { return Some(Batch { layout: self.layout.clone(), ..batch }) };
        let len = self.layout.len();
        let timestamps = batch.timestamps.as_deref().map(|all| gather_rows(all, gather, len));
        let values = gather_rows(&batch.values, gather, len);
        let details = batch
            .details
            .as_deref()
            .map(|details| remap_details(details, gather))
            .filter(|details| !details.is_empty());
        Some(Batch {
            values,
            timestamps,
            details: details.map(Arc::new),
            layout: self.layout.clone(),
            ..batch
        })
    }
}

/// The minimum number of entries that triggers a sweep.
const MIN_SWEEP: usize = 64;

impl LayoutMapper {
    /// Creates a mapper that caches at most `max_series` series, in whole chunks. 0 disables the cache.
    #[must_use]
    pub fn new(max_series: usize) -> Self {
        let state = State { sweep_chunks_at: MIN_SWEEP, sweep_layouts_at: MIN_SWEEP, ..State::default() };
        Self { max_series, state: Mutex::new(state), merged: OnceLock::new(), filtered: AtomicU64::new(0) }
    }

    /// Returns the edited batch. If no series remain, acknowledges it and returns `None`. `edit` must be
    /// deterministic: if the rules change, [`clear`](Self::clear) the mapper or create a new one.
    pub fn map(&self, mut batch: Batch, edit: &mut Edit<'_>) -> Option<Batch> {
        let receipt = std::mem::take(&mut batch.receipt);
        let rows = batch.len();
        let mapped = match batch.live_layouts.take() {
            Some(live_layouts) => self.map_markers(batch, &live_layouts, edit).map(|markers| (markers, 0)),
            None => self.map_samples(batch, edit),
        };

        let filtered = rows - mapped.as_ref().map_or(0, |(batch, merged)| batch.len() + merged);
        if filtered > 0 {
            self.filtered.fetch_add(filtered as u64, Ordering::Relaxed);
        }

        let Some((batch, _)) = mapped else {
            receipt.acknowledge();
            return None;
        };
        Some(Batch { receipt, ..batch })
    }

    /// Edits samples. Also returns how many of them count as [merged](MapperStats::merged).
    fn map_samples(&self, batch: Batch, edit: &mut Edit<'_>) -> Option<(Batch, usize)> {
        let mapped = self.mapped(&batch.layout, edit);
        let batch = mapped.gather_rows(batch)?;
        let Some(duplicates) = mapped.layout.duplicates().filter(|_| !mapped.unchanged) else {
            return Some((batch, 0));
        };
        let redundant = duplicates.redundant_rows(batch.timestamps.as_deref());
        if redundant.is_empty() {
            return Some((batch, 0));
        }
        let merged = self.record_merged(duplicates, &redundant, &batch.values, &mapped.layout);
        let layout = if redundant.len() == duplicates.rows.len() {
            duplicates.unique.clone()
        } else {
            mapped.layout.without_rows(&redundant)
        };
        Some((batch.without_rows(&redundant, layout), merged))
    }

    /// Records and returns the number of dropped duplicates whose value differs from the retained one.
    fn record_merged(
        &self,
        duplicates: &DuplicateRows,
        redundant: &[u32],
        values: &[f64],
        layout: &Layout,
    ) -> usize {
        let conflicts = || duplicates.conflicts(values).filter(|row| redundant.binary_search(row).is_ok());
        let Some(first) = conflicts().next() else { return 0 };

        let merged = conflicts().count();
        self.state().stats.merged += merged as u64;
        self.merged.get_or_init(|| {
            layout.iter().nth(first as usize).map(|series| series.to_labels()).unwrap_or_default()
        });
        merged
    }

    /// Edits staleness markers, and drops those of series that equal a `live_layouts` series after the edit.
    fn map_markers(&self, batch: Batch, live_layouts: &[Arc<Layout>], edit: &mut Edit<'_>) -> Option<Batch> {
        let mapped: Vec<_> = live_layouts.iter().map(|layout| self.mapped(layout, edit)).collect();
        let batch_mapping = self.mapped(&batch.layout, edit);
        let mut batch = batch_mapping.gather_rows(batch)?;
        let edited = live_layouts.iter().zip(&mapped).map(|(layout, mapped)| mapped.edited(layout));
        let edited: Arc<[Arc<Layout>]> = edited.cloned().collect();
        if !batch_mapping.unchanged || mapped.iter().any(|mapped| !mapped.unchanged) {
            let redundant = duplicates::shared_rows(&batch.layout, &edited);
            if redundant.len() == batch.len() {
                return None;
            }
            if !redundant.is_empty() {
                let layout = batch.layout.without_rows(&redundant);
                batch = batch.without_rows(&redundant, layout);
            }
        }
        Some(Batch { live_layouts: Some(edited), ..batch })
    }

    fn mapped(&self, layout: &Arc<Layout>, edit: &mut Edit<'_>) -> Arc<MappedLayout> {
        self.cached_layout(layout).unwrap_or_else(|| self.map_layout(layout, edit))
    }

    /// Returns the first series that lost samples because the edit merged series with different values.
    #[must_use]
    pub fn merged(&self) -> Option<&Labels> {
        self.merged.get()
    }

    /// Returns the number of samples that were removed, other than the [merged](MapperStats::merged) ones.
    #[must_use]
    pub fn filtered(&self) -> u64 {
        self.filtered.load(Ordering::Relaxed)
    }

    /// Returns the statistics.
    #[must_use]
    pub fn stats(&self) -> MapperStats {
        self.state().stats
    }

    /// Empties the cache.
    pub fn clear(&self) {
        let mut state = self.state();
        state.layouts.clear();
        state.chunks.clear();
        state.stats.deletes += state.stats.size as u64;
        state.stats.size = 0;
    }

    /// Evicts the entries of dropped chunks and layouts. Sweeps also run automatically as entries are added;
    /// call this to free memory sooner.
    pub fn sweep(&self) {
        self.state().sweep();
    }

    fn state(&self) -> MutexGuard<'_, State> {
        // Each change is complete before the next can panic, so a poisoned state is still sound.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn cached_layout(&self, layout: &Arc<Layout>) -> Option<Arc<MappedLayout>> {
        let mut state = self.state();
        let mapped = state.layouts.get(&address(layout))?.mapped.clone();
        state.stats.hits += layout.len() as u64;
        Some(mapped)
    }

    fn map_layout(&self, layout: &Arc<Layout>, edit: &mut Edit<'_>) -> Arc<MappedLayout> {
        let mut parts = Vec::with_capacity(layout.chunks().len());
        let mut all_cached = true;
        for chunk in layout.chunks() {
            let (edited, cached) = self.edited(chunk, edit);
            all_cached &= cached;
            parts.push((chunk.len(), edited));
        }
        let mapped = Arc::new(assemble_layout(layout, parts));
        if all_cached {
            self.state().cache_layout(layout, &mapped);
        }
        mapped
    }

    /// Derives the result for a chunk from that for the chunk from which it was selected, if that is cached.
    fn derive_from_origin(&self, chunk: &Chunk) -> Option<ChunkEdit> {
        let origin = chunk.origin()?;
        let edited = self.state().chunks.get(&origin.chunk)?.edited.clone();

        Some(match edited {
            ChunkEdit::Unchanged => ChunkEdit::Unchanged,
            ChunkEdit::Changed(mapped) => ChunkEdit::Changed(Arc::new(mapped.select(origin.rows))),
        })
    }

    /// Returns the result for a chunk, and whether it is cached.
    fn edited(&self, chunk: &Arc<Chunk>, edit: &mut Edit<'_>) -> (ChunkEdit, bool) {
        if let Some(edited) = self.state().cached_chunk(chunk) {
            return (edited, true);
        }
        if let Some(edited) = self.derive_from_origin(chunk) {
            let mut state = self.state();
            state.stats.hits += chunk.len() as u64;
            return state.cache_chunk(chunk, edited, self.max_series);
        }

        let mapped = map_chunk(chunk, edit);
        let mut state = self.state();
        state.stats.misses += chunk.len() as u64;
        state.stats.too_wide += u64::from(mapped.too_wide);
        let edited =
            if mapped.unchanged { ChunkEdit::Unchanged } else { ChunkEdit::Changed(Arc::new(mapped)) };
        state.cache_chunk(chunk, edited, self.max_series)
    }
}

impl State {
    fn cached_chunk(&mut self, chunk: &Arc<Chunk>) -> Option<ChunkEdit> {
        let edited = self.chunks.get(&chunk.id())?.edited.clone();
        self.stats.hits += chunk.len() as u64;
        Some(edited)
    }

    fn cache_chunk(&mut self, chunk: &Arc<Chunk>, edited: ChunkEdit, max_series: usize) -> (ChunkEdit, bool) {
        if let Some(cached) = self.chunks.get(&chunk.id()) {
            return (cached.edited.clone(), true); // another thread was first; share its chunks
        }
        let has_capacity = |state: &Self| state.stats.size + chunk.len() <= max_series;
        if !has_capacity(self) {
            self.rejections_until_sweep = self.rejections_until_sweep.saturating_sub(1);
            if self.rejections_until_sweep == 0 {
                self.sweep();
                self.rejections_until_sweep = self.chunks.len();
            }
        }
        if !has_capacity(self) {
            return (edited, false);
        }
        self.stats.size += chunk.len();
        self.chunks.insert(
            chunk.id(),
            CachedChunk { chunk: Arc::downgrade(chunk), len: chunk.len(), edited: edited.clone() },
        );
        (edited, true)
    }

    fn cache_layout(&mut self, layout: &Arc<Layout>, mapped: &Arc<MappedLayout>) {
        // An earlier sweep would evict the dropped chunks from which those of this layout are derived.
        if self.layouts.len() >= self.sweep_layouts_at || self.chunks.len() >= self.sweep_chunks_at {
            self.sweep();
        }
        self.layouts
            .insert(address(layout), CachedLayout { layout: Arc::downgrade(layout), mapped: mapped.clone() });
    }

    fn sweep(&mut self) {
        self.layouts.retain(|_, cached| cached.layout.strong_count() > 0);
        let stats = &mut self.stats;
        self.chunks.retain(|_, cached| {
            let is_alive = cached.chunk.strong_count() > 0;
            if !is_alive {
                stats.size -= cached.len;
                stats.deletes += cached.len as u64;
            }
            is_alive
        });
        self.sweep_chunks_at = next_sweep(self.chunks.len());
        self.sweep_layouts_at = next_sweep(self.layouts.len());
    }
}

/// Returns the number of entries that triggers the next sweep.
fn next_sweep(entries: usize) -> usize {
    (entries + entries / 8).max(MIN_SWEEP)
}

fn address(layout: &Arc<Layout>) -> usize {
    Arc::as_ptr(layout).addr()
}

fn assemble_layout(layout: &Layout, parts: Vec<(usize, ChunkEdit)>) -> MappedLayout {
    if parts.iter().all(|(_, edited)| matches!(edited, ChunkEdit::Unchanged)) {
        return MappedLayout { layout: Arc::new(Layout::default()), gather: None, unchanged: true };
    }
    let mut chunks = Vec::with_capacity(parts.len());
    for (chunk, (_, edited)) in layout.chunks().iter().zip(&parts) {
        match edited {
            ChunkEdit::Unchanged => chunks.push(chunk.clone()),
            ChunkEdit::Changed(mapped) => chunks.extend_from_slice(&mapped.chunks),
        }
    }
    let all_rows_remain = parts.iter().all(|(_, edited)| edited.rows().is_none());
    let gather = (!all_rows_remain).then(|| parts.into_boxed_slice());

    let edited = Layout::new(chunks);
    let ranks = layout.ranks().map(|ranks| match &gather {
        Some(gather) => gather_rows(ranks, gather, edited.len()),
        None => ranks.clone(),
    });
    MappedLayout { layout: Arc::new(edited.with_ranks(ranks)), gather, unchanged: false }
}

/// Returns the details of the remaining rows.
fn remap_details(details: &Details, gather: &[(usize, ChunkEdit)]) -> Details {
    // The first row of each chunk, before and after the edit.
    let mut starts: Vec<(usize, usize)> = Vec::with_capacity(gather.len());
    let (mut old_offset, mut new_offset) = (0, 0);
    for (chunk_len, edited) in gather {
        starts.push((old_offset, new_offset));
        old_offset += *chunk_len;
        new_offset += edited.rows().map_or(*chunk_len, <[u16]>::len);
    }
    details.remap_rows(|row| {
        let chunk = starts.partition_point(|(start, _)| *start <= row as usize).checked_sub(1)?;
        let (old_start, new_start) = starts[chunk];
        let row_in_chunk = row as usize - old_start;
        let new_row_in_chunk = match gather[chunk].1.rows() {
            None => row_in_chunk,
            Some(rows) => rows.binary_search(&u16::try_from(row_in_chunk).ok()?).ok()?,
        };
        Some((new_start + new_row_in_chunk) as u32)
    })
}

/// Returns the values of the remaining rows, in order.
fn gather_rows<T: Copy>(all: &[T], gather: &[(usize, ChunkEdit)], len: usize) -> Arc<[T]> {
    let mut remaining = Vec::with_capacity(len);
    let mut rest = all;
    for (chunk_len, edited) in gather {
        let (column, after) = rest.split_at(*chunk_len);
        match edited.rows() {
            None => remaining.extend_from_slice(column),
            Some(rows) => remaining.extend(rows.iter().map(|row| column[usize::from(*row)])),
        }
        rest = after;
    }
    remaining.into()
}
