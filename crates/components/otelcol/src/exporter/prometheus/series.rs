//! Arranges rows in recurring chunks. An SDK exports the same series repeatedly, but often in another order.
//! Sorting lets each export find the chunks of the previous ones, which downstream components recognize too.

use std::sync::Arc;

use chunk_cache::PushCache;
use model::{Chunk, Layout, LayoutBuilder};

use super::labels::RowLabels;
use super::rows::{PointKeys, Row};

/// Returns the indexes of the rows, sorted by metric name and attributes. The sort is stable, so the samples
/// of one series keep their order.
pub(super) fn sorted_order(rows: &[Row<'_>], keys: &PointKeys) -> Vec<u32> {
    let mut points = Vec::new();
    let mut start = 0;
    for point in rows.chunk_by(|a, b| a.point_key == b.point_key) {
        let end = start + point.len() as u32; // the request size is limited
        points.push((keys.bytes(point[0].point_key), start..end));
        start = end;
    }

    points.sort_by_key(|(key, _)| *key);
    points.into_iter().flat_map(|(_, rows)| rows).collect()
}

/// Returns the series of the rows in this `order`.
pub(super) fn layout(cache: &PushCache, rows: &[Row<'_>], order: &[u32]) -> Layout {
    let row = |index: &u32| &rows[*index as usize];
    let mut labels = RowLabels::default();
    let mut builder = LayoutBuilder::default();
    let mut chunks: Vec<Arc<Chunk>> = Vec::new();

    // Only some exports have `target_info`. In a run with other series, it would cache those twice.
    let (target_info, others) = order.split_at(order.partition_point(|index| row(index).is_target_info()));

    for mut rest in [target_info, others] {
        while !rest.is_empty() {
            let run = cache.next_run(rest.iter().map(|index| row(index).series_key()));
            let (run_rows, after) = rest.split_at(run.series);
            rest = after;

            let series = cache.find(run).unwrap_or_else(|| {
                let built = Arc::new(build(run_rows.iter().map(row), &mut labels, &mut builder));
                cache.offer(run, &built);
                built
            });
            chunks.extend_from_slice(series.chunks());
        }
    }

    // Where relabeling merges series or a limit rejects some, the order of the sender decides.
    Layout::new(chunks).with_ranks((!order.is_sorted()).then(|| order.into()))
}

fn build<'r, 'a: 'r>(
    rows: impl Iterator<Item = &'r Row<'a>>,
    labels: &mut RowLabels<'a>,
    series: &mut LayoutBuilder,
) -> Layout {
    for row in rows {
        if series.push_with_metadata(labels.of(row), row.family.metadata.as_ref()).is_err() {
            // No receiver accepts so many labels. A series without labels fits, and keeps the rows aligned.
            let _ = series.push(std::iter::empty());
        }
    }
    series.finish()
}
