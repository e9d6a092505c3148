//! Tests TLS server verification, client certificates and protocol negotiation.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use crate::support::{CertAndKey, Server, TestCa, client, config, fetch, ok, quoted};
use http::Version;
use net::{ClassifiedError, Client, ClientOptions, ErrorKind, HttpClientConfig, Step};
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

fn config_trusting(ca: &TestCa, extra_arguments: &str) -> String {
    format!("tls_config {{\n ca_pem = {}\n {extra_arguments}\n}}", quoted(&ca.pem))
}

#[tokio::test]
async fn trusts_configured_ca_and_negotiates_http2() {
    let ca = TestCa::new();
    let server = Server::tls(ca.acceptor("127.0.0.1", None), |_| ok("hello")).await;
    assert_eq!(fetch(&client(&config_trusting(&ca, "")), &server.url("/")).await.unwrap().1, "hello");
    assert_eq!(server.last().version, Version::HTTP_2);
    let source = format!("enable_http2 = false\n{}", config_trusting(&ca, ""));
    fetch(&client(&source), &server.url("/")).await.unwrap();
    assert_eq!(server.last().version, Version::HTTP_11);
    let options = ClientOptions { http2: net::Http2Use::Never, ..ClientOptions::default() };
    let http1_client = Client::new(&config(&config_trusting(&ca, "")), options.clone()).unwrap();
    fetch(&http1_client, &server.url("/")).await.unwrap();
    assert_eq!(server.last().version, Version::HTTP_11, "the component's default applies");
    let source = format!("enable_http2 = true\n{}", config_trusting(&ca, ""));
    fetch(&Client::new(&config(&source), options).unwrap(), &server.url("/")).await.unwrap();
    assert_eq!(server.last().version, Version::HTTP_2, "enable_http2 overrides the component's default");
}

/// Forwards connections to a server. On a signal, it silently stops forwarding the first one.
async fn start_forwarder(server: &Server) -> (SocketAddr, Arc<AtomicUsize>, watch::Sender<bool>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (address, target) = (listener.local_addr().unwrap(), server.address);
    let (blackhole, is_blackholed) = watch::channel(false);
    let count = Arc::new(AtomicUsize::new(0));
    let counter = count.clone();
    tokio::spawn(async move {
        while let Ok((mut socket, _)) = listener.accept().await {
            let is_first = counter.fetch_add(1, Ordering::SeqCst) == 0;
            let mut is_blackholed = is_blackholed.clone();
            tokio::spawn(async move {
                let mut upstream = TcpStream::connect(target).await.unwrap();
                let blackhole = async {
                    is_blackholed.wait_for(|is_blackholed| *is_blackholed && is_first).await.map(drop)
                };
                tokio::select! {
                    _ = copy_bidirectional(&mut socket, &mut upstream) => return,
                    _ = blackhole => {}
                }
                std::future::pending::<()>().await; // both stay open
            });
        }
    });
    (address, count, blackhole)
}

#[tokio::test]
async fn dead_http2_connection_is_detected_and_replaced() {
    let ca = TestCa::new();
    let server = Server::tls(ca.acceptor("127.0.0.1", None), |_| ok("")).await;
    let (address, connections, blackhole) = start_forwarder(&server).await;
    let (client, url) = (client(&config_trusting(&ca, "")), format!("https://{address}/"));
    let idle_for = async |seconds: u64| {
        tokio::time::pause();
        for _ in 0..seconds {
            tokio::time::advance(Duration::from_secs(1)).await;
            // Sockets need real time.
            std::thread::sleep(Duration::from_millis(1));
            tokio::task::yield_now().await;
        }
        tokio::time::resume();
    };
    fetch(&client, &url).await.unwrap();
    idle_for(200).await;
    fetch(&client, &url).await.unwrap();
    assert_eq!(connections.load(Ordering::SeqCst), 1, "a responsive connection is kept");
    blackhole.send(true).unwrap();
    idle_for(80).await;
    fetch(&client, &url).await.unwrap();
    assert_eq!(connections.load(Ordering::SeqCst), 2);
    assert_eq!(server.last().version, Version::HTTP_2);
}

#[tokio::test]
async fn http2_connection_is_reused_unless_keep_alive_is_off() {
    let ca = TestCa::new();
    for (keep_alive, connections) in [(true, 1), (false, 3)] {
        let server = Server::tls(ca.acceptor("127.0.0.1", None), |_| ok("")).await;
        let options = ClientOptions { keep_alive, ..ClientOptions::default() };
        let client = Client::new(&config(&config_trusting(&ca, "")), options).unwrap();
        for _ in 0..3 {
            fetch(&client, &server.url("/")).await.unwrap();
        }
        assert_eq!(
            (server.connections.load(Ordering::SeqCst), server.last().version),
            (connections, Version::HTTP_2)
        );
    }
}

#[tokio::test]
async fn rejects_untrusted_server_unless_verification_is_off() {
    let (ca, other) = (TestCa::new(), TestCa::new());
    let server = Server::tls(ca.acceptor("127.0.0.1", None), |_| ok("")).await;
    let error = fetch(&client(&config_trusting(&other, "")), &server.url("/")).await.unwrap_err();
    assert_eq!(error.step, Step::Tls);
    assert!(error.cause.contains("invalid peer certificate"), "{error}");
    assert_eq!(server.count(), 0);
    assert!(
        fetch(&client(&config_trusting(&other, "insecure_skip_verify = true")), &server.url("/"))
            .await
            .is_ok()
    );
    assert!(fetch(&client("tls_config {\n insecure_skip_verify = true\n}"), &server.url("/")).await.is_ok());
}

#[tokio::test]
async fn certificate_must_match_host_or_server_name() {
    let ca = TestCa::new();
    let server = Server::tls(ca.acceptor("metrics.example", None), |_| ok("")).await;
    let error = fetch(&client(&config_trusting(&ca, "")), &server.url("/")).await.unwrap_err();
    assert_eq!(error.step, Step::Tls, "{error}");
    assert!(
        fetch(&client(&config_trusting(&ca, "server_name = \"metrics.example\"")), &server.url("/"))
            .await
            .is_ok()
    );
}

#[tokio::test]
async fn server_name_that_is_no_host_name_must_be_listed_literally() {
    let ca = TestCa::new();
    let server = Server::tls(ca.acceptor("*.shop.example", None), |_| ok("")).await;

    for (arguments, is_accepted) in [
        ("server_name = \"*.shop.example\"", true),
        ("server_name = \"*.bank.example\"", false),
        ("server_name = \"a.shop.example:443\"", false),
        ("server_name = \"a.shop.example:443\"\ninsecure_skip_verify = true", true),
    ] {
        let result = fetch(&client(&config_trusting(&ca, arguments)), &server.url("/")).await;
        assert_eq!(result.is_ok(), is_accepted, "{arguments}: {result:?}");
    }
}

#[tokio::test]
async fn leaf_with_ca_flag_needs_the_signature_of_a_trusted_ca() {
    let ca = TestCa::new();
    let client = client(&config_trusting(&ca, ""));

    for (issuer, name, expected) in [
        (&ca, "127.0.0.1", "accepted"),
        (&ca, "other.example", "not valid for name"),
        (&TestCa::new(), "127.0.0.1", "BadSignature"),
        (&TestCa::named("other"), "127.0.0.1", "UnknownIssuer"),
    ] {
        let acceptor = issuer.sign_with_ca_flag(name).acceptor(None, rustls::ALL_VERSIONS);
        let server = Server::tls(acceptor, |_| ok("accepted")).await;

        let result = fetch(&client, &server.url("/")).await;
        assert!(format!("{result:?}").contains(expected), "{result:?}");
    }
}

#[tokio::test]
async fn presents_client_certificate() {
    let (ca, client_ca) = (TestCa::new(), TestCa::new());
    let server = Server::tls(ca.acceptor("127.0.0.1", Some(&client_ca)), |_| ok("known")).await;
    assert!(fetch(&client(&config_trusting(&ca, "")), &server.url("/")).await.is_err());
    let client_cert = client_ca.sign("me");
    let client_identity = format!(
        "cert_pem = {}\n key_pem = {}\n min_version = \"TLS13\"",
        quoted(&client_cert.cert),
        quoted(&client_cert.key)
    );
    assert_eq!(
        fetch(&client(&config_trusting(&ca, &client_identity)), &server.url("/")).await.unwrap().1,
        "known"
    );
}

#[tokio::test]
async fn certificate_files_are_loaded_lazily_and_reloaded() {
    let (ca, old) = (TestCa::new(), TestCa::new());
    let server = Server::tls(ca.acceptor("127.0.0.1", None), |_| ok("")).await;
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("ca.pem");
    let client = client(&format!("tls_config {{\n ca_file = \"{}\"\n}}", file.display()));
    let error = fetch(&client, &server.url("/")).await.unwrap_err();
    assert_eq!(error.step, Step::Tls);
    assert!(error.cause.contains("tls_config.ca_file: cannot read"), "{error}");
    std::fs::write(&file, &old.pem).unwrap();
    assert!(fetch(&client, &server.url("/")).await.unwrap_err().cause.contains("invalid peer certificate"));
    std::fs::write(dir.path().join("next"), &ca.pem).unwrap();
    std::fs::rename(dir.path().join("next"), &file).unwrap();
    assert!(fetch(&client, &server.url("/")).await.is_ok());
}

#[tokio::test]
async fn changed_client_certificate_forces_new_connection() {
    let (ca, client_ca) = (TestCa::new(), TestCa::new());
    let server = Server::tls(ca.acceptor("127.0.0.1", Some(&client_ca)), |_| ok("")).await;
    let dir = tempfile::tempdir().unwrap();
    let (cert, key) = (dir.path().join("cert.pem"), dir.path().join("key.pem"));
    let write_files = |signed: &CertAndKey| {
        for (path, text) in [(&cert, &signed.cert), (&key, &signed.key)] {
            std::fs::write(dir.path().join("next"), text).unwrap();
            std::fs::rename(dir.path().join("next"), path).unwrap();
        }
    };
    let client_identity = format!("cert_file = \"{}\"\n key_file = \"{}\"", cert.display(), key.display());
    let client = client(&config_trusting(&ca, &client_identity));
    let connections = || server.connections.load(Ordering::SeqCst);
    for expected in [1, 2] {
        write_files(&client_ca.sign("me"));
        for _ in 0..3 {
            fetch(&client, &server.url("/")).await.unwrap();
        }
        assert_eq!(connections(), expected);
    }
    write_files(&TestCa::new().sign("me"));
    assert!(
        fetch(&client, &server.url("/")).await.is_err(),
        "an untrusted certificate is rejected although the old connection was accepted"
    );
}

#[tokio::test]
async fn trusts_configured_self_signed_certificate() {
    let self_signed = CertAndKey::self_signed("127.0.0.1", 4000);
    let server = Server::tls(self_signed.acceptor(None, rustls::ALL_VERSIONS), |_| ok("alone")).await;
    let client_trusting = |cert: &str| client(&format!("tls_config {{\n ca_pem = {}\n}}", quoted(cert)));
    assert_eq!(fetch(&client_trusting(&self_signed.cert), &server.url("/")).await.unwrap().1, "alone");
    let error = fetch(&client_trusting(&CertAndKey::self_signed("127.0.0.1", 4000).cert), &server.url("/"))
        .await
        .unwrap_err();
    assert!(error.cause.contains("invalid peer certificate"), "{error}");
    for (invalid, expected) in [
        (CertAndKey::self_signed("other.example", 4000), "not valid for name"),
        (CertAndKey::self_signed("127.0.0.1", 2020), "expired"),
    ] {
        let server = Server::tls(invalid.acceptor(None, rustls::ALL_VERSIONS), |_| ok("")).await;
        let error = fetch(&client_trusting(&invalid.cert), &server.url("/")).await.unwrap_err();
        assert!(error.cause.contains(expected), "{error}");
    }
}

#[tokio::test]
async fn trusts_pinned_server_certificate_without_its_ca() {
    let ca = TestCa::new();
    let name = "127.0.0.1";
    let signed = ca.sign(name);
    let server = Server::tls(signed.acceptor(None, rustls::ALL_VERSIONS), |_| ok("known")).await;
    let client_trusting = |cert: &str| client(&format!("tls_config {{\n ca_pem = {}\n}}", quoted(cert)));
    assert_eq!(fetch(&client_trusting(&signed.cert), &server.url("/")).await.unwrap().1, "known");
    let error = fetch(&client_trusting(&ca.sign(name).cert), &server.url("/")).await.unwrap_err();
    assert!(error.cause.contains("UnknownIssuer: not signed by a trusted CA"), "{error}");
    // The issuer gets rcgen's default name, so that it matches the subject.
    let signed = TestCa::named("rcgen self signed cert").sign(name);
    let server = Server::tls(signed.acceptor(None, rustls::ALL_VERSIONS), |_| ok("namesake")).await;
    assert_eq!(fetch(&client_trusting(&signed.cert), &server.url("/")).await.unwrap().1, "namesake");
}

#[tokio::test]
async fn error_explains_plaintext_server() {
    let server = Server::plain(|_| ok("")).await;
    let url = server.url("/").replace("http:", "https:");
    let error = fetch(&client("tls_config {\n insecure_skip_verify = true\n}"), &url).await.unwrap_err();
    assert!(error.cause.contains("does not use TLS on this port"), "{error}");
}

#[tokio::test]
async fn rejects_versions_below_min_version() {
    let ca = TestCa::new();
    let old = Server::tls(ca.sign("127.0.0.1").acceptor(None, &[&rustls::version::TLS12]), |_| ok("")).await;
    for version in ["TLS10", "TLS11", "TLS12"] {
        assert!(
            fetch(&client(&config_trusting(&ca, &format!("min_version = \"{version}\""))), &old.url("/"))
                .await
                .is_ok(),
            "{version}"
        );
    }
    assert!(fetch(&client("tls_config {\n insecure_skip_verify = true\n}"), &old.url("/")).await.is_ok());
    let error =
        fetch(&client(&config_trusting(&ca, "min_version = \"TLS13\"")), &old.url("/")).await.unwrap_err();
    assert_eq!(error.step, Step::Tls);
}

#[tokio::test]
async fn rejects_versions_above_max_version() {
    let ca = TestCa::new();
    let client = client(&config_trusting(&ca, "max_version = \"TLS12\""));

    for (version, is_accepted) in [(&rustls::version::TLS12, true), (&rustls::version::TLS13, false)] {
        let server = Server::tls(ca.sign("127.0.0.1").acceptor(None, &[version]), |_| ok("")).await;
        assert_eq!(fetch(&client, &server.url("/")).await.is_ok(), is_accepted);
    }
}

#[tokio::test]
async fn invalid_file_errors_include_path() {
    let server = Server::tls(TestCa::new().acceptor("127.0.0.1", None), |_| ok("")).await;
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str, text: &str| {
        std::fs::write(dir.path().join(name), text).unwrap();
        dir.path().join(name).to_str().unwrap().to_owned()
    };
    let (client_cert, other) = (TestCa::new().sign("me"), TestCa::new().sign("me"));
    let (garbage, cert, key) =
        (path("rubbish", "hunter2"), path("cert", &client_cert.cert), path("key", &other.key));
    let encrypted = path(
        "encrypted",
        "-----BEGIN ENCRYPTED PRIVATE KEY-----\naHVudGVyMg==\n-----END ENCRYPTED PRIVATE KEY-----\n",
    );
    for (arguments, message) in [
        (
            format!("ca_file = \"{garbage}\""),
            format!("tls_config.ca_file: {garbage}: contains no PEM certificate"),
        ),
        (
            format!("cert_file = \"{cert}\"\nkey_file = \"{garbage}\""),
            format!("tls_config.key_file: {garbage}: contains no PEM private key"),
        ),
        (
            format!("cert_file = \"{cert}\"\nkey_file = \"{encrypted}\""),
            format!("tls_config.key_file: {encrypted}: contains an encrypted"),
        ),
        (
            format!("cert_file = \"{cert}\"\nkey_file = \"{key}\""),
            format!("tls_config.cert_file: {cert}: the first certificate does not match the private key"),
        ),
        (
            format!("cert_file = \"{cert}\"\nkey_file = \"/gone\""),
            "tls_config.key_file: cannot read /gone: No such file".to_owned(),
        ),
    ] {
        let error = fetch(
            &client(&format!(
                "tls_config {{\n insecure_skip_verify = {}\n {arguments}\n}}",
                !arguments.contains("ca_")
            )),
            &server.url("/"),
        )
        .await
        .unwrap_err();
        assert_eq!(error.step, Step::Tls);
        assert!(error.cause.starts_with(&message), "{error}");
        assert!(!error.to_string().contains("hunter2"));
    }
}

#[tokio::test]
async fn plain_requests_need_no_certificates() {
    let server = Server::plain(|_| ok("")).await;
    let client = client("tls_config {\n ca_file = \"/nowhere/ca.pem\"\n}");
    assert!(fetch(&client, &server.url("/")).await.is_ok());
}

#[test]
fn invalid_inline_pem_error_names_argument() {
    for (source, argument) in [
        ("tls_config {\n ca_pem = \"nonsense\"\n}".to_owned(), "tls_config.ca_pem"),
        (
            "tls_config {\n cert_pem = \"nonsense\"\n key_pem = \"hunter2\"\n}".to_owned(),
            "tls_config.cert_pem",
        ),
        (
            format!(
                "tls_config {{\n cert_pem = {}\n key_pem = \"hunter2\"\n}}",
                quoted(&TestCa::new().sign("x").cert)
            ),
            "tls_config.key_pem",
        ),
    ] {
        let error = Client::new(&config(&source), ClientOptions::default()).unwrap_err();
        assert_eq!(error.argument, argument, "{error}");
        assert!(!format!("{error:?}").contains("hunter2"));
        assert_eq!(config(&source).validate_tls(), Err(error.kind.error(error.to_string())));
    }
}

#[tokio::test]
async fn body_ends_without_close_notify() {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    let ca = TestCa::new();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (url, acceptor) =
        (format!("https://{}/", listener.local_addr().unwrap()), ca.acceptor("127.0.0.1", None));
    let server = async {
        let mut socket = acceptor.accept(listener.accept().await.unwrap().0).await.unwrap();
        assert!(socket.read(&mut [0; 4096]).await.unwrap() > 0);
        socket.write_all(b"HTTP/1.0 200 OK\r\n\r\nhello").await.unwrap();
        socket.flush().await.unwrap();
        socket.into_inner().0.shutdown().await.unwrap(); // close the socket without `close_notify`
    };
    let client = client(&format!("enable_http2 = false\n{}", config_trusting(&ca, "")));
    assert_eq!(tokio::join!(server, fetch(&client, &url)).1.unwrap().1, "hello");
}

#[tokio::test]
async fn client_and_server_enforce_their_tls_policies() {
    let ca = TestCa::new();
    let CertAndKey { cert, key } = ca.sign("127.0.0.1");
    let policy = |suite: &str, curve: &str| net::TlsPolicy {
        max_version: Some(net::TlsVersion::Tls12),
        cipher_suites: vec![format!("TLS_ECDHE_ECDSA_WITH_{suite}")],
        curves: vec![curve.to_owned()],
    };
    let tls = net::server::ServerTlsConfig {
        cert_pem: cert,
        key_pem: key.as_str().into(),
        policy: policy("AES_128_GCM_SHA256", "P256"),
        ..Default::default()
    };
    let (server_config, _) = net::server::TlsSource::new(&tls).unwrap().current();
    let server = Server::tls(server_config.into(), |_| ok("")).await;
    for (extra, tls_policy, succeeds) in [
        ("", policy("AES_128_GCM_SHA256", "P256"), true),
        ("", policy("AES_256_GCM_SHA384", "P256"), false),
        ("", policy("AES_128_GCM_SHA256", "X25519"), false),
        ("min_version = \"TLS13\"", net::TlsPolicy::default(), false),
    ] {
        let mut config = config(&config_trusting(&ca, extra));
        config.further.tls_policy = tls_policy.clone();
        let client = Client::new(&config, ClientOptions::default()).unwrap();
        assert_eq!(fetch(&client, &server.url("/")).await.is_ok(), succeeds, "{extra} {tls_policy:?}");
    }
}

#[test]
fn invalid_inline_certificate_keeps_its_kind_through_validation() {
    #[derive(syntax::Block, Clone, Debug, PartialEq)]
    #[syntax(validate = "Arguments::validate")]
    struct Arguments {
        #[syntax(squash)]
        client: HttpClientConfig,
    }

    impl Arguments {
        fn validate(&self) -> Result<(), ClassifiedError> {
            self.client.validate_tls()
        }
    }

    let source = "tls_config {\n ca_pem = \"nonsense\"\n}";
    let diagnostics = syntax::decode_str::<Arguments>(source, &syntax::Scope::new()).unwrap_err();

    assert_eq!(diagnostics.error_kind(), ErrorKind::Certificate);
}

#[test]
fn invalid_inline_certificate_of_the_token_server_keeps_its_kind() {
    let source = "oauth2 {\n client_id = \"a\"\n client_secret = \"b\"\n token_url = \"https://127.0.0.1:1\"\n \
                  tls_config {\n ca_pem = \"nonsense\"\n}\n}";
    let error = Client::new(&config(source), ClientOptions::default()).unwrap_err();

    assert_eq!(error.kind, ErrorKind::Certificate);
}
