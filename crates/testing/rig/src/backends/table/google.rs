//! The Telemetry API of Google Cloud.

use otlp::Kind;

use crate::backends::credentials::BEARER;
use crate::backends::{Credential, Intake, Limit, Profile, Reply, Rule, UNKNOWN_TEXT, Unit, Validation};
use crate::reference::Protocol;

/// Returns the response for invalid points, as users of the API have published it. Each published request had
/// only one point. Cloud Monitoring stores the valid points of a request (GoogleCloudPlatform/
/// prometheus-engine#493), so the mock assumes the same.
macro_rules! invalid_points {
    ($message:literal) => {
        Reply::PartialWrite(
            400,
            concat!(
                r#"{"errors":[{"code":"INVALID_ARGUMENT","error_message":""#,
                $message,
                r#"","num_data_points":{n},"example_resource_attributes":{"gcp.project_id":"example"}}]}"#
            ),
        )
    };
}

pub const GOOGLE_CLOUD: Profile = Profile {
    name: "Google Cloud",
    intakes: &[
        Intake {
            url: "telemetry.googleapis.com/v1/metrics",
            protocol: Protocol::Otlp(Kind::Metrics),
            authentication: TOKEN,
            limits: &[
                Rule {
                    requires: Limit::Size(200, Unit::Items),
                    otherwise: Reply::Error(
                        400,
                        "A maximum of 200 points can be written in a single request.",
                    ),
                    source: "gofr-dev/gofr#4266",
                },
                Rule {
                    requires: Limit::Rate { per_second: 1000, burst: 60_000, unit: Unit::Requests },
                    otherwise: Reply::Error(429, UNKNOWN_TEXT),
                    source: QUOTAS,
                },
            ],
            validation: POINT_VALIDATION,
        },
        Intake {
            url: "telemetry.googleapis.com/v1/logs",
            protocol: Protocol::Otlp(Kind::Logs),
            authentication: TOKEN,
            limits: &[],
            validation: &[PROJECT],
        },
        Intake {
            url: "telemetry.googleapis.com/v1/traces",
            protocol: Protocol::Otlp(Kind::Traces),
            authentication: TOKEN,
            limits: &[Rule {
                requires: Limit::Rate { per_second: 5_000_000, burst: 300_000_000, unit: Unit::DecodedBytes },
                otherwise: Reply::Error(429, UNKNOWN_TEXT),
                source: QUOTAS,
            }],
            validation: &[PROJECT],
        },
    ],
};

const QUOTAS: &str = "docs.cloud.google.com/stackdriver/quotas; the status is assumed";
const MAPPING: &str =
    "docs.cloud.google.com/stackdriver/docs/reference/telemetry/v1.metrics; gofr-dev/gofr#4113";

const TOKEN: &[Rule<Credential>] = &[Rule {
    requires: BEARER,
    otherwise: Reply::Error(401, UNKNOWN_TEXT),
    source: "docs.cloud.google.com/stackdriver/docs/reference/telemetry/v1.metrics.post; the status is assumed",
}];

const PROJECT: Rule<Validation> = Rule {
    requires: Validation::ResourceAttribute(&["gcp.project_id"]),
    otherwise: Reply::Error(400, r#"Resource is missing required attribute "gcp.project_id""#),
    source: "GoogleCloudPlatform/otlp-k8s-ingest, config/collector.yaml; users have published the text",
};

const POINT_VALIDATION: &[Rule<Validation>] = &[
    PROJECT,
    Rule {
        requires: Validation::ResourceAttribute(&[
            "instance",
            "service.instance.id",
            "faas.instance",
            "k8s.pod.name",
            "host.id",
        ]),
        otherwise: invalid_points!("prometheus_target resource type must have an instance specified"),
        source: MAPPING,
    },
    Rule {
        requires: Validation::ResourceAttribute(&["location", "cloud.availability_zone", "cloud.region"]),
        otherwise: invalid_points!("write for resource failed: Unrecognized region or location."),
        source: MAPPING,
    },
    Rule {
        requires: Validation::NameStartsWithLetter,
        otherwise: invalid_points!("the real text of this error is unknown"),
        source: "docs.cloud.google.com/stackdriver/docs/otlp-metrics/overview",
    },
    Rule {
        requires: Validation::StartTime,
        otherwise: invalid_points!("The start time must be before the end time"),
        source: "Stackdriver/stackdriver-prometheus-sidecar#251, for the API of Cloud Monitoring",
    },
    Rule {
        requires: Validation::InOrder,
        otherwise: invalid_points!("Points must be written in order."),
        source: "GoogleCloudPlatform/otlp-k8s-ingest#76, for the API of Cloud Monitoring",
    },
];
