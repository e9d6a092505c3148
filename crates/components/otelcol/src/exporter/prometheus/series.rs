//! Arranges rows in recurring chunks. An SDK exports the same series repeatedly, but often in another order.
//! Sorting lets each export find the chunks of the previous ones, which downstream components recognize too.

use std::rc::Rc;
use std::sync::Arc;

use chunk_cache::PushCache;
use model::{Batch, Chunk, Details, Layout, LayoutBuilder};

use super::labels::RowLabels;
use super::point::{Point, PointKeys, Row};
use super::rows::Converted;

/// A row of the batch.
#[derive(Clone, Copy)]
struct SortedRow<'p, 'a> {
    point: &'p Point<'a>,
    /// The position in the order of the sender.
    index: usize,
}

/// Returns the batch of a resource, unless it has no points.
pub(super) fn batch(cache: &PushCache, source: u64, converted: Converted<'_>) -> Option<Batch> {
    let Converted { points, rows, keys, histograms, exemplars } = converted;
    let timestamp = points.last()?.time;

    let mut sorted = Vec::with_capacity(rows.len());
    for point in sorted_points(&points, &keys) {
        sorted.extend(point.rows.clone().map(|index| SortedRow { point, index }));
    }

    let values: Arc<[f64]> = sorted.iter().map(|row| rows[row.index].value).collect();
    let mut batch = Batch::new(source, Arc::new(layout(cache, &rows, &sorted)), timestamp, values);
    if points.iter().any(|point| point.time != timestamp) {
        batch.timestamps = Some(sorted.iter().map(|row| row.point.time).collect());
    }

    Some(batch.with_details(Details {
        histograms: renumber(histograms, &sorted, rows.len()),
        exemplars: renumber(exemplars, &sorted, rows.len()),
        created:
            (0..).zip(&sorted).filter_map(|(position, row)| Some((position, row.point.created?))).collect(),
    }))
}

/// Sorts points by metric name and attributes. The sort is stable, so the samples of one series keep their
/// order.
fn sorted_points<'p, 'a>(points: &'p [Point<'a>], keys: &PointKeys) -> Vec<&'p Point<'a>> {
    let name = |metric: &&'p [Point<'a>]| {
        let family = &*metric[0].family;
        (!family.is_target_info, family.name.as_str())
    };
    let mut metrics = Vec::from_iter(points.chunk_by(|a, b| Rc::ptr_eq(&a.family, &b.family)));
    metrics.sort_by_key(name);

    let mut sorted: Vec<&Point<'a>> = Vec::with_capacity(points.len());
    for same_name in metrics.chunk_by(|a, b| name(a) == name(b)) {
        let start = sorted.len();
        sorted.extend(same_name.iter().copied().flatten());
        sorted[start..].sort_by_key(|point| keys.bytes(&point.key));
    }
    sorted
}

/// Returns the series of the `sorted` rows.
fn layout(cache: &PushCache, rows: &[Row], sorted: &[SortedRow<'_, '_>]) -> Layout {
    let mut labels = RowLabels::default();
    let mut builder = LayoutBuilder::default();
    let mut chunks: Vec<Arc<Chunk>> = Vec::new();

    // Only some exports have `target_info`. In a run with other series, it would cache those twice.
    let (target_info, others) =
        sorted.split_at(sorted.partition_point(|row| row.point.family.is_target_info));

    for mut rest in [target_info, others] {
        while !rest.is_empty() {
            let run = cache.next_run(rest.iter().map(|row| row.point.series_key(rows[row.index].role)));
            let (run_rows, after) = rest.split_at(run.series);
            rest = after;

            let series = cache.find(run).unwrap_or_else(|| {
                let built = Arc::new(build(rows, run_rows, &mut labels, &mut builder));
                cache.offer(run, &built);
                built
            });
            chunks.extend_from_slice(series.chunks());
        }
    }

    // Where relabeling merges series or a limit rejects some, the order of the sender decides.
    let ranks = sorted.iter().map(|row| row.index as u32);
    Layout::new(chunks).with_ranks((!ranks.clone().is_sorted()).then(|| ranks.collect()))
}

fn build<'a>(
    rows: &[Row],
    run: &[SortedRow<'_, 'a>],
    labels: &mut RowLabels<'a>,
    series: &mut LayoutBuilder,
) -> Layout {
    for SortedRow { point, index } in run {
        let labels = labels.of(point, rows[*index].role);
        if series.push_with_metadata(labels, point.family.metadata.as_ref()).is_err() {
            // No receiver accepts so many labels. A series without labels fits, and keeps the rows aligned.
            let _ = series.push(std::iter::empty());
        }
    }
    series.finish()
}

/// Replaces the row indexes of `details` by their positions in `sorted`, and omits those of dropped rows.
fn renumber<T>(details: Vec<(u32, T)>, sorted: &[SortedRow<'_, '_>], row_count: usize) -> Box<[(u32, T)]> {
    if details.is_empty() {
        return Box::default();
    }

    let mut positions = vec![None; row_count];
    for (position, row) in (0_u32..).zip(sorted) {
        positions[row.index] = Some(position);
    }

    let kept = details.into_iter().filter_map(|(index, detail)| Some((positions[index as usize]?, detail)));
    let mut kept = Vec::from_iter(kept);
    kept.sort_by_key(|(position, _)| *position);
    kept.into()
}
