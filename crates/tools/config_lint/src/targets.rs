//! Lints for targets that are written directly in the component that uses them.
//!
//! Targets that pass through `discovery.relabel` are not linted, because its rules can complete them.

use syntax::ast::{Block, Expr, ExprKind, LiteralKind, ObjectField};
use syntax::{Diagnostic, Fix, closest, interpolated, masked, quoted};

use crate::warning;

const ADDRESS: &str = "__address__";
const PATH: &str = "__path__";

/// Lints the literal targets of a component.
pub(crate) fn lint(component: &str, block: &Block, warnings: &mut Vec<Diagnostic>) {
    let (attribute, required_label) = match component {
        "prometheus.scrape" | "pyroscope.scrape" => ("targets", ADDRESS),
        "loki.source.file" => ("targets", PATH),
        "local.file_match" => ("path_targets", PATH),
        _ => return,
    };
    let Some(ExprKind::Array(targets)) = block.body.attribute(attribute).map(|list| &list.value.kind) else {
        return;
    };

    let mut has_reported_glob = false;
    for target in targets {
        let ExprKind::Object(fields) = &target.kind else { continue };
        let Some(field) = fields.iter().find(|field| &*field.key.name == required_label) else {
            warnings.push(missing_label(target, fields, required_label));
            continue;
        };

        if required_label == ADDRESS {
            warnings.extend(url_as_address(component, &field.value));
        } else if component == "loki.source.file" && !has_reported_glob {
            let finding = unexpanded_glob(block, &field.value);
            has_reported_glob = finding.is_some();
            warnings.extend(finding);
        }
    }
}

fn missing_label(target: &Expr, fields: &[ObjectField], label: &str) -> Diagnostic {
    let finding = warning(target, format!("this target has no `{label}` label, so it is ignored"));

    let bare_label = label.trim_matches('_');
    let stands_for_label = |field: &&ObjectField| {
        let key = field.key.name.trim_matches('_');
        key == bare_label || closest(key, [bare_label]).is_some() || label == ADDRESS && key == "url"
    };

    match fields.iter().find(stands_for_label) {
        Some(field) => finding.with_replacement(field.key.span, Some(&quoted(label))),
        None => finding.with_help(Some(format!("add `\"{label}\" = \"…\"`"))),
    }
}

/// Warns about an address with a scheme or a path.
fn url_as_address(component: &str, expr: &Expr) -> Option<Diagnostic> {
    let url = expr.string_literal().filter(|url| url.contains('/') && interpolated(url).is_none())?;
    let finding = warning(expr, "an address has only a host and a port, so this target cannot be scraped");

    let (scheme, rest) = url.split_once("://").unwrap_or(("http", &url));
    let (address, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    if rest.contains(['@', '?']) || address.is_empty() {
        let help = "write `host:port`, and set the other parts with `scheme`, `params` and `basic_auth`";
        return Some(finding.with_help(Some(help)));
    }

    let mut fields = quoted(address);
    if scheme != "http" {
        fields += &format!(", \"__scheme__\" = {}", quoted(scheme));
    }
    if component == "prometheus.scrape" && !["", "/", "/metrics"].contains(&path) {
        fields += &format!(", \"__metrics_path__\" = {}", quoted(path));
    }

    let help = format!("write `\"{ADDRESS}\" = {}`", masked(&fields));
    Some(finding.with_help(Some(help)).with_fix(Fix::replace(expr.span, fields)))
}

/// Warns about a pattern that `loki.source.file` would open as a file of that name.
fn unexpanded_glob(component: &Block, path: &Expr) -> Option<Diagnostic> {
    path.string_literal().filter(|path| path.contains('*'))?;

    let file_match = component.body.blocks().find(|block| block.full_name() == "file_match");
    let enabled = file_match.and_then(|block| block.body.attribute("enabled"));
    let fix = match (file_match, enabled) {
        (None, _) => component.prepend("file_match { enabled = true }"),
        (Some(block), None) => block.prepend("enabled = true"),
        (Some(_), Some(enabled)) if is_false(&enabled.value) => Fix::replace(enabled.value.span, "true"),
        (Some(_), Some(_)) => return None,
    };

    let finding = warning(path, "`*` is not expanded, so no file matches this path");
    Some(finding.with_help(Some("add `file_match { enabled = true }` to the component")).with_fix(fix))
}

/// Whether an expression is the literal `false`.
pub(crate) fn is_false(expr: &Expr) -> bool {
    matches!(&expr.kind, ExprKind::Literal(literal) if literal.kind == LiteralKind::Bool && &*literal.text == "false")
}
