//! Warns about a misspelled special label, such as `__metric_path__`, that a rule or a target sets.

use std::collections::HashSet;

use syntax::ast::{Body, Expr, ExprKind};
use syntax::{Diagnostic, Span, quoted};

use super::{Component, Module};
use crate::string_attribute;

/// The labels that control a scrape, a log source or a writer.
const SPECIAL_LABELS: [&str; 9] = [
    "__address__",
    "__metrics_path__",
    "__name__",
    "__path__",
    "__path_exclude__",
    "__scheme__",
    "__scrape_interval__",
    "__scrape_timeout__",
    "__tenant_id__",
];

pub(super) fn lint(module: &Module<'_>, warnings: &mut Vec<Diagnostic>) {
    let mut mentioned = None;

    for component in &module.components {
        for (name, span) in written_labels(component) {
            let Some(intended) = intended_label(&name) else { continue };

            // A label that something reads is a temporary one, whatever its name.
            if mentioned.get_or_insert_with(|| mentioned_names(module)).contains(&name) {
                continue;
            }

            let message = format!("`{name}` is not a special label, and nothing reads it");
            let finding = Diagnostic::warning(component.block.file(), span, message);
            warnings.push(finding.with_replacement(span, Some(&quoted(intended))));
        }
    }
}

/// Returns the labels that the rules and the literal targets of a component set.
fn written_labels(component: &Component<'_>) -> Vec<(String, Span)> {
    // A custom component may read any label of its arguments.
    if !component.is_one_of(&["discovery.", "local.", "loki.", "prometheus."]) {
        return Vec::new();
    }

    let targets = component.nested("rule").filter_map(|rule| string_attribute(&rule.body, "target_label"));
    let mut labels: Vec<_> = targets.map(|(expr, name)| (name, expr.span)).collect();

    let lists = ["path_targets", "targets"].into_iter().filter_map(|name| component.body().attribute(name));
    for target in lists.flat_map(|list| list.value.children()) {
        if let ExprKind::Object(fields) = &target.kind {
            labels.extend(fields.iter().map(|field| (field.key.name.to_string(), field.key.span)));
        }
    }
    labels
}

/// Returns the special label that `name` is a misspelling of.
fn intended_label(name: &str) -> Option<&'static str> {
    if !name.starts_with("__") || SPECIAL_LABELS.contains(&name) {
        return None;
    }

    let written = skeleton(&name.replace("schema", "scheme"));
    SPECIAL_LABELS.into_iter().find(|label| skeleton(label) == written)
}

/// Returns the letters of a name apart from case, underscores, plurals and doubled letters. An edit distance
/// would also match deliberate names such as `__metrics_port__`.
fn skeleton(name: &str) -> Vec<char> {
    let mut letters: Vec<char> = name.to_ascii_lowercase().replace(['_', 's'], "").chars().collect();
    letters.dedup();
    letters
}

/// Returns the words in all strings of a module, except in `target_label`.
fn mentioned_names(module: &Module<'_>) -> HashSet<String> {
    let mut names = HashSet::new();
    let mut bodies: Vec<&Body> = module.components.iter().map(Component::body).collect();
    let mut expressions: Vec<&Expr> = Vec::new();

    while let Some(body) = bodies.pop() {
        bodies.extend(body.blocks().map(|block| &block.body));

        let attributes = body.attributes().filter(|attribute| &*attribute.name.name != "target_label");
        expressions.extend(attributes.map(|attribute| &attribute.value));
    }

    while let Some(expr) = expressions.pop() {
        expressions.extend(expr.children());

        let text = expr.string_literal().unwrap_or_default();
        let words = text.split(|character: char| character != '_' && !character.is_alphanumeric());
        names.extend(words.filter(|word| word.starts_with("__")).map(String::from));
    }
    names
}
