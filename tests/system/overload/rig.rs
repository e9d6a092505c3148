//! A collector with a memory limit, a pipeline to overload, and a scrape, a log file and a listener beside
//! it.

use std::io::Write as _;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use harness::overload::cgroup::{Cgroup, limited_collector};
use harness::overload::traffic::post;
use harness::telemetry::{counting_target, scrape_numbers};
use harness::{Collector, TIMEOUT, free_port, wait_until};
use loadtest::stats::ProcessStats;
use testkit::server::{Server, build_response};
use tokio::time::{Instant, sleep};

/// How long an overload is kept up. It covers two scrapes of each target, after which templates exist.
const OVERLOAD_DURATION: Duration = Duration::from_secs(25);
/// Groups expire after two minutes, others are retried after one, and their problem is shown for two more.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(330);

pub struct Rig {
    pub collector: Collector,
    limit: u64,
    pub dir: tempfile::TempDir,

    /// The status with which the outputs of the overloaded pipeline are answered.
    pub receiver_status: Arc<AtomicU16>,
    push_port: u16,
    receiver: Server,
    discard: Server,
    scrapes: Arc<AtomicU64>,
    _target: Server,
    _cgroup: Option<Cgroup>,
}

/// What a test adds to the rig.
#[derive(Default)]
pub struct Setup<'a> {
    pub config: &'a str,
    pub environment: &'a [(&'a str, String)],
    pub storage: Option<&'a Path>,
}

impl Rig {
    pub async fn start(limit_mib: usize, config: &str) -> Self {
        Self::start_with(limit_mib, Setup { config, ..Setup::default() }).await
    }

    pub async fn start_with(limit_mib: usize, setup: Setup<'_>) -> Self {
        let dir = tempfile::tempdir().unwrap();

        std::fs::write(dir.path().join("bystander.log"), "").unwrap();
        std::fs::write(dir.path().join("targets.json"), "[]").unwrap();

        let (target, scrapes) = counting_target(0).await;
        let receiver = Server::start(|_| build_response(204, "")).await;
        let receiver_status = Arc::new(AtomicU16::new(200));
        let status = receiver_status.clone();
        let discard = Server::start(move |_| build_response(status.load(Relaxed), "")).await;
        let push_port = free_port();

        let limit = (limit_mib as u64) << 20;
        let cgroup = Cgroup::create(limit);
        let config = [include_str!("rig.alloy"), setup.config].concat();
        let storage = setup.storage.map(|path| format!("--storage.path={}", path.display()));
        let launcher =
            limited_collector(&config, cgroup.as_ref(), limit).dir(dir.path()).experimental().flags(storage);
        let launcher = launcher.envs(setup.environment.iter().cloned()).envs([
            ("DIR", dir.path().display().to_string()),
            ("BYSTANDER_TARGET", target.address().to_string()),
            ("BYSTANDER_PORT", push_port.to_string()),
            ("RECEIVER_URL", receiver.url("")),
            ("DISCARD_URL", discard.url("/")),
        ]);

        Self {
            collector: launcher.start().await,
            limit,
            dir,
            receiver_status,
            push_port,
            receiver,
            discard,
            scrapes,
            _target: target,
            _cgroup: cgroup,
        }
    }

    /// Runs `test`, and fails as soon as the collector exceeds its limit.
    pub async fn run(&self, test: impl Future<Output = ()>) {
        let mut peak = 0;
        let watch = async {
            while self.collector.exit_status().is_none() && peak <= self.limit {
                peak = peak
                    .max(ProcessStats::read(self.collector.pid()).map_or(0, |stats| stats.anonymous_bytes));
                drop(self.discard.take());
                sleep(Duration::from_millis(20)).await;
            }
        };
        tokio::select! {
            () = test => {}
            () = watch => panic!("the collector exceeded its limit: {}", self.collector.log_tail()),
        }

        println!("peak: {} of {} MiB", peak >> 20, self.limit >> 20);
        self.collector.kill().await;
    }

    pub async fn get(&self, path: &str) -> String {
        let (status, body) = self.collector.get(path).await;
        assert_eq!(status, 200, "{path}: {body}");
        body
    }

    /// See [`Collector::metric`].
    pub async fn metric(&self, series: &str) -> f64 {
        self.collector.metric(series).await
    }

    /// Waits until a problem of `component` mentions `cause`, and then checks the other pipelines for a
    /// while.
    pub async fn endure(&self, component: &str, cause: &str) {
        self.wait_for_problems(&format!("{component} reports {cause:?}"), |problems| {
            problems
                .iter()
                .any(|problem| problem["component"] == component && problem.to_string().contains(cause))
        })
        .await;

        let until = Instant::now() + OVERLOAD_DURATION;
        while Instant::now() < until {
            self.assert_progress().await;
        }
    }

    /// Waits until there is no pressure, and no problem except for losses that have ended. Those stay listed
    /// for half an hour.
    pub async fn recover(&self) {
        let is_past_loss = |problem: &serde_json::Value| {
            let last_loss = problem["loss"]["lastMs"].as_u64().map(Duration::from_millis);
            last_loss.is_some_and(|time| time + OVERLOAD_DURATION < std::time::UNIX_EPOCH.elapsed().unwrap())
        };

        self.wait_for_problems("there are no problems", |problems| problems.iter().all(is_past_loss)).await;
        self.assert_progress().await;
    }

    /// Waits until the usage is close to that of a collector that has never been overloaded.
    pub async fn wait_until_memory_is_released(&self) {
        wait_until("freed memory is released", TIMEOUT, async || {
            self.metric("collector_memory_used_bytes").await < (self.limit / 3) as f64
        })
        .await;
    }

    async fn wait_for_problems(&self, what: &str, is_reached: impl Fn(&[serde_json::Value]) -> bool) {
        let deadline = Instant::now() + RECOVERY_TIMEOUT;
        loop {
            let response: serde_json::Value =
                serde_json::from_str(&self.get("/api/v1/problems").await).unwrap();
            if is_reached(response["data"]["problems"].as_array().unwrap()) {
                return;
            }

            assert!(Instant::now() < deadline, "timed out waiting until {what}: {response}");
            sleep(Duration::from_millis(500)).await;
        }
    }

    /// Checks that a new scrape, a new line and a new push reach the receiver, and that the UI responds.
    pub async fn assert_progress(&self) {
        let scrape = self.scrapes.load(Relaxed);
        let mut lines = vec![format!("file {scrape}."), format!("push {scrape}.")];

        let mut file =
            std::fs::File::options().append(true).open(self.dir.path().join("bystander.log")).unwrap();
        writeln!(file, "{}", lines[0]).unwrap();
        wait_until("a push is accepted", TIMEOUT, async || {
            post(self.push_port, "/loki/api/v1/raw", "text/plain", lines[1].clone()).await == Some(204)
        })
        .await;

        let mut has_scrape = false;
        testkit::until("the other pipelines deliver", || {
            for request in self.receiver.take() {
                if request.uri().path() == "/samples" {
                    has_scrape |= scrape_numbers(request.body()).into_iter().any(|number| number >= scrape);
                } else {
                    let body = snap::raw::Decoder::new().decompress_vec(request.body()).unwrap();
                    lines.retain(|line| !String::from_utf8_lossy(&body).contains(line));
                }
            }
            has_scrape && lines.is_empty()
        })
        .await;

        for path in ["/", "/api/v1/targets?limit=100", "/api/v0/web/components"] {
            self.get(path).await;
        }
    }
}
