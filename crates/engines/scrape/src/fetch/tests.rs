//! Tests single scrapes over loopback HTTP: valid and invalid responses, limits and timeouts.

use std::io::Write;
use std::sync::{Arc, Mutex};

use flate2::{Compression, write::GzEncoder};
use http::{HeaderValue, Uri};
use http_body_util::Full;
use model::Labels;

use super::*;
use crate::settings::{Config, Rules};
use crate::testing::{BodyEnd, ChunkedBody, Server, SimpleTransport, text};

const LIMIT: u64 = 128 << 10;

/// A target's state and scrape settings.
struct Scraper {
    series: TargetSeries,
    pool: BufferPool,
    options: FetchOptions,
    now: i64,
}

impl Scraper {
    fn new() -> Self {
        let options = FetchOptions {
            timeout: Duration::from_secs(20),
            limit: BodyLimit::new(0, LIMIT),
            fallback: Some(ScrapeProtocol::PrometheusText0_0_4),
            max_memory: usize::MAX,
        };
        let series = TargetSeries::new(1, Labels::empty(), Arc::new(Rules::default()));
        Self { series, pool: BufferPool::new(1), options, now: 0 }
    }

    async fn scrape_with(&mut self, transport: &dyn Transport, server: &Server) -> FetchOutcome {
        self.now += 1000;
        let uri: Uri = format!("http://{}/metrics?a=b", server.address).parse().unwrap();
        let request =
            RequestParts::new(uri, Arc::new(shared_headers(&Config::default())), self.options.timeout);
        scrape(transport, &request, self.options, (&mut self.series, self.now), &self.pool).await
    }

    async fn scrape(&mut self, server: &Server) -> FetchOutcome {
        self.scrape_with(&SimpleTransport, server).await
    }

    async fn scrape_error(&mut self, server: &Server) -> String {
        self.scrape(server).await.result.expect_err("the scrape must fail").to_string()
    }
}

fn values(outcome: &FetchOutcome) -> Vec<f64> {
    let scraped = outcome.result.as_ref().unwrap_or_else(|error| panic!("{error}"));
    scraped.batches.iter().flat_map(|batch| batch.values.to_vec()).collect()
}

fn gzip(text: &[u8]) -> Bytes {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(text).unwrap();
    encoder.finish().unwrap().into()
}

fn gzipped(body: ChunkedBody) -> Response<ChunkedBody> {
    let mut response = text("").map(|_| body);
    response.headers_mut().insert(header::CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    response
}

#[tokio::test]
async fn scrape_sends_prometheus_headers_and_parses_response() {
    let (sender, mut requests) = tokio::sync::mpsc::unbounded_channel();
    let server = Server::start(move |request| {
        sender.send(request).unwrap();
        text("a 1\nb 2")
    })
    .await;
    let outcome = Scraper::new().scrape(&server).await;
    assert_eq!(values(&outcome), [1.0, 2.0]);
    assert_eq!((outcome.body_size, outcome.counts.scraped), (7, 2));
    let request = requests.recv().await.unwrap();
    assert_eq!(request.uri(), "/metrics?a=b");
    assert_eq!(request.headers()["accept-encoding"], "gzip");
    assert_eq!(request.headers()["x-prometheus-scrape-timeout-seconds"], "20");
}

#[tokio::test]
async fn net_client_works_as_transport() {
    let server = Server::start(|request| {
        let agent = request.headers()["user-agent"].to_str().unwrap();
        assert!(agent.starts_with("collector/"), "{agent}");
        text("a 1\n")
    })
    .await;
    let client = net::Client::new(&net::HttpClientConfig::default(), net::ClientOptions::default()).unwrap();
    let mut scraper = Scraper::new();
    assert_eq!(values(&scraper.scrape_with(&client, &server).await), [1.0]);
    drop(server);
    let error = scraper.scrape_with(&client, &Server::raw(b"").await).await.result.unwrap_err();
    assert!(matches!(error, ScrapeError::Transport(_)), "{error}");
}

#[tokio::test]
async fn compressed_bodies_are_streamed() {
    let body: String = (0..6_000).map(|n| format!("metric_{n} {n}\n")).collect();
    let len = body.len();
    let compressed = gzip(body.as_bytes());
    let server = Server::start(move |_| {
        gzipped(ChunkedBody::new(compressed.chunks(1000).map(Bytes::copy_from_slice), BodyEnd::End))
    })
    .await;
    let mut scraper = Scraper::new();
    for _ in 0..3 {
        let outcome = scraper.scrape(&server).await;
        assert_eq!((values(&outcome).len(), outcome.body_size), (6_000, len as i64));
    }
}

#[tokio::test]
async fn large_body_is_read_in_one_member_or_several() {
    let body: String = (0..6_000).map(|n| format!("metric{{id=\"{n:0>300}\"}} {n}\n")).collect();

    for member_len in [body.len(), body.len() / 2] {
        let members: Vec<Bytes> = body.as_bytes().chunks(member_len).map(gzip).collect();
        let server = Server::start(move |_| gzipped(ChunkedBody::new(members.clone(), BodyEnd::End))).await;
        let mut scraper = Scraper::new();
        scraper.options.limit = BodyLimit::new(0, 4 << 20);
        scraper.options.max_memory = usize::MAX;

        let outcome = scraper.scrape(&server).await;

        assert_eq!(values(&outcome), Vec::from_iter((0..6_000).map(f64::from)));
        assert_eq!(outcome.body_size, body.len() as i64);
    }
}

#[tokio::test]
async fn corrupt_gzip_fails_only_that_scrape() {
    let compressed = gzip(&b"a 1\n".repeat(1000));
    let truncated = compressed.slice(..compressed.len() - 3);
    let server = Server::start(move |_| gzipped(ChunkedBody::new([truncated.clone()], BodyEnd::End))).await;
    let mut scraper = Scraper::new();
    assert_eq!(scraper.scrape_error(&server).await, "gzip: unexpected end of the body");
    let plain =
        Server::start(|_| gzipped(ChunkedBody::new([Bytes::from_static(b"a 1\n")], BodyEnd::End))).await;
    assert_eq!(scraper.scrape_error(&plain).await, "gzip: invalid header");
    let good = Server::start(|_| gzipped(ChunkedBody::new([gzip(b"a 1\n")], BodyEnd::End))).await;
    assert_eq!(values(&scraper.scrape(&good).await), [1.0]);
}

#[tokio::test]
async fn non_200_status_fails_scrape() {
    for (status, status_text) in [
        (500, "500 Internal Server Error"),
        (404, "404 Not Found"),
        (204, "204 No Content"),
        (302, "302 Found"),
    ] {
        let server = Server::start(move |_| {
            let mut response = text("a 1\n");
            *response.status_mut() = StatusCode::from_u16(status).unwrap();
            response
        })
        .await;
        let outcome = Scraper::new().scrape(&server).await;
        assert_eq!(
            outcome.result.unwrap_err().to_string(),
            format!("server returned HTTP status {status_text}")
        );
        assert_eq!((outcome.body_size, outcome.counts), (0, SampleCounts::default()));
    }
}

#[tokio::test]
async fn invalid_body_fails_scrape_and_keeps_series_cache() {
    let mut scraper = Scraper::new();
    let good = Server::start(|_| text("a 1\nb 2\n")).await;
    let layout = scraper.scrape(&good).await.result.unwrap().batches.remove(0).layout;
    let garbage = Server::start(|_| text(&b"a 1\nx 2\n<html>\xff\n"[..])).await;
    let outcome = scraper.scrape(&garbage).await;
    assert_eq!((outcome.counts.scraped, outcome.body_size), (2, 16));
    assert_eq!(
        outcome.result.unwrap_err().to_string(),
        "failed to parse the response: line 3: expected a metric name, `{` or `#` in \"<html>\\xff\""
    );
    let again = scraper.scrape(&good).await.result.unwrap();
    assert!(Arc::ptr_eq(&again.batches[0].layout, &layout));
}

#[tokio::test]
async fn non_http_response_fails_scrape() {
    let server = Server::raw(b"SSH-2.0-OpenSSH_9.6\r\n").await;
    assert!(!Scraper::new().scrape_error(&server).await.is_empty());
}

#[tokio::test]
async fn content_type_is_ignored_for_empty_body() {
    let html = |body: &'static str| {
        Server::start(move |_| {
            let mut response = text(body);
            response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static("text/html"));
            response
        })
    };
    let mut scraper = Scraper::new();
    assert_eq!(values(&scraper.scrape(&html("a 1\n").await).await), [1.0], "the fallback format applies");
    scraper.options.fallback = None;
    let error = scraper.scrape_error(&html("a 1\n").await).await;
    assert_eq!(
        error,
        "received unsupported Content-Type \"text/html\" and no fallback_scrape_protocol specified for target"
    );
    assert!(scraper.scrape(&html("").await).await.result.is_ok());
    let open_metrics = |body: &'static str| {
        Server::start(move |_| {
            let mut response = text(body);
            response.headers_mut().insert(
                header::CONTENT_TYPE,
                HeaderValue::from_static("application/openmetrics-text; version=1.0.0"),
            );
            response
        })
    };
    assert_eq!(values(&scraper.scrape(&open_metrics("a 1\n# EOF\n").await).await), [1.0]);
    let error = scraper.scrape_error(&open_metrics("a 1\n").await).await;
    assert!(error.contains("failed to parse"), "{error}");
}

#[tokio::test]
async fn unsupported_encoding_is_reported_on_parse_error() {
    let encoded = |encoding: &'static str, body: &'static [u8]| {
        Server::start(move |_| {
            let mut response = text(body);
            response.headers_mut().insert(header::CONTENT_ENCODING, HeaderValue::from_static(encoding));
            response
        })
    };
    for encoding in ["zstd", "deflate", "br", "GZIP", "gzip, zstd", "identity", "utf-8", ""] {
        let outcome = Scraper::new().scrape(&encoded(encoding, b"a 1\n").await).await;
        assert_eq!(
            values(&outcome),
            [1.0],
            "as in Prometheus, the encoding of a plain text body is ignored: {encoding:?}"
        );
    }
    for encoding in ["zstd", "GZIP", "gzip, zstd"] {
        let error = Scraper::new().scrape_error(&encoded(encoding, b"\x28\xb5\x2f\xfd\x00").await).await;
        assert_eq!(error, format!("unsupported Content-Encoding {encoding:?}"));
    }
}

#[tokio::test]
async fn body_limit_applies_after_decoding() {
    let plain = Server::start(|_| text("metric_a 1\nmetric_b 2\n")).await;
    let compressed =
        Server::start(|_| gzipped(ChunkedBody::new([gzip(b"metric_a 1\nmetric_b 2\n")], BodyEnd::End))).await;
    let mut scraper = Scraper::new();
    for server in [&plain, &compressed] {
        scraper.options.limit = BodyLimit::new(22, LIMIT);
        let outcome = scraper.scrape(server).await;
        assert_eq!(outcome.body_size, -1);
        assert_eq!(
            outcome.result.unwrap_err().to_string(),
            "body size limit exceeded: 22 bytes or more (body_size_limit)"
        );
        scraper.options.limit = BodyLimit::new(23, LIMIT);
        assert_eq!(values(&scraper.scrape(server).await), [1.0, 2.0]);
    }
    assert_eq!(BodyLimit::new(LIMIT + 1, LIMIT).option, "--scrape.max-body-size");
}

#[tokio::test]
async fn endless_bodies_and_gzip_bombs_stop_at_limit() {
    let line = Bytes::from("a_rather_long_metric_name_that_comes_again_and_again 1\n".repeat(100));
    let endless =
        Server::start(move |_| text("").map(|_| ChunkedBody::new([], BodyEnd::Repeat(line.clone())))).await;
    let bomb = gzip(&b"# comment\n".repeat(300_000));
    assert!(bomb.len() < 60_000, "the compressed body must be small");
    let bomb = Server::start(move |_| gzipped(ChunkedBody::new([bomb.clone()], BodyEnd::End))).await;
    let one_line = Server::start(|_| {
        text("").map(|_| ChunkedBody::new([], BodyEnd::Repeat(Bytes::from(vec![b'x'; 10_000]))))
    })
    .await;
    // Endless empty deflate blocks are input that produces no output.
    let start = Bytes::from_static(&[0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 0]);
    let empty_blocks = Bytes::from([0, 0, 0, 0xff, 0xff].repeat(1000));
    let no_output = Server::start(move |_| {
        gzipped(ChunkedBody::new([start.clone()], BodyEnd::Repeat(empty_blocks.clone())))
    })
    .await;
    for server in [&endless, &bomb, &no_output] {
        let error = Scraper::new().scrape_error(server).await;
        assert_eq!(error, "body size limit exceeded: 131072 bytes or more (--scrape.max-body-size)");
    }
    assert!(Scraper::new().scrape_error(&one_line).await.contains("body size limit exceeded"));
}

/// Returns a response whose head has already arrived, so that a short timeout can expire only in its body.
struct StartedResponse(Mutex<Option<ResponseFuture<'static>>>);

impl StartedResponse {
    async fn of(server: &Server) -> Self {
        let request = http::Request::get(format!("http://{}/", server.address)).body(Full::default());
        let response = SimpleTransport.send(request.unwrap()).await;
        Self(Mutex::new(Some(Box::pin(std::future::ready(response)))))
    }
}

impl Transport for StartedResponse {
    fn send(&self, _: http::Request<Full<Bytes>>) -> ResponseFuture<'_> {
        self.0.lock().unwrap().take().unwrap()
    }
}

#[tokio::test]
async fn timeout_covers_whole_scrape() {
    let hanging_server = |chunks: Vec<Bytes>| {
        Server::start(move |_| text("").map(|_| ChunkedBody::new(chunks.clone(), BodyEnd::Hang)))
    };
    let empty = hanging_server(vec![]).await;
    let partial = hanging_server(vec![Bytes::from_static(b"a 1\n")]).await;
    let endless = Server::start(|_| {
        text("").map(|_| ChunkedBody::new([], BodyEnd::Repeat(Bytes::from_static(b"#\n"))))
    })
    .await;

    let mut scraper = Scraper::new();
    scraper.options.timeout = Duration::from_millis(40);
    scraper.options.limit = BodyLimit::new(0, u64::MAX);
    for server in [empty, partial, endless] {
        let transport = StartedResponse::of(&server).await;
        let start = Instant::now();
        let error = scraper.scrape_with(&transport, &server).await.result.expect_err("the scrape must fail");

        assert_eq!(error.to_string(), "scrape timed out after 40ms (scrape_timeout)");
        assert!(start.elapsed() >= Duration::from_millis(40));
    }
}

#[tokio::test(start_paused = true)]
async fn timeout_does_not_include_the_parsing() {
    // The scrape yields twice while it parses this body, which arrives in one piece.
    let comment = format!("#{}\n", "x".repeat(1023));
    let content = comment.repeat(2 * YIELD_AFTER_BYTES as usize / 1024) + "a 1\n";
    let response = text("").map(|_| Bytes::from(content).into());
    let transport = StartedResponse(Mutex::new(Some(Box::pin(std::future::ready(Ok(response))))));
    let server = Server::start(|_| text("")).await;

    let mut scraper = Scraper::new();
    scraper.options.limit = BodyLimit::new(0, u64::MAX);
    let timeout = scraper.options.timeout;

    // The node runs other tasks for longer than the timeout whenever the scrape yields.
    let overload = async {
        loop {
            tokio::time::advance(2 * timeout).await;
        }
    };

    let started = Instant::now();
    let outcome = tokio::select! {
        biased;
        outcome = scraper.scrape_with(&transport, &server) => outcome,
        () = overload => unreachable!("the overload does not end"),
    };

    assert!(started.elapsed() > timeout);
    assert_eq!(values(&outcome), [1.0]);
}

#[tokio::test]
async fn broken_connection_fails_scrape() {
    let server =
        Server::raw(b"HTTP/1.1 200 OK\r\ncontent-type: text/plain\r\ncontent-length: 100\r\n\r\na 1\n").await;
    let error = Scraper::new().scrape_error(&server).await;
    assert!(error.starts_with("failed to read the response body: "), "{error}");
}

#[tokio::test]
async fn refused_connection_fails_scrape() {
    let server = Server::start(|_| text("a 1\n")).await;
    let mut scraper = Scraper::new();
    scraper.scrape(&server).await.result.unwrap();
    server.stop().await;
    let error = scraper.scrape_error(&server).await;
    assert!(error.contains("refused"), "{error}");
}
