//! Converts the Agent's trace instances through the equivalent OpenTelemetry Collector configuration.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::super::opentelemetry;
use super::super::yaml::{Node, Section, Value};
use super::Report;

/// The processors, in the order in which the agent runs them.
const PROCESSORS: [&str; 3] = ["attributes", "tail_sampling", "batch"];

/// Unsupported settings of an instance, and their replacements.
const REPLACEMENTS: [(&str, &str); 5] = [
    ("spanmetrics", "use otelcol.connector.spanmetrics"),
    ("service_graphs", "use otelcol.connector.servicegraph"),
    ("automatic_logging", "use otelcol.connector.spanlogs"),
    ("load_balancing", "use otelcol.exporter.loadbalancing"),
    ("scrape_configs", "use otelcol.processor.k8sattributes"),
];

/// Converts the whole section.
pub fn convert(mut traces: Section, report: &mut Report) -> Vec<String> {
    let instances = traces.take_list("configs");
    report.unsupported_keys("traces", traces);
    let has_multiple = instances.len() > 1;
    let mut blocks = Vec::new();
    for node in instances {
        let mut instance = report.section("traces configs", node);
        let prefix = instance.take_text("name").filter(|_| has_multiple).unwrap_or_default();
        let config = to_collector_config(&mut instance, report);
        blocks.extend(opentelemetry::instance(config, &prefix, report));
        report.suggest_replacements("traces", &mut instance, &REPLACEMENTS);
        report.unsupported_keys("traces", instance);
    }
    blocks
}

fn to_collector_config(instance: &mut Section, report: &mut Report) -> Section {
    let mut receivers = instance.take_section("receivers");
    for (_, node) in receivers.0.iter_mut().filter(|(id, _)| id.starts_with("otlp")) {
        node.edit(|otlp| {
            otlp.edit("protocols", |section| {
                for (_, protocol) in &mut section.0 {
                    protocol.edit(|settings| {
                        settings.inherit(Section::from_pairs([("include_metadata", Value::plain("true"))]))
                    });
                }
            })
        });
    }
    instance.edit("tail_sampling", apply_sampling_defaults);
    let processors = instance.take_all(&PROCESSORS);
    let (mut exporters, mut extensions) = (Section::default(), Section::default());
    for (index, node) in instance.take_list("remote_write").into_iter().enumerate() {
        let mut write = report.section("traces remote_write", node);
        let kind = if write.take_text("protocol").as_deref() == Some("http") { "otlphttp" } else { "otlp" };
        convert_auth(&mut write, &format!("{kind}{index}"), &mut extensions);
        exporters.put(&format!("{kind}/{index}"), Value::Map(exporter(write)));
    }
    let ids =
        |section: &Section| Value::List(section.0.iter().map(|(id, _)| Value::text(id).node()).collect());
    let pipeline =
        [("receivers", ids(&receivers)), ("processors", ids(&processors)), ("exporters", ids(&exporters))];
    let pipelines = Value::map([("traces", Value::map(pipeline))]);
    Section::from_pairs([
        ("service", Value::map([("extensions", ids(&extensions)), ("pipelines", pipelines)])),
        ("receivers", Value::Map(receivers)),
        ("processors", Value::Map(processors)),
        ("exporters", Value::Map(exporters)),
        ("extensions", Value::Map(extensions)),
    ])
}

/// Applies the Agent's shorter `decision_wait` default and its policy names.
fn apply_sampling_defaults(config: &mut Section) {
    config.inherit(Section::from_pairs([("decision_wait", Value::text("5s"))]));
    let mut policies = config.take_list("policies");
    for (index, node) in policies.iter_mut().enumerate() {
        node.edit(|policy| {
            let kind = policy.get("type").cloned().and_then(Node::text).unwrap_or_default();
            policy.inherit(Section::from_pairs([("name", Value::text(format!("{kind}/{index}")))]));
        });
    }
    config.put("policies", Value::List(policies));
}

fn exporter(mut write: Section) -> Section {
    write.0.retain(|(key, node)| key != "format" || node.clone().text().as_deref() != Some("otlp"));
    let mut tls = write.take_section("tls_config");
    tls.inherit(write.take_all(&["insecure", "insecure_skip_verify"]));
    if !tls.0.is_empty() {
        write.put("tls", Value::Map(tls));
    }
    let mut retries = write.take_section("retry_on_failure");
    retries.inherit(Section::from_pairs([("max_elapsed_time", Value::text("60s"))]));
    write.put("retry_on_failure", Value::Map(retries));
    write
}

/// Converts an inline user name and password to a header, as the Agent does. Credentials that are resolved at
/// run time need an extension.
fn convert_auth(write: &mut Section, name: &str, extensions: &mut Section) {
    let basic = write.take_section("basic_auth");
    let literal = |key| basic.get(key).cloned().and_then(Node::text);
    let (id, config) = if let Some((user, password)) = literal("username").zip(literal("password")) {
        let mut headers = write.take_section("headers");
        headers.put(
            "authorization",
            Value::text(format!("Basic {}", STANDARD.encode(format!("{user}:{password}")))),
        );
        return write.put("headers", Value::Map(headers));
    } else if let Some(node) = write.take("oauth2") {
        (format!("oauth2client/{name}"), node.value)
    } else if !basic.0.is_empty() {
        (format!("basicauth/{name}"), Value::map([("client_auth", Value::Map(basic))]))
    } else {
        return;
    };
    extensions.put(&id, config);
    write.put("auth", Value::map([("authenticator", Value::text(id))]));
}
