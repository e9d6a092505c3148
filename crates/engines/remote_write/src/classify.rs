//! Classifies the responses of remote write receivers, beyond the rules that all protocols share. This module
//! does no I/O.

use delivery::{ErrorKind, Meaning, Outcome, RejectedRows};

use crate::encode::{Message, Tally};
use crate::negotiation::{Compression, Encoding, UnsupportedPart};
use crate::send::{self, PostError, Response, WrittenCounts};

/// The classification of a response.
#[derive(Debug, PartialEq, Eq)]
pub enum Classification {
    /// What happened to the data.
    Data(Outcome),
    /// The receiver does not seem to understand the encoding.
    UnsupportedEncoding(UnsupportedPart),
}

/// The properties of a request that its response depends on.
#[derive(Clone, Copy, Debug)]
pub struct RequestInfo {
    /// The contents of the request.
    pub sent: Tally,
    /// The encoding of the request.
    pub encoding: Encoding,
    /// Whether the receiver has accepted this encoding before.
    pub confirmed: bool,
}

/// Mimir responds with 202 and this text to the replica that it has not elected
/// (`pkg/distributor/errors.go`).
const REPLICA_MISMATCH_MESSAGE: &str = "replicas did not match";

/// Prometheus rejects a whole 1.0 request with one of these texts (`storage/remote/write_handler.go`).
const PROMETHEUS_ERRORS: [&str; 4] =
    ["out of order sample", "out of bounds", "duplicate sample for timestamp", "too old sample"];

/// Prometheus responds with 404 and this text if its receiver is disabled (`web/api/v1/api.go`).
const RECEIVER_DISABLED_MESSAGE: &str = "remote write receiver needs to be enabled";

/// Returns what a 2.0 receiver reports as not written. With 1.0 the headers mean nothing: Prometheus 3.8.0
/// and Alloy 1.13.0 send zeros although they have stored everything.
pub fn unwritten(response: &Response, request: RequestInfo) -> Option<Tally> {
    let is_reported = request.encoding.message == Message::V2 && response.written.is_reported();
    let unreported = if response.status < 300 { request.sent } else { Tally::default() };
    is_reported.then(|| request.sent.saturating_sub(response.written.or(unreported)))
}

/// Classifies a response, given the result of [`parse`].
pub fn classify(response: &Response, parsed: &delivery::Response, request: RequestInfo) -> Classification {
    let RequestInfo { encoding, confirmed, .. } = request;
    let zstd = encoding.compression == Compression::Zstd;
    let v2 = encoding.message == Message::V2;
    let text = response.body_excerpt.trim();

    // Checked first, because the rest of that text quotes labels, which could match any other rule.
    if response.status == 400
        && let Some(rejected) = rejected_by_collector(text)
    {
        return Classification::Data(Outcome::Partial(RejectedRows::Exactly(rejected)));
    }

    let outcome = parsed.outcome;
    let unwritten = unwritten(response, request).map(|unwritten| unwritten.samples + unwritten.histograms);
    let is_about_samples = matches!(outcome, Outcome::Partial(_))
        || parsed.meaning == Meaning::WrongSetting
        || PROMETHEUS_ERRORS.iter().any(|error| text.starts_with(error));
    let may_be_encoding_error =
        unwritten.is_none() && !is_about_samples && !(confirmed && parsed.meaning == Meaning::WebPage);

    Classification::Data(match (response.status, outcome, unwritten) {
        (_, Outcome::TooLarge, _) => outcome,
        (202, ..) if text.contains(REPLICA_MISMATCH_MESSAGE) => Outcome::Accepted,
        (415, ..) if v2 || zstd => return Classification::UnsupportedEncoding(UnsupportedPart::Unknown),
        // A receiver that cannot decode a request reports it as malformed. One that supports 2.0 must report
        // what it wrote.
        (400, ..) if may_be_encoding_error && v2 => {
            return Classification::UnsupportedEncoding(UnsupportedPart::Unknown);
        }
        (400, ..) if may_be_encoding_error && zstd && !confirmed => {
            return Classification::UnsupportedEncoding(UnsupportedPart::Compression);
        }
        // A 1.0 receiver that ignores the content type decodes a 2.0 message as empty, and accepts it. Mimir
        // 2.17 with Kafka stores everything and reports nothing, so resending it as 1.0 is harmless.
        (_, Outcome::Accepted, _) if v2 && is_zero(response.written) => {
            return Classification::UnsupportedEncoding(UnsupportedPart::Message);
        }
        // A receiver may discard exemplars. They are counted, but that is no failure.
        (_, Outcome::Accepted | Outcome::Partial(RejectedRows::Exactly(_)), None)
        | (_, Outcome::Failed, _) => outcome,
        (_, _, Some(0)) => Outcome::Accepted,
        (_, _, Some(rows)) => Outcome::Partial(RejectedRows::Exactly(rows)),
        // Thanos responds with 409, and Amazon Managed Service for Prometheus with an empty 400, after
        // storing the valid samples. The specification forbids a retry.
        (status, _, None) if status == 409 || text.is_empty() || outcome != Outcome::Rejected => {
            match rejected_samples(&delivery::wording(text)) {
                0 => Outcome::Partial(RejectedRows::Unknown),
                rows => Outcome::Partial(RejectedRows::Exactly(rows)),
            }
        }
        _ => outcome,
    })
}

/// Parses the first line of a partial write response from `prometheus.receive_http`.
fn rejected_by_collector(text: &str) -> Option<usize> {
    let (_, rest) = text.strip_prefix("partial write: ")?.split_once(" samples accepted, ")?;
    rest.split_once(" rejected")?.0.parse().ok()
}

fn is_zero(written: WrittenCounts) -> bool {
    written.or(Tally::default()).total() == 0
}

/// Sums the counts in the errors of Thanos, such as `add 18 samples: out of order sample`
/// (`pkg/receive/writer_errors.go`). Replicas may repeat an error, so each distinct one counts once.
fn rejected_samples(text: &str) -> usize {
    let errors = text.split("add ").skip(1).filter_map(|error| {
        let (count, reason) = error.split_once(" samples: ")?;
        Some((count.parse::<usize>().ok()?, reason.split(';').next()?.trim()))
    });
    let distinct: std::collections::BTreeSet<_> = errors.collect();
    distinct.into_iter().fold(0, |sum, (count, _)| count.saturating_add(sum))
}

/// Applies the rules that all protocols share, and adds advice if the cause is known.
pub fn parse(response: &Response) -> delivery::Response {
    let text = send::excerpt(response.body_excerpt.trim());
    let mut parsed = delivery::Response::parse(response.status, text);

    let retry_after = response.retry_after.as_deref();
    parsed.retry_after = retry_after.and_then(|value| delivery::retry_after(value, wall_clock::now()));
    if response.status == 404 && text.contains(RECEIVER_DISABLED_MESSAGE) {
        parsed.error_kind = ErrorKind::RemoteWriteDisabled;
    }

    parsed.remark = match parsed.status {
        401 | 403 => Some(parsed.denial_remark("samples").into()),
        _ => advice(&parsed).map(Into::into),
    };
    parsed
}

fn advice(response: &delivery::Response) -> Option<&'static str> {
    let is_not_from_receiver = matches!(response.meaning, Meaning::WebPage | Meaning::WrongUrl);

    Some(match response.status {
        300..=399 => "the redirect cannot be followed with a request body: set `url` to the redirect target",
        404 if response.error_kind == ErrorKind::RemoteWriteDisabled => {
            "the samples are kept: restart Prometheus with this flag"
        }
        404 | 405 | 410 => "the samples are kept: check `url`, it is not a remote write endpoint",
        415 => "the samples are kept: check `url`, remote write backends do not return this status",
        // A gateway responds with its own error page while the receiver behind it is down.
        500 | 502..=599 if is_not_from_receiver => "the samples are kept and will be retried",
        _ if is_not_from_receiver && response.status != 413 => {
            "the samples are kept: check `url`, the response is not from a remote write backend"
        }
        500..=599 if response.outcome == Outcome::Failed => "the samples are kept and will be retried",
        _ => return None,
    })
}

/// Describes a failed request.
pub fn describe(result: &Result<Response, PostError>) -> String {
    result.as_ref().map_or_else(ToString::to_string, |response| parse(response).error().message)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SENT: Tally = Tally { samples: 10, histograms: 3, exemplars: 2 };
    const ACCEPTED: Classification = Classification::Data(Outcome::Accepted);
    const PARTIAL: Classification = Classification::Data(Outcome::Partial(RejectedRows::Unknown));
    const REJECTED: Classification = Classification::Data(Outcome::Rejected);
    const RETRY: Classification = Classification::Data(Outcome::Failed);
    const TOO_LARGE: Classification = Classification::Data(Outcome::TooLarge);

    fn classify(response: &Response, request: RequestInfo) -> Classification {
        super::classify(response, &parse(response), request)
    }

    fn exactly(rows: usize) -> Classification {
        Classification::Data(Outcome::Partial(RejectedRows::Exactly(rows)))
    }

    fn request(message: Message, compression: Compression) -> RequestInfo {
        RequestInfo { sent: SENT, encoding: Encoding { message, compression }, confirmed: false }
    }

    fn plain() -> RequestInfo {
        request(Message::V1, Compression::Snappy)
    }

    fn classify_text(status: u16, text: &str, request: RequestInfo) -> Classification {
        classify(&Response { status, body_excerpt: text.into(), ..Response::default() }, request)
    }

    /// Classifies a response that reports written counts.
    fn written(status: u16, request: RequestInfo, written: WrittenCounts) -> Classification {
        classify(&Response { status, written, ..Response::default() }, request)
    }

    #[test]
    fn success_status_is_accepted() {
        for status in [200, 202, 204] {
            assert_eq!(classify_text(status, "", plain()), ACCEPTED);
        }
        assert_eq!(classify_text(200, "{\"status\":\"ok\"}", plain()), ACCEPTED);
    }

    #[test]
    fn responses_unrelated_to_samples_are_retried() {
        for status in [
            301, 302, 304, 307, 308, 401, 402, 403, 404, 405, 406, 407, 408, 410, 411, 414, 415, 417, 421,
            423, 425, 426, 428, 429, 431, 451, 499, 500, 501, 502, 503, 504, 511, 529, 599,
        ] {
            assert_eq!(classify_text(status, "", plain()), RETRY, "{status}");
        }
        let page = "\n<!DOCTYPE html><title>Sign in</title>";
        for status in [200, 400, 409, 422] {
            assert_eq!(classify_text(status, page, plain()), RETRY, "{status}: from a proxy");
        }
        for text in [
            "remoteAddr: \"127.0.0.1:4\"; requestURI: /wrong; unsupported path requested: \"/wrong\"",
            "missing route for \"http://vmauth/api/v1/write\"",
            "Client sent an HTTP request to an HTTPS server.\n",
        ] {
            assert_eq!(classify_text(400, text, plain()), RETRY, "{text}");
        }
    }

    #[test]
    fn partial_write_is_not_retried() {
        for (status, text) in [
            (400, "user=1: err: out of order sample. timestamp=…"),
            (400, "err-mimir-max-series-per-user"),
            (400, "\n"),
            (409, ""),
            (409, "store locally for endpoint 127.0.0.1:10901: conflict"),
        ] {
            assert_eq!(classify_text(status, text, plain()), PARTIAL, "{status} {text}");
        }
        let thanos = "2 errors: add 3 samples: out of order sample; add 4 samples: out of bounds";
        assert_eq!(classify_text(409, thanos, plain()), exactly(7));
    }

    #[test]
    fn partial_write_to_another_collector_is_not_resent() {
        let text = "partial write: 11 samples accepted, 2 rejected\nout of bounds (metric \"too large\")";
        assert_eq!(classify_text(400, text, plain()), exactly(2));
    }

    #[test]
    fn prometheus_and_unknown_receivers_reject_the_whole_request() {
        for text in ["out of order sample\n", "out of bounds", "invalid label name"] {
            assert_eq!(classify_text(400, text, plain()), REJECTED, "{text}");
        }
    }

    #[test]
    fn too_large_is_detected_for_every_encoding() {
        for request in [plain(), request(Message::V2, Compression::Zstd)] {
            assert_eq!(classify_text(413, "<html>413 Request Entity Too Large</html>", request), TOO_LARGE);
            assert_eq!(
                classify_text(400, "too big unpacked request; mustn't exceed 33554432 bytes", request),
                TOO_LARGE
            );
        }
    }

    #[test]
    fn written_headers_apply_only_to_v2_and_may_be_absent() {
        let v2 = request(Message::V2, Compression::Snappy);
        let nothing = WrittenCounts::from(Tally::default());
        assert_eq!(written(204, plain(), nothing), ACCEPTED, "1.0 has no such headers");
        assert_eq!(
            written(204, v2, nothing),
            Classification::UnsupportedEncoding(UnsupportedPart::Message),
            "a success with nothing written indicates a 1.0 receiver"
        );
        assert_eq!(
            written(204, v2, WrittenCounts::default()),
            Classification::UnsupportedEncoding(UnsupportedPart::Message)
        );
        let some = WrittenCounts { samples: Some(4), ..WrittenCounts::default() };
        assert_eq!(written(200, v2, some), exactly(6));
        assert_eq!(written(400, v2, some), exactly(9));
        assert_eq!(
            written(400, v2, Tally { exemplars: 0, ..SENT }.into()),
            ACCEPTED,
            "only exemplars are missing"
        );
        assert_eq!(written(500, v2, some), RETRY, "a 5xx response retries the whole request");
    }

    #[test]
    fn unsupported_encoding_is_distinguished_from_malformed_data() {
        use Compression::{Snappy, Zstd};
        let unsupported = Classification::UnsupportedEncoding;
        assert_eq!(
            classify_text(415, "", request(Message::V2, Snappy)),
            unsupported(UnsupportedPart::Unknown)
        );
        assert_eq!(classify_text(415, "", request(Message::V1, Zstd)), unsupported(UnsupportedPart::Unknown));
        assert_eq!(
            classify_text(400, "", request(Message::V2, Snappy)),
            unsupported(UnsupportedPart::Unknown),
            "the receiver may support only 1.0"
        );
        let confirmed = RequestInfo { confirmed: true, ..request(Message::V2, Snappy) };
        assert_eq!(
            classify_text(400, "no", confirmed),
            unsupported(UnsupportedPart::Unknown),
            "the receiver may have been replaced"
        );
        assert_eq!(classify_text(400, "<html>Bad Request</html>", confirmed), RETRY, "a proxy has responded");
        assert_eq!(
            classify_text(400, "err-mimir-sample-out-of-order", confirmed),
            PARTIAL,
            "the receiver decoded the samples"
        );
        assert_eq!(
            written(400, request(Message::V2, Snappy), WrittenCounts::from(Tally::default())),
            exactly(13),
            "the receiver supports 2.0"
        );
        assert_eq!(
            classify_text(400, "", request(Message::V1, Zstd)),
            unsupported(UnsupportedPart::Compression)
        );
        assert_eq!(
            classify_text(400, "no", RequestInfo { confirmed: true, ..request(Message::V1, Zstd) }),
            REJECTED,
            "the receiver has accepted zstd before"
        );
    }

    #[test]
    fn response_description_includes_remedy() {
        let describe_status = |status, text: &str| {
            describe(&Ok(Response { status, body_excerpt: text.into(), ..Response::default() }))
        };
        assert_eq!(describe_status(400, "out of order sample\n"), "status 400: out of order sample");
        assert_eq!(
            describe_status(401, "invalid token"),
            "status 401: invalid token (the samples are kept: check the endpoint's credentials)"
        );
        assert_eq!(describe_status(401, "no org id"), "status 401: no org id (the samples are kept)");
        assert!(describe_status(502, "<html>Bad Gateway").ends_with("will be retried)"));
        assert!(describe_status(404, "404 page not found").contains("check `url`"));
        let disabled = "remote write receiver needs to be enabled with --web.enable-remote-write-receiver\n";
        assert!(describe_status(404, disabled).ends_with("restart Prometheus with this flag)"));
        assert!(
            describe_status(200, "<html>…")
                .starts_with("status 200: a web page (the samples are kept: check `url`")
        );
    }

    #[test]
    fn mimir_responses_are_classified_by_body_text() {
        let size = "its message size is larger (err-mimir-distributor-max-write-message-size).";
        assert_eq!(classify_text(400, size, plain()), TOO_LARGE);
        let burst = "the tenant exceeded the ingestion burst size limit, set to 1000, with 2000 items";
        assert_eq!(classify_text(429, burst, plain()), TOO_LARGE);
        assert_eq!(classify_text(429, "the tenant exceeded the ingestion rate limit", plain()), RETRY);
        let series =
            "the tenant exceeded the active series limit, set to 9. 4 series were rejected from this request";
        assert_eq!(classify_text(429, series, plain()), exactly(4));
        for request in [plain(), request(Message::V2, Compression::Zstd)] {
            assert_eq!(classify_text(400, "(err-mimir-tenant-too-many-ha-clusters)", request), RETRY);
        }
        let replica = "replicas did not match, rejecting sample: replica=b, elected=a";
        assert_eq!(classify_text(202, replica, request(Message::V2, Compression::Snappy)), ACCEPTED);
    }
}
