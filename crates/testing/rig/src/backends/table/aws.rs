//! Amazon Managed Service for Prometheus and the OTLP endpoints of CloudWatch.

use otlp::Kind;

use super::MIB;
use crate::backends::{Credential, Intake, Limit, Profile, Reply, Rule, UNKNOWN_TEXT, Unit, Validation};
use crate::reference::Protocol;

pub const MANAGED_PROMETHEUS: Profile = Profile {
    name: "Amazon Managed Service for Prometheus",
    intakes: &[Intake {
        url: "aps-workspaces.us-east-1.amazonaws.com/workspaces/ws-example/api/v1/remote_write",
        protocol: Protocol::RemoteWrite,
        authentication: &[Rule {
            requires: Credential::SigV4("aps"),
            otherwise: Reply::Error(403, r#"{"message":"Missing Authentication Token"}"#),
            source: "prometheus-community/helm-charts#4687",
        }],
        limits: &[
            Rule {
                requires: Limit::Size(1_000_000, Unit::WireBytes),
                otherwise: Reply::Error(413, UNKNOWN_TEXT),
                source: "open-telemetry/opentelemetry-collector-contrib#20289; assumed to apply after compression",
            },
            Rule {
                requires: Limit::Rate { per_second: 140_000, burst: 1_000_000, unit: Unit::Items },
                otherwise: Reply::Error(
                    429,
                    "ingestion rate limit (140000) exceeded while adding {n} samples and 0 metadata",
                ),
                source: "docs.aws.amazon.com/prometheus/latest/userguide/AMP_quotas.html; the status and the \
                         full text are from cortexproject/cortex, pkg/distributor/distributor.go",
            },
        ],
        validation: &[Rule {
            requires: Validation::LabelValueBytes(2048),
            otherwise: Reply::PartialWrite(
                400,
                r#"label value too long for metric (actual: 41000, limit: 2048) metric: "invalid{text=\"xxx" label name: "text" label value: "xxx""#,
            ),
            source: "cortexproject/cortex, pkg/util/validation/errors.go and pkg/distributor/distributor.go; the \
                     length is assumed",
        }],
    }],
};

pub const CLOUDWATCH: Profile = Profile {
    name: "Amazon CloudWatch",
    intakes: &[
        Intake {
            url: "monitoring.us-east-1.amazonaws.com/v1/metrics",
            protocol: Protocol::Otlp(Kind::Metrics),
            authentication: &[signature("monitoring")],
            limits: &[
                Rule {
                    requires: Limit::Size(1000, Unit::Items),
                    otherwise: Reply::Error(400, "Maximum number of datapoints per request exceeded: 1000."),
                    source: "fluent/fluent-bit#12247",
                },
                Rule { source: ENDPOINTS, ..size(1_000_000, Unit::DecodedBytes) },
                Rule { source: ENDPOINTS, ..requests_per_second(500) },
            ],
            validation: &[Rule {
                requires: Validation::LabelSetBytes(40_000),
                otherwise: Reply::PartialSuccess(UNKNOWN_TEXT),
                source: ENDPOINTS,
            }],
        },
        Intake {
            url: "logs.us-east-1.amazonaws.com/v1/logs",
            protocol: Protocol::Otlp(Kind::Logs),
            authentication: &[
                signature("logs"),
                log_destination("x-aws-log-group", "production"),
                log_destination("x-aws-log-stream", "default"),
            ],
            limits: &[size(10_000, Unit::Items), size(MIB, Unit::DecodedBytes), requests_per_second(5000)],
            validation: &[],
        },
        Intake {
            url: "xray.us-east-1.amazonaws.com/v1/traces",
            protocol: Protocol::Otlp(Kind::Traces),
            authentication: &[signature("xray")],
            limits: &[size(10_000, Unit::Items), size(5_000_000, Unit::DecodedBytes)],
            validation: &[],
        },
    ],
};

const ENDPOINTS: &str = "CloudWatch User Guide, CloudWatch-OTLPEndpoint.html";
const ENDPOINTS_WITHOUT_STATUS: &str =
    "CloudWatch User Guide, CloudWatch-OTLPEndpoint.html; the status is assumed";

const fn signature(service: &'static str) -> Rule<Credential> {
    Rule {
        requires: Credential::SigV4(service),
        otherwise: Reply::Error(403, UNKNOWN_TEXT),
        source: ENDPOINTS_WITHOUT_STATUS,
    }
}

const fn log_destination(header: &'static str, value: &'static str) -> Rule<Credential> {
    Rule {
        requires: Credential::Header(header, value),
        otherwise: Reply::Error(400, UNKNOWN_TEXT),
        source: ENDPOINTS_WITHOUT_STATUS,
    }
}

const fn size(maximum: u64, unit: Unit) -> Rule<Limit> {
    Rule {
        requires: Limit::Size(maximum, unit),
        otherwise: Reply::Error(400, UNKNOWN_TEXT),
        source: ENDPOINTS_WITHOUT_STATUS,
    }
}

const fn requests_per_second(rate: u64) -> Rule<Limit> {
    Rule {
        requires: Limit::Rate { per_second: rate, burst: rate, unit: Unit::Requests },
        otherwise: Reply::Error(429, UNKNOWN_TEXT),
        source: ENDPOINTS_WITHOUT_STATUS,
    }
}
