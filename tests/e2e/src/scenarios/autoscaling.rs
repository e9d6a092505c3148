//! The real HPA controller scales the cluster on its load signal, which a mock of KEDA provides.

use anyhow::{Context as _, Result};
use serde_json::Value;

use crate::guide;
use crate::installation::Installation;

const TARGET_PODS: usize = 2;
/// With six endpoints and `--scale.series=100`, the load exceeds the capacity of four pods.
const PADDING_SERIES: usize = 70;

pub fn setup(env: &mut Installation) -> Result<()> {
    env.start_mocks(TARGET_PODS, false)?;
    env.merge_fixture("values.yaml")?;
    env.merge_values(&env.documented(guide::EXTERNAL_METRIC_VALUES)?)?;
    env.merge_fixture("autoscaling.yaml")?;
    env.configure(&["fixtures/write.alloy", "fixtures/scrape.alloy"])?;
    env.upgrade()?;
    env.wait_for_cluster(3)?;

    // The mock reads the URL that the chart would give to KEDA.
    let scaled_object =
        env.sh("helm template $RELEASE deploy/helm/collector --namespace $NAMESPACE --values values.yaml \
            --set controller.autoscaling.horizontal.signal.enabled=true \
            --show-only templates/autoscaling.yaml")?;
    let scaled_object: Value = serde_saphyr::from_str(&scaled_object)?;
    let url = scaled_object["spec"]["triggers"][0]["metadata"]["url"].as_str();
    let url = url.context("the chart's ScaledObject has no URL")?;
    env.create(&env.read("fixtures/metrics-api.yaml")?.replace("$URL", url))?;
    // An unavailable APIService would disturb API discovery in the other scenarios.
    env.sh("kubectl wait --for condition=Ready --namespace $APPS pod/metrics-api --timeout 240s")?;
    env.create(&env.read("fixtures/api-service.yaml")?)
}

pub fn run(env: &mut Installation) -> Result<()> {
    for (padding, replicas) in [(PADDING_SERIES, 5), (0, 3)] {
        env.verify()?;
        for pod in 0..TARGET_PODS {
            env.get(&env.apps_namespace, &format!("target-{pod}:8080"), &format!("/padding/{padding}"))?;
        }
        env.wait_for_cluster(replicas)?;
    }
    Ok(())
}
