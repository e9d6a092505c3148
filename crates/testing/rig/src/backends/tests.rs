//! Checks that a mock enforces its row. Otherwise, the tests of the recipes could not fail.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use hyper_util::client::legacy::Client;
use hyper_util::rt::TokioExecutor;
use otlp::{MetricKind, PartialSuccess, RequestWriter, Temporality};
use parking_lot::Mutex;
use prost::Message as _;
use proto::prometheus::{Label, Sample, TimeSeries, WriteRequest};

use super::credentials::{ACCESS_TOKEN, AWS_KEY_ID, AWS_SESSION_TOKEN, SECRET};
use super::{BackendMock, PROFILES, Profile, Quota, RejectionCause, Store, items};

/// The first intake of a backend, and the number of items that it has stored.
struct Fixture {
    mock: BackendMock,
    url: String,
    headers: Vec<(&'static str, String)>,
    stored: Arc<Mutex<u64>>,
}

impl Fixture {
    async fn start(name: &str, headers: Vec<(&'static str, String)>) -> Self {
        let profile: Profile = PROFILES.into_iter().find(|profile| profile.name == name).unwrap();
        let stored = Arc::new(Mutex::new(0));

        let counter = Arc::clone(&stored);
        let store: Store = Box::new(move |protocol, request: &[u8]| {
            *counter.lock() += items::count(protocol, request)?;
            Ok(())
        });
        let mock = BackendMock::start(profile, store).await.unwrap();

        Self { url: mock.url_prefix() + profile.intakes[0].url, mock, headers, stored }
    }

    /// Returns the status and the body of the response, and the number of items that were stored.
    async fn post(&self, body: Vec<u8>) -> (u16, Bytes, u64) {
        let mut request = http::Request::post(&self.url);
        for (name, value) in &self.headers {
            request = request.header(*name, value);
        }

        let client = Client::builder(TokioExecutor::new()).build_http();
        let response = client.request(request.body(Full::new(Bytes::from(body))).unwrap()).await.unwrap();

        let status = response.status().as_u16();
        let body = response.into_body().collect().await.unwrap().to_bytes();
        (status, body, std::mem::take(&mut *self.stored.lock()))
    }
}

fn signed_for(service: &str) -> Vec<(&'static str, String)> {
    let signature =
        format!("AWS4-HMAC-SHA256 Credential={AWS_KEY_ID}/20270101/us-east-1/{service}/aws4_request");

    vec![("authorization", signature), ("x-amz-security-token", AWS_SESSION_TOKEN.to_owned())]
}

fn snappy(mut headers: Vec<(&'static str, String)>) -> Vec<(&'static str, String)> {
    headers.push(("content-encoding", "snappy".to_owned()));
    headers
}

/// Encodes one sample for each label value and timestamp.
fn samples(samples: &[(&str, i64)]) -> Vec<u8> {
    let series = samples.iter().map(|&(text, timestamp)| TimeSeries {
        labels: [("__name__", "m"), ("text", text)]
            .map(|(name, value)| Label { name: name.to_owned(), value: value.to_owned() })
            .to_vec(),
        samples: vec![Sample { value: 1.0, timestamp }],
        ..TimeSeries::default()
    });
    let request = WriteRequest { timeseries: series.collect(), metadata: Vec::new() };

    snap::raw::Encoder::new().compress_vec(&request.encode_to_vec()).unwrap()
}

/// Encodes a counter without a start time, with one point for each attribute value.
fn points(resource: &[&str], temporality: Temporality, texts: &[&str]) -> Vec<u8> {
    let mut request = Vec::new();
    RequestWriter::new(&mut request).resource_group(|group| {
        group.resource(|writer| resource.iter().for_each(|key| writer.attribute(key, &"value".into())));
        group.scope_group(|group| {
            group.metric(|metric| {
                metric.name("m");
                metric.data(MetricKind::Sum, |data| {
                    data.temporality(temporality);
                    data.monotonic();
                    for &text in texts {
                        data.number_point(|point| {
                            point.time(1);
                            point.attribute("text", &text.into());
                        });
                    }
                });
            });
        });
    });
    request
}

#[tokio::test]
async fn wrong_url_or_signing_service_stores_nothing() {
    let name = "Amazon Managed Service for Prometheus";
    let mut fixture = Fixture::start(name, snappy(signed_for("xray"))).await;
    assert!(matches!(fixture.post(samples(&[("a", 1)])).await, (403, _, 0)));

    fixture.headers = snappy(signed_for("aps"));
    assert!(matches!(fixture.post(samples(&[("a", 1)])).await, (204, _, 1)));

    fixture.url = fixture.url.replace("us-east-1", "us-east-2");
    assert!(matches!(fixture.post(samples(&[("a", 1)])).await, (404, _, 0)));

    let expected = BTreeMap::from([(RejectionCause::Url, 1), (RejectionCause::Credentials, 1)]);
    assert_eq!(fixture.mock.violations().rejected_requests, expected);
}

#[tokio::test]
async fn partial_write_stores_valid_samples_and_detects_a_resend() {
    let fixture =
        Fixture::start("Mimir and Loki", snappy(vec![("x-scope-orgid", "production".into())])).await;
    let request = samples(&[("a", 1), (&"x".repeat(2049), 1), (&"x".repeat(2048), 1)]);

    for resent in [0, 1] {
        assert!(matches!(fixture.post(request.clone()).await, (400, _, 2)));

        let violations = fixture.mock.violations();
        assert_eq!((violations.invalid_items["m"], violations.resent_invalid_items), (1, resent));
    }
}

#[tokio::test]
async fn samples_out_of_order_are_counted_in_the_text() {
    let fixture = Fixture::start("Thanos", snappy(vec![("thanos-tenant", "production".into())])).await;
    assert!(matches!(fixture.post(samples(&[("a", 5)])).await, (204, _, 1)));

    let (status, text, stored) = fixture.post(samples(&[("a", 4), ("b", 3), ("b", 2)])).await;
    assert_eq!((status, stored), (409, 1));
    assert!(text.ends_with(b"add 2 samples: out of order sample"), "{text:?}");
}

#[tokio::test]
async fn limits_reject_the_whole_request() {
    let fixture = Fixture::start("Amazon CloudWatch", signed_for("monitoring")).await;
    let request = |count| points(&[], Temporality::DELTA, &vec!["a"; count]);

    assert!(matches!(fixture.post(request(1000)).await, (200, _, 1000)));
    assert!(matches!(fixture.post(request(1001)).await, (400, _, 0)));

    let large = "x".repeat(30_000);
    assert!(matches!(
        fixture.post(points(&[], Temporality::DELTA, &[large.as_str(); 34])).await,
        (400, _, 0)
    ));

    fixture.mock.set_quota(Quota::Exhausted);
    assert!(matches!(fixture.post(request(1)).await, (429, _, 0)));

    let expected = BTreeMap::from([(RejectionCause::Size, 2), (RejectionCause::Rate, 1)]);
    assert_eq!(fixture.mock.violations().rejected_requests, expected);
}

#[tokio::test]
async fn partial_success_counts_the_invalid_points() {
    let fixture = Fixture::start("Amazon CloudWatch", signed_for("monitoring")).await;

    let request = points(&[], Temporality::DELTA, &["a", &"x".repeat(40_000), "b"]);
    let (status, body, stored) = fixture.post(request).await;

    assert_eq!((status, PartialSuccess::from_response(&body).rejected_items, stored), (200, 1, 2));
}

#[tokio::test]
async fn datadog_requires_deltas() {
    let fixture = Fixture::start("Datadog", vec![("dd-api-key", SECRET.to_owned())]).await;

    assert!(matches!(fixture.post(points(&[], Temporality::DELTA, &["a"])).await, (200, _, 1)));
    assert!(matches!(fixture.post(points(&[], Temporality::CUMULATIVE, &["a"])).await, (400, _, 0)));
}

#[tokio::test]
async fn google_requires_resource_attributes_and_start_times() {
    let fixture =
        Fixture::start("Google Cloud", vec![("authorization", format!("Bearer {ACCESS_TOKEN}"))]).await;
    let complete = ["gcp.project_id", "cloud.region", "k8s.pod.name"];

    assert!(matches!(fixture.post(points(&complete, Temporality::DELTA, &["a"])).await, (200, _, 1)));
    assert!(matches!(fixture.post(points(&complete, Temporality::CUMULATIVE, &["a"])).await, (400, _, 0)));

    for missing in complete {
        let resource: Vec<&str> = complete.into_iter().filter(|key| *key != missing).collect();
        let response = fixture.post(points(&resource, Temporality::DELTA, &["a"])).await;

        assert!(matches!(response, (400, _, 0)), "{missing}: {response:?}");
    }
}
