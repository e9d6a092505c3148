//! Rewrites the expressions that name real targets or refer to blocks that do not run.

use syntax::ast::{Expr, ExprKind};

use super::inventory::Inventory;
use super::policy::{TargetSource, Treatment, derived_label};
use crate::edit::Edits;
use crate::modules::Location;

/// Replaces the content of a document. It is valid as a string, as JSON and as YAML.
pub(super) const PLACEHOLDER_DOCUMENT: &str = "{}";
const PLACEHOLDER_VALUE: &str = "\"placeholder\"";

/// Rewrites the expressions of one block.
pub(super) struct Expressions<'a> {
    pub(super) inventory: &'a Inventory<'a>,
    pub(super) location: &'a Location<'a>,
    /// The label of a discovery that the caller adds beside the block if `needs_discovery` is set.
    pub(super) discovery: String,
    pub(super) needs_discovery: bool,
}

impl Expressions<'_> {
    /// Returns the expression for all synthetic targets.
    pub(super) fn synthetic_targets(&mut self) -> String {
        self.needs_discovery = true;
        format!("discovery.http.{}.targets", self.discovery)
    }

    /// Rewrites a list of targets. Those from a variable or a document are replaced as a whole.
    pub(super) fn targets(&mut self, expr: &Expr) -> String {
        let is_opaque = |name: &str| ["encoding", "json_decode", "yaml_decode"].contains(&name);
        let references = syntax::references(expr);
        let is_decoded = references
            .iter()
            .any(|reference| reference.path.first().is_some_and(|(name, _)| is_opaque(name)));

        if is_decoded { self.synthetic_targets() } else { self.render(expr) }
    }

    /// Returns the rewritten text of an expression.
    pub(super) fn render(&mut self, expr: &Expr) -> String {
        // The built-in fleet responds for any address.
        let keeps_static_targets = self.inventory.source == TargetSource::Kubernetes;
        if !keeps_static_targets
            && matches!(&expr.kind, ExprKind::Array(items) if items.iter().any(is_target))
        {
            return self.synthetic_targets();
        }
        if let Some(replacement) = self.replace_reference(expr) {
            return replacement;
        }

        let whole = expr.span.range();
        let mut edits = Edits::default();
        for child in expr.children() {
            let part = child.span.range();
            edits.replace(part.start - whole.start..part.end - whole.start, self.render(child));
        }
        edits.apply(&self.location.text[whole])
    }

    fn replace_reference(&self, expr: &Expr) -> Option<String> {
        // A field of a placeholder, such as a key of a Secret or of a decoded document, does not exist.
        if let ExprKind::Index(parent, _) | ExprKind::Access(parent, _) = &expr.kind
            && self.is_placeholder(parent)
        {
            return Some(PLACEHOLDER_VALUE.to_owned());
        }

        let (id, treatment, export) = self.export(expr)?;
        match (treatment.substitute(), export.as_str()) {
            (Some((name, provided)), _) if provided == export => {
                Some(format!("{name}.{}.{export}", substitute_label(name, &id)))
            }
            (None, _) if treatment != Treatment::LeaveOut => None,
            (_, "content") => Some(syntax::quoted(PLACEHOLDER_DOCUMENT)),
            (_, "data") => Some("{}".to_owned()),
            _ => Some("[]".to_owned()),
        }
    }

    fn is_placeholder(&self, expr: &Expr) -> bool {
        if let Some((_, treatment, _)) = self.export(expr) {
            return treatment == Treatment::LeaveOut;
        }

        match &expr.kind {
            ExprKind::Index(parent, _) | ExprKind::Access(parent, _) => self.is_placeholder(parent),
            ExprKind::Call(_, arguments) => arguments.iter().any(|argument| self.is_placeholder(argument)),
            _ => false,
        }
    }

    /// Splits a reference to an export into the block's ID, its treatment and the name of the export.
    fn export(&self, expr: &Expr) -> Option<(String, Treatment, String)> {
        let ExprKind::Access(block, export) = &expr.kind else { return None };
        let id = block.dotted_name()?;
        let treatment = self.inventory.treatment(&id, self.location)?;
        Some((id, treatment, export.name.to_string()))
    }
}

/// Returns the label of the component `name` that replaces a block. A block of the same kind keeps its ID.
pub(super) fn substitute_label(name: &str, id: &str) -> String {
    match id.rsplit_once('.') {
        Some((original, label)) if original == name => label.to_owned(),
        _ => derived_label(id),
    }
}

fn is_target(expr: &Expr) -> bool {
    matches!(&expr.kind, ExprKind::Object(fields) if fields.iter().any(|field| &*field.key.name == "__address__"))
}
