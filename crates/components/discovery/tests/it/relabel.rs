//! Tests for `discovery.relabel`.

use crate::support::running;
use component::RelabelRules;
use syntax::FromValue;

const RULES: &str = r#"
    rule {
        source_labels = ["env"]
        regex = "prod|stage"
        action = "keep"
    }
    rule {
        source_labels = ["__address__"]
        regex = "(.+):\\d+"
        target_label = "instance"
    }
"#;

fn body(targets: &str, rules: &str) -> String {
    format!("targets = [{targets}]\n{rules}")
}

#[tokio::test]
async fn relabels_on_start_and_on_every_update() {
    let targets = r#"{ __address__ = "a:1", env = "prod" }, { __address__ = "b:1", env = "dev" }"#;
    let mut running = running("discovery.relabel", &body(targets, RULES)).unwrap();
    assert_eq!(
        running.targets("output"),
        [r#"{__address__="a:1", env="prod", instance="a"}"#],
        "the initial exports are relabeled"
    );
    running.wait_for_health("healthy", "1 of 2 targets kept").await;
    running.update(&body(&format!("{targets}, {{ __address__ = \"c:1\", env = \"stage\" }}"), RULES));
    running.next().await;
    assert_eq!(running.targets("output").len(), 2);
    assert!(running.debug_info().await.contains("dropped"));
    running.update(&body(targets, ""));
    running.next().await;
    assert_eq!(running.targets("output").len(), 2, "without rules, all targets are kept");
    running.stop().await;
}

#[tokio::test]
async fn rule_change_clears_cache_and_duplicates_are_kept() {
    let rules = |env: &str| format!("rule {{\ntarget_label = \"env\"\nreplacement = \"{env}\"\n}}");
    let target = r#"{ __address__ = "a:1" }"#;
    let mut running =
        running("discovery.relabel", &body(&format!("{target}, {target}"), &rules("one"))).unwrap();
    let expected = |env: &str| format!(r#"{{__address__="a:1", env="{env}"}}"#);
    assert_eq!(running.targets("output"), [expected("one"), expected("one")]);
    running.update(&body(target, &rules("two")));
    running.next().await;
    assert_eq!(running.targets("output"), [expected("two")]);
    running.update(&body("", &rules("two")));
    running.next().await;
    assert!(running.targets("output").is_empty());
    running.update(&body(target, &rules("two")));
    running.next().await;
    assert_eq!(running.targets("output"), [expected("two")]);
    running.stop().await;
}

#[tokio::test]
async fn exports_rules_for_reuse() {
    let running = running("discovery.relabel", &body("", RULES)).unwrap();
    let value = running.exports.to_object().unwrap().get("rules").unwrap().clone();
    let rules = RelabelRules::from_value(&value).unwrap();
    assert_eq!(rules.0.len(), 2);
    let mut labels = [("env", "stage"), ("__address__", "x:9")].into_iter().collect();
    assert!(rules.0.apply(&mut labels));
    assert_eq!(labels.get("instance"), Some("x"));
    running.stop().await;
}

#[tokio::test]
async fn rejects_invalid_rules_with_alloy_messages() {
    for (rule, message) in [
        ("action = \"keepp\"", "unrecognized action type \"keepp\""),
        (
            "action = \"hashmod\"\ntarget_label = \"x\"",
            "relabel configuration for hashmod requires non-zero modulus",
        ),
        ("regex = \"(\"\ntarget_label = \"x\"", "error parsing regexp: missing closing )"),
    ] {
        let error = running("discovery.relabel", &body("", &format!("rule {{\n{rule}\n}}"))).err().unwrap();
        assert!(error.contains(message), "{error}");
    }
}

#[tokio::test]
async fn helm_preset_keeps_native_sidecars_and_drops_other_init_containers() {
    let preset = include_str!("../../../../../deploy/helm/collector/config/cluster.alloy");
    let (_, rest) = preset.split_once("targets = discovery.kubernetes.pods.targets").unwrap();
    let (rules, _) = rest.split_once("\n}").unwrap();

    let containers = [("app:80", false, ""), ("sidecar:9090", true, "9090"), ("migration", true, "")];
    let targets = containers.map(|(address, is_init, port)| {
        format!(
            "{{ __address__ = {address:?}, __meta_kubernetes_pod_annotation_prometheus_io_scrape = \"true\", \
             __meta_kubernetes_pod_container_init = \"{is_init}\", \
             __meta_kubernetes_pod_container_port_number = {port:?} }}"
        )
    });

    let kept = running("discovery.relabel", &body(&targets.join(", "), rules)).unwrap().targets("output");
    assert!(kept.len() == 2 && kept[0].contains("app:80") && kept[1].contains("sidecar:9090"), "{kept:?}");
}
