//! Tests of the rule that decides which failures of a scenario may be retried.

use std::panic::AssertUnwindSafe;
use std::time::Duration;

use futures_util::FutureExt as _;
use harness::deadlines::{ATTEMPTS, Attempt, STALL_THRESHOLD, expect_on_time, with_deadlines};
use harness::scenario::assert_passed;
use harness::stalls::longest_wait;
use serde_json::{Value, json};

#[tokio::test]
#[should_panic(expected = "duplicate sample")]
async fn assertion_after_a_missed_deadline_fails_the_first_attempt() {
    let has_run = std::cell::Cell::new(false);

    with_deadlines(async || {
        assert!(!has_run.replace(true), "the test was repeated");
        expect_on_time(false, "a gap");
        panic!("duplicate sample");
    })
    .await;
}

#[tokio::test]
#[should_panic(expected = "missed a deadline")]
async fn deadline_that_is_always_missed_fails() {
    with_deadlines(async || expect_on_time(false, "a gap")).await;
}

#[test]
fn only_a_stalled_attempt_is_repeated() {
    let attempt = |longest_stall| Attempt { missed: vec!["a gap".to_owned()], longest_stall };

    assert!(attempt(STALL_THRESHOLD).may_be_repeated(1));
    assert!(!attempt(STALL_THRESHOLD).may_be_repeated(ATTEMPTS));
    assert!(!attempt(STALL_THRESHOLD / 2).may_be_repeated(1));
}

#[test]
fn waits_of_different_threads_do_not_add_up() {
    let ms = Duration::from_millis;
    let before = [(1, ms(1000)), (2, ms(50))].into();
    let after = [(1, ms(1200)), (2, ms(200)), (3, ms(100))].into();

    assert_eq!(longest_wait(&before, &after), ms(200));
}

/// Returns the report of a load test that violated one guarantee, with these nonzero counts. A count is 1,
/// or more than a scrape has samples if its name follows `many`.
fn failed_report(guarantee: &str, counts: &[&str]) -> Value {
    let mut figures = json!({ "slots": 10, "gaps": 1, "received_samples": 45 });
    for name in ["duplicates", "late_scrapes", "lost", "never_scraped", "partial"] {
        figures[name] = u64::from(counts.contains(&name)).into();
    }
    for name in ["most_lost", "duplicate_samples"] {
        let is_many = counts.contains(&&*format!("many {name}"));
        figures[name] = if is_many { 6.into() } else { u64::from(counts.contains(&name)).into() };
    }

    let promise = json!({ "of": guarantee, "limit": 0, "found": 1, "kept": false });
    let step = json!({ "what": "join", "figures": figures, "promises": [promise] });
    json!({ "passed": false, "interrupted": false, "error": null, "steps": [step] })
}

#[tokio::test]
async fn missing_and_late_scrapes_are_missed_deadlines() {
    for (guarantee, counts) in [
        ("gaps", &["never_scraped"][..]),
        ("seconds of sample age", &[]),
        ("duplicates", &["duplicates", "duplicate_samples", "late_scrapes"]),
    ] {
        let attempt = Attempt::run(&async || assert_passed(Some(1), &failed_report(guarantee, counts))).await;
        assert_eq!(attempt.missed.len(), 1, "{guarantee}");
    }
}

#[tokio::test]
async fn wrong_or_lost_data_fails_at_once() {
    for (guarantee, counts) in [
        ("duplicates", &["duplicates"][..]),
        ("duplicates", &["duplicate_samples"]),
        ("refused", &[]),
        ("markers", &[]),
        ("gaps", &["lost", "never_scraped"]),
        ("gaps", &["partial"]),
        ("gaps of a target that is hit", &["lost"]),
        ("gaps of a target that is hit", &["lost", "many most_lost", "never_scraped"]),
        ("duplicates", &["duplicates", "late_scrapes", "many duplicate_samples"]),
        ("a guarantee that is added later", &[]),
    ] {
        let report = failed_report(guarantee, counts);
        let test = async || assert_passed(Some(1), &report);

        let panic = AssertUnwindSafe(Attempt::run(&test)).catch_unwind().await.err();
        let message = panic.and_then(|panic| panic.downcast::<String>().ok()).unwrap_or_default();
        assert!(message.contains("violated"), "{guarantee} {counts:?} may be retried: {message}");
    }
}
