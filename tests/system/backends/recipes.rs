//! Runs each recipe of `docs/guides/backends.md` as written, against a mock of its backend.

use harness::backends::mocked::{Outage, check};

#[tokio::test(flavor = "multi_thread")]
async fn grafana_cloud_stores_everything() {
    check("Grafana Cloud", Outage::Plain).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn amazon_prometheus_stores_everything() {
    check("Amazon Managed Service for Prometheus", Outage::Plain).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn cloudwatch_stores_everything() {
    check("Amazon CloudWatch", Outage::Plain).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn azure_monitor_stores_everything() {
    check("Azure Monitor", Outage::Plain).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn datadog_stores_everything() {
    check("Datadog", Outage::Plain).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn new_relic_stores_everything() {
    check("New Relic", Outage::Plain).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn mimir_and_loki_store_everything() {
    check("Mimir and Loki", Outage::Plain).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn thanos_stores_everything() {
    check("Thanos", Outage::Plain).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn victoria_metrics_stores_everything() {
    check("VictoriaMetrics", Outage::Plain).await;
}

/// Google has the lowest limit per request, and requires the points of each series in order.
#[tokio::test(flavor = "multi_thread")]
async fn rollout_during_an_outage_keeps_to_the_limits_of_google() {
    check("Google Cloud", Outage::WithRollout).await;
}
