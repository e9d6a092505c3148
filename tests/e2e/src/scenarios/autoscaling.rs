//! The real HPA controller scales the cluster on its load signal, which a mock of KEDA provides.

use anyhow::{Context as _, Result};
use serde_json::Value;

use crate::guide;
use crate::installation::Installation;

const TARGET_PODS: usize = 2;
/// With six endpoints and `--scale.series=100`, the load exceeds the capacity of four pods.
const PADDING_SERIES: usize = 70;

pub fn setup(it: &mut Installation) -> Result<()> {
    it.start_mocks(TARGET_PODS, false)?;
    it.merge_fixture("values.yaml")?;
    it.merge_values(&it.documented(guide::EXTERNAL_METRIC_VALUES)?)?;
    it.merge_fixture("autoscaling.yaml")?;
    it.configure(&["fixtures/write.alloy", "fixtures/scrape.alloy"])?;
    it.upgrade()?;
    it.wait_for_cluster(3)?;

    // The mock reads the URL that the chart would give to KEDA.
    let scaled_object =
        it.sh("helm template $RELEASE deploy/helm/collector --namespace $NAMESPACE --values values.yaml \
            --set controller.autoscaling.horizontal.signal.enabled=true \
            --show-only templates/autoscaling.yaml")?;
    let scaled_object: Value = serde_saphyr::from_str(&scaled_object)?;
    let url = scaled_object["spec"]["triggers"][0]["metadata"]["url"].as_str();
    let url = url.context("the chart's ScaledObject has no URL")?;
    it.create(&it.read("fixtures/metrics-api.yaml")?.replace("$URL", url))?;
    // An unavailable APIService would disturb API discovery in the other scenarios.
    it.sh("kubectl wait --for condition=Ready --namespace $APPS pod/metrics-api --timeout 240s")?;
    it.create(&it.read("fixtures/api-service.yaml")?)
}

pub fn run(it: &mut Installation) -> Result<()> {
    for (padding, replicas) in [(PADDING_SERIES, 5), (0, 3)] {
        it.verify()?;
        for pod in 0..TARGET_PODS {
            it.get(&it.apps, &format!("target-{pod}:8080"), &format!("/padding/{padding}"))?;
        }
        it.wait_for_cluster(replicas)?;
    }
    Ok(())
}
