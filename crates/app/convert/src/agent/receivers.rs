//! Converts the two integrations that produce logs: the Faro receiver and Kubernetes events.

use super::super::block::{self, Body, Dialect};
use super::super::expression::{distinct, label_of, size};
use super::super::prometheus::relabelling;
use super::super::yaml::{Section, Value};
use super::Report;
use super::integrations::label_rules;

const DIALECT: Dialect = Dialect {
    names: &[
        ("logs_labels", "extra_log_labels"),
        ("host", "listen_address"),
        ("port", "listen_port"),
        ("rps", "rate"),
        ("burstiness", "burst_size"),
        ("filesystem", "location"),
        ("namespace", "namespaces"),
        ("kubeconfig_path", "kubeconfig_file"),
    ],
    inner: &["client"],
};

/// Converts these integrations if the section has them.
pub fn convert(all: &mut Section, report: &mut Report) -> Vec<String> {
    let (mut blocks, mut labels) = (Vec::new(), Default::default());
    for node in all.take_list("app_agent_receiver_configs") {
        let label = distinct("integrations_app_agent_receiver".to_owned(), &mut labels);
        blocks.extend(web_pages(node.section(), &label, report));
    }
    for node in all.take_each(&["eventhandler"]) {
        blocks.extend(events(node.section(), report));
    }
    blocks
}

fn writer(instance: &str) -> String {
    format!("[loki.write.{}.receiver]", label_of(&format!("logs_{instance}")))
}

fn web_pages(mut config: Section, label: &str, report: &mut Report) -> Option<String> {
    drop(config.take("instance")); // only names the integration
    let mut server = config.take_section("server");
    let mut limits = server.take_section("rate_limiting");
    limits.inherit(Section::of([("rps", Value::plain("100")), ("burstiness", Value::plain("50"))]));
    server.put("rate_limiting", Value::Map(limits));
    if let Some(bytes) = server.take_text("max_allowed_payload_size") {
        server.put("max_allowed_payload_size", Value::Expression(size(&bytes)));
    }
    config.put("server", Value::Map(server));
    let (mut body, mut output) = (Body::default(), Body::default());
    output.set("logs", config.take_text("logs_instance").map_or("[]".to_owned(), |name| writer(&name)));
    output.set("traces", "[]");
    body.add("output", output);
    block::filled("faro.receiver", label, body, config, &DIALECT, "app_agent_receiver", report)
}

fn events(mut config: Section, report: &mut Report) -> Vec<String> {
    const LABEL: &str = "integrations_eventhandler";
    report.without_effect("eventhandler", &mut config, &["cache_path"]);
    let mut receivers = writer(&config.take_text("logs_instance").unwrap_or("default".to_owned()));
    let mut blocks = Vec::new();
    let rules = label_rules(config.take_section("extra_labels"));
    if !rules.is_empty() {
        let mut body = relabelling(rules, "extra_labels", report);
        body.set("forward_to", receivers);
        blocks.extend(block::component("loki.relabel", LABEL, &body, report));
        receivers = format!("[loki.relabel.{LABEL}.receiver]");
    }
    let mut body = Body::default();
    body.set("forward_to", receivers);
    blocks.extend(block::filled(
        "loki.source.kubernetes_events",
        LABEL,
        body,
        config,
        &DIALECT,
        "eventhandler",
        report,
    ));
    blocks
}
