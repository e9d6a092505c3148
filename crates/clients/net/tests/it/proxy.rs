//! Tests all kinds of proxies. HTTP proxies forward plain requests and tunnel TLS, and SOCKS proxies tunnel
//! everything.

use std::net::SocketAddr;
use std::sync::Arc;

use crate::support::{Server, TestCa, client, client_with, fetch, ok, quoted};
use net::{ClientOptions, Environment, Step};
use parking_lot::Mutex;
use tokio::io::{
    AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader, copy_bidirectional,
};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;

type RequestLog = Arc<Mutex<Vec<String>>>;

/// Starts a proxy that responds to CONNECT with `status` and, for 200, tunnels to `target`. Returns its
/// address and the request heads that it received.
async fn connect_proxy(
    status: &'static str,
    target: SocketAddr,
    tls: Option<TlsAcceptor>,
) -> (String, RequestLog) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let heads = RequestLog::default();
    let recorded = heads.clone();
    tokio::spawn(async move {
        while let Ok((socket, _)) = listener.accept().await {
            let recorded = recorded.clone();
            let tls = tls.clone();
            tokio::spawn(async move {
                match tls {
                    None => tunnel(socket, status, target, &recorded).await,
                    Some(tls) => {
                        if let Ok(socket) = tls.accept(socket).await {
                            assert_eq!(socket.get_ref().1.alpn_protocol(), Some(&b"http/1.1"[..]));
                            tunnel(socket, status, target, &recorded).await;
                        }
                    }
                }
            });
        }
    });
    (address, heads)
}

async fn tunnel<I: AsyncRead + AsyncWrite + Unpin>(
    io: I,
    status: &str,
    target: SocketAddr,
    recorded: &RequestLog,
) {
    let mut io = BufReader::new(io);
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        if io.read_line(&mut head).await.unwrap() == 0 {
            return;
        }
    }
    recorded.lock().push(head);
    io.write_all(format!("HTTP/1.1 {status}\r\nVia: test\r\n\r\n").as_bytes()).await.unwrap();
    io.flush().await.unwrap();
    if status.starts_with("200") {
        drop(copy_bidirectional(&mut io, &mut TcpStream::connect(target).await.unwrap()).await);
    }
}

/// Starts a SOCKS proxy that requires `login`, if given, and always connects to `target`. Returns its address
/// and the requested destinations.
async fn socks_proxy(
    target: SocketAddr,
    login: Option<(&'static str, &'static str)>,
) -> (String, RequestLog) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let destinations = RequestLog::default();
    let recorded = destinations.clone();
    tokio::spawn(async move {
        while let Ok((socket, _)) = listener.accept().await {
            let recorded = recorded.clone();
            tokio::spawn(async move { socks_session(socket, target, login, &recorded).await });
        }
    });
    (address, destinations)
}

async fn socks_session(
    mut io: TcpStream,
    target: SocketAddr,
    login: Option<(&str, &str)>,
    recorded: &RequestLog,
) -> Option<()> {
    let methods = read_length_prefixed(&mut io, 1).await?;
    let method = if login.is_some() { 2 } else { 0 };
    io.write_all(&[5, if methods.contains(&method) { method } else { 0xff }]).await.ok()?;
    if let Some((user, password)) = login {
        let credentials = (read_length_prefixed(&mut io, 1).await?, read_length_prefixed(&mut io, 0).await?);
        let is_valid = credentials == (user.as_bytes().to_vec(), password.as_bytes().to_vec());
        io.write_all(&[1, u8::from(!is_valid)]).await.ok()?;
        if !is_valid {
            return None;
        }
    }
    let name = read_length_prefixed(&mut io, 4).await?;
    let port = io.read_u16().await.ok()?;
    recorded.lock().push(format!("{}:{port}", String::from_utf8(name).unwrap()));
    io.write_all(&[5, 0, 0, 1, 0, 0, 0, 0, 0, 0]).await.ok()?;
    drop(copy_bidirectional(&mut io, &mut TcpStream::connect(target).await.ok()?).await);
    None
}

/// Skips `skipped` bytes, then reads a length-prefixed field.
async fn read_length_prefixed(io: &mut TcpStream, skipped: usize) -> Option<Vec<u8>> {
    io.read_exact(&mut vec![0; skipped]).await.ok()?;
    let mut data = vec![0; usize::from(io.read_u8().await.ok()?)];
    io.read_exact(&mut data).await.ok()?;
    Some(data)
}

#[tokio::test]
async fn plain_request_is_forwarded_with_absolute_url_and_credentials() {
    let proxy = Server::plain(|request| ok(&request.uri.to_string())).await;
    let client =
        client(&format!("proxy_url = \"http://me:hunter2@{}\"\nbearer_token = \"t\"", proxy.address));
    let (_, recorded) = fetch(&client, "http://target.invalid:9100/metrics?a=b").await.unwrap();
    assert_eq!(recorded, "http://target.invalid:9100/metrics?a=b");
    let request = proxy.last();
    assert_eq!(request.header("proxy-authorization"), Some("Basic bWU6aHVudGVyMg=="));
    assert_eq!(request.header("host"), Some("target.invalid:9100"));
    assert_eq!(request.header("authorization"), Some("Bearer t"));
}

#[tokio::test]
async fn tls_is_tunneled_and_proxy_credentials_stay_with_proxy() {
    let ca = TestCa::new();
    let server = Server::tls(ca.acceptor("target.invalid", None), |_| ok("inside")).await;
    let (proxy, heads) = connect_proxy("200 OK", server.address, None).await;
    let source = format!(
        "proxy_url = \"http://me:hunter2@{proxy}\"\nproxy_connect_header = {{ \"X-Via\" = [\"us\"] }}\ntls_config {{\n ca_pem = {}\n}}",
        quoted(&ca.pem)
    );
    assert_eq!(fetch(&client(&source), "https://target.invalid:9100/").await.unwrap().1, "inside");
    let head = heads.lock()[0].clone();
    assert!(
        head.starts_with("CONNECT target.invalid:9100 HTTP/1.1\r\nHost: target.invalid:9100\r\n"),
        "{head}"
    );
    assert!(
        head.contains("Proxy-Authorization: Basic bWU6aHVudGVyMg==\r\n") && head.contains("X-Via: us\r\n"),
        "{head}"
    );
    let request = server.last();
    assert_eq!((request.header("proxy-authorization"), request.header("x-via")), (None, None));
    assert_eq!(
        request.version,
        http::Version::HTTP_2,
        "the protocol inside the tunnel is negotiated with the server"
    );
}

#[tokio::test]
async fn connects_to_proxy_over_tls() {
    let ca = TestCa::new();
    let forwarding =
        Server::tls(ca.acceptor("127.0.0.1", None), |request| ok(&request.uri.to_string())).await;
    let tls = format!("tls_config {{\n ca_pem = {}\n}}", quoted(&ca.pem));
    let plain = client(&format!("proxy_url = \"https://me:hunter2@{}\"\n{tls}", forwarding.address));
    assert_eq!(fetch(&plain, "http://target.invalid/x").await.unwrap().1, "http://target.invalid/x");
    let request = forwarding.last();
    assert_eq!(
        (request.header("proxy-authorization"), request.version),
        (Some("Basic bWU6aHVudGVyMg=="), http::Version::HTTP_11)
    );

    let server = Server::tls(ca.acceptor("target.invalid", None), |_| ok("inside")).await;
    let (proxy, heads) = connect_proxy("200 OK", server.address, Some(ca.acceptor("127.0.0.1", None))).await;
    let tunneled = client(&format!("proxy_url = \"https://{proxy}\"\n{tls}"));
    assert_eq!(fetch(&tunneled, "https://target.invalid/").await.unwrap().1, "inside");
    assert!(heads.lock()[0].starts_with("CONNECT target.invalid:443 "));

    let untrusting = client(&format!(
        "proxy_url = \"https://{proxy}\"\ntls_config {{\n ca_pem = {}\n}}",
        quoted(&TestCa::new().pem)
    ));
    let error = fetch(&untrusting, "https://target.invalid/").await.unwrap_err();
    assert_eq!(error.step, Step::Tls);
    assert!(error.cause.starts_with(&format!("proxy {proxy}: invalid peer certificate")), "{error}");
}

#[tokio::test]
async fn socks_proxy_receives_host_name_and_credentials() {
    let ca = TestCa::new();
    let plain = Server::plain(|request| ok(&request.uri.to_string())).await;
    let tls = Server::tls(ca.acceptor("target.invalid", None), |_| ok("inside")).await;
    let (proxy_address, plain_destinations) = socks_proxy(plain.address, Some(("me", "p@ss"))).await;
    let client =
        client_with(&format!("proxy_url = \"socks5://me:p%40ss@{proxy_address}\""), ClientOptions::default());
    assert_eq!(
        fetch(&client, "http://target.invalid/x").await.unwrap().1,
        "/x",
        "the request is the same as without a proxy"
    );
    assert_eq!(plain.last().header("proxy-authorization"), None);
    let (proxy_address, tls_destinations) = socks_proxy(tls.address, None).await;
    let source = format!(
        "proxy_url = \"socks5h://{proxy_address}\"\ntls_config {{\n ca_pem = {}\n}}",
        quoted(&ca.pem)
    );
    assert_eq!(
        fetch(&crate::support::client(&source), "https://target.invalid:8443/").await.unwrap().1,
        "inside"
    );
    assert_eq!(
        (plain_destinations.lock()[0].as_str(), tls_destinations.lock()[0].as_str()),
        ("target.invalid:80", "target.invalid:8443")
    );
}

#[tokio::test]
async fn proxy_failure_reports_failed_step() {
    let unreachable = ([127, 0, 0, 1], 1).into();
    let (proxy, _) = connect_proxy("407 Proxy Authentication Required", unreachable, None).await;
    let error =
        fetch(&client(&format!("proxy_url = \"http://me:hunter2@{proxy}\"")), "https://target.invalid/")
            .await
            .unwrap_err();
    assert_eq!(error.step, Step::Proxy);
    assert_eq!(&*error.cause, "CONNECT request failed: HTTP/1.1 407 Proxy Authentication Required");
    let (proxy, _) = socks_proxy(unreachable, Some(("me", "other"))).await;
    let error =
        fetch(&client(&format!("proxy_url = \"socks5://me:hunter2@{proxy}\"")), "http://target.invalid/")
            .await
            .unwrap_err();
    assert_eq!(
        (error.step, &*error.cause),
        (Step::Proxy, "the SOCKS proxy rejected the username and password")
    );
    let error = fetch(&client("proxy_url = \"http://me:hunter2@proxy.invalid\""), "http://target.invalid/")
        .await
        .unwrap_err();
    assert_eq!(error.step, Step::Dns);
    assert!(
        error.cause.starts_with("proxy proxy.invalid:80: ") && !error.to_string().contains("hunter2"),
        "{error}"
    );
}

#[tokio::test]
async fn no_proxy_hosts_connect_directly() {
    let server = Server::plain(|_| ok("straight")).await;
    let client = client("proxy_url = \"http://proxy.invalid\"\nno_proxy = \"10.0.0.0/8\"");
    assert_eq!(fetch(&client, &server.url("/")).await.unwrap().1, "straight");
}

#[tokio::test]
async fn environment_proxy_requires_proxy_from_environment() {
    let proxy = Server::plain(|_| ok("by proxy")).await;
    let address = proxy.address.to_string();
    let environment = Environment::from_pairs([("http_proxy", &address), ("NO_PROXY", "spared.invalid")]);
    let client_with_environment = |source: &str| {
        client_with(source, ClientOptions { environment: environment.clone(), ..ClientOptions::default() })
    };
    let client = client_with_environment("proxy_from_environment = true");
    assert_eq!(fetch(&client, "http://target.invalid/").await.unwrap().1, "by proxy");
    assert_eq!(fetch(&client, "http://spared.invalid/").await.unwrap_err().step, Step::Dns);
    assert_eq!(
        fetch(&client_with_environment(""), "http://target.invalid/").await.unwrap_err().step,
        Step::Dns
    );
}
