//! A cluster that scrapes a real node_exporter and mock applications, and the two databases.

use std::fmt::Write as _;
use std::ops::Range;
use std::sync::Arc;

use loadtest::clock::now_ms;
use loadtest::local_cluster::{ClusterOptions, LocalCluster, Startup};
use parking_lot::Mutex;
use process_kit::process::Process;
use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::server::{Server, build_response};
use tokio::time::Instant;

use super::spikes::{overcounts, peak};
use crate::{Prometheus, TIMEOUT, collector_binary, node_exporter, range_step_ms, sleep_secs};

const PODS: usize = 8;

/// What the applications expose. Their counters are decades old and grow at constant rates.
#[derive(Clone, Copy, Default)]
pub enum Behavior {
    /// They expose all their series.
    #[default]
    Normal,
    /// Their pages are invalid.
    Failing,
    /// They lack the counters, like an exporter whose backend is down.
    Incomplete,
    /// They have more series than the namespace may have.
    Flooding,
}

impl Behavior {
    fn page(self, pod: usize) -> String {
        let mut page = format!("workers {pod}\n");
        let age = now_ms();

        match self {
            Self::Normal => {}
            Self::Failing => return "{".to_owned(),
            Self::Incomplete => return page,
            Self::Flooding => (0..50).for_each(|id| writeln!(page, "sessions{{id=\"{id}\"}} 1").unwrap()),
        }
        page += "# TYPE queue_length gauge\n";
        (0..20).for_each(|user| writeln!(page, "queue_length{{queue=\"{user}\"}} {}", pod + user).unwrap());

        page += "# TYPE requests_total counter\n";
        for user in 0..20 {
            writeln!(page, "requests_total{{path=\"/user/{user}\",code=\"{}\"}} {age}", 200 + user % 2)
                .unwrap();
        }
        for (bound, factor) in [("0.1", 1), ("1", 4), ("+Inf", 5)] {
            writeln!(page, "wait_seconds_bucket{{le=\"{bound}\"}} {}", age * factor).unwrap();
        }
        page
    }
}

/// The collectors, their targets and the two databases.
pub struct Rig<Cluster = LocalCluster> {
    /// The collectors.
    pub cluster: Cluster,
    /// The database that gets all series.
    pub raw: Prometheus,
    /// The database that gets the output of the pipeline.
    pub reduced: Prometheus,
    /// What the applications currently expose.
    pub behavior: Arc<Mutex<Behavior>>,
    applications: Server,
    exporter: Option<Process>,
    dirs: [TempDir; 2],
}

/// Adds the scrape and the writers to a pipeline that starts with `prometheus.relabel.usage`.
pub fn config(pipeline: &str) -> String {
    [include_str!("rig.alloy"), pipeline].concat()
}

impl Rig {
    /// Starts everything. Each target is scraped by `replicas` of the nodes.
    pub async fn start(nodes: usize, replicas: usize, pipeline: &str) -> Self {
        Self::start_with_arguments(nodes, replicas, pipeline, &[]).await
    }

    /// Like [`Rig::start`], with additional arguments for every node.
    pub async fn start_with_arguments(
        nodes: usize,
        replicas: usize,
        pipeline: &str,
        arguments: &[&str],
    ) -> Self {
        let rig = Rig::without_cluster().await;
        let options = ClusterOptions {
            nodes,
            relays: true,
            startup: Startup::Together,
            arguments: arguments.iter().map(ToString::to_string).collect(),
            environment: rig.environment(replicas),
            ..ClusterOptions::new(collector_binary(), config(pipeline))
        };
        let cluster = LocalCluster::start(options).await.unwrap();

        let Rig { cluster: (), raw, reduced, behavior, applications, exporter, dirs } = rig;
        let mut rig = Self { cluster, raw, reduced, behavior, applications, exporter, dirs };
        rig.replace_exporter().await;
        rig
    }

    /// Reloads one node after the other.
    pub async fn roll_out(&self, pipeline: &str) {
        self.cluster.set_config(&config(pipeline));

        for node in self.cluster.nodes() {
            node.reconfigure(&config(pipeline)).await.unwrap();
            sleep_secs(3).await;
        }
    }
}

impl Rig<()> {
    /// Starts the databases and the applications. They become targets with [`Rig::replace_exporter`].
    pub async fn without_cluster() -> Self {
        let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let (raw, reduced) =
            tokio::join!(Prometheus::start(dirs[0].path()), Prometheus::start(dirs[1].path()));

        let behavior = Arc::<Mutex<Behavior>>::default();
        let current = behavior.clone();
        let applications = Server::start(move |request| {
            let mut response =
                build_response(200, current.lock().page(request.uri().path()[1..].parse().unwrap()));
            response.headers_mut().insert("content-type", http::HeaderValue::from_static("text/plain"));
            response
        })
        .await;

        Self { cluster: (), raw, reduced, behavior, applications, exporter: None, dirs }
    }

    /// Returns the environment variables that [`config`] reads.
    pub fn environment(&self, replicas: usize) -> Vec<(String, String)> {
        let environment = [
            ("TARGETS_FILE", self.dirs[0].path().join("targets.json").display().to_string()),
            ("REPLICAS", replicas.to_string()),
            ("RAW_URL", self.raw.write_url()),
            ("REDUCED_URL", self.reduced.write_url()),
        ];
        environment.map(|(name, value)| (name.to_owned(), value)).into()
    }
}

impl<Cluster> Rig<Cluster> {
    /// Starts a node_exporter under a new name, with the counters of the same host.
    pub async fn replace_exporter(&mut self) {
        let dir = self.dirs[0].path();
        let (exporter, address) = node_exporter(dir).await;
        self.exporter = Some(exporter);

        let pod = |number| {
            let labels = json!({"__metrics_path__": format!("/{number}"), "instance": format!("pod-{number}"), "namespace": "shop"});
            json!({"targets": [self.applications.address().to_string()], "labels": labels})
        };
        let groups: Vec<_> = (1..=PODS).map(pod).chain([json!({"targets": [address]})]).collect();
        self.write_targets(&groups);
    }

    /// Adds a second target for each pod. It differs only in a label that the pipeline removes.
    pub fn scrape_pods_twice(&self) {
        let text = std::fs::read_to_string(self.dirs[0].path().join("targets.json")).unwrap();
        let mut groups: Vec<Value> = serde_json::from_str(&text).unwrap();

        for pod in 0..PODS {
            let mut twin = groups[pod].clone();
            twin["labels"]["__param_twin"] = json!("1");
            twin["labels"]["twin"] = json!("1");
            groups.push(twin);
        }
        self.write_targets(&groups);
    }

    fn write_targets(&self, groups: &[Value]) {
        let dir = self.dirs[0].path();
        std::fs::write(dir.join("targets.new"), json!(groups).to_string()).unwrap();
        std::fs::rename(dir.join("targets.new"), dir.join("targets.json")).unwrap();
    }

    /// Waits until both databases give the same results at the current time.
    pub async fn wait_for_agreement(&self, queries: &[&str]) {
        let deadline = Instant::now() + 3 * TIMEOUT;

        for query in queries {
            while let Some(difference) = self.difference(query, &(now_ms()..now_ms()), 0.02).await {
                assert!(Instant::now() < deadline, "{difference}");
                sleep_secs(1).await;
            }
        }
    }

    /// Describes the results if they are empty, or differ in their labels or by more than a fraction.
    pub async fn difference(&self, query: &str, period: &Range<i64>, tolerance: f64) -> Option<String> {
        let (raw, reduced) =
            tokio::join!(self.raw.evaluate_range(query, period), self.reduced.evaluate_range(query, period));
        let is_close = |(raw, reduced): (&Vec<f64>, &Vec<f64>)| {
            raw.len() == reduced.len()
                && raw
                    .iter()
                    .zip(reduced)
                    .all(|(raw, reduced)| (raw - reduced).abs() <= tolerance * raw.abs())
        };

        let is_equal = !raw.is_empty()
            && raw.keys().eq(reduced.keys())
            && raw.values().zip(reduced.values()).all(is_close);
        (!is_equal).then(|| format!("{query}\nraw: {raw:.2?}\nreduced: {reduced:.2?}"))
    }

    /// Checks that no series of any query has been too high since a time, in its peak or in its increase.
    pub async fn assert_no_spikes(&self, queries: &[&str], since_ms: i64) {
        let period = since_ms..now_ms();
        let step_secs = range_step_ms(&period) as f64 / 1000.0;

        for query in queries {
            let raw = self.raw.evaluate_range(query, &period).await;
            let reduced = self.reduced.evaluate_range(query, &period).await;
            assert!(
                !raw.is_empty() && raw.keys().eq(reduced.keys()),
                "{query}\nraw: {raw:.2?}\nreduced: {reduced:.2?}"
            );

            for ((labels, raw), reduced) in raw.iter().zip(reduced.values()) {
                let is_too_high = if query.contains("rate(") {
                    overcounts(reduced, peak(raw), step_secs)
                } else {
                    peak(reduced) > peak(raw)
                };
                assert!(
                    peak(reduced) > 0.0 && !is_too_high,
                    "{query}: {labels}, every {step_secs} s\nraw: {raw:.2?}\nreduced: {reduced:.2?}"
                );
            }
        }
    }
}
