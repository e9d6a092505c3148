//! Mimir and Loki with their default limits, and Grafana Cloud, which runs them.

use otlp::Kind;

use super::MIB;
use crate::backends::{Credential, Intake, Limit, Profile, Reply, Rule, UNKNOWN_TEXT, Unit, Validation};
use crate::reference::Protocol;

pub const GRAFANA_CLOUD: Profile = Profile {
    name: "Grafana Cloud",
    intakes: &[
        Intake {
            url: "prometheus-prod-13-prod-us-east-0.grafana.net/api/prom/push",
            protocol: Protocol::RemoteWrite,
            // 111111:secret
            authentication: &[cloud_login("Basic MTExMTExOnNlY3JldA==")],
            limits: &[Rule { source: CLOUD_LIMITS, ..MIMIR_RATE }],
            validation: MIMIR_VALIDATION,
        },
        Intake {
            url: "logs-prod-006.grafana.net/loki/api/v1/push",
            protocol: Protocol::LokiPush,
            // 222222:secret
            authentication: &[cloud_login("Basic MjIyMjIyOnNlY3JldA==")],
            limits: &[Rule {
                requires: Limit::Rate { per_second: 5 * MIB, burst: 6 * MIB, unit: Unit::DecodedBytes },
                otherwise: LOKI_RATE.otherwise,
                source: "grafana.com/docs/grafana-cloud, \"Understand Grafana Cloud usage limits\"; the burst \
                         and the text are Loki's",
            }],
            validation: &[],
        },
        Intake {
            url: "otlp-gateway-prod-us-east-0.grafana.net/otlp/v1/traces",
            protocol: Protocol::Otlp(Kind::Traces),
            // 333333:secret
            authentication: &[cloud_login("Basic MzMzMzMzOnNlY3JldA==")],
            limits: &[],
            validation: &[],
        },
    ],
};

pub const MIMIR_AND_LOKI: Profile = Profile {
    name: "Mimir and Loki",
    intakes: &[
        Intake {
            url: "mimir.example/api/v1/push",
            protocol: Protocol::RemoteWrite,
            authentication: TENANT,
            limits: &[
                Rule {
                    requires: Limit::Size(100 * MIB, Unit::DecodedBytes),
                    otherwise: Reply::Error(400, UNKNOWN_TEXT),
                    source: "grafana/mimir, pkg/distributor/distributor.go; the status is assumed",
                },
                MIMIR_RATE,
            ],
            validation: MIMIR_VALIDATION,
        },
        Intake {
            url: "loki.example/loki/api/v1/push",
            protocol: Protocol::LokiPush,
            authentication: TENANT,
            limits: &[LOKI_RATE],
            validation: &[],
        },
    ],
};

const CLOUD_LIMITS: &str =
    "grafana.com/docs/grafana-cloud, \"Understand Grafana Cloud usage limits\"; the text is Mimir's";

const fn cloud_login(authorization: &'static str) -> Rule<Credential> {
    Rule {
        requires: Credential::Header("authorization", authorization),
        otherwise: Reply::Error(401, r#"{"status":"error","error":"authentication error: invalid token"}"#),
        source: "grafana/alloy#3359",
    }
}

const TENANT: &[Rule<Credential>] = &[Rule {
    requires: Credential::Header("x-scope-orgid", "production"),
    otherwise: Reply::Error(401, "no org id"),
    source: "grafana/dskit, user/id.go",
}];

const MIMIR_RATE: Rule<Limit> = Rule {
    requires: Limit::Rate { per_second: 10_000, burst: 200_000, unit: Unit::Items },
    otherwise: Reply::Error(
        429,
        "the request has been rejected because the tenant exceeded the ingestion rate limit, set to 10000 \
         items/s with a maximum allowed burst of 200000. This limit is applied on the total number of \
         samples, exemplars and metadata received across all distributors \
         (err-mimir-tenant-max-ingestion-rate). To adjust the related per-tenant limits, configure \
         -distributor.ingestion-rate-limit and -distributor.ingestion-burst-size, or contact your service \
         administrator.",
    ),
    source: "grafana/mimir, pkg/util/validation/limits.go and pkg/distributor/errors.go",
};

const MIMIR_VALIDATION: &[Rule<Validation>] = &[Rule {
    requires: Validation::LabelValueBytes(2048),
    otherwise: Reply::PartialWrite(
        400,
        "received a series whose label value length exceeds the limit, label: 'text', value: 'xxx' (truncated) \
         series: 'invalid' (err-mimir-label-value-too-long). To adjust the related per-tenant limit, \
         configure -validation.max-length-label-value, or contact your service administrator.",
    ),
    source: "grafana/mimir, pkg/util/validation/limits.go and labelValueTooLongMsgFormat in pkg/distributor",
}];

const LOKI_RATE: Rule<Limit> = Rule {
    requires: Limit::Rate { per_second: 4 * MIB, burst: 6 * MIB, unit: Unit::DecodedBytes },
    otherwise: Reply::Error(
        429,
        "ingestion rate limit exceeded for user production (limit: 4194304 bytes/sec) while attempting to \
         ingest '1' lines totaling '{n}' bytes, reduce log volume or contact your Loki administrator to see \
         if the limit can be increased",
    ),
    source: "grafana/loki, pkg/validation/limits.go and validate.go; Loki does not count the bytes of labels",
};
