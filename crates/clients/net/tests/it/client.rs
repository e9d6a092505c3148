//! The client against servers on loopback: credentials, headers, redirects, reuse, errors.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use crate::support::{Server, client, client_with, config, fetch, get, ok, redirect, status};
use net::{Client, ClientOptions, Step};
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;

#[tokio::test]
async fn sends_every_kind_of_credential() {
    let server = Server::plain(|_| ok("fine")).await;
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("secret");
    std::fs::write(&file, "from-file\n").unwrap();
    let file = file.to_str().unwrap();
    for (source, expected) in [
        ("bearer_token = \"t\"".to_owned(), "Bearer t"),
        (format!("bearer_token_file = \"{file}\""), "Bearer from-file"),
        ("basic_auth {\n username = \"u\"\n password = \"p\"\n}".to_owned(), "Basic dTpw"),
        (
            format!("basic_auth {{\n username = \"u\"\n password_file = \"{file}\"\n}}"),
            "Basic dTpmcm9tLWZpbGU=",
        ),
        ("authorization {\n type = \" Token \"\n credentials = \"c\"\n}".to_owned(), "Token c"),
        (format!("authorization {{\n credentials_file = \"{file}\"\n}}"), "Bearer from-file"),
    ] {
        assert_eq!(fetch(&client(&source), &server.url("/")).await.unwrap(), (200, "fine".to_owned()));
        assert_eq!(server.last().header("authorization"), Some(expected), "{source}");
    }
    fetch(&client(""), &server.url("/")).await.unwrap();
    assert_eq!(server.last().header("authorization"), None);
    assert_eq!(server.last().header("user-agent"), Some(net::USER_AGENT));
}

#[tokio::test]
async fn secret_file_is_reread_and_reported_if_missing() {
    let server = Server::plain(|_| ok("")).await;
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("token");
    let client = client(&format!("bearer_token_file = \"{}\"", file.display()));
    let error = fetch(&client, &server.url("/")).await.unwrap_err();
    assert_eq!(error.step, Step::Credentials);
    assert!(error.cause.contains("bearer_token_file: cannot read"), "{error}");
    for token in ["one", "second"] {
        std::fs::write(&file, token).unwrap();
        fetch(&client, &server.url("/")).await.unwrap();
        assert_eq!(server.last().header("authorization"), Some(format!("Bearer {token}").as_str()));
    }
}

#[tokio::test]
async fn empty_bearer_token_sends_no_header() {
    let server = Server::plain(|_| ok("")).await;
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("token");
    std::fs::write(&file, "\n").unwrap();
    let file = file.to_str().unwrap();
    for (source, expected) in [
        (format!("bearer_token_file = \"{file}\""), None),
        (format!("authorization {{\n credentials_file = \"{file}\"\n}}"), None),
        (format!("authorization {{\n type = \"key\"\n credentials_file = \"{file}\"\n}}"), Some("key")),
    ] {
        fetch(&client(&source), &server.url("/")).await.unwrap();
        assert_eq!(server.last().header("authorization"), expected, "{source}");
    }
}

#[tokio::test]
async fn request_and_url_credentials_override_configured_ones() {
    let server = Server::plain(|_| ok("")).await;
    let client = client("bearer_token = \"configured\"");
    let mut request = get(&server.url("/"));
    request.headers_mut().insert("authorization", "Own".parse().unwrap());
    client.send(request).await.unwrap();
    assert_eq!(server.last().header("authorization"), Some("Own"));
    fetch(&client, &format!("http://me:p%40ss+@{}/x?y=1", server.address)).await.unwrap();
    let received = server.last();
    assert_eq!(received.header("authorization"), Some("Basic bWU6cEBzcys="));
    assert_eq!(
        (received.uri.to_string().as_str(), received.header("host")),
        ("/x?y=1", Some(server.address.to_string().as_str()))
    );
}

#[tokio::test]
async fn configured_headers_are_added_to_each_request() {
    let server = Server::plain(|_| ok("")).await;
    let client = client("http_headers = { \"X-Scope-OrgID\" = [\"tenant\"], \"X-Two\" = [\"a\", \"b\"] }");
    fetch(&client, &server.url("/")).await.unwrap();
    let received = server.last();
    assert_eq!(received.header("x-scope-orgid"), Some("tenant"));
    assert_eq!(received.headers.get_all("x-two").iter().collect::<Vec<_>>(), ["a", "b"]);
}

#[tokio::test]
async fn same_host_redirect_keeps_credentials_on_any_port() {
    let other = Server::plain(|_| ok("there")).await;
    let target = other.url("/c");
    let server =
        Server::plain(move |received| redirect(if received.uri.path() == "/a" { "/b" } else { &target }))
            .await;
    let client = client("bearer_token = \"t\"\nhttp_headers = { \"X-Key\" = [\"k\"] }");
    assert_eq!(fetch(&client, &server.url("/a")).await.unwrap().1, "there");
    for received in [server.last(), other.last()] {
        assert_eq!(
            (received.header("authorization"), received.header("x-key")),
            (Some("Bearer t"), Some("k")),
            "{}",
            received.uri
        );
    }
    assert_eq!(server.last().uri.path(), "/b");
}

#[tokio::test]
async fn cross_host_redirect_drops_credentials_permanently() {
    let return_url = Arc::new(Mutex::new(String::new()));
    let location = return_url.clone();
    let other = Server::plain(move |_| redirect(&location.lock())).await;
    let target = format!("http://localhost:{}/elsewhere", other.address.port());
    let server = Server::plain(
        move |received| if received.uri.path() == "/a" { redirect(&target) } else { ok("back") },
    )
    .await;
    *return_url.lock() = server.url("/b");
    let client = client("bearer_token = \"t\"\nhttp_headers = { \"X-Key\" = [\"k\"] }");
    let mut request = get(&server.url("/a"));
    let mut sensitive_value: http::HeaderValue = "own".parse().unwrap();
    sensitive_value.set_sensitive(true);
    request.headers_mut().insert("x-own-key", sensitive_value);
    request.headers_mut().insert("cookie", "c=1".parse().unwrap());
    request.headers_mut().insert("accept", "text/plain".parse().unwrap());
    assert_eq!(client.send(request).await.unwrap().status(), 200);
    for received in [other.last(), server.last()] {
        for secret in ["authorization", "x-key", "x-own-key", "cookie"] {
            assert_eq!(received.header(secret), None, "{secret} at {}", received.uri);
        }
        assert_eq!(received.header("accept"), Some("text/plain"));
    }
    let first = server.requests.lock()[0].clone();
    assert_eq!((first.header("authorization"), first.header("x-own-key")), (Some("Bearer t"), Some("own")));
    assert_eq!(server.last().uri.path(), "/b");
}

#[tokio::test]
async fn redirect_location_can_contain_credentials() {
    let other = Server::plain(|_| ok("")).await;
    let target = format!("http://me:p@localhost:{}/", other.address.port());
    let server = Server::plain(move |_| redirect(&target)).await;
    fetch(&client("bearer_token = \"t\""), &server.url("/")).await.unwrap();
    assert_eq!(other.last().header("authorization"), Some("Basic bWU6cA=="));
}

#[tokio::test]
async fn redirects_can_be_disabled_and_are_limited() {
    let server = Server::plain(|_| redirect("/again")).await;
    assert_eq!(fetch(&client("follow_redirects = false"), &server.url("/")).await.unwrap().0, 302);
    assert_eq!(server.count(), 1);
    let error = fetch(&client(""), &server.url("/")).await.unwrap_err();
    assert_eq!((error.step, &*error.cause), (Step::Redirect, "stopped after 10 redirects (redirect loop)"));
    assert_eq!(server.count(), 11, "ten requests, as in Go");
    let endless = Server::plain(|received| redirect(&format!("{}x", received.uri.path()))).await;
    let error = fetch(&client(""), &endless.url("/?token=hunter2")).await.unwrap_err();
    assert_eq!(&*error.cause, "stopped after 10 redirects");
    assert!(!error.to_string().contains("hunter2"));
}

#[tokio::test]
async fn redirects_reuse_connection() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    tokio::spawn(async move {
        let (mut socket, _) = listener.accept().await.unwrap();
        let mut head = [0; 4096];
        for (response_head, body) in [("302 Found\r\nlocation: /there", "moved"), ("200 OK", "there")] {
            assert!(socket.read(&mut head).await.unwrap() > 0);
            socket
                .write_all(format!("HTTP/1.1 {response_head}\r\ncontent-length: 5\r\n\r\n").as_bytes())
                .await
                .unwrap();
            // Send the body after the head, but well within the drain timeout.
            for _ in 0..50 {
                tokio::task::yield_now().await;
            }
            socket.write_all(body.as_bytes()).await.unwrap();
        }
    });
    assert_eq!(fetch(&client(""), &url).await.unwrap().1, "there", "the server accepts only one connection");
}

#[tokio::test]
async fn redirected_post_becomes_get_except_for_307() {
    for (code, method, body, content_type) in
        [(302, "GET", "", None), (307, "POST", "payload", Some("text/plain"))]
    {
        let server = Server::plain(move |received| {
            let mut response = redirect("/b");
            *response.status_mut() = http::StatusCode::from_u16(code).unwrap();
            if received.uri.path() == "/a" { response } else { ok("") }
        })
        .await;
        let request = http::Request::post(server.url("/a"))
            .header("content-type", "text/plain")
            .body("payload".into())
            .unwrap();
        client("").send(request).await.unwrap();
        let received = server.requests.lock().clone();
        assert_eq!((received[0].method.as_str(), &received[0].body[..]), ("POST", &b"payload"[..]));
        assert_eq!((received[1].method.as_str(), &received[1].body[..]), (method, body.as_bytes()), "{code}");
        assert_eq!(received[1].header("content-type"), content_type, "{code}");
    }
}

#[tokio::test]
async fn one_connection_serves_many_requests() {
    let server = Server::plain(|_| ok("x")).await;
    let client = client("");
    for _ in 0..5 {
        fetch(&client, &server.url("/")).await.unwrap();
    }
    assert_eq!(server.connections.load(Ordering::SeqCst), 1);
}

/// Sends sequential requests and returns the number of connections that the server accepted.
async fn connections_after_requests(client: &Client, server: &Server, requests: usize) -> usize {
    for _ in 0..requests {
        fetch(client, &server.url("/")).await.unwrap();
    }
    server.connections.load(Ordering::SeqCst)
}

#[tokio::test]
async fn disabled_keep_alive_sends_connection_close() {
    let server = Server::plain(|_| ok("x")).await;
    let client = client_with("", ClientOptions { keep_alive: false, ..ClientOptions::default() });
    assert_eq!(connections_after_requests(&client, &server, 3).await, 3);
    assert_eq!(server.last().header("connection"), Some("close"));
}

#[tokio::test]
async fn connections_above_pool_limit_are_closed() {
    let server = Server::plain(|_| ok("x")).await;
    let client_with_pool_limit =
        |max_pooled| client_with("", ClientOptions { max_pooled, ..ClientOptions::default() });
    assert_eq!(connections_after_requests(&client_with_pool_limit(0), &server, 3).await, 3);
    assert_eq!(connections_after_requests(&client_with_pool_limit(1), &server, 3).await, 4);
}

#[tokio::test]
async fn idle_connection_closes_after_five_minutes() {
    let server = Server::plain(|_| ok("x")).await;
    let client = client("");
    assert_eq!(connections_after_requests(&client, &server, 1).await, 1);
    for (idle, expected) in [(240, 1), (305, 2)] {
        tokio::time::pause();
        tokio::time::advance(Duration::from_secs(idle)).await;
        tokio::time::resume();
        assert_eq!(connections_after_requests(&client, &server, 1).await, expected, "{idle} s");
    }
}

/// Starts a server that responds once per connection and closes it at the second request. Returns its URL and
/// a connection counter.
async fn single_response_server() -> (String, Arc<AtomicUsize>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    let count = Arc::new(AtomicUsize::new(0));
    let counter = count.clone();
    tokio::spawn(async move {
        while let Ok((socket, _)) = listener.accept().await {
            counter.fetch_add(1, Ordering::SeqCst);
            tokio::spawn(respond_once(socket));
        }
    });
    (url, count)
}

async fn respond_once(mut socket: TcpStream) {
    let mut head = [0; 4096];
    if socket.read(&mut head).await.is_ok_and(|read| read > 0) {
        let _ = socket.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok").await;
        let _ = socket.read(&mut head).await;
    }
}

#[tokio::test]
async fn read_only_request_is_retried_on_stale_connection() {
    let (url, count) = single_response_server().await;
    let client = client("");
    for number in 1..=3 {
        assert_eq!(fetch(&client, &url).await.unwrap().1, "ok");
        assert_eq!(count.load(Ordering::SeqCst), number);
    }
    let post = http::Request::post(&url).body("payload".into()).unwrap();
    let error = client.send(post).await.unwrap_err();
    assert_eq!(error.step, Step::Exchange, "a POST must not be retried automatically: {error}");
}

#[tokio::test]
async fn idle_connection_with_eof_or_data_is_not_reused() {
    for trailing_data in ["", "HTTP/1.1 408 Request Timeout\r\n\r\n"] {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/", listener.local_addr().unwrap());
        let client = client("");
        let (response_read, connection_invalidated) = (Notify::new(), Notify::new());
        let server = async {
            let mut sockets = Vec::new();
            for _ in 0..2 {
                let (mut socket, _) = listener.accept().await.unwrap();
                let mut head = [0; 4096];
                assert!(socket.read(&mut head).await.unwrap() > 0);
                socket.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok").await.unwrap();
                // Wait until the response is read, because data that arrives with it would be detected
                // immediately.
                response_read.notified().await;
                socket.write_all(trailing_data.as_bytes()).await.unwrap();
                if !trailing_data.is_empty() {
                    sockets.push(socket);
                }
                connection_invalidated.notify_one();
            }
        };
        let posts = async {
            for _ in 0..2 {
                let response =
                    client.send(http::Request::post(&url).body("payload".into()).unwrap()).await.unwrap();
                assert_eq!(net::read_body(response, 10).await.unwrap(), "ok");
                // Let the connection return to the pool.
                tokio::time::sleep(Duration::from_millis(20)).await;
                response_read.notify_one();
                connection_invalidated.notified().await;
                // Allow time for delivery over loopback.
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        };
        tokio::join!(server, posts);
    }
}

#[tokio::test]
async fn response_body_outlives_client() {
    let server = Server::plain(|_| ok("still here")).await;
    let client = client("");
    let response = client.send(get(&server.url("/"))).await.unwrap();
    drop(client);
    assert_eq!(net::read_body(response, 100).await.unwrap(), "still here");
}

#[tokio::test]
async fn error_status_is_returned_as_response() {
    let server = Server::plain(|_| status(503)).await;
    assert_eq!(fetch(&client(""), &server.url("/")).await.unwrap().0, 503);
}

#[tokio::test]
async fn errors_name_the_step_and_hide_secrets() {
    // A socket that does not listen refuses connections, and keeps other tests from getting its port.
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let address = socket.local_addr().unwrap();

    let client = client("");
    let error = fetch(&client, &format!("http://me:hunter2@{address}/x?token=hunter2")).await.unwrap_err();
    assert_eq!(error.step, Step::Connect);
    let text = error.to_string();
    assert!(
        text.starts_with(&format!("http://{address}/x?…: connect: ")) && text.contains("refused"),
        "{text}"
    );
    let error = fetch(&client, "http://no-such-host.invalid/").await.unwrap_err();
    assert_eq!(error.step, Step::Dns, "{error}");
    assert!(error.cause.contains("no-such-host.invalid"), "{error}");
}

#[tokio::test]
async fn unresponsive_server_times_out() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    let options = ClientOptions { timeout: Some(Duration::from_millis(30)), ..ClientOptions::default() };
    let error = fetch(&Client::new(&config(""), options).unwrap(), &url).await.unwrap_err();
    assert_eq!(error.step, Step::Timeout, "{error}");
}

#[tokio::test]
async fn server_disconnect_is_exchange_error() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    tokio::spawn(async move {
        while let Ok((mut socket, _)) = listener.accept().await {
            let mut head = [0; 16];
            let _ = socket.read(&mut head).await;
        }
    });
    let error = fetch(&client(""), &url).await.unwrap_err();
    assert_eq!(error.step, Step::Exchange, "{error}");
}

#[tokio::test]
async fn rejects_oversized_response_head() {
    let server =
        Server::plain(|_| http::Response::builder().header("x", "y".repeat(60_000)).body("".into()).unwrap())
            .await;
    let options = ClientOptions { max_buffer: 8 << 10, ..ClientOptions::default() };
    assert!(fetch(&Client::new(&config(""), options).unwrap(), &server.url("/")).await.is_err());
    assert!(fetch(&client(""), &server.url("/")).await.is_ok());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn connection_is_reused_after_multi_chunk_body() {
    let body = "x".repeat(13_000);
    let server = Server::plain(move |_| ok(&body)).await;
    let client = client("");
    assert_eq!(connections_after_requests(&client, &server, 300).await, 1);
}

#[tokio::test]
async fn supports_ipv6_zone() {
    let Ok(listener) = TcpListener::bind("[::1]:0").await else {
        return testkit::outcome::missing_prerequisite(
            "loopback has no IPv6 address; run `sysctl net.ipv6.conf.lo.disable_ipv6=0`",
        );
    };
    let port = listener.local_addr().unwrap().port();
    for zone in ["%251", "%1"] {
        let server = async {
            let (mut socket, _) = listener.accept().await.unwrap();
            let mut head = vec![0; 4096];
            let len = socket.read(&mut head).await.unwrap();
            socket
                .write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\nconnection: close\r\n\r\nok")
                .await
                .unwrap();
            String::from_utf8_lossy(&head[..len]).into_owned()
        };
        let client = client("");
        let url = format!("http://[::1{zone}]:{port}/");
        let (head, response) = tokio::join!(server, fetch(&client, &url));
        assert_eq!(response.unwrap().1, "ok");
        assert!(head.contains(&format!("Host: [::1]:{port}\r\n")), "{head}");
    }
}

#[tokio::test]
async fn address_without_host_is_the_local_machine() {
    let server = Server::plain(|_| ok("local")).await;
    let url = format!("http://:{}/", server.address.port());

    assert_eq!(fetch(&client(""), &url).await.unwrap().1, "local");
}

#[tokio::test]
async fn user_name_and_header_follow_their_files() {
    let server = Server::plain(|_| ok("")).await;
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("value");
    let client = client(&format!(
        "http_header_files = {{ \"X-Key\" = [{file:?}] }}\nbasic_auth {{\n username_file = {file:?}\n}}"
    ));

    let error = fetch(&client, &server.url("/")).await.unwrap_err();
    assert!(error.cause.contains("header x-key: cannot read"), "{error}");

    for (value, authorization) in [("u", "Basic dTo="), ("other", "Basic b3RoZXI6")] {
        std::fs::write(&file, format!("{value}\n")).unwrap();
        fetch(&client, &server.url("/")).await.unwrap();

        assert_eq!(server.last().header("x-key"), Some(value));
        assert_eq!(server.last().header("authorization"), Some(authorization));
    }
}
