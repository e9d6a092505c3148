//! Arguments that change while the job runs.

use super::*;
use crate::settings::Rules;

#[tokio::test(start_paused = true)]
async fn interval_change_reschedules_slots() {
    let harness = Harness::with_target("a 1\n");
    harness.advance_to(5.0).await;
    let sync_result =
        harness.engine.reload(Config { scrape_interval: Duration::from_secs(20), ..config() }, None).unwrap();
    assert_eq!(sync_result.keys.to_vec(), [(key("t"), 20_000)]);
    harness.advance_to(46.0).await;
    assert_eq!(
        harness.take_samples(),
        ["a @2.5 1", "up @2.5 1", "a @25 1", "up @25 1", "a @45 1", "up @45 1"]
    );
}

#[tokio::test(start_paused = true)]
async fn limit_change_keeps_series_cache() {
    let harness = Harness::with_target("a 1\nb 2\n");
    harness.advance_to(5.0).await;
    let layout = harness.sink.batches()[0].layout.clone();
    harness.take_samples();
    harness
        .engine
        .reload(Config { rules: Rules { sample_limit: 2, ..Rules::default() }, ..config() }, None)
        .unwrap();
    harness.advance_to(13.0).await;
    assert!(Arc::ptr_eq(&layout, &harness.sink.batches()[0].layout));
    harness.take_samples();
    harness
        .engine
        .reload(Config { rules: Rules { sample_limit: 1, ..Rules::default() }, ..config() }, None)
        .unwrap();
    harness.advance_to(23.0).await;
    assert_eq!(harness.take_samples(), ["a @22.5 stale", "b @22.5 stale", "up @22.5 0"]);
}

#[tokio::test(start_paused = true)]
async fn label_change_marks_old_series_stale() {
    let harness = Harness::with_target("a 1\n");
    harness.advance_to(5.0).await;
    harness.take_samples();
    harness.engine.reload(Config { job_name: "other".to_owned(), ..config() }, None).unwrap();
    harness.advance_to(13.0).await;
    let batches = harness.sink.batches();
    let jobs: Vec<(String, bool)> = batches
        .iter()
        .flat_map(|batch| {
            batch
                .iter()
                .map(|(series, _, value)| (series.get("job").unwrap().to_owned(), is_stale(value)))
                .collect::<Vec<_>>()
        })
        .collect();
    let old = jobs.iter().filter(|(job, stale)| job == "j" && *stale).count();
    let new = jobs.iter().filter(|(job, stale)| job == "other" && !*stale).count();
    assert_eq!((old, new, jobs.len()), (6, 6, 12), "`a` and five report series under each job name");
}

#[tokio::test(start_paused = true)]
async fn rule_change_marks_only_changed_series_stale() {
    let harness = Harness::with_target("a{job=\"own\"} 1\nb 2\n");
    harness.advance_to(5.0).await;
    harness.take_samples();
    harness
        .engine
        .reload(Config { rules: Rules { honor_labels: true, ..Rules::default() }, ..config() }, None)
        .unwrap();
    harness.advance_to(13.0).await;
    assert_eq!(
        harness.take_samples(),
        ["a @12.5 1", "b @12.5 2", "a exported_job=own @12.5 stale", "up @12.5 1"]
    );
}

#[tokio::test(start_paused = true)]
async fn disabling_extra_metrics_marks_them_stale() {
    let harness = Harness::new(Config { extra_metrics: true, ..config() }, |_| respond("a 1\n"));
    harness.engine.set_targets(vec![target("t")]);
    harness.advance_to(5.0).await;
    harness.sink.take();
    harness.engine.reload(config(), None).unwrap();
    harness.advance_to(13.0).await;
    let batches = harness.sink.batches();
    let stale: Vec<String> = batches[1]
        .iter()
        .map(|(series, _, value)| format!("{} {}", series.metric_name(), is_stale(value)))
        .collect();
    assert_eq!(
        stale,
        ["scrape_timeout_seconds true", "scrape_sample_limit true", "scrape_body_size_bytes true"]
    );
}

#[tokio::test(start_paused = true)]
async fn invalid_reload_keeps_previous_config() {
    let harness = Harness::with_target("a 1\n");
    harness.advance_to(5.0).await;
    harness.take_samples();
    assert!(harness.engine.reload(Config { job_name: String::new(), ..config() }, None).is_err());
    harness.advance_to(13.0).await;
    assert_eq!(harness.take_samples(), ["a @12.5 1", "up @12.5 1"]);
    let metrics = &harness.deps.metrics;
    assert_eq!((metrics.reloads.get(), metrics.reloads_failed.get()), (1, 1));
}

#[tokio::test(start_paused = true)]
async fn new_client_applies_from_next_scrape() {
    let harness = Harness::with_target("a 1\n");
    harness.advance_to(5.0).await;
    harness.take_samples();
    let other = MockTransport(Arc::new(MockTargets(Mutex::new(Box::new(|_| respond("a 2\n"))))));
    harness.engine.reload(config(), Some(Arc::new(other))).unwrap();
    harness.advance_to(13.0).await;
    assert_eq!(harness.take_samples(), ["a @12.5 2", "up @12.5 1"]);
}

#[tokio::test(start_paused = true)]
async fn reload_switches_ownership_mode() {
    let harness = Harness::with_target("a 1\n");
    harness.advance_to(5.0).await;
    assert_eq!(harness.take_samples().len(), 2);
    harness.engine.reload(Config { ownership: Ownership::Assigned, ..config() }, None).unwrap();
    harness.advance_to(25.0).await;
    assert_eq!(
        harness.take_samples(),
        Vec::<String>::new(),
        "an unowned target produces no samples or markers"
    );
    harness.engine.reload(config(), None).unwrap();
    harness.advance_to(33.0).await;
    assert_eq!(harness.take_samples(), ["a @32.5 1", "up @32.5 1"]);
}

#[tokio::test(start_paused = true)]
async fn meta_label_change_keeps_target_state() {
    let harness = Harness::with_target("a 1\n");
    harness.advance_to(5.0).await;
    let layout = harness.sink.batches()[0].layout.clone();
    harness.take_samples();
    let changed: Labels = [("__address__", "t"), ("__meta_pod", "new")].into_iter().collect();
    harness.engine.set_targets(vec![changed]);
    harness.advance_to(13.0).await;
    assert!(Arc::ptr_eq(&layout, &harness.sink.batches()[0].layout));
    let target = harness.engine.targets()[0].clone();
    assert_eq!(
        (target.discovered.labels().get("__meta_pod"), target.status().last_scrape),
        (Some("new"), EPOCH + 12_500)
    );
}
