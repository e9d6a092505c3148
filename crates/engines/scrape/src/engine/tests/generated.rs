//! Targets that expose a series which the scrape also generates, such as `up`.

use std::collections::HashSet;

use super::*;

const ALL_GENERATED: &str = "up 0\nscrape_duration_seconds 77\nscrape_samples_scraped 77\n\
    scrape_samples_post_metric_relabeling 77\nscrape_series_added 77\nscrape_timeout_seconds 77\n\
    scrape_sample_limit 77\nscrape_body_size_bytes 77\n";

/// Returns all forwarded values, and asserts that no series has two of them at one timestamp.
fn unique_values(harness: &Harness) -> Vec<f64> {
    let (mut seen, mut values) = (HashSet::new(), Vec::new());
    for batch in harness.sink.batches() {
        for (series, timestamp, value) in batch.iter() {
            let labels = series.to_labels().to_string();
            assert!(seen.insert((labels.clone(), timestamp)), "{labels} has two values at {timestamp}");
            values.push(value);
        }
    }
    values
}

#[tokio::test(start_paused = true)]
async fn generated_series_take_precedence_over_exposed_ones() {
    // The last three series are generated only with `extra_metrics`.
    for (extra_metrics, forwarded) in [(false, 3), (true, 0)] {
        let mut bodies = [ALL_GENERATED, "a 1\n"].into_iter().cycle();
        let harness =
            Harness::new(Config { extra_metrics, ..config() }, move |_| respond(bodies.next().unwrap()));
        harness.engine.set_targets(vec![target("t")]);
        harness.advance_to(3.0).await;
        let status = harness.status();
        assert!(status.warning.contains("the scrape generates"), "{}", status.warning);
        // The exposed series disappear, which must not produce staleness markers for the generated ones.
        harness.advance_to(13.0).await;
        assert_eq!(unique_values(&harness).iter().filter(|value| **value == 77.0).count(), forwarded);
    }
}

#[tokio::test(start_paused = true)]
async fn exposed_up_series_with_other_labels_is_forwarded() {
    let harness = Harness::with_target("up{backend=\"b\"} 77\nup{job=\"other\"} 77\n");
    harness.advance_to(3.0).await;
    assert_eq!(unique_values(&harness).iter().filter(|value| **value == 77.0).count(), 2);
    assert_eq!(&*harness.status().warning, "");
}

#[tokio::test(start_paused = true)]
async fn newly_generated_series_gets_no_staleness_marker() {
    let harness = Harness::with_target("scrape_timeout_seconds 77\n");
    harness.advance_to(5.0).await;
    harness.engine.reload(Config { extra_metrics: true, ..config() }, None).unwrap();
    harness.advance_to(13.0).await;
    assert!(!unique_values(&harness).into_iter().any(is_stale));
}
