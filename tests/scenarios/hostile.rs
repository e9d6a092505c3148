//! Misbehaving targets and receivers use bounded memory, are identified in health and metrics, and do not
//! delay other targets or receivers.

use crate::support::cpu_starvation::retry_if_starved;
use crate::support::hostile::{HostileServer, Kind};
use crate::support::pipe::TestPipeline;
use crate::support::{TIMEOUT, sleep_secs, until};
use loadtest::stats::ProcessStats;
use loadtest::verifier::Report;

/// The body size limit. Memory may grow by twice this for each target that reaches it (the one-gigabyte bomb
/// and the endless body), plus the allocator's per-thread caches.
const BODY_LIMIT: u64 = 4 << 20;
const TARGETS_AT_LIMIT: u64 = 2;
const NOISE: u64 = 32 << 20;

fn rss(pipe: &TestPipeline) -> u64 {
    ProcessStats::read(pipe.pid()).unwrap().peak_rss_bytes
}

/// A blocked target misses most of its slots, whereas a slow machine causes only a few gaps.
fn assert_scraping_continued(report: &Report) {
    assert!(report.filled > 20, "{report:#?}");
    assert!(report.gaps + report.unanswered <= report.expected / 4, "{report:#?}");
    assert_eq!((report.totals.disorders, report.totals.conflicts), (0, 0), "{report:#?}");
}

async fn target(pipe: &TestPipeline, hostile: &HostileServer) -> serde_json::Value {
    let (_, body) = pipe.get("/api/v1/targets").await;
    let body: serde_json::Value = serde_json::from_str(&body).unwrap();
    let targets = body["data"]["activeTargets"].as_array().unwrap();
    let wanted = hostile.address.to_string();
    targets
        .iter()
        .find(|target| target["scrapeUrl"].as_str().unwrap_or_default().contains(&wanted))
        .cloned()
        .unwrap_or_default()
}

#[tokio::test(flavor = "multi_thread")]
async fn misbehaving_targets_fail_in_isolation_with_bounded_memory() {
    retry_if_starved(async || {
    let kinds = [
        (Kind::Bomb, "body size limit exceeded"),
        (Kind::Endless, "--scrape.max-body-size"),
        (Kind::SlowLoris, "timed out"),
        (Kind::Silent, "timed out"),
        (Kind::Garbage, ""),
        (Kind::Circle, "redirect"),
        (Kind::Rejecting, "400"),
    ];
    let mut hostile = Vec::new();
    for (kind, cause) in kinds {
        hostile.push((HostileServer::start(kind).await, kind, cause));
    }
    let wide = HostileServer::start(Kind::WideLabel).await;
    let addresses =
        hostile.iter().map(|(server, ..)| server).chain([&wide]).map(|server| format!("{{\"__address__\" = \"{}\"}}", server.address));
    let scrape = format!(
        "prometheus.scrape \"hostile\" {{\n\ttargets = [{}]\n\tforward_to = []\n\tscrape_interval = \"3s\"\n\tscrape_timeout = \"3s\"\n}}\n",
        addresses.collect::<Vec<_>>().join(", ")
    );
    let mut pipe = TestPipeline::with_endpoints("", &[format!("--scrape.max-body-size={BODY_LIMIT}")]).await;
    pipe.wait_for_samples().await;
    sleep_secs(2).await;
    let before = rss(&pipe);
    pipe.add_blocks(&scrape).await;
    for (server, kind, cause) in &hostile {
        until(&format!("{kind:?} is reported as down"), TIMEOUT, || async {
            let target = target(&pipe, server).await;
            let error = target["lastError"].as_str().unwrap_or_default();
            // A slow machine may run out of time before it reaches the limit.
            let slow = matches!(kind, Kind::Bomb | Kind::Endless) && error.contains("timed out");
            target["health"] == "down" && (error.contains(cause) || slow)
        })
        .await;
    }
    until("the target with a long label is up", TIMEOUT, || async { target(&pipe, &wide).await["health"] == "up" }).await;
    sleep_secs(6).await;
    let growth = rss(&pipe).saturating_sub(before);
    assert!(growth <= 2 * BODY_LIMIT * TARGETS_AT_LIMIT + NOISE, "grew by {} MiB", growth >> 20);
    let report = pipe.finish().await;
    assert_scraping_continued(&report);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn misbehaving_receivers_are_reported_and_block_no_other_endpoint() {
    retry_if_starved(async || {
        let mut endpoints = String::new();
        let mut hostile = Vec::new();
        for kind in [Kind::Silent, Kind::Garbage, Kind::Circle, Kind::Rejecting, Kind::SlowLoris] {
            let server = HostileServer::start(kind).await;
            let name = format!("{kind:?}").to_lowercase();
            endpoints.push_str(&format!(
            "\tendpoint {{\n\t\tname = {name:?}\n\t\turl = \"http://{}/write\"\n\t\tremote_timeout = \"1s\"\n\t\tqueue_config {{\n\t\t\t\
             batch_send_deadline = \"200ms\"\n\t\t}}\n\t}}\n",
            server.address
        ));
            hostile.push((server, name));
        }
        let mut pipe = TestPipeline::with_endpoints(&endpoints, &[]).await;
        pipe.wait_for_samples().await;
        for (server, name) in &hostile {
            until(&format!("{name} is reported in health and metrics"), TIMEOUT, || async {
                let (status, health) = pipe.get("/-/healthy").await;
                let metrics = pipe.metrics().await;
                let counted = metrics.lines().any(|line| {
                    let counter = line.starts_with("prometheus_remote_storage_samples_failed_total")
                        || line.starts_with("prometheus_remote_storage_samples_retried_total");
                    counter && line.contains(&format!("remote_name=\"{name}\"")) && !line.ends_with(" 0")
                });
                status == 500 && health.contains("prometheus.remote_write.probe") && counted
            })
            .await;
            assert!(pipe.log().contains(&server.address.to_string()), "{}", pipe.log());
        }
        sleep_secs(3).await;
        assert_scraping_continued(&pipe.finish().await);
    })
    .await;
}
