//! Converts the two integrations that produce logs: the Faro receiver and Kubernetes events.

use super::super::block::{self, Body, KeyMapping};
use super::super::expression::{size, to_label, unique_label};
use super::super::prometheus::relabel_body;
use super::super::yaml::{Section, Value};
use super::Report;
use super::integrations::label_rules;

const KEY_MAPPING: KeyMapping = KeyMapping {
    renames: &[
        ("logs_labels", "extra_log_labels"),
        ("host", "listen_address"),
        ("port", "listen_port"),
        ("rps", "rate"),
        ("burstiness", "burst_size"),
        ("filesystem", "location"),
        ("namespace", "namespaces"),
        ("kubeconfig_path", "kubeconfig_file"),
    ],
    flattened_blocks: &["client"],
};

/// Converts these integrations if the section has them.
pub fn convert(integrations: &mut Section, report: &mut Report) -> Vec<String> {
    let (mut blocks, mut labels) = (Vec::new(), Default::default());
    for node in integrations.take_list("app_agent_receiver_configs") {
        let label = unique_label("integrations_app_agent_receiver".to_owned(), &mut labels);
        blocks.extend(faro_receiver(node.section(), &label, report));
    }
    for node in integrations.take_each(&["eventhandler"]) {
        blocks.extend(kubernetes_events(node.section(), report));
    }
    blocks
}

fn writer(instance: &str) -> String {
    format!("[loki.write.{}.receiver]", to_label(&format!("logs_{instance}")))
}

fn faro_receiver(mut config: Section, label: &str, report: &mut Report) -> Option<String> {
    drop(config.take("instance")); // only names the integration
    let mut server = config.take_section("server");
    let mut limits = server.take_section("rate_limiting");
    limits.inherit(Section::from_pairs([("rps", Value::plain("100")), ("burstiness", Value::plain("50"))]));
    server.put("rate_limiting", Value::Map(limits));
    if let Some(bytes) = server.take_text("max_allowed_payload_size") {
        server.put("max_allowed_payload_size", Value::Expression(size(&bytes)));
    }
    config.put("server", Value::Map(server));
    let (mut body, mut output) = (Body::default(), Body::default());
    output.set("logs", config.take_text("logs_instance").map_or("[]".to_owned(), |name| writer(&name)));
    output.set("traces", "[]");
    body.add("output", output);
    block::fill_component("faro.receiver", label, body, config, &KEY_MAPPING, "app_agent_receiver", report)
}

fn kubernetes_events(mut config: Section, report: &mut Report) -> Vec<String> {
    const LABEL: &str = "integrations_eventhandler";
    report.ignore_keys("eventhandler", &mut config, &["cache_path"]);
    let mut receivers = writer(&config.take_text("logs_instance").unwrap_or("default".to_owned()));
    let mut blocks = Vec::new();
    let rules = label_rules(config.take_section("extra_labels"));
    if !rules.is_empty() {
        let mut body = relabel_body(rules, "extra_labels", report);
        body.set("forward_to", receivers);
        blocks.extend(block::component("loki.relabel", LABEL, &body, report));
        receivers = format!("[loki.relabel.{LABEL}.receiver]");
    }
    let mut body = Body::default();
    body.set("forward_to", receivers);
    blocks.extend(block::fill_component(
        "loki.source.kubernetes_events",
        LABEL,
        body,
        config,
        &KEY_MAPPING,
        "eventhandler",
        report,
    ));
    blocks
}
