//! A lint for the replica label of a Prometheus HA pair that was carried over to a cluster.

use syntax::Diagnostic;
use syntax::ast::{Block, Body, Expr, ExprKind};

use crate::warning;

/// The label by which a receiver deduplicates the replicas of a pair.
const REPLICA_LABEL: &str = "__replica__";
/// The endings of the environment variables that usually name the node, apart from `HOSTNAME`.
const NODE_VARIABLE_SUFFIXES: [&str; 3] = ["NODE_NAME", "POD_IP", "POD_NAME"];

/// Warns if a module divides its targets among nodes, and each node writes under its own `__replica__`.
pub(crate) fn lint(module: &Body, warnings: &mut Vec<Diagnostic>) {
    if !module.blocks().any(is_clustered_scrape) {
        return;
    }

    let message = "this replica label differs between nodes, but clustering gives each node different targets, so \
                   a backend that deduplicates replicas keeps the targets of only one node";
    let help = "remove the label, or give it the same value on all nodes of the cluster";

    for value in module.blocks().filter_map(replica_value).filter(|value| names_node(value)) {
        warnings.push(warning(value, message).with_help(Some(help)));
    }
}

/// Whether a `prometheus.*` component enables clustering.
fn is_clustered_scrape(component: &Block) -> bool {
    component.full_name().starts_with("prometheus.") && is_clustered(component)
}

/// Whether a component enables clustering.
fn is_clustered(component: &Block) -> bool {
    let clustering = component.body.blocks().find(|block| block.full_name() == "clustering");
    let Some(enabled) = clustering.and_then(|block| block.body.attribute("enabled")) else { return false };

    matches!(&enabled.value.kind, ExprKind::Literal(literal) if &*literal.text == "true")
}

fn replica_value(component: &Block) -> Option<&Expr> {
    let ExprKind::Object(labels) = &component.body.attribute("external_labels")?.value.kind else {
        return None;
    };
    let label = labels.iter().find(|label| &*label.key.name == REPLICA_LABEL)?;

    (component.full_name() == "prometheus.remote_write").then_some(&label.value)
}

/// Whether an expression contains the name or the address of the node that evaluates it.
fn names_node(expr: &Expr) -> bool {
    let is_node_variable = |name: &Expr| {
        name.string_literal().is_some_and(|name| {
            name == "HOSTNAME" || NODE_VARIABLE_SUFFIXES.iter().any(|suffix| name.ends_with(suffix))
        })
    };

    expr.dotted_name().is_some_and(|name| name == "constants.hostname")
        || matches!(&expr.kind, ExprKind::Call(_, arguments) if arguments.iter().any(is_node_variable))
        || expr.children().into_iter().any(names_node)
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_a_label_per_node_of_a_cluster_is_reported() {
        for (value, is_clustered, expected) in [
            (r#"sys.env("POD_NAME")"#, true, 1),
            (r#""a-" + constants.hostname"#, true, 1),
            (r#"sys.env("POD_NAME")"#, false, 0),
            (r#"sys.env("RELEASE")"#, true, 0),
            (r#""a""#, true, 0),
        ] {
            let text = format!(
                "prometheus.scrape \"s\" {{\nclustering {{ enabled = {is_clustered} }}\n}}\n\
                 prometheus.remote_write \"w\" {{\nexternal_labels = {{ __replica__ = {value} }}\n}}\n"
            );

            assert_eq!(crate::lint(&syntax::parse("f", &text).0).len(), expected, "{text}");
        }
    }
}
