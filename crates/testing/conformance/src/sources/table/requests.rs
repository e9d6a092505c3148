//! The sources that receive HTTP requests.

use super::{INVALID_MESSAGES, WHOLE_RECORDS};
use crate::sources::driver::{Body, Driver, Endpoint, Exemption, Input, Invalid};
use crate::sources::items;

const JSON: &str = "application/json";
const REMOTE_WRITE: Endpoint =
    Endpoint { path: "/api/v1/metrics/write", content_type: "application/x-protobuf", body: Body::Snappy };

pub(super) const DRIVERS: &[Driver] = &[
    Driver {
        component: "faro.receiver",
        input: Input::Http(Endpoint {
            path: "/collect",
            content_type: JSON,
            body: Body::Json(r#"{"logs":[$ITEMS]}"#),
        }),
        blocks: r#"
            faro.receiver "test" {
                server {
                    listen_address = "127.0.0.1"
                    listen_port    = 0
                }
                output { logs = $LOGS }
            }"#,
        record: items::faro_log,
        held: Err(WHOLE_RECORDS),
        invalid: Ok(Invalid {
            item: || br#"{"timestamp":"yesterday"},{"level":1e999}"#.to_vec(),
            counter: INVALID_MESSAGES,
        }),
    },
    Driver {
        component: "loki.source.api",
        input: Input::Http(Endpoint {
            path: "/loki/api/v1/push",
            content_type: JSON,
            body: Body::Json(r#"{"streams":[{"stream":{"job":"shop"},"values":[$ITEMS]}]}"#),
        }),
        blocks: r#"
            loki.source.api "test" {
                http {
                    listen_address = "127.0.0.1"
                    listen_port    = 0
                }
                forward_to = $LOGS
            }"#,
        record: items::loki_entry,
        held: Err(WHOLE_RECORDS),
        invalid: Ok(Invalid {
            item: || br#"[1,"x"]"#.to_vec(),
            counter: "collector_source_api_invalid_entries_total",
        }),
    },
    Driver {
        component: "loki.source.awsfirehose",
        input: Input::Http(Endpoint {
            path: "/awsfirehose/api/v1/push",
            content_type: JSON,
            body: Body::Json(r#"{"records":[$ITEMS]}"#),
        }),
        blocks: r#"
            loki.source.awsfirehose "test" {
                http {
                    listen_address = "127.0.0.1"
                    listen_port    = 0
                }
                forward_to = $LOGS
            }"#,
        record: items::firehose_record,
        held: Err(WHOLE_RECORDS),
        invalid: Ok(Invalid {
            item: || br#"{"data":7}"#.to_vec(),
            counter: "loki_source_awsfirehose_record_errors",
        }),
    },
    Driver {
        component: "loki.source.gcplog",
        input: Input::Http(Endpoint { path: "/gcp/api/v1/push", content_type: JSON, body: Body::OneItem }),
        blocks: r#"
            loki.source.gcplog "test" {
                push {
                    http {
                        listen_address = "127.0.0.1"
                        listen_port    = 0
                    }
                }
                forward_to = $LOGS
            }"#,
        record: items::pubsub_push,
        held: Err(WHOLE_RECORDS),
        invalid: Ok(Invalid {
            item: || b"{}".to_vec(),
            counter: "loki_source_gcplog_push_parsing_errors_total",
        }),
    },
    Driver {
        component: "loki.source.heroku",
        input: Input::Http(Endpoint {
            path: "/heroku/api/v1/drain",
            content_type: "application/logplex-1",
            body: Body::Concatenated,
        }),
        blocks: r#"
            loki.source.heroku "test" {
                http {
                    listen_address = "127.0.0.1"
                    listen_port    = 0
                }
                forward_to = $LOGS
            }"#,
        record: items::heroku_message,
        held: Err(WHOLE_RECORDS),
        invalid: Ok(Invalid {
            item: || b"70 <40>1 2026-01-02T03:04:05Z host app web.1 - too short\n".to_vec(),
            counter: "collector_source_heroku_invalid_messages_total",
        }),
    },
    Driver {
        component: "otelcol.receiver.influxdb",
        input: Input::Http(Endpoint {
            path: "/api/v2/write",
            content_type: "text/plain",
            body: Body::Concatenated,
        }),
        blocks: r#"
            otelcol.receiver.influxdb "test" {
                endpoint = "127.0.0.1:0"
                output { metrics = $OTLP }
            }"#,
        record: items::influx_line,
        held: Err(WHOLE_RECORDS),
        // The backslash escapes the closing quote.
        invalid: Ok(Invalid { item: || b"disk path=\"C:\\\"\n".to_vec(), counter: INVALID_MESSAGES }),
    },
    Driver {
        component: "otelcol.receiver.otlp",
        input: Input::Http(Endpoint {
            path: "/v1/logs",
            content_type: JSON,
            body: Body::Json(r#"{"resourceLogs":[{"scopeLogs":[{"logRecords":[$ITEMS]}]}]}"#),
        }),
        blocks: r#"
            otelcol.receiver.otlp "test" {
                http { endpoint = "127.0.0.1:0" }
                output { logs = $OTLP }
            }"#,
        record: items::otlp_log_record,
        held: Err(WHOLE_RECORDS),
        invalid: Ok(Invalid { item: || br#"{"traceId":"01"}"#.to_vec(), counter: INVALID_MESSAGES }),
    },
    Driver {
        component: "otelcol.receiver.prometheus",
        input: Input::Http(REMOTE_WRITE),
        blocks: r#"
            prometheus.receive_http "test" {
                http {
                    listen_address = "127.0.0.1"
                    listen_port    = 0
                }
                forward_to = [otelcol.receiver.prometheus.test.receiver]
            }
            otelcol.receiver.prometheus "test" {
                output { metrics = $OTLP }
            }"#,
        record: items::remote_write_series,
        held: Err(Exemption("each batch is converted at once")),
        invalid: Err(Exemption("the component that receives or scrapes the samples validates them")),
    },
    Driver {
        component: "otelcol.receiver.zipkin",
        input: Input::Http(Endpoint {
            path: "/api/v2/spans",
            content_type: JSON,
            body: Body::Json("[$ITEMS]"),
        }),
        blocks: r#"
            otelcol.receiver.zipkin "test" {
                endpoint = "127.0.0.1:0"
                output { traces = $OTLP }
            }"#,
        record: items::zipkin_span,
        held: Err(WHOLE_RECORDS),
        invalid: Ok(Invalid { item: || br#"{"traceId":"?","id":"1"}"#.to_vec(), counter: INVALID_MESSAGES }),
    },
    Driver {
        component: "prometheus.receive_http",
        input: Input::Http(REMOTE_WRITE),
        blocks: r#"
            prometheus.receive_http "test" {
                http {
                    listen_address = "127.0.0.1"
                    listen_port    = 0
                }
                forward_to = $SAMPLES
            }"#,
        record: items::remote_write_series,
        held: Err(WHOLE_RECORDS),
        invalid: Ok(Invalid {
            item: items::series_without_name,
            counter: "collector_receive_http_rejected_samples_total",
        }),
    },
    Driver {
        component: "pyroscope.receive_http",
        input: Input::Http(Endpoint {
            path: "/push.v1.PusherService/Push",
            content_type: JSON,
            body: Body::Json(r#"{"series":[$ITEMS]}"#),
        }),
        blocks: r#"
            pyroscope.receive_http "test" {
                http {
                    listen_address = "127.0.0.1"
                    listen_port    = 0
                }
                forward_to = $PROFILES
            }"#,
        record: items::profile_series,
        held: Err(WHOLE_RECORDS),
        invalid: Ok(Invalid {
            item: || br#"{"samples":[{"rawProfile":"?"}]}"#.to_vec(),
            counter: "collector_receive_http_malformed_profiles_total",
        }),
    },
];
