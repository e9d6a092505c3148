//! Compares the parser with recorded results from a real Prometheus: the same bodies are accepted and
//! rejected, with the same sample counts.

use std::sync::Arc;

use model::Labels;
use scrape::series::{Format, Rules, SampleCounts, Scratch, TargetSeries};

const RECORDED_RESULTS: &str = include_str!("../prometheus-2.42-results.tsv");

/// Decodes a body from the table's escaped form.
fn body(text: &str) -> Vec<u8> {
    let mut parts = text.split("\\x");
    let mut bytes = parts.next().unwrap().as_bytes().to_vec();
    for part in parts {
        bytes.push(u8::from_str_radix(&part[..2], 16).unwrap());
        bytes.extend_from_slice(&part.as_bytes()[2..]);
    }
    bytes
}

/// Feeds a body in chunks of the given size. Returns whether it was accepted, and the counts.
fn scrape(
    target: &mut TargetSeries,
    scratch: &mut Scratch,
    body: &[u8],
    chunk_size: usize,
) -> (bool, SampleCounts) {
    let mut session = target.begin(1_795_180_000_000, Format::PrometheusText, scratch);
    for bytes in body.chunks(chunk_size) {
        if session.feed(bytes).is_err() {
            return (false, session.counts());
        }
    }
    match session.finish() {
        Ok(scraped) => (true, scraped.counts),
        Err((_, counts)) => (false, counts),
    }
}

#[test]
fn results_match_prometheus() {
    let labels: Labels = [("job", "j")].into_iter().collect();
    let mut scratch = Scratch::default();
    let (mut cases, mut good) = (0, 0);
    for line in RECORDED_RESULTS.lines().filter(|line| !line.starts_with('#')) {
        let mut fields = line.splitn(3, '\t');
        let up = fields.next().unwrap() == "1";
        let samples: usize = fields.next().unwrap().parse().unwrap();
        let body = body(fields.next().unwrap());
        let mut target = TargetSeries::new(1, labels.clone(), Arc::new(Rules::default()));
        // Feed the body whole, again with known series, and byte by byte.
        for chunk_size in [usize::MAX, usize::MAX, 1] {
            let (accepted, counts) = scrape(&mut target, &mut scratch, &body, chunk_size);
            if counts.invalid == 0 {
                assert_eq!((accepted, counts.scraped), (up, samples), "{line}");
            } else {
                // Prometheus aborts at a series with an invalid name. Here that series is dropped and parsing
                // continues.
                assert!(!up && counts.scraped >= samples, "{line}");
            }
        }
        cases += 1;
        good += usize::from(up);
    }
    assert_eq!((cases, good), (1499, 296), "the table must be complete");
}
