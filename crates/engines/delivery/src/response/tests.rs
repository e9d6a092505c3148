//! The classification of the responses of real receivers.

use proptest::prelude::*;

use super::*;

fn classify(status: u16, text: &str) -> Outcome {
    Response::parse(status, text).outcome
}

/// A phrase of each rule, and the characters that delimit data.
const PHRASES: [&str; 22] = [
    "user=1: ",
    "connection refused",
    "ingester",
    "err-mimir-",
    "out of order",
    "message larger than max",
    "too large",
    "active stream limit exceeded",
    "too many HA ",
    "invalid temporality",
    "missing route for",
    "unexpected EOF",
    "A maximum of 2 ",
    "7 series were rejected from this request",
    r#""num_data_points":3}]}"#,
    "ingestion blocked",
    "native histograms are disabled",
    "'",
    "\"",
    "}",
    "\\",
    "\n",
];

/// The ways in which receivers quote a series. The value is escaped as by Go's `%q`.
fn errors(metric: &str, name: &str, value: &str) -> [String; 7] {
    let series = format!("{metric}{{{name}={value:?}}}");
    [
        format!("cannot store series {series}"),
        format!("cannot store series: '{series}', sorry"),
        format!("cannot store label {name:?} with value {value:?}"),
        format!("user=1: err: out of order sample. series={series}"),
        format!("entry for stream '{series}' has timestamp too old"),
        serde_json::json!({"code": 3, "message": format!("cannot store {series}")}).to_string(),
        serde_json::json!({"message": "cannot store", "labels": {name: value}}).to_string(),
    ]
}

proptest! {
    #[test]
    fn quoted_names_and_values_never_change_the_outcome(
        status in prop::sample::select(&[260, 400, 409, 422, 429, 500, 529][..]),
        metric in prop::sample::select(&["connections", "up"][..]),
        name in prop::sample::select(&["user", "error", "message", "replica", "num_data_points"][..]),
        phrases in prop::collection::vec(prop::sample::select(&PHRASES[..]), 0..4),
    ) {
        let decisions = |text: &String| {
            let response = Response::parse(status, text);
            (response.outcome, response.meaning, response.is_about_time(), response.max_rows(), response.cause)
        };

        for (quoting, neutral) in errors(metric, name, &phrases.join(" ")).iter().zip(&errors("a", "b", "c")) {
            prop_assert_eq!(decisions(quoting), decisions(neutral), "{}", quoting);
        }
    }

    #[test]
    fn any_text_is_classified(status in 100..600_u16, text in r#"[{}\[\]"'\\:, a-zé]{0,40}"#) {
        prop_assert_eq!(Response::parse(status, &text).status, status);
    }
}

#[test]
fn mimir_error_with_a_truncated_label_set_is_a_partial_write() {
    let text = "received a series whose label value length exceeds the limit, series: 'up{a=\"bbb' \
                (err-mimir-label-value-too-long)";
    assert_eq!(classify(400, text), Outcome::Partial(RejectedRows::Unknown));
}

#[test]
fn blocked_ingestion_in_loki_is_a_loss() {
    let text = "ingestion blocked for user shop until '2027-01-01T00:00:00Z' with status code '260'";
    assert_eq!(classify(260, text), Outcome::Partial(RejectedRows::Unknown));
}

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
    assert_ne!(
        Response::parse(400, "stream '{a=\"missing route for\"}' is too old").meaning,
        Meaning::WrongUrl
    );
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
    for text in ["stream '{}' has structured metadata too large: '9' bytes", "TRACE_TOO_LARGE: too large"] {
        assert_eq!(classify(400, text), Outcome::Partial(RejectedRows::Unknown), "{text}");
    }
}

#[test]
fn known_texts_make_a_500_a_rejection() {
    for text in [
        r#"invalid temporality and type combination for metric "calls""#,
        "label name is empty",
        r#"normalization for metric "." resulted in empty name"#,
        "3 observations found in buckets, but the Count field is 2: histogram's observation count should equal",
        "could not get aggregation temporality for calls as it has unsupported metric type Empty",
        "too old sample",
        r#"normalization for label name "." resulted in invalid name "_""#,
    ] {
        assert_eq!(classify(500, text), Outcome::Rejected, "{text}");
        assert_eq!(classify(503, text), Outcome::Failed, "{text}");
    }
}

#[test]
fn receivers_that_store_the_valid_rows_cause_no_resend() {
    for text in [
        r#"label name too long for metric (actual: 9, limit: 4) metric: "up" label name: "abcdefghi""#,
        r#"label value too long for metric (actual: 9, limit: 4) metric: "up" label name: "a""#,
        r#"label value too long: "abcdefghi" metric "up""#,
        r#"labels size bytes exceeded for metric (actual: 9, limit: 4) metric: "up""#,
        "series has too many labels (actual: 9, limit: 4) series: 'up'",
        r#"sample invalid label: "a b" metric "up""#,
        r#"duplicate label name: "a" metric "up""#,
        r#"sample invalid metric name: "a b""#,
        r#"timestamp too old: 9 metric: "up""#,
        "exemplar combined labelset exceeds 128 characters, timestamp: 9 series: up labels: {}",
        r#"invalid native histogram schema 9 for metric: "up". supported schema from -4 to 8"#,
        r#"metadata 'HELP' value too long: "text" metric "up""#,
        "per-user series limit of 9 exceeded, please contact administrator to raise it",
        "Error parsing labels '{a=}' with error: unexpected }",
        "missing required labels team for user 1 for stream {}",
        "One or more TimeSeries could not be written: Points must be written in order.",
        r#"{"errors":[{"code":"INVALID_ARGUMENT","num_data_points":1,"example_resource_attributes":{"a"#,
    ] {
        assert_eq!(classify(400, text), Outcome::Partial(RejectedRows::Unknown), "{text}");
    }
}

#[test]
fn similar_errors_that_store_nothing_are_no_partial_write() {
    for text in ["empty labels found", "invalid metric name or labels, got {}", "too old sample"] {
        assert_eq!(classify(400, text), Outcome::Rejected, "{text}");
    }

    for text in [
        "the write request has been rejected (err-mimir-tenant-too-many-ha-clusters)",
        "too many HA clusters (limit: 500)",
        "too many HA replicaGroups (limit: 500)",
        r#"Resource is missing required attribute "gcp.project_id""#,
    ] {
        assert_eq!(classify(400, text), Outcome::Failed, "{text}");
    }
}

#[test]
fn stated_numbers_of_rejected_rows_are_used() {
    let mimir = "the request has been rejected because the tenant exceeded the active series limit, set to 15000. \
                 7 series were rejected from this request of a total of 2000 (err-mimir-max-active-series).";
    let google =
        r#"{"errors":[{"num_data_points":3,"example_resource_attributes":{}},{"num_data_points":4}]}"#;

    for (status, text) in [(400, mimir), (429, mimir), (529, mimir), (400, google)] {
        assert_eq!(classify(status, text), Outcome::Partial(RejectedRows::Exactly(7)), "{status} {text}");
    }
}

#[test]
fn limits_on_items_mean_too_large_and_state_the_limit() {
    for (text, limit) in [
        ("A maximum of 200 points can be written in a single request.", 200),
        ("Maximum number of datapoints per request exceeded: 1000.", 1000),
    ] {
        let response = Response::parse(400, text);

        assert_eq!((response.outcome, response.max_rows()), (Outcome::TooLarge, Some(limit)));
    }
}

#[test]
fn protobuf_message_of_60_bytes_is_no_web_page() {
    assert_eq!(classify(200, "\n<\u{8}\u{1}\u{12}8log record dropped"), Outcome::Accepted);
}

#[test]
fn failure_of_replicas_ingesters_or_connections_is_not_caused_by_data() {
    let failure = |text: &str| Response::parse(500, text);

    for text in [
        "at least 2 live replicas required, could only find 1 - unhealthy instances: 192.0.2.4:9095",
        "at least 1 healthy replica required, could only find 0",
        "empty ring",
        "DoBatch: InstancesCount <= 0",
        "Ingester is shutting down",
        "failed pushing to ingester ingester-zone-a-1: ingester is unavailable (current state: Stopping)",
        "failed pushing to partition 3: records have timed out before they were able to be produced",
        "cannot add series: ingesters's max series limit reached",
        r#"rpc error: code = Unavailable desc = connection error: desc = "transport: Error while dialing""#,
        "replicate write request for endpoint receive-2:10901: quorum not reached",
        "forwarding request to endpoint receive-1:10901: context deadline exceeded",
        r#"{"code":13,"message":"lost the connection to the store"}"#,
    ] {
        let response = failure(text);
        assert!(response.outcome == Outcome::Failed && !response.may_be_caused_by_data(), "{text}");
    }

    for text in ["", "internal error", r#"cannot store connection_errors{job="ingester", replica="a"}"#] {
        assert!(failure(text).may_be_caused_by_data(), "{text}");
    }
}
