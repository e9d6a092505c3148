//! Shared helpers for tests that follow a target's series through many scrapes, without I/O.

mod budget;
mod changes;
mod conversion;
mod details;
mod failures;
mod families;
mod limits;
mod open_metrics;
mod protobuf;
mod random;
mod relabeling;
mod steady;
mod timestamps;

use std::sync::Arc;

use model::{Batch, Labels, stale::is_stale};

use super::{Format, Rules, SampleCounts, ScrapeOutput, Scratch, SeriesError, TargetSeries};

/// A target with `job="j"`, and a scratch that is reused between scrapes.
struct Target {
    series: TargetSeries,
    scratch: Scratch,
    now: i64,
}

impl Target {
    fn new(rules: Rules) -> Self {
        Self::with_labels(&[("job", "j")], rules)
    }

    fn with_labels(labels: &[(&str, &str)], rules: Rules) -> Self {
        let labels: Labels = labels.iter().copied().collect();
        Self { series: TargetSeries::new(42, labels, Arc::new(rules)), scratch: Scratch::default(), now: 0 }
    }

    /// A scrape one second after the last one.
    fn try_scrape(&mut self, body: &str) -> Result<ScrapeOutput, (SeriesError, SampleCounts)> {
        self.try_scrape_as(Format::PrometheusText, body.as_bytes())
    }

    fn try_scrape_as(
        &mut self,
        format: Format,
        body: &[u8],
    ) -> Result<ScrapeOutput, (SeriesError, SampleCounts)> {
        self.now += 1000;
        let mut session = self.series.begin(self.now, format, &mut self.scratch);
        // Feed two pieces, so that nothing can depend on having the whole body.
        let (first, second) = body.split_at(body.len() / 2);
        for chunk in [first, second] {
            if let Err(error) = session.feed(chunk) {
                return Err((error, session.counts()));
            }
        }
        session.finish()
    }

    fn scrape(&mut self, body: &str) -> ScrapeOutput {
        self.try_scrape(body).unwrap_or_else(|(error, _)| panic!("{error}"))
    }

    /// A scrape that must fail, and the markers that it causes.
    fn scrape_failing(&mut self, body: &str) -> (SeriesError, Vec<String>) {
        let (error, _) = self.try_scrape(body).expect_err("the scrape must fail");
        (error, lines(&self.series.end(self.now)))
    }
}

/// The samples of batches, one line each: labels without the target's, timestamp, value or `stale`.
fn lines(batches: &[Batch]) -> Vec<String> {
    let batch_lines = |batch: &Batch| {
        assert_eq!(batch.source, 42);
        assert_eq!(batch.values.len(), batch.layout.len());
        assert!(!batch.is_empty());
        let line = |(series, timestamp, value): (model::SeriesRef<'_>, i64, f64)| {
            let labels: String = series
                .iter()
                .filter(|(name, _)| *name != "job")
                .map(|(name, value)| format!("{name}={value} "))
                .collect();
            let labels = labels.trim_start_matches("__name__=").to_owned();
            if is_stale(value) {
                format!("{labels}@{timestamp} stale")
            } else {
                format!("{labels}@{timestamp} {value}")
            }
        };
        batch.iter().map(line).collect::<Vec<_>>()
    };
    batches.iter().flat_map(batch_lines).collect()
}

/// A body of `count` plain series that begin with `name`.
fn plain(name: &str, count: usize) -> Vec<String> {
    (0..count).map(|n| format!("{name}_{n} {n}\n")).collect()
}
