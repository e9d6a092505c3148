//! Scrapes near the memory limit of the process.

use memory::Budget;

use super::*;
use crate::series::admission::Admission;

const LIMIT: usize = 16 << 20;

/// Scrapes `count` series whose labels take `width` bytes, and returns the number of added series.
fn scrape(
    target: &mut Target,
    budget: &'static Budget,
    count: usize,
    width: usize,
) -> Result<usize, SeriesError> {
    let padding = "x".repeat(width);
    let lines: Vec<String> = (0..count).map(|number| format!("m{{a=\"{number}{padding}\"}} 1\n")).collect();
    scrape_body(target, budget, &lines.concat())
}

fn scrape_body(target: &mut Target, budget: &'static Budget, body: &str) -> Result<usize, SeriesError> {
    target.now += 1000;
    let mut session = target.series.begin(target.now, Format::PrometheusText, &mut target.scratch);
    session.appender().admission = Admission::new(budget);
    session.feed(body.as_bytes())?;
    session.finish().map(|output| output.counts.added).map_err(|(error, _)| error)
}

#[test]
fn scrape_that_exceeds_the_budget_fails_and_releases_its_reservation() {
    static BUDGET: Budget = Budget::new(LIMIT);
    let mut target = Target::new(Rules::default());
    // These series fit in one chunk.
    let error = scrape(&mut target, &BUDGET, 400, 10_000).unwrap_err();
    assert!(matches!(error, SeriesError::MemoryExhausted(_)), "{error}");
    assert_eq!(BUDGET.reserved(), 0);
    assert_eq!(scrape(&mut target, &BUDGET, 400, 10), Ok(400));
}

#[test]
fn new_and_changed_metadata_counts_against_the_budget() {
    static BUDGET: Budget = Budget::new(LIMIT);
    let body = |width: usize| {
        let help = "x".repeat(width);
        let lines: Vec<String> = (0..400).map(|n| format!("# HELP m{n} {help}\nm{n} 1\n")).collect();
        lines.concat()
    };
    let mut target = Target::new(Rules { honor_metadata: true, ..Rules::default() });
    for added in [400, 0] {
        let error = scrape_body(&mut target, &BUDGET, &body(10_000)).unwrap_err();
        assert!(matches!(error, SeriesError::MemoryExhausted(_)), "{error}");
        assert_eq!(scrape_body(&mut target, &BUDGET, &body(10)), Ok(added));
    }
}

#[test]
fn pressure_rejects_new_series_and_then_large_targets() {
    static BUDGET: Budget = Budget::new(LIMIT);
    let (mut large, mut small) = (Target::new(Rules::default()), Target::new(Rules::default()));
    assert_eq!(scrape(&mut large, &BUDGET, 300, 1000), Ok(300));

    BUDGET.observe(LIMIT / 100 * 86);
    assert_eq!(scrape(&mut large, &BUDGET, 300, 1000), Ok(0));
    assert_eq!(scrape(&mut large, &BUDGET, 400, 1000), Err(SeriesError::NewSeriesRejected));
    assert_eq!(scrape(&mut small, &BUDGET, 10, 10), Ok(10));

    BUDGET.observe(LIMIT);
    assert_eq!(scrape(&mut large, &BUDGET, 300, 1000), Err(SeriesError::Shed));
    assert_eq!(scrape(&mut small, &BUDGET, 10, 10), Ok(0));
    assert_eq!(large.series.end(large.now).len(), 1);
    large.series.release();

    BUDGET.observe(0);
    assert_eq!(scrape(&mut large, &BUDGET, 300, 1000), Ok(300));
}
