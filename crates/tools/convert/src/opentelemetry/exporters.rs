//! Converts the exporters that become a component that translates OTLP and a component that delivers it.

use syntax::quoted;

use super::{Output, Source, endpoint, settings};
use crate::Report;
use crate::block::{self, Body};
use crate::deferred;
use crate::expression::{expression, literal_replacement};
use crate::prometheus::relabel_body;
use crate::yaml::{Node, Section, Value};

const TRANSLATOR: &str = "otelcol.exporter.prometheus";
/// A label that marks `target_info` while the constant labels are added, because it does not get them.
const TARGET_INFO_MARK: &str = "__tmp_target_info";

/// Converts the `prometheus` exporter, which serves metrics for scraping.
pub(super) fn prometheus(source: &Source, mut config: Section, output: &mut Output, report: &mut Report) {
    let Source { label, line, location } = source;
    let expiration = config.take("metric_expiration");

    let mut accumulator = Section::default();
    accumulator.insert("max_stale", expiration.clone());
    let mut body = Body::at_line(*line);
    body.add("output", Body::default().set("metrics", format!("[{TRANSLATOR}.{label}.input]")).clone());
    output.write("otelcol.processor.deltatocumulative", source, accumulator, body, report);

    let mut translator = take_translation(source, &mut config, "without_scope_info", report);
    translator.put("honor_metadata", Value::plain("true"));

    // The namespace comes last, because the other rules identify `target_info` by its name.
    let mut rules = constant_label_rules(report.take_section(location, &mut config, "const_labels"));
    rules.extend(config.take("namespace").and_then(namespace_rule));
    write_translator(source, translator, rules, "prometheus.expose", output, report);

    let mut server = Section::default();
    server.insert("expiration", expiration);
    server.insert("include_timestamps", config.take("send_timestamps"));
    server.insert("enable_open_metrics", config.take("enable_open_metrics"));
    server.put("http", Value::Map(take_listener(source, &mut config, report)));

    endpoint::omit_delivery_settings(&mut config, location, report);
    report.suggest_replacements(location, &mut config, &[("auth", AUTH_ADVICE)]);
    report.unsupported_keys(location, config);
    output.write("prometheus.expose", source, server, Body::at_line(*line), report);
}

const AUTH_ADVICE: &str = "remove it and the http block of prometheus.expose, and scrape the component's path on \
                           the collector's HTTP server, which has authentication";

/// Converts the `prometheusremotewrite` exporter.
pub(super) fn remote_write(source: &Source, mut config: Section, output: &mut Output, report: &mut Report) {
    let mut translator = take_translation(source, &mut config, "disable_scope_info", report);
    let mut target_info = report.take_section(&source.location, &mut config, "target_info");
    translator.insert("include_target_info", target_info.take("enabled"));
    translator.insert("honor_metadata", config.take("send_metadata"));
    translator
        .insert("convert_classic_histograms_to_nhcb", config.take("convert_explicit_histograms_to_nhcb"));
    report.unsupported_keys(&format!("{} target_info", source.location), target_info);

    let rules = Vec::from_iter(config.take("namespace").and_then(namespace_rule));
    write_translator(source, translator, rules, "prometheus.remote_write", output, report);

    if let Some(node) = config.take("http") {
        config.0.extend(report.section(&format!("{} http", source.location), node).0);
    }
    if config.text("compression") == Some("snappy") {
        drop(config.take("compression"));
    }

    let mut endpoint = endpoint::take(&mut config, source, &output.extensions, report);
    endpoint.insert("protobuf_message", config.take("protobuf_message"));

    let mut writer = Section::from_pairs([("endpoint", Value::Map(endpoint))]);
    writer.insert("external_labels", config.take("external_labels"));
    report.unsupported_keys(&source.location, config);
    output.write("prometheus.remote_write", source, writer, Body::at_line(source.line), report);
}

/// Converts the `loki` exporter.
pub(super) fn loki(source: &Source, mut config: Section, output: &mut Output, report: &mut Report) {
    let forwarding_to = |component: &str| {
        let mut body = Body::at_line(source.line);
        body.set("forward_to", format!("[{component}.{}.receiver]", source.label));
        body
    };

    let has_exporter_label = take_exporter_label(source, &mut config, report);
    let next = if has_exporter_label { "loki.write" } else { "loki.relabel" };
    output.write("otelcol.exporter.loki", source, Section::default(), forwarding_to(next), report);

    if !has_exporter_label {
        // A hint can set a label of the same name, which stays.
        let rule = replace_rule(source.line, "exporter", "OTLP", "exporter", Value::text(""));
        let settings = Section::from_pairs([("rule", rule.value)]);
        output.write("loki.relabel", source, settings, forwarding_to("loki.write"), report);
    }

    let endpoint = endpoint::take(&mut config, source, &output.extensions, report);
    report.unsupported_keys(&source.location, config);

    let writer = Section::from_pairs([("endpoint", Value::Map(endpoint))]);
    output.write("loki.write", source, writer, Body::at_line(source.line), report);
}

/// Removes `default_labels_enabled` of the `loki` exporter, and returns whether `exporter="OTLP"` is added.
fn take_exporter_label(source: &Source, config: &mut Section, report: &mut Report) -> bool {
    let mut is_added = true;

    for (label, node) in report.take_section(&source.location, config, "default_labels_enabled").0 {
        match (label.as_str(), node.as_bool()) {
            ("exporter" | "job" | "instance" | "level", Some(true)) => {}
            ("exporter", Some(false)) => is_added = false,
            _ => {
                let setting = format!("{} default_labels_enabled {label}", source.location);
                report.reject(&setting, node.line, "drop the label with loki.relabel in the result");
            }
        }
    }
    is_added
}

/// Removes the settings that determine names and labels, and returns the arguments of the translator.
fn take_translation(
    source: &Source,
    config: &mut Section,
    no_scope_key: &str,
    report: &mut Report,
) -> Section {
    let location = &source.location;
    let mut translator = Section::default();

    let mut conversion = report.take_section(location, config, "resource_to_telemetry_conversion");
    translator.insert("resource_to_telemetry_conversion", conversion.take("enabled"));
    report.unsupported_keys(&format!("{location} resource_to_telemetry_conversion"), conversion);

    // The strategy overrides the older setting.
    let older_setting = config.take("add_metric_suffixes");
    let strategy = config.take("translation_strategy").and_then(|node| suffixes_of(node, location, report));
    translator.insert("add_metric_suffixes", strategy.or(older_setting));

    let no_scope = config.take(no_scope_key).unwrap_or(Value::plain("false").node());
    if no_scope.as_bool() != Some(true) {
        translator.put("include_scope_labels", Value::Expression(negation(&no_scope)));

        let message = format!(
            "{location}: series get otel_scope_name and otel_scope_version, but no labels for a scope's schema \
             URL or attributes: copy those that you need to the data points with a transform processor"
        );
        report.warn_data_change(source.line, &message);
    }
    translator
}

fn negation(flag: &Node) -> String {
    match flag.as_bool() {
        Some(value) => (!value).to_string(),
        None => format!("{} != true", expression(flag, "bool")),
    }
}

/// Returns the value of `add_metric_suffixes` that is equivalent to a translation strategy.
fn suffixes_of(strategy: Node, location: &str, report: &mut Report) -> Option<Node> {
    let setting = format!("{location} translation_strategy");
    let line = strategy.line;

    match &*report.literal(&setting, strategy)? {
        "" => None,
        "UnderscoreEscapingWithSuffixes" => Some(Value::plain("true").node()),
        "UnderscoreEscapingWithoutSuffixes" => Some(Value::plain("false").node()),
        _ => {
            let advice = "names are always escaped, so use an UnderscoreEscaping strategy, or send OTLP to \
                          Prometheus with the otlphttp exporter";
            report.reject(&setting, line, advice);
            None
        }
    }
}

/// Writes the translator, and the relabeling between it and the component `destination`.
fn write_translator(
    source: &Source,
    config: Section,
    rules: Vec<Node>,
    destination: &str,
    output: &mut Output,
    report: &mut Report,
) {
    let label = &source.label;
    let next = if rules.is_empty() { destination } else { "prometheus.relabel" };

    let mut body = Body::at_line(source.line);
    body.set("forward_to", format!("[{next}.{label}.receiver]"));
    output.write(TRANSLATOR, source, config, body, report);

    if !rules.is_empty() {
        let mut body = relabel_body(rules, &source.location, report);
        body.set("forward_to", format!("[{destination}.{label}.receiver]"));
        output.blocks.extend(block::component("prometheus.relabel", label, &body, report));
    }
}

/// Returns the rule that prefixes metric names with a namespace, unless that is empty.
fn namespace_rule(mut namespace: Node) -> Option<Node> {
    if let Value::Scalar(text, _) = &mut namespace.value {
        // The source joins the valid parts with single underscores.
        let parts = text.split(|character: char| !character.is_ascii_alphanumeric() && character != ':');
        *text = parts.filter(|part| !part.is_empty()).collect::<Vec<_>>().join("_");
        if text.is_empty() {
            return None;
        }
    }

    let replacement = match namespace.as_expression() {
        Some(text) => deferred_namespace_replacement(text),
        None => literal_replacement(&namespace, "_${1}"),
    };
    Some(replace_rule(namespace.line, "__name__", "(.+)", "__name__", replacement))
}

/// Returns the replacement for a namespace that is known only at run time. An empty one adds no prefix.
fn deferred_namespace_replacement(namespace: &str) -> Value {
    let mut escaped = namespace.to_owned();
    for separator in ["-", ".", "/", " ", "$"] {
        escaped = format!(r#"string.replace({escaped}, "{separator}", "_")"#);
    }

    Value::Expression(format!(r#"string.trim_prefix(string.trim({escaped}, "_") + "_${{1}}", "_")"#))
}

fn constant_label_rules(labels: Section) -> Vec<Node> {
    let Some(line) = labels.0.first().map(|(_, value)| value.line) else { return Vec::new() };

    let mut rules =
        vec![replace_rule(line, "__name__", "target_info", TARGET_INFO_MARK, Value::text("true"))];
    for (name, value) in &labels.0 {
        rules.push(replace_rule(value.line, TARGET_INFO_MARK, "", name, literal_replacement(value, "")));
    }

    let removal = [("regex", Value::text(TARGET_INFO_MARK)), ("action", Value::text("labeldrop"))];
    rules.push(Value::map(removal).node());
    rules
}

fn replace_rule(
    line: usize,
    source_label: &str,
    regex: &str,
    target_label: &str,
    replacement: Value,
) -> Node {
    let mut rule = Value::map([
        ("source_labels", Value::List(vec![Value::text(source_label).node()])),
        ("regex", Value::text(regex)),
        ("target_label", Value::text(target_label)),
        ("replacement", replacement),
    ])
    .node();

    rule.shift_lines(line);
    rule
}

/// Removes the server's settings, and returns them as an `http` block.
fn take_listener(source: &Source, config: &mut Section, report: &mut Report) -> Section {
    let location = &source.location;
    let mut listener = Section::default();

    match config.take("endpoint").as_ref().and_then(split_endpoint) {
        Some((host, port)) => {
            listener.put("listen_address", Value::Expression(host));
            listener.put("listen_port", Value::Expression(port));
        }
        None => report.reject(location, source.line, "set its endpoint to HOST:PORT, such as 0.0.0.0:8889"),
    }

    for name in ["read_timeout", "write_timeout", "idle_timeout"] {
        let timeout = config.take(name).filter(|node| !settings::is_zero_duration(node));
        listener.insert(&format!("server_{name}"), timeout);
    }

    if let Some(node) = config.take("tls") {
        let mut tls = report.section(&format!("{location} tls"), node);
        settings::prefix_tls_version(&mut tls, "VersionTLS1");
        if tls.has("client_ca_file") {
            tls.put("client_auth_type", Value::text("RequireAndVerifyClientCert"));
        }

        report.suggest_replacements(
            location,
            &mut tls,
            &[("cipher_suites", "set them in the result's tls block")],
        );
        listener.put("tls", Value::Map(tls));
    }
    listener
}

/// Returns the expressions for the host and the port of `HOST:PORT`.
fn split_endpoint(endpoint: &Node) -> Option<(String, String)> {
    if let Some(text) = endpoint.as_expression() {
        return Some(deferred::host_and_port(text));
    }

    let text = endpoint.clone().text()?;
    let (host, port) = text.rsplit_once(':')?;
    Some((quoted(host.trim_matches(['[', ']'])), port.parse::<u16>().ok()?.to_string()))
}
