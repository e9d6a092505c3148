//! The endpoint over real HTTP/1.1 on loopback, with an implementation of [`Post`] as a component would write
//! one.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use crate::receiver::{Target, config, decode};
use bytes::Bytes;
use http::{HeaderMap, Method, Request, StatusCode, header};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper_util::client::legacy::{Client, connect::HttpConnector};
use hyper_util::rt::TokioExecutor;
use parking_lot::Mutex;
use prometheus::Registry;
use remote_write::{Delivery, EXCERPT_BYTES, Metrics, Post, PostError, Response};
use tokio::net::{TcpListener, TcpSocket};
use tokio::runtime::Handle;

/// A client without authentication.
struct HttpClient {
    client: Client<HttpConnector, Full<Bytes>>,
    url: String,
}

impl Post for HttpClient {
    async fn post(&self, headers: HeaderMap, body: Bytes) -> Result<Response, PostError> {
        let error = |error: &dyn std::error::Error| PostError(error.to_string().into());
        let mut request = Request::new(Full::new(body));
        *request.method_mut() = Method::POST;
        *request.uri_mut() = self.url.parse().map_err(|e: http::uri::InvalidUri| error(&e))?;
        *request.headers_mut() = headers;
        let response = self.client.request(request).await.map_err(|e| error(&e))?;
        let retry_after =
            response.headers().get(header::RETRY_AFTER).and_then(|value| value.to_str().ok()).map(Into::into);
        let status = response.status().as_u16();
        let written = remote_write::written(response.headers());
        let body = Limited::new(response.into_body(), 64 * EXCERPT_BYTES)
            .collect()
            .await
            .map(|body| body.to_bytes())
            .unwrap_or_default();
        Ok(Response {
            status,
            retry_after,
            written,
            body_excerpt: String::from_utf8_lossy(&body[..body.len().min(EXCERPT_BYTES)]).into(),
        })
    }
}

type ReceivedRequests = Arc<Mutex<Vec<(StatusCode, HeaderMap, Bytes)>>>;

/// Responds to every third request with 503, and to every fifth with 400.
async fn respond(
    request: Request<Incoming>,
    received: ReceivedRequests,
) -> Result<http::Response<Full<Bytes>>, Infallible> {
    let (parts, body) = request.into_parts();
    let body = body.collect().await.map(|body| body.to_bytes()).unwrap_or_default();
    let mut received = received.lock();
    let (status, text) = match received.len() + 1 {
        n if n % 3 == 0 => (StatusCode::SERVICE_UNAVAILABLE, "later"),
        n if n % 5 == 0 => (StatusCode::BAD_REQUEST, "too old (err-mimir-sample-timestamp-too-old)"),
        _ => (StatusCode::NO_CONTENT, ""),
    };
    received.push((status, parts.headers, body));
    let mut response = http::Response::new(Full::from(text));
    *response.status_mut() = status;
    Ok(response)
}

/// Starts a receiver on an ephemeral port.
async fn serve(received: ReceivedRequests) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(testkit::server::serve(listener, move |request| respond(request, received.clone())));
    address
}

#[tokio::test]
async fn only_rejected_requests_are_lost_over_real_connection() {
    let received = ReceivedRequests::default();
    let address = serve(received.clone()).await;
    let post = HttpClient {
        client: Client::builder(TokioExecutor::new()).build_http(),
        url: format!("http://{address}/api/v1/push"),
    };
    let metrics = Metrics::register(&Registry::new()).unwrap();
    let delivery = Delivery::start(
        config(|config| config.queue.max_samples_per_send = 100),
        post,
        &metrics,
        &Handle::current(),
    )
    .unwrap();
    let target = Target::new(1, 100);
    for scrape in 0..10 {
        delivery.consumer().consume(target.batch(scrape));
    }
    assert_eq!(delivery.shutdown(Duration::from_secs(20)).await.lost, 0);

    let received = received.lock();
    let with_status = |status: StatusCode| received.iter().filter(move |entry| entry.0 == status);
    assert!(with_status(StatusCode::SERVICE_UNAVAILABLE).count() >= 3);
    let scrape_of = |body: &Bytes| decode(body)[0].1 - crate::receiver::NOW;
    let resolved: Vec<i64> = received
        .iter()
        .filter(|entry| entry.0 != StatusCode::SERVICE_UNAVAILABLE)
        .map(|entry| scrape_of(&entry.2))
        .collect();
    assert_eq!(resolved, (0..10).collect::<Vec<i64>>(), "each scrape got one final response, in order");
    assert!(with_status(StatusCode::BAD_REQUEST).count() >= 1);
    for (_, headers, body) in with_status(StatusCode::NO_CONTENT) {
        assert_eq!(headers.get("x-prometheus-remote-write-version").unwrap(), "0.1.0");
        assert_eq!(headers.get("content-length").unwrap().to_str().unwrap(), body.len().to_string());
        assert_eq!(decode(body), target.samples(scrape_of(body)));
    }
}

#[tokio::test]
async fn unreachable_receiver_is_retried_until_deadline() {
    // A socket that is only bound refuses connections, and keeps other tests from getting the port.
    let closed = TcpSocket::new_v4().unwrap();
    closed.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let port = closed.local_addr().unwrap().port();

    let post = HttpClient {
        client: Client::builder(TokioExecutor::new()).build_http(),
        url: format!("http://127.0.0.1:{port}/"),
    };
    let metrics = Metrics::register(&Registry::new()).unwrap();
    let delivery = Delivery::start(config(|_| {}), post, &metrics, &Handle::current()).unwrap();
    delivery.consumer().consume(Target::new(1, 10).batch(0));
    assert_eq!(delivery.shutdown(Duration::from_millis(200)).await.lost, 10);
}
