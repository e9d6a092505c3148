//! Tests format negotiation and per-target histogram settings.

use prost::Message;
use proto::client::{BucketSpan, Histogram, Metric, MetricFamily, MetricType};

use super::*;
use crate::series::HistogramForms;
use crate::settings::{Rules, ScrapeProtocol};

const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";
pub(super) const PROTOBUF: &str =
    "application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; encoding=delimited";

/// Responds like a client library, in the most preferred format of the request.
fn client_library(request: &Request<Incoming>) -> MockResponse {
    let accept = request.headers()[header::ACCEPT].to_str().unwrap();
    let first = accept.split(',').next().unwrap();
    if first.contains("protobuf") {
        MockResponse::Typed(PROTOBUF, histogram())
    } else if first.contains("openmetrics") {
        MockResponse::Typed(
            OPEN_METRICS,
            b"# TYPE h histogram\nh_bucket{le=\"+Inf\"} 2\nh_sum 3\nh_count 2\n# EOF\n".to_vec(),
        )
    } else {
        respond("# TYPE h histogram\nh_bucket{le=\"+Inf\"} 2\nh_sum 3\nh_count 2\n")
    }
}

/// Two observations in one bucket.
fn histogram() -> Vec<u8> {
    histogram_with_count(2)
}

/// The same buckets with any count.
pub(super) fn histogram_with_count(sample_count: u64) -> Vec<u8> {
    let histogram = Histogram {
        sample_count,
        sample_sum: 3.0,
        positive_span: vec![BucketSpan { offset: 0, length: 1 }],
        positive_delta: vec![2],
        ..Histogram::default()
    };
    let family = MetricFamily {
        name: "h".to_owned(),
        r#type: MetricType::Histogram as i32,
        metric: vec![Metric { histogram: Some(histogram), ..Metric::default() }],
        ..MetricFamily::default()
    };
    family.encode_length_delimited_to_vec()
}

/// Returns the metric names in a job's first batch, and its number of native histograms.
async fn first_batch(config: Config, labels: &[(&str, &str)]) -> (String, usize) {
    let harness = Harness::new(config, client_library);
    harness
        .engine
        .set_targets(vec![[("__address__", "t")].into_iter().chain(labels.iter().copied()).collect()]);
    harness.advance_to(3.0).await;
    let batch = harness.sink.batches()[0].clone();
    let names: Vec<String> = batch.layout.iter().map(|series| series.metric_name().to_owned()).collect();
    (names.join(" "), batch.details.map_or(0, |details| details.histograms.len()))
}

#[tokio::test(start_paused = true)]
async fn target_responds_in_preferred_format() {
    let with_protocols =
        |protocols: &[ScrapeProtocol]| Config { scrape_protocols: protocols.to_vec(), ..config() };
    let classic = ("h_bucket h_sum h_count".to_owned(), 0);
    assert_eq!(first_batch(config(), &[]).await, classic);
    assert_eq!(first_batch(with_protocols(&[ScrapeProtocol::PrometheusText0_0_4]), &[]).await, classic);
    let mut proto_first =
        with_protocols(&[ScrapeProtocol::PrometheusProto, ScrapeProtocol::PrometheusText0_0_4]);
    assert_eq!(first_batch(proto_first.clone(), &[]).await, ("h_count h_sum h_bucket".to_owned(), 0));
    proto_first.rules.histograms.native = true;
    assert_eq!(first_batch(proto_first, &[]).await, ("h".to_owned(), 1));
}

#[tokio::test(start_paused = true)]
async fn target_overrides_job_histogram_settings() {
    let rules = Rules {
        histograms: HistogramForms { native: true, ..HistogramForms::default() },
        ..Rules::default()
    };
    let native = Config { rules, scrape_protocols: vec![ScrapeProtocol::PrometheusProto], ..config() };
    assert_eq!(first_batch(native.clone(), &[]).await, ("h".to_owned(), 1));
    assert_eq!(
        first_batch(native.clone(), &[("__scrape_native_histograms__", "false")]).await,
        ("h_count h_sum h_bucket".to_owned(), 0)
    );
    let convert = ("__convert_classic_histograms_to_nhcb__", "true");
    assert_eq!(first_batch(config(), &[convert]).await, ("h".to_owned(), 1));
    let both = [convert, ("__always_scrape_classic_histograms__", "true")];
    assert_eq!(first_batch(config(), &both).await, ("h_bucket h_sum h_count h".to_owned(), 1));
}

#[tokio::test(start_paused = true)]
async fn changing_histogram_form_marks_old_series_stale() {
    let harness = Harness::new(config(), client_library);
    harness.engine.set_targets(vec![target("t")]);
    harness.advance_to(3.0).await;
    harness.take_samples();
    let labels = [("__address__", "t"), ("__convert_classic_histograms_to_nhcb__", "true")];
    harness.engine.set_targets(vec![labels.into_iter().collect()]);
    harness.advance_to(13.0).await;
    let lines = harness.take_samples();
    assert!(lines.contains(&"h @12.5 3".to_owned()), "{lines:?}");
    assert!(lines.contains(&"up @12.5 1".to_owned()), "{lines:?}");
    assert_eq!(
        lines.iter().filter(|line| line.ends_with("stale")).count(),
        3,
        "the target is unchanged: {lines:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn bucket_limits_are_counted() {
    let histograms = HistogramForms { convert_classic: true, ..HistogramForms::default() };
    let rules = Rules { histograms, bucket_limit: 1, ..Rules::default() };
    let body = "# TYPE h histogram\nh_bucket{le=\"1\"} 1\nh_bucket{le=\"+Inf\"} 2\n";
    let harness = Harness::new(Config { rules, ..config() }, move |_| respond(body));
    harness.engine.set_targets(vec![target("t")]);
    harness.advance_to(3.0).await;
    assert_eq!(harness.deps.metrics.exceeded_bucket_limit.get(), 1);
    assert!(
        harness.status().last_error.starts_with("native_histogram_bucket_limit exceeded"),
        "{}",
        harness.status().last_error
    );
}

#[tokio::test(start_paused = true)]
async fn report_series_have_metadata_with_honor_metadata() {
    let metadata_count = async |honor_metadata| {
        let rules = Rules { honor_metadata, ..Rules::default() };
        let harness = Harness::new(Config { rules, ..config() }, |_| respond("# TYPE a gauge\na 1\n"));
        harness.engine.set_targets(vec![target("t")]);
        harness.advance_to(3.0).await;
        let batches = harness.sink.batches();
        batches
            .iter()
            .flat_map(|batch| batch.layout.iter())
            .filter(|series| series.metadata().is_some())
            .count()
    };
    assert_eq!((metadata_count(true).await, metadata_count(false).await), (6, 0));
}

#[tokio::test]
async fn failed_scrapes_are_written_to_failure_log() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("failures.log");
    // The timeout is generous enough for any machine. The first slot begins after a quarter of it.
    let config = Config {
        scrape_interval: Duration::from_secs(2),
        scrape_timeout: Duration::from_secs(2),
        failure_log: Some(path.clone()),
        ..config()
    };
    let harness = Harness::new(config.clone(), |_| MockResponse::Status(503));
    harness.engine.set_targets(vec![target("t")]);
    let line = loop {
        let text = std::fs::read_to_string(&path).unwrap_or_default();
        if let Some((line, _)) = text.split_once('\n') {
            break serde_json::from_str::<serde_json::Value>(line).unwrap();
        }
        tokio::time::sleep(Duration::from_millis(1)).await;
    };
    assert_eq!(
        (&line["msg"], &line["target"]),
        (&"server returned HTTP status 503 Service Unavailable".into(), &"http://t/metrics".into())
    );
    let missing_dir = Config { failure_log: Some(dir.path().join("none/failures.log")), ..config };
    let error = harness.engine.reload(missing_dir, None).unwrap_err().to_string();
    assert!(
        error.starts_with("cannot write scrape_failure_log_file") && error.contains("none/failures.log"),
        "{error}"
    );
}
