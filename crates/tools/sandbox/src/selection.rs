//! An attribute whose value differs between the instances of a module, written as `["a", "b"][INDEX]`.
//!
//! Every possible value is a literal, so it can be rewritten before the index is known.

use syntax::ast::{Block, Expr, ExprKind};
use syntax::{OptionalSecret, quoted};

use crate::modules::Location;

/// The possible values of a string attribute.
pub(crate) struct Selection {
    /// The values. Never empty.
    pub(crate) values: Vec<String>,
    /// The expression that selects one, or `None` if there is only one.
    pub(crate) index: Option<String>,
}

impl Selection {
    pub(crate) fn constant(value: String) -> Self {
        Self { values: vec![value], index: None }
    }

    /// Reads an attribute. Returns `None` if it is neither a selection nor a constant.
    pub(crate) fn of(block: &Block, name: &str, location: &Location<'_>) -> Option<Self> {
        if let ExprKind::Index(list, index) = &block.body.attribute(name)?.value.kind
            && let ExprKind::Array(items) = &list.kind
            && !items.is_empty()
            && let Some(values) = items.iter().map(Expr::string_literal).collect()
        {
            return Some(Self { values, index: Some(location.text[index.span.range()].to_owned()) });
        }

        let value: OptionalSecret = location.constant(block, name)?;
        Some(Self::constant(value.expose().to_owned()))
    }

    /// Returns the expression.
    pub(crate) fn render(&self) -> String {
        let values = Vec::from_iter(self.values.iter().map(|value| quoted(value))).join(", ");

        match &self.index {
            Some(index) => format!("[{values}][{index}]"),
            None => values,
        }
    }

    /// Returns the `import.string` block that has this content and replaces `import`.
    pub(crate) fn render_import(&self, import: &Block) -> String {
        let label = quoted(import.label().unwrap_or_default());
        format!("import.string {label} {{\ncontent = {}\n}}", self.render())
    }
}
