//! Statements: an editor call with an optional condition.

use otlp::Entry;

use crate::condition::Predicate;
use crate::context::Context;
use crate::error::{CompileError, Error, RunError};
use crate::expression::Compiler;
use crate::functions::{Arguments, FunctionDef, Implementation};
use crate::parser;
use crate::path::EvalContext;
use crate::scratch::Scratch;
use crate::tree::NodeKind;

/// A compiled statement, which edits each record that meets its condition.
#[derive(Debug)]
pub struct Statement {
    definition: &'static FunctionDef,
    arguments: Arguments,
    condition: Predicate,
}

impl Statement {
    /// Parses a statement, such as `set(attributes["a"], 1) where name == "b"`.
    ///
    /// # Errors
    /// Returns an error if the statement is invalid or uses a name that the context does not define.
    pub fn parse(text: &str, context: Context) -> Result<Self, Error> {
        Self::compile(text, context).map_err(|error| error.in_text(text))
    }

    /// Returns the key and the value if `text` sets an entry to a string without a condition, as
    /// `set(attributes["site"], "a")` does.
    #[must_use]
    pub fn constant_assignment(text: &str) -> Option<(String, String)> {
        let statement = parser::statement(text).ok().filter(|statement| statement.condition.is_none())?;
        let ("set", [target, value]) = (&*statement.edit.name, &*statement.edit.arguments) else {
            return None;
        };
        let NodeKind::Path(path) = &target.value.kind else { return None };

        match (&path.fields.last()?.keys.last()?.kind, &value.value.kind) {
            (NodeKind::Text(key), NodeKind::Text(value)) => Some((key.clone(), value.clone())),
            _ => None,
        }
    }

    fn compile(text: &str, context: Context) -> Result<Self, CompileError> {
        let tree = parser::statement(text)?;
        let compiler = Compiler { context };
        let definition = compiler.function(&tree.edit)?;
        let arguments = Arguments::compile(definition, &tree.edit, compiler)?;
        let condition = match &tree.condition {
            Some(condition) => Predicate::compile(condition, compiler)?,
            None => Predicate::Constant(true),
        };
        Ok(Self { definition, arguments, condition })
    }

    /// Runs the statement on a record and returns whether its condition was met.
    ///
    /// # Errors
    /// Returns an error if a function, an arithmetic operation or a conversion fails. The record is then
    /// unchanged.
    pub fn run(&self, entry: &mut Entry<'_>, scratch: &mut Scratch) -> Result<bool, RunError> {
        let Implementation::Editor(function) = self.definition.implementation else {
            return Err("this function is not an editor".into());
        };
        if !self.condition.evaluate(EvalContext { entry, scratch })? {
            return Ok(false);
        }
        function(&self.arguments, entry, scratch)?;
        Ok(true)
    }
}
