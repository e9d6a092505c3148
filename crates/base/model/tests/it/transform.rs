//! Tests the results, caching and eviction of per-chunk and per-layout edits.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use model::relabel::{Action, Config, Rules};
use model::transform::{LayoutMapper, map_chunk};
use model::{
    Batch, Chunk, ChunkBuilder, Details, Exemplar, Labels, LabelsBuilder, Layout, LayoutBuilder,
    MAX_CHUNK_SERIES,
};
use proptest::prelude::*;

fn chunk(names: &[&str]) -> Arc<Chunk> {
    let mut builder = ChunkBuilder::default();
    for name in names {
        builder.push([("__name__", *name), ("job", "j")].into_iter()).unwrap();
    }
    Arc::new(builder.finish())
}

/// A layout with a chunk per list of names.
fn layout(chunks: &[&[&str]]) -> Arc<Layout> {
    Arc::new(Layout::new(chunks.iter().map(|names| chunk(names)).collect()))
}

fn batch(layout: &Arc<Layout>) -> Batch {
    let values: Vec<f64> = (0..layout.len()).map(|index| index as f64).collect();
    Batch::new(7, layout.clone(), 1000, values)
}

fn names(batch: &Batch) -> Vec<(String, f64)> {
    batch.iter().map(|(series, _, value)| (series.metric_name().to_owned(), value)).collect()
}

fn drop_b(labels: &mut LabelsBuilder) -> bool {
    labels.get("__name__") != Some("b")
}

fn add_label(labels: &mut LabelsBuilder) -> bool {
    labels.set("added", "yes");
    true
}

#[test]
fn no_op_edit_returns_the_same_chunk() {
    let original = chunk(&["a", "b"]);
    let mapped = map_chunk(&original, &mut |_| true);
    assert!(mapped.unchanged && mapped.rows.is_none());
    assert!(Arc::ptr_eq(&mapped.chunks[0], &original));
}

#[test]
fn dropped_series_are_omitted_from_rows() {
    let mapped = map_chunk(&chunk(&["a", "b", "c"]), &mut drop_b);
    assert_eq!(mapped.rows.as_deref(), Some(&[0, 2][..]));
    assert!(!mapped.unchanged);
    assert_eq!(mapped.chunks[0].iter().map(|series| series.metric_name()).collect::<Vec<_>>(), ["a", "c"]);
}

#[test]
fn dropping_all_series_yields_no_chunk() {
    let mapped = map_chunk(&chunk(&["b", "b"]), &mut drop_b);
    assert!(mapped.chunks.is_empty() && !mapped.unchanged);
    assert_eq!(mapped.rows.as_deref(), Some(&[][..]));
}

#[test]
fn map_chunk_keeps_series_that_become_equal() {
    let mapped = map_chunk(&chunk(&["a", "b"]), &mut |labels| {
        labels.set("__name__", "same");
        true
    });
    assert!(mapped.rows.is_none() && !mapped.unchanged);
    assert_eq!(mapped.chunks[0].len(), 2);
    assert_eq!(mapped.chunks[0].series(0).to_labels(), mapped.chunks[0].series(1).to_labels());
}

#[test]
fn symbol_overflow_splits_the_chunk() {
    let all: Vec<String> = (0..MAX_CHUNK_SERIES).map(|index| format!("m{index}")).collect();
    let original = chunk(&all.iter().map(String::as_str).collect::<Vec<_>>());
    let mut count = 0;
    let mapped = map_chunk(&original, &mut |labels| {
        for _ in 0..100 {
            count += 1;
            labels.set(&format!("l{count}"), &format!("v{count}"));
        }
        true
    });
    assert!(mapped.chunks.len() > 1 && mapped.rows.is_none());
    let remaining: Vec<&str> =
        mapped.chunks.iter().flat_map(|chunk| chunk.iter()).map(|series| series.metric_name()).collect();
    assert_eq!(remaining, all);
}

#[test]
fn series_too_wide_for_a_chunk_is_dropped_and_counted() {
    let mapped = map_chunk(&chunk(&["a", "b", "c"]), &mut |labels| {
        if labels.get("__name__") == Some("b") {
            for index in 0..33_000 {
                labels.set(&format!("l{index:06}"), "v");
            }
        }
        true
    });
    assert_eq!(mapped.too_wide, 1);
    assert_eq!(mapped.rows.as_deref(), Some(&[0, 2][..]));
}

#[test]
fn values_and_timestamps_are_gathered_over_all_chunks() {
    let layout = layout(&[&["a", "b", "c"], &["d"], &["b"], &["e", "b"]]);
    let mapper = LayoutMapper::new(1000);
    let mut input = batch(&layout);
    input.timestamps = Some((0..7).map(|index| 100 + index).collect());
    for _ in 0..2 {
        let output = mapper.map(input.clone(), &mut drop_b).unwrap();
        assert_eq!(
            names(&output),
            [("a".into(), 0.0), ("c".into(), 2.0), ("d".into(), 3.0), ("e".into(), 5.0)]
        );
        assert_eq!(output.timestamps.as_deref(), Some(&[100, 102, 103, 105][..]));
        assert_eq!((output.source, output.timestamp), (7, 1000));
        assert!(Arc::ptr_eq(&output.layout.chunks()[1], &layout.chunks()[1]), "an unchanged chunk is shared");
    }
}

#[test]
fn edited_layout_is_cached() {
    let layout = layout(&[&["a", "b"], &["c"]]);
    let mapper = LayoutMapper::new(1000);
    let calls = AtomicUsize::new(0);
    let mut edit = |labels: &mut LabelsBuilder| {
        calls.fetch_add(1, Ordering::Relaxed);
        add_label(labels)
    };
    let input = batch(&layout);
    let first = mapper.map(input.clone(), &mut edit).unwrap();
    let second = mapper.map(input.clone(), &mut edit).unwrap();
    assert!(Arc::ptr_eq(&first.layout, &second.layout));
    assert!(Arc::ptr_eq(&first.values, &input.values), "values are shared if all rows remain");
    assert_eq!(calls.into_inner(), 3);
    let stats = mapper.stats();
    assert_eq!((stats.hits, stats.misses, stats.size, stats.deletes), (3, 3, 3, 0));
}

#[test]
fn changing_one_chunk_keeps_the_others_cached() {
    let before = layout(&[&["a"], &["b"]]);
    let after = Arc::new(Layout::new(vec![before.chunks()[0].clone(), chunk(&["c"])]));
    let mapper = LayoutMapper::new(1000);
    let first = mapper.map(batch(&before), &mut add_label).unwrap();
    let second = mapper.map(batch(&after), &mut add_label).unwrap();
    assert!(Arc::ptr_eq(&first.layout.chunks()[0], &second.layout.chunks()[0]));
    assert_eq!((mapper.stats().hits, mapper.stats().misses), (1, 3));
}

#[test]
fn empty_result_is_none_and_unchanged_batch_is_shared() {
    let mapper = LayoutMapper::new(1000);
    assert!(mapper.map(batch(&layout(&[&["b"], &["b"]])), &mut drop_b).is_none());
    let untouched = layout(&[&["a"], &["c"]]);
    let output = mapper.map(batch(&untouched), &mut drop_b).unwrap();
    assert!(Arc::ptr_eq(&output.layout, &untouched));
}

#[test]
fn entries_are_evicted_with_their_chunks() {
    let mapper = LayoutMapper::new(1_000_000);
    let retained = layout(&[&["a"]]);
    mapper.map(batch(&retained), &mut add_label).unwrap();
    let mut weak_chunks = Vec::new();
    for edit in [add_label as fn(&mut LabelsBuilder) -> bool, drop_b] {
        for _ in 0..500 {
            let dropped = layout(&[&["x", "y"], &["z"]]);
            weak_chunks.push(Arc::downgrade(&dropped.chunks()[0]));
            let output = mapper.map(batch(&dropped), &mut { edit }).unwrap();
            weak_chunks.push(Arc::downgrade(&output.layout.chunks()[0]));
        }
    }
    assert!(mapper.stats().size < 1000, "entries are swept automatically: {:?}", mapper.stats());
    mapper.sweep();
    let stats = mapper.stats();
    assert_eq!((stats.size, stats.deletes), (1, 3000));
    assert!(
        weak_chunks.iter().all(|weak_chunk| weak_chunk.strong_count() == 0),
        "no chunk is held, neither edited nor unchanged"
    );
    assert_eq!(
        mapper
            .map(batch(&retained), &mut |_| panic!("known"))
            .unwrap()
            .layout
            .iter()
            .next()
            .unwrap()
            .get("added"),
        Some("yes")
    );
}

#[test]
fn full_cache_still_edits_and_keeps_entries() {
    let mapper = LayoutMapper::new(3);
    let (cached, other) = (layout(&[&["a", "b"]]), layout(&[&["c", "d"]]));
    mapper.map(batch(&cached), &mut add_label).unwrap();
    for _ in 0..3 {
        let output = mapper.map(batch(&other), &mut add_label).unwrap();
        assert_eq!(output.layout.iter().filter(|series| series.get("added") == Some("yes")).count(), 2);
    }
    assert_eq!((mapper.stats().misses, mapper.stats().size), (8, 2));
    assert!(mapper.map(batch(&cached), &mut |_| panic!("known")).is_some());
    drop(cached);
    mapper.map(batch(&other), &mut add_label).unwrap();
    assert_eq!(mapper.stats().size, 2, "freed capacity is reused");
    assert!(mapper.map(batch(&other), &mut |_| panic!("known")).is_some());
}

#[test]
fn clear_empties_the_cache() {
    let mapper = LayoutMapper::new(100);
    let layout = layout(&[&["a", "b"]]);
    mapper.map(batch(&layout), &mut |_| true).unwrap();
    mapper.clear();
    assert_eq!((mapper.stats().size, mapper.stats().deletes), (0, 2));
    assert_eq!(
        names(&mapper.map(batch(&layout), &mut drop_b).unwrap()),
        [("a".to_owned(), 0.0)],
        "new rules apply immediately"
    );
}

#[test]
fn threads_share_a_mapper_and_get_the_same_layouts() {
    let mapper = LayoutMapper::new(10_000);
    let layouts: Vec<_> = (0..20).map(|_| layout(&[&["a", "b"], &["c"]])).collect();
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                for layout in layouts.iter().cycle().take(200) {
                    let output = mapper.map(batch(layout), &mut drop_b).unwrap();
                    assert_eq!(names(&output), [("a".into(), 0.0), ("c".into(), 2.0)]);
                }
            });
        }
    });
    assert_eq!(mapper.stats().size, 60);
}

proptest! {
    /// Mapping whole batches equals relabeling each sample, where the first sample wins among equal series.
    #[test]
    fn batch_mapping_equals_per_sample_relabeling(series in prop::collection::vec((0..5_u8, 0..4_u8), 0..40), cuts in prop::collection::vec(any::<bool>(), 40)) {
        let rules = Rules::new(vec![
            Config { source_labels: vec!["a".into()], regex: "v0|v3".into(), action: Action::Drop, ..Config::default() },
            Config { source_labels: vec!["b".into()], regex: "v(.)".into(), target_label: "c".into(), ..Config::default() },
            Config { regex: "b".into(), action: Action::LabelDrop, ..Config::default() },
        ]).unwrap();
        let mut builder = LayoutBuilder::default();
        for ((a, b), cut) in series.iter().zip(&cuts) {
            let (a, b) = (format!("v{a}"), format!("v{b}"));
            builder.push([("a", a.as_str()), ("b", b.as_str())].into_iter()).unwrap();
            if *cut {
                builder.finish_chunk();
            }
        }
        let input = batch(&Arc::new(builder.finish()));
        let mut seen = std::collections::HashSet::new();
        let expected: Vec<(Labels, f64)> = input.iter().filter_map(|(series, _, value)| {
            let mut labels: LabelsBuilder = series.iter().collect();
            rules.apply(&mut labels).then(|| (labels.build(), value)).filter(|(labels, _)| seen.insert(labels.clone()))
        }).collect();
        let mapper = LayoutMapper::new(1000);
        for _ in 0..2 {
            let output = mapper.map(input.clone(), &mut |labels| rules.apply(labels));
            let actual: Vec<(Labels, f64)> = output.iter().flat_map(|out| out.iter().map(|(s, _, v)| (s.to_labels(), v)).collect::<Vec<_>>()).collect();
            prop_assert_eq!(&actual, &expected);
        }
    }
}

/// A series per value of the label `backend`.
fn backends(values: &[&str]) -> Arc<Layout> {
    let mut builder = LayoutBuilder::default();
    values
        .iter()
        .for_each(|value| builder.push([("__name__", "requests"), ("backend", *value)].into_iter()).unwrap());
    Arc::new(builder.finish())
}

fn drop_backend(labels: &mut LabelsBuilder) -> bool {
    labels.remove("backend");
    true
}

#[test]
fn first_duplicate_wins_unless_timestamps_differ() {
    let mapper = LayoutMapper::new(100);
    assert!(mapper.map(batch(&backends(&["0"])), &mut drop_backend).is_some() && mapper.merged().is_none());
    let three = backends(&["0", "1", "2"]);
    for _ in 0..2 {
        assert_eq!(
            names(&mapper.map(batch(&three), &mut drop_backend).unwrap()),
            [("requests".to_owned(), 0.0)]
        );
    }
    assert_eq!(mapper.stats().merged, 4);
    assert_eq!(mapper.merged().unwrap().to_string(), "{__name__=\"requests\"}");
    let pushed = Batch { timestamps: Some(Arc::new([1, 2, 3])), ..batch(&three) };
    assert_eq!(
        mapper.map(pushed, &mut drop_backend).unwrap().len(),
        3,
        "three samples with distinct timestamps"
    );
    let pushed = Batch { timestamps: Some(Arc::new([1, 2, 2])), ..batch(&three) };
    let remaining = mapper.map(pushed, &mut drop_backend).unwrap();
    assert_eq!(
        (&*remaining.values, remaining.layout.len()),
        (&[0.0, 1.0][..], 2),
        "two samples share a timestamp"
    );
}

#[test]
fn marker_for_a_live_series_is_dropped() {
    let (mapper, next) = (LayoutMapper::new(100), LayoutMapper::new(100));
    let markers = |ended: &[&str], live: &[&Arc<Layout>]| {
        let live = live.iter().map(|layout| (*layout).clone()).collect();
        Batch { live_layouts: Some(live), ..Batch::markers(7, backends(ended), 1000) }
    };
    let live = backends(&["1"]);
    assert!(mapper.map(markers(&["0"], &[&layout(&[&["other"]]), &live]), &mut drop_backend).is_none());
    assert_eq!(mapper.map(markers(&["0"], &[&layout(&[&["other"]])]), &mut drop_backend).unwrap().len(), 1);
    let renamed = |labels: &mut LabelsBuilder| {
        if labels.get("backend") == Some("0") {
            labels.set("backend", "1");
        }
        true
    };
    let remaining = LayoutMapper::new(100).map(markers(&["0", "2"], &[&live]), &mut { renamed }).unwrap();
    assert_eq!(
        remaining.layout.iter().map(|series| series.get("backend").unwrap().to_owned()).collect::<Vec<_>>(),
        ["2"]
    );
    assert!(next.map(remaining, &mut drop_backend).is_none(), "a later edit also checks the markers");
}

#[test]
fn details_follow_their_series_across_chunks() {
    let layout = layout(&[&["a", "b"], &["c", "b", "d"], &["e"]]);
    let exemplar = |value| Exemplar { labels: Labels::empty(), value, timestamp: None };
    let details = Details {
        exemplars: (0..6).map(|row| (row, exemplar(f64::from(row)))).collect(),
        created: Box::new([(1, 10), (4, 40)]),
        ..Details::default()
    };
    let mapper = LayoutMapper::new(100);
    let mapped = mapper.map(batch(&layout).with_details(details), &mut drop_b).unwrap();
    let retained = mapped.details.as_ref().unwrap();
    let exemplar_values =
        |row| retained.exemplars(row).iter().map(|(_, exemplar)| exemplar.value).collect::<Vec<_>>();
    let expected: Vec<Vec<f64>> = mapped.values.iter().map(|value| vec![*value]).collect();
    assert_eq!((0..mapped.len() as u32).map(exemplar_values).collect::<Vec<_>>(), expected);
    assert_eq!(*retained.created, [(2, 40)]);
    let only_b = batch(&layout).with_details(Details { created: Box::new([(1, 10)]), ..Details::default() });
    assert!(mapper.map(only_b, &mut drop_b).unwrap().details.is_none(), "empty details become None");
}

proptest! {
    #[test]
    fn removing_series_edits_no_others_again(rounds in prop::collection::vec(any::<u8>(), 1..4), adds_label: bool) {
        let mut edit = |labels: &mut LabelsBuilder| drop_b(labels) && (!adds_label || add_label(labels));
        let samples = |batch: Option<Batch>| {
            Vec::from_iter(batch.iter().flat_map(Batch::iter).map(|(series, _, value)| (series.to_labels(), value)))
        };
        let mapper = LayoutMapper::new(usize::MAX);
        let mut layout = layout(&[&["a", "b", "c", "d", "e"], &["f", "g", "h"]]);
        mapper.map(batch(&layout), &mut edit);

        for kept in rounds {
            layout = Arc::new(layout.filter(|row| kept >> row & 1 == 1));

            let expected = LayoutMapper::new(0).map(batch(&layout), &mut edit);
            prop_assert_eq!(samples(mapper.map(batch(&layout), &mut edit)), samples(expected));
            prop_assert_eq!(mapper.stats().misses, 8);
        }
    }
}
