//! Tests of OpenMetrics bodies: exemplars, start times, units and its additional types.

use model::MetricType;

use super::*;

impl Target {
    fn scrape_open_metrics(&mut self, body: &str) -> ScrapeOutput {
        self.try_scrape_as(Format::OpenMetrics, body.as_bytes())
            .unwrap_or_else(|(error, _)| panic!("{error}"))
    }
}

const BODY: &str =
    "# HELP c Help \\\"c\\\".\n# TYPE c counter\n# UNIT c_seconds seconds\nc_seconds_total 1\n# EOF\n";

#[test]
fn body_requires_eof() {
    let mut target = Target::new(Rules::default());
    assert_eq!(lines(&target.scrape_open_metrics("a 1\n# EOF\n").batches), ["a @1000 1"]);
    assert!(matches!(target.try_scrape_as(Format::OpenMetrics, b"a 1\n"), Err((SeriesError::Syntax(_), _))));
    assert_eq!(lines(&target.series.end(target.now)), ["a @2000 stale"]);
    assert_eq!(lines(&target.scrape_open_metrics("a 1\n# EOF\n").batches), ["a @3000 1"]);
}

#[test]
fn exemplars_are_forwarded_once_with_their_samples() {
    let mut target = Target::new(Rules::default());
    let body = |trace: &str, time: &str| {
        format!("# TYPE c counter\na 1\nc_total 2 # {{trace_id=\"{trace}\"}} 0.5{time}\n# EOF\n")
    };
    let mut scrape = |body: String| {
        let scraped = target.scrape_open_metrics(&body);
        let details = scraped.batches[0].details.clone();
        details.map(|details| {
            details
                .exemplars
                .iter()
                .map(|(row, e)| (*row, e.labels.to_string(), e.timestamp))
                .collect::<Vec<_>>()
        })
    };
    assert_eq!(scrape(body("x", "")), Some(vec![(1, "{trace_id=\"x\"}".to_owned(), None)]));
    assert_eq!(scrape(body("x", "")), None);
    assert_eq!(scrape(body("x", " 2.5")), Some(vec![(1, "{trace_id=\"x\"}".to_owned(), Some(2500))]));
    assert_eq!(scrape(body("x", " 2.5")), None);
    let scraped = target.scrape_open_metrics(&body("old", " 1.5"));
    assert!(scraped.batches[0].details.is_none());
    assert_eq!(scraped.dropped.exemplars_out_of_order, 1);
    let scraped = target.scrape_open_metrics(&body(&"x".repeat(200), " 3.5"));
    assert!(scraped.batches[0].details.is_none());
    assert_eq!(scraped.dropped.exemplars_rejected, 1);
}

#[test]
fn created_lines_are_series_unless_start_zeros() {
    let body = "# TYPE c counter\nc_total 5\nc_created 0.5\n# EOF\n";
    let mut plain = Target::new(Rules::default());
    assert_eq!(lines(&plain.scrape_open_metrics(body).batches), ["c_total @1000 5", "c_created @1000 0.5"]);
    let mut zeros = Target::new(Rules { ingest_start_zeros: true, ..Rules::default() });
    assert_eq!(lines(&zeros.scrape_open_metrics(body).batches), ["c_total @500 0", "c_total @1000 5"]);
    assert_eq!(lines(&zeros.scrape_open_metrics(body).batches), ["c_total @2000 5"]);
    let reset = zeros.scrape_open_metrics("# TYPE c counter\nc_total 1\nc_created 2.5\n# EOF\n");
    assert_eq!(lines(&reset.batches), ["c_total @2500 0", "c_total @3000 1"]);
}

#[test]
fn help_and_unit_use_open_metrics_escaping() {
    let mut target = Target::new(Rules { honor_metadata: true, ..Rules::default() });
    let body = "# HELP c_seconds Help \\\"c\\\".\n# TYPE c_seconds counter\n# UNIT c_seconds seconds\nc_seconds_total 1\n# EOF\n";
    for _ in 0..3 {
        let scraped = target.scrape_open_metrics(body);
        let metadata = scraped.batches[0].layout.iter().next().unwrap().metadata().unwrap();
        assert_eq!(
            (&*metadata.family, metadata.kind, &*metadata.help, &*metadata.unit),
            ("c_seconds", MetricType::Counter, "Help \"c\".", "seconds")
        );
    }
    assert!(
        target.try_scrape_as(Format::OpenMetrics, BODY.as_bytes()).is_ok(),
        "a unit of another family is accepted"
    );
}

#[test]
fn infos_and_state_sets_get_family_metadata() {
    let mut target = Target::new(Rules { honor_metadata: true, ..Rules::default() });
    target.scrape_open_metrics(
        "# TYPE i info\ni_info{a=\"1\"} 1\n# TYPE s stateset\ns{s=\"on\"} 1\ns{s=\"off\"} 0\n# EOF\n",
    );
    let kinds: Vec<_> = target.series.layout().iter().map(|series| series.metadata().unwrap().kind).collect();
    assert_eq!(kinds, [MetricType::Info, MetricType::StateSet, MetricType::StateSet]);
}

#[test]
fn type_and_unit_become_labels_when_enabled() {
    let mut target = Target::new(Rules { type_and_unit_labels: true, ..Rules::default() });
    let body =
        "# TYPE c_seconds counter\n# UNIT c_seconds seconds\nc_seconds_total 1\n# TYPE b gauge\nb 2\n# EOF\n";
    for round in 1..4 {
        // Prometheus' parser applies the unit to all following series. Here it applies only to the family.
        let expected = [
            format!("c_seconds_total __type__=counter __unit__=seconds @{round}000 1"),
            format!("b __type__=gauge @{round}000 2"),
        ];
        assert_eq!(lines(&target.scrape_open_metrics(body).batches), expected);
    }
}

#[test]
fn format_change_invalidates_cached_texts() {
    let mut target = Target::new(Rules::default());
    let body = "# TYPE a untyped\na { x=\"1\" } 1\n";
    (0..3).for_each(|_| drop(target.scrape(body)));
    let error = target.try_scrape_as(Format::OpenMetrics, format!("{body}# EOF\n").as_bytes()).unwrap_err().0;
    assert!(error.to_string().contains("line 1"), "{error}");
    assert_eq!(lines(&target.scrape(body).batches), ["a x=1 @5000 1"]);
}

#[test]
fn converted_histograms_keep_exemplars_and_start_times() {
    let histograms = crate::series::HistogramForms { convert_classic: true, ..Default::default() };
    let mut target = Target::new(Rules { histograms, ingest_start_zeros: true, ..Rules::default() });
    let body = "# TYPE h histogram\nh_bucket{le=\"1\"} 1 # {t=\"x\"} 0.5 2.5\nh_bucket{le=\"+Inf\"} 2\nh_sum 3\nh_count 2\nh_created 0.5\n# EOF\n";
    let scraped = target.scrape_open_metrics(body);
    assert_eq!(lines(&scraped.batches), ["h @500 0", "h @1000 3"]);
    let details = scraped.batches[1].details.as_ref().unwrap();
    assert_eq!((details.exemplars.len(), details.created(0), details.histograms.len()), (1, Some(500), 1));
    let zero = scraped.batches[0].details.as_ref().unwrap().histogram(0).unwrap();
    assert_eq!((&zero.custom_values[..], zero.reset_hint), (&[1.0][..], model::ResetHint::Yes));
}
