//! The values that the expressions of one module instance have before the configuration runs.

use std::collections::{BTreeSet, HashSet};
use std::rc::Rc;

use anyhow::{Context as _, Result};
use syntax::ast::{Block, Expr};
use syntax::{FromValue as _, Reference, Scope, Value};

use super::parsed::{InstanceKey, ParsedModule, Source};
use crate::edit::blocks;
use crate::fetch::{DOCUMENT_READERS, Fetcher};
use crate::is_connection_setting;

/// The configuration itself, an imported module, a custom component or an item of `foreach`.
#[derive(Clone)]
pub(super) struct Instance<'a> {
    /// The module whose text contains the instance's blocks.
    pub(super) module: Rc<ParsedModule>,
    /// The IDs of the imports, `declare` and `foreach` blocks around them, each followed by `/`.
    pub(super) path: String,
    /// The number of enclosing instances.
    pub(super) depth: usize,
    /// The standard library, and the known arguments and variables.
    scope: Scope,
    /// The variables of the enclosing `foreach` blocks.
    variables: Vec<String>,
    /// The variables, and the arguments as `argument.NAME`, that depend on a component.
    unknown: HashSet<String>,
    /// The visible [`DOCUMENT_READERS`], innermost last.
    documents: Vec<&'a Block>,
}

impl<'a> Instance<'a> {
    pub(super) fn of_module(module: &Rc<ParsedModule>, path: String, depth: usize) -> Self {
        Self {
            module: module.clone(),
            path,
            depth,
            scope: module.scope().clone(),
            variables: Vec::new(),
            unknown: HashSet::new(),
            documents: Vec::new(),
        }
    }

    /// Adds the arguments that the block `call` of the instance `caller` passes to `declare`.
    pub(super) fn with_arguments(mut self, declare: &Block, call: &Block, caller: &Instance<'_>) -> Self {
        for argument in blocks(declare, "argument") {
            let name = argument.label().unwrap_or_default();
            let value = match (call.body.attribute(name), argument.body.attribute("default")) {
                (Some(passed), _) => caller.constant(&passed.value),
                (None, Some(default)) => self.constant(&default.value),
                (None, None) => Some(Value::Null),
            };

            match value {
                Some(value) => self.scope.insert_path(&["argument", name, "value"], value),
                None => drop(self.unknown.insert(format!("argument.{name}"))),
            }
        }
        self
    }

    /// Makes the documents among these blocks visible.
    pub(super) fn with_documents(mut self, blocks: &[&'a Block]) -> Self {
        self.documents
            .extend(blocks.iter().filter(|block| DOCUMENT_READERS.contains(&block.full_name().as_str())));
        self
    }

    /// Returns an instance for each item of a `foreach`, or one without a value if the items are unknown.
    pub(super) fn items(&self, foreach: &Block) -> Vec<Self> {
        let variable = self.attribute(foreach, "var").and_then(|name| String::from_value(&name).ok());
        let variable = variable.unwrap_or_default();
        let values =
            self.attribute(foreach, "collection").and_then(|items| Vec::<Value>::from_value(&items).ok());

        let mut item = self.clone();
        item.path = format!("{}{}/", self.path, foreach.id());
        item.depth += 1;
        item.variables.push(variable.clone());

        let Some(values) = values else {
            item.unknown.insert(variable);
            return vec![item];
        };
        item.unknown.remove(&variable);
        let with_value =
            |value| Self { scope: item.scope.clone().with(variable.as_str(), value), ..item.clone() };
        values.into_iter().map(with_value).collect()
    }

    /// Returns the scope for an import, with the documents that it refers to. Returns `None`, without reading
    /// any, if it depends on another component.
    pub(super) fn scope_for(&self, import: &Block, fetcher: &Fetcher) -> Result<Option<Scope>> {
        let documents = self.documents_for(import);
        let readers = documents.iter().copied().chain([import]);
        let mut references = readers.flat_map(|block| syntax::references_in_body(&block.body));
        if !references.all(|reference| self.is_known(&reference) || self.document(&reference).is_some()) {
            return Ok(None);
        }

        let mut scope = self.scope.clone();
        for document in documents {
            let id = document.id();
            let exports = fetcher.document(document, &scope).with_context(|| id.clone())?;
            scope.insert_path(&Vec::from_iter(id.split('.')), exports);
        }
        Ok(Some(scope))
    }

    /// Records what an import or a `local.file` reads in this instance.
    pub(super) fn record(&self, block: &Block, source: Source) {
        self.module.record(block, source, self.key(block));
    }

    /// Records the path of a `local.file`.
    pub(super) fn record_file(&self, file: &Block) {
        let path = self.attribute(file, "filename").and_then(|path| String::from_value(&path).ok());
        self.record(file, path.map_or(Source::Unknown, Source::File));
    }

    /// Returns the key that distinguishes this instance from those in which the block reads something else.
    fn key(&self, block: &Block) -> Option<InstanceKey> {
        // The key is written to the configuration, so it omits credentials, also those in nested blocks.
        let readers = self.documents_for(block).into_iter().chain([block]);
        let attributes = readers.flat_map(|block| block.body.attributes());
        let attributes = attributes.filter(|attribute| {
            !is_connection_setting(&attribute.name.name) && &*attribute.name.name != "headers"
        });

        let references = attributes.flat_map(|attribute| syntax::references(&attribute.value));
        let inputs: BTreeSet<String> = references
            .filter(|reference| self.input_name(reference).is_some())
            .map(|reference| reference.dotted())
            .collect();
        if inputs.is_empty() {
            return None;
        }

        let format = vec!["%v"; inputs.len()].join(" ");
        let expression = format!("string.format({format:?}, {})", Vec::from_iter(inputs).join(", "));
        let (parsed, _) = syntax::parse("key", &format!("key = {expression}"));
        let value = self.constant(&parsed.body.attribute("key")?.value)?;

        Some(InstanceKey { expression, value: value.as_str()?.to_owned() })
    }

    /// Returns the documents that a block depends on, each after its own dependencies.
    fn documents_for(&self, block: &Block) -> Vec<&'a Block> {
        let mut ordered = Vec::new();
        self.add_documents(block, &mut HashSet::new(), &mut ordered);
        ordered
    }

    fn add_documents(&self, block: &Block, visited: &mut HashSet<String>, ordered: &mut Vec<&'a Block>) {
        for reference in syntax::references_in_body(&block.body) {
            if let Some(document) = self.document(&reference).filter(|document| visited.insert(document.id()))
            {
                self.add_documents(document, visited, ordered);
                ordered.push(document);
            }
        }
    }

    fn document(&self, reference: &Reference) -> Option<&'a Block> {
        let name = reference.dotted();
        self.documents.iter().copied().rfind(|document| name.starts_with(&(document.id() + ".")))
    }

    fn attribute(&self, block: &Block, name: &str) -> Option<Value> {
        self.constant(&block.body.attribute(name)?.value)
    }

    /// Evaluates an expression that depends on no component.
    fn constant(&self, expr: &Expr) -> Option<Value> {
        let is_constant = syntax::references(expr).iter().all(|reference| self.is_known(reference));
        is_constant.then(|| syntax::eval(expr, &self.scope).ok()).flatten()
    }

    fn is_known(&self, reference: &Reference) -> bool {
        match self.input_name(reference) {
            Some(name) => !self.unknown.contains(&name),
            None => reference
                .path
                .first()
                .is_some_and(|(head, _)| head == "module_path" || syntax::stdlib::is_name(head)),
        }
    }

    /// Returns the name of the argument or variable that a reference starts with, as in `unknown`.
    fn input_name(&self, reference: &Reference) -> Option<String> {
        match reference.path.as_slice() {
            [(head, _), ..] if self.variables.contains(head) => Some(head.clone()),
            [(head, _), (name, _), ..] if head == "argument" => Some(format!("argument.{name}")),
            _ => None,
        }
    }
}
