//! Component information for the HTTP API, in Alloy's JSON format. The application defines the routes.

pub(crate) mod evaluated;
mod redaction;

use std::collections::HashSet;
use std::io;
use std::sync::Arc;

use component::{Health, HealthCause, HealthState};
use jiff::Timestamp;
use serde_json::{Value as Json, json};
use syntax::{Diagnostic, Diagnostics, Statement, Value};

pub use self::evaluated::EvaluatedBlock;
pub(crate) use self::redaction::source_secrets;
use self::redaction::{Section, redact_body};
use crate::definition::Definition;
use crate::graph::{Graph, Node};
use crate::module::Module;
use crate::plan::{Dependency, Kind};
use crate::setting::REMOTE;

/// The summary of a component, as it appears in lists.
#[derive(Clone, Debug)]
pub struct ComponentInfo {
    /// The block name, such as `prometheus.scrape`.
    pub name: String,
    /// The global ID: the module path, `/`, the name and the label.
    pub id: String,
    /// The name and label, such as `prometheus.scrape.default`.
    pub local_id: String,
    /// The ID of the containing module, which is empty for the root.
    pub module_id: String,
    /// The block's label.
    pub label: Option<String>,
    /// The IDs of the modules that the component has created.
    pub modules: Vec<String>,
    /// The IDs of the components that this one references.
    pub references_to: Vec<String>,
    /// The IDs of the components that reference this one.
    pub referenced_by: Vec<String>,
    /// The IDs of the components that this one sends data to.
    pub data_flow_edges_to: Vec<String>,
    /// The IDs of the components whose receivers this one holds, across module boundaries.
    pub receivers: Vec<String>,
    /// The worst of the evaluation, run loop and self-reported health.
    pub health: Health,
    /// The file and line of the block.
    pub location: String,
    /// Whether the component supports live debugging.
    pub live_debugging: bool,
    /// Whether it exports a receiver.
    pub has_receiver: bool,
}

/// The full details of a component.
#[derive(Clone, Debug)]
pub struct ComponentDetail {
    /// The summary.
    pub info: ComponentInfo,
    /// The last good arguments with secrets redacted. Empty if there are none yet.
    pub arguments: Vec<Statement>,
    /// The exports. Empty until the component has been built.
    pub exports: Vec<Statement>,
    /// The component's debug info.
    pub debug_info: Vec<Statement>,
    /// The block's source text, with each byte of a secret replaced by `x`.
    pub original: String,
    /// The definition, if this is a custom component.
    pub definition: Option<Definition>,
    /// Notes and warnings about the parts of the block that have no effect.
    pub notices: Diagnostics,
}

impl ComponentInfo {
    pub(crate) fn from_node(graph: &Graph, node: &Node) -> Self {
        let owners = references(graph, node)
            .into_iter()
            .filter_map(|dependency| Some(owner(graph, &dependency.id)?.id.to_string()));
        Self {
            name: node.block.full_name(),
            id: node.id.to_string(),
            local_id: node.local_id().to_owned(),
            module_id: node.module.id().to_owned(),
            label: node.block.label().map(str::to_owned),
            modules: modules(graph, node),
            references_to: deduplicate(owners),
            referenced_by: deduplicate(
                dependents_of(graph, node)
                    .map(|(dependent, _)| enclosing_node(graph, dependent, &node.module).id.to_string()),
            ),
            data_flow_edges_to: data_flow(graph, node),
            receivers: receivers(graph, node),
            health: health_of(graph, node),
            location: location(node, &node.block),
            live_debugging: node.live.control().is_some_and(|control| control.tap().is_supported()),
            has_receiver: has_receiver(node),
        }
    }

    /// Returns the JSON for Alloy's list API, which omits arguments, exports and debug info.
    #[must_use]
    pub fn to_json(&self) -> Json {
        self.to_json_with_original("")
    }

    fn to_json_with_original(&self, original: &str) -> Json {
        let mut object = json!({
            "name": self.name,
            "type": "block",
            "localID": self.local_id,
            "moduleID": self.module_id,
            "referencesTo": self.local_ids(&self.references_to),
            "referencedBy": self.local_ids(&self.referenced_by),
            "dataFlowEdgesTo": self.local_ids(&self.data_flow_edges_to),
            "health": health(&self.health),
            "original": original,
            "arguments": [],
            "exports": [],
            "debugInfo": [],
            "liveDebuggingEnabled": self.live_debugging,
        });
        let Some(fields) = object.as_object_mut() else { return object };
        if let Some(label) = &self.label {
            fields.insert("label".to_owned(), json!(label));
        }
        if !self.modules.is_empty() {
            fields.insert("createdModuleIDs".to_owned(), json!(self.modules));
        }
        object
    }

    /// Converts global IDs to IDs relative to this component's module.
    fn local_ids<'a>(&self, ids: &'a [String]) -> Vec<&'a str> {
        let local_ids =
            |id: &'a String| id.strip_prefix(&self.module_id).unwrap_or(id).trim_start_matches('/');
        ids.iter().map(local_ids).collect()
    }
}

impl ComponentDetail {
    pub(crate) async fn from_node(graph: &Graph, node: &Node) -> Self {
        let debug_info = match node.live.control() {
            Some(control) => control.debug_info().await,
            None => Vec::new(),
        };
        Self {
            info: ComponentInfo::from_node(graph, node),
            arguments: node
                .live
                .arguments()
                .map(|arguments| redact_body(graph, node, Section::Arguments, arguments.to_body()))
                .unwrap_or_default(),
            exports: exports(graph, node)
                .map(|exports| redact_body(graph, node, Section::Exports, statements(exports)))
                .unwrap_or_default(),
            debug_info: redact_body(graph, node, Section::DebugInfo, debug_info),
            original: original(graph, node),
            definition: Definition::for_node(graph, node),
            notices: node.kind.check_effects(&node.block),
        }
    }

    /// Returns the JSON for Alloy's component detail API.
    #[must_use]
    pub fn to_json(&self) -> Json {
        let mut object = self.to_json_without_bodies();
        for (name, body) in self.bodies() {
            object[name] = syntax::json::statements(body);
        }
        object
    }

    /// Writes the JSON of [`Self::to_json`] without building the bodies in memory.
    ///
    /// # Errors
    /// Fails if `writer` fails.
    pub fn write_json(&self, writer: &mut impl io::Write) -> io::Result<()> {
        let object = self.to_json_without_bodies();
        for (index, (name, field)) in object.as_object().into_iter().flatten().enumerate() {
            write!(writer, "{}\"{name}\":", if index == 0 { '{' } else { ',' })?;
            match self.bodies().into_iter().find(|(body_name, _)| *body_name == name.as_str()) {
                Some((_, body)) => syntax::json::write_statements(writer, body)?,
                None => serde_json::to_writer(&mut *writer, field)?,
            }
        }
        writer.write_all(b"}")
    }

    fn bodies(&self) -> [(&'static str, &[Statement]); 3] {
        [
            ("arguments", self.arguments.as_slice()),
            ("exports", self.exports.as_slice()),
            ("debugInfo", self.debug_info.as_slice()),
        ]
    }

    fn to_json_without_bodies(&self) -> Json {
        let mut object = self.info.to_json_with_original(&self.original);
        if let Some(Definition { location, import, version }) = &self.definition {
            object["definition"] = json!({ "place": location, "import": import, "version": version });
        }
        if !self.notices.is_empty() {
            object["notices"] = self.notices.iter().map(diagnostic_json).collect();
        }
        object
    }
}

/// Returns the JSON of a diagnostic, for `collector validate` and the component detail API.
#[must_use]
pub fn diagnostic_json(diagnostic: &Diagnostic) -> Json {
    let start = diagnostic.start();
    json!({
        "severity": diagnostic.severity.as_str(),
        "file": &*diagnostic.file,
        "line": start.line,
        "column": start.column,
        "message": diagnostic.message,
        "help": diagnostic.help,
    })
}

/// Returns the file and line of a node's block.
pub(crate) fn location(node: &Node, block: &syntax::ast::Block) -> String {
    let (file, line) = (block.file(), block.header_span().start.line);
    let (file, line) = node.module.source_map.locate(file, line).unwrap_or_else(|| (file.clone(), line));

    format!("{file}:{line}")
}

fn original(graph: &Graph, node: &Node) -> String {
    let (file, span) = (node.block.file(), node.block.span());
    let Some(text) = graph.sources.get(file) else { return String::new() };
    let secrets = graph.secrets.get(file).map_or(&[][..], Vec::as_slice);
    let redacted = syntax::redacted(text, secrets);

    let block = text.get(span.range()).unwrap_or_default();
    syntax::with_fixed_masks(block, redacted.get(span.range()).unwrap_or_default())
}

fn health(health: &Health) -> Json {
    let time = |timestamp| Timestamp::try_from(timestamp).unwrap_or_default().to_string();
    let (updated, since) = (time(health.updated), time(health.since));
    json!({ "state": health.state.as_str(), "message": health.message, "updatedTime": updated, "since": since })
}

fn statements(exports: Value) -> Vec<Statement> {
    let fields = exports.to_object().unwrap_or_default();
    fields.iter().map(|(name, value)| Statement::attribute(&**name, value.clone())).collect()
}

/// Returns the node that represents `id` in lists. A module export is represented by its custom component,
/// and a module argument by nothing.
fn owner<'a>(graph: &'a Graph, id: &str) -> Option<&'a Arc<Node>> {
    let node = graph.get(id)?;
    match node.kind {
        Kind::Export => graph.get(&node.module.owner()?),
        _ => Some(node).filter(|node| node.kind.is_listed()),
    }
}

/// Returns the nodes that provide this node's exports.
fn exporting_nodes<'a>(graph: &'a Graph, node: &'a Node) -> Vec<&'a Node> {
    match node.kind {
        Kind::Custom => {
            let own = graph.descendants(&node.id).filter(|inner| inner.module.id() == &*node.id);
            own.filter(|inner| matches!(inner.kind, Kind::Export)).map(|inner| &**inner).collect()
        }
        _ => vec![node],
    }
}

/// Iterates over the dependants of a node, each with the exporting node that it references.
fn dependents_of<'a>(graph: &'a Graph, node: &'a Node) -> impl Iterator<Item = (&'a Arc<Node>, &'a Node)> {
    exporting_nodes(graph, node).into_iter().flat_map(|exporter| {
        let dependents = exporter.dependents.iter().filter_map(|id| graph.get(id));
        dependents.filter(|dependent| dependent.kind.is_listed()).map(move |dependent| (dependent, exporter))
    })
}

/// Returns the block that represents `inner` in an enclosing module. Edges into a module end at its block.
fn enclosing_node<'a>(graph: &'a Graph, mut inner: &'a Arc<Node>, module: &Module) -> &'a Arc<Node> {
    while inner.module.id() != module.id() {
        let Some(owner) = inner.module.owner().and_then(|owner| graph.get(&owner)) else { break };
        inner = owner;
    }
    inner
}

/// Returns a node's dependencies. For a `foreach`, they include those of its items on outside blocks.
fn references<'a>(graph: &'a Graph, node: &'a Node) -> Vec<&'a Dependency> {
    let mut dependencies: Vec<&Dependency> = node.dependencies.iter().collect();
    if matches!(node.kind, Kind::Foreach) {
        let inner = graph.descendants(&node.id).flat_map(|inner| &inner.dependencies);
        dependencies.extend(
            inner.filter(|to| !to.id.strip_prefix(&*node.id).is_some_and(|rest| rest.starts_with('/'))),
        );
    }
    dependencies
}

fn deduplicate(ids: impl Iterator<Item = String>) -> Vec<String> {
    let mut seen = HashSet::new();
    ids.filter(|id| seen.insert(id.clone())).collect()
}

/// Returns a node's exports, collecting those of a custom component from its `export` blocks.
fn exports(graph: &Graph, node: &Node) -> Option<Value> {
    if !matches!(node.kind, Kind::Custom) {
        return node.live.exports();
    }
    let exports = exporting_nodes(graph, node).into_iter();
    let exports = exports.filter_map(|inner| Some((inner.block.label()?, inner.live.exports()?)));
    Some(Value::object(exports.collect()))
}

/// Returns the health of a node itself. A component that the memory budget restricts is at least degraded.
fn own_health(node: &Node) -> Health {
    let health = node.live.health();
    let budget = memory::budget();
    let Some((restriction, since)) = budget.restriction_of(&node.id) else { return health };

    let cause = format!("{restriction} for lack of memory: {}", budget.describe_usage());
    let mut message = format!("{cause}; {}", health.message);
    if !message.contains(memory::REMEDY) {
        message = format!("{message}; {}", memory::REMEDY);
    }

    match health.state {
        HealthState::Healthy => Health { message, is_degraded: true, since, ..health },
        _ => Health { message, ..health },
    }
}

/// Returns a node's health. For a custom component or `foreach`, this includes the health of its contents.
pub(crate) fn health_of(graph: &Graph, node: &Node) -> Health {
    let own = own_health(node);
    if !matches!(node.kind, Kind::Custom | Kind::Foreach) {
        return own;
    }
    let inner_health = graph.descendants(&node.id).map(|inner| {
        let health = inner.live.health();
        Health {
            message: format!("{}: {}", inner.id, health.message),
            cause: HealthCause::NestedComponent,
            ..health
        }
    });
    inner_health.filter(|health| health.state != HealthState::Healthy).fold(own, Health::worst)
}

/// Returns the IDs of the modules that a node has created.
fn modules(graph: &Graph, node: &Node) -> Vec<String> {
    match node.kind {
        Kind::Custom => vec![node.id.to_string()],
        Kind::Component(registration) if registration.name == REMOTE => vec![REMOTE.to_owned()],
        Kind::Foreach => {
            let item_module_id = |inner: &Arc<Node>| {
                let (item, _) = inner.id.get(node.id.len() + 1..)?.split_once('/')?;
                Some(format!("{}/{item}", node.id))
            };
            deduplicate(graph.descendants(&node.id).filter_map(item_module_id))
        }
        _ => Vec::new(),
    }
}

/// Returns the components that a node sends data to. Data flows along a reference to a receiver, and in the
/// opposite direction for any other reference.
fn data_flow(graph: &Graph, node: &Node) -> Vec<String> {
    let references = references(graph, node);
    let to_receivers = references
        .iter()
        .filter(|to| graph.get(&to.id).is_some_and(|to_node| classify_reference(to_node, to).names_receiver));
    let to_receivers = to_receivers.filter_map(|to| Some(owner(graph, &to.id)?.id.to_string()));
    let to_dependents = dependents_of(graph, node).filter(|(dependent, exporter)| {
        let reference = dependent.dependencies.iter().find(|dependency| dependency.id == exporter.id);
        reference.is_some_and(|reference| classify_reference(exporter, reference).names_other_export)
    });
    let to_dependents =
        to_dependents.map(|(dependent, _)| enclosing_node(graph, dependent, &node.module).id.to_string());
    deduplicate(to_receivers.chain(to_dependents))
}

/// Returns the components whose receivers a node holds, following module arguments and exports.
fn receivers(graph: &Graph, node: &Node) -> Vec<String> {
    let (mut receiver_ids, mut visited) = (Vec::new(), HashSet::new());
    let mut pending: Vec<&Dependency> = node.dependencies.iter().collect();
    while let Some(reference) = pending.pop() {
        let Some(to) = graph.get(&reference.id) else { continue };
        match to.kind {
            Kind::Argument | Kind::Export if visited.insert(&to.id) => pending.extend(&to.dependencies),
            Kind::Component(_) if classify_reference(to, reference).names_receiver => {
                receiver_ids.push(to.id.to_string())
            }
            _ => {}
        }
    }
    deduplicate(receiver_ids.into_iter())
}

/// The kinds of exports that the references to a node name.
struct ReferencedExports {
    names_receiver: bool,
    names_other_export: bool,
}

/// Returns which kinds of exports of `node` a dependency refers to.
fn classify_reference(node: &Node, reference: &Dependency) -> ReferencedExports {
    let exports = node.live.exports().unwrap_or_default();
    let contains_receiver =
        |fields: &Vec<String>| field(&exports, fields).is_some_and(|value| value.is_sink());
    let receivers = reference.fields.iter().filter(|fields| contains_receiver(fields)).count();
    ReferencedExports {
        names_receiver: receivers > 0,
        names_other_export: receivers < reference.fields.len(),
    }
}

/// Whether these exports contain a receiver.
fn contains_receiver(exports: &Value) -> bool {
    exports.is_sink()
        || exports.to_object().is_some_and(|fields| fields.iter().any(|(_, value)| contains_receiver(value)))
}

pub(crate) fn has_receiver(node: &Node) -> bool {
    node.live.exports().as_ref().is_some_and(contains_receiver)
}

fn field(value: &Value, fields: &[String]) -> Option<Value> {
    fields.iter().try_fold(value.clone(), |value, name| value.to_object()?.get(name).cloned())
}
