//! The series of a cloud exporter. Its API has a fixed URL, so a local proxy leads to the mock.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use harness::certificates::CertificateAuthority;
use harness::tls_proxy::start_proxy;
use testkit::server::{Server, build_response};

use super::rig::{Rig, Setup};

const SERIES_PER_METRIC: usize = 2000;

const CONFIG: &str = r#"
prometheus.exporter.gcp "load" {
    project_ids      = ["project"]
    metrics_prefixes = ["compute"]
}
prometheus.scrape "load" {
    targets         = prometheus.exporter.gcp.load.targets
    scrape_interval = "20s"
    scrape_timeout  = "20s"
    forward_to      = [prometheus.remote_write.load.receiver]
}
"#;

/// Serves tokens, and as many metrics as `metrics` specifies.
async fn start_api(metrics: Arc<AtomicUsize>) -> Server {
    let series = (0..SERIES_PER_METRIC).map(|number| {
        serde_json::json!({
            "metric": {"type": "TYPE"},
            "resource": {"type": "vm", "labels": {"zone": "north-1", "instance_id": format!("{number:020}")}},
            "metricKind": "GAUGE",
            "valueType": "DOUBLE",
            "points": [{"interval": {"endTime": jiff::Timestamp::now().to_string()}, "value": {"doubleValue": 1}}],
        })
    });
    let page = serde_json::json!({"timeSeries": series.collect::<Vec<_>>()}).to_string();
    let pieces: Vec<String> = page.split("TYPE").map(str::to_owned).collect();

    Server::start(move |request| {
        let url = request.uri().to_string();
        let body = if url.contains("metricDescriptors") {
            let types = (0..metrics.load(Relaxed))
                .map(|number| serde_json::json!({"type": format!("compute{number}")}));
            serde_json::json!({"metricDescriptors": types.collect::<Vec<_>>()}).to_string()
        } else if let Some(name) = url.split("%22").nth(1) {
            pieces.join(name)
        } else {
            r#"{"access_token": "token", "token_type": "Bearer", "expires_in": 3600}"#.to_owned()
        };
        build_response(200, body)
    })
    .await
}

pub async fn cloud_series(limit_mib: usize) {
    let metrics = Arc::new(AtomicUsize::new(2 * limit_mib));
    let api = start_api(metrics.clone()).await;

    let dir = tempfile::tempdir().unwrap();
    let authority = CertificateAuthority::new();
    authority.write(dir.path(), "monitoring.googleapis.com", &[&authority]);
    let credentials = serde_json::json!({
        "type": "authorized_user", "client_id": "c", "client_secret": "s", "refresh_token": "r",
        "token_uri": api.url("/token"),
    });
    std::fs::write(dir.path().join("credentials.json"), credentials.to_string()).unwrap();

    let environment = &[
        ("HTTPS_PROXY", format!("http://{}", start_proxy(dir.path(), api.address()).await)),
        ("NO_PROXY", "127.0.0.1".to_owned()),
        ("SSL_CERT_FILE", dir.path().join("ca.pem").display().to_string()),
        ("GOOGLE_APPLICATION_CREDENTIALS", dir.path().join("credentials.json").display().to_string()),
    ];
    let rig = Rig::start_with(limit_mib, Setup { config: CONFIG, environment, storage: None }).await;

    rig.run(async {
        rig.endure("prometheus.exporter.gcp.load", "not enough memory").await;

        metrics.store(limit_mib / 4, Relaxed);
        rig.recover().await;
    })
    .await;
}
