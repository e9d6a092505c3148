//! Scrapes that fail, and limits.

use super::*;

#[test]
fn parse_error_discards_samples_and_marks_series_stale() {
    let mut target = Target::new(Rules::default());
    let first = target.scrape("a 1\nb 2\n");
    let (error, stale) = target.scrape_failing("a 1\nnew 1\nb 2\nc{\n");
    assert_eq!(error.to_string(), "failed to parse the response: line 4: expected a label name in \"c{\"");
    assert_eq!(stale, ["a @2000 stale", "b @2000 stale"]);
    assert!(target.scrape_failing("!").1.is_empty(), "series are marked stale only once");
    let recovered = target.scrape("a 3\nb 4\n");
    assert_eq!(lines(&recovered.batches), ["a @4000 3", "b @4000 4"]);
    assert!(Arc::ptr_eq(&recovered.batches[0].layout, &first.batches[0].layout));
    assert_eq!(recovered.counts.added, 0, "series that return after a failure are not new");
}

#[test]
fn series_vanishing_during_failures_go_stale_once() {
    let mut target = Target::new(Rules::default());
    target.scrape("a 1\nb 2\n");
    target.scrape_failing("!");
    assert_eq!(lines(&target.scrape("b 2\n").batches), ["b @3000 2"]);
}

#[test]
fn dropped_session_leaves_state_unchanged() {
    let mut target = Target::new(Rules::default());
    target.scrape("a 1\n");
    {
        let mut session = target.series.begin(1500, Format::PrometheusText, &mut target.scratch);
        session.feed(b"b 1\nc 1\n").unwrap();
    }
    assert_eq!(lines(&target.scrape("a 1\n").batches), ["a @2000 1"]);
}

#[test]
fn sample_limit_fails_scrape() {
    let mut target = Target::new(Rules { sample_limit: 3, ..Rules::default() });
    assert_eq!(
        target.scrape("a 1\nb 1\nc 1\na 1\n").counts.scraped,
        4,
        "duplicates do not count against the limit"
    );
    let (error, counts) = target.try_scrape("a 1\nb 1\nc 1\nd 1\ne 1\n").unwrap_err();
    assert_eq!(error, SeriesError::SampleLimit { samples: 5, limit: 3 });
    assert_eq!(counts.scraped, 5, "all samples are counted");
    assert_eq!(lines(&target.series.end(target.now)).len(), 3);
    assert_eq!(target.scrape("a 1\nb 1\ne 1\n").counts.added, 1);
    assert!(
        matches!(target.try_scrape("a 1\nb 1\nc 1\nd 1\n!\n"), Err((SeriesError::Syntax(_), _))),
        "the rest is still parsed"
    );
}

#[test]
fn label_limits_fail_the_scrape() {
    let rules = |labels, name, value| Rules {
        label_limit: labels,
        label_name_length_limit: name,
        label_value_length_limit: value,
        ..Rules::default()
    };
    for (rules, body) in [
        (rules(3, 0, 0), "a{x=\"1\"} 1\nb{x=\"1\",y=\"2\"} 1\n"),
        (rules(0, 8, 0), "a{x=\"1\"} 1\na{longer_than_8=\"1\"} 1\n"),
        (rules(0, 0, 8), "a{x=\"12345678\"} 1\na{x=\"123456789\"} 1\n"),
    ] {
        let mut target = Target::new(rules);
        let good = format!("{}\n", body.lines().next().unwrap());
        target.scrape(&good);
        let (error, stale) = target.scrape_failing(body);
        assert!(error.is_label_limit(), "{error}");
        assert_eq!(stale.len(), 1);
        target.scrape(&good);
    }
}

#[test]
fn invalid_names_drop_only_their_series() {
    let mut target = Target::new(Rules::default());
    target.scrape("good 1\n");
    for (body, text) in [
        ("{\"a.b\"} 1\n", "invalid metric name or label names: {__name__=\"a.b\", job=\"j\"}"),
        (" a 1\n", "invalid metric name or label names: {__name__=\" a\", job=\"j\"}"),
        ("{\"\"} 1\n", "missing metric name (__name__ label)"),
        ("a{x=\"1\",x=\"2\"} 1\n", "series a{x=\"1\",x=\"2\"}: duplicate label \"x\""),
        ("a{__name__=\"b\"} 1\n", "series a{__name__=\"b\"}: duplicate label \"__name__\""),
    ] {
        // The second time its text is known; the third time a new series has changed the layout.
        for more in ["", "", "other 1\n"] {
            let scraped = target.scrape(&format!("{body}good 1\n{more}"));
            assert!(lines(&scraped.batches)[0].starts_with("good @"), "{body}");
            assert_eq!(
                (scraped.counts.invalid, scraped.dropped_samples.unwrap().to_string()),
                (1, format!("dropped 1 sample: {text}"))
            );
        }
        assert!(target.scrape("good 1\n").dropped_samples.is_none());
    }
    let mut target =
        Target::new(Rules { name_validation: super::super::NameValidation::Utf8, ..Rules::default() });
    assert_eq!(lines(&target.scrape("{\"a.b\",\"c d\"=\"ü\"} 1\n").batches), ["a.b c d=ü @1000 1"]);
}

#[test]
fn ending_target_marks_series_stale_once() {
    let mut target = Target::new(Rules::default());
    assert!(target.series.end(500).is_empty(), "the target has no series yet");
    target.scrape("a 1\nb 2\n");
    assert_eq!(target.series.live().len(), 2);
    assert_eq!(lines(&target.series.end(1500)), ["a @1500 stale", "b @1500 stale"]);
    assert!(target.series.end(1600).is_empty());
    assert!(target.series.live().is_empty());
}

#[test]
fn memory_limit_applies_only_to_new_series() {
    let body = plain("m", 5000).concat();
    let mut target = Target::new(Rules::default());
    let mut scrape = |max: usize| {
        target.now += 1000;
        let mut session =
            target.series.begin(target.now, Format::PrometheusText, &mut target.scratch).with_max_memory(max);
        session.feed(body.as_bytes()).map(|()| session.finish().unwrap().counts.added)
    };
    let error = scrape(50_000).unwrap_err();
    assert_eq!(error, SeriesError::Memory { limit: 50_000 });
    assert!(error.to_string().contains("--scrape.max-body-size"));
    assert_eq!(scrape(1_000_000), Ok(5000));
    assert_eq!(scrape(50_000), Ok(0));
}
