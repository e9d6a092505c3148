//! Tests that native histograms, exemplars and start times pass from visitor calls into batches.

use exposition::Visitor;
use model::{Details, Exemplar, Histogram, ResetHint, Span};

use super::super::appender::Appender;
use super::super::details::empty_like;
use super::*;

fn histogram(count: u64) -> Histogram {
    Histogram {
        schema: 3,
        zero_threshold: 1e-128,
        sum: count as f64,
        counts: model::Counts::Integer {
            count,
            zero_count: 0,
            positive: Box::new([count as i64]),
            negative: Box::default(),
        },
        positive_spans: Box::new([Span { offset: 0, length: 1 }]),
        negative_spans: Box::default(),
        custom_values: Box::default(),
        reset_hint: ResetHint::Unknown,
    }
}

fn exemplar(trace: &str, timestamp: Option<i64>) -> Exemplar {
    Exemplar { labels: [("trace_id", trace)].into_iter().collect(), value: 1.0, timestamp }
}

impl Target {
    /// Runs a scrape in which a closure makes the visitor calls. It receives the rows of the series in
    /// `body`, in order. The samples in `body` are ignored.
    fn scrape_with(&mut self, body: &str, emit: impl FnOnce(&mut Emitter<'_, '_>, &[u32])) -> ScrapeOutput {
        self.now += 1000;
        let mut session = self.series.begin(self.now, Format::PrometheusText, &mut self.scratch);
        let mut rows = RowCollector { appender: session.appender(), rows: Vec::new() };
        let mut parser = exposition::Parser::default();
        parser.feed(body.as_bytes(), &mut rows).unwrap();
        let rows = rows.rows;
        emit(&mut Emitter(session.appender()), &rows);
        session.finish().unwrap()
    }
}

/// Passes data to an appender that the plain text format cannot express.
struct Emitter<'a, 'b>(&'a mut Appender<'b>);

impl Emitter<'_, '_> {
    fn sample(&mut self, row: u32, value: f64, timestamp: Option<i64>) {
        self.0.sample(row, value, timestamp).unwrap();
    }

    fn histogram(&mut self, row: u32, histogram: Histogram, timestamp: Option<i64>) {
        self.0.histogram(row, histogram, timestamp).unwrap();
    }

    fn exemplar(&mut self, row: u32, exemplar: Exemplar) {
        self.0.exemplar(row, exemplar);
    }

    fn created(&mut self, row: u32, created: i64) {
        self.0.created(row, created);
    }
}

/// Learns the series of a body and keeps their rows.
struct RowCollector<'a, V> {
    appender: &'a mut V,
    rows: Vec<u32>,
}

impl<V: Visitor> Visitor for RowCollector<'_, V> {
    type Error = V::Error;

    fn find(&mut self, text: &[u8]) -> Option<u32> {
        self.appender.find(text)
    }

    fn learn(&mut self, series: exposition::Series<'_>) -> Result<u32, V::Error> {
        self.appender.learn(series)
    }

    fn sample(&mut self, row: u32, _: f64, _: Option<i64>) -> Result<(), V::Error> {
        self.rows.push(row);
        Ok(())
    }
}

fn details(batch: &Batch) -> &Details {
    batch.details.as_ref().unwrap()
}

/// Row and trace of all exemplars.
fn traces(batch: &Batch) -> Vec<(u32, String)> {
    details(batch)
        .exemplars
        .iter()
        .map(|(row, exemplar)| (*row, exemplar.labels.get("trace_id").unwrap().to_owned()))
        .collect()
}

#[test]
fn histogram_is_stored_at_its_series_row() {
    let mut target = Target::new(Rules::default());
    let scraped = target.scrape_with("a 0\nh 0\nb 0\n", |appender, rows| {
        appender.sample(rows[0], 1.0, None);
        appender.histogram(rows[1], histogram(7), None);
        appender.sample(rows[2], 2.0, None);
    });
    assert_eq!(scraped.batches.len(), 1);
    let batch = &scraped.batches[0];
    assert_eq!((details(batch).histogram(1), details(batch).histograms.len()), (Some(&histogram(7)), 1));
    assert_eq!(batch.values[..], [1.0, 7.0, 2.0]);
    assert_eq!((scraped.counts.scraped, scraped.counts.accepted), (3, 3));
}

#[test]
fn histogram_goes_stale_with_float_marker() {
    let mut target = Target::new(Rules::default());
    target.scrape_with("h 0\n", |appender, rows| appender.histogram(rows[0], histogram(7), None));
    let scraped = target.scrape("a 1\n");
    assert_eq!(lines(&scraped.batches), ["a @2000 1", "h @2000 stale"]);
    assert!(scraped.batches[1].details.is_none());
}

#[test]
fn nan_sum_is_not_a_stale_marker() {
    let mut target = Target::new(Rules::default());
    for bits in [model::stale::STALE_NAN_BITS, 0x7ff8_dead_dead_dead] {
        let sum = f64::from_bits(bits);
        let scraped = target.scrape_with("h 0\n", |appender, rows| {
            appender.histogram(rows[0], Histogram { sum, ..histogram(7) }, None)
        });
        let batch = &scraped.batches[0];
        let sums = [batch.values[0], details(batch).histogram(0).unwrap().sum];
        assert_eq!(sums.map(f64::to_bits), [model::stale::NORMAL_NAN_BITS; 2]);
    }
}

#[test]
fn details_follow_reordered_series() {
    let mut target = Target::new(Rules::default());
    target.scrape("a 1\nb 1\nd 1\n");
    let scraped = target.scrape_with("c 0\nb 0\nd 0\n", |appender, rows| {
        rows.iter().for_each(|row| appender.sample(*row, 1.0, None));
        appender.histogram(3 + 1, histogram(9), None); // a row beyond the layout
        for (row, trace) in rows.iter().zip(["c", "b", "d"]) {
            appender.exemplar(*row, exemplar(trace, Some(5)));
            appender.created(*row, 10 + i64::from(*row));
        }
    });
    let batch = &scraped.batches[0];
    let names: Vec<String> = batch.layout.iter().map(|series| series.metric_name().to_owned()).collect();
    assert_eq!(names, ["c", "b", "d"]);
    assert_eq!(traces(batch), [(0, "c".to_owned()), (1, "b".to_owned()), (2, "d".to_owned())]);
    assert_eq!(details(batch).created[..], [(0, 13), (1, 11), (2, 12)]);
}

#[test]
fn rejected_samples_drop_their_details() {
    let mut target = Target::new(Rules::default());
    let scraped = target.scrape_with("a 0\nb 0\nc 0\n", |appender, rows| {
        for row in rows {
            appender.histogram(*row, histogram(u64::from(*row)), (*row == 1).then_some(10_000_000));
            appender.exemplar(*row, exemplar(&row.to_string(), Some(1)));
            appender.created(*row, 1);
        }
    });
    let batch = &scraped.batches[0];
    assert_eq!((batch.len(), scraped.counts.out_of_bounds), (2, 1));
    assert_eq!(details(batch).histogram(1), Some(&histogram(2)), "row 1 now holds the next series");
    assert_eq!(traces(batch), [(0, "0".to_owned()), (1, "2".to_owned())]);
    assert_eq!(details(batch).created[..], [(0, 1), (1, 1)]);
}

#[test]
fn exemplars_are_forwarded_once() {
    let mut target = Target::new(Rules::default());
    let mut scrape = |body: &str, timestamp: i64| {
        let emit = |appender: &mut Emitter<'_, '_>, rows: &[u32]| {
            rows.iter().for_each(|row| appender.sample(*row, 1.0, None));
            appender.exemplar(*rows.last().unwrap(), exemplar("x", Some(timestamp)));
        };
        let scraped = target.scrape_with(body, emit);
        (
            scraped.batches[0].details.clone().map(|details| details.exemplars.len()),
            scraped.dropped.exemplars_out_of_order,
        )
    };
    assert_eq!(scrape("a 0\nb 0\n", 500), (Some(1), 0));
    assert_eq!(scrape("a 0\nb 0\n", 500), (None, 0));
    assert_eq!(scrape("new 0\nb 0\n", 500), (None, 0), "deduplication survives a layout change");
    assert_eq!(scrape("new 0\nb 0\n", 400), (None, 1));
    assert_eq!(scrape("new 0\nb 0\n", 600), (Some(1), 0));
}

#[test]
fn untimed_histogram_exemplars_and_long_ones_are_dropped() {
    let mut target = Target::new(Rules::default());
    let scraped = target.scrape_with("a 0\nh 0\n", |appender, rows| {
        appender.sample(rows[0], 1.0, None);
        appender.exemplar(rows[0], exemplar("of a float", None));
        appender.exemplar(rows[0], exemplar(&"x".repeat(200), None));
        appender.histogram(rows[1], histogram(7), None);
        appender.exemplar(rows[1], exemplar("of a histogram", None));
        appender.exemplar(rows[1], exemplar("of a time", Some(5)));
    });
    assert_eq!(traces(&scraped.batches[0]), [(0, "of a float".to_owned()), (1, "of a time".to_owned())]);
}

#[test]
fn failed_scrape_does_not_record_exemplar() {
    let mut target = Target::new(Rules::default());
    target.scrape("a 1\n");
    {
        target.now += 1000;
        let mut session = target.series.begin(target.now, Format::PrometheusText, &mut target.scratch);
        session.feed(b"a 1\n").unwrap();
        Emitter(session.appender()).exemplar(0, exemplar("x", Some(5)));
        session.feed(b"!\n").unwrap_err();
    }
    let scraped = target.scrape_with("a 0\n", |appender, rows| {
        appender.sample(rows[0], 1.0, None);
        appender.exemplar(rows[0], exemplar("x", Some(5)));
    });
    assert_eq!(traces(&scraped.batches[0]), [(0, "x".to_owned())]);
}

#[test]
fn histograms_with_distinct_timestamps_are_all_kept() {
    let mut target = Target::new(Rules::default());
    let scraped = target.scrape_with("h 0\na 0\n", |appender, rows| {
        appender.histogram(rows[0], histogram(1), Some(100));
        appender.histogram(rows[0], histogram(2), Some(200));
        appender.sample(rows[1], 5.0, None);
        appender.histogram(rows[0], histogram(3), Some(300));
        appender.histogram(rows[0], histogram(4), Some(300));
        appender.histogram(rows[0], histogram(5), None);
    });
    let [main, extras] = &scraped.batches[..] else { panic!("{scraped:?}") };
    assert_eq!(details(main).histograms[..], [(0, histogram(1))]);
    assert_eq!(details(extras).histograms[..], [(0, histogram(2)), (1, histogram(3))]);
    assert_eq!(lines(&scraped.batches), ["h @100 1", "a @1000 5", "h @200 2", "h @300 3"]);
    assert_eq!(scraped.counts.duplicates, 2);
}

#[test]
fn first_of_duplicate_series_wins_with_its_details() {
    let mut target = Target::new(Rules::default());
    let emit = |appender: &mut Emitter<'_, '_>, rows: &[u32]| {
        for (row, n) in rows.iter().zip(1..) {
            appender.histogram(*row, histogram(n), None);
            appender.created(*row, n as i64);
        }
    };
    for _ in 0..3 {
        let scraped = target.scrape_with("h{x=\"1\",y=\"2\"} 0\nb 0\nh{y=\"2\",x=\"1\"} 0\n", emit);
        assert_eq!(details(&scraped.batches[0]).histograms[..], [(0, histogram(1)), (1, histogram(2))]);
        assert_eq!(details(&scraped.batches[0]).created[..], [(0, 1), (1, 2)]);
    }
    let scraped = target.scrape_with("h{x=\"1\",y=\"2\",} 0\nb{} 0\n", emit);
    assert_eq!(
        details(&scraped.batches[0]).histograms[..],
        [(0, histogram(1)), (1, histogram(2))],
        "all series texts changed"
    );
    assert_eq!(scraped.counts.added, 0);
}

#[test]
fn details_beyond_sample_limit_are_not_stored() {
    let mut target = Target::new(Rules { sample_limit: 1, ..Rules::default() });
    let mut session = target.series.begin(1000, Format::PrometheusText, &mut target.scratch);
    session.feed(b"a 1\n").unwrap();
    let mut appender = Emitter(session.appender());
    appender.histogram(u32::MAX, histogram(1), None);
    appender.exemplar(u32::MAX, exemplar("x", Some(5)));
    appender.created(u32::MAX, 5);
    assert!(appender.0.columns.details.is_empty());
    assert_eq!(session.finish().unwrap_err().0, SeriesError::SampleLimit { samples: 2, limit: 1 });
}

#[test]
fn start_time_yields_one_zero_sample() {
    let mut target = Target::new(Rules { ingest_start_zeros: true, ..Rules::default() });
    let mut scrape = |created: i64| {
        let scraped = target.scrape_with("a 0\nc 0\nh 0\n", |appender, rows| {
            appender.sample(rows[0], 1.0, None);
            appender.sample(rows[1], 2.0, None);
            appender.created(rows[1], created);
            appender.histogram(rows[2], histogram(3), None);
            appender.created(rows[2], created);
        });
        assert_eq!(details(scraped.batches.last().unwrap()).created[..], [(1, created), (2, created)]);
        (lines(&scraped.batches), details(&scraped.batches[0]).histograms.clone())
    };
    let (first, histograms) = scrape(500);
    assert_eq!(first, ["c @500 0", "h @500 0", "a @1000 1", "c @1000 2", "h @1000 3"]);
    assert_eq!(histograms[..], [(1, empty_like(&histogram(3)))]);
    assert_eq!(histograms[0].1.reset_hint, ResetHint::Yes);
    assert_eq!(scrape(500).0.len(), 3, "the zero sample is not repeated");
    assert_eq!(scrape(2500).0[..2], ["c @2500 0", "h @2500 0"], "a reset since the last scrape");
    assert_eq!(scrape(2500).0.len(), 3);
    assert_eq!(scrape(9999).0.len(), 3, "a start time after the sample is ignored");
}

#[test]
fn zero_sample_never_precedes_forwarded_samples() {
    let created = |appender: &mut Emitter<'_, '_>, rows: &[u32]| {
        appender.sample(rows[0], 1.0, None);
        appender.created(rows[0], 1200);
    };
    let rules = || Rules { ingest_start_zeros: true, ..Rules::default() };
    let mut target = Target::new(rules());
    target.scrape("c 1\n");
    target.scrape("");
    assert_eq!(
        lines(&target.scrape_with("c 0\n", created).batches),
        ["c @3000 1"],
        "the stale marker is later than 1200"
    );
    let mut after = Target::new(rules());
    after.series.inherit(target.series.live(), crate::series::ScrapeTime::from_millis(1500));
    after.now = 2000;
    assert_eq!(
        lines(&after.scrape_with("c 0\n", created).batches),
        ["c @3000 1"],
        "the previous owner wrote a later sample"
    );
    let mut timed = Target::new(rules());
    timed.scrape_with("c 0\n", |appender, rows| appender.sample(rows[0], 1.0, Some(1300)));
    let scraped = timed.scrape_with("c 0\n", |appender, rows| {
        appender.sample(rows[0], 1.0, Some(1400));
        appender.created(rows[0], 1200);
    });
    assert_eq!(lines(&scraped.batches), ["c @1400 1"]);
    let mut fewer = Target::new(rules());
    fewer.scrape_with("a 0\nc 0\n", |appender, rows| {
        appender.sample(rows[0], 1.0, Some(1900));
        appender.sample(rows[1], 1.0, Some(1300));
    });
    let scraped = fewer.scrape_with("c 0\n", |appender, rows| {
        appender.sample(rows[0], 1.0, Some(1500));
        appender.created(rows[0], 1400);
    });
    assert_eq!(
        lines(&scraped.batches),
        ["c @1400 0", "c @1500 1"],
        "only the series' own last sample applies"
    );
    let mut off = Target::new(Rules::default());
    off.now = 5000;
    assert_eq!(
        lines(&off.scrape_with("c 0\n", created).batches),
        ["c @6000 1"],
        "zero samples are disabled by default"
    );
}

#[test]
fn start_timestamp_in_1970_gets_no_zero_sample() {
    let mut target = Target::new(Rules { ingest_start_zeros: true, ..Rules::default() });
    target.now = 1_800_000_000_000;
    let scraped = target.scrape_with("c 0\n", |appender, rows| {
        appender.sample(rows[0], 1.0, None);
        appender.created(rows[0], 1_800_000_000);
    });
    assert_eq!(lines(&scraped.batches), ["c @1800000001000 1"]);
}

/// Scrapes one histogram, and returns the forwarded ones with their timestamps.
fn scrape_histogram(target: &mut Target, count: u64, timestamp: Option<i64>) -> Vec<(i64, Histogram)> {
    let scraped = target
        .scrape_with("h 0\n", |appender, rows| appender.histogram(rows[0], histogram(count), timestamp));

    let batches = scraped.batches.iter().filter(|batch| batch.details.is_some());
    batches.map(|batch| (batch.timestamp_of(0), details(batch).histograms[0].1.clone())).collect()
}

#[test]
fn last_histogram_replaces_one_whose_timestamp_is_rejected() {
    let mut target = Target::new(Rules::default());
    scrape_histogram(&mut target, 1, Some(9000));

    for timestamp in [Some(8999), Some(9000), Some(10_000_000), None] {
        assert_eq!(scrape_histogram(&mut target, 2, timestamp), [(9000, histogram(1))], "{timestamp:?}");
    }
    assert_eq!(scrape_histogram(&mut target, 3, Some(9001)), [(9001, histogram(3))]);
}

#[test]
fn latest_histogram_of_a_scrape_is_repeated_in_a_new_layout() {
    let mut target = Target::new(Rules::default());
    target.scrape_with("a 0\nh 0\n", |appender, rows| {
        appender.sample(rows[0], 5.0, None);
        appender.histogram(rows[1], histogram(1), Some(100));
        appender.histogram(rows[1], histogram(2), Some(200));
    });

    for _ in 0..2 {
        assert_eq!(scrape_histogram(&mut target, 3, Some(150)), [(200, histogram(2))]);
    }
}

#[test]
fn repeated_sample_keeps_its_own_type() {
    let mut target = Target::new(Rules::default());
    scrape_histogram(&mut target, 1, Some(500));

    let scraped = target.scrape("h 7 400\n");
    assert_eq!(lines(&scraped.batches), ["h @500 1"]);
    assert_eq!(details(&scraped.batches[0]).histograms[..], [(0, histogram(1))]);

    target.scrape("h 8 600\n");
    let scraped =
        target.scrape_with("h 0\n", |appender, rows| appender.histogram(rows[0], histogram(2), Some(550)));
    assert_eq!(lines(&scraped.batches), ["h @600 8"]);
    assert!(scraped.batches[0].details.is_none());
}

#[test]
fn histogram_without_a_timestamp_is_repeated_if_all_samples_are_kept() {
    let mut target = Target::new(Rules::default());
    target.series.keeps_all_samples = true;

    scrape_histogram(&mut target, 1, None);
    assert_eq!(scrape_histogram(&mut target, 2, Some(999)), [(1000, histogram(1))]);
}

#[test]
fn last_histogram_replaces_an_invalid_one() {
    for timestamp in [None, Some(500)] {
        let mut target = Target::new(Rules::default());
        target.series.keeps_all_samples = timestamp.is_none();
        let valid = scrape_histogram(&mut target, 1, timestamp);

        for _ in 0..2 {
            let invalid = Histogram { positive_spans: Box::default(), ..histogram(2) };
            let scraped =
                target.scrape_with("h 0\n", |appender, rows| appender.histogram(rows[0], invalid, None));

            assert_eq!(scraped.counts.invalid, 1);
            assert_eq!(lines(&scraped.batches), [format!("h @{} 1", valid[0].0)]);
            assert_eq!(details(&scraped.batches[0]).histograms[..], [(0, histogram(1))]);
        }
        assert_eq!(scrape_histogram(&mut target, 3, None), [(4000, histogram(3))]);
    }
}

#[test]
fn repeated_histogram_ends_with_one_staleness_marker() {
    let scrape_invalid = |target: &mut Target| {
        let invalid = Histogram { positive_spans: Box::default(), ..histogram(2) };
        lines(
            &target.scrape_with("h 0\n", |appender, rows| appender.histogram(rows[0], invalid, None)).batches,
        )
    };

    let mut target = Target::new(Rules::default());
    target.series.keeps_all_samples = true;
    scrape_histogram(&mut target, 1, None);

    assert_eq!(scrape_invalid(&mut target), ["h @1000 1"]);
    assert_eq!(target.series.live().len(), 1);
    assert_eq!(target.scrape_failing("!").1, ["h @3000 stale"]);

    assert!(scrape_invalid(&mut target).is_empty(), "no sample is repeated after the marker");
    assert!(target.scrape_failing("!").1.is_empty());
}
