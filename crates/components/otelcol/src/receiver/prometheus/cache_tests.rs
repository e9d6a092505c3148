//! Tests that the results for chunks are reused, follow the live series, and never change the output.

use memory::{Budget, ChargeKind};
use model::stale::STALE_NAN;
use model::{
    CUSTOM_BUCKETS_SCHEMA, Counts, Details, Histogram, Labels, Layout, LayoutBuilder, Metadata, ResetHint,
};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use super::*;

/// Series names with their families and types.
const SERIES: [(&str, &str, MetricType); 12] = [
    ("d_bucket", "d", MetricType::Histogram),
    ("d_sum", "d", MetricType::Histogram),
    ("d_count", "d", MetricType::Histogram),
    ("d", "d", MetricType::Histogram),
    ("d_created", "d_created", MetricType::Unknown),
    ("q", "q", MetricType::Summary),
    ("q_count", "q", MetricType::Summary),
    ("sent_total", "sent", MetricType::Counter),
    ("sent_total", "sent_total", MetricType::Gauge),
    ("build_info", "build", MetricType::Info),
    ("target_info", "target", MetricType::Info),
    ("otel_scope_info", "otel_scope", MetricType::Info),
];

fn receiver(budget: &'static Budget) -> Prometheus {
    Prometheus { chunks: ChunkCache::new(budget), ..Prometheus::default() }
}

/// Returns random series, in chunks of random lengths.
fn random_layout(rng: &mut StdRng) -> Arc<Layout> {
    let mut layout = LayoutBuilder::default();

    for _ in 0..80 {
        let &(name, family, kind) = SERIES.choose(rng).unwrap();
        let mut label = |name: &'static str, values: &[&'static str]| (name, *values.choose(rng).unwrap());
        let labels = Labels::from_iter([
            ("__name__", name),
            label("instance", &["a:80", "a:80", "a:80", "b:80"]),
            label("le", &["", "1", "+Inf", "invalid"]),
            label("otel_scope_name", &["", "", "", "library"]),
            label("path", &["", "/"]),
            label("quantile", &["", "", "0.5"]),
        ]);

        let metadata = Metadata { family: family.into(), kind, ..Metadata::default() }.shared();
        layout.push_with_metadata(labels.iter(), Some(&metadata)).unwrap();
        if rng.random_bool(0.03) {
            layout.finish_chunk();
        }
    }
    Arc::new(layout.finish())
}

fn native_histogram(schema: i32) -> Histogram {
    Histogram {
        schema,
        zero_threshold: 0.0,
        sum: 0.0,
        counts: Counts::Integer { count: 1, zero_count: 1, positive: [].into(), negative: [].into() },
        positive_spans: [].into(),
        negative_spans: [].into(),
        custom_values: [].into(),
        reset_hint: ResetHint::Unknown,
    }
}

/// Returns a scrape in which `native_share` of the samples are native histograms.
fn random_batch(layout: &Arc<Layout>, native_share: f64, rng: &mut StdRng) -> Batch {
    let values = Vec::from_iter((0..layout.len()).map(|_| *[1.0, 2.0, 7.0, STALE_NAN].choose(rng).unwrap()));

    let mut histograms = Vec::new();
    for row in 0..layout.len() as u32 {
        if rng.random_bool(native_share) {
            let schema = *[3, CUSTOM_BUCKETS_SCHEMA].choose(rng).unwrap();
            histograms.push((row, native_histogram(schema)));
        }
    }

    let details = Details { histograms: histograms.into(), ..Details::default() };
    Batch::new(1, layout.clone(), 5, values).with_details(details)
}

/// Gives each series a chunk of its own, so that no result is shared between series.
fn with_separate_chunks(batch: &Batch) -> Batch {
    let mut layout = LayoutBuilder::default();
    for series in batch.layout.iter() {
        layout.push_existing(series);
        layout.finish_chunk();
    }

    Batch { layout: Arc::new(layout.finish()), ..batch.clone() }
}

#[test]
fn output_depends_neither_on_the_cache_nor_on_chunks() {
    static EXHAUSTED: Budget = Budget::new(0);
    let [cached, uncached] = [memory::budget(), &EXHAUSTED].map(receiver);

    for seed in 0..40 {
        let mut rng = StdRng::seed_from_u64(seed);
        let layout = random_layout(&mut rng);

        for native_share in [0.0, 0.0, 0.1, 0.0] {
            let batch = random_batch(&layout, native_share, &mut rng);
            let (bytes, items) = cached.encode(&batch);

            assert_eq!((bytes.clone(), items), uncached.encode(&with_separate_chunks(&batch)), "seed {seed}");
            assert_eq!(Telemetry::validate(Kind::Metrics, bytes.into()).unwrap().items(), items);
        }
    }
}

#[test]
fn attributes_are_encoded_once_per_chunk() {
    let mut rng = StdRng::seed_from_u64(1);
    let layout = random_layout(&mut rng);
    let cache = ChunkCache::default();

    let [first, second] = [(); 2].map(|()| Assignment::new(&random_batch(&layout, 0.0, &mut rng), &cache).0);

    assert_eq!(first.attributes.len(), layout.chunks().len());
    assert!(first.attributes.iter().zip(&second.attributes).all(|(a, b)| Arc::ptr_eq(a, b)));
}

#[test]
fn cache_follows_the_live_series_and_yields_to_the_budget() {
    static BUDGET: Budget = Budget::new(1 << 30);
    let receiver = receiver(&BUDGET);
    let mut rng = StdRng::seed_from_u64(2);
    let cached_bytes = || {
        receiver.tick();
        BUDGET.charged(ChargeKind::Cache)
    };

    let steady = random_layout(&mut rng);
    receiver.encode(&random_batch(&steady, 0.0, &mut rng));
    let steady_bytes = cached_bytes();
    assert!(steady_bytes > 0);

    for _ in 0..10 {
        let short_lived = random_layout(&mut rng);
        receiver.encode(&random_batch(&short_lived, 0.0, &mut rng));
        receiver.encode(&random_batch(&steady, 0.0, &mut rng));
    }
    assert_eq!(cached_bytes(), steady_bytes);

    BUDGET.observe(BUDGET.percent(71));
    assert_eq!(cached_bytes(), 0);
}
