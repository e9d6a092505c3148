//! Runs each recipe of `docs/guides/backends.md` as written, against a mock of its backend.

mod counters;
mod coverage;
mod extra_target;
mod identity;
mod mocked;
pub mod page;
mod victoria_metrics;

use std::time::Duration;

use rig::reference::{Destination, FleetOptions, InstallationOptions};

use crate::support::collector;
use identity::Identity;
use mocked::Outage;

/// How long a backlog may take to arrive. OTLP exporters back off for up to 30 s.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(120);

/// Defines a test for each row, and lists the rows in `TESTED`.
macro_rules! recipes {
    ($($test:ident: $name:literal, $identity:expr;)*) => {
        const TESTED: &[(&str, Option<Identity>)] = &[$(($name, $identity)),*];

        $(
            #[tokio::test(flavor = "multi_thread")]
            async fn $test() {
                mocked::check($name, $identity, Outage::Plain).await;
            }
        )*
    };
}

recipes! {
    grafana_cloud_stores_everything: "Grafana Cloud", Some(Identity::Secret);
    amazon_prometheus_stores_everything: "Amazon Managed Service for Prometheus", Some(Identity::EksRole);
    cloudwatch_stores_everything: "Amazon CloudWatch", Some(Identity::EksPod);
    azure_monitor_stores_everything: "Azure Monitor", Some(Identity::Aks);
    google_cloud_stores_everything: "Google Cloud", Some(Identity::Gke);
    datadog_stores_everything: "Datadog", Some(Identity::Secret);
    new_relic_stores_everything: "New Relic", Some(Identity::Secret);
    mimir_and_loki_store_everything: "Mimir and Loki", None;
    thanos_stores_everything: "Thanos", None;
    victoria_metrics_stores_everything: "VictoriaMetrics", None;
}

/// Google has the lowest limit per request, and requires the points of each series in order.
#[tokio::test(flavor = "multi_thread")]
async fn rollout_during_an_outage_keeps_to_the_limits_of_google() {
    mocked::check("Google Cloud", Some(Identity::Gke), Outage::WithRollout).await;
}

/// Returns an installation whose backlog of three rounds exceeds the item limits of Google and CloudWatch,
/// and CloudWatch's limit on the bytes of logs.
fn installation_options(destination: Destination) -> InstallationOptions {
    let fleet = FleetOptions { nodes: 1, series: 250, lines_per_second: 8.0, ..FleetOptions::default() };

    InstallationOptions { fleet, ..InstallationOptions::new(collector(), vec![destination]) }
}
