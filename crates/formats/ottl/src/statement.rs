//! Statements: an editor call with an optional condition.

use otlp::Entry;

use crate::condition::Test;
use crate::context::Context;
use crate::error::{Error, Fault, RunError};
use crate::expression::Compiler;
use crate::functions::{Arguments, Does, Row};
use crate::parser;
use crate::place::View;
use crate::scratch::Scratch;

/// A compiled statement, which edits each record that meets its condition.
#[derive(Debug)]
pub struct Statement {
    row: &'static Row,
    arguments: Arguments,
    condition: Test,
}

impl Statement {
    /// Parses a statement, such as `set(attributes["a"], 1) where name == "b"`.
    ///
    /// # Errors
    /// Returns an error if the statement is invalid or uses a name that the context does not define.
    pub fn parse(text: &str, context: Context) -> Result<Self, Error> {
        Self::compile(text, context).map_err(|fault| fault.in_text(text))
    }

    fn compile(text: &str, context: Context) -> Result<Self, Fault> {
        let tree = parser::statement(text)?;
        let compiler = Compiler { context };
        let row = compiler.function(&tree.edit)?;
        let arguments = Arguments::compile(row, &tree.edit, compiler)?;
        let condition = match &tree.condition {
            Some(condition) => Test::compile(condition, compiler)?,
            None => Test::Fixed(true),
        };
        Ok(Self { row, arguments, condition })
    }

    /// Runs the statement on a record and returns whether its condition was met.
    ///
    /// # Errors
    /// Returns an error if a function, an arithmetic operation or a conversion fails. The record is then
    /// unchanged.
    pub fn run(&self, entry: &mut Entry<'_>, scratch: &mut Scratch) -> Result<bool, RunError> {
        let Does::Edit(function) = self.row.does else { return Err("this function is not an editor".into()) };
        if !self.condition.holds(View { entry, scratch })? {
            return Ok(false);
        }
        function(&self.arguments, entry, scratch)?;
        Ok(true)
    }
}
