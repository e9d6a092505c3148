//! Tests that probe servers on loopback.

use std::path::Path;

use component::Services;
use component::exporter::text;
use syntax::Scope;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;

use super::*;

const MODULES: &str = "modules:
  http_2xx: {prober: http}
  page:
    prober: http
    timeout: 5s
    http: {preferred_ip_protocol: ip4, fail_if_body_not_matches_regexp: [hello], headers: {X-A: b}}
  banner:
    prober: tcp
    tcp:
      query_response: [{expect: '^220 (\\S+)', send: 'EHLO ${1}'}, {expect: ok}]
";

fn exporter(arguments: &str) -> Result<Blackbox, String> {
    let arguments = syntax::decode_str(arguments, &Scope::new()).map_err(|error| error.to_string())?;
    let setup = Setup::detached("prometheus.exporter.blackbox.a", Path::new("/nowhere"), Services::default());
    Blackbox::new(&arguments, &setup).map_err(|error| error.to_string())
}

/// Runs a probe and returns its metrics in the text format.
async fn probe_metrics(module: &str, target: &str) -> String {
    let exporter = exporter(&format!("config = {MODULES:?}")).unwrap();
    let mut scrape = Scrape::with_timeout(Duration::from_secs(60));
    scrape.parameters =
        [("module", module), ("target", target)].map(|(a, b)| (a.to_owned(), b.to_owned())).into();
    let mut out = Families::default();
    exporter.collect(&scrape, &mut out).await.unwrap();
    text(&out.0)
}

async fn mock_http_server(responses: &'static [&'static str]) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        for response in responses {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut buffer = vec![0; 4096];
            let length = stream.read(&mut buffer).await.unwrap();
            assert!(length > 0);
            stream.write_all(response.as_bytes()).await.unwrap();
        }
    });
    address
}

fn value(page: &str, name: &str) -> Option<f64> {
    page.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok())
}

#[tokio::test]
async fn http_probe_follows_redirects() {
    let address = mock_http_server(&[
        "HTTP/1.1 302 Found\r\nlocation: /there\r\nset-cookie: a=1; Path=/\r\ncontent-length: 0\r\n\r\n",
        "HTTP/1.1 200 OK\r\ncontent-length: 11\r\nlast-modified: Fri, 01 Mar 2024 12:00:00 GMT\r\n\r\nhello world",
    ])
    .await;
    let page = probe_metrics("page", &address).await;
    for (name, expected) in [
        ("probe_success", 1.0),
        ("probe_http_status_code", 200.0),
        ("probe_http_redirects", 1.0),
        ("probe_http_content_length", 11.0),
        ("probe_http_uncompressed_body_length", 11.0),
        ("probe_http_version", 1.1),
        ("probe_http_ssl", 0.0),
        ("probe_ip_protocol", 4.0),
        ("probe_http_last_modified_timestamp_seconds", 1_709_294_400.0),
    ] {
        assert_eq!(value(&page, name), Some(expected), "{name} in\n{page}");
    }
}

#[tokio::test]
async fn bad_or_missing_response_fails_probe_but_not_scrape() {
    let address = mock_http_server(&["HTTP/1.1 200 OK\r\ncontent-length: 3\r\n\r\nbye"]).await;
    let page = probe_metrics("page", &address).await;
    assert_eq!(
        (value(&page, "probe_success"), value(&page, "probe_failed_due_to_regex")),
        (Some(0.0), Some(1.0))
    );
    let page = probe_metrics("http_2xx", "127.0.0.1:1").await;
    assert_eq!(
        (value(&page, "probe_success"), value(&page, "probe_http_status_code")),
        (Some(0.0), Some(0.0))
    );
}

#[tokio::test]
async fn tcp_probe_expands_capture_groups() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let server = tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.unwrap();
        stream.write_all(b"hello\r\n220 mail.example ready\r\n").await.unwrap();
        let mut received = vec![0; 64];
        let length = stream.read(&mut received).await.unwrap();
        stream.write_all(b"ok\r\n").await.unwrap();
        String::from_utf8_lossy(&received[..length]).into_owned()
    });
    let page = probe_metrics("banner", &address).await;
    assert_eq!(value(&page, "probe_success"), Some(1.0), "{page}");
    assert_eq!(server.await.unwrap(), "EHLO mail.example\n");
}

#[test]
fn each_target_gets_its_own_scrape_target() {
    let base = Target([("job", "integrations/blackbox"), ("instance", "i")].into_iter().collect());
    let target_block = "target {\nname = \"shop\"\naddress = \"https://shop\"\nmodule = \"m\"\nlabels = {env = \"a\", job = \"x\"}\n}";
    let target_list =
        "targets = [{name = \"shop\", __address__ = \"https://shop\", module = \"m\", env = \"a\"}]";
    for targets in [target_block, target_list] {
        let scrape_targets =
            exporter(&format!("config = \"{{modules: {{}}}}\"\n{targets}")).unwrap().targets(base.clone());
        assert_eq!(
            scrape_targets[0].0.to_string(),
            r#"{__param_module="m", __param_target="https://shop", env="a", instance="i", job="integrations/blackbox/shop"}"#
        );
    }
}

#[test]
fn invalid_modules_are_rejected_by_name() {
    for (config, expected) in [
        ("modules: {a: {prober: htp}}", "htp"),
        ("modules: {a: {prober: http, http: {methd: GET}}}", "methd"),
        ("modules: {a: {prober: dns}}", "module a: query name must be set"),
        ("modules: {a: {prober: http, timeout: soon}}", "soon"),
        ("modules: {a: {prober: http, http: {fail_if_body_matches_regexp: ['(']}}}", "missing closing )"),
    ] {
        let error = exporter(&format!("config = {config:?}")).map(drop).unwrap_err();
        assert!(error.contains(expected), "{config}: {error}");
    }
    assert!(exporter("").map(drop).unwrap_err().contains("config or config_file must be set"));
}

#[test]
fn keys_without_a_value_are_accepted() {
    let text = "modules:\n  a:\n    prober: http\n    timeout:\n    http:\n      method:\n      \
                follow_redirects:\n      headers:\n        X-Note:\n      basic_auth:\n        \
                username: me\n        password:\n";
    let config = Config::parse(text).unwrap();
    let http = &config.modules["a"].http;
    assert_eq!((&*http.headers["X-Note"], &*http.method, http.follow_redirects), ("", "", true));
    assert_eq!(http.basic_auth.as_ref().unwrap().username, "me");
}

#[test]
fn inline_config_is_secret() {
    use syntax::Block as _;
    let source = "config = `modules: {a: {prober: http, http: {bearer_token: hunter2}}}`";
    let arguments: Arguments = syntax::decode_str(source, &Scope::new()).unwrap();
    let rendered = format!("{arguments:?} {}", syntax::json::statements(&arguments.to_body()));
    assert!(!rendered.contains("hunter2"), "{rendered}");
}
