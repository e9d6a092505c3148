//! Runs the recipe for VictoriaMetrics against the real server.

use harness::backends::extra_target::ExtraTarget;
use harness::backends::page::Recipe;
use harness::backends::{DELIVERY_TIMEOUT, installation_options};
use harness::{Prometheus, free_port, get, sleep_secs};
use prost::Message as _;
use proto::prometheus::{Label, Sample, TimeSeries, WriteRequest};
use rig::reference::{ArrivalLog, Installation, Manifest, Protocol, Report};
use serde::Deserialize;

/// A line of `/api/v1/export`. The value of a staleness marker is null.
#[derive(Deserialize)]
struct ExportedSeries {
    metric: std::collections::BTreeMap<String, String>,
    values: Vec<Option<f64>>,
    timestamps: Vec<i64>,
}

impl ExportedSeries {
    fn into_time_series(self) -> TimeSeries {
        let samples = self.values.into_iter().zip(self.timestamps);

        TimeSeries {
            labels: self.metric.into_iter().map(|(name, value)| Label { name, value }).collect(),
            samples: samples
                .filter_map(|(value, timestamp)| Some(Sample { value: value?, timestamp }))
                .collect(),
            ..TimeSeries::default()
        }
    }
}

/// Compares the samples that the server has stored with a manifest. It keeps duplicates by default.
async fn report(address: &str, manifest: &Manifest) -> Report {
    let selector = "%7B__name__=~%22reference_.*%22%7D";
    let (status, lines) = get(&format!("http://{address}/api/v1/export?match%5B%5D={selector}")).await;
    assert_eq!(status, 200, "{lines}");

    let series = lines.lines().map(|line| serde_json::from_str::<ExportedSeries>(line).unwrap());
    let request = WriteRequest {
        timeseries: series.map(ExportedSeries::into_time_series).collect(),
        metadata: Vec::new(),
    };

    let ledger = ArrivalLog::default();
    ledger.accept(Protocol::RemoteWrite, &request.encode_to_vec()).unwrap();
    ledger.report(manifest)
}

#[tokio::test(flavor = "multi_thread")]
async fn real_server_stores_a_backlog_and_new_samples() {
    let address = format!("127.0.0.1:{}", free_port());
    let extra_target = ExtraTarget::start().await;

    let mut destination = Recipe::read("VictoriaMetrics").destination("http://");
    assert!(destination.text.contains("victoria-metrics.example:8428"), "the recipe's address has changed");
    destination.text = destination.text.replace("victoria-metrics.example:8428", &address);
    destination.text += &extra_target.configuration(destination.metrics.as_ref().unwrap());

    // The server starts late, so that it gets a backlog first.
    let installation = Installation::start(installation_options(destination)).await.unwrap();
    installation.emit(3).await.unwrap();

    let dir = tempfile::tempdir().unwrap();
    let _server = Prometheus::start_victoria_metrics(dir.path(), address.clone()).await;
    let manifest = installation.emit(2).await.unwrap();

    let deadline = tokio::time::Instant::now() + DELIVERY_TIMEOUT;
    while !report(&address, &manifest).await.is_complete() && tokio::time::Instant::now() < deadline {
        sleep_secs(1).await;
    }
    installation.stop().await.unwrap();

    let report = report(&address, &manifest).await;
    println!("{report}");
    assert!(report.passed());
}
