//! Tests HTTP/2 stream limits and the retry of requests that the server did not process.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use crate::support::{TestCa, client, get, quoted};
use bytes::Bytes;
use http::{Request, Response};
use http_body_util::Full;
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use net::{Client, Error, Step};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::sync::Barrier;

/// A timeout longer than any test needs, so that a hang fails the test.
const TEST_TIMEOUT: Duration = Duration::from_secs(60);

fn client_trusting(ca: &TestCa) -> Client {
    client(&format!("tls_config {{\nca_pem = {}\n}}", quoted(&ca.pem)))
}

#[tokio::test]
async fn requests_above_stream_limit_open_more_connections() {
    const MAX_STREAMS: u32 = 2;
    const CONCURRENCY: usize = 9;
    let ca = TestCa::new();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("https://{}/", listener.local_addr().unwrap());
    let acceptor = ca.acceptor("127.0.0.1", None);
    let connections = Arc::new(AtomicUsize::new(0));
    let barrier = Arc::new(Barrier::new(CONCURRENCY));
    let counter = connections.clone();
    tokio::spawn(async move {
        while let Ok((socket, _)) = listener.accept().await {
            counter.fetch_add(1, Ordering::SeqCst);
            let acceptor = acceptor.clone();
            let barrier = barrier.clone();
            tokio::spawn(async move {
                let socket = acceptor.accept(socket).await.unwrap();
                let service = service_fn(|request: Request<hyper::body::Incoming>| {
                    let barrier = barrier.clone();
                    async move {
                        if request.uri().path() == "/slow" {
                            barrier.wait().await; // respond only after all requests have arrived
                        }
                        Ok::<_, Infallible>(Response::new(Full::<Bytes>::from("x")))
                    }
                });
                let mut builder = http2::Builder::new(TokioExecutor::new());
                drop(
                    builder
                        .max_concurrent_streams(MAX_STREAMS)
                        .serve_connection(TokioIo::new(socket), service)
                        .await,
                );
            });
        }
    });
    let client = client_trusting(&ca);
    let fetch = async |path: &str| {
        net::read_body(client.send(get(&format!("{url}{path}"))).await.unwrap(), 10).await.unwrap()
    };
    fetch("quick").await; // lets the server's settings arrive
    for _ in 0..2 {
        let all_requests = futures_util::future::join_all((0..CONCURRENCY).map(|_| fetch("slow")));
        assert_eq!(tokio::time::timeout(TEST_TIMEOUT, all_requests).await.unwrap().len(), CONCURRENCY);
        fetch("quick").await;
    }
    assert!(connections.load(Ordering::SeqCst) <= 1 + CONCURRENCY, "the second round reuses the connections");
}

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const GOAWAY: u8 = 7;

// Error codes (RFC 9113, 7).
const NO_ERROR: u32 = 0;
const INTERNAL_ERROR: u32 = 2;
const REFUSED_STREAM: u32 = 7;
const ENHANCE_YOUR_CALM: u32 = 11;

fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let len = u32::try_from(payload.len()).unwrap().to_be_bytes();
    [&len[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}

/// Builds a HEADERS frame with status 200 that ends the stream.
fn ok(stream: u32) -> Vec<u8> {
    frame(HEADERS, 5, stream, &[0x88])
}

fn reset(stream: u32, error: u32) -> Vec<u8> {
    frame(RST_STREAM, 0, stream, &error.to_be_bytes())
}

/// Builds a GOAWAY frame. `last` is the last stream that the server processes.
fn go_away(last: u32, error: u32) -> Vec<u8> {
    frame(GOAWAY, 0, 0, &[last.to_be_bytes(), error.to_be_bytes()].concat())
}

/// Reads frames until the next request and returns its stream ID.
async fn next_request(socket: &mut (impl AsyncRead + Unpin)) -> Option<u32> {
    loop {
        let mut head = [0; 9];
        socket.read_exact(&mut head).await.ok()?;
        let [l0, l1, l2, kind, _, stream @ ..] = head;
        socket.read_exact(&mut vec![0; u32::from_be_bytes([0, l0, l1, l2]) as usize]).await.ok()?;
        if kind == HEADERS {
            return Some(u32::from_be_bytes(stream));
        }
    }
}

/// Builds the response frames for a stream ID.
type FrameBuilder = fn(u32) -> Vec<u8>;

/// Posts twice to a server that responds on each connection with these frames and then closes it. Returns the
/// result of the second request.
async fn second_post(responses: &'static [&'static [FrameBuilder]]) -> Result<u16, Error> {
    let ca = TestCa::new();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("https://{}/", listener.local_addr().unwrap());
    let acceptor = ca.acceptor("127.0.0.1", None);
    tokio::spawn(async move {
        for responses in responses {
            let (socket, _) = listener.accept().await.unwrap();
            let mut socket = acceptor.accept(socket).await.unwrap();
            socket.write_all(&frame(SETTINGS, 0, 0, &[])).await.unwrap();
            socket.read_exact(&mut [0; 24]).await.unwrap(); // the preface
            for response in *responses {
                let stream = next_request(&mut socket).await.unwrap();
                socket.write_all(&response(stream)).await.unwrap();
            }
            socket.shutdown().await.unwrap();
        }
    });
    let client = client_trusting(&ca);
    let post = async || {
        client
            .send(Request::post(&url).body("payload".into()).unwrap())
            .await
            .map(|response| response.status().as_u16())
    };
    let both_posts = async {
        assert_eq!(post().await.unwrap(), 200);
        post().await
    };
    tokio::time::timeout(TEST_TIMEOUT, both_posts).await.unwrap()
}

#[tokio::test]
async fn unprocessed_request_is_retried() {
    assert_eq!(second_post(&[&[ok, |stream| reset(stream, REFUSED_STREAM), ok]]).await.unwrap(), 200);
    assert_eq!(second_post(&[&[ok, |stream| go_away(stream - 2, NO_ERROR)], &[ok]]).await.unwrap(), 200);
    assert_eq!(
        second_post(&[&[ok, |stream| go_away(stream - 2, ENHANCE_YOUR_CALM)], &[ok]]).await.unwrap(),
        200
    );
}

#[tokio::test]
async fn possibly_processed_request_is_not_retried() {
    assert_eq!(
        second_post(&[&[ok, |stream| reset(stream, INTERNAL_ERROR)], &[ok]]).await.unwrap_err().step,
        Step::Exchange
    );
    assert_eq!(
        second_post(&[&[ok, |stream| go_away(stream, NO_ERROR)], &[ok]]).await.unwrap_err().step,
        Step::Exchange
    );
}

#[tokio::test]
async fn late_frames_of_cancelled_streams_do_not_close_the_connection() {
    const STREAMS: usize = 200;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    tokio::spawn(async move {
        let (mut socket, _) = listener.accept().await.unwrap();
        socket.write_all(&frame(SETTINGS, 0, 0, &[])).await.unwrap();
        socket.read_exact(&mut [0; 24]).await.unwrap(); // the preface

        let mut cancelled = Vec::new();
        for _ in 0..STREAMS {
            let stream = next_request(&mut socket).await.unwrap();
            socket.write_all(&frame(HEADERS, 4, stream, &[0x88])).await.unwrap();
            cancelled.push(stream);
        }

        // These frames were in transit when the client cancelled their streams.
        let last = next_request(&mut socket).await.unwrap();
        for _ in 0..20 {
            let frames = cancelled.iter().flat_map(|stream| frame(DATA, 0, *stream, b"line\n"));
            socket.write_all(&frames.collect::<Vec<u8>>()).await.unwrap();
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        socket.write_all(&ok(last)).await.unwrap();
        next_request(&mut socket).await;
    });
    let options = net::ClientOptions { http2: net::Http2Use::Always, ..Default::default() };
    let client = crate::support::client_with("", options);

    let mut responses = Vec::new();
    for _ in 0..STREAMS {
        responses.push(client.send(get(&url)).await.unwrap());
    }
    drop(responses);

    let last = tokio::time::timeout(TEST_TIMEOUT, client.send(get(&url))).await.unwrap();
    assert_eq!(last.unwrap().status(), 200);
}

#[tokio::test]
async fn request_fails_when_pings_time_out() {
    // The kernel completes the TCP handshake, and nothing reads from the connection.
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let short = Duration::from_millis(50);
    let liveness = Some(net::Liveness { idle: short, timeout: short });
    let options = net::ClientOptions { liveness, http2: net::Http2Use::Always, ..Default::default() };
    let client = crate::support::client_with("", options);
    let response = client.send(get(&format!("http://{}/", listener.local_addr().unwrap())));
    // With the default pings, the request would take 75 s.
    assert!(tokio::time::timeout(TEST_TIMEOUT, response).await.unwrap().is_err());
}
