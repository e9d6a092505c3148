//! Determines the arguments of a custom component before it runs, because its settings can depend on them.

use syntax::ast::Block;
use syntax::{Scope, Value};

/// A block that may instantiate a definition.
#[derive(Clone)]
pub(crate) struct Caller<'a> {
    /// The block's name, without the namespaces of the imports that have been entered.
    name: String,
    block: &'a Block,
    scope: Scope,
}

impl<'a> Caller<'a> {
    /// Returns these blocks, and those in their definitions and templates.
    pub(crate) fn all(blocks: &[&'a Block], scope: &Scope) -> Vec<Self> {
        let mut callers = Vec::new();

        for block in blocks {
            let name = block.full_name();
            let nested = Vec::from_iter(block.body.blocks());
            match name.as_str() {
                "declare" => {
                    let siblings = blocks.iter().map(|block| Self::new(block, scope));
                    callers.extend(Self::all(&nested, &scope_of(block, &Vec::from_iter(siblings), scope)));
                }
                "foreach" | "template" => callers.extend(Self::all(&nested, scope)),
                _ => callers.push(Self::new(block, scope)),
            }
        }
        callers
    }

    fn new(block: &'a Block, scope: &Scope) -> Self {
        Self { name: block.full_name(), block, scope: scope.clone() }
    }

    /// Returns the caller as an imported module sees it, if it uses that module.
    pub(crate) fn enter(&self, import: &Block) -> Option<Self> {
        let name = self.name.strip_prefix(import.label()?)?.strip_prefix('.')?;
        Some(Self { name: name.to_owned(), ..self.clone() })
    }

    fn calls(&self, declare: &Block) -> bool {
        declare.label() == Some(self.name.as_str())
    }

    fn value(&self, argument: &Block, defaults: &Scope) -> Option<Value> {
        match self.block.body.attribute(argument.label()?) {
            Some(attribute) => syntax::eval(&attribute.value, &self.scope).ok(),
            None => syntax::eval(&argument.body.attribute("default")?.value, defaults).ok(),
        }
    }
}

/// Returns the scope inside a definition, with the arguments that are the same constant in all instances.
pub(crate) fn scope_of(declare: &Block, callers: &[Caller<'_>], outer: &Scope) -> Scope {
    let mut scope = outer.clone();
    scope.insert("argument", Value::Null);

    for argument in crate::edit::blocks(declare, "argument") {
        let instances = callers.iter().filter(|caller| caller.calls(declare));
        let mut values = instances.map(|caller| caller.value(argument, outer));

        if let Some(Some(first)) = values.next()
            && values.all(|value| value.as_ref() == Some(&first))
        {
            scope.insert_path(&["argument", argument.label().unwrap_or_default(), "value"], first);
        }
    }
    scope
}
