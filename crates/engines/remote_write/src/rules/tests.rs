//! Tests of how often the rules run, and of deduplication with and without the cache.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use memory::{Budget, ChargeKind};
use model::Batch;
use model::transform::LayoutMapper;
use proptest::collection::vec;
use proptest::prelude::*;

use super::*;
use crate::encode::{Content, Encoder, Message, OutgoingLabels, Scratch};

const NOW: i64 = 1_763_637_480_123;

/// Drops the series of the backend `0`, and merges those of the other backends.
fn merge_backends(labels: &mut LabelsBuilder) -> bool {
    let is_kept = labels.get("backend") != Some("0");
    labels.remove("backend");
    is_kept
}

fn merging_rules(budget: &'static Budget) -> WriteRules {
    WriteRules {
        chunks: DerivedCache::new(budget),
        duplicates: DerivedCache::new(budget),
        ..WriteRules::new(Labels::empty(), Arc::new(merge_backends))
    }
}

/// Builds a layout from pairs of a metric and a backend.
fn layout(series: impl IntoIterator<Item = (usize, usize)>) -> Arc<Layout> {
    let mut builder = LayoutBuilder::default();
    for (metric, backend) in series {
        let labels = [("__name__", format!("m{metric}")), ("backend", backend.to_string())];
        builder.push(labels.iter().map(|(name, value)| (*name, value.as_str()))).unwrap();
    }
    Arc::new(builder.finish())
}

/// Returns a batch in which the value of a sample is its row.
fn batch(layout: &Arc<Layout>) -> Batch {
    Batch::new(1, layout.clone(), NOW, Vec::from_iter((0..layout.len()).map(|row| row as f64)))
}

/// Returns the samples of a batch as the receiver gets them.
fn sent(rules: &WriteRules, batch: &Batch) -> Vec<(Labels, i64, f64)> {
    let chunks = batch.layout.chunks().iter().flat_map(|chunk| rules.apply(chunk).parts().to_vec());
    let relabeled = Batch { layout: Arc::new(Layout::new(chunks.collect())), ..batch.clone() };

    samples(&relabeled).into_iter().filter(|(labels, ..)| !labels.is_empty()).collect()
}

fn samples(batch: &Batch) -> Vec<(Labels, i64, f64)> {
    batch.iter().map(|(series, timestamp, value)| (series.to_labels(), timestamp, value)).collect()
}

/// Deduplicates and encodes three scrapes of the targets. Returns the number of rule evaluations and of
/// templates.
fn scrape_and_send(targets: &[Arc<Layout>]) -> (usize, u64) {
    let evaluations = Arc::new(AtomicUsize::new(0));
    let counter = evaluations.clone();
    let relabel: Relabel = Arc::new(move |labels| {
        counter.fetch_add(1, Relaxed);
        labels.set("cluster", "production");
        true
    });

    let outgoing = OutgoingLabels::new(Labels::empty(), Some(relabel));
    let rules = outgoing.rules().unwrap().clone();
    let encoder =
        Encoder::with_outgoing(outgoing, Content::default(), Message::V1, 2000).joining_small_batches();
    let mut scratch = Scratch::default();

    for layout in targets.iter().cycle().take(3 * targets.len()) {
        let batch = rules.deduplicate(batch(layout));
        let mut request = encoder.new_request(0, &mut scratch);
        assert_eq!(encoder.add(&mut request, &batch, 0, i64::MIN, &mut scratch), layout.len());
    }
    (evaluations.load(Relaxed), encoder.template_usage().built)
}

#[test]
fn rules_run_once_per_series() {
    let targets = Vec::from_iter((0..4).map(|backend| layout((0..1000).map(|metric| (metric, backend)))));

    assert_eq!(scrape_and_send(&targets), (4000, 8));
}

#[test]
fn small_batches_are_joined_despite_rules() {
    let targets = Vec::from_iter((0..4).map(|backend| layout((0..25).map(|metric| (metric, backend)))));

    assert_eq!(scrape_and_send(&targets), (100, 0));
}

#[test]
fn cache_follows_the_live_series_and_yields_to_the_budget() {
    static BUDGET: Budget = Budget::new(1 << 30);
    let rules = merging_rules(&BUDGET);
    let cached_bytes = || {
        rules.sweep();
        BUDGET.charged(ChargeKind::Cache)
    };

    let steady = layout([(0, 1), (0, 2), (1, 1)]);
    rules.deduplicate(batch(&steady));
    let steady_bytes = cached_bytes();
    assert!(steady_bytes > 0);

    for metric in 2..200 {
        rules.deduplicate(batch(&layout([(metric, 1), (metric, 2)])));
    }
    assert_eq!(cached_bytes(), steady_bytes);

    BUDGET.observe(BUDGET.percent(71));
    assert_eq!(cached_bytes(), 0);
}

#[test]
fn layout_without_duplicates_is_the_same_in_each_scrape() {
    let rules = merging_rules(memory::budget());
    let target = layout([(0, 1), (0, 2), (1, 0), (2, 0)]);

    let [first, second] = [(); 2].map(|()| rules.deduplicate(batch(&target)));

    assert_eq!(*first.values, [0.0, 2.0, 3.0], "the encoder counts dropped series");
    assert!(Arc::ptr_eq(&first.layout, &second.layout));
}

#[test]
fn markers_of_series_that_are_live_after_relabeling_are_dropped() {
    let rules = merging_rules(memory::budget());
    let live_layouts = Some(Arc::from([layout([(0, 1), (5, 0)])]));
    let markers = Batch { live_layouts, ..Batch::markers(1, layout([(0, 2), (1, 2), (2, 0)]), NOW) };

    let remaining = rules.deduplicate(markers);

    assert!(remaining.layout.iter().map(|series| series.metric_name()).eq(["m1", "m2"]));
}

proptest! {
    #[test]
    fn samples_equal_those_of_a_relabel_component_with_and_without_the_cache(
        rows in vec((0..4_usize, 0..3_usize, 0..2_i64), 1..24),
        has_timestamps: bool,
        is_reversed: bool,
    ) {
        static EXHAUSTED: Budget = Budget::new(0);

        let ranks = is_reversed.then(|| (0..rows.len() as u32).rev().collect());
        let series = layout(rows.iter().map(|&(metric, backend, _)| (metric, backend)));
        let input = Batch {
            timestamps: has_timestamps.then(|| rows.iter().map(|(.., offset)| NOW + offset).collect()),
            ..batch(&Arc::new(Layout::clone(&series).with_ranks(ranks)))
        };
        let expected = LayoutMapper::new(0).map(input.clone(), &mut merge_backends);
        let expected = expected.as_ref().map(samples).unwrap_or_default();

        for rules in [memory::budget(), &EXHAUSTED].map(merging_rules) {
            for _ in 0..2 {
                prop_assert_eq!(&sent(&rules, &rules.deduplicate(input.clone())), &expected);
            }
        }
    }
}
