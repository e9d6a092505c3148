//! The series of a cloud exporter. Its API has a fixed URL, so a local proxy leads to the mock.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use testkit::server::{Server, build_response};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _};
use tokio_rustls::rustls::{ServerConfig, crypto};

use super::rig::{Rig, Setup};
use crate::support::certificates::CertificateAuthority;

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

/// Starts a proxy that ends the TLS session of every tunnel, and connects it to `api`.
async fn start_proxy(certificates: &Path, api: SocketAddr) -> SocketAddr {
    let chain = vec![CertificateDer::from_pem_file(certificates.join("cert.pem")).unwrap()];
    let key = PrivateKeyDer::from_pem_file(certificates.join("key.pem")).unwrap();
    let builder = ServerConfig::builder_with_provider(crypto::ring::default_provider().into());
    let builder = builder.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    let tls = TlsAcceptor::from(Arc::new(builder.with_single_cert(chain, key).unwrap()));

    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            tokio::spawn(tunnel(client, tls.clone(), api));
        }
    });
    address
}

async fn tunnel(mut client: TcpStream, tls: TlsAcceptor, api: SocketAddr) -> std::io::Result<()> {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(client.read_u8().await?);
    }
    client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await?;

    tokio::io::copy_bidirectional(&mut tls.accept(client).await?, &mut TcpStream::connect(api).await?)
        .await
        .map(drop)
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
