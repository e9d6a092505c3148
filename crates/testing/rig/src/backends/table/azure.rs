//! The managed service for Prometheus of Azure Monitor.

use super::MIB;
use crate::backends::credentials::BEARER;
use crate::backends::{Intake, Limit, Profile, Reply, Rule, UNKNOWN_TEXT, Unit, Validation};
use crate::reference::Protocol;

pub const AZURE_MONITOR: Profile = Profile {
    name: "Azure Monitor",
    intakes: &[Intake {
        url: "example.eastus-1.metrics.ingest.monitor.azure.com/dataCollectionRules/dcr-example/streams/\
              Microsoft-PrometheusMetrics/api/v1/write",
        protocol: Protocol::RemoteWrite,
        authentication: &[Rule {
            requires: BEARER,
            otherwise: Reply::Error(403, UNKNOWN_TEXT),
            source: "MicrosoftDocs/azure-monitor-docs, metrics/prometheus-remote-write.md",
        }],
        limits: &[
            Rule {
                requires: Limit::Size(MIB, Unit::WireBytes),
                otherwise: Reply::Error(
                    413,
                    "Maximum allowed content length: 1048576 bytes (1 MB). Provided content length: {n} bytes.",
                ),
                source: "Azure/prometheus-collector#421; the status is that of the Logs Ingestion API",
            },
            per_minute(15_000, Unit::Requests),
            per_minute(1_000_000, Unit::Items),
        ],
        validation: &[Rule {
            requires: Validation::InOrder,
            otherwise: Reply::SilentDrop,
            source: "MicrosoftDocs/azure-monitor-docs, metrics/azure-monitor-workspace-monitor-health.md",
        }],
    }],
};

const fn per_minute(rate: u64, unit: Unit) -> Rule<Limit> {
    Rule {
        requires: Limit::Rate { per_second: rate / 60, burst: rate, unit },
        otherwise: Reply::Error(429, UNKNOWN_TEXT),
        source: "MicrosoftDocs/azure-monitor-docs, fundamentals/includes/azure-monitor-limits-metrics.md; the \
                 status is assumed",
    }
}
