//! Compares the parser for the timestamps of container logs with jiff's. It is worth keeping only while it is
//! faster.

use divan::counter::ItemsCount;
use divan::{Bencher, black_box};
use jiff::{SignedDuration, Timestamp};

/// The microseconds between the lines of a busy and of a quiet container.
const GAPS: [i64; 2] = [1_003, 1_300_007];

fn main() {
    divan::main();
}

fn run(bencher: Bencher<'_, '_>, gap: i64, parse: impl Fn(&str) -> Option<i64>) {
    let start = Timestamp::constant(1_790_000_000, 123_456_789);
    let texts: Vec<String> =
        (0..5000).map(|line| format!("{:.9}", start + SignedDuration::from_micros(line * gap))).collect();

    bencher.counter(ItemsCount::new(texts.len())).bench_local(|| {
        for text in &texts {
            black_box(parse(black_box(text)));
        }
    });
}

#[divan::bench(args = GAPS)]
fn rfc3339(bencher: Bencher<'_, '_>, gap: i64) {
    run(bencher, gap, stages::rfc3339);
}

#[divan::bench(args = GAPS)]
fn with_jiff(bencher: Bencher<'_, '_>, gap: i64) {
    run(bencher, gap, |text| text.parse::<Timestamp>().ok()?.as_nanosecond().try_into().ok());
}
