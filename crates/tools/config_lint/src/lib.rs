//! Advice that needs knowledge of specific components and of the habits that users bring from other agents.
//!
//! A lint warns about a literal or a connection that is valid but cannot do what it was written for. It is
//! never an error, because configurations that load must keep loading. Lints read only the syntax tree,
//! so they also apply inside modules and in an editor.

mod collectors;
mod corrections;
mod expressions;
mod foreign_names;
mod relabel;
mod replica_label;
mod stages;
mod targets;
mod time_layout;
mod urls;
mod wiring;

use syntax::ast::{Block, Body, Expr, File};
use syntax::{Diagnostic, Diagnostics, Severity, Sources};

/// Returns the `diagnostics` of a validation, extended by the advice for all of its `sources`.
#[must_use]
pub fn review(mut diagnostics: Diagnostics, sources: &Sources) -> Diagnostics {
    let mut files = Vec::new();
    for (name, text) in sources.iter() {
        let (file, syntax_diagnostics) = syntax::parse(name, text);
        if !syntax_diagnostics.has_errors() {
            diagnostics = review_literals(diagnostics, &file);
            files.push(file);
        }
    }

    review_wiring(diagnostics, &Vec::from_iter(&files)).redacted(sources)
}

/// Like [`review`], for one file without syntax errors, whose components its `neighbors` may use. The caller
/// applies [`Diagnostics::redacted`].
#[must_use]
pub fn review_file(diagnostics: Diagnostics, file: &File, neighbors: &[&File]) -> Diagnostics {
    review_wiring(review_literals(diagnostics, file), &[neighbors, &[file]].concat())
}

fn review_wiring(diagnostics: Diagnostics, files: &[&File]) -> Diagnostics {
    // A misspelled reference would also make its component look unused.
    if diagnostics.has_errors() {
        return diagnostics;
    }

    let mut lints = wiring::lint(files);
    lints.truncate(MAX_LINTS);
    lints.retain(|lint| !diagnostics.iter().any(|found| have_same_cause(lint, found)));

    let mut diagnostics: Diagnostics = diagnostics.into_iter().chain(lints).collect();
    diagnostics.sort_by_position();
    diagnostics
}

fn review_literals(diagnostics: Diagnostics, file: &File) -> Diagnostics {
    let mut diagnostics: Vec<Diagnostic> = diagnostics.into_iter().collect();
    foreign_names::explain(&file.body, &mut diagnostics);
    corrections::explain(&file.body, &mut diagnostics);

    // One mistake gets one diagnostic. An error takes precedence over a lint, which in turn explains a
    // warning such as the one about an unset variable.
    let mut lints = lint(file);
    let is_error = |found: &Diagnostic| found.severity == Severity::Error;
    lints.retain(|lint| !diagnostics.iter().any(|found| is_error(found) && have_same_cause(lint, found)));
    diagnostics.retain(|found| is_error(found) || !lints.iter().any(|lint| have_same_cause(lint, found)));

    let mut diagnostics: Diagnostics = diagnostics.into_iter().chain(lints).collect();
    diagnostics.sort_by_position();
    diagnostics
}

/// The maximum number of lints for one file. It bounds the work of comparing them with other diagnostics.
const MAX_LINTS: usize = 1000;

/// Returns the warnings about the literals of a file.
#[must_use]
pub fn lint(file: &File) -> Vec<Diagnostic> {
    let mut warnings = Vec::new();
    lint_module(&file.body, &mut warnings);

    warnings.truncate(MAX_LINTS);
    warnings
}

fn have_same_cause(lint: &Diagnostic, other: &Diagnostic) -> bool {
    lint.file == other.file && (lint.span.overlaps(other.span) || lint.fix.is_some() && lint.fix == other.fix)
}

fn lint_module(body: &Body, warnings: &mut Vec<Diagnostic>) {
    replica_label::lint(body, warnings);

    for block in body.blocks() {
        match block.full_name().as_str() {
            "declare" | "foreach" | "template" => lint_module(&block.body, warnings),
            component => {
                targets::lint(component, block, warnings);
                collectors::lint(component, block, warnings);
                warnings.extend(urls::lint_scheme(component, block));
                urls::lint_otlp(component, block, warnings);
                lint_block(component, block, warnings);
            }
        }
    }
}

/// Lints a component's block, or a block that is nested in it.
fn lint_block(component: &str, block: &Block, warnings: &mut Vec<Diagnostic>) {
    expressions::lint(&block.body, warnings);
    relabel::lint_sequence(component, &block.body, warnings);

    for nested in block.body.blocks() {
        match nested.full_name().as_str() {
            "rule" | "metric_relabel_config" | "write_relabel_config" => {
                relabel::lint(component, nested, warnings)
            }
            "stage.regex" => warnings.extend(stages::lint_regex(nested)),
            "stage.timestamp" => time_layout::lint(nested, warnings),
            "endpoint" => warnings.extend(urls::lint(component, nested)),
            _ => {}
        }
        lint_block(component, nested, warnings);
    }
}

/// Returns a warning about an expression.
fn warning(expr: &Expr, message: impl Into<String>) -> Diagnostic {
    Diagnostic::warning(&expr.file, expr.span, message)
}

/// Returns the expression and the text of an attribute whose value is a string literal.
fn string_attribute<'a>(body: &'a Body, name: &str) -> Option<(&'a Expr, String)> {
    let value = &body.attribute(name)?.value;
    Some((value, value.string_literal()?))
}
