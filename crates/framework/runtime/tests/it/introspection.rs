//! Tests the data exposed through the API and `/metrics`.

use std::collections::BTreeMap;

use serde_json::{Value as Json, json};

use crate::support::{FakeCommand, Harness};

const PIPELINE: &str = r#"
    fake.node "discovery" { value = ["t"] }
    fake.node "scrape" {
        inputs     = [fake.node.discovery.out]
        forward_to = [fake.node.write.receiver]
    }
    fake.node "write" { serve = true }
    logging { write_to = [] }"#;

async fn start_harness() -> Harness {
    let harness = Harness::running(PIPELINE).await;
    harness.director.wait_for("run fake.node.scrape").await;
    harness
}

#[tokio::test]
async fn component_list_matches_alloy_format() {
    let harness = start_harness().await;
    let mut list: Vec<Json> =
        harness.controller.components().iter().map(runtime::ComponentInfo::to_json).collect();
    for name in ["updatedTime", "since"] {
        let time = list[2]["health"][name].take();
        assert!(time.as_str().unwrap().ends_with('Z'), "{name}: {time}");
    }
    assert_eq!(
        list[2],
        json!({
            "name": "fake.node", "type": "block", "localID": "fake.node.scrape", "moduleID": "", "label": "scrape",
            "referencesTo": ["fake.node.discovery", "fake.node.write"], "referencedBy": [],
            "dataFlowEdgesTo": ["fake.node.write"],
            "health": {"state": "healthy", "message": "started component", "updatedTime": null, "since": null},
            "original": "", "arguments": [], "exports": [], "debugInfo": [], "liveDebuggingEnabled": false,
        })
    );
    assert_eq!(list.len(), 3);
}

/// Tokio lets a task complete only 128 operations before it has to yield.
#[tokio::test]
async fn many_idle_components_are_converged() {
    let config = String::from_iter((0..200).map(|number| format!("fake.node \"n{number}\" {{ }}\n")));
    let harness = Harness::running(&config).await;
    for number in 0..200 {
        harness.director.wait_for(&format!("run fake.node.n{number}")).await;
    }

    let converging = async { while !harness.controller.is_converged().await {} };
    tokio::time::timeout(std::time::Duration::from_secs(20), converging).await.unwrap();
}

#[tokio::test]
async fn data_flow_edges_follow_reference_types() {
    let harness = start_harness().await;
    let flows: BTreeMap<String, Vec<String>> = harness
        .controller
        .components()
        .into_iter()
        .map(|info| (info.local_id, info.data_flow_edges_to))
        .collect();
    assert_eq!(flows["fake.node.discovery"], ["fake.node.scrape"]);
    assert_eq!(flows["fake.node.scrape"], ["fake.node.write"]);
    assert!(flows["fake.node.write"].is_empty());
    let writer =
        harness.controller.components().into_iter().find(|info| info.local_id == "fake.node.write").unwrap();
    assert_eq!(writer.referenced_by, ["fake.node.scrape"]);
}

#[tokio::test]
async fn component_detail_includes_arguments_and_exports() {
    let harness = start_harness().await;
    let rendered = harness.controller.component_json("fake.node.discovery").await.unwrap();
    let detail = harness.controller.component("fake.node.discovery").await.unwrap();
    let mut streamed = Vec::new();
    detail.write_json(&mut streamed).unwrap();
    assert_eq!(String::from_utf8(streamed).unwrap(), detail.to_json().to_string());
    let targets = json!({"type": "array", "value": [{"type": "string", "value": "t"}]});
    assert_eq!(rendered["arguments"], json!([{"name": "value", "type": "attr", "value": targets}]));
    assert_eq!(rendered["exports"][0], json!({"name": "out", "type": "attr", "value": targets}));
    assert_eq!(rendered["exports"][1]["value"]["type"], "capsule");
    assert_eq!(rendered["debugInfo"], json!([{"name": "value", "type": "attr", "value": targets}]));
    assert!(harness.controller.component_json("fake.node.missing").await.is_none());
    assert!(harness.controller.component_json("logging").await.is_none());
}

#[tokio::test]
async fn exited_component_is_listed_without_debug_info() {
    let harness = start_harness().await;
    harness.director.send_command("fake.node.scrape", FakeCommand::Return(Ok(())));
    harness.wait_for_health("fake.node.scrape", "exited").await;
    let rendered = harness.controller.component_json("fake.node.scrape").await.unwrap();
    assert_eq!(rendered["debugInfo"], json!([]));
    assert_eq!(rendered["health"]["state"], "exited");
}

#[tokio::test]
async fn requests_go_to_the_component_with_the_longest_matching_id() {
    let harness = Harness::running(
        "fake.node \"a\" { serve = true }\n fake.node \"ab\" { serve = true }\n fake.node \"mute\" { }",
    )
    .await;
    let request = async |path: &str| {
        let (handler, rest) = harness.controller.http_handler(path)?;
        let response = handler.call(http::Request::get(rest).body(bytes::Bytes::new()).unwrap()).await;
        Some(String::from_utf8_lossy(response.body()).into_owned())
    };
    assert_eq!(request("fake.node.a/metrics/x").await.as_deref(), Some("fake.node.a /metrics/x"));
    assert_eq!(request("/fake.node.ab").await.as_deref(), Some("fake.node.ab /"));
    assert_eq!(request("fake.node.abc/x").await, None);
    assert_eq!(request("fake.node.mute/x").await, None);
    assert_eq!(request("").await, None);
}

/// `name{labels} value` of every sample that is a gauge or counter.
fn samples(harness: &Harness) -> Vec<String> {
    let mut samples = Vec::new();
    for family in harness.controller.gather() {
        for metric in family.get_metric() {
            let mut labels: Vec<String> =
                metric.get_label().iter().map(|pair| format!("{}={}", pair.name(), pair.value())).collect();
            labels.sort();
            let value = metric.get_gauge().get_value() + metric.get_counter().get_value();
            samples.push(format!("{}{{{}}} {value}", family.name(), labels.join(",")));
        }
    }
    samples
}

#[track_caller]
fn assert_has_sample(harness: &Harness, sample: &str) {
    let samples = samples(harness);
    assert!(
        samples.iter().any(|other| other == sample),
        "sample {sample} is missing from:\n{}",
        samples.join("\n")
    );
}

#[tokio::test]
async fn component_metrics_are_merged_and_removed_on_unload() {
    let harness = start_harness().await;
    for label in ["discovery", "scrape", "write"] {
        assert_has_sample(
            &harness,
            &format!("fake_built{{component_id=fake.node.{label},component_path=/}} 1"),
        );
    }
    assert_eq!(harness.controller.gather().iter().filter(|family| family.name() == "fake_built").count(), 1);
    harness.load("fake.node \"write\" { serve = true }").await.unwrap();
    assert_eq!(samples(&harness).iter().filter(|sample| sample.starts_with("fake_built")).count(), 1);
}

#[tokio::test]
async fn graph_metrics_count_components_and_edges() {
    let harness = start_harness().await;
    harness.director.send_command("fake.node.write", FakeCommand::Unhealthy("rejected"));
    harness.wait_for_health("fake.node.write", "unhealthy").await;
    // As in Alloy, a backend that fails does not count as an unhealthy component.
    assert_has_sample(
        &harness,
        "alloy_component_controller_running_components{controller_id=,controller_path=/,health_type=healthy} 3",
    );
    assert_has_sample(
        &harness,
        "collector_component_failing{component_id=fake.node.write,component_path=/} 1",
    );
    assert_has_sample(
        &harness,
        "alloy_component_controller_running_components{controller_id=,controller_path=/,health_type=exited} 0",
    );
    assert_has_sample(
        &harness,
        "alloy_component_graph_connection{controller_id=,controller_path=/,from=fake.node.scrape,to=fake.node.write} 1",
    );
    assert_has_sample(&harness, "alloy_component_controller_evaluating{controller_id=,controller_path=/} 0");
    assert_has_sample(&harness, "alloy_component_evaluation_queue_size{controller_id=,controller_path=/} 0");
}

#[tokio::test]
async fn load_metrics_include_failures_and_config_hash() {
    let harness = start_harness().await;
    let hash = harness.controller.config_hash().unwrap();
    assert_eq!(hash.len(), 64);
    assert_has_sample(&harness, "alloy_config_last_load_successful{} 1");
    assert_has_sample(&harness, "alloy_config_load_failures_total{} 0");
    harness.load("nonsense { }").await.unwrap_err();
    assert_has_sample(&harness, "alloy_config_last_load_successful{} 0");
    assert_has_sample(&harness, "alloy_config_load_failures_total{} 1");
    assert_has_sample(&harness, &format!("alloy_config_hash{{cluster_name=blue,sha256={hash}}} 1"));
    assert!(
        samples(&harness)
            .iter()
            .any(|sample| sample.starts_with("alloy_config_last_load_success_timestamp_seconds{} 1"))
    );
}

#[tokio::test]
async fn evaluations_are_timed() {
    let harness = start_harness().await;
    let count = |name: &str| {
        let families = harness.controller.gather();
        let family = families.iter().find(|family| family.name() == name).unwrap();
        family.get_metric()[0].get_histogram().get_sample_count()
    };
    // Three components and the `logging` block.
    assert_eq!(count("alloy_component_evaluation_seconds"), 4);
    assert_eq!(count("alloy_component_dependencies_wait_seconds"), 0);
    harness.director.send_command("fake.node.discovery", FakeCommand::Export(syntax::Value::array(vec![])));
    harness.director.wait_for("update fake.node.scrape null 0").await;
    assert_eq!(count("alloy_component_evaluation_seconds"), 5);
    assert_eq!(count("alloy_component_dependencies_wait_seconds"), 1);
}
