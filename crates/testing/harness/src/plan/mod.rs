//! A cluster of two nodes that scrapes a few pods, and the backends that it writes to.

pub mod edits;

use std::collections::BTreeSet;
use std::process::Output;
use std::sync::Arc;
use std::time::Duration;

use loadtest::clock::now_ms;
use loadtest::receiver::{Receiver, Recorder};
use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::kubernetes::ApiServer;
use testkit::server::{Server, build_response};

use crate::{Collector, TIMEOUT, wait_until};

/// The number of pods.
pub const PODS: usize = 6;
/// The value of `PLAN_PASSWORD` on the nodes.
pub const PASSWORD: &str = "s3cr3t-0f-the-n0des";

/// One series has a label that the targets have too.
const PAGE: &str = r#"reference_requests_total{code="200",route="/a"} 1
reference_requests_total{code="500",route="/a"} 1
reference_requests_total{code="200",route="/b"} 1
reference_owner_info{namespace="exposed"} 1
go_goroutines 7
"#;

/// A series as `backend tenant name labels`, or a target as `job URL labels`.
pub type Items = BTreeSet<String>;

/// The nodes, the pods that they scrape and their backends.
pub struct Installation {
    /// The working directory of `collector plan`.
    pub dir: TempDir,
    /// The API server that lists the pods.
    pub api: ApiServer,
    /// The backends, of which the first is `REMOTE_WRITE_URL`.
    pub backends: [(Receiver, Arc<Recorder>); 2],
    /// The running nodes.
    pub nodes: Vec<Collector>,
    ports: Vec<Server>,
}

impl Installation {
    /// Starts the pods and the backends. Each port of a pod is a server on the loopback address.
    pub async fn prepare() -> Self {
        let (api, mut ports) = (ApiServer::start().await, Vec::new());
        for number in 0..PODS {
            for _ in 0..2 {
                ports.push(Server::start(|_| build_response(200, PAGE)).await);
            }
            api.apply(pod(number, [0, 1].map(|index| ports[2 * number + index].address().port())));
        }

        let backend = async || {
            let recorder = Arc::new(Recorder::default());
            (Receiver::start(recorder.clone()).await.unwrap(), recorder)
        };
        let backends = [backend().await, backend().await];
        Self { dir: tempfile::tempdir().unwrap(), api, backends, nodes: Vec::new(), ports }
    }

    /// Starts the nodes, and waits until they are ready.
    pub async fn start(&mut self, config: &str, nodes: usize, flags: &[String]) {
        let environment = [
            ("REMOTE_WRITE_URL", self.backends[0].0.url()),
            ("REFERENCE_INTERVAL", "1s".to_owned()),
            ("REFERENCE_LOG_DIRECTORY", self.dir.path().join("pods").display().to_string()),
            ("HOSTNAME", "node-1".to_owned()),
            ("PLAN_PASSWORD", PASSWORD.to_owned()),
            ("PLAN_TENANT", "shop".to_owned()),
        ];

        for number in 0..nodes {
            let launcher = Collector::with(config).flags(flags).envs(environment.clone());
            let node = launcher.node(&format!("n{number}"), self.nodes.first()).start().await;
            self.nodes.push(node);
        }
    }

    /// Runs `collector plan`, which has none of the nodes' variables.
    pub async fn run_plan(&self, config: &str, flags: &[&str]) -> Output {
        let file = self.dir.path().join("new.alloy");
        std::fs::write(&file, config).unwrap();

        let mut command = Collector::command();
        command
            .args(["plan", "new.alloy", "--server", &self.nodes[0].address()])
            .args(flags)
            .current_dir(&self.dir);
        command.env_remove("HOSTNAME").output().await.unwrap()
    }

    /// Returns the exit code and the complete plan.
    pub async fn plan(&self, config: &str) -> (i32, Value) {
        let output = self.run_plan(config, &["--output=json", "--examples=10000"]).await;
        let errors = String::from_utf8_lossy(&output.stderr);
        (
            output.status.code().unwrap(),
            serde_json::from_slice(&output.stdout).unwrap_or_else(|_| json!(errors)),
        )
    }

    /// Replaces the configuration of every node.
    pub async fn reload(&self, config: &str) {
        for node in &self.nodes {
            node.reload(config).await;
        }
    }

    /// Returns the targets of the cluster and the series that the backends get, once both are steady.
    pub async fn observe(&self) -> (Items, Items) {
        let mut previous = None;
        for _ in 0..30 {
            let start = now_ms();
            self.wait_for_scrapes(start).await;
            // The samples of the first scrapes have arrived once the next ones have begun.
            let end = now_ms();
            self.wait_for_scrapes(end).await;

            let current =
                (self.targets().await.iter().map(describe_target).collect(), self.series_since(start));
            if previous.replace(current.clone()).as_ref() == Some(&current) {
                self.ports.iter().for_each(|port| drop(port.take()));
                return current;
            }
        }
        panic!("the series keep changing");
    }

    async fn wait_for_scrapes(&self, since_ms: i64) {
        tokio::time::sleep(Duration::from_millis(500)).await;
        let is_scraped = |target: &Value| {
            let time = target["lastScrape"].as_str().and_then(|time| time.parse::<jiff::Timestamp>().ok());
            time.is_some_and(|time| time.as_millisecond() > since_ms)
        };
        wait_until("each target is scraped", TIMEOUT, || async {
            self.targets().await.iter().all(is_scraped)
        })
        .await;
    }

    async fn targets(&self) -> Vec<Value> {
        let (_, text) = self.nodes[0].get("/api/v1/targets?scope=cluster&state=active").await;
        serde_json::from_str::<Value>(&text).unwrap()["data"]["activeTargets"].as_array().unwrap().clone()
    }

    fn series_since(&self, start_ms: i64) -> Items {
        let mut items = Items::new();
        for (receiver, recorder) in &self.backends {
            for recorded in recorder.series() {
                let mut samples = recorded.series.samples.iter();
                if samples.any(|sample| sample.timestamp > start_ms && !model::stale::is_stale(sample.value))
                {
                    let labels = recorded.series.labels.iter().filter(|label| label.name != "__name__");
                    let labels: Value =
                        labels.map(|label| (label.name.clone(), label.value.clone())).collect();
                    items.insert(format!(
                        "{} {} {} {labels}",
                        receiver.address(),
                        recorded.tenant,
                        recorded.label("__name__")
                    ));
                }
            }
        }
        items
    }
}

fn describe_target(target: &Value) -> String {
    format!(
        "{} {} {}",
        target["scrapePool"].as_str().unwrap(),
        target["scrapeUrl"].as_str().unwrap(),
        target["labels"]
    )
}

/// The last pod has no annotations.
fn pod(number: usize, ports: [u16; 2]) -> Value {
    let (port, app) = (ports[0].to_string(), ["cart", "web", "db"][number % 3]);
    let annotations = json!({
        "prometheus.io/scrape": "true", "prometheus.io/port": port,
        "k8s.grafana.com/scrape": "true", "k8s.grafana.com/metrics.portNumber": port,
    });
    let ports =
        json!([{"name": "metrics", "containerPort": ports[0]}, {"name": "http", "containerPort": ports[1]}]);

    json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {
            "namespace": (["shop", "ads"][number % 2]), "name": format!("pod-{number}"), "uid": format!("uid-{number}"),
            "labels": {"app.kubernetes.io/name": app},
            "annotations": if number + 1 < PODS { annotations } else { json!({}) },
        },
        "spec": {"nodeName": "node-1", "containers": [{"name": "app", "image": "app:1", "ports": ports}]},
        "status": {
            "phase": "Running", "podIP": "127.0.0.1", "conditions": [{"type": "Ready", "status": "True"}],
            "containerStatuses": [{"name": "app", "containerID": format!("containerd://{number}")}],
        },
    })
}
