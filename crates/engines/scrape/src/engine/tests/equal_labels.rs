//! Tests the series that several targets with equal labels share.

use super::*;
use crate::KeyLabels;

fn with_path(name: &str) -> Labels {
    Labels::from_iter([("__address__", "t"), ("__metrics_path__", &format!("/{name}"))])
}

/// Returns the names of the series that have got a marker since the last call.
fn take_ended(harness: &Harness) -> Vec<String> {
    let samples = harness.take_samples();
    let markers = samples.iter().filter(|line| line.ends_with("stale"));

    let mut names: Vec<String> = markers.map(|line| line.split(' ').next().unwrap().to_owned()).collect();
    names.sort();
    names.dedup();
    names
}

/// Starts the targets `a` and `b`. Both expose `shared` and their name, until the returned list has a
/// response for them.
async fn start_pair() -> (Harness, Arc<Mutex<Vec<(&'static str, MockResponse)>>>) {
    let overrides = Arc::new(Mutex::new(Vec::<(&str, MockResponse)>::new()));
    let responses = overrides.clone();
    let harness = Harness::new(config(), move |request| {
        let name = &request.uri().path()[1..];
        let response = responses.lock().iter().find(|(target, _)| *target == name).cloned();
        response.map_or_else(|| respond(&format!("shared 1\n{name} 1\n")), |(_, response)| response)
    });

    harness.engine.set_targets(vec![with_path("a"), with_path("b")]);
    harness.advance_to(5.0).await;
    (harness, overrides)
}

#[tokio::test(start_paused = true)]
async fn shared_series_ends_with_the_last_target_that_exposes_it() {
    for change in [MockResponse::Status(500), MockResponse::Hang, respond("")] {
        let (harness, overrides) = start_pair().await;

        overrides.lock().push(("a", change.clone()));
        harness.advance_to(30.0).await;
        assert_eq!(take_ended(&harness), ["a"]);

        overrides.lock().push(("b", change));
        harness.advance_to(60.0).await;
        assert_eq!(take_ended(&harness), ["b", "shared"]);
    }
}

#[tokio::test(start_paused = true)]
async fn shared_series_ends_if_both_targets_fail_at_once() {
    let (harness, overrides) = start_pair().await;

    overrides.lock().extend([("a", MockResponse::Status(500)), ("b", MockResponse::Status(500))]);
    harness.advance_to(30.0).await;

    assert_eq!(take_ended(&harness), ["a", "b", "shared"]);
}

#[tokio::test(start_paused = true)]
async fn target_that_two_others_replace_ends_exactly_the_series_that_both_lack() {
    // The parameter is not part of the key, so one successor gets the key of the replaced target.
    let signed = |path: &str, name: &str| {
        Labels::from_iter([("__address__", "t"), ("__metrics_path__", path), ("__param_sig", name)])
    };

    // The paths determine the order of the keys, and with it the IDs of the targets.
    for other_path in ["/1", "/2", "/3", "/4", "/5", "/6"] {
        let key_labels = KeyLabels { excluded: vec!["__param_sig".to_owned()], ..KeyLabels::default() };
        let harness =
            Harness::new(Config { key_labels, ..config() }, |request| match request.uri().query() {
                Some("sig=old") => respond("ended 1\nfirst 1\nsecond 1\n"),
                Some("sig=first") => respond("first 1\n"),
                _ => respond("second 1\n"),
            });
        harness.engine.set_targets(vec![signed("/", "old")]);
        harness.advance_to(5.0).await;

        harness.engine.set_targets(vec![signed("/", "first"), signed(other_path, "second")]);
        harness.advance_to(100.0).await;

        assert_eq!(take_ended(&harness), ["ended"], "{other_path}");
    }
}

/// Returns the samples of `up` since the last call.
fn take_up(harness: &Harness) -> Vec<String> {
    harness.take_samples().into_iter().filter(|line| line.starts_with("up ")).collect()
}

#[tokio::test(start_paused = true)]
async fn first_path_reports_until_it_is_removed() {
    let (harness, overrides) = start_pair().await;

    overrides.lock().push(("b", MockResponse::Status(500)));
    harness.advance_to(15.0).await;
    assert_eq!(take_up(&harness), ["up @2.5 1", "up @12.5 1"]);

    harness.engine.set_targets(vec![with_path("b")]);
    harness.advance_to(35.0).await;
    assert_eq!(take_up(&harness), ["up @22.5 0", "up @32.5 0"]);
}

#[tokio::test(start_paused = true)]
async fn main_path_in_another_job_reports_and_ends_the_series() {
    let harness = Harness::new(config(), |_| respond("own 1\n"));
    harness.slots.continuing.lock().push(Arc::new(Target::new(&with_path("metrics"), &config()).unwrap()));

    harness.engine.set_targets(vec![with_path("admin/metrics")]);
    harness.advance_to(5.0).await;
    assert_eq!(harness.take_samples(), ["own @2.5 1"]);

    harness.slots.continuing.lock().clear();
    harness.engine.set_targets(Vec::new());
    harness.advance_to(100.0).await;
    assert_eq!(take_ended(&harness), ["own"]);
}
