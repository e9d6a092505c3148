//! The OTLP endpoints of Datadog and New Relic.

use otlp::Kind;

use crate::backends::credentials::SECRET;
use crate::backends::{Credential, Intake, Limit, Profile, Reply, Rule, UNKNOWN_TEXT, Unit, Validation};
use crate::reference::Protocol;

pub const DATADOG: Profile = Profile {
    name: "Datadog",
    intakes: &[
        Intake {
            url: "otlp.datadoghq.com/v1/metrics",
            protocol: Protocol::Otlp(Kind::Metrics),
            authentication: DATADOG_KEY,
            limits: &[datadog_size(500_000, Unit::WireBytes), datadog_size(5_000_000, Unit::DecodedBytes)],
            validation: &[Rule {
                requires: Validation::NotCumulative,
                otherwise: Reply::Error(400, UNKNOWN_TEXT),
                source: "DataDog/documentation, opentelemetry/setup/otlp_ingest/metrics.md; the status is assumed",
            }],
        },
        Intake {
            url: "otlp.datadoghq.com/v1/logs",
            protocol: Protocol::Otlp(Kind::Logs),
            authentication: DATADOG_KEY,
            limits: &[],
            validation: &[],
        },
        Intake {
            url: "otlp.datadoghq.com/v1/traces",
            protocol: Protocol::Otlp(Kind::Traces),
            authentication: DATADOG_KEY,
            limits: &[datadog_size(3_200_000, Unit::DecodedBytes)],
            validation: &[],
        },
    ],
};

const DATADOG_KEY: &[Rule<Credential>] = &[Rule {
    requires: Credential::Header("dd-api-key", SECRET),
    otherwise: Reply::Error(403, UNKNOWN_TEXT),
    source: DATADOG_INTAKE,
}];

const DATADOG_INTAKE: &str =
    "DataDog/documentation, opentelemetry/setup/otlp_ingest/metrics.md and traces.md";

const fn datadog_size(maximum: u64, unit: Unit) -> Rule<Limit> {
    Rule {
        requires: Limit::Size(maximum, unit),
        otherwise: Reply::Error(413, UNKNOWN_TEXT),
        source: DATADOG_INTAKE,
    }
}

/// New Relic's responses have no text. It validates the items after it has responded.
pub const NEW_RELIC: Profile = Profile {
    name: "New Relic",
    intakes: &[
        Intake {
            limits: &[
                NEW_RELIC_SIZE,
                Rule {
                    requires: Limit::Rate { per_second: 50_000, burst: 3_000_000, unit: Unit::Items },
                    otherwise: Reply::Error(429, ""),
                    source: "docs.newrelic.com, \"Metric API limits and restricted attributes\", for the free \
                             tier; the mock omits Retry-After",
                },
            ],
            ..new_relic("otlp.nr-data.net/v1/metrics", Kind::Metrics)
        },
        new_relic("otlp.nr-data.net/v1/logs", Kind::Logs),
        new_relic("otlp.nr-data.net/v1/traces", Kind::Traces),
    ],
};

const NEW_RELIC_KEY: &[Rule<Credential>] = &[Rule {
    requires: Credential::Header("api-key", SECRET),
    otherwise: Reply::Error(403, ""),
    source: "newrelic/docs-website, opentelemetry/best-practices/opentelemetry-otlp-troubleshooting.mdx",
}];

const NEW_RELIC_SIZE: Rule<Limit> = Rule {
    requires: Limit::Size(1_000_000, Unit::WireBytes),
    otherwise: Reply::Error(413, ""),
    source: "newrelic/docs-website, opentelemetry/best-practices/opentelemetry-otlp.mdx; the status is assumed",
};

const fn new_relic(url: &'static str, kind: Kind) -> Intake {
    Intake {
        url,
        protocol: Protocol::Otlp(kind),
        authentication: NEW_RELIC_KEY,
        limits: &[NEW_RELIC_SIZE],
        validation: &[],
    }
}
