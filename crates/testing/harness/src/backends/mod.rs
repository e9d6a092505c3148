//! Runs the recipes of `docs/guides/backends.md` as written, against mocks of their backends.

pub mod extra_target;
pub mod identity;
pub mod mocked;
pub mod page;

use std::time::Duration;

use rig::reference::{Destination, FleetOptions, InstallationOptions};

use self::identity::Identity;
use crate::collector_binary;

/// How long a backlog may take to arrive. OTLP exporters back off for up to 30 s.
pub const DELIVERY_TIMEOUT: Duration = Duration::from_secs(120);

/// The heading of each recipe, and the way in which its pods get credentials.
pub const RECIPES: [(&str, Option<Identity>); 10] = [
    ("Grafana Cloud", Some(Identity::Secret)),
    ("Amazon Managed Service for Prometheus", Some(Identity::EksRole)),
    ("Amazon CloudWatch", Some(Identity::EksPod)),
    ("Azure Monitor", Some(Identity::Aks)),
    ("Google Cloud", Some(Identity::Gke)),
    ("Datadog", Some(Identity::Secret)),
    ("New Relic", Some(Identity::Secret)),
    ("Mimir and Loki", None),
    ("Thanos", None),
    ("VictoriaMetrics", None),
];

/// Returns an installation whose backlog of three rounds exceeds the item limits of Google and CloudWatch,
/// and CloudWatch's limit on the bytes of logs.
pub fn installation_options(destination: Destination) -> InstallationOptions {
    let fleet = FleetOptions { nodes: 1, series: 250, lines_per_second: 8.0, ..FleetOptions::default() };

    InstallationOptions { fleet, ..InstallationOptions::new(collector_binary(), vec![destination]) }
}
