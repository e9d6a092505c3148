//! Adapts OpenTelemetry Collector settings whose structure differs from the component's arguments.

use syntax::quoted;

use super::super::expression::{expression, size};
use super::super::yaml::{Node, Section, Value};

/// The defaults of the `count` connector: the kind, the metric, and the noun in its description (its README,
/// "Default Configuration").
const DEFAULT_COUNT_METRICS: [[&str; 3]; 5] = [
    ["spans", "trace.span.count", "spans"],
    ["spanevents", "trace.span.event.count", "span events"],
    ["metrics", "metric.count", "metrics"],
    ["datapoints", "metric.datapoint.count", "data points"],
    ["logs", "log.record.count", "log records"],
];

/// Each name covers four severity numbers, starting at 1:
/// <https://opentelemetry.io/docs/specs/otel/logs/data-model/#field-severitynumber>
const SEVERITIES: [&str; 6] = ["TRACE", "DEBUG", "INFO", "WARN", "ERROR", "FATAL"];

/// Restructures a component's settings to match its arguments.
pub fn adapt(component: &str, config: &mut Section) {
    for key in ["limit_mib", "spike_limit_mib"] {
        convert_mebibytes(config, key);
    }
    convert_header_list(config);
    config.edit("grpc", convert_message_size);
    config.edit("protocols", |protocols| protocols.edit("grpc", convert_message_size));
    for key in ["include", "exclude"] {
        config.edit(key, convert_severity_number);
    }
    match component {
        "otelcol.auth.basic" => lift_credentials(config),
        "otelcol.connector.count" => add_default_counts(config),
        "otelcol.connector.spanmetrics" => {
            choose_histogram(config);
            shorten_temporality(config);
        }
        "otelcol.exporter.awss3" => adapt_s3(config),
        "otelcol.exporter.debug" => {
            convert_log_level(config);
            capitalize_verbosity(config);
        }
        "otelcol.exporter.kafka" | "otelcol.receiver.kafka" => adapt_kafka(config),
        "otelcol.exporter.otlphttp" => add_empty_endpoint(config),
        "otelcol.extension.jaeger_remote_sampling" => add_sampling_servers(config),
        "otelcol.processor.filter" => config.edit("metrics", convert_metric_name_filters),
        "otelcol.processor.k8sattributes" => config.edit("filter", convert_node_variable),
        "otelcol.processor.transform" => gather_statements(config),
        "otelcol.receiver.filelog" => adapt_file_log(config),
        _ => {}
    }
}

/// Converts headers that are a list of `name` and `value` to a mapping.
pub fn convert_header_list(config: &mut Section) {
    let Some((_, node)) = config.0.iter_mut().find(|(key, _)| key == "headers") else { return };
    let Value::List(items) = &node.value else { return };

    let pairs = items.iter().map(|item| {
        let mut header = item.clone().section();
        Some((header.take_text("name")?, header.take("value")?))
    });
    if let Some(pairs) = pairs.collect() {
        node.value = Value::Map(Section(pairs));
    }
}

/// Rewrites a `min_version` such as `1.2` as `prefix` and the minor version.
pub fn prefix_tls_version(tls: &mut Section, prefix: &str) {
    for (_, node) in tls.0.iter_mut().filter(|(key, _)| key == "min_version") {
        if let Some(text) = node.as_expression() {
            node.value = Value::Expression(format!("string.replace({text}, \"1.\", {})", quoted(prefix)));
        } else if let Value::Scalar(version, _) = &node.value {
            node.value = Value::text(version.replacen("1.", prefix, 1));
        }
    }
}

/// Whether a value is a duration of zero.
pub fn is_zero_duration(node: &Node) -> bool {
    node.clone().text().is_some_and(|text| syntax::parse_duration(&text).is_ok_and(|value| value.is_zero()))
}

fn shorten_temporality(config: &mut Section) {
    const PREFIX: &str = "AGGREGATION_TEMPORALITY_";

    for (_, node) in config.0.iter_mut().filter(|(key, _)| key == "aggregation_temporality") {
        if let Some(text) = node.as_expression() {
            node.value = Value::Expression(format!("string.trim_prefix({text}, \"{PREFIX}\")"));
        } else if let Value::Scalar(text, _) = &node.value {
            node.value = Value::text(text.trim_start_matches(PREFIX));
        }
    }
}

/// Converts the `loglevel` of the former `logging` exporter to a verbosity.
fn convert_log_level(config: &mut Section) {
    let verbosity = match config.text("loglevel").map(str::to_lowercase).as_deref() {
        None => return,
        Some("debug") => "detailed",
        Some("info") => "normal",
        Some(_) => "basic",
    };

    drop(config.take("loglevel"));
    config.put_default("verbosity", Value::text(verbosity));
}

/// Replaces `node_from_env_var` with the variable that it names, which takes precedence over `node`.
fn convert_node_variable(filter: &mut Section) {
    let Some(name) = filter.take("node_from_env_var") else { return };

    let variable = format!("sys.env({})", expression(&name, "string"));
    drop(filter.take("node"));
    filter.insert("node", Some(Node { line: name.line, value: Value::Expression(variable) }));
}

/// Converts `include` and `exclude` to conditions, if they match only metric names.
fn convert_metric_name_filters(metrics: &mut Section) {
    // The source rejects a mix of both styles.
    if metrics.has("metric") {
        return;
    }

    let mut conditions = Vec::new();
    for (key, operator) in [("include", "not "), ("exclude", "")] {
        let Some(node) = metrics.get(key) else { continue };
        let Some(matches) = metric_name_condition(node.clone().section()) else { continue };

        conditions.push(Node { line: node.line, value: Value::text(format!("{operator}({matches})")) });
        drop(metrics.take(key));
    }

    if !conditions.is_empty() {
        metrics.put("metric", Value::List(conditions));
    }
}

/// Returns the condition that is true for the listed names.
fn metric_name_condition(mut properties: Section) -> Option<String> {
    let match_type = properties.take_text("match_type")?;

    let mut alternatives = Vec::new();
    for name in properties.take_list("metric_names") {
        let name = quoted(&name.text()?);
        alternatives.push(match &*match_type {
            "strict" => format!("name == {name}"),
            "regexp" => format!("IsMatch(name, {name})"),
            _ => return None,
        });
    }

    (properties.0.is_empty() && !alternatives.is_empty()).then(|| alternatives.join(" or "))
}

/// Adds both servers, which the source starts on localhost by default. The component starts only the servers
/// that have a block, and their default is to listen on all interfaces.
fn add_sampling_servers(config: &mut Section) {
    for (server, endpoint) in [("grpc", "localhost:14250"), ("http", "localhost:5778")] {
        config.inherit(Section::from_pairs([(server, Value::Map(Section::default()))]));
        config.edit(server, |settings| {
            settings.inherit(Section::from_pairs([("endpoint", Value::text(endpoint))]));
        });
    }
}

/// Converts sizes, whose units are case-insensitive in the source, and the name of one sort order.
fn adapt_file_log(config: &mut Section) {
    for (_, node) in config.0.iter_mut().filter(|(key, _)| key == "max_log_size" || key == "fingerprint_size")
    {
        if let Value::Scalar(text, _) = &node.value {
            node.value = Value::Expression(size(text));
        }
    }
    config.edit("ordering_criteria", |criteria| {
        let mut orders = criteria.take_list("sort_by");
        for order in &mut orders {
            order.edit(|order| {
                if order.get("sort_type").cloned().and_then(Node::text).as_deref() == Some("alphabetical") {
                    drop(order.take("sort_type"));
                    order.put("sort_type", Value::text("lexicographic"));
                }
            });
        }
        criteria.put("sort_by", Value::List(orders));
    });
}

/// Renames the authentication settings, and adds the arguments that are optional only in the source.
fn adapt_kafka(config: &mut Section) {
    config.rename("auth", "authentication");
    config.edit("authentication", |authentication| authentication.rename("plain_text", "plaintext"));
    // The client negotiates the protocol version, so this is the oldest version that it supports.
    if !config.has("protocol_version") {
        config.put("protocol_version", Value::text("2.4.0"));
    }
    if !config.has("brokers") {
        config.put("brokers", Value::List(vec![Value::text("localhost:9092").node()]));
    }
}

/// Renames the uploader, adds its required prefix, and moves the marshaler's name to a block.
fn adapt_s3(config: &mut Section) {
    config.rename("s3uploader", "s3_uploader");
    config.edit("s3_uploader", |uploader| {
        if !uploader.has("s3_prefix") {
            uploader.put("s3_prefix", Value::text(""));
        }
    });
    if let Some(marshaler) = config.take("marshaler") {
        config.put("marshaler", Value::Map(Section(vec![("type".to_owned(), marshaler)])));
    }
}

/// Replaces a number of mebibytes with a size argument, whose name lacks the `_mib` suffix.
fn convert_mebibytes(config: &mut Section, key: &str) {
    if let Some(node) = config.take(key) {
        let size = match node.value {
            Value::Scalar(number, _) => Value::text(format!("{number}MiB")),
            Value::Expression(number) | Value::Substitution(number) => {
                Value::Expression(format!("{number} + \"MiB\""))
            }
            other_value => other_value,
        };
        config.insert(key.trim_end_matches("_mib"), Some(Node { line: node.line, value: size }));
    }
}

/// Converts a gRPC server's message size limit. In the source, 0 selects the default.
fn convert_message_size(server: &mut Section) {
    const KEY: &str = "max_recv_msg_size_mib";
    server.0.retain(|(key, node)| key != KEY || node.clone().text().as_deref() != Some("0"));
    convert_mebibytes(server, KEY);
}

/// Moves a plain user name and password to the top level, unless there is an `htpasswd`: they would then also
/// be accepted from clients.
fn lift_credentials(config: &mut Section) {
    let credentials = config.get("client_auth").cloned().map(Node::section).unwrap_or_default();
    if !config.has("htpasswd") && credentials.0.iter().all(|(key, _)| key == "username" || key == "password")
    {
        config.flatten_into_parent("client_auth");
    }
}

fn add_default_counts(config: &mut Section) {
    for [kind, metric, noun] in DEFAULT_COUNT_METRICS {
        if config.get(kind).is_some_and(|node| node.as_expression().is_some()) {
            continue;
        }

        let mut metrics = config.take_section(kind);
        if metrics.0.is_empty() {
            metrics.put(
                metric,
                Value::map([("description", Value::text(format!("The number of {noun} observed.")))]),
            );
        }
        metrics.0.sort_by(|left, right| left.0.cmp(&right.0));
        config.put(kind, Value::Map(metrics));
    }
}

/// The client's `endpoint` is required here, whereas the source allows a URL per signal instead.
fn add_empty_endpoint(config: &mut Section) {
    let has_signal_url = config.0.iter().any(|(key, _)| key.ends_with("_endpoint"));
    if has_signal_url && !config.has("endpoint") {
        config.put("endpoint", Value::Expression("\"\"".to_owned()));
    }
}

fn capitalize_verbosity(config: &mut Section) {
    for (_, node) in config.0.iter_mut().filter(|(key, _)| key == "verbosity") {
        if let Value::Scalar(text, _) = &mut node.value {
            text.make_ascii_lowercase();
            text.get_mut(..1).into_iter().for_each(str::make_ascii_uppercase);
        }
    }
}

fn convert_severity_number(properties: &mut Section) {
    properties.rename("log_severity_number", "log_severity");
    properties.edit("log_severity", |severity| {
        let number =
            severity.get("min").cloned().and_then(|node| node.text()?.parse::<usize>().ok()?.checked_sub(1));
        if let Some((name, step)) = number.and_then(|number| Some((SEVERITIES.get(number / 4)?, number % 4)))
        {
            drop(severity.take("min"));
            severity.put("min", Value::text(format!("{name}{}", ["", "2", "3", "4"][step])));
        }
    });
}

/// Applies the source's default of explicit buckets.
fn choose_histogram(config: &mut Section) {
    config.put_default("histogram", Value::Map(Section::default()));
    config.edit("histogram", |histogram| {
        if !histogram.0.iter().any(|(key, _)| key == "explicit" || key == "exponential") {
            histogram.put("explicit", Value::Map(Section::default()));
        }
    });
}

/// Moves statements without a context to the `statements` block.
fn gather_statements(config: &mut Section) {
    let mut gathered = Section::default();
    for (key, signal) in
        [("trace_statements", "trace"), ("metric_statements", "metric"), ("log_statements", "log")]
    {
        let line = config.0.iter().find(|(candidate, _)| candidate == key).map_or(0, |(_, node)| node.line);
        let (mut without_context, mut with_context) = (Vec::new(), Vec::new());
        for item in config.take_list(key) {
            match &item.value {
                Value::Map(group) if group.0.iter().any(|(key, _)| key != "statements") => {
                    with_context.push(item)
                }
                Value::Map(_) => without_context.extend(item.section().take_list("statements")),
                _ => without_context.push(item),
            }
        }
        for (section, key, items) in
            [(&mut *config, key, with_context), (&mut gathered, signal, without_context)]
        {
            if !items.is_empty() {
                section.0.push((key.to_owned(), Node { line, value: Value::List(items) }));
            }
        }
    }
    if !gathered.0.is_empty() {
        config.put("statements", Value::Map(gathered));
    }
}
