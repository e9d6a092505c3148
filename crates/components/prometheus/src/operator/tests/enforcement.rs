//! The `enforce` block. The expected values are those of the Operator's generated configuration.

use model::{Labels, LabelsBuilder};

use super::*;

const ENFORCE: &str = r#"enforce {
    namespace_label = "namespace"
    sample_limit = 1000
    target_limit = 10
    label_limit = 30
    body_size_limit = "1MiB"
    override_honor_labels = true
    override_honor_timestamps = true
    ignore_namespace_selectors = true
    min_scrape_interval = "10s"

    exclude {
        namespace = "shop"
        name = "trusted"
    }
}"#;

/// Returns the job of a resource that tries to escape every setting.
async fn escaping_job<K: MonitorKind>(name: &str) -> Job {
    let rules = json!([
        {"action": "labeldrop", "regex": "namespace"},
        {"targetLabel": "namespace", "replacement": "ads"},
        {"targetLabel": "__scrape_interval__", "replacement": "1s"},
    ]);
    let mut spec = json!({
        "interval": "1s", "honorLabels": true, "honorTimestamps": true, "relabelings": rules, "metricRelabelings": rules,
    });
    let rest = json!({
        "endpoints": [spec], "podMetricsEndpoints": [spec], "staticConfigs": [{"targets": ["a:1"]}],
        "prober": {"url": "a:1"}, "targets": {"ingress": {"namespaceSelector": {"any": true}, "relabelingConfigs": rules}},
        "namespaceSelector": {"any": true}, "sampleLimit": 5000, "targetLimit": 5, "labelNameLengthLimit": 40, "bodySizeLimit": "2MiB",
    });
    spec.as_object_mut().unwrap().extend(rest.as_object().unwrap().clone());

    let options = syntax::decode_str(&format!("forward_to = []\n{ENFORCE}"), &Scope::new()).unwrap();
    build_jobs::<K>(&options, monitor(K::KIND, name, spec)).await.remove(0).1.unwrap()
}

async fn assert_bound<K: MonitorKind>() {
    for (name, is_trusted, namespace) in [("web", false, "shop"), ("trusted", true, "ads")] {
        let job = escaping_job::<K>(name).await;
        let arguments = &job.arguments;
        assert_eq!(
            [
                arguments.sample_limit,
                arguments.target_limit,
                arguments.label_limit,
                arguments.label_name_length_limit
            ],
            [1000, 5, 30, 40]
        );
        assert_eq!((arguments.body_size_limit.0, arguments.scrape_interval.as_secs()), (1 << 20, 10));
        assert_eq!((arguments.honor_labels, arguments.honor_timestamps), (is_trusted, is_trusted));
        if let Some(selection) = job.source.objects() {
            assert_eq!(selection.namespaces, Vec::from_iter((!is_trusted).then_some("shop")));
        }

        let target = job.target_rules.target(&Labels::from_iter([("__address__", "a:1")])).unwrap();
        assert_eq!((target.get("namespace"), target.get("__scrape_interval__")), (Some(namespace), None));

        let mut series = LabelsBuilder::default();
        assert!(arguments.operated.relabeling.apply(&mut series));
        assert_eq!(series.get("namespace"), Some(namespace));
    }
}

#[tokio::test]
async fn settings_bind_every_kind_of_monitor() {
    assert_bound::<PodMonitor>().await;
    assert_bound::<ServiceMonitor>().await;
    assert_bound::<Probe>().await;
    assert_bound::<ScrapeConfig>().await;
}

#[tokio::test]
async fn last_valid_configuration_does_not_escape_new_settings() {
    let server = shop_cluster(1).await;
    let with_interval = |interval: &str| {
        monitor("PodMonitor", "web", json!({"podMetricsEndpoints": [{"interval": interval}]}))
    };
    server.apply(with_interval("1s"));
    let harness = Harness::start::<PodMonitor>(&server, "");
    harness.wait_for_health("with 1 targets").await;

    server.apply(with_interval("soon"));
    harness.wait_for_health("the previous configuration stays in effect").await;
    harness.update(&server, ENFORCE);
    harness.expect_targets(&[]).await;
    harness.stop().await;
}
