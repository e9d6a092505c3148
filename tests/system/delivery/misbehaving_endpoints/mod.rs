//! Misbehaving targets and receivers use bounded memory, are identified in health and metrics, and do not
//! delay other targets or receivers.

mod server;

use harness::deadlines::{expect_on_time, with_deadlines};
use harness::pipeline::TestPipeline;
use harness::{TIMEOUT, metrics, sleep_secs, wait_until};
use loadtest::stats::ProcessStats;
use loadtest::verifier::Report;

use self::server::{MisbehavingServer, Misbehavior};

/// The body size limit. Memory may grow by twice this for each target that reaches it (the one-gigabyte bomb
/// and the endless body), plus the allocator's per-thread caches.
const BODY_LIMIT: u64 = 4 << 20;
const TARGETS_AT_LIMIT: u64 = 2;
const MEMORY_SLACK: u64 = 32 << 20;

fn peak_rss(pipeline: &TestPipeline) -> u64 {
    ProcessStats::read(pipeline.collector.pid()).unwrap().peak_rss_bytes
}

/// A blocked target misses most of its slots, whereas a slow machine causes only a few gaps.
fn assert_scraping_continued(report: &Report) {
    assert!(report.filled > 20, "{report:#?}");
    assert_eq!(report.lost, 0, "{report:#?}");

    let missed = report.gaps + report.unanswered;
    expect_on_time(missed <= report.expected / 4, format_args!("{missed} slots were missed\n{report:#?}"));
    assert_eq!((report.totals.disorders, report.totals.conflicts), (0, 0), "{report:#?}");
}

async fn target(pipeline: &TestPipeline, hostile: &MisbehavingServer) -> serde_json::Value {
    let (_, body) = pipeline.collector.get("/api/v1/targets").await;
    let body: serde_json::Value = serde_json::from_str(&body).unwrap();
    let targets = body["data"]["activeTargets"].as_array().unwrap();
    let address = hostile.address.to_string();
    targets
        .iter()
        .find(|target| target["scrapeUrl"].as_str().unwrap_or_default().contains(&address))
        .cloned()
        .unwrap_or_default()
}

#[tokio::test(flavor = "multi_thread")]
async fn misbehaving_targets_fail_in_isolation_with_bounded_memory() {
    with_deadlines(async || {
    let kinds = [
        (Misbehavior::GzipBomb, "body size limit exceeded"),
        (Misbehavior::EndlessBody, "--scrape.max-body-size"),
        (Misbehavior::SlowLoris, "timed out"),
        (Misbehavior::NoResponse, "timed out"),
        (Misbehavior::Garbage, ""),
        (Misbehavior::RedirectLoop, "redirect"),
        (Misbehavior::Rejecting, "400"),
    ];
    let mut hostile = Vec::new();
    for (kind, cause) in kinds {
        hostile.push((MisbehavingServer::start(kind).await, kind, cause));
    }
    let wide = MisbehavingServer::start(Misbehavior::LongLabel).await;
    let addresses =
        hostile.iter().map(|(server, ..)| server).chain([&wide]).map(|server| format!("{{\"__address__\" = \"{}\"}}", server.address));
    let scrape = format!(
        "prometheus.scrape \"hostile\" {{\n\ttargets = [{}]\n\tforward_to = []\n\tscrape_interval = \"3s\"\n\tscrape_timeout = \"3s\"\n}}\n",
        addresses.collect::<Vec<_>>().join(", ")
    );
    let pipeline = TestPipeline::with_endpoints("", &[format!("--scrape.max-body-size={BODY_LIMIT}")]).await;
    pipeline.wait_for_samples().await;
    sleep_secs(2).await;
    let before = peak_rss(&pipeline);
    pipeline.add_blocks(&scrape).await;
    for (server, kind, cause) in &hostile {
        wait_until(&format!("{kind:?} is reported as down"), TIMEOUT, || async {
            let target = target(&pipeline, server).await;
            let error = target["lastError"].as_str().unwrap_or_default();
            // A slow machine may run out of time before it reaches the limit.
            let slow = matches!(kind, Misbehavior::GzipBomb | Misbehavior::EndlessBody) && error.contains("timed out");
            target["health"] == "down" && (error.contains(cause) || slow)
        })
        .await;
    }
    wait_until("the target with a long label is up", TIMEOUT, || async { target(&pipeline, &wide).await["health"] == "up" }).await;
    sleep_secs(6).await;
    let growth = peak_rss(&pipeline).saturating_sub(before);
    assert!(growth <= 2 * BODY_LIMIT * TARGETS_AT_LIMIT + MEMORY_SLACK, "grew by {} MiB", growth >> 20);
    let report = pipeline.finish_after_running_scrapes().await;
    assert_scraping_continued(&report);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn misbehaving_receivers_are_reported_and_block_no_other_endpoint() {
    with_deadlines(async || {
        let mut endpoints = String::new();
        let mut hostile = Vec::new();
        for kind in [Misbehavior::NoResponse, Misbehavior::Garbage, Misbehavior::RedirectLoop, Misbehavior::Rejecting, Misbehavior::SlowLoris] {
            let server = MisbehavingServer::start(kind).await;
            let name = format!("{kind:?}").to_lowercase();
            endpoints.push_str(&format!(
            "\tendpoint {{\n\t\tname = {name:?}\n\t\turl = \"http://{}/write\"\n\t\tremote_timeout = \"1s\"\n\t\tqueue_config {{\n\t\t\t\
             batch_send_deadline = \"200ms\"\n\t\t}}\n\t}}\n",
            server.address
        ));
            hostile.push((server, name));
        }
        let pipeline = TestPipeline::with_endpoints(&endpoints, &[]).await;
        pipeline.wait_for_samples().await;
        for (server, name) in &hostile {
            wait_until(&format!("{name} is reported in health and metrics"), TIMEOUT, || async {
                let (status, health) = pipeline.collector.get("/api/v1/problems").await;
                let metrics = metrics(&pipeline.collector).await;
                let is_counted = metrics.lines().any(|line| {
                    let counter = line.starts_with("prometheus_remote_storage_samples_failed_total")
                        || line.starts_with("prometheus_remote_storage_samples_retried_total");
                    counter && line.contains(&format!("remote_name=\"{name}\"")) && !line.ends_with(" 0")
                });
                status == 200 && health.contains("prometheus.remote_write.probe") && is_counted
            })
            .await;
            assert!(pipeline.collector.log().contains(&server.address.to_string()), "{}", pipeline.collector.log());
        }
        sleep_secs(3).await;
        assert_scraping_continued(&pipeline.finish_after_running_scrapes().await);
    })
    .await;
}
