//! The `http` and `logging` blocks of a running collector: access control and log destinations.

use std::path::Path;

use bytes::Bytes;
use harness::certificates::CertificateAuthority;
use harness::telemetry::api_source_config;
use harness::{Collector, TIMEOUT, free_port, wait_until};

/// Sends a GET request with these HTTP client arguments. The status is 0 if there is no response.
async fn request_with(url: &str, client: &str) -> (u16, String) {
    let config = syntax::decode_str(client, &syntax::Scope::new()).unwrap();
    let client = net::Client::new(&config, net::ClientOptions::default()).unwrap();
    let request = http::Request::get(url).body(Bytes::new().into()).unwrap();
    let Ok(response) = client.send(request).await else { return (0, String::new()) };
    let status = response.status().as_u16();
    let body = net::read_body(response, 64 << 20).await.unwrap_or_default();
    (status, String::from_utf8_lossy(&body).into_owned())
}

fn config(certificates: &Path) -> String {
    let certificates = certificates.display();
    format!(
        "http {{\n\tauth {{\n\t\tbasic {{\n\t\t\tusername = \"me\"\n\t\t\tpassword = \"let-me-in\"\n\t\t}}\n\t}}\n\n\
         tls {{\n\t\tcert_file = \"{certificates}/cert.pem\"\n\t\tkey_file = \"{certificates}/key.pem\"\n\t}}\n}}\n\n\
         prometheus.exporter.self \"me\" {{ }}\n\n\
         prometheus.scrape \"me\" {{\n\ttargets = prometheus.exporter.self.me.targets\n\tforward_to = []\n\
         scrape_interval = \"1s\"\n\tscrape_timeout = \"1s\"\n}}\n"
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn external_clients_need_tls_and_auth_but_components_do_not() {
    let dir = tempfile::tempdir().unwrap();
    let (certificates, authority) = (dir.path().join("certificates"), CertificateAuthority::new());
    authority.write(&certificates, "localhost", &[&authority]);
    let collector = Collector::with(&config(&certificates)).experimental().spawn();
    let port = collector.port();
    let url = |path: &str| format!("https://localhost:{port}{path}");
    let tls = format!("tls_config {{\nca_file = \"{}/ca.pem\"\n}}\n", certificates.display());
    let authenticated = tls.clone() + "basic_auth {\nusername = \"me\"\npassword = \"let-me-in\"\n}";
    wait_until("the server responds", TIMEOUT, async || {
        request_with(&url("/-/ready"), &authenticated).await.0 == 200
    })
    .await;
    assert_eq!(request_with(&url("/-/ready"), &tls).await.0, 401);
    assert_eq!(
        request_with(
            &url("/-/ready"),
            &(tls.clone() + "basic_auth {\nusername = \"me\"\npassword = \"x\"\n}")
        )
        .await
        .0,
        401
    );
    assert_eq!(request_with(&collector.url("/-/ready"), &authenticated).await.0, 400);
    wait_until("the collector scrapes itself", TIMEOUT, async || {
        request_with(&url("/api/v1/targets"), &authenticated).await.1.contains("\"health\":\"up\"")
    })
    .await;

    // A new certificate from another CA is used from the next connection onwards.
    let other = CertificateAuthority::new();
    other.write(&certificates, "localhost", &[&other]);
    wait_until("the new certificate is served", TIMEOUT, async || {
        request_with(&url("/-/ready"), &authenticated).await.0 == 200
    })
    .await;

    // If the new password refers to an unset variable, the reload fails and the old password stays in effect.
    let unset = config(&certificates).replace("\"let-me-in\"", "sys.env(\"COLLECTOR_TEST_NOT_SET\")");
    std::fs::write(collector.config_file(), unset).unwrap();
    let (status, body) = request_with(&url("/-/reload"), &authenticated).await;
    assert!(status == 400 && body.contains("COLLECTOR_TEST_NOT_SET is not set"), "{status} {body}");
    assert_eq!(request_with(&url("/-/ready"), &tls).await.0, 401);
    assert!(!collector.log().contains("let-me-in"));
    collector.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn logs_are_forwarded_to_write_to() {
    let port = free_port();
    let sink = api_source_config(port, "loki.echo.log.receiver") + "loki.echo \"log\" { }\n";
    let receiver = Collector::with(&sink).experimental().spawn();
    let config = format!(
        "logging {{\n\twrite_to = [loki.write.out.receiver]\n}}\n\nloki.write \"out\" {{\n\tendpoint {{\n\t\turl = \
         \"http://127.0.0.1:{port}/loki/api/v1/push\"\n\t}}\n}}\n"
    );
    let collector = Collector::with(&config).experimental().spawn();
    let log_contains = |text: &str| receiver.log().contains(text);
    wait_until("the collector's log lines arrive", TIMEOUT, async || {
        log_contains("component=\\\"alloy\\\"") && log_contains("sending to")
    })
    .await;
    collector.stop().await;
}
