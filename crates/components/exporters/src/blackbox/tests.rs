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
    probe_with(MODULES, module, target).await
}

/// Runs an HTTP probe with the given settings.
async fn probe_http(settings: &str, target: &str) -> String {
    probe_with(&format!("modules: {{m: {{prober: http, http: {{{settings}}}}}}}"), "m", target).await
}

async fn probe_with(modules: &str, module: &str, target: &str) -> String {
    let exporter = exporter(&format!("config = {modules:?}")).unwrap();
    let mut scrape = Scrape::with_timeout(Duration::from_secs(60));
    scrape.parameters =
        [("module", module), ("target", target)].map(|(a, b)| (a.to_owned(), b.to_owned())).into();
    let mut out = Families::default();
    exporter.collect(&scrape, &mut out).await.unwrap();
    text(&out.0)
}

#[test]
fn offset_is_subtracted_from_the_scrape_timeout() {
    let response_margin = Duration::from_millis(500);
    let scrape = Scrape { response_margin, ..Scrape::with_timeout(Duration::from_secs(60)) };
    for offset in [0, 100, 500, 2000].map(Duration::from_millis) {
        assert_eq!(probe_deadline(&scrape, offset).unwrap() + offset, scrape.deadline + response_margin);
    }
}

#[tokio::test]
async fn oauth2_accepts_tls12_and_no_client_secret() {
    let oauth2 = "{client_id: a, token_url: 'https://127.0.0.1:1/', tls_config: {max_version: TLS12}}";
    let modules = format!("modules: {{m: {{prober: http, http: {{oauth2: {oauth2}}}}}}}");
    assert!(exporter(&format!("config = {modules:?}")).is_ok());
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

/// Serves one response per connection. Returns the address and a task that yields the request heads.
async fn recording_server(responses: Vec<Vec<u8>>) -> (String, tokio::task::JoinHandle<Vec<String>>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let task = tokio::spawn(async move {
        let mut requests = Vec::new();
        for response in responses {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut head = Vec::new();
            while !head.ends_with(b"\r\n\r\n") {
                head.push(stream.read_u8().await.unwrap());
            }
            requests.push(String::from_utf8(head).unwrap());
            stream.write_all(&response).await.unwrap();
            // Closing with an unread request body would reset the connection.
            tokio::spawn(async move { stream.read_to_end(&mut Vec::new()).await });
        }
        requests
    });
    (address, task)
}

fn response(status: u16, headers: &str, body: &[u8]) -> Vec<u8> {
    let head = format!("HTTP/1.1 {status} X\r\nContent-Length: {}\r\n{headers}\r\n", body.len());
    [head.as_bytes(), body].concat()
}

#[tokio::test]
async fn request_keeps_credentials_and_cookies_across_redirects() {
    let redirect = response(307, "Location: /über\r\nSet-Cookie: lb=1\r\n", b"");
    let (address, server) = recording_server(vec![redirect, response(200, "", b"")]).await;
    let settings =
        "method: POST, headers: {Cookie: session=s, Host: shop.test}, http_headers: {X-A: {values: [b]}}";
    let page = probe_http(settings, &format!("http://u:p@{address}/")).await;
    assert_eq!(value(&page, "probe_success"), Some(1.0), "{page}");
    let request = &server.await.unwrap()[1];
    for line in [
        "POST /%C3%BCber HTTP/1.1",
        "Host: shop.test",
        "Authorization: Basic dTpw",
        "Content-Length: 0",
        "Cookie: session=s; lb=1",
        "X-A: b",
    ] {
        assert!(request.lines().any(|sent| sent == line), "{line} in\n{request}");
    }
    assert!(!request.contains("Accept-Encoding"), "{request}");
}

#[tokio::test]
async fn responses_are_validated_as_in_blackbox_exporter() {
    let brotli = response(200, "Content-Encoding: br\r\n", b"\x0b\x02\x80hello\x03");
    let plain = response(200, "A: ü;\r\n b\r\nB : c\r\n", b"hello");
    for (settings, sent, success, length) in [
        ("", brotli.clone(), 1.0, 9.0),
        ("compression: br, fail_if_body_not_matches_regexp: [hello]", brotli, 1.0, 5.0),
        ("fail_if_header_not_matches: [{header: a, regexp: 'ü; b'}]", plain.clone(), 1.0, 5.0),
        ("compression: gzip", plain.clone(), 0.0, 0.0),
        ("body_size_limit: 1.5MB", plain.clone(), 1.0, 5.0),
        ("body_size_limit: 3B", plain, 0.0, 3.0),
        ("", response(200, &"X: 1\r\n".repeat(120), b""), 1.0, 0.0),
    ] {
        let (address, _server) = recording_server(vec![sent]).await;
        let page = probe_http(settings, &address).await;
        assert_eq!(value(&page, "probe_success"), Some(success), "{settings}\n{page}");
        assert_eq!(value(&page, "probe_http_uncompressed_body_length"), Some(length), "{settings}\n{page}");
    }
}

#[tokio::test]
async fn http_probe_uses_proxy_and_oauth2() {
    let token = br#"{"access_token":"t","token_type":"Bearer"}"#;
    let (issuer, _issuer) =
        recording_server(vec![response(200, "Content-Type: application/json\r\n", token)]).await;
    let (proxy, server) = recording_server(vec![response(200, "", b"")]).await;
    let settings = format!(
        "proxy_url: 'http://{proxy}', skip_resolve_phase_with_proxy: true, \
         oauth2: {{client_id: a, client_secret: b, token_url: 'http://{issuer}'}}"
    );
    let page = probe_http(&settings, "http://shop.test/a").await;
    assert_eq!(value(&page, "probe_success"), Some(1.0), "{page}");
    let request = &server.await.unwrap()[0];
    assert!(request.starts_with("GET http://shop.test/a HTTP/1.1\r\n"), "{request}");
    assert!(request.contains("Authorization: Bearer t\r\n"), "{request}");
}

#[tokio::test]
async fn tcp_probe_binds_the_source_address() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let modules = "modules: {m: {prober: tcp, tcp: {source_ip_address: 127.0.0.2}}}";
    let page = probe_with(modules, "m", &listener.local_addr().unwrap().to_string()).await;
    assert_eq!(value(&page, "probe_success"), Some(1.0), "{page}");
    assert_eq!(listener.accept().await.unwrap().1.ip().to_string(), "127.0.0.2");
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
async fn last_modified_may_have_a_wrong_weekday_or_an_early_year() {
    let address = mock_http_server(&[
        "HTTP/1.1 200 OK\r\ncontent-length: 0\r\nlast-modified: Mon, 31 Dec 1969 23:59:00 GMT\r\n\r\n",
    ])
    .await;
    let page = probe_metrics("http_2xx", &address).await;

    assert_eq!(value(&page, "probe_http_last_modified_timestamp_seconds"), Some(-60.0), "{page}");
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
        ("modules: {a: {prober: http, http: {compression: lz4}}}", "unsupported compression"),
        ("modules: {a: {prober: tcp, tcp: {tls_config: {max_version: TLS11}}}}", "max_version"),
        ("modules: {a: {prober: icmp, icmp: {source_ip_address: eth0}}}", "not an IP address"),
        ("modules: {a: {prober: dns, dns: {query_name: a, query_type: X}}}", "invalid query type"),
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
fn config_with_a_byte_order_mark_is_accepted() {
    let text = "\u{feff}modules:\r\n  a:\r\n    prober: http\r\n";
    assert!(Config::parse(text).unwrap().modules.contains_key("a"));

    let file = tempfile::NamedTempFile::new().unwrap();
    let source = format!("config_file = `{}`", file.path().display());
    for saved in [Vec::from(text), text.encode_utf16().flat_map(u16::to_le_bytes).collect()] {
        std::fs::write(&file, saved).unwrap();

        let arguments: Arguments = syntax::decode_str(&source, &Scope::new()).unwrap();
        assert!(arguments.load_modules().unwrap().modules.contains_key("a"));
    }
}

#[test]
fn inline_config_is_secret() {
    use syntax::Block as _;
    let source = "config = `modules: {a: {prober: http, http: {bearer_token: hunter2}}}`";
    let arguments: Arguments = syntax::decode_str(source, &Scope::new()).unwrap();
    let rendered = format!("{arguments:?} {}", syntax::json::statements(&arguments.to_body()));
    assert!(!rendered.contains("hunter2"), "{rendered}");
}

#[test]
fn invalid_inline_certificate_keeps_its_kind() {
    let text = "modules:\n  a:\n    prober: http\n    http:\n      tls_config:\n        ca: nonsense\n";
    let error = Config::parse(text).unwrap_err();

    assert_eq!(error.kind, component::ErrorKind::Certificate, "{error}");
}
