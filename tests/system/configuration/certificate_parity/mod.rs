//! Certificates from OpenSSL are accepted exactly where real Prometheus accepts them, from servers and from
//! clients.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use harness::{Collector, TIMEOUT, free_port, get, prometheus_program, wait_until};
use process_kit::process::Process;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::net::TcpStream;
use tokio::process::Command;

const RESPONSE: &str = "HTTP/1.0 200 OK\r\nContent-Type: text/plain\r\nContent-Length: 4\r\n\r\na 1\n";

/// Runs `certificates.sh`, and returns its directory and the names of the cases.
async fn create_certificates() -> (TempDir, Vec<String>) {
    let dir = tempfile::tempdir().unwrap();
    let mut script = Command::new("bash");
    script.args(["-c", include_str!("certificates.sh")]).current_dir(&dir);
    let output = script.output().await.unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));

    let cases = fs::read_dir(&dir).unwrap().flatten().filter(|entry| entry.path().is_dir());
    let names = cases.map(|entry| entry.file_name().into_string().unwrap()).collect();
    (dir, names)
}

/// Starts a server in `dir`, and appends its address to the flag `address_flag`.
async fn start(name: &str, mut command: Command, address_flag: &str, dir: &Path) -> (Process, String) {
    let address = format!("127.0.0.1:{}", free_port());
    command.arg(format!("{address_flag}={address}")).env("SSL_CERT_FILE", "system.crt").current_dir(dir);

    let process = Process::spawn(name, command, &dir.join(format!("{name}.log"))).unwrap();
    wait_until(name, TIMEOUT, || async {
        assert!(process.exit_status().is_none(), "{}", process.log_tail());
        TcpStream::connect(&address).await.is_ok()
    })
    .await;
    (process, address)
}

/// Starts a target with the certificate of a case, and returns its job.
async fn start_target(name: &str, dir: &Path) -> (Process, Value) {
    fs::write(dir.join("metrics"), RESPONSE).unwrap();
    let mut command = Command::new("openssl");
    command.args("s_server -HTTP -cert leaf.crt -key leaf.key -cipher DEFAULT@SECLEVEL=0".split(' '));
    if dir.join("chain.crt").exists() {
        command.args(["-cert_chain", "chain.crt"]);
    }
    let (process, address) = start(name, command, "-accept", dir).await;

    let ca_file = Some(dir.join("trusted.crt")).filter(|path| path.exists());
    let job = json!({
        "job_name": name,
        "scheme": "https",
        "tls_config": {"ca_file": ca_file},
        "static_configs": [{"targets": [address]}],
    });
    (process, job)
}

/// Returns the error of each job that has been scraped, which is empty if its target is up.
async fn scrape_errors(address: &str) -> BTreeMap<String, String> {
    let (_, body) = get(&format!("http://{address}/api/v1/targets")).await;
    let body: Value = serde_json::from_str(&body).unwrap_or_default();
    let targets = body["data"]["activeTargets"].as_array().into_iter().flatten();

    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let scraped = targets.filter(|target| target["health"] != "unknown");
    scraped.map(|target| (text(&target["labels"]["job"]), text(&target["lastError"]))).collect()
}

#[tokio::test]
async fn server_certificates_are_accepted_where_prometheus_accepts_them() {
    let (dir, names) = create_certificates().await;
    let dir = dir.path();
    let mut targets = Vec::new();
    for name in &names {
        targets.push(start_target(name, &dir.join(name)).await);
    }

    let jobs: Vec<_> = targets.iter().map(|(_, job)| job).collect();
    let config = json!({"global": {"scrape_interval": "10s"}, "scrape_configs": jobs});
    fs::write(dir.join("prometheus.yml"), config.to_string()).unwrap();

    let launcher = Collector::with(&config.to_string()).flag("--config.format=prometheus");
    let collector = launcher.env("SSL_CERT_FILE", dir.join("system.crt").display()).start().await;
    let ours = collector.address();
    let (_prometheus, theirs) =
        start("prometheus", Command::new(prometheus_program()), "--web.listen-address", dir).await;
    for address in [&ours, &theirs] {
        wait_until("all scrapes", TIMEOUT, || async { scrape_errors(address).await.len() == names.len() })
            .await;
    }

    let references = scrape_errors(&theirs).await;
    let mut problems = Vec::new();
    for (name, error) in scrape_errors(&ours).await {
        let reason = fs::read_to_string(dir.join(&name).join("reason")).unwrap();
        let reference = &references[&name];

        if [error.is_empty(), reference.is_empty()] != [reason.is_empty(); 2] || !error.contains(&reason) {
            problems.push(format!("{name}: expected {reason:?}, got {error:?}; Prometheus: {reference:?}"));
        }
    }
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}

/// Whether a server responds to a client with the certificate in `dir`.
async fn accepts_client(address: &str, dir: &Path) -> bool {
    let read = |name| fs::read_to_string(dir.join(name)).unwrap_or_default();
    let tls_config = net::TlsConfig {
        cert_pem: [read("leaf.crt"), read("chain.crt")].concat(),
        key_pem: syntax::Secret::new(read("leaf.key")),
        insecure_skip_verify: true,
        ..Default::default()
    };
    let config = net::HttpClientConfig { tls_config, enable_http2: Some(false), ..Default::default() };

    let request =
        http::Request::get(format!("https://{address}/-/healthy")).body(Default::default()).unwrap();
    net::Client::new(&config, net::ClientOptions::default()).unwrap().send(request).await.is_ok()
}

#[tokio::test]
async fn client_certificates_are_accepted_where_prometheus_accepts_them() {
    let (dir, names) = create_certificates().await;
    let dir = dir.path();
    let [cas, cert, key] = ["cas.crt", "ordinary/leaf.crt", "ordinary/leaf.key"].map(|name| dir.join(name));
    let trusted = names.iter().filter_map(|name| fs::read_to_string(dir.join(name).join("trusted.crt")).ok());
    fs::write(&cas, trusted.collect::<String>()).unwrap();

    let tls = json!({
        "cert_file": cert,
        "key_file": key,
        "client_ca_file": cas,
        "client_auth_type": "RequireAndVerifyClientCert",
    });
    fs::write(dir.join("web.yml"), json!({"tls_server_config": tls}).to_string()).unwrap();
    fs::write(dir.join("prometheus.yml"), "").unwrap();
    let mut command = Command::new(prometheus_program());
    command.arg("--web.config.file=web.yml");
    let (_prometheus, theirs) = start("prometheus", command, "--web.listen-address", dir).await;

    let port = free_port();
    let tls: Vec<_> =
        tls.as_object().unwrap().iter().map(|(name, value)| format!("{name} = {value}")).collect();
    let config = format!(
        r#"prometheus.receive_http "default" {{
            http {{
                listen_address = "127.0.0.1"
                listen_port    = {port}
                tls {{
                    {}
                }}
            }}
            forward_to = []
        }}"#,
        tls.join("\n")
    );
    let _collector = Collector::with(&config).experimental().start().await;

    assert!(accepts_client(&theirs, &dir.join("no-extensions")).await);
    for name in &names {
        let expected = accepts_client(&theirs, &dir.join(name)).await;
        assert_eq!(accepts_client(&format!("127.0.0.1:{port}"), &dir.join(name)).await, expected, "{name}");
    }
}
