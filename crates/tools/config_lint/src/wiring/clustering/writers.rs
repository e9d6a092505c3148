//! Warns about a connector whose series every node writes under the same labels.

use std::collections::HashSet;

use syntax::Diagnostic;
use syntax::ast::{Block, Expr, File};

use super::{ALLOW_DUPLICATES, has_constant_labels, senders};
use crate::replica_label::names_node;
use crate::targets::is_false;
use crate::wiring::{Component, Module};
use crate::{Environment, string_attribute};

const CONNECTORS: [&str; 2] = ["otelcol.connector.servicegraph", "otelcol.connector.spanmetrics"];
const WRITERS: [&str; 3] = ["otelcol.exporter.otlp", "otelcol.exporter.otlphttp", "prometheus.remote_write"];

/// What keeps the series of the nodes apart at some point of a pipeline.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Distinction {
    Absent,
    /// The attribute `collector.instance.id` of the data points.
    InstanceId,
    /// That attribute, which the `target_info` of the converted series lacks.
    AllButTargetInfo,
    /// The label with this name.
    Label(String),
}

pub(super) fn lint(
    module: &Module<'_>,
    files: &[&File],
    environment: Environment,
    warnings: &mut Vec<Diagnostic>,
) {
    let senders = [senders::public_servers(module), senders::other_modules(module, environment)].concat();
    let connectors =
        senders::fed_by(module, &senders, |component| !may_depend_on_node(component)).into_iter().filter(
            |component| component.is_one_of(&CONNECTORS) && !component.has_comment(files, ALLOW_DUPLICATES),
        );

    for connector in connectors {
        let series = match distinction_at_writer(module, connector) {
            Some(Distinction::Absent) => "series",
            Some(Distinction::AllButTargetInfo) => "`target_info`",
            _ => continue,
        };

        let message = format!(
            "each node of a cluster writes the {series} of {} under the same labels, so the samples conflict",
            connector.id
        );
        let help = format!(
            "for Prometheus, add a node label and remove it in a prometheus.aggregate that has `clustering`, as in \
             examples/traces/cluster.alloy; for OTLP, add an attribute that names the node; if each series exists \
             on only one node, add the comment `// {ALLOW_DUPLICATES}` inside the block"
        );
        warnings.push(connector.warning(message, &help));
    }
}

/// Returns the insufficient distinction with which the output of a connector reaches some writer, if any.
fn distinction_at_writer<'a>(module: &Module<'a>, connector: &Component<'a>) -> Option<Distinction> {
    // A backend adds up the deltas of several writers.
    let temporality = string_attribute(connector.body(), "aggregation_temporality");
    if temporality.is_some_and(|(_, name)| name == "DELTA") || may_depend_on_node(connector) {
        return None;
    }

    let has_instance_id = setting(connector, "include_collector_instance_id").is_some_and(|id| !is_false(id));
    let initial = if has_instance_id { Distinction::InstanceId } else { Distinction::Absent };

    let mut pending = Vec::from_iter(module.receivers_of(connector).map(|next| (next, initial.clone())));
    let mut visited = HashSet::new();
    while let Some((component, distinction)) = pending.pop() {
        if visited.len() > Module::MAX_CHAIN || !visited.insert((&component.id, distinction.clone())) {
            continue;
        }

        if component.is_one_of(&WRITERS) {
            let is_shared = matches!(distinction, Distinction::Absent | Distinction::AllButTargetInfo);
            if is_shared && has_constant_labels(component.body()) {
                return Some(distinction);
            }
        } else if let Some(behind) = distinction_behind(component, distinction) {
            pending.extend(module.receivers_of(component).map(|next| (next, behind.clone())));
        }
    }
    None
}

/// Returns the distinction of a component's output, or `None` if that has one writer or is unknown.
fn distinction_behind(component: &Component<'_>, distinction: Distinction) -> Option<Distinction> {
    match (component.name.as_str(), distinction) {
        ("otelcol.exporter.prometheus", Distinction::InstanceId) => {
            let omits_target_info = setting(component, "include_target_info").is_some_and(is_false);
            (!omits_target_info).then_some(Distinction::AllButTargetInfo)
        }
        // Their rules may drop `target_info`, or give it one writer.
        ("prometheus.aggregate" | "prometheus.relabel", Distinction::AllButTargetInfo) => None,
        ("prometheus.aggregate", Distinction::Label(label)) => {
            let is_removed = component.nested("rule").any(|rule| removes_label(rule, &label));
            let has_block = component.nested("clustering").next().is_some();

            (is_removed && !has_block).then_some(Distinction::Absent)
        }
        ("prometheus.relabel", _) if may_depend_on_node(component) => {
            component.nested("rule").find_map(node_label).map(Distinction::Label)
        }
        (_, distinction) => {
            let is_known =
                component.is_one_of(&["otelcol.processor.", "otelcol.exporter.prometheus", "prometheus."]);
            (is_known && !may_depend_on_node(component)).then_some(distinction)
        }
    }
}

/// Whether a component may add something node-specific to its data, or is restricted to its node.
pub(super) fn may_depend_on_node(component: &Component<'_>) -> bool {
    let body = component.body();
    let mut settings = body.attributes().filter(|attribute| &*attribute.name.name != "forward_to");
    let mut blocks = body.blocks().filter(|block| !["clustering", "output"].contains(&&*block.full_name()));

    component.name == "otelcol.processor.resourcedetection"
        || settings.any(|attribute| !syntax::references(&attribute.value).is_empty())
        || blocks.any(|block| !syntax::references_in_body(&block.body).is_empty())
}

fn setting<'a>(component: &Component<'a>, name: &str) -> Option<&'a Expr> {
    component.body().attribute(name).map(|attribute| &attribute.value)
}

/// Returns the label to which a relabeling rule assigns the node's name.
fn node_label(rule: &Block) -> Option<String> {
    let (_, label) = string_attribute(&rule.body, "target_label")?;
    names_node(&rule.body.attribute("replacement")?.value).then_some(label)
}

/// Whether an aggregation rule lists a label in `without`.
fn removes_label(rule: &Block, label: &str) -> bool {
    let Some(without) = rule.body.attribute("without") else { return false };
    without.value.children().into_iter().any(|name| name.string_literal().is_some_and(|name| name == label))
}
