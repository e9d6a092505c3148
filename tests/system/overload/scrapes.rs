//! The dimensions of scraping.

use std::collections::{HashMap, HashSet};
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use harness::overload::traffic::{page, text_response, text_target};
use harness::{TIMEOUT, sleep_secs, wait_until};
use parking_lot::Mutex;
use testkit::server::Server;

use super::rig::Rig;

pub const JOB: &str = "prometheus.scrape.load";

pub const CONFIG: &str = r#"
discovery.file "load" {
    files = [sys.env("DIR") + "/targets.json"]
}
prometheus.scrape "load" {
    targets         = discovery.file.load.targets
    scrape_interval = "10s"
    forward_to      = [prometheus.remote_write.load.receiver]
}
"#;

/// Writes `targets.json`, with `count` targets at one address.
pub fn discover(dir: &Path, address: SocketAddr, count: usize) {
    discover_numbered(dir, address, 0..count);
}

/// Like [`discover`], for the targets with these numbers.
pub fn discover_numbered(dir: &Path, address: SocketAddr, numbers: impl Iterator<Item = usize>) {
    let group = |number| {
        format!(
            r#"{{"targets":["{address}"],"labels":{{"__metrics_path__":"/{number}","pod":"pod-{number}"}}}}"#
        )
    };
    let groups: Vec<String> = numbers.map(group).collect();

    std::fs::write(dir.join("targets.new"), format!("[{}]", groups.join(","))).unwrap();
    std::fs::rename(dir.join("targets.new"), dir.join("targets.json")).unwrap();
}

/// Discovers `count` targets, and then a quarter of them.
async fn overload(limit_mib: usize, target: Server, count: usize) {
    let rig = Rig::start(limit_mib, CONFIG).await;

    rig.run(async {
        discover(rig.dir.path(), target.address(), count);
        rig.endure(JOB, "of them by").await;

        let yielding = rig.metric("collector_memory_yielding_targets").await as usize;
        println!("{yielding} of {count} targets yield");
        assert!(yielding <= count * 3 / 4);

        discover(rig.dir.path(), target.address(), count / 4);
        rig.recover().await;
    })
    .await;
}

pub async fn targets(limit_mib: usize) {
    overload(limit_mib, text_target(page(1000, 50, 0)).await, 14 * limit_mib).await;
}

/// Few series with long labels take little CPU time, so an unoptimized build can run this.
pub async fn wide_targets(limit_mib: usize) {
    overload(limit_mib, text_target(page(100, 2000, 0)).await, 5 * limit_mib).await;
}

/// Starts a server on which every target replaces all of its 300 series in each scrape.
async fn churning_targets() -> Server {
    let pages = [0, 1, 2].map(|version| page(300, 1000, version));
    let scrapes = Mutex::new(HashMap::<String, usize>::new());

    Server::start(move |request| {
        let number =
            *scrapes.lock().entry(request.uri().to_string()).and_modify(|number| *number += 1).or_default();
        text_response(pages[number % pages.len()].clone())
    })
    .await
}

pub async fn churn(limit_mib: usize) {
    overload(limit_mib, churning_targets().await, 3 * limit_mib).await;
}

/// The targets fit, but the series that they replace during an outage do not.
pub async fn churn_in_outage(limit_mib: usize) {
    let rig = Rig::start(limit_mib, &CONFIG.replace("10s", "2s\"\nscrape_timeout = \"2s")).await;
    let target = churning_targets().await;
    let count = limit_mib / 4;

    rig.run(async {
        rig.receiver_status.store(503, Relaxed);
        discover(rig.dir.path(), target.address(), count);
        rig.endure("prometheus.remote_write.load", "503").await;

        // By then, the labels of the queued samples are larger than the limit.
        wait_until("the queue has 15 scrapes of each target", 3 * TIMEOUT, async || {
            tokio::time::sleep(Duration::from_secs(1)).await;
            assert_eq!(rig.metric("collector_memory_yielding_targets").await, 0.0);
            rig.metric("prometheus_remote_storage_samples_in_total|remote_write.load").await
                >= (15 * 600 * count) as f64
        })
        .await;

        rig.receiver_status.store(200, Relaxed);
        rig.recover().await;
    })
    .await;
}

pub async fn series_per_target(limit_mib: usize) {
    let rig = Rig::start(limit_mib, CONFIG).await;
    let fitting = page(1500 * limit_mib, 100, 0);
    let current = Arc::new(Mutex::new(fitting.clone()));
    let served = current.clone();
    let target = Server::start(move |_| text_response(served.lock().clone())).await;

    rig.run(async {
        discover(rig.dir.path(), target.address(), 1);
        sleep_secs(25).await;
        rig.recover().await;

        *current.lock() = page(6000 * limit_mib, 100, 1);
        rig.endure(JOB, "not enough memory").await;

        *current.lock() = fitting;
        rig.recover().await;
    })
    .await;
}

/// A target that fits by itself, but not together with its relabeled copy.
pub async fn relabeled_target(limit_mib: usize) {
    let relabel = r#"prometheus.relabel "load" {
        forward_to = [prometheus.remote_write.load.receiver]
        rule {
            source_labels = ["route", "code"]
            target_label  = "path"
        }
    }"#;
    let rig = Rig::start(limit_mib, &(CONFIG.replace("remote_write", "relabel") + relabel)).await;
    let target = text_target(page(780 * limit_mib, 400, 0)).await;

    rig.run(async {
        discover(rig.dir.path(), target.address(), 1);
        rig.endure(JOB, "not enough memory").await;
    })
    .await;
}

pub async fn discovered_targets(limit_mib: usize) {
    let rig = Rig::start(limit_mib, &CONFIG.replace("10s", "30s")).await;
    let target = text_target(page(1, 20, 0)).await;

    rig.run(async {
        discover(rig.dir.path(), target.address(), 340 * limit_mib);
        rig.endure(JOB, "fit into memory").await;

        discover(rig.dir.path(), target.address(), 3000 * limit_mib);
        rig.endure("discovery.file.load", "not enough memory").await;

        discover(rig.dir.path(), target.address(), 10 * limit_mib);
        rig.recover().await;
    })
    .await;
}

/// The fleet does not fit, and most of it is replaced several times per scrape interval.
pub async fn replaced_targets(limit_mib: usize) {
    const STABLE: usize = 100;

    let rig = Rig::start(limit_mib, &CONFIG.replace("10s", "30s")).await;
    let target = text_target(page(1, 20, 0)).await;
    let count = 250 * limit_mib;

    // The stable targets come last in the list, so only being known protects them.
    let discover_round = |round: usize| {
        let first = STABLE + round * count / 3;
        discover_numbered(rig.dir.path(), target.address(), (first..first + count).chain(0..STABLE));
    };

    rig.run(async {
        discover(rig.dir.path(), target.address(), STABLE);
        wait_until("the stable targets are known", TIMEOUT, async || {
            rig.metric("prometheus_scrape_targets_gauge|scrape.load").await == STABLE as f64
        })
        .await;
        discover_round(0);
        rig.endure(JOB, "would suffice").await;
        drop(target.take());

        let mut scraped = HashSet::new();
        for round in 1..=6 {
            discover_round(round);
            sleep_secs(12).await;

            scraped.extend(target.take().iter().map(|request| request.uri().path().to_owned()));
            assert!(rig.metric("collector_memory_yielding_targets").await > 0.0, "the alert reads this");
        }
        assert!((0..STABLE).all(|number| scraped.contains(&format!("/{number}"))));
    })
    .await;
}

pub async fn aggregation_groups(limit_mib: usize) {
    let aggregate = r#"prometheus.aggregate "load" {
        forward_to = [prometheus.remote_write.load.receiver]
        max_groups = 100000000
        rule {
            match    = "requests_total"
            without  = ["instance"]
            interval = "10s"
            outputs  = ["avg"]
        }
    }"#;
    let rig = Rig::start(limit_mib, &(CONFIG.replace("remote_write", "aggregate") + aggregate)).await;
    let target = text_target(page(1000, 50, 0)).await;

    rig.run(async {
        discover(rig.dir.path(), target.address(), 3 * limit_mib);
        rig.endure("prometheus.aggregate.load", "memory").await;

        discover(rig.dir.path(), target.address(), 1);
        rig.recover().await;
    })
    .await;
}

/// The receiver fails while the series already fill the memory.
pub async fn backlog(limit_mib: usize) {
    let rig = Rig::start(limit_mib, CONFIG).await;
    let target = text_target(page(500, 200, 0)).await;

    rig.run(async {
        discover(rig.dir.path(), target.address(), 10 * limit_mib);
        rig.receiver_status.store(503, Relaxed);
        rig.endure(JOB, "not enough memory").await;
        rig.endure("prometheus.remote_write.load", "503").await;

        rig.receiver_status.store(200, Relaxed);
        rig.endure(JOB, "not enough memory").await;

        discover(rig.dir.path(), target.address(), 2 * limit_mib);
        rig.recover().await;
    })
    .await;
}
