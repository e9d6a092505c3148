//! Tests of admission, eviction and run boundaries.

use model::LayoutBuilder;

use super::*;

const MAX_IDLE: Duration = Duration::from_secs(600);

/// Returns a well-distributed key for a series.
fn series_key(number: u64) -> u128 {
    let mixed = (u128::from(number) + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835);
    (mixed ^ (mixed >> 61)).wrapping_mul(0xda94_2042_e4dd_58b5_2545_f491_4f6c_dd1d)
}

/// Returns the layout of a request with one series, which is built on a miss.
fn push(cache: &PushCache, number: u64) -> Arc<Layout> {
    let run = cache.next_run([series_key(number)].into_iter());
    let series = cache.find(run).unwrap_or_else(|| {
        let mut builder = LayoutBuilder::default();
        builder.push([("__name__", "up")].into_iter()).unwrap();

        let series = Arc::new(builder.finish());
        cache.offer(run, &series);
        series
    });

    cache.layout(series.chunks().to_vec())
}

/// Pushes a series until it is cached.
fn warm(cache: &PushCache, number: u64) {
    for _ in 0..3 {
        push(cache, number);
    }
}

#[test]
fn run_is_cached_on_second_occurrence() {
    let cache = PushCache::default();
    let layouts = [(); 4].map(|()| push(&cache, 7));
    let ids = layouts.each_ref().map(|layout| layout.chunks()[0].id());

    assert_ne!(ids[0], ids[1]);
    assert_eq!(ids[1..], [ids[1]; 3]);
    assert!(Arc::ptr_eq(&layouts[2], &layouts[3]));
    assert_eq!((cache.stats().cached, cache.stats().new), (2, 2));
}

#[test]
fn cache_stays_within_its_share_and_yields_to_the_budget() {
    static BUDGET: Budget = Budget::new(80_000);
    let cache = PushCache::new(&BUDGET);
    let fill = || (0..200).for_each(|number| warm(&cache, number));

    BUDGET.observe(BUDGET.percent(60));
    fill();
    assert_eq!(BUDGET.charged(ChargeKind::Cache), 0);

    BUDGET.observe(0);
    fill();
    let full = cache.stats().bytes;
    assert!((19_000..=20_000).contains(&full) && BUDGET.charged(ChargeKind::Cache) >= full, "{full}");

    BUDGET.observe(BUDGET.percent(70));
    push(&cache, 0);
    assert!((1..full).contains(&cache.stats().bytes), "a lookup evicts its own entry");

    cache.sweep(Instant::now(), MAX_IDLE);
    assert_eq!((cache.stats().bytes, BUDGET.charged(ChargeKind::Cache)), (0, 0));
}

#[test]
fn idle_entries_are_evicted() {
    static BUDGET: Budget = Budget::new(1 << 30);
    let cache = PushCache::new(&BUDGET);
    let start = Instant::now();
    let sweep = |timeouts: u32| cache.sweep(start + timeouts * MAX_IDLE, MAX_IDLE);

    warm(&cache, 7);
    sweep(0);
    push(&cache, 7);
    sweep(1);
    assert!(cache.stats().bytes > 0, "a lookup resets the idle time");

    sweep(2);
    assert_eq!(cache.stats().bytes, 0);

    sweep(3);
    assert_eq!(BUDGET.charged(ChargeKind::Cache), 0, "the keys that were seen once expire too");
}

#[test]
fn series_that_never_recur_neither_accumulate_nor_evict() {
    static BUDGET: Budget = Budget::new(4 << 20);
    let cache = PushCache::new(&BUDGET);
    (0..100).for_each(|number| warm(&cache, number));
    let steady = cache.stats();

    for number in 100..10_000 {
        push(&cache, number);
        assert!(BUDGET.charged(ChargeKind::Cache) <= steady.bytes + BUDGET.share(SEEN_DIVISOR));
    }
    for number in 0..100 {
        push(&cache, number);
    }

    assert_eq!((cache.stats().bytes, cache.stats().cached), (steady.bytes, steady.cached + 100));
}

#[test]
fn run_boundaries_realign_after_a_shift() {
    let cache = PushCache::default();
    let runs = |mut from: u64| {
        let mut runs = Vec::new();
        while from < 20_000 {
            let run = cache.next_run((from..20_000).map(series_key));
            from += run.series as u64;
            runs.push(run);
        }
        runs
    };

    let whole = runs(0);
    assert!(whole[..whole.len() - 1].iter().all(|run| (MIN_SERIES..=MAX_CHUNK_SERIES).contains(&run.series)));

    let shifted = runs(777);
    let common = shifted.iter().filter(|run| whole.contains(run)).count();
    assert!(common * 10 >= shifted.len() * 9, "{common} of {} runs", shifted.len());
}
