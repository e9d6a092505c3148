//! The rows of the backends. A rule's `source` names what was read, and what the rule assumes beyond it. A
//! backend has no rule for a limit that its sources do not state.

mod aws;
mod azure;
mod google;
mod grafana;
mod self_hosted;
mod vendors;

use super::profile::Profile;

const MIB: u64 = 1 << 20;

/// Every backend that has a recipe, in the order of the page.
pub const PROFILES: [Profile; 10] = [
    grafana::GRAFANA_CLOUD,
    aws::MANAGED_PROMETHEUS,
    aws::CLOUDWATCH,
    azure::AZURE_MONITOR,
    google::GOOGLE_CLOUD,
    vendors::DATADOG,
    vendors::NEW_RELIC,
    grafana::MIMIR_AND_LOKI,
    self_hosted::THANOS,
    self_hosted::VICTORIA_METRICS,
];
