//! The error texts of receivers, and what they mean for the data of a request.
//!
//! The texts come from the sources or the documentation of the receivers, because a status alone does not
//! show whether any data was stored. Their case is ignored, since it changes between versions. They are
//! compared with the [`wording`] of an error, in which quoted data is empty.

use super::wording::{unwrap_json, wording};
use super::{Outcome, RejectedRows};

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

/// Texts with which a 400 means that a setting or a quota rejects valid data. Most look like a partial write.
const WRONG_SETTING_MESSAGES: [&str; 5] = [
    // Loki with `allow_structured_metadata: false` (`pkg/validation/validate.go`).
    "includes structured metadata, but this feature is disallowed",
    // The HA trackers of Mimir (`pkg/distributor/errors.go`) and Cortex (`pkg/ha/ha_tracker.go`).
    "err-mimir-tenant-too-many-ha-clusters",
    "maximum number of high-availability (HA) clusters",
    "too many HA ",
    // Google's OTLP endpoint, without `gcp.project_id`.
    "Resource is missing required attribute",
];

/// Texts with which a 500 means invalid data.
const INVALID_DATA_MESSAGES: &[&str] = &[
    // The OTLP translator of Prometheus (`storage/remote/otlptranslator`), and its library for names.
    "invalid temporality",
    "could not get aggregation temporality",
    "empty data points",
    "unsupported metric type",
    "cannot convert exponential to native histogram",
    "label name is empty",
    "normalization for metric",
    // The validation of histograms in Prometheus (`model/histogram`).
    "observations found in buckets",
    "histogram's observation count should",
    "histogram has a bucket whose",
    "histogram has a span whose",
    "histogram spans specify different",
    "histogram custom bounds",
    "histogram has an invalid schema",
    // The storage of Prometheus (`tsdb/head_append.go`).
    "empty labelset",
    "is not unique: invalid sample",
    // Prometheus before 2.50, if it has an out-of-order window.
    "too old sample",
    // Loki, for a name of structured metadata without a letter or digit.
    "normalization for label name",
];

/// Texts with which a 500 means that a part of the receiver is down. With a hash ring, that affects only some
/// streams, which looks like invalid data.
const OUTAGE_MESSAGES: &[&str] = &[
    // The ring of Mimir, Loki, Tempo and Cortex (`ring/replication_strategy.go`, `ring.go`, `batch.go`).
    "empty ring",
    "unhealthy instances",
    "instance not found in the ring",
    "InstancesCount <= 0",
    // Mimir with Kafka, and its distributor (`pkg/distributor/errors.go`).
    "failed pushing to partition",
    "distributor remote timeout",
    "err-mimir-distributor-max-in",
    // The ingesters of Cortex (`pkg/ingester/ingester.go`).
    "TSDB is closing",
    "TSDB is not active",
    "forced compaction in progress",
    // Thanos (`pkg/receive/handler.go`).
    "backing off forward request",
    "target not available",
    "target not ready",
    // gRPC and Go's networking.
    "code = Unavailable",
    "code = DeadlineExceeded",
    "context deadline exceeded",
    "context canceled",
    "transport is closing",
    "dial tcp",
    "connection refused",
    "connection reset",
    "broken pipe",
    "i/o timeout",
];

/// Words with the same meaning, as in `at least 2 live replicas required`, `Ingester is shutting down` and
/// `connection refused`. The texts around them vary too much to list.
const OUTAGE_WORDS: [&str; 7] =
    ["replica", "replicas", "quorum", "ingester", "ingesters", "connection", "connections"];

/// Texts with which another status means 413.
const SIZE_LIMIT_MESSAGES: [&str; 10] = [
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
    // Google's OTLP endpoint.
    "can be written in a single request",
    // The OTLP endpoint of CloudWatch.
    "per request exceeded",
];

/// The texts that precede the most items per request in the errors of Google and CloudWatch.
const ITEM_LIMIT_PREFIXES: [&str; 2] = ["a maximum of ", "per request exceeded: "];

/// Less specific texts with the same meaning, such as those of grpc-java, tonic and this collector. They
/// count only with 429, which stands for `RESOURCE_EXHAUSTED`; with 400 they are often about a single value.
const GENERIC_SIZE_LIMIT_MESSAGES: [&str; 4] =
    ["too large", "larger than", "exceeds maximum size", "expands to more than"];

/// Texts of receivers that store the valid rows of a request and respond with 400, 409 or 422.
const PARTIAL_WRITE_MESSAGES: &[&str] = &[
    // Mimir. It cuts long label sets without closing them, which hides the ID at the end of the error.
    "err-mimir-",
    "received a series ",
    "received a sample whose",
    "received a native histogram ",
    "received an exemplar ",
    // The distributor of Cortex and of Amazon Managed Service for Prometheus (`pkg/util/validation`).
    // Prometheus stores nothing after similar errors, so these include their punctuation.
    "label name too long for metric",
    "label name too long: \"",
    "label value too long for metric",
    "label value too long: \"",
    "labels size bytes exceeded for metric",
    "series has too many labels (",
    "sample invalid label: ",
    "duplicate label name: \"",
    "labels not sorted: ",
    "sample missing metric name",
    "sample invalid metric name: ",
    "timestamp too old: ",
    "timestamp too new: ",
    "exemplar missing labels, ",
    "exemplar missing timestamp, ",
    "exemplar combined labelset exceeds ",
    "native histogram bucket count exceeded for metric",
    "native histogram sample size bytes exceeded for metric",
    "invalid native histogram schema ",
    "invalid native histogram, validation err",
    "metadata missing metric name",
    "' value too long: ",
    // The quotas of Amazon Managed Service for Prometheus.
    "per-user series limit of ",
    "per-metric series limit of ",
    // Loki (`pkg/validation/validate.go`, `pkg/ingester/stream.go`).
    "stream '",
    "error parsing labels",
    "at least one label pair is required",
    "missing required labels ",
    "total ignored: ",
    // Thanos (`pkg/receive/handler.go`).
    "store locally for endpoint",
    "forwarding request to endpoint",
    // Tempo (`modules/overrides`).
    "TRACE_TOO_LARGE",
    "LIVE_TRACES_EXCEEDED",
    // Google Cloud Monitoring and its OTLP endpoint.
    "One or more TimeSeries could not be written",
];

/// The field in which Google's OTLP endpoint counts the points of each error.
const GOOGLE_POINT_COUNT: &str = r#""num_data_points":"#;

/// Google's error for two points of one series. Both are valid in separate requests, so halving saves them.
const GOOGLE_REPEATED_SERIES: &str = "Only one point can be written per TimeSeries per request";

/// Texts of cardinality limits, which come with 429 or 529. Waiting does not help, and the rows of existing
/// streams and series were stored: Loki (`StreamLimitErrorMsg`) and Mimir (`activeSeriesLimitedMsgFormat`).
const CARDINALITY_LIMIT_MESSAGES: [&str; 2] =
    ["active stream limit exceeded", "exceeded the active series limit"];

/// Texts of the other limits on all series of a tenant: Cortex and Amazon Managed Service for Prometheus, and
/// the ingesters of Mimir.
const SERIES_LIMIT_MESSAGES: [&str; 2] = ["per-user series limit of ", "err-mimir-max-series-per-user"];

/// Texts with which Prometheus rejects the time of a sample (`storage/interface.go`). They are frequent, and
/// no setting of the sender causes them.
const TIME_ERRORS: [&str; 4] = ["out of bounds", "out of order", "too old", "duplicate sample"];

/// The text with which Prometheus 2 and its derivatives fail a request that has a native histogram
/// (`storage/interface.go`).
const HISTOGRAMS_DISABLED_MESSAGES: [&str; 3] = [
    "native histograms are disabled",
    "native histograms are not enabled",
    "native histograms are not supported",
];

/// What the text of a response means.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Meaning {
    /// It matches no rule, so only the status counts.
    Unknown,
    /// It comes from a proxy, a firewall or a login page.
    WebPage,
    /// The receiver does not serve this path.
    WrongUrl,
    /// The tenant, the credentials or the connection are at fault.
    Transport,
    /// A setting or a quota rejects valid data.
    WrongSetting,
    /// A part of the receiver is down.
    Outage,
    /// The request exceeds a size limit.
    TooLarge,
    /// The request has invalid data, and nothing was stored.
    InvalidData,
    /// The request has native histograms, which the receiver does not accept.
    HistogramsDisabled,
    /// The valid rows were stored.
    PartialWrite,
    /// Likewise, and the tenant can have no new series or stream.
    TenantLimit,
    /// The text gives no reason, but a comparison has shown that only this data fails.
    FailsAlone,
}

/// How a rule recognizes a text.
enum Pattern {
    /// The wording contains one of these.
    Phrases(&'static [&'static str]),
    /// Likewise, and the text has no label set, which would make it an error about data.
    WithoutLabels(&'static [&'static str]),
    /// The wording has one of these words.
    Words(&'static [&'static str]),
    /// The text itself starts with one of these.
    Start(&'static [&'static str]),
    /// A part of the wording starts with `user=TENANT: `, as the errors of the ingesters of Cortex do.
    TenantPrefix,
    /// The text counts rejected points as Google's OTLP endpoint does.
    PointCount,
}

/// The statuses of a rejection.
const REJECTIONS: &[u16] = &[400, 409, 422];

/// The statuses, the pattern and the meaning of each rule. The first rule that matches applies.
const RULES: &[(&[u16], Pattern, Meaning)] = &[
    (&[400], Pattern::WithoutLabels(&WRONG_URL_MESSAGES), Meaning::WrongUrl),
    (&[400], Pattern::Start(&WRONG_API_MESSAGES), Meaning::WrongUrl),
    (&[400, 429, 500], Pattern::Phrases(&SIZE_LIMIT_MESSAGES), Meaning::TooLarge),
    (&[400], Pattern::Phrases(&WRONG_SETTING_MESSAGES), Meaning::WrongSetting),
    (&[400, 409, 422, 500], Pattern::Phrases(&HISTOGRAMS_DISABLED_MESSAGES), Meaning::HistogramsDisabled),
    (&[500], Pattern::Phrases(INVALID_DATA_MESSAGES), Meaning::InvalidData),
    (&[500], Pattern::Phrases(OUTAGE_MESSAGES), Meaning::Outage),
    (&[500], Pattern::Words(&OUTAGE_WORDS), Meaning::Outage),
    (&[400], Pattern::Phrases(&[GOOGLE_REPEATED_SERIES]), Meaning::InvalidData),
    (&[400, 429, 529], Pattern::Phrases(&CARDINALITY_LIMIT_MESSAGES), Meaning::TenantLimit),
    (REJECTIONS, Pattern::Phrases(&SERIES_LIMIT_MESSAGES), Meaning::TenantLimit),
    // Loki discards the lines of a blocked tenant or policy, with a status that clients take for a success.
    (&[260], Pattern::Phrases(&["ingestion blocked"]), Meaning::TenantLimit),
    (REJECTIONS, Pattern::Phrases(PARTIAL_WRITE_MESSAGES), Meaning::PartialWrite),
    (REJECTIONS, Pattern::TenantPrefix, Meaning::PartialWrite),
    (REJECTIONS, Pattern::PointCount, Meaning::PartialWrite),
    (&[429], Pattern::Phrases(&GENERIC_SIZE_LIMIT_MESSAGES), Meaning::TooLarge),
    (&[400], Pattern::WithoutLabels(&TRANSPORT_ERRORS), Meaning::Transport),
];

/// The text of a response.
pub(super) struct ReceiverText<'a> {
    pub raw: &'a str,
    /// In lower case.
    pub wording: String,
}

impl<'a> ReceiverText<'a> {
    pub fn new(text: &'a str) -> Self {
        Self { raw: text.trim(), wording: wording(text.trim()).to_ascii_lowercase() }
    }

    pub fn meaning(&self, status: u16) -> Meaning {
        if self.is_web_page() {
            return Meaning::WebPage;
        }

        let rule =
            RULES.iter().find(|(statuses, pattern, _)| statuses.contains(&status) && self.matches(pattern));
        rule.map_or(Meaning::Unknown, |(.., meaning)| *meaning)
    }

    pub fn outcome(&self, status: u16, meaning: Meaning) -> Outcome {
        match (status, meaning) {
            (413, _) | (_, Meaning::TooLarge) => Outcome::TooLarge,
            (_, Meaning::PartialWrite | Meaning::TenantLimit) => Outcome::Partial(self.rejected_rows()),
            (200..=299, Meaning::Unknown) => Outcome::Accepted,
            (400 | 409 | 422, Meaning::Unknown) | (_, Meaning::InvalidData | Meaning::HistogramsDisabled) => {
                Outcome::Rejected
            }
            _ => Outcome::Failed,
        }
    }

    /// Whether the error is about the time of the data.
    pub fn is_about_time(&self) -> bool {
        self.matches(&Pattern::Phrases(&TIME_ERRORS))
    }

    /// Returns the most items per request that an error about the size states.
    pub fn max_rows(&self) -> Option<usize> {
        ITEM_LIMIT_PREFIXES.iter().find_map(|prefix| leading_number(self.wording.split_once(prefix)?.1))
    }

    fn matches(&self, pattern: &Pattern) -> bool {
        let wording = &self.wording;
        match pattern {
            Pattern::Phrases(phrases) => {
                phrases.iter().any(|phrase| wording.contains(&phrase.to_ascii_lowercase()))
            }
            Pattern::WithoutLabels(phrases) => {
                !wording.contains('{') && self.matches(&Pattern::Phrases(phrases))
            }
            Pattern::Words(words) => {
                wording.split(|c: char| !c.is_alphanumeric() && c != '_').any(|word| words.contains(&word))
            }
            Pattern::Start(starts) => starts.iter().any(|start| self.raw.starts_with(start)),
            Pattern::TenantPrefix => wording.split(' ').any(|word| {
                word.strip_prefix("user=")
                    .and_then(|rest| rest.strip_suffix(':'))
                    .is_some_and(|tenant| !tenant.contains(['"', '\'']))
            }),
            Pattern::PointCount => self.point_counts().is_some(),
        }
    }

    /// Receivers do not respond with markup.
    fn is_web_page(&self) -> bool {
        // In a Protobuf message, `<` is the length 60, and the number of a field follows it.
        let tag = self.raw.strip_prefix('<');
        tag.is_some_and(|tag| tag.starts_with(|c: char| c.is_ascii_alphabetic() || matches!(c, '!' | '?')))
    }

    /// Returns the number of rejected rows that the text of a partial write states.
    fn rejected_rows(&self) -> RejectedRows {
        // Mimir. Each series of a request has one sample.
        if let Some((before, _)) = self.wording.split_once(" series were rejected from this request") {
            let count = before.rsplit(' ').next().and_then(leading_number);
            return count.map_or(RejectedRows::Unknown, RejectedRows::Exactly);
        }

        self.point_counts().unwrap_or(RejectedRows::Unknown)
    }

    /// Adds up the counts in Google's list of errors, which is the text or the message in it. A quoted label
    /// cannot resemble a count, because its quotes are escaped.
    fn point_counts(&self) -> Option<RejectedRows> {
        let sum = |list: &str| {
            let counts =
                list.split(GOOGLE_POINT_COUNT).skip(1).filter_map(|rest| leading_number(rest.trim_start()));
            let sum = counts.reduce(usize::saturating_add)?;

            // The end of the list may be cut off, and with it some of the counts.
            Some(if list.ends_with("}]}") { RejectedRows::Exactly(sum) } else { RejectedRows::Unknown })
        };
        sum(self.raw).or_else(|| sum(&unwrap_json(self.raw)?))
    }
}

/// Parses the positive number at the start of a text.
fn leading_number(text: &str) -> Option<usize> {
    let digits = text.split(|c: char| !c.is_ascii_digit()).next()?;

    digits.parse().ok().filter(|number| *number > 0)
}
