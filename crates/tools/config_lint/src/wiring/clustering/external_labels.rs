//! Warns about an external label that names the node, on series that move between nodes.

use std::collections::HashSet;

use syntax::Diagnostic;
use syntax::ast::{ExprKind, File};

use super::ALLOW_DUPLICATES;
use crate::replica_label::{REPLICA_LABEL, is_clustered, names_node};
use crate::wiring::{Component, Module};

/// The components whose series move to another node if they enable clustering.
const SOURCES: [&str; 3] = ["prometheus.aggregate", "prometheus.operator.", "prometheus.scrape"];

pub(super) fn lint(module: &Module<'_>, files: &[&File], warnings: &mut Vec<Diagnostic>) {
    let is_source =
        |component: &&Component<'_>| component.is_one_of(&SOURCES) && is_clustered(component.block);
    let mut visited = HashSet::new();

    for source in module.components.iter().filter(is_source) {
        let mut pending = Vec::from_iter(module.receivers_of(source));

        while let Some(component) = pending.pop() {
            // An aggregate without clustering belongs to its node, and needs such a label.
            if component.name == "prometheus.aggregate" || !visited.insert(&component.id) {
                continue;
            }

            pending.extend(module.receivers_of(component));
            if component.name == "prometheus.remote_write" && !component.has_comment(files, ALLOW_DUPLICATES)
            {
                lint_writer(component, source, warnings);
            }
        }
    }
}

fn lint_writer(writer: &Component<'_>, source: &Component<'_>, warnings: &mut Vec<Diagnostic>) {
    let Some(attribute) = writer.body().attribute("external_labels") else { return };
    let ExprKind::Object(labels) = &attribute.value.kind else { return };

    // The replica label has its own warning.
    for label in labels.iter().filter(|label| &*label.key.name != REPLICA_LABEL && names_node(&label.value)) {
        let message = format!(
            "the label `{}` differs between the nodes of a cluster, so each series of {} that moves to another \
             node exists twice for five minutes",
            label.key.name, source.id
        );
        let help = format!(
            "add the label with prometheus.relabel to only the series that need it, or add the comment \
             `// {ALLOW_DUPLICATES}` inside the block if this is intended"
        );

        // The value may have its own warning about a variable that is not set here.
        let warning = Diagnostic::warning(&label.value.file, label.key.span, message);
        warnings.push(warning.with_help(Some(&help)));
    }
}
