//! The remote-write receiver over real HTTP, with requests that a sender encodes.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, Request, StatusCode};
use http_body_util::{BodyExt as _, Full};
use hyper_util::client::legacy::Client;
use hyper_util::rt::TokioExecutor;
use loadtest::receiver::{
    FaultDuration, InjectedFailure, Receiver, ReceiverTotals, Sink, WriteHandler, WriteRejection, wire,
};
use parking_lot::Mutex;
use prost::Message as _;
use proto::prometheus::{Label, Sample, TimeSeries, WriteRequest};

const HEADERS: [(&str, &str); 2] =
    [("content-encoding", "snappy"), ("content-type", "application/x-protobuf")];

fn request(series: usize, samples: usize) -> WriteRequest {
    let label = |name: &str, value: String| Label { name: name.into(), value };
    let time_series = |s: usize| TimeSeries {
        labels: vec![label("__name__", "up".into()), label("instance", format!("target-{s}"))],
        samples: (0..samples).map(|i| Sample { value: i as f64, timestamp: 1000 + i as i64 }).collect(),
        ..TimeSeries::default()
    };
    WriteRequest { timeseries: (0..series).map(time_series).collect(), ..WriteRequest::default() }
}

fn compress(bytes: &[u8]) -> Vec<u8> {
    snap::raw::Encoder::new().compress_vec(bytes).unwrap()
}

async fn post(
    receiver: &Receiver,
    body: Vec<u8>,
    headers: &[(&str, &str)],
) -> (StatusCode, HeaderMap, String) {
    let client = Client::builder(TokioExecutor::new()).build_http::<Full<Bytes>>();
    let mut request = Request::post(receiver.url());
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    let (parts, body) = client.request(request.body(Full::from(body)).unwrap()).await.unwrap().into_parts();
    let body = body.collect().await.unwrap().to_bytes();
    (parts.status, parts.headers, String::from_utf8(body.to_vec()).unwrap())
}

/// Records every request.
#[derive(Default)]
struct Recorder(Mutex<Vec<(Vec<u8>, i64)>>);

impl WriteHandler for Recorder {
    fn accept(&self, request: &[u8], arrival_ms: i64) -> Result<wire::RequestCounts, WriteRejection> {
        self.0.lock().push((request.to_vec(), arrival_ms));
        Ok(wire::count(request)?)
    }
}

#[tokio::test]
async fn sink_counts_requests_samples_and_bytes() {
    let receiver = Receiver::start(Arc::new(Sink)).await.unwrap();
    let plain = request(3, 5).encode_to_vec();
    let compressed = compress(&plain);
    let (status, _, body) = post(&receiver, compressed.clone(), &HEADERS).await;
    assert_eq!((status, body.as_str()), (StatusCode::NO_CONTENT, ""));
    let expected = ReceiverTotals {
        requests: 1,
        accepted: 1,
        wire_bytes: compressed.len() as u64,
        decoded_bytes: plain.len() as u64,
        series: 3,
        samples: 15,
        histograms: 0,
    };
    assert_eq!(receiver.received(), expected);
}

#[tokio::test]
async fn handler_receives_the_exact_request_bytes() {
    let recorder = Arc::new(Recorder::default());
    let receiver = Receiver::start(recorder.clone()).await.unwrap();
    // The second request is shorter, which detects leftovers from the first in the buffer.
    let bodies = [request(50, 2).encode_to_vec(), request(1, 1).encode_to_vec()];
    for body in &bodies {
        assert_eq!(post(&receiver, compress(body), &HEADERS).await.0, StatusCode::NO_CONTENT);
    }
    let recorded = recorder.0.lock();
    assert!(recorded.iter().map(|(b, _)| b).eq(&bodies));
    assert!(
        recorded[0].1 > 1_600_000_000_000 && recorded[0].1 <= recorded[1].1,
        "arrival in Unix milliseconds"
    );
}

#[tokio::test]
async fn oversized_declared_length_is_rejected_before_allocation() {
    let receiver = Receiver::start(Arc::new(Sink)).await.unwrap();
    // A snappy block that declares 4 GiB - 1 and holds one byte.
    let oversized_block = vec![0xff, 0xff, 0xff, 0xff, 0x0f, 0x00, b'x'];
    let (status, _, body) = post(&receiver, oversized_block, &HEADERS).await;
    assert_eq!(status, StatusCode::BAD_REQUEST);
    assert!(body.contains("declares 4294967295 bytes"), "{body}");
}

#[tokio::test]
async fn malformed_request_is_rejected_with_the_reason() {
    let receiver = Receiver::start(Arc::new(Sink)).await.unwrap();
    let (status, _, body) = post(&receiver, compress(&[0xff; 16]), &HEADERS).await;
    assert_eq!(status, StatusCode::BAD_REQUEST);
    assert!(body.contains("not a remote write 1.0 request"), "{body}");
    let (status, _, body) = post(&receiver, vec![5, 0x80], &HEADERS).await;
    assert_eq!(status, StatusCode::BAD_REQUEST);
    assert!(body.contains("snappy"), "{body}");
    assert_eq!((receiver.received().requests, receiver.received().accepted), (2, 0));
}

#[tokio::test]
async fn zstd_is_accepted_up_to_the_size_limit() {
    let receiver = Receiver::start(Arc::new(Sink)).await.unwrap();
    let headers = [("content-encoding", "zstd"), HEADERS[1]];

    for (text, status) in [
        (request(1, 1).encode_to_vec(), StatusCode::NO_CONTENT),
        (vec![0; 33 << 20], StatusCode::BAD_REQUEST),
    ] {
        let body = zstd::bulk::compress(&text, 1).unwrap();
        assert_eq!(post(&receiver, body, &headers).await.0, status);
    }
    assert_eq!(receiver.received().samples, 1);
}

#[tokio::test]
async fn wrong_headers_and_paths_are_rejected() {
    let receiver = Receiver::start(Arc::new(Sink)).await.unwrap();
    let body = || compress(&request(1, 1).encode_to_vec());
    let v2 = ("content-type", "application/x-protobuf;proto=io.prometheus.write.v2.Request");
    for headers in
        [&HEADERS[..1], &HEADERS[1..], &[HEADERS[0], v2], &[("content-encoding", "gzip"), HEADERS[1]]]
    {
        assert_eq!(
            post(&receiver, body(), headers).await.0,
            StatusCode::UNSUPPORTED_MEDIA_TYPE,
            "{headers:?}"
        );
    }
    let client = Client::builder(TokioExecutor::new()).build_http::<Full<Bytes>>();
    let get = |url: String| client.get(url.parse().unwrap());
    assert_eq!(get(receiver.url()).await.unwrap().status(), StatusCode::METHOD_NOT_ALLOWED);
    assert_eq!(get(format!("http://{}/", receiver.address())).await.unwrap().status(), StatusCode::NOT_FOUND);
}

#[tokio::test]
async fn injected_failure_stores_nothing_and_expires() {
    let receiver = Receiver::start(Arc::new(Sink)).await.unwrap();
    receiver.faults().fail(
        InjectedFailure { status: 429, retry_after: Some(Duration::from_secs(2)) },
        FaultDuration::Requests(1),
    );
    let body = || compress(&request(1, 1).encode_to_vec());
    let (status, headers, _) = post(&receiver, body(), &HEADERS).await;
    assert_eq!((status, headers["retry-after"].to_str().unwrap()), (StatusCode::TOO_MANY_REQUESTS, "2"));
    assert_eq!(receiver.received().samples, 0);
    assert_eq!(post(&receiver, body(), &HEADERS).await.0, StatusCode::NO_CONTENT);
    assert_eq!(receiver.responses().iter().map(|a| a.status).collect::<Vec<_>>(), [429, 204]);
}

#[tokio::test]
async fn delayed_response_still_accepts_the_request() {
    let recorder = Arc::new(Recorder::default());
    let receiver = Receiver::start(recorder.clone()).await.unwrap();
    receiver.faults().delay(Duration::from_secs(600));
    let body = compress(&request(1, 1).encode_to_vec());
    let pending = post(&receiver, body, &HEADERS);
    tokio::pin!(pending);
    while recorder.0.lock().is_empty() {
        tokio::select! {
            response = &mut pending => panic!("responded without the delay: {response:?}"),
            () = tokio::task::yield_now() => {}
        }
    }
}

#[tokio::test]
async fn suspended_receiver_resumes_on_the_same_address() {
    let receiver = Receiver::start(Arc::new(Sink)).await.unwrap();
    let address = receiver.address();
    receiver.suspend().await.unwrap();
    receiver.suspend().await.unwrap();
    assert!(tokio::net::TcpStream::connect(address).await.is_err());
    receiver.open().await.unwrap();
    let (status, ..) = post(&receiver, compress(&request(1, 1).encode_to_vec()), &HEADERS).await;
    assert_eq!((status, receiver.address()), (StatusCode::NO_CONTENT, address));
}
