//! The report series that each scrape generates, such as `up`.

use std::sync::Arc;

use model::{
    Batch, Chunk, Labels, Layout, LayoutBuilder, Metadata, MetricType, SeriesRef, labels::METRIC_NAME,
};

use super::compaction::copy_layout;

/// The metric name of the series that exists while a target is down.
pub(crate) const FAILURE_REASON_METRIC: &str = "scrape_failure_reason";
/// Name, help and unit, in the order of [`ReportValues`]'s fields. The last three only with `extra_metrics`.
const SERIES: [(&str, &str, &str); 8] = [
    ("up", "Whether the last scrape of the target succeeded (1) or failed (0).", "targets"),
    ("scrape_duration_seconds", "Duration of the last scrape.", "seconds"),
    ("scrape_samples_scraped", "Number of samples that the target exposed in the last scrape.", "samples"),
    (
        "scrape_samples_post_metric_relabeling",
        "Number of samples remaining after metric relabeling.",
        "samples",
    ),
    ("scrape_series_added", "Number of series that were not in the previous scrape.", "series"),
    ("scrape_timeout_seconds", "Configured scrape timeout of the target.", "seconds"),
    ("scrape_sample_limit", "Configured sample limit of the target; 0 means no limit.", "samples"),
    (
        "scrape_body_size_bytes",
        "Size of the last response body; -1 if it exceeded the limit, 0 if the scrape failed otherwise.",
        "bytes",
    ),
];
const BASIC_SERIES: usize = 5;
/// The additional series of a target with a series limit. The names are those of vmagent.
const LIMIT_SERIES: [(&str, &str, &str); 3] = [
    ("scrape_series_limit", "Configured series limit of the target; 0 means no limit.", "series"),
    ("scrape_series_current", "Number of admitted series in the last scrape.", "series"),
    (
        "scrape_series_limit_samples_dropped",
        "Number of samples that the last scrape dropped because of a series limit.",
        "samples",
    ),
];

/// Returns whether scrapes can generate a series with this metric name.
#[must_use]
pub fn is_report_series(name: &str) -> bool {
    name == FAILURE_REASON_METRIC
        || SERIES.iter().chain(&LIMIT_SERIES).any(|(generated, ..)| *generated == name)
}

/// Selects the report series of a target. The default is the five basic series without metadata.
#[derive(Debug, Clone, Copy, Default)]
pub struct ReportOptions {
    /// Adds the three series for the timeout, the sample limit and the body size.
    pub extra_metrics: bool,
    /// Adds the three series that report on series limits.
    pub has_limit: bool,
    /// Attaches family metadata to the series.
    pub metadata: bool,
}

/// The generated series of a target, which its exposed series must not duplicate. The default is none.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct GeneratedSeries {
    /// The length of the prefix of [`SERIES`] that is generated.
    count: usize,
    /// Whether [`LIMIT_SERIES`] are generated.
    has_limit: bool,
}

impl GeneratedSeries {
    pub(super) fn new(ReportOptions { extra_metrics, has_limit, .. }: ReportOptions) -> Self {
        Self { count: if extra_metrics { SERIES.len() } else { BASIC_SERIES }, has_limit }
    }

    /// Iterates over the name, help and unit of each series.
    fn iter(self) -> impl Iterator<Item = (&'static str, &'static str, &'static str)> {
        let limit_series: &[_] = if self.has_limit { &LIMIT_SERIES } else { &[] };
        SERIES[..self.count].iter().chain(limit_series).copied()
    }

    /// Whether the series `name` with `labels`, in name order, is generated for a target with the labels
    /// `target`.
    pub(super) fn contains<'a>(
        self,
        name: &str,
        labels: impl Iterator<Item = (&'a str, &'a str)>,
        target: &'a Labels,
    ) -> bool {
        self.iter().any(|(generated, ..)| generated == name)
            && labels.filter(is_not_name).eq(target.iter().filter(is_not_name))
    }
}

fn is_not_name((label, _): &(&str, &str)) -> bool {
    *label != METRIC_NAME
}

/// The values reported for one scrape.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct ReportValues {
    /// Whether the scrape succeeded.
    pub up: bool,
    /// The duration in seconds.
    pub duration: f64,
    /// Samples in the body.
    pub scraped: usize,
    /// Samples after relabeling.
    pub post_relabeling: usize,
    /// Series that are new.
    pub added: usize,
    /// The timeout in seconds.
    pub timeout: f64,
    /// The sample limit, 0 if there is none.
    pub sample_limit: usize,
    /// Decoded bytes of the body; −1 if a size limit was breached, 0 if the scrape failed otherwise.
    pub body_size: i64,
    /// The series limit, 0 if there is none.
    pub series_limit: usize,
    /// The number of admitted series.
    pub series: usize,
    /// Samples that the series limits dropped.
    pub limited: usize,
}

/// The report series of one target.
#[derive(Debug)]
pub struct ReportSeries {
    source: u64,
    generated: GeneratedSeries,
    layout: Arc<Layout>,
    alive: bool,
}

impl ReportSeries {
    /// Creates the report series with the target's labels.
    #[must_use]
    pub fn new(source: u64, labels: &Labels, options: ReportOptions) -> Self {
        let generated = GeneratedSeries::new(options);

        let mut builder = LayoutBuilder::default();
        for (name, help, unit) in generated.iter() {
            let mut set = labels.to_builder();
            set.set(METRIC_NAME, name);
            let metadata = options.metadata.then(|| {
                Metadata {
                    family: name.into(),
                    kind: MetricType::Gauge,
                    help: help.into(),
                    unit: unit.into(),
                }
                .shared()
            });

            // A target with more labels than a chunk can hold was rejected when it was built.
            let pushed = builder.push_with_metadata(set.iter(), metadata.as_ref());
            debug_assert!(pushed.is_ok());
        }

        Self { source, generated, layout: Arc::new(builder.finish()), alive: false }
    }

    /// Returns the batch for a report.
    pub fn batch(&mut self, timestamp: i64, report: &ReportValues) -> Batch {
        let mut all = [
            f64::from(u8::from(report.up)),
            report.duration,
            report.scraped as f64,
            report.post_relabeling as f64,
            report.added as f64,
            report.timeout,
            report.sample_limit as f64,
            report.body_size as f64,
            report.series_limit as f64,
            report.series as f64,
            report.limited as f64,
        ];

        // The values of the limit series directly follow those of the other generated series.
        all.copy_within(SERIES.len().., self.generated.count);

        self.alive = true;
        Batch::new(self.source, self.layout.clone(), timestamp, &all[..self.layout.len()])
    }

    /// Staleness markers for the report series, if there were reports since the last ones.
    pub fn end(&mut self, timestamp: i64) -> Option<Batch> {
        std::mem::take(&mut self.alive).then(|| Batch::markers(self.source, self.layout.clone(), timestamp))
    }

    /// The report series that `next` doesn't have, and which need markers.
    #[must_use]
    pub fn removed_in(&self, next: &Self) -> Vec<Arc<Chunk>> {
        let mut builder = LayoutBuilder::default();
        for series in self.layout.iter().filter(|series| self.alive && !next.has_series(*series)) {
            builder.push_existing(series);
        }
        builder.finish().chunks().to_vec()
    }

    fn has_series(&self, series: SeriesRef<'_>) -> bool {
        self.layout.iter().any(|own| own.iter().eq(series.iter()))
    }

    /// Replaces the layout with a copy.
    pub(crate) fn relocate(&mut self) {
        self.layout = copy_layout(&self.layout);
    }

    /// The layout that all reports have.
    #[must_use]
    pub fn layout(&self) -> &Arc<Layout> {
        &self.layout
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::stale::is_stale;

    const REPORT: ReportValues = ReportValues {
        up: true,
        duration: 0.25,
        scraped: 7,
        post_relabeling: 6,
        added: 5,
        timeout: 10.0,
        sample_limit: 100,
        body_size: -1,
        series_limit: 50,
        series: 4,
        limited: 2,
    };

    fn labels() -> Labels {
        [("job", "j"), ("instance", "i")].into_iter().collect()
    }

    #[test]
    fn report_has_five_series_or_eight_with_extra_metrics() {
        let report_for = |extra_metrics| {
            let options = ReportOptions { extra_metrics, ..ReportOptions::default() };
            let batch = ReportSeries::new(1, &labels(), options).batch(1000, &REPORT);
            batch
                .iter()
                .map(|(series, timestamp, value)| (series.metric_name().to_owned(), timestamp, value))
                .collect::<Vec<_>>()
        };
        let values = [1.0, 0.25, 7.0, 6.0, 5.0, 10.0, 100.0, -1.0];
        let expected: Vec<_> =
            SERIES.iter().zip(values).map(|((name, ..), value)| ((*name).to_owned(), 1000, value)).collect();
        assert_eq!(report_for(true), expected);
        assert_eq!(report_for(false), expected[..5]);
    }

    #[test]
    fn limit_series_follow_the_other_series() {
        for (extra_metrics, first) in [(false, 5), (true, 8)] {
            let options = ReportOptions { extra_metrics, has_limit: true, metadata: false };
            let batch = ReportSeries::new(1, &labels(), options).batch(1, &REPORT);
            assert_eq!(batch.values[first..], [50.0, 4.0, 2.0]);
            assert_eq!(batch.layout.iter().nth(first).unwrap().metric_name(), "scrape_series_limit");
        }
    }

    #[test]
    fn reports_share_one_layout_with_target_labels() {
        let mut series = ReportSeries::new(7, &labels(), ReportOptions::default());
        let (one, two) = (series.batch(1, &REPORT), series.batch(2, &REPORT));
        assert!(Arc::ptr_eq(&one.layout, &two.layout));
        assert_eq!(
            one.layout.iter().next().unwrap().to_labels().to_string(),
            r#"{__name__="up", instance="i", job="j"}"#
        );
        assert_eq!(one.source, 7);
    }

    #[test]
    fn report_series_have_metadata_only_when_enabled() {
        let families = |metadata| {
            let options = ReportOptions { extra_metrics: true, has_limit: false, metadata };
            let series = ReportSeries::new(1, &labels(), options);
            series
                .layout()
                .iter()
                .filter_map(|series| Some((series.metadata()?.family.to_string(), series.metadata()?.kind)))
                .collect::<Vec<_>>()
        };
        assert_eq!(families(true), SERIES.map(|(name, ..)| (name.to_owned(), MetricType::Gauge)));
        assert!(families(false).is_empty());
    }

    #[test]
    fn report_series_go_stale_once() {
        let mut series = ReportSeries::new(7, &labels(), ReportOptions::default());
        assert!(series.end(1).is_none(), "there was no report");
        series.batch(1, &REPORT);
        assert!(series.end(2).unwrap().values.iter().all(|value| is_stale(*value)));
        assert!(series.end(3).is_none());
    }
}
