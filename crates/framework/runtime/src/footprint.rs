//! Derives the [`Footprint`] of a node from its expressions and from the nodes that they refer to.
//!
//! A literal counts only if its component declares it. Other literals are the same on all nodes except during
//! a rollout, which must not separate the nodes.

use std::cell::OnceCell;

use component::{ErasedArguments, Footprint, Input, Locality, Replicas, may_be_own_host};
use syntax::ast::{Body, Expr, ExprKind};
use syntax::{Schema, Scope, Value};

use crate::graph::{Graph, Node};
use crate::plan::{Kind, is_env_function, is_secret_attribute};

/// The blocks whose certificates are credentials, although they are not secrets.
const TLS_BLOCKS: [&str; 2] = ["tls", "tls_config"];

/// Returns the footprint of a node whose dependencies have `exports`.
pub(crate) fn derive(
    graph: &Graph,
    node: &Node,
    exports: &[(&str, Value)],
    arguments: &dyn ErasedArguments,
) -> Footprint {
    let mut collector =
        Collector { graph, node, exports, scope: OnceCell::new(), footprint: Footprint::default() };

    match node.kind {
        Kind::Component(registration) => {
            // Each target has its own key, which includes its labels.
            let is_source = registration.replicas == Replicas::Clustered(Input::Targets);
            if registration.replicas == Replicas::Combined {
                // An edit of its budgets or rules, even in a file, must not give its results a second writer.
                let outputs = node.block.body.attribute("forward_to");
                outputs.into_iter().for_each(|outputs| collector.expression(&outputs.value));
            } else {
                collector.body(&node.block.body, node.kind.schema(), is_source.then_some("targets"));
            }
            registration.declare_footprint(arguments, &mut collector.footprint);

            // Enrichment from the targets of a local Docker daemon or kubelet reads the own host.
            if let Replicas::Exports(Input::Address(name)) = registration.replicas
                && collector.is_own_host(name)
            {
                collector.footprint.restrict(Locality::Host);
            }

            for dependency in node.dependencies.iter().filter_map(|dependency| graph.get(&dependency.id)) {
                collector.footprint.merge_exporters(&dependency.live.footprint().get());
            }
            if registration.name.starts_with("prometheus.exporter.") {
                if registration.replicas == Replicas::Local {
                    collector.footprint.restrict(Locality::Host);
                }
                collector.footprint.describe_exporter(node.id.clone());
            }
        }
        Kind::Argument | Kind::Export => collector.body(&node.block.body, node.kind.schema(), None),
        Kind::Setting(_) | Kind::Custom | Kind::Import(_) | Kind::Foreach => {}
    }
    collector.footprint
}

/// Whether a value may be an address of the own host, or is a list with such an address.
fn has_own_host(address: &Value) -> bool {
    match address {
        Value::Secret(address) => may_be_own_host(address.expose()),
        Value::OptionalSecret(address) => may_be_own_host(address.expose()),
        Value::String(address) => may_be_own_host(address),
        other => other.as_array().is_some_and(|addresses| addresses.iter().any(has_own_host)),
    }
}

struct Collector<'a> {
    graph: &'a Graph,
    node: &'a Node,
    exports: &'a [(&'a str, Value)],
    scope: OnceCell<Scope>,
    footprint: Footprint,
}

impl Collector<'_> {
    fn body(&mut self, body: &Body, schema: &Schema, skipped_attribute: Option<&str>) {
        for attribute in body.attributes() {
            let name = &*attribute.name.name;
            if Some(name) != skipped_attribute && !is_secret_attribute(schema, name) {
                self.expression(&attribute.value);
            }
        }

        for block in body.blocks() {
            let name = block.full_name();
            let nested = schema.field(&name).and_then(|field| field.nested);
            if let Some(nested) = nested.filter(|_| !TLS_BLOCKS.contains(&&*name)) {
                self.body(&block.body, nested(), None);
            }
        }
    }

    fn expression(&mut self, expr: &Expr) {
        match (&expr.kind, expr.dotted_name()) {
            (ExprKind::Call(function, _), _) if is_env_function(function) => {
                self.add_text(&syntax::expression_text(expr), expr);
            }
            (_, Some(name)) => self.reference(&name, expr),
            (_, None) => expr.children().into_iter().for_each(|child| self.expression(child)),
        }
    }

    fn reference(&mut self, name: &str, expr: &Expr) {
        if name == "constants.hostname" {
            return self.add_text(name, expr);
        }

        let (graph, node) = (self.graph, self.node);
        let referenced = node.dependencies.iter().filter(|dependency| overlap(name, &dependency.name));
        for dependency in referenced.filter_map(|dependency| graph.get(&dependency.id)) {
            self.footprint.merge(&dependency.live.footprint().get());
            if matches!(dependency.kind, Kind::Component(_)) {
                self.add_text("export", expr);
            }
        }
    }

    /// Adds the value of an expression if it is text, such as the content of a file, and not a secret.
    fn add_text(&mut self, name: &str, expr: &Expr) {
        let value = self.eval(expr);
        let text = match &value {
            Value::OptionalSecret(text) => text.as_plain(),
            other => other.as_str(),
        };

        if let Some(text) = text {
            self.footprint.add(name, text);
        }
    }

    /// Whether an argument is an address of the own host, which is also the default.
    fn is_own_host(&self, argument: &str) -> bool {
        let address = self.node.block.body.attribute(argument);
        address.is_none_or(|address| has_own_host(&self.eval(&address.value)))
    }

    fn eval(&self, expr: &Expr) -> Value {
        let scope = self.scope.get_or_init(|| self.node.scope.scope_with(self.exports.iter().cloned()));
        syntax::eval(expr, scope).unwrap_or_default()
    }
}

/// Whether one dotted name is the other, or a field of it.
pub(crate) fn overlap(left: &str, right: &str) -> bool {
    left.split('.').zip(right.split('.')).all(|(left, right)| left == right)
}
