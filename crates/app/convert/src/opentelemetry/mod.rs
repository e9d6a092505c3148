//! Converts OpenTelemetry Collector configurations. Pipelines become references between components. Order and
//! labels match Alloy's converter.

mod endpoint;
mod resource;
mod settings;

use std::collections::{BTreeMap, HashSet};

use super::Report;
use super::block::{self, Body, KeyMapping};
use super::catalog::Catalog;
use super::expression::{expression, list};
use super::prometheus;
use super::variables::convert_variables;
use super::yaml::{Node, Section, Value};

const KEY_MAPPING: KeyMapping = KeyMapping {
    renames: &[("policies", "policy"), ("pass_through", "passthrough"), ("libraries", "library")],
    flattened_blocks: &["client"],
};

/// The kinds of components: their section in the source, and their family here.
const RECEIVER: ComponentKind = ComponentKind { section: "receivers", family: "otelcol.receiver" };
const PROCESSOR: ComponentKind = ComponentKind { section: "processors", family: "otelcol.processor" };
const EXPORTER: ComponentKind = ComponentKind { section: "exporters", family: "otelcol.exporter" };
const CONNECTOR: ComponentKind = ComponentKind { section: "connectors", family: "otelcol.connector" };

#[derive(Clone, Copy)]
struct ComponentKind {
    section: &'static str,
    family: &'static str,
}

/// Extensions that are components here.
const EXTENSIONS: [(&str, &str); 8] = [
    ("basicauth", "otelcol.auth.basic"),
    ("bearertokenauth", "otelcol.auth.bearer"),
    ("file_storage", "otelcol.storage.file"),
    ("googleclientauth", "otelcol.auth.google"),
    ("headers_setter", "otelcol.auth.headers"),
    ("jaegerremotesampling", "otelcol.extension.jaeger_remote_sampling"),
    ("oauth2client", "otelcol.auth.oauth2"),
    ("sigv4auth", "otelcol.auth.sigv4"),
];

/// Extensions that serve pages about the process, or tune Go's memory.
const PROCESS_EXTENSIONS: [&str; 4] = ["health_check", "memory_ballast", "pprof", "zpages"];

/// Common components without a counterpart: the section, the type, and the alternative.
const ALTERNATIVES: [(&str, &str, &str); 4] = [
    // An automatic conversion would rename every metric, and so break dashboards and alerts.
    ("receivers", "hostmetrics", "use prometheus.exporter.unix, whose metrics have different names"),
    ("receivers", "prometheusremotewrite", "use prometheus.receive_http and otelcol.receiver.prometheus"),
    (
        "exporters",
        "prometheus",
        "the collector does not serve pipeline metrics for scraping; replace this exporter with \
         prometheusremotewrite, and start Prometheus with --web.enable-remote-write-receiver",
    ),
    ("extension", "alloyengine", "remove it, and load its Alloy configuration together with the result"),
];

/// The signals in the order of the block `output`.
const SIGNALS: [&str; 3] = ["metrics", "logs", "traces"];

/// Converts a whole configuration.
pub fn convert(mut config: Section, report: &mut Report) -> Vec<String> {
    config.0.iter_mut().for_each(|(_, node)| convert_variables(node, false));
    instance(config, "", report)
}

/// Converts one of several configurations, whose labels begin with `prefix`.
pub fn instance(mut config: Section, prefix: &str, report: &mut Report) -> Vec<String> {
    let mut service = config.take_section("service");
    let extensions = service.take_list("extensions").into_iter().filter_map(Node::text).collect();
    let mut converter = Converter {
        catalog: report.catalog,
        prefix: prefix.to_owned(),
        groups: groups(service.take_section("pipelines"), report),
        connectors: config.take_section("connectors").0.into_iter().collect(),
        extensions,
        config,
        blocks: Vec::from_iter(logging(service.take_section("telemetry"), report)),
    };
    report.unsupported_keys("service", service);
    converter.extensions(report);
    converter.pipelines(report);
    converter.warn_about_unused(report);
    report.unsupported_keys("", converter.config);
    converter.blocks
}

fn logging(mut telemetry: Section, report: &mut Report) -> Option<String> {
    let mut logs = telemetry.take_section("logs");
    let block = block::logging(logs.take("level"), logs.take("encoding"));
    for (location, rest) in [("service telemetry logs", logs), ("service telemetry", telemetry)] {
        for (key, node) in rest.0 {
            report.warn_omitted(
                &format!("{location} {key}"),
                node.line,
                "see the logging and tracing blocks, and /metrics",
            );
        }
    }
    block
}

/// The pipelines of one name, by signal.
type PipelineGroup = BTreeMap<&'static str, Pipeline>;

#[derive(Default)]
struct Pipeline {
    receivers: Vec<String>,
    processors: Vec<String>,
    exporters: Vec<String>,
}

fn groups(pipelines: Section, report: &mut Report) -> BTreeMap<String, PipelineGroup> {
    let mut groups = BTreeMap::<String, PipelineGroup>::new();
    for (key, node) in pipelines.0 {
        let (signal, name) = key.split_once('/').unwrap_or((&key, ""));
        let Some(signal) = SIGNALS.into_iter().find(|candidate| *candidate == signal) else {
            report.unsupported(&format!("pipeline {key}"), node.line);
            continue;
        };
        let mut section = node.section();
        let mut ids = |key| section.take_list(key).into_iter().filter_map(Node::text).collect();
        let pipeline = Pipeline {
            receivers: ids("receivers"),
            processors: ids("processors"),
            exporters: ids("exporters"),
        };
        report.unsupported_keys(&format!("pipeline {key}"), section);
        groups.entry(name.to_owned()).or_default().insert(signal, pipeline);
    }
    groups
}

struct Converter {
    catalog: Catalog,
    prefix: String,
    config: Section,
    groups: BTreeMap<String, PipelineGroup>,
    connectors: BTreeMap<String, Node>,
    extensions: Vec<String>,
    blocks: Vec<String>,
}

impl Converter {
    fn extensions(&mut self, report: &mut Report) {
        let mut section_entries = self.config.take_section("extensions");
        for id in self.extensions.clone() {
            let line = section_entries.0.iter().find(|(key, _)| *key == id).map_or(0, |(_, node)| node.line);
            let mut config = section_entries.take_section(&id);
            match extension(&id) {
                Some(component) => {
                    let label = self.label("", &id);
                    self.token_file(&label, &mut config, report);
                    self.write(component, &label, config, Body::default(), report);
                }
                None if PROCESS_EXTENSIONS.contains(&component_type(&id)) => {
                    report.warn_omitted(
                        &format!("extension {id}"),
                        line,
                        "the collector serves its own endpoints under /-/",
                    );
                }
                None => unsupported("extension", &id, line, report),
            }
        }
        for (id, node) in section_entries.0 {
            report.warn_omitted(&format!("extension {id}"), node.line, "the service does not use it");
        }
    }

    /// Converts a token file to a `local.file` component.
    fn token_file(&mut self, label: &str, config: &mut Section, report: &mut Report) {
        let Some(file) = config.take("filename") else { return };
        let mut body = Body::default();
        body.set("filename", expression(&file, "string")).set("is_secret", "true");
        self.blocks.extend(block::component("local.file", label, &body, report));
        drop(config.take("token")); // the file takes precedence
        config.put("token", Value::Expression(format!("local.file.{label}.content")));
    }

    /// Warns about components that no pipeline uses.
    fn warn_about_unused(&mut self, report: &mut Report) {
        let pipelines = || self.groups.values().flat_map(PipelineGroup::values);
        let mut sections = self.config.take_all(&[RECEIVER.section, PROCESSOR.section, EXPORTER.section]);
        sections.put(CONNECTOR.section, Value::Map(Section(self.connectors.clone().into_iter().collect())));
        for (section, section_entries) in sections.0 {
            for (id, node) in section_entries.section().0 {
                let uses = |pipeline: &Pipeline| match &*section {
                    "receivers" => pipeline.receivers.contains(&id),
                    "processors" => pipeline.processors.contains(&id),
                    _ => pipeline.exporters.contains(&id),
                };
                if !pipelines().any(uses) {
                    report.warn_omitted(&format!("{section} {id}"), node.line, "no pipeline uses it");
                }
            }
        }
    }

    /// Returns the group that defines a connector. It is written once, however many pipelines send to it.
    fn defining_group(&self, connector: &str) -> Option<&str> {
        let sends = |pipeline: &Pipeline| pipeline.exporters.iter().any(|id| id == connector);
        self.groups.iter().find(|(_, group)| group.values().any(sends)).map(|(name, _)| &**name)
    }

    /// The label of a component in the pipelines of a group.
    fn label(&self, group: &str, id: &str) -> String {
        let name = id.split_once('/').map_or("", |(_, name)| name);
        let mut base_label = match [group, name].map(|part| if part.is_empty() { "default" } else { part }) {
            _ if group.is_empty() && name.is_empty() => "default".to_owned(),
            [group, name] => format!("{group}_{name}"),
        };
        if self.collides_with_canonical(group, id) {
            base_label = format!("{base_label}_{}", component_type(id));
        }
        prometheus::prefixed_label(&self.prefix, &base_label)
    }

    /// Whether the type of `id` is an alias, and the group also uses the canonical type with the same name.
    fn collides_with_canonical(&self, group: &str, id: &str) -> bool {
        let alias = component_type(id);
        let canonical = id.replacen(alias, canonical_type(alias), 1);
        let uses = |pipeline: &Pipeline| {
            pipeline.processors.contains(&canonical) || pipeline.exporters.contains(&canonical)
        };
        canonical != id && self.groups.get(group).is_some_and(|pipelines| pipelines.values().any(uses))
    }

    fn pipelines(&mut self, report: &mut Report) {
        let mut written_receivers = HashSet::new();
        let names: Vec<String> = self.groups.keys().cloned().collect();
        for name in names {
            let receivers = self.used_ids(&name, |pipeline| &pipeline.receivers);
            for id in receivers.into_iter().filter(|id| written_receivers.insert(id.clone())) {
                self.component(RECEIVER, &name, &id, report);
            }
            for id in self.used_ids(&name, |pipeline| &pipeline.processors) {
                self.component(PROCESSOR, &name, &id, report);
            }
            for id in self.used_ids(&name, |pipeline| &pipeline.exporters) {
                self.component(EXPORTER, &name, &id, report);
            }
            for id in self.connectors.keys().cloned().collect::<Vec<_>>() {
                if self.defining_group(&id) == Some(&name) {
                    self.component(CONNECTOR, &name, &id, report);
                }
            }
        }
    }

    /// Returns the distinct IDs that a group's pipelines use, excluding connectors.
    fn used_ids(&self, group: &str, part: impl Fn(&Pipeline) -> &Vec<String>) -> Vec<String> {
        let mut ids = Vec::new();
        for signal in SIGNALS {
            let Some(pipeline) = self.groups[group].get(signal) else { continue };
            for id in part(pipeline) {
                if !ids.contains(id) && !self.connectors.contains_key(id) {
                    ids.push(id.clone());
                }
            }
        }
        ids
    }

    fn component(&mut self, kind: ComponentKind, group: &str, id: &str, report: &mut Report) {
        let node = match kind.section {
            "connectors" => self.connectors.get(id).cloned(),
            section => {
                let section_entries = self.config.0.iter().find(|(key, _)| key == section);
                let section_entries =
                    section_entries.map(|(_, node)| node.clone().section()).unwrap_or_default();
                section_entries.0.into_iter().find(|(key, _)| key == id).map(|(_, node)| node)
            }
        };
        let Some(node) = node else {
            return report.error(format!("{} {id} is used in a pipeline but is not defined", kind.section));
        };
        let label = self.label(group, id);
        let Some(name) = component_name(self.catalog, kind, id) else {
            return unsupported(kind.section, id, node.line, report);
        };
        let mut body = Body::default();
        if kind.section != "exporters" {
            body.add("output", self.output(kind, group, id));
        }
        match component_type(id) {
            "prometheus" if kind.section == "receivers" => {
                let receiver = format!("[{name}.{label}.receiver]");
                self.write(&name, &label, Section::default(), body, report);
                let mut config = node.section();
                self.blocks.extend(prometheus::jobs(config.take_section("config"), "", &receiver, report));
                report.unsupported_keys(&format!("receivers {id}"), config);
            }
            "resource" => {
                let signals = self.processor_signals(group, id);
                let config = resource::to_transform(id, node.section(), &signals, report);
                self.write(&name, &label, config, body, report);
            }
            "prometheusremotewrite" | "prometheus_remote_write" => {
                self.remote_write(&name, &label, node.section(), report);
            }
            "loki" if kind.section == "exporters" => self.loki_write(&name, &label, node.section(), report),
            _ => self.write(&name, &label, node.section(), body, report),
        }
    }

    /// Returns the signals whose pipelines in a group use a processor.
    fn processor_signals(&self, group: &str, id: &str) -> Vec<&'static str> {
        let mut signals = Vec::new();
        for (signal, pipeline) in &self.groups[group] {
            if pipeline.processors.iter().any(|processor| processor == id) {
                signals.push(*signal);
            }
        }
        signals
    }

    /// Where a component sends each signal: to the next processor of the pipeline, or to all exporters. A
    /// receiver or a connector may be in the pipelines of several groups.
    fn output(&self, kind: ComponentKind, group: &str, id: &str) -> Body {
        let mut body = Body::default();
        // `tail_sampling` supports only traces.
        for signal in
            SIGNALS.into_iter().filter(|signal| component_type(id) != "tail_sampling" || *signal == "traces")
        {
            let mut next = Vec::new();
            for (name, pipelines) in &self.groups {
                let Some(pipeline) = pipelines.get(signal) else { continue };
                let applies = name == group || kind.section != "processors";
                let part =
                    if kind.section == "processors" { &pipeline.processors } else { &pipeline.receivers };
                let Some(index) = part.iter().position(|candidate| candidate == id).filter(|_| applies)
                else {
                    continue;
                };
                let after = if kind.section == "processors" { index + 1 } else { 0 };
                next.extend(match pipeline.processors.get(after) {
                    Some(processor) => vec![self.input(PROCESSOR, name, processor)],
                    None => pipeline.exporters.iter().map(|id| self.input(EXPORTER, name, id)).collect(),
                });
            }
            let next: Vec<String> = next.into_iter().flatten().collect();
            if !next.is_empty() {
                body.set(signal, list(next));
            }
        }
        body
    }

    /// Returns the expression for a component's input, or `None` if the component is not implemented.
    fn input(&self, kind: ComponentKind, group: &str, id: &str) -> Option<String> {
        let is_connector = kind.section == "exporters" && self.connectors.contains_key(id);
        let (kind, group) = if is_connector { (CONNECTOR, self.defining_group(id)?) } else { (kind, group) };
        Some(format!("{}.{}.input", component_name(self.catalog, kind, id)?, self.label(group, id)))
    }

    fn write(&mut self, name: &str, label: &str, mut config: Section, mut body: Body, report: &mut Report) {
        let Some(schema) = report.catalog.schema(name) else { return };
        // Some components have their protocol blocks at the top level.
        if schema.field("protocols").is_none() {
            config.flatten_into_parent("protocols");
        }
        settings::adapt(name, &mut config);
        self.refer_to_extensions(&mut config);
        body.fill(schema, config, &KEY_MAPPING, name, report);
        self.blocks.extend(block::component(name, label, &body, report));
    }

    /// `auth: { authenticator: basicauth }` and `storage: file_storage` become references.
    fn refer_to_extensions(&self, config: &mut Section) {
        for (key, node) in &mut config.0 {
            let id = match &node.value {
                Value::Map(inner) if key == "auth" => inner.clone().take_text("authenticator"),
                Value::Scalar(id, _) if key == "storage" => Some(id.clone()),
                _ => None,
            };
            let component =
                id.as_ref().filter(|id| self.extensions.contains(id)).and_then(|id| extension(id));
            match (component, id, &mut node.value) {
                (Some(component), Some(id), value) => {
                    *value = Value::Expression(format!("{component}.{}.handler", self.label("", &id)));
                }
                (_, _, Value::Map(inner)) => self.refer_to_extensions(inner),
                _ => {}
            }
        }
    }

    /// Converts the exporter to two components: one that translates and one that sends.
    fn remote_write(&mut self, name: &str, label: &str, mut config: Section, report: &mut Report) {
        let mut body = Body::default();
        body.set("forward_to", format!("[prometheus.remote_write.{label}.receiver]"));
        let mut exporter_config = Section::default();
        let mut conversion = config.take_section("resource_to_telemetry_conversion");
        exporter_config.insert("resource_to_telemetry_conversion", conversion.take("enabled"));
        report.unsupported_keys("prometheusremotewrite resource_to_telemetry_conversion", conversion);
        let mut target_info = config.take_section("target_info");
        exporter_config.insert("include_target_info", target_info.take("enabled"));
        report.unsupported_keys("prometheusremotewrite target_info", target_info);
        exporter_config
            .0
            .extend(config.take("add_metric_suffixes").map(|node| ("add_metric_suffixes".to_owned(), node)));
        self.write(name, label, exporter_config, body, report);
        let mut body = Body::default();
        let labels = config.take("external_labels");
        if let Some(labels) = labels {
            body.set("external_labels", expression(&labels, "map(string)"));
        }
        let writer = endpoint::take(&mut config, "prometheusremotewrite", report);
        report.unsupported_keys("prometheusremotewrite", config);
        self.write("prometheus.remote_write", label, writer, body, report);
    }

    /// Converts the `loki` exporter to two components: one that translates and one that sends.
    fn loki_write(&mut self, name: &str, label: &str, mut config: Section, report: &mut Report) {
        let mut body = Body::default();
        body.set("forward_to", format!("[loki.write.{label}.receiver]"));
        self.write(name, label, Section::default(), body, report);
        let writer = endpoint::take(&mut config, "exporters loki", report);
        report.unsupported_keys("exporters loki", config);
        self.write("loki.write", label, writer, Body::default(), report);
    }
}

/// Reports a component that has no counterpart, with an alternative if there is one.
fn unsupported(section: &str, id: &str, line: usize, report: &mut Report) {
    let name = canonical_type(component_type(id));
    match ALTERNATIVES.iter().find(|entry| entry.0 == section && entry.1 == name) {
        Some((_, _, alternative)) => {
            report.error(format!("line {line}: {section} {id} cannot be converted; {alternative}"));
        }
        None => report.unsupported(&format!("{section} {id}"), line),
    }
}

fn component_type(id: &str) -> &str {
    id.split('/').next().unwrap_or(id)
}

fn extension(id: &str) -> Option<&'static str> {
    EXTENSIONS.iter().find(|(kind, _)| *kind == component_type(id)).map(|(_, component)| *component)
}

/// The component of an ID, if there is one.
fn component_name(catalog: Catalog, kind: ComponentKind, id: &str) -> Option<String> {
    let name = match canonical_type(component_type(id)) {
        "prometheusremotewrite" if kind.section == "exporters" => "prometheus",
        // The source exporter is not equivalent to the forwarding component of the same name.
        "prometheus" if kind.section == "exporters" => return None,
        other => other,
    };
    Some(format!("{}.{name}", kind.family)).filter(|name| catalog.schema(name).is_some())
}

/// Maps an alias to the type that names the component.
fn canonical_type(name: &str) -> &str {
    match name {
        "otlp_http" => "otlphttp",
        "otlp_grpc" => "otlp",
        "logging" => "debug",
        "resource" => "transform",
        "service_graph" => "servicegraph",
        "k8s_attributes" => "k8sattributes",
        "span_metrics" => "spanmetrics",
        "load_balancing" => "loadbalancing",
        "prometheus_remote_write" => "prometheusremotewrite",
        "cumulative_to_delta" => "cumulativetodelta",
        "delta_to_cumulative" => "deltatocumulative",
        "host_metrics" => "hostmetrics",
        "file_log" => "filelog",
        "fluent_forward" => "fluentforward",
        "tcp_log" => "tcplog",
        "filestats" => "file_stats",
        "metricstarttime" => "metric_start_time",
        "signal_to_metrics" => "signaltometrics",
        "resource_detection" => "resourcedetection",
        other => other,
    }
}
