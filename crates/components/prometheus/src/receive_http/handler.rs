//! The request handler. Status codes match Prometheus (client_golang `exp/api/remote`, prometheus
//! `storage/remote/write_handler.go`).

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, UNIX_EPOCH};

use bytes::Bytes;
use http::header::{CONTENT_ENCODING, CONTENT_TYPE};
use http::{HeaderMap, HeaderName, HeaderValue, Method, Request, Response, StatusCode};
use model::Batch;
use model::flow::Consume as _;
use net::server::{Reply, RequestBody};
use push_source::{ACK_TIMEOUT, PendingRequest, RequestKey};
use push_source::{PushState, Rejection, WorkingMemory};

use super::ReceiveHttp;
use super::arguments::{MESSAGE_V1, MESSAGE_V2};
use super::decoder::{Compression, DecodedRequest, MAX_REQUEST_BYTES, Rejections, Version};
use super::deduplication::WrittenCounts;

/// The path of the write endpoint.
pub(super) const PATH: &str = "/api/v1/metrics/write";
/// That path as dskit names it in metrics.
pub(super) const ROUTE: &str = "api_v1_metrics_write";
/// The minimum interval between log messages about rejected series.
const LOG_INTERVAL: Duration = Duration::from_secs(10);
/// Why exemplars are dropped. As in Prometheus, they do not fail their request.
const INVALID_EXEMPLAR: &str =
    "exemplar labels exceed 128 characters or are not UTF-8, or the timestamp is in the future";

/// The header that senders add to retries (remote write 2.0, "Retries & Backoff").
const RETRY_ATTEMPT: HeaderName = HeaderName::from_static("retry-attempt");
const SAMPLES: HeaderName = HeaderName::from_static("x-prometheus-remote-write-samples-written");
const HISTOGRAMS: HeaderName = HeaderName::from_static("x-prometheus-remote-write-histograms-written");
const EXEMPLARS: HeaderName = HeaderName::from_static("x-prometheus-remote-write-exemplars-written");

/// Handles a request.
pub(super) async fn handle(server: Arc<PushState<ReceiveHttp>>, request: Request<RequestBody>) -> Reply {
    if request.uri().path() != PATH {
        return push_source::text_response(
            StatusCode::NOT_FOUND,
            &format!("not found; the only endpoint is {PATH}"),
        );
    }

    let result = write(&server, request).await;

    result.unwrap_or_else(|rejection| {
        server.push.metrics.rejected_requests.with_label_values(&[rejection.reason()]).inc();
        tracing::debug!(component_id = &*server.id, error = %rejection, "rejected a request");
        rejection.to_response()
    })
}

async fn write(
    server: &Arc<PushState<ReceiveHttp>>,
    request: Request<RequestBody>,
) -> Result<Reply, Rejection> {
    if request.method() != Method::POST {
        return Err(Rejection::MethodNotAllowed);
    }
    let version = version(request.headers())?;
    let component = &server.push;
    if !component.accepted_versions.load()[version as usize] {
        return Err(Rejection::Unsupported(format!(
            "the protobuf message {} is not accepted by this server",
            message(version)
        )));
    }
    let compression = compression(request.headers())?;
    server.check_capacity(())?; // before buffering the body
    let (head, body) = server.read(request, MAX_REQUEST_BYTES).await?;
    let key = component.request_cache.key(&body);
    if head.headers.contains_key(RETRY_ATTEMPT)
        && let Some(written) = component.request_cache.get(key)
    {
        component.metrics.duplicate_requests.inc();
        return Ok(write_response(version, written, "see the response to the first attempt for the reasons"));
    }
    let size = body.len();
    let forwarded = server.process(body, size, move |server, body| {
        decode_and_forward(server, body, RequestKey::new(key, &[]), compression, version)
    });
    let Forwarded { request, written, rejections, dropped_exemplars } = forwarded.await?;
    request.wait(ACK_TIMEOUT).await?;

    // A request is recorded only now, or the retry of lost data would be discarded as a duplicate.
    component.request_cache.insert(key, written);
    component.metrics.invalid_samples.inc_by(rejections.invalid_samples);
    component.metrics.dropped_exemplars.inc_by(dropped_exemplars);
    component.metrics.rejected_samples.inc_by(rejections.samples);
    if written.rejected.is_some() {
        component.metrics.rejected_requests.with_label_values(&["partial"]).inc();
    }
    if written.rejected.is_some() || dropped_exemplars > 0 {
        log_dropped_data(server, &rejections, dropped_exemplars);
    }

    Ok(write_response(version, written, &rejections.text()))
}

/// A request whose valid samples have been forwarded.
struct Forwarded {
    request: PendingRequest,
    written: WrittenCounts,
    rejections: Rejections,
    dropped_exemplars: u64,
}

/// Decodes a request and forwards all of its valid samples, or none if there is no capacity for them.
fn decode_and_forward(
    server: &PushState<ReceiveHttp>,
    body: &[u8],
    key: RequestKey,
    compression: Compression,
    version: Version,
) -> Result<Forwarded, Rejection> {
    let component = &server.push;
    let mut working = WorkingMemory::new(body.len());
    working.reserve(decoding_bytes(body, compression))?;
    let mut rejections = Rejections::default();
    let decoded = component.decoder.load().decode(body, compression, version, now_ms(), &mut rejections);
    let DecodedRequest { batches, samples, histograms, exemplars, dropped_exemplars } =
        decoded.map_err(|rejected| Rejection::Malformed(rejected.0))?;
    let request = server.forward((), key, |next, receipt| {
        batches.into_iter().for_each(|batch| next.consume(Batch { receipt: receipt.clone(), ..batch }));
    })?;

    let rejected = (rejections.count > 0).then_some(rejections.samples);
    let written = WrittenCounts { samples, histograms, exemplars, rejected };
    Ok(Forwarded { request, written, rejections, dropped_exemplars })
}

/// Estimates the memory for the decompressed message, its index and the resulting batches.
fn decoding_bytes(body: &[u8], compression: Compression) -> usize {
    let decompressed = match compression {
        // The decoder rejects an invalid or excessive length without allocating.
        Compression::Snappy => {
            snap::raw::decompress_len(body).ok().filter(|length| *length <= MAX_REQUEST_BYTES).unwrap_or(0)
        }
        // A zstd frame need not declare its size, so this assumes a high compression ratio.
        Compression::Zstd => body.len().saturating_mul(32).min(MAX_REQUEST_BYTES),
    };
    3 * decompressed
}

fn log_dropped_data(server: &PushState<ReceiveHttp>, rejections: &Rejections, dropped_exemplars: u64) {
    let now = now_ms() as u64;
    let last_logged_ms = &server.push.last_logged_ms;
    let last = last_logged_ms.load(Relaxed);
    let due = now.saturating_sub(last) >= LOG_INTERVAL.as_millis() as u64;
    if due && last_logged_ms.compare_exchange(last, now, Relaxed, Relaxed).is_ok() {
        tracing::warn!(
            component_id = &*server.id,
            rejections = rejections.count,
            samples = rejections.samples,
            exemplars = dropped_exemplars,
            reason = if rejections.count > 0 { rejections.text() } else { INVALID_EXEMPLAR.to_owned() },
            "dropped invalid data from a request"
        );
    }
}

/// Returns the compression of a request, by default Snappy. Prometheus accepts only Snappy; zstd is for this
/// collector and VictoriaMetrics senders.
fn compression(headers: &HeaderMap) -> Result<Compression, Rejection> {
    let mut encodings = headers.get_all(CONTENT_ENCODING).iter().map(|value| value.to_str().unwrap_or("?"));
    match (encodings.next().unwrap_or_default(), encodings.next()) {
        ("" | "snappy", None) => Ok(Compression::Snappy),
        ("zstd", None) => Ok(Compression::Zstd),
        (other, _) => Err(Rejection::Unsupported(format!(
            "{other} encoding (compression) is not accepted by this server; only snappy and zstd are acceptable"
        ))),
    }
}

/// Returns the protocol version from the content type, by default remote write 1.0.
fn version(headers: &HeaderMap) -> Result<Version, Rejection> {
    let Some(value) = headers.get(CONTENT_TYPE).filter(|value| !value.is_empty()) else {
        return Ok(Version::V1);
    };
    let value = value
        .to_str()
        .map_err(|_| Rejection::Unsupported("the content type is not valid ASCII".to_owned()))?
        .trim();
    let mut parts = value.split(';');
    let media = parts.next().unwrap_or_default();
    if media != "application/x-protobuf" {
        return Err(Rejection::Unsupported(format!(
            "expected application/x-protobuf as the first (media) part, got {value:?} content-type"
        )));
    }
    for part in parts {
        let (name, parameter_value) = part
            .split_once('=')
            .filter(|(_, parameter_value)| !parameter_value.contains('='))
            .ok_or_else(|| {
                Rejection::Unsupported(format!(
                    "expected parameters to be key-values, got {part:?} in {value:?} content-type"
                ))
            })?;
        // The space after the semicolon is optional.
        match (name.trim(), parameter_value.trim()) {
            ("proto", MESSAGE_V1) => return Ok(Version::V1),
            ("proto", MESSAGE_V2) => return Ok(Version::V2),
            ("proto", other) => {
                return Err(Rejection::Unsupported(format!(
                    "unknown remote write protobuf message {other:?}"
                )));
            }
            _ => {}
        }
    }
    Ok(Version::V1)
}

fn message(version: Version) -> &'static str {
    match version {
        Version::V1 => MESSAGE_V1,
        Version::V2 => MESSAGE_V2,
    }
}

/// Builds the response to a fully or partly accepted request. Only 2.0 requests get the written-count
/// headers, because a 1.0 sender would infer support for 2.0 from them.
///
/// If a part was rejected, the status is 400 and the body lists the `reasons`. `prometheus.remote_write`
/// parses the first line of the body, so that it does not resend the accepted samples.
fn write_response(version: Version, written: WrittenCounts, reasons: &str) -> Reply {
    let (status, body) = match written.rejected {
        None => (StatusCode::NO_CONTENT, Bytes::new()),
        Some(rejected) => {
            let accepted = written.samples + written.histograms;
            let body =
                format!("partial write: {accepted} samples accepted, {rejected} rejected\n{reasons}\n");
            (StatusCode::BAD_REQUEST, body.into())
        }
    };
    let mut response = Response::new(body.into());
    *response.status_mut() = status;
    if version == Version::V2 {
        for (name, number) in
            [(SAMPLES, written.samples), (HISTOGRAMS, written.histograms), (EXEMPLARS, written.exemplars)]
        {
            response.headers_mut().insert(name, HeaderValue::from(number));
        }
    }
    response
}

fn now_ms() -> i64 {
    wall_clock::now()
        .duration_since(UNIX_EPOCH)
        .map_or(0, |since| i64::try_from(since.as_millis()).unwrap_or(i64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_content_type(content_type: Option<&'static str>) -> Result<Version, String> {
        let mut headers = HeaderMap::new();
        if let Some(value) = content_type {
            headers.insert(CONTENT_TYPE, HeaderValue::from_static(value));
        }
        version(&headers).map_err(|rejection| {
            assert_eq!(rejection.to_response().status(), StatusCode::UNSUPPORTED_MEDIA_TYPE);
            rejection.to_string()
        })
    }

    #[test]
    fn content_type_selects_protocol_version() {
        for v1_type in [
            None,
            Some(""),
            Some("application/x-protobuf"),
            Some("application/x-protobuf;proto=prometheus.WriteRequest"),
        ] {
            assert_eq!(parse_content_type(v1_type), Ok(Version::V1), "{v1_type:?}");
        }
        for v2_type in [
            "application/x-protobuf;proto=io.prometheus.write.v2.Request",
            "application/x-protobuf; proto=io.prometheus.write.v2.Request",
        ] {
            assert_eq!(parse_content_type(Some(v2_type)), Ok(Version::V2));
        }
        assert_eq!(parse_content_type(Some("application/x-protobuf;charset=utf-8")), Ok(Version::V1));
    }

    #[test]
    fn unsupported_content_types_are_rejected() {
        for (content_type, part) in [
            ("text/plain", "expected application/x-protobuf"),
            ("application/x-protobuf;proto=x", "unknown remote write protobuf message"),
            ("application/x-protobuf;proto", "key-values"),
            ("application/x-protobuf;a=b=c", "key-values"),
        ] {
            let error = parse_content_type(Some(content_type)).unwrap_err();
            assert!(error.contains(part), "{content_type}: {error}");
        }
    }
}
