//! A module provides the path prefix of its blocks' global IDs, and the outer scope of their expressions. The
//! root configuration, each custom component and each `foreach` item are modules.

use std::sync::Arc;

use syntax::ast::Block;
use syntax::{Scope, ToValue as _, Value};

use crate::source::Source;
use crate::source_map::SourceMap;

/// The variable that holds the directory of the configuration.
pub(crate) const MODULE_PATH: &str = "module_path";

/// A module.
#[derive(Clone, Debug)]
pub(crate) struct Module {
    /// The path, with segments joined by `/`. Empty for the root.
    path: Arc<str>,
    scope: Scope,
    instantiation: Option<Instantiation>,
    /// Whether the metrics of the module's components are exposed.
    pub exposes_metrics: bool,
    /// The component that fetched the module's content. Errors in content from a server do not prevent
    /// startup.
    pub origin: Option<Arc<str>>,
    /// Whether the module's values come from component exports, so that invalid values are not configuration
    /// errors.
    pub has_dynamic_values: bool,
    /// Locates the blocks of a converted configuration in the user's own files.
    pub source_map: Arc<SourceMap>,
}

/// The instantiation of a module.
#[derive(Clone, Debug)]
struct Instantiation {
    /// The block that instantiates the module.
    block: Arc<Block>,
    /// The block that defines the module's body.
    template: Arc<Block>,
    outer: Arc<Module>,
}

impl Module {
    /// Creates the root module.
    pub fn root(stdlib: &Scope, source: &Source) -> Self {
        let directory = source.directory().display().to_string();
        Self {
            path: "".into(),
            scope: in_directory(stdlib, &directory),
            instantiation: None,
            exposes_metrics: true,
            origin: None,
            has_dynamic_values: false,
            source_map: source.map().clone(),
        }
    }

    /// Creates the child module that `block` instantiates from `template`.
    pub fn child(
        self: &Arc<Self>,
        local_path: &str,
        block: &Arc<Block>,
        template: &Arc<Block>,
        scope: Scope,
    ) -> Self {
        let instantiation =
            Instantiation { block: block.clone(), template: template.clone(), outer: self.clone() };
        Self {
            path: self.global_id(local_path).into(),
            scope,
            instantiation: Some(instantiation),
            ..(**self).clone()
        }
    }

    /// Returns the parent module.
    pub fn outer(&self) -> Option<&Arc<Self>> {
        self.instantiation.as_ref().map(|instantiation| &instantiation.outer)
    }

    /// Returns a copy of this module with a different parent.
    pub fn with_parent(&self, outer: Arc<Self>) -> Self {
        let Some(instantiation) = &self.instantiation else { return self.clone() };
        let path = outer.global_id(instantiation.outer.local_id(&self.path)).into();
        Self { path, instantiation: Some(Instantiation { outer, ..instantiation.clone() }), ..self.clone() }
    }

    /// Creates the module for checking the body of an unused custom component.
    pub fn template(&self, block: &Block, scope: Scope) -> Self {
        Self {
            path: self.global_id(&block.id()).into(),
            scope,
            instantiation: None,
            exposes_metrics: false,
            origin: None,
            has_dynamic_values: false,
            source_map: self.source_map.clone(),
        }
    }

    /// Returns the module's ID in the API.
    pub fn id(&self) -> &str {
        &self.path
    }

    /// Returns the module's path in metric labels.
    pub fn label(&self) -> String {
        format!("/{}", self.path)
    }

    /// Returns the `controller_path` and `controller_id` labels of the controller's metrics.
    pub fn labels(&self) -> (String, String) {
        let (outer, own) = self.path.rsplit_once('/').unwrap_or(("", &self.path));
        (format!("/{outer}"), own.to_owned())
    }

    /// Converts a block's local ID to its global ID.
    pub fn global_id(&self, local_id: &str) -> String {
        if self.path.is_empty() { local_id.to_owned() } else { [&*self.path, "/", local_id].concat() }
    }

    /// Converts a block's global ID to its ID within this module.
    pub fn local_id<'a>(&self, global_id: &'a str) -> &'a str {
        let relative = global_id.strip_prefix(&*self.path).unwrap_or(global_id);
        relative.strip_prefix('/').unwrap_or(relative)
    }

    /// Returns the outer scope of the module's expressions.
    pub const fn scope(&self) -> &Scope {
        &self.scope
    }

    /// Iterates over the instantiating block and template of this module and its ancestors, innermost first.
    pub fn instantiations(&self) -> impl Iterator<Item = (&Arc<Block>, &Arc<Block>)> {
        std::iter::successors(self.instantiation.as_ref(), |instantiation| {
            instantiation.outer.instantiation.as_ref()
        })
        .map(|instantiation| (&instantiation.block, &instantiation.template))
    }

    /// Returns the ID of the instantiating block, or `None` for the root.
    pub fn owner(&self) -> Option<String> {
        self.instantiation
            .as_ref()
            .map(|instantiation| instantiation.outer.global_id(&instantiation.block.id()))
    }

    /// Describes where the module is instantiated, or returns `None` for the root.
    pub fn location(&self) -> Option<String> {
        let (block, _) = self.instantiations().next()?;
        Some(format!("in {}, {}:{}", self.path, block.file(), block.header_span().start))
    }

    /// Returns a child scope that contains the given values under their dotted names.
    pub fn scope_with<'a>(&self, values: impl IntoIterator<Item = (&'a str, Value)>) -> Scope {
        let mut scope = self.scope.child();
        let mut heads: Vec<&str> = Vec::new();
        for (name, value) in values {
            let path: Vec<&str> = name.split('.').collect();
            let head = path.first().copied().unwrap_or_default();
            // Keep the standard library's members that share their first name segment with the component.
            if !heads.contains(&head) {
                heads.push(head);
                if let Some(outer) = self.scope.lookup(head) {
                    scope.insert(head, outer.clone());
                }
            }
            scope.insert_path(&path, value);
        }
        scope
    }
}

/// Returns the scope for expressions in files in this directory.
pub(crate) fn in_directory(stdlib: &Scope, directory: &str) -> Scope {
    stdlib.child().with(MODULE_PATH, directory.to_value())
}

#[cfg(test)]
mod tests {
    use super::*;
    use syntax::Object;

    fn root() -> Arc<Module> {
        let library = Object::from_iter([("join", "function".to_value())]);
        let stdlib = Scope::new().with("string", Value::object(library));
        Arc::new(Module::root(&stdlib, &Source::text("t", "")))
    }

    #[test]
    fn scope_contains_exports_and_module_path() {
        let scope = root().scope_with([("a.b.one", 1_i64.to_value()), ("a.b.two", 2_i64.to_value())]);
        let b = scope.lookup("a").and_then(|a| a.to_object()?.get("b")?.to_object()).unwrap();
        assert_eq!(b.get("two"), Some(&2_i64.to_value()));
        assert_eq!(b.len(), 2);
        assert_eq!(scope.lookup(MODULE_PATH), Some(&".".to_value()));
    }

    #[test]
    fn shadowing_component_keeps_other_stdlib_members() {
        let scope = root().scope_with([("string.mine.a", 1_i64.to_value())]);
        let string = scope.lookup("string").and_then(Value::to_object).unwrap();
        assert_eq!(string.names().collect::<Vec<_>>(), ["join", "mine"]);
    }

    #[test]
    fn global_ids_are_prefixed_with_the_module_path() {
        let root = root();
        assert_eq!((root.global_id("a.b.c"), root.label()), ("a.b.c".to_owned(), "/".to_owned()));
        let (file, _) = syntax::parse("t.alloy", "declare \"m\" { }\n\nm \"x\" { }");
        let blocks: Vec<Arc<Block>> = file.body.blocks().cloned().map(Arc::new).collect();
        let child = root.child("m.x", &blocks[1], &blocks[0], Scope::new());
        assert_eq!(child.global_id("a.b.c"), "m.x/a.b.c");
        assert_eq!(child.local_id("m.x/a.b.c"), "a.b.c");
        assert_eq!(child.location().as_deref(), Some("in m.x, t.alloy:3:1"));
    }
}
