//! The formatter. It has three steps: `walk` turns the tree into pieces of text and
//! whitespace, `weave` inserts the comments, and `align` aligns the columns.

mod align;
mod expression;
mod pieces;
mod walk;
mod weave;

use crate::ast::Expr;
use crate::diagnostics::Diagnostics;
use walk::Walker;

/// Formats source text with tab indentation, aligned `=` and trailing comments, and one final newline. Syntax
/// that Alloy rejects (`#` comments, single quotes) is rewritten to its portable form. All other literals are
/// unchanged.
///
/// # Errors
/// Returns the diagnostics if the text does not parse. Warnings alone do not fail.
pub fn format(file_name: &str, source: &str) -> Result<String, Diagnostics> {
    let (file, diagnostics) = crate::parse(file_name, source);
    if diagnostics.has_errors() {
        return Err(diagnostics);
    }
    let pieces = Walker::file(&file);
    let rows = weave::weave(pieces, &file.comments);
    let mut text = align::align(rows);
    let length = text.trim_end_matches('\n').len();
    text.truncate(length);
    text.push('\n');
    Ok(text)
}

/// Returns an expression's text without its comments. Secrets are not masked.
#[must_use]
pub fn expression_text(expr: &Expr) -> String {
    let rows = weave::weave(Walker::standalone_expression(expr), &[]);
    align::align(rows).trim_end().to_owned()
}
