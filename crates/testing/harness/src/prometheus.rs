//! A real Prometheus or VictoriaMetrics as the backend.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;
use std::time::Duration;

use process_kit::process::Process;
use serde_json::Value;
use tokio::process::Command;

use crate::{TIMEOUT, debian_program, free_port, get, prometheus_program};

/// Returns the time between two values of [`Prometheus::evaluate_range`].
pub fn range_step_ms(period_ms: &Range<i64>) -> i64 {
    (period_ms.end - period_ms.start) / 50 + 1
}

/// A real Prometheus as a receiver of remote write.
pub struct Prometheus {
    process: Process,
    address: String,
}

impl Prometheus {
    /// Starts Prometheus on a free port, with its files in `dir`.
    pub async fn start(dir: &Path) -> Self {
        Self::start_at(dir, format!("127.0.0.1:{}", free_port()), "global: {}\n").await
    }

    /// Starts Debian's VictoriaMetrics, which has the same API.
    pub async fn start_victoria_metrics(dir: &Path, address: String) -> Self {
        let mut command = Command::new(debian_program("victoria-metrics"));
        command.arg(format!("-httpListenAddr={address}")).arg("-search.disableCache");
        command.arg(format!("-storageDataPath={}", dir.join("victoria-metrics").display()));

        let process = Process::spawn("victoria-metrics", command, &dir.join("victoria-metrics.log")).unwrap();
        process.wait_until_ready(&format!("http://{address}/health"), TIMEOUT).await.unwrap();
        Self { process, address }
    }

    /// Starts Prometheus with the content of its configuration file.
    pub async fn start_at(dir: &Path, address: String, config_text: &str) -> Self {
        let config = dir.join("prometheus.yml");
        std::fs::write(&config, config_text).unwrap();

        let mut command = Command::new(prometheus_program());
        command.arg("--web.enable-remote-write-receiver").arg(format!("--web.listen-address={address}"));
        command.arg(format!("--config.file={}", config.display()));
        command.arg(format!("--storage.tsdb.path={}", dir.join("tsdb").display()));
        let process = Process::spawn("prometheus", command, &dir.join("prometheus.log")).unwrap();
        process
            .wait_until_ready(&format!("http://{address}/-/ready"), Duration::from_secs(30))
            .await
            .unwrap();
        Self { process, address }
    }

    /// Returns the remote write URL.
    pub fn write_url(&self) -> String {
        format!("http://{}/api/v1/write", self.address)
    }

    /// The raw samples of the last ten minutes, (milliseconds, value), by the label `instance`.
    pub async fn raw_samples(&self, selector: &str) -> BTreeMap<String, Vec<(i64, String)>> {
        let query: String =
            url::form_urlencoded::byte_serialize(format!("{selector}[10m]").as_bytes()).collect();
        let (status, body) = get(&format!("http://{}/api/v1/query?query={query}", self.address)).await;
        assert_eq!(status, 200, "{body}");
        let body: Value = serde_json::from_str(&body).unwrap();
        let mut by_instance = BTreeMap::new();
        for series in body["data"]["result"].as_array().unwrap() {
            let instance = series["metric"]["instance"].as_str().unwrap_or_default().to_owned();
            let samples = series["values"].as_array().unwrap().iter();
            let samples = samples.map(|pair| {
                ((pair[0].as_f64().unwrap() * 1000.0).round() as i64, pair[1].as_str().unwrap().to_owned())
            });
            let before = by_instance.insert(instance.clone(), samples.collect());
            assert!(before.is_none(), "two series of {selector} for {instance}: labels differ between nodes");
        }
        by_instance
    }

    /// Evaluates an expression with at most one result at a time in milliseconds.
    pub async fn evaluate(&self, expression: &str, at_ms: i64) -> Option<f64> {
        let query: String = url::form_urlencoded::byte_serialize(expression.as_bytes()).collect();
        let time = at_ms as f64 / 1000.0;
        let (status, body) =
            get(&format!("http://{}/api/v1/query?query={query}&time={time}", self.address)).await;
        assert_eq!(status, 200, "{body}");
        let body: Value = serde_json::from_str(&body).unwrap();
        let results = body["data"]["result"].as_array().unwrap();
        assert!(results.len() <= 1, "{expression}: {body}");
        results.first().map(|result| result["value"][1].as_str().unwrap().parse().unwrap())
    }

    /// Evaluates an expression at 50 times in a period. Returns the values by label set.
    pub async fn evaluate_range(
        &self,
        expression: &str,
        period_ms: &Range<i64>,
    ) -> BTreeMap<String, Vec<f64>> {
        let query: String = url::form_urlencoded::byte_serialize(expression.as_bytes()).collect();
        let [start, end] = [period_ms.start, period_ms.end].map(|time| time as f64 / 1000.0);
        let step = range_step_ms(period_ms);

        let url = format!(
            "http://{}/api/v1/query_range?query={query}&start={start}&end={end}&step={step}ms",
            self.address
        );
        let (status, body) = get(&url).await;
        assert_eq!(status, 200, "{expression}: {body}");

        let body: Value = serde_json::from_str(&body).unwrap();
        let values = |series: &Value| {
            series["values"]
                .as_array()
                .unwrap()
                .iter()
                .map(|pair| pair[1].as_str().unwrap().parse().unwrap())
                .collect()
        };
        body["data"]["result"]
            .as_array()
            .unwrap()
            .iter()
            .map(|series| (series["metric"].to_string(), values(series)))
            .collect()
    }

    /// Returns whether this is Prometheus 3 or later, whose ranges exclude their start. A binary from
    /// `go install` reports no version.
    pub async fn is_version_3(&self) -> bool {
        self.evaluate("count_over_time(vector(1)[2s:1s])", 10_000).await == Some(2.0)
    }

    /// One of Prometheus' own counters.
    pub async fn counter(&self, name: &str) -> f64 {
        let (_, text) = get(&format!("http://{}/metrics", self.address)).await;
        loadtest::local_cluster::metric_sum(&text, name).unwrap_or_default()
    }

    /// Returns the end of its log.
    pub fn log_tail(&self) -> String {
        self.process.log_tail()
    }
}
