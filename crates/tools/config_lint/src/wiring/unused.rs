//! Warns about components that receive no data, or whose targets nothing uses.

use std::collections::HashSet;

use syntax::Diagnostic;
use syntax::ast::File;

use super::{ALLOW_NO_OUTPUT, Component, Module};

/// The names, or their prefixes, of the components that do nothing unless data is forwarded to them.
const RECEIVERS: [&str; 21] = [
    "loki.echo",
    "loki.enrich",
    "loki.process",
    "loki.relabel",
    "loki.secretfilter",
    "loki.write",
    "otelcol.connector.",
    "otelcol.exporter.",
    "otelcol.processor.",
    "otelcol.receiver.loki",
    "otelcol.receiver.prometheus",
    "prometheus.aggregate",
    "prometheus.echo",
    "prometheus.enrich",
    "prometheus.expose",
    "prometheus.limit",
    "prometheus.relabel",
    "prometheus.remote_write",
    "pyroscope.enrich",
    "pyroscope.relabel",
    "pyroscope.write",
];
/// The same for the components that only provide targets.
const PROVIDERS: [&str; 3] = ["discovery.", "local.file_match", "prometheus.exporter."];

fn family(name: &str) -> &str {
    name.split('.').next().unwrap_or_default()
}

pub(super) fn lint(module: &Module<'_>, files: &[&File], warnings: &mut Vec<Diagnostic>) {
    let users = module.components.iter().filter(|component| component.name != "declare");
    let references = users.flat_map(|component| syntax::references_in_body(component.body()));
    let used: HashSet<&str> =
        references.filter_map(|reference| Some(module.resolve(&reference)?.id.as_str())).collect();

    // A file without a connected source is probably one part of a directory, or not finished yet.
    let is_connected = |component: &&Component<'_>| {
        component.outputs().iter().any(|output| !syntax::references(&output.value).is_empty())
    };
    let sources: Vec<_> = module
        .components
        .iter()
        .filter(|component| !component.is_one_of(&RECEIVERS))
        .filter(is_connected)
        .collect();
    let families: HashSet<&str> = sources.iter().map(|source| family(&source.name)).collect();
    let reads_targets = sources.iter().any(|source| source.body().attribute("targets").is_some());

    for component in module.components.iter().filter(|component| !used.contains(component.id.as_str())) {
        let id = &component.id;
        let (message, help) = if component.is_one_of(&RECEIVERS) && families.contains(family(&component.name))
        {
            (
                format!("no component forwards to {id}, so it has no effect"),
                "list it in the `forward_to` or `output` of the component before it, or remove it",
            )
        } else if component.is_one_of(&PROVIDERS) && reads_targets {
            (
                format!("no component uses the targets of {id}"),
                "pass them to the `targets` of another component, or remove it",
            )
        } else {
            continue;
        };

        if !component.has_comment(files, ALLOW_NO_OUTPUT) {
            warnings.push(component.warning(message, help));
        }
    }
}
