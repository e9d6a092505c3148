//! Scrapes near the memory limit of the process.

use memory::{Budget, ChargeKind};

use super::*;

const LIMIT: usize = 8 << 20;

fn target(budget: &'static Budget, rules: Rules) -> Target {
    let mut target = Target::new(rules);
    target.series.claim = budget.claim();
    target
}

/// Scrapes `count` series whose labels take `width` bytes, and returns the number of added series.
fn scrape(target: &mut Target, count: usize, width: usize) -> Result<usize, SeriesError> {
    let padding = "x".repeat(width);
    let lines: Vec<String> = (0..count).map(|number| format!("m{{a=\"{number}{padding}\"}} 1\n")).collect();
    scrape_body(target, &lines.concat())
}

fn scrape_body(target: &mut Target, body: &str) -> Result<usize, SeriesError> {
    target.now += 1000;
    let mut session = target.series.begin(target.now, Format::PrometheusText, &mut target.scratch);
    session.feed(body.as_bytes())?;
    session.finish().map(|output| output.counts.added).map_err(|(error, _)| error)
}

#[test]
fn scrape_that_exceeds_the_budget_fails_and_releases_its_memory() {
    static BUDGET: Budget = Budget::new(LIMIT);
    let mut target = target(&BUDGET, Rules::default());

    // These series fit in one chunk.
    assert_eq!(scrape(&mut target, 400, 10_000), Err(SeriesError::Yielded));
    assert_eq!((BUDGET.reserved(), BUDGET.charged(ChargeKind::NewSeries)), (0, 0));
    assert_eq!(scrape(&mut target, 400, 10), Ok(400));
}

#[test]
fn new_and_changed_metadata_counts_against_the_budget() {
    static BUDGET: Budget = Budget::new(LIMIT);
    let body = |width: usize| {
        let help = "x".repeat(width);
        let lines: Vec<String> = (0..400).map(|n| format!("# HELP m{n} {help}\nm{n} 1\n")).collect();
        lines.concat()
    };
    let mut target = target(&BUDGET, Rules { honor_metadata: true, ..Rules::default() });
    for added in [400, 0] {
        assert_eq!(scrape_body(&mut target, &body(10_000)), Err(SeriesError::Yielded));
        assert_eq!(scrape_body(&mut target, &body(10)), Ok(added));
    }
}

#[test]
fn series_stay_charged_after_their_scrape() {
    static BUDGET: Budget = Budget::new(LIMIT);
    let [mut first, mut second, mut third] = [(); 3].map(|()| target(&BUDGET, Rules::default()));
    assert_eq!(scrape(&mut first, 250, 10_000), Ok(250));
    assert_eq!(scrape(&mut second, 250, 10_000), Ok(250));
    assert_eq!(scrape(&mut third, 250, 10_000), Err(SeriesError::Yielded));

    drop(first);
    assert_eq!(scrape(&mut third, 250, 10_000), Ok(250));
}

#[test]
fn reservations_of_others_do_not_fail_a_scrape_with_ordinary_churn() {
    static BUDGET: Budget = Budget::new(LIMIT);
    let mut target = target(&BUDGET, Rules::default());
    assert_eq!(scrape(&mut target, 300, 1000), Ok(300));

    let _pushes: Vec<_> = std::iter::from_fn(|| BUDGET.reserve(1024).ok()).collect();
    BUDGET.observe(LIMIT);
    assert_eq!(scrape(&mut target, 310, 1000), Ok(10));
    assert_eq!(scrape(&mut target, 600, 1000), Err(SeriesError::Yielded));
}
