//! The evaluated blocks of a configuration and what their values depend on, for `collector plan`.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use component::ErasedArguments;
use syntax::ast::{Block, Body, Expr, ExprKind};
use syntax::{Statement, Value};

use super::redaction::{Section, redact_body, source_secrets};
use super::{classify_reference, location, receivers, statements};
use crate::graph::{Graph, Node};
use crate::plan::Kind;
use crate::setting::REMOTE;

/// A component, a configuration block or a `foreach`, with its current values.
pub struct EvaluatedBlock {
    /// The global ID.
    pub id: String,
    /// The block name, such as `prometheus.scrape`.
    pub name: String,
    /// The file and line.
    pub location: String,
    /// The last good arguments.
    pub arguments: Option<Arc<dyn ErasedArguments>>,
    /// The arguments as the HTTP API returns them.
    pub redacted_arguments: Vec<Statement>,
    /// The exports.
    pub exports: Option<Value>,
    /// The exports as the HTTP API returns them.
    pub redacted_exports: Vec<Statement>,
    /// The masked text of the block, and of the blocks that pass values to it across module boundaries.
    pub source: String,
    /// The environment variables that those blocks read.
    pub variables: BTreeSet<String>,
    /// The components whose exports those blocks read, apart from receivers and modules.
    pub inputs: BTreeSet<String>,
    /// The components whose receivers those blocks refer to.
    pub receivers: Vec<String>,
}

/// Returns the blocks in evaluation order. Those from `remotecfg` are omitted, because no file defines them.
pub(crate) fn blocks(graph: &Graph) -> Vec<EvaluatedBlock> {
    let secrets = source_secrets(graph);
    let redact = |name: &str, text| syntax::redacted(text, secrets.get(name).map_or(&[][..], Vec::as_slice));
    let masked = graph.sources.iter().map(|(name, text)| (name, (text, redact(name, text).to_string())));
    let reader = BlockReader { graph, files: masked.collect() };

    let nodes = graph.nodes().iter().filter(|node| match node.kind {
        Kind::Component(_) | Kind::Setting(_) | Kind::Foreach => {
            node.id.split_once('/').is_none_or(|(root, _)| root != REMOTE)
        }
        _ => false,
    });
    nodes.map(|node| reader.read(node)).collect()
}

struct BlockReader<'a> {
    graph: &'a Graph,
    /// The text of each file, and the same with each byte of a secret replaced.
    files: HashMap<&'a str, (&'a str, String)>,
}

impl BlockReader<'_> {
    fn read(&self, node: &Node) -> EvaluatedBlock {
        let (arguments, exports) = (node.live.arguments(), node.live.exports());
        let redact =
            |section, body: Option<_>| redact_body(self.graph, node, section, body.unwrap_or_default());

        let mut block = EvaluatedBlock {
            id: node.id.to_string(),
            name: node.block.full_name(),
            location: syntax::redact_urls(&location(node, &node.block)).into_owned(),
            redacted_arguments: redact(Section::Arguments, arguments.as_ref().map(|all| all.to_body())),
            redacted_exports: redact(Section::Exports, exports.clone().map(statements)),
            arguments,
            exports,
            source: String::new(),
            variables: BTreeSet::new(),
            inputs: BTreeSet::new(),
            receivers: receivers(self.graph, node),
        };
        self.trace(node, &mut block);
        block
    }

    /// Follows the references of a node through module arguments, module exports and enclosing loops.
    fn trace(&self, start: &Node, block: &mut EvaluatedBlock) {
        let graph = self.graph;
        let (mut pending, mut visited) = (vec![start], HashSet::new());

        while let Some(node) = pending.pop() {
            if !visited.insert(&node.id) {
                continue;
            }

            block.source += &self.text(&node.block);
            if matches!(node.kind, Kind::Argument) {
                block
                    .source
                    .extend(node.module.instantiations().take(1).map(|(caller, _)| self.text(caller)));
            }
            block.variables.extend(variables(graph, node));

            let modules = std::iter::successors(Some(&node.module), |module| module.outer());
            let owners = modules.filter_map(|module| graph.get(&module.owner()?));
            pending.extend(owners.filter(|owner| matches!(owner.kind, Kind::Foreach)).map(|owner| &**owner));

            for reference in &node.dependencies {
                let Some(to) = graph.get(&reference.id) else { continue };
                match to.kind {
                    Kind::Argument | Kind::Export => pending.push(to),
                    Kind::Component(_)
                        if !to.provides_module_source()
                            && classify_reference(to, reference).names_other_export =>
                    {
                        block.inputs.insert(to.id.to_string());
                    }
                    _ => {}
                }
            }
        }
    }

    fn text(&self, block: &Block) -> String {
        let Some((text, masked)) = self.files.get(&**block.file()) else { return String::new() };
        let range = block.span().range();
        syntax::with_fixed_masks(
            text.get(range.clone()).unwrap_or_default(),
            masked.get(range).unwrap_or_default(),
        )
    }
}

/// Returns the environment variables that a node's own expressions read.
fn variables(graph: &Graph, node: &Node) -> Vec<String> {
    let mut pending: Vec<&Expr> = match node.kind {
        // The blocks of the template are nodes themselves.
        Kind::Foreach => node.block.body.attributes().map(|attribute| &attribute.value).collect(),
        _ => expressions(&node.block.body),
    };

    let mut names = Vec::new();
    while let Some(expression) = pending.pop() {
        if let ExprKind::Call(function, arguments) = &expression.kind
            && matches!(function.dotted_name().as_deref(), Some("sys.env" | "env"))
        {
            let scope = node.scope.scope_with(graph.available_exports_for(node));
            let name = arguments.first().and_then(|name| syntax::eval(name, &scope).ok());
            names.extend(name.as_ref().and_then(Value::as_str).map(str::to_owned));
        }
        pending.extend(expression.children());
    }
    names
}

fn expressions(body: &Body) -> Vec<&Expr> {
    let nested = body.blocks().flat_map(|block| expressions(&block.body));
    body.attributes().map(|attribute| &attribute.value).chain(nested).collect()
}
