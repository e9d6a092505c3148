//! JMESPath Community (<https://jmespath.site>), with the behaviour of go-jmespath 1.1.1, which Alloy uses.

mod eval;
mod functions;
mod lexer;
mod operator;
mod parser;
#[cfg(test)]
mod tests;

use std::borrow::Cow;

use serde_json::Value as Json;

/// A compiled expression.
pub(super) struct Expression {
    root: parser::Node,
    invalid_call: Option<String>,
}

impl Expression {
    pub(super) fn compile(text: &str) -> Result<Self, String> {
        let parsed = lexer::tokenize(text).and_then(parser::parse);
        let (root, invalid_call) =
            parsed.map_err(|error| format!("invalid JMESPath expression {text:?}: {error}"))?;
        let invalid_call = invalid_call.map(|error| {
            format!("{text:?} extracts nothing because {error}; see https://jmespath.site for the functions")
        });
        Ok(Self { root, invalid_call })
    }

    /// Returns a warning if a function call always fails. Alloy loads such expressions.
    pub(super) fn into_warning(self) -> Option<String> {
        self.invalid_call
    }

    /// Evaluates the expression. Returns `None` on an error, such as an argument of the wrong type.
    pub(super) fn search(&self, document: &Json) -> Option<Json> {
        eval::Scope { root: document, variables: &[] }.eval(&self.root, document).map(Cow::into_owned)
    }
}
