//! Measures the conversion of a body into batches: time per sample and memory per series. On a shared
//! machine, compare the `fastest` column.

#![allow(clippy::unwrap_used)] // benchmarks fail by panicking

#[allow(dead_code)] // each benchmark uses only some bodies
#[path = "../../../formats/exposition/benches/corpus/mod.rs"]
mod corpus;
#[allow(dead_code)] // each benchmark uses only some bodies
#[path = "../../../formats/exposition/benches/variants/mod.rs"]
mod variants;

use std::sync::Arc;

use divan::Bencher;
use divan::counter::{BytesCount, ItemsCount};
use model::Labels;
use scrape::series::{Format, Rules, Scratch, TargetSeries};

fn main() {
    let mut target = target();
    let mut scratch = Scratch::default();
    for seed in 1..4 {
        scrape(&mut target, &mut scratch, &corpus::body(seed));
    }
    let series = target.layout().len();
    let layout: usize = target.layout().chunks().iter().map(|chunk| chunk.heap_bytes()).sum();
    let state = target.heap_bytes();
    let fixed = size_of::<TargetSeries>();
    println!(
        "{series} series: layout {:.1} B/series, state {:.1} B/series, and {fixed} B per target",
        bytes_per_series(layout, series),
        bytes_per_series(state, series)
    );
    divan::main();
}

fn bytes_per_series(bytes: usize, series: usize) -> f64 {
    bytes as f64 / series as f64
}

fn target() -> TargetSeries {
    target_with_rules(Rules::default())
}

fn target_with_rules(rules: Rules) -> TargetSeries {
    let labels: Labels =
        [("instance", "10.0.12.34:9100"), ("job", "integrations/node_exporter")].into_iter().collect();
    TargetSeries::new(1, labels, Arc::new(rules))
}

fn scrape(target: &mut TargetSeries, scratch: &mut Scratch, body: &str) -> usize {
    let format = if body.ends_with("# EOF\n") { Format::OpenMetrics } else { Format::PrometheusText };
    let mut session = target.begin(1_700_000_000_000, format, scratch);
    // Use the piece size that a decompressor produces.
    for chunk in body.as_bytes().chunks(32 * 1024) {
        session.feed(divan::black_box(chunk)).unwrap();
    }
    session.finish().map_err(|(error, _)| error).unwrap().batches.iter().map(|batch| batch.values.len()).sum()
}

fn samples(body: &str) -> usize {
    body.lines().filter(|line| !line.starts_with('#')).count()
}

fn repeat(bencher: Bencher, bodies: Vec<String>) {
    repeat_with_rules(Rules::default(), bencher, bodies);
}

fn repeat_with_rules(rules: Rules, bencher: Bencher, bodies: Vec<String>) {
    let mut target = target_with_rules(rules);
    let mut scratch = Scratch::default();
    for body in &bodies {
        scrape(&mut target, &mut scratch, body);
    }
    let mut index = 0;
    bencher
        .counter(BytesCount::of_str(&bodies[0]))
        .counter(ItemsCount::new(samples(&bodies[0])))
        .bench_local(|| {
            index = (index + 1) % bodies.len();
            scrape(&mut target, &mut scratch, &bodies[index])
        });
}

#[divan::bench]
fn unchanged(bencher: Bencher) {
    repeat(bencher, (1..9).map(corpus::body).collect());
}

#[divan::bench]
fn unchanged_with_metadata(bencher: Bencher) {
    let rules = Rules { honor_metadata: true, ..Rules::default() };
    repeat_with_rules(rules, bencher, (1..9).map(corpus::body).collect());
}

#[divan::bench]
fn unchanged_open_metrics(bencher: Bencher) {
    repeat(bencher, (1..9).map(|seed| variants::open_metrics(&corpus::body(seed))).collect());
}

#[divan::bench]
fn shuffled(bencher: Bencher) {
    let body = corpus::body(1);
    let shuffle = |by: usize| {
        let mut lines: Vec<&str> = body.lines().filter(|line| !line.starts_with('#')).collect();
        lines.sort_by_key(|line| {
            line.bytes()
                .fold(by, |hash, byte| hash.wrapping_mul(31).wrapping_add(byte.into()))
                .wrapping_mul(by)
        });
        lines.join("\n") + "\n"
    };
    repeat(bencher, [3, 1009, 77_777].map(shuffle).to_vec());
}

#[divan::bench]
fn one_series_added_and_removed(bencher: Bencher) {
    let body = corpus::body(1);
    let with =
        body.replacen("node_cpu_seconds_total{cpu=\"7\"", "extra 1\nnode_cpu_seconds_total{cpu=\"7\"", 1);
    repeat(bencher, vec![body, with]);
}

#[divan::bench]
fn first_scrape(bencher: Bencher) {
    let body = corpus::body(1);
    let mut scratch = Scratch::default();
    bencher
        .counter(BytesCount::of_str(&body))
        .counter(ItemsCount::new(samples(&body)))
        .bench_local(|| scrape(&mut target(), &mut scratch, &body));
}
