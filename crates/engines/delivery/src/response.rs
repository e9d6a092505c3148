//! The classification of a receiver's response. Protocols classify; `shards` decides what follows.
//!
//! [`classify`] covers what all HTTP receivers have in common. Its texts come from the sources of the
//! receivers, because a status alone does not show whether any data was stored.

use std::time::Duration;

use error_kind::{ClassifiedError, ErrorKind};

use crate::payload::Payload;

/// The result of one attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Response {
    /// What happened to the data.
    pub outcome: Outcome,
    /// The HTTP status, or the closest one for a gRPC code. Zero if no response arrived.
    pub status: u16,
    /// The delay that the receiver requested.
    pub retry_after: Option<Duration>,
    /// The cause for logs and health, without secrets. With [`Outcome::Accepted`], a warning or empty.
    pub message: String,
    /// The kind of that cause.
    pub error_kind: ErrorKind,
}

/// What happened to the data of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The receiver stored all of it.
    Accepted,
    /// The receiver stored the valid rows and rejected the others.
    Partial(RejectedRows),
    /// The receiver rejected the whole request because of something in it.
    Rejected,
    /// The request exceeds a size limit.
    TooLarge,
    /// The attempt failed, and the response does not show that the data is invalid.
    Failed,
    /// The receiver got this many rows from the start of the request, at least one, and then failed. Only for
    /// protocols that filter no rows.
    Interrupted(usize),
    /// The protocol has switched to another encoding, so the request must be built again.
    Renegotiated,
    /// The request could not be built, so nothing was sent.
    Unsendable,
}

/// The number of rows that a receiver rejected while it stored the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RejectedRows {
    /// The response accounts for every row.
    Exactly(usize),
    /// The response gives no number.
    Unknown,
}

impl RejectedRows {
    /// Returns how many of the `rows` of a request count as failed. Without a number, all of them do, as in
    /// Prometheus.
    #[must_use]
    pub fn count(self, rows: usize) -> usize {
        match self {
            Self::Exactly(rejected) => rejected.min(rows),
            Self::Unknown => rows,
        }
    }
}

impl Response {
    /// A response without a requested delay.
    #[must_use]
    pub const fn new(outcome: Outcome, status: u16, message: String) -> Self {
        Self { outcome, status, retry_after: None, message, error_kind: ErrorKind::Other }
    }

    /// The connection failed, or the request timed out.
    #[must_use]
    pub fn transport_error(error: impl Into<ClassifiedError>) -> Self {
        let ClassifiedError { kind, message } = error.into();
        Self { error_kind: kind, ..Self::new(Outcome::Failed, 0, message) }
    }

    /// The request could not be built.
    #[must_use]
    pub const fn unsendable(message: String) -> Self {
        Self::new(Outcome::Unsendable, 500, message)
    }

    /// Whether the receiver is limiting the sender's rate.
    pub(crate) const fn is_throttled(&self) -> bool {
        self.status == 429
    }

    /// Whether the receiver rejected the credentials or the tenant.
    pub(crate) const fn is_denied(&self) -> bool {
        matches!(self.status, 401 | 403)
    }

    /// Whether the failure probably applies to all data of one tenant, and not to other tenants.
    pub(crate) fn may_be_specific_to_tenant(&self) -> bool {
        self.is_denied() || self.is_throttled() || matches!(self.status, 400 | 409 | 422)
    }

    /// Whether receivers and firewalls are known to fail in this way for the data of one request.
    pub(crate) fn may_be_caused_by_data(&self) -> bool {
        let is_reset = self.error_kind == ErrorKind::ConnectionClosed;

        (is_reset || matches!(self.status, 400 | 403 | 409 | 422 | 500)) && self.retry_after.is_none()
    }

    /// Returns a failure as a rejection, without a final remark such as "(the samples are kept…)".
    pub(crate) fn to_rejection(&self) -> Self {
        let cause = self.message.rsplit_once(" (the ").map_or(&*self.message, |(cause, _)| cause);
        let message = format!("{cause} (only this data fails; the receiver accepts other data)");

        Self::new(Outcome::Rejected, self.status, message)
    }

    /// Returns the reported cause, with the tenant of the `payload` that it concerns.
    pub(crate) fn describe(&self, payload: &impl Payload) -> ClassifiedError {
        let error = self.error_kind.error(&self.message);
        match payload.tenant() {
            Some(tenant) => error.context(format_args!("tenant {tenant:?}")),
            None => error,
        }
    }

    /// Whether a rejection is about the time of the data.
    #[must_use]
    pub fn is_about_time(&self) -> bool {
        TIME_ERRORS.iter().any(|marker| without_remarks(&self.message).contains(marker))
    }

    /// Whether two responses differ only in what varies between any two requests.
    pub(crate) fn has_same_cause(&self, other: &Self) -> bool {
        self.status == other.status && stable_words(&self.message).eq(stable_words(&other.message))
    }

    /// Whether a failure after `elapsed` is a timeout of the client, a proxy or the receiver.
    pub(crate) fn is_timeout(&self, elapsed: Duration) -> bool {
        let is_cut_off = self.outcome == Outcome::Failed && matches!(self.status, 0 | 400 | 408 | 502 | 504);
        is_cut_off && elapsed >= MIN_TIMEOUT && self.retry_after.is_none()
    }

    /// Whether this kind of failure usually affects every request, whatever its content.
    pub(crate) const fn suggests_outage(&self) -> bool {
        matches!(self.status, 0 | 200..=399 | 401 | 404 | 405 | 407 | 408 | 429 | 502..=504 | 529)
    }
}

/// A request that fails sooner than this has not timed out.
const MIN_TIMEOUT: Duration = Duration::from_millis(500);

/// Texts with which a 400 means 404: VictoriaMetrics and VictoriaLogs (`lib/httpserver`), vmauth
/// (`app/vmauth`), and Go's `net/http` when a TLS port receives plain text.
const WRONG_URL_MESSAGES: [&str; 3] =
    ["unsupported path requested", "missing route for", "Client sent an HTTP request to an HTTPS server"];

/// How the query API and the remote read API of Prometheus begin their response to a write.
const WRONG_API_MESSAGES: [&str; 2] = [
    r#"{"status":"error","errorType":"bad_data","error":"invalid parameter"#,
    "proto: wrong wireType = 2 for field StartTimestampMs",
];

/// Texts with which a 400 is about the tenant, the credentials or the connection: VictoriaMetrics and
/// VictoriaLogs, vmauth, nginx, and Go servers that fail to read a request body.
const TRANSPORT_ERRORS: [&str; 8] = [
    "cannot parse accountID",
    "cannot parse projectID",
    "cannot find the provided auth token",
    "request header",
    "plain HTTP request was sent to HTTPS port",
    "cannot read request body",
    "unexpected EOF",
    "i/o timeout",
];

/// Loki's response with `allow_structured_metadata: false` (`pkg/validation/validate.go`). It looks like a
/// partial write, but a setting is wrong.
const LOKI_METADATA_DISALLOWED: &str = "includes structured metadata, but this feature is disallowed";

/// Texts with which a 500 means invalid data.
const INVALID_DATA_MESSAGES: [&str; 3] = [
    // The OTLP endpoint of Prometheus, for delta metrics.
    "invalid temporality",
    // Prometheus before 2.50, if it has an out-of-order window.
    "too old sample",
    // Loki, for a name of structured metadata without a letter or digit.
    "normalization for label name",
];

/// Texts with which another status means 413.
const SIZE_LIMIT_MESSAGES: [&str; 8] = [
    // grpc-go (`rpc_util.go`); Loki, Tempo and Cortex pass it on with 400, 429 or 500.
    "message larger than max",
    "after decompression larger than max",
    // Go's `http.MaxBytesReader`.
    "request body too large",
    // VictoriaMetrics (`lib/protoparser/promremotewrite/stream`).
    "too big packed request",
    "too big unpacked request",
    // Mimir (`pkg/distributor/push.go` and `errors.go`).
    "err-mimir-distributor-max-write-message-size",
    "exceeded the ingestion burst size limit",
    // Tempo (`modules/distributor/distributor.go`), for a request above the burst size.
    "exceeds ingestion limit",
];

/// Less specific texts with the same meaning, such as those of grpc-java, tonic and this collector. They
/// count only with 429, which stands for `RESOURCE_EXHAUSTED`; with 400 they are often about a single value.
const GENERIC_SIZE_LIMIT_MESSAGES: [&str; 4] =
    ["too large", "larger than", "exceeds maximum size", "expands to more than"];

/// Texts of receivers that store the valid rows of a request and respond with 400, 409 or 422.
const PARTIAL_WRITE_MESSAGES: [&str; 10] = [
    // Mimir and Cortex.
    "err-mimir-",
    "user=",
    // Loki (`pkg/validation/validate.go`, `pkg/ingester/stream.go`).
    "stream '",
    "error parsing labels",
    "at least one label pair is required",
    "total ignored: ",
    // Thanos (`pkg/receive/handler.go`).
    "store locally for endpoint",
    "forwarding request to endpoint",
    // Tempo (`modules/overrides`).
    "TRACE_TOO_LARGE",
    "LIVE_TRACES_EXCEEDED",
];

/// Texts of cardinality limits, which come with 429. Waiting does not help, and the rows of existing streams
/// and series were stored: Loki (`StreamLimitErrorMsg`) and Mimir (`activeSeriesLimitedMsgFormat`).
const CARDINALITY_LIMIT_MESSAGES: [&str; 2] =
    ["active stream limit exceeded", "exceeded the active series limit"];

/// Texts with which Prometheus rejects the time of a sample (`storage/interface.go`). They are frequent, and
/// no setting of the sender causes them.
const TIME_ERRORS: [&str; 4] = ["out of bounds", "out of order", "too old", "duplicate sample"];

/// Endings of the names of fields that hold an ID, which may consist of letters only.
const ID_SUFFIXES: [&str; 4] = ["_id", "-id", "Id", "ID"];

/// Returns a message up to its first remark in parentheses, which may quote the data.
pub(crate) fn without_remarks(message: &str) -> &str {
    message.split_once(" (").map_or(message, |(text, _)| text)
}

/// Returns the words of a message, without IDs, numbers, times and remarks in parentheses.
fn stable_words(message: &str) -> impl Iterator<Item = &str> {
    let words = without_remarks(message).split(|c: char| !c.is_alphanumeric() && !"-_+/".contains(c));

    let mut follows_id_name = false;
    words.filter(|word| !word.is_empty()).filter(move |word| {
        let is_id_name = *word == "id" || ID_SUFFIXES.iter().any(|suffix| word.ends_with(suffix));
        let is_id = std::mem::replace(&mut follows_id_name, is_id_name);
        !is_id && !word.contains(char::is_numeric)
    })
}

/// Classifies a response by its HTTP status and the beginning of its text.
#[must_use]
pub fn classify(status: u16, text: &str) -> Outcome {
    let contains_any = |markers: &[&str]| markers.iter().any(|marker| text.contains(marker));
    match status {
        413 => Outcome::TooLarge,
        _ if is_web_page(text) || is_wrong_url(status, text) => Outcome::Failed,
        200..=299 => Outcome::Accepted,
        400 | 429 | 500 if contains_any(&SIZE_LIMIT_MESSAGES) => Outcome::TooLarge,
        400 if text.contains(LOKI_METADATA_DISALLOWED) => Outcome::Failed,
        500 if contains_any(&INVALID_DATA_MESSAGES) => Outcome::Rejected,
        400 | 409 | 422 if contains_any(&PARTIAL_WRITE_MESSAGES) => Outcome::Partial(RejectedRows::Unknown),
        429 if contains_any(&CARDINALITY_LIMIT_MESSAGES) => Outcome::Partial(RejectedRows::Unknown),
        429 if contains_any(&GENERIC_SIZE_LIMIT_MESSAGES) => Outcome::TooLarge,
        400 if !text.contains('{') && contains_any(&TRANSPORT_ERRORS) => Outcome::Failed,
        400 | 409 | 422 => Outcome::Rejected,
        _ => Outcome::Failed,
    }
}

/// Whether a response comes from a proxy, a firewall or a login page. Receivers do not respond with markup.
#[must_use]
pub fn is_web_page(text: &str) -> bool {
    text.trim_start().starts_with('<')
}

/// Whether a 400 is about the URL. Errors about the data quote label sets, which may contain any text.
#[must_use]
pub fn is_wrong_url(status: u16, text: &str) -> bool {
    let is_unknown_path =
        !text.contains('{') && WRONG_URL_MESSAGES.iter().any(|marker| text.contains(marker));
    status == 400 && (is_unknown_path || WRONG_API_MESSAGES.iter().any(|start| text.starts_with(start)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_data_rejections_are_final() {
        for status in [301, 307, 401, 403, 404, 405, 408, 415, 429, 451, 500, 502, 503, 504, 529] {
            assert_eq!(classify(status, ""), Outcome::Failed, "{status}");
        }
        for status in [400, 409, 422] {
            assert_eq!(classify(status, ""), Outcome::Rejected, "{status}");
        }
    }

    #[test]
    fn proxy_and_wrong_path_responses_are_failures() {
        for status in [200, 400, 409] {
            assert_eq!(classify(status, "\n<!DOCTYPE html>"), Outcome::Failed, "{status}");
        }
        assert_eq!(classify(400, "unsupported path requested: \"/push\""), Outcome::Failed);
        assert_eq!(classify(400, "cannot find the provided auth token \"x\" in config"), Outcome::Failed);
        let query_api = r#"{"status":"error","errorType":"bad_data","error":"invalid parameter \"query\""}"#;
        assert_eq!(classify(400, query_api), Outcome::Failed);
        assert_eq!(classify(400, "proto: wrong wireType = 2 for field StartTimestampMs\n"), Outcome::Failed);
        assert!(!is_wrong_url(400, "stream '{a=\"missing route for\"}' is too old"));
    }

    #[test]
    fn size_limits_are_recognized_with_any_status() {
        for (status, text) in [
            (413, "<html>413 Request Entity Too Large</html>"),
            (429, "grpc: received message larger than max (9 vs. 4)"),
            (500, "trying to send message larger than max (9 vs. 4)"),
            (429, "the request's body is larger than 4 bytes"),
            (429, "gRPC message exceeds maximum size 4: 9"),
            (429, "RATE_LIMITED: batch size (9 bytes) exceeds ingestion limit (local: 4 bytes/s)"),
            (400, "(err-mimir-distributor-max-write-message-size)"),
        ] {
            assert_eq!(classify(status, text), Outcome::TooLarge, "{text}");
        }
    }

    #[test]
    fn per_row_limit_is_not_a_request_limit() {
        for text in ["stream '{}' has structured metadata too large: '9' bytes", "TRACE_TOO_LARGE: too large"]
        {
            assert_eq!(classify(400, text), Outcome::Partial(RejectedRows::Unknown), "{text}");
        }
    }

    #[test]
    fn known_texts_make_a_500_a_rejection() {
        for text in [
            r#"invalid temporality and type combination for metric "calls""#,
            "too old sample",
            r#"normalization for label name "." resulted in invalid name "_""#,
        ] {
            assert_eq!(classify(500, text), Outcome::Rejected, "{text}");
            assert_eq!(classify(503, text), Outcome::Failed, "{text}");
        }
    }
}
