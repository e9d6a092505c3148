//! Converts OpenTelemetry Collector configurations. Pipelines become references between components.

mod endpoint;
mod exporters;
mod extensions;
mod names;
mod pipelines;
mod resource;
mod routing;
mod settings;
mod substitution;

use std::collections::{HashMap, HashSet};

use super::Report;
use super::block::{self, Body, KeyMapping};
use super::catalog::Catalog;
use super::expression::{list, unique_label};
use super::prometheus::{Dialect, Jobs, prefixed_label};
use super::yaml::{Node, Section};
use extensions::Extensions;
use names::{Kind, canonical_type, component_type, instance_name};
use pipelines::{Instance, Pipelines, Signal};
use routing::Route;

const KEY_MAPPING: KeyMapping = KeyMapping {
    renames: &[
        ("after", "after_execution"),
        ("k8snode", "kubernetes_node"),
        ("libraries", "library"),
        ("max", "max_retries"),
        ("on_error", "include_unsuccessful"),
        ("pass_through", "passthrough"),
        ("permit_without_stream", "ping_without_stream"),
        ("policies", "policy"),
        ("server_name_override", "server_name"),
        ("time", "ping_wait"),
        ("timeout", "ping_response_timeout"),
    ],
    flattened_blocks: &["client"],
};
const KINDS: [Kind; 4] = [Kind::Receiver, Kind::Processor, Kind::Exporter, Kind::Connector];

/// Converts a whole configuration.
pub fn convert(mut config: Section, report: &mut Report) -> Vec<String> {
    let files = substitution::convert(&mut config, report);
    let components = instance(config, "", report);

    files.prepend_readers(components, report)
}

/// Converts one of several configurations, whose labels begin with `prefix`.
pub fn instance(mut config: Section, prefix: &str, report: &mut Report) -> Vec<String> {
    let mut service = report.take_section("", &mut config, "service");
    let telemetry = report.take_section("service", &mut service, "telemetry");
    let mut output = Output {
        blocks: Vec::from_iter(logging(telemetry, report)),
        extensions: Extensions::default(),
        job_labels: HashSet::new(),
    };

    let enabled_extensions = pipelines::take_ids(&mut service, "extensions", "service", report);
    let extensions = report.take_section("", &mut config, "extensions");
    extensions::convert(&enabled_extensions, extensions, prefix, &mut output, report);

    let definitions: HashMap<Kind, Section> =
        KINDS.into_iter().map(|kind| (kind, report.take_section("", &mut config, kind.section()))).collect();
    let connectors = definitions[&Kind::Connector].0.iter().map(|(id, _)| id.clone()).collect();
    let pipelines = report.take_section("service", &mut service, "pipelines");
    let pipelines = Pipelines::read(pipelines, connectors, report);
    report.unsupported_keys("service", service);

    let graph = Graph::new(pipelines, definitions, prefix, report);
    for instance in &graph.instances {
        graph.write(instance, &mut output, report);
    }

    graph.warn_about_unused(report);
    report.unsupported_keys("", config);
    output.blocks
}

fn logging(mut telemetry: Section, report: &mut Report) -> Option<String> {
    let mut logs = report.take_section("service telemetry", &mut telemetry, "logs");
    let block = block::logging(logs.take("level"), logs.take("encoding"), report);

    for (location, rest) in [("service telemetry logs", logs), ("service telemetry", telemetry)] {
        for (key, node) in rest.0 {
            let alternative = "see the logging and tracing blocks, and /metrics";
            report.warn_omitted(&format!("{location} {key}"), node.line, alternative);
        }
    }
    block
}

/// Returns the label of a component in the pipelines of a group.
fn base_label(prefix: &str, group: &str, id: &str) -> String {
    let label = match (group, instance_name(id)) {
        ("", "") => "default".to_owned(),
        ("", name) => format!("default_{name}"),
        (group, "") => format!("{group}_default"),
        (group, name) => format!("{group}_{name}"),
    };

    prefixed_label(prefix, &label)
}

/// A component of the source that is being written.
struct Source {
    /// Its section and ID, for messages.
    location: String,
    line: usize,
    /// The label of the components that it becomes.
    label: String,
}

/// The result so far.
struct Output {
    blocks: Vec<String>,
    extensions: Extensions,
    /// The labels of scrape jobs, which all `prometheus` receivers share.
    job_labels: HashSet<String>,
}

impl Output {
    /// Writes a component from settings of the source.
    fn write(&mut self, name: &str, source: &Source, mut config: Section, body: Body, report: &mut Report) {
        // Some components have their protocol blocks at the top level.
        if report.catalog.schema(name).is_some_and(|schema| schema.field("protocols").is_none()) {
            let protocols = report.take_section(&source.location, &mut config, "protocols");
            config.0.extend(protocols.0);
        }
        settings::adapt(name, &mut config);
        self.extensions.replace_references(&mut config, &source.location, report);

        let Source { label, location, .. } = source;
        self.blocks.extend(block::fill_component(name, label, body, config, &KEY_MAPPING, location, report));
    }
}

/// The instances that the pipelines need, and their connections.
struct Graph {
    catalog: Catalog,
    pipelines: Pipelines,
    definitions: HashMap<Kind, Section>,
    /// In the order in which they are written.
    instances: Vec<Instance>,
    labels: HashMap<Instance, String>,
    /// The routes of each `routing` connector.
    routes: HashMap<Instance, Vec<Route>>,
}

impl Graph {
    fn new(
        pipelines: Pipelines,
        definitions: HashMap<Kind, Section>,
        prefix: &str,
        report: &mut Report,
    ) -> Self {
        let mut graph = Self {
            catalog: report.catalog,
            instances: collect_instances(&pipelines),
            pipelines,
            definitions,
            labels: HashMap::new(),
            routes: HashMap::new(),
        };

        let mut used_labels = HashMap::<Option<String>, HashSet<String>>::new();
        for instance in &graph.instances {
            let used = used_labels.entry(instance.kind.component(graph.catalog, &instance.id)).or_default();
            let label = unique_label(graph.preferred_label(instance, prefix), used);
            graph.labels.insert(instance.clone(), label);

            if let Some(node) = graph.definition(instance).filter(|_| is_connector(instance, "routing")) {
                let routes = routing::routes(instance, node.clone(), &graph.pipelines, report);
                graph.routes.insert(instance.clone(), routes);
            }
        }
        graph
    }

    /// Returns the label of an instance before it is made unique. The label names a disk queue, so it must
    /// stay the same across versions.
    fn preferred_label(&self, instance: &Instance, prefix: &str) -> String {
        let Instance { kind, id, group, signal } = instance;
        let mut label = base_label(prefix, group, id);

        let canonical_id = id.replacen(component_type(id), canonical_type(id), 1);
        let is_alias_beside_canonical = canonical_id != *id
            && *kind != Kind::Receiver
            && self.instances.iter().any(|other| {
                other.kind != Kind::Receiver && other.group == *group && other.id == canonical_id
            });
        // These become components of types that other IDs also map to.
        let shares_type = (*kind == Kind::Exporter && component_type(id) == "prometheus")
            || is_connector(instance, "routing");

        if is_alias_beside_canonical || shares_type {
            label = format!("{label}_{}", component_type(id));
        }
        if let Some(signal) = signal {
            label = format!("{label}_{}", signal.plural());
        }
        label
    }

    fn definition(&self, instance: &Instance) -> Option<&Node> {
        let mut definitions = self.definitions[&instance.kind].0.iter();

        definitions.find(|(id, _)| *id == instance.id).map(|(_, node)| node)
    }

    /// Returns the expressions through which data is sent to an instance.
    fn inputs(&self, instance: &Instance) -> Vec<String> {
        if is_connector(instance, "forward") {
            return self
                .pipelines
                .successors(instance)
                .iter()
                .flat_map(|(_, next)| self.inputs(next))
                .collect();
        }

        let label = &self.labels[instance];
        if let Some(routes) = self.routes.get(instance) {
            return routes
                .iter()
                .map(|route| format!("{}.{label}_{}.input", routing::FILTER, route.name))
                .collect();
        }

        let component = instance.kind.component(self.catalog, &instance.id);
        component.map(|name| format!("{name}.{label}.input")).into_iter().collect()
    }

    /// Returns a body with an `output` block for these destinations.
    fn body_with_output(&self, line: usize, destinations: &[(Signal, Instance)]) -> Body {
        let mut output = Body::default();
        for signal in Signal::ALL {
            let destinations = destinations.iter().filter(|(other, _)| *other == signal);
            let inputs: Vec<String> = destinations.flat_map(|(_, next)| self.inputs(next)).collect();
            if !inputs.is_empty() {
                output.set(signal.plural(), list(inputs));
            }
        }

        let mut body = Body::at_line(line);
        body.add("output", output);
        body
    }

    fn write(&self, instance: &Instance, output: &mut Output, report: &mut Report) {
        let Instance { kind, id, .. } = instance;
        let location = format!("{} {id}", kind.section());
        let Some(node) = self.definition(instance) else {
            let user = self
                .pipelines
                .iter()
                .find(|pipeline| self.pipelines.instances(*kind, pipeline).contains(instance));
            let message = format!("{location} is used in a pipeline but is not defined");
            return report.error_at(user.map_or(0, |pipeline| pipeline.line), &message);
        };
        let source = Source { location, line: node.line, label: self.labels[instance].clone() };

        if let Some(routes) = self.routes.get(instance) {
            return self.write_routes(routes, &source, output, report);
        }
        if is_connector(instance, "forward") || component_type(id) == "nop" {
            return;
        }
        let Some(name) = kind.component(self.catalog, id) else {
            return names::reject_component(kind.section(), id, node.line, report);
        };

        let config = report.section(&source.location, node.clone());
        let body = match kind {
            Kind::Exporter => Body::at_line(source.line),
            _ => self.body_with_output(source.line, &self.pipelines.successors(instance)),
        };

        match (kind, canonical_type(id)) {
            (Kind::Receiver, "prometheus") => write_scrapes(&source, config, body, output, report),
            (Kind::Processor, _) if component_type(id) == "resource" => {
                let config = resource::to_transform(id, config, &self.signals_of(instance), report);
                output.write(&name, &source, config, body, report);
            }
            (Kind::Exporter, "prometheus") => exporters::prometheus(&source, config, output, report),
            (Kind::Exporter, "prometheusremotewrite") => {
                exporters::remote_write(&source, config, output, report)
            }
            (Kind::Exporter, "loki") => exporters::loki(&source, config, output, report),
            _ => output.write(&name, &source, config, body, report),
        }
    }

    fn write_routes(&self, routes: &[Route], source: &Source, output: &mut Output, report: &mut Report) {
        for route in routes {
            let label = format!("{}_{}", source.label, route.name);
            let source = Source { location: source.location.clone(), line: route.line, label };

            let body = self.body_with_output(route.line, &route.destinations);
            output.write(routing::FILTER, &source, route.filter.clone(), body, report);
        }
    }

    /// Returns the signals that a processor receives.
    fn signals_of(&self, processor: &Instance) -> Vec<Signal> {
        let users = self.pipelines.iter();
        let users =
            users.filter(|pipeline| self.pipelines.instances(Kind::Processor, pipeline).contains(processor));

        users.map(|pipeline| pipeline.signal).collect()
    }

    /// Warns about components that no pipeline uses.
    fn warn_about_unused(&self, report: &mut Report) {
        for kind in KINDS {
            for (id, node) in &self.definitions[&kind].0 {
                if !self.instances.iter().any(|instance| instance.kind == kind && instance.id == *id) {
                    report.warn_omitted(
                        &format!("{} {id}", kind.section()),
                        node.line,
                        "no pipeline uses it",
                    );
                }
            }
        }
    }
}

fn is_connector(instance: &Instance, name: &str) -> bool {
    instance.kind == Kind::Connector && component_type(&instance.id) == name
}

/// Returns the distinct instances of all pipelines, ordered by group and kind.
fn collect_instances(pipelines: &Pipelines) -> Vec<Instance> {
    let mut instances = Vec::new();
    for pipeline in pipelines.iter() {
        for kind in [Kind::Receiver, Kind::Processor, Kind::Exporter] {
            instances.extend(pipelines.instances(kind, pipeline));
        }
    }

    let mut seen = HashSet::new();
    instances.retain(|instance| seen.insert(instance.clone()));
    instances.sort_by_key(|instance| (instance.group.clone(), instance.kind as u8));
    instances
}

/// Converts a `prometheus` receiver to scrape jobs and a component that translates their samples.
fn write_scrapes(source: &Source, mut config: Section, body: Body, output: &mut Output, report: &mut Report) {
    const RECEIVER: &str = "otelcol.receiver.prometheus";
    output.write(RECEIVER, source, Section::default(), body, report);

    let mut jobs = Jobs {
        dialect: Dialect::Prometheus3,
        prefix: "",
        receivers: &format!("[{RECEIVER}.{}.receiver]", source.label),
        // Without types, every metric would become a gauge.
        needs_metadata: true,
        labels: &mut output.job_labels,
    };
    let prometheus_config = report.take_section(&source.location, &mut config, "config");
    output.blocks.extend(jobs.convert(prometheus_config, report));

    report.unsupported_keys(&source.location, config);
}
