//! Tests of samples with explicit timestamps.

use super::*;

fn tracked() -> Rules {
    Rules { track_timestamps_staleness: true, ..Rules::default() }
}

#[test]
fn timestamps_are_used_with_honor_timestamps() {
    let mut target = Target::new(Rules::default());
    assert_eq!(lines(&target.scrape("a 1 500\nb 2\n").batches), ["a @500 1", "b @1000 2"]);
    let mut target = Target::new(Rules { honor_timestamps: false, ..Rules::default() });
    let scraped = target.scrape("a 1 500\nb 2\na 3 600\n");
    assert_eq!(lines(&scraped.batches), ["a @1000 1", "b @1000 2"]);
    assert!(scraped.batches[0].timestamps.is_none());
    assert_eq!(scraped.counts.duplicates, 1);
}

#[test]
fn series_with_timestamps_get_markers_only_if_tracked() {
    let mut target = Target::new(Rules::default());
    target.scrape("a 1 500\nb 2\n");
    assert_eq!(lines(&target.scrape("c 1\n").batches), ["c @2000 1", "b @2000 stale"]);
    let mut target = Target::new(tracked());
    target.scrape("a 1 500\nb 2\n");
    assert_eq!(lines(&target.scrape("c 1\n").batches), ["c @2000 1", "a @2000 stale", "b @2000 stale"]);
}

#[test]
fn failure_marks_timestamped_series_only_if_tracked() {
    let mut target = Target::new(Rules::default());
    target.scrape("a 1 500\nb 2\n");
    assert_eq!(target.series.live().len(), 1);
    assert_eq!(target.scrape_failing("!").1, ["b @2000 stale"]);
    let mut target = Target::new(tracked());
    target.scrape("a 1 500\nb 2\n");
    assert_eq!(target.scrape_failing("!").1, ["a @2000 stale", "b @2000 stale"]);
    let mut target = Target::new(Rules::default());
    target.scrape("a 1 500\n");
    assert!(target.scrape_failing("!").1.is_empty());
}

#[test]
fn last_scrape_determines_staleness_tracking() {
    let mut target = Target::new(Rules::default());
    target.scrape("a 1 500\n");
    target.scrape("a 1\n");
    assert_eq!(lines(&target.scrape("").batches), ["a @3000 stale"]);
}

#[test]
fn samples_with_distinct_timestamps_are_all_kept() {
    let mut target = Target::new(Rules::default());
    let scraped = target.scrape("a 1 100\nb 5\na 2 200\na 3 300\n");
    assert_eq!(scraped.batches.len(), 2);
    assert_eq!(lines(&scraped.batches), ["a @100 1", "b @1000 5", "a @200 2", "a @300 3"]);
    // In the next scrape, timestamps before the last one are out of order.
    let scraped = target.scrape("a 1 250\nb 5\na 4 400\n");
    assert_eq!(lines(&scraped.batches), ["a @300 3", "b @2000 5", "a @400 4"]);
    assert_eq!(scraped.counts.out_of_order, 1);
}

#[test]
fn out_of_order_timestamps_are_dropped() {
    let mut target = Target::new(Rules::default());
    let first = target.scrape("a 1 500\nb 2\nc 3 500\n");
    let scraped = target.scrape("a 1 499\nb 2\nc 3 501\n");
    assert_eq!(lines(&scraped.batches), ["a @500 1", "b @2000 2", "c @501 3"], "the last sample is repeated");
    assert_eq!((scraped.counts.out_of_order, scraped.counts.scraped), (1, 3));
    let again = target.scrape("a 1 500\nb 2\nc 3 502\n");
    assert_eq!(
        lines(&again.batches),
        ["a @500 1", "b @3000 2", "c @502 3"],
        "a repeated timestamp is not out of order"
    );
    assert!(Arc::ptr_eq(&first.batches[0].layout, &again.batches[0].layout));
}

#[test]
fn timestamps_within_one_scrape_are_validated() {
    let mut target = Target::new(Rules::default());
    let scraped = target.scrape("a 1 100\na 2 50\na 1 100\na 3 100\na 4\n");
    assert_eq!(lines(&scraped.batches), ["a @100 1"]);
    assert_eq!(
        (scraped.counts.out_of_order, scraped.counts.duplicates),
        (1, 2),
        "the same value at the same time is no conflict"
    );
}

#[test]
fn far_future_timestamps_are_rejected() {
    let mut target = Target::new(Rules::default());
    let (near, far) = (1000 + 600_000, 1000 + 600_001);
    let scraped = target.scrape(&format!("a 1 {near}\nb 2 {far}\nc 3\n"));
    assert_eq!(lines(&scraped.batches), [format!("a @{near} 1"), "c @1000 3".to_owned()]);
    assert_eq!(scraped.counts.out_of_bounds, 1);
    assert_eq!(
        lines(&target.scrape("b 2 2000\nc 3\n").batches),
        ["b @2000 2", "c @2000 3"],
        "the series is not rejected"
    );
}

#[test]
fn timestamps_follow_rows_into_new_layout() {
    let mut target = Target::new(Rules::default());
    target.scrape("a 1 10\nb 2\nd 4 40\n");
    let scraped = target.scrape("a 1 11\nc 3 30\nb 2\nd 4 39\nd 5 50\n");
    assert_eq!(lines(&scraped.batches), ["a @11 1", "c @30 3", "b @2000 2", "d @40 4", "d @50 5"]);
    let scraped = target.scrape("a 1 11\nc 3 29\nb 2\nd 5 50\n");
    assert_eq!(lines(&scraped.batches), ["a @11 1", "c @30 3", "b @3000 2", "d @50 5"]);
}

#[test]
fn duplicate_timestamp_with_new_value_is_dropped() {
    let mut target = Target::new(Rules::default());
    target.scrape("odd 1 500\ngood 1\n");
    let first = target.scrape("odd 2 500\ngood 1\n");
    let second = target.scrape("odd 3 500\ngood 1\n");
    assert_eq!(lines(&second.batches), ["odd @500 1", "good @3000 1"]);
    assert!(Arc::ptr_eq(&first.batches[0].layout, &second.batches[0].layout), "the layout is reused");
    assert_eq!(second.counts.duplicates, 1);
    let expected =
        "dropped 1 sample: series {__name__=\"odd\", job=\"j\"}: duplicate timestamp with a different value";
    assert_eq!(second.dropped_samples.unwrap().to_string(), expected);
    assert_eq!(
        lines(&target.scrape("odd 1 500\ngood 1\n").batches)[0],
        "odd @500 1",
        "an identical sample is accepted"
    );
    assert_eq!(lines(&target.scrape("odd 4 501\ngood 1\n").batches)[0], "odd @501 4");
}

#[test]
fn sample_that_queries_no_longer_return_is_not_repeated() {
    let mut target = target_at_now(Rules::default());
    let mut scrape = |value: u8| target.scrape(&format!("odd {value} {}\ngood 1\n", NOW - HOUR / 2));

    scrape(1);
    let first = scrape(2);
    let second = scrape(3);

    assert_eq!(lines(&second.batches), [format!("good @{} 1", NOW + 2000)]);
    assert!(
        Arc::ptr_eq(&first.batches[0].layout, &second.batches[0].layout),
        "the filtered layout is reused"
    );
}

#[test]
fn mixed_explicit_and_implicit_timestamps_stay_ordered() {
    let mut target = Target::new(Rules::default());
    target.scrape("a 1\n");
    assert!(lines(&target.scrape("a 2 999\n").batches).is_empty(), "the timestamp precedes the last scrape");
    assert_eq!(lines(&target.scrape("a 3 5000\n").batches), ["a @5000 3"]);
    let scraped = target.scrape("a 4\nb 1\n");
    assert_eq!(lines(&scraped.batches), ["a @5000 3", "b @4000 1"], "the last sample is repeated");
    assert_eq!(scraped.counts.out_of_order, 1);
    assert_eq!(lines(&target.scrape("a 5 5001\nb 1\n").batches)[0], "a @5001 5");
}

#[test]
fn samples_must_follow_stale_marker() {
    let mut target = Target::new(tracked());
    target.scrape("a 1 500\n");
    assert_eq!(target.scrape_failing("!").1, ["a @2000 stale"]);
    assert!(lines(&target.scrape("a 2 1500\n").batches).is_empty());
    assert_eq!(lines(&target.scrape("a 3 2500\n").batches), ["a @2500 3"]);
}

#[test]
fn duplicate_series_is_named_in_warning() {
    let mut target = Target::new(Rules::default());
    for body in ["a 1\nb 1\na 2\na 3\n", "a 1\nb 1\na 2\na 3\n", "a 1\nb 1\na{} 2\nc 1\nc 1\n"] {
        let warning = target.scrape(body).dropped_samples.unwrap().to_string();
        let reason = "exposed more than once by the target";
        assert!(
            warning.starts_with("dropped 2 samples, first: series {__name__=") && warning.ends_with(reason),
            "{warning}"
        );
    }
}

/// A target whose next scrape is at [`NOW`].
fn target_at_now(rules: Rules) -> Target {
    Target { now: NOW - 1000, ..Target::new(rules) }
}

const NOW: i64 = 1_800_000_000_000;
const HOUR: i64 = 3_600_000;

#[test]
fn timestamps_over_a_year_old_are_dropped_and_counted() {
    for timestamp in [NOW / 1000, 0, NOW - 365 * 24 * HOUR - 1] {
        let mut target = target_at_now(Rules::default());
        let scraped = target.scrape(&format!("old 1 {timestamp}\nold 2 {timestamp}\ngood 3\n"));
        assert_eq!(lines(&scraped.batches), [format!("good @{NOW} 3")], "{timestamp}");
        assert_eq!(scraped.counts.out_of_bounds, 2, "{timestamp}");
        assert!(scraped.dropped_samples.unwrap().first.contains("more than a year in the past"));
        let corrected = target.scrape(&format!("old 4 {NOW}\n"));
        assert_eq!(lines(&corrected.batches)[0], format!("old @{NOW} 4"));
    }
}

#[test]
fn late_samples_are_forwarded_first_in_a_separate_batch() {
    let mut target = target_at_now(Rules::default());
    let (late, recent) = (NOW - HOUR - 1, NOW - HOUR);
    let scraped = target.scrape(&format!("a 1\nlate 2 {late}\nrecent 3 {recent}\n"));
    assert_eq!(lines(&scraped.batches[..1]), [format!("late @{late} 2")]);
    assert_eq!(lines(&scraped.batches[1..]), [format!("a @{NOW} 1"), format!("recent @{recent} 3")]);
    assert!(scraped.dropped_samples.is_none());
}

#[test]
fn late_sample_is_forwarded_only_once() {
    let mut target = target_at_now(Rules::default());
    let body = format!("late 1 {}\n", NOW - 2 * HOUR);
    assert_eq!(lines(&target.scrape(&body).batches).len(), 1);
    let repeated = target.scrape(&body);
    assert!(repeated.batches.is_empty() && repeated.dropped_samples.is_none());
}

#[test]
fn kept_sample_without_a_timestamp_is_repeated_until_its_series_ends() {
    let mut target = Target::new(Rules::default());
    target.series.keeps_all_samples = true;

    target.scrape("gone 0\na 1\nb 2\n");
    target.scrape("a 3\nb 4\n");
    for _ in 0..2 {
        assert_eq!(lines(&target.scrape("a 5 1500\nb 6\n").batches)[0], "a @2000 3");
    }

    target.scrape_failing("!");
    assert_eq!(lines(&target.scrape("a 7\nb 8 1500\n").batches), ["a @6000 7"]);
}

#[test]
fn rejected_timestamps_do_not_change_whether_a_series_gets_a_marker() {
    for keeps_all_samples in [false, true] {
        let after_rejections = || {
            let mut target = Target::new(Rules::default());
            target.series.keeps_all_samples = keeps_all_samples;

            target.scrape("gone 0\nimplicit 1\nexplicit 1 500\n");
            for _ in 0..2 {
                target.scrape("implicit 2 400\nexplicit 2 400\nnew 2 10000000\n");
            }
            target
        };

        assert_eq!(lines(&after_rejections().scrape("").batches), ["implicit @4000 stale"]);
        assert_eq!(after_rejections().scrape_failing("!").1, ["implicit @4000 stale"]);

        let mut accepted = after_rejections();
        accepted.scrape("implicit 3 3500\n");
        assert!(accepted.scrape_failing("!").1.is_empty(), "its last sample has a timestamp");
    }
}
