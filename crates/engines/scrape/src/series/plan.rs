//! Plans the layout after a change, so that series with the same lifetime share chunks.
//!
//! Label-dependent work is done once per chunk, so a change should touch few chunks. Body order is the worst
//! choice for that, because a pod appears in every metric family. Instead, new series go to the end of the
//! layout, grouped by the object that they describe. A chunk then also stores, and remote write sends, the
//! long labels of a pod only once.

use std::sync::Arc;

use hashbrown::HashMap;
use model::{Chunk, Layout, LayoutBuilder, MAX_CHUNK_SERIES, RowFinder};

use super::appender::Appender;
use super::new_series::{NewSeries, ObjectId};

/// Up to this many series always share a chunk, because a chunk costs as much as thirty samples per scrape.
const SMALL_CHUNK_SERIES: usize = 128;
/// Larger chunks are merged only if neither exceeds this multiple of the other. A series is therefore copied
/// at most a few times, and short-lived series do not make a large chunk change.
const MAX_MERGE_RATIO: usize = 2;

/// The new layout, and where its rows come from.
pub(super) struct LayoutPlan {
    pub(super) layout: Layout,
    /// The rows in the columns, in the new order.
    pub(super) order: Vec<u32>,
}

impl LayoutPlan {
    /// Plans a layout without the vanished series, and with the new series that `is_excluded` does not mark.
    pub(super) fn new(appender: &Appender<'_>, is_excluded: &[bool]) -> Self {
        let columns = &*appender.columns;
        let added: Vec<u32> =
            (0..is_excluded.len() as u32).filter(|number| !is_excluded[*number as usize]).collect();
        // In the columns, the new series follow the known ones.
        let first_new_row = appender.rows as u32;

        let mut order = Vec::with_capacity(appender.seen + added.len());
        order.extend((0..appender.rows as u32).filter(|row| columns.is_seen(*row as usize)));

        let is_small = order.len() + added.len() <= SMALL_CHUNK_SERIES;
        if is_small && !order.is_empty() && !added.is_empty() {
            order.extend(added.iter().map(|number| first_new_row + number));
            return Self::in_body_order(appender, order);
        }

        let groups = if is_small { vec![added] } else { group_by_object(&columns.new_series, &added) };
        order.extend(groups.iter().flatten().map(|number| first_new_row + number));

        let remaining = appender.target.layout.filter(|row| columns.is_seen(row));
        let chunks = [remaining.chunks(), build_chunks(&columns.new_series, &groups).chunks()].concat();
        Self { layout: merge_small_chunks(&chunks), order }
    }

    /// Plans one chunk with `rows`, which needs no [`BodyOrder`](super::body_order::BodyOrder).
    fn in_body_order(appender: &Appender<'_>, mut rows: Vec<u32>) -> Self {
        let positions: HashMap<u32, usize> = appender.columns.body_rows.iter().copied().zip(0..).collect();
        rows.sort_by_key(|row| positions.get(row));

        let finder = RowFinder::new(&appender.target.layout);
        let mut builder = LayoutBuilder::default();
        for row in &rows {
            builder.push_existing(appender.series(&finder, *row));
        }
        Self { layout: builder.finish(), order: rows }
    }
}

/// Groups new series by object. The groups and their members keep the order of the body.
fn group_by_object(new_series: &NewSeries, numbers: &[u32]) -> Vec<Vec<u32>> {
    let mut positions: HashMap<ObjectId, usize> = HashMap::new();
    let mut groups: Vec<Vec<u32>> = Vec::new();

    for &number in numbers {
        let position = *positions.entry(new_series.objects[number as usize]).or_insert(groups.len());
        if position == groups.len() {
            groups.push(Vec::new());
        }
        groups[position].push(number);
    }
    groups
}

/// Stores groups of new series in chunks. Only a large group is divided.
fn build_chunks(new_series: &NewSeries, groups: &[Vec<u32>]) -> Layout {
    if groups.iter().flatten().copied().eq(0..new_series.len() as u32) {
        return new_series.to_layout();
    }

    let mut builder = LayoutBuilder::default();
    let mut open_series = 0;
    for group in groups {
        if open_series >= MAX_CHUNK_SERIES / 2 && open_series + group.len() > MAX_CHUNK_SERIES {
            builder.finish_chunk();
            open_series = 0;
        }

        for number in group {
            builder.push_existing(new_series.series(*number));
        }
        open_series = (open_series + group.len()) % MAX_CHUNK_SERIES;
    }
    builder.finish()
}

/// Adjacent chunks that become one.
struct Run {
    chunks: usize,
    series: usize,
}

impl Run {
    fn can_merge(&self, other: &Self) -> bool {
        let total = self.series + other.series;
        let is_similar = self.series.max(other.series) <= MAX_MERGE_RATIO * self.series.min(other.series);
        total <= SMALL_CHUNK_SERIES || total <= MAX_CHUNK_SERIES && is_similar
    }
}

/// Merges adjacent chunks that are small or of similar size. The order of the series is unchanged.
fn merge_small_chunks(chunks: &[Arc<Chunk>]) -> Layout {
    let mut runs: Vec<Run> = Vec::with_capacity(chunks.len());
    for chunk in chunks {
        let mut run = Run { chunks: 1, series: chunk.len() };
        while let Some(previous) = runs.pop_if(|previous| previous.can_merge(&run)) {
            run.chunks += previous.chunks;
            run.series += previous.series;
        }
        runs.push(run);
    }

    let mut builder = LayoutBuilder::default();
    let mut start = 0;
    for run in runs {
        match &chunks[start..start + run.chunks] {
            [only] => builder.push_chunk(only.clone()),
            parts => {
                parts.iter().flat_map(|part| part.iter()).for_each(|series| builder.push_existing(series))
            }
        }
        builder.finish_chunk();
        start += run.chunks;
    }
    builder.finish()
}
