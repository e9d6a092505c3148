//! Lints that apply to the expressions of every component.

use std::collections::HashSet;

use syntax::ast::{Attribute, BinaryOp, Body, Expr, ExprKind, ObjectField};
use syntax::{Diagnostic, Fix, Span, expression_text, interpolated, masked, may_hold_secret, quoted};

use crate::{corrections, string_attribute, warning};

/// The attributes whose text is in another language, in which `$` can have a meaning.
const EMBEDDED_LANGUAGES: [&str; 10] = [
    "conditions",
    "config",
    "content",
    "expression",
    "operators",
    "query",
    "regex",
    "script",
    "statements",
    "template",
];

/// Lints the attributes of a body, but not those of its nested blocks.
pub(crate) fn lint(body: &Body, warnings: &mut Vec<Diagnostic>) {
    for attribute in body.attributes() {
        let name = &*attribute.name.name;
        if !EMBEDDED_LANGUAGES.contains(&name) {
            lint_variables(&attribute.value, attribute, body, warnings);
        }
        if name == "targets" {
            warnings.extend(added_lists(&attribute.value));
        }
        lint_parts(&attribute.value, warnings);
    }
}

/// Warns about `${NAME}` in the strings that become part of the attribute's value as they are.
fn lint_variables(expr: &Expr, attribute: &Attribute, body: &Body, warnings: &mut Vec<Diagnostic>) {
    // A function such as `string.replace` may well look for the placeholder.
    if matches!(expr.kind, ExprKind::Call(..)) {
        return;
    }
    for child in expr.children() {
        lint_variables(child, attribute, body, warnings);
    }

    // Text with several lines is an embedded file.
    let Some(text) = expr.string_literal().filter(|text| !text.contains('\n')) else { return };
    let Some(expression) = interpolated(&text).filter(|_| !refers_to_group(&text, body)) else { return };

    // The text around a variable can be a part of the secret.
    let is_single_variable = expression.starts_with("sys.env(") && !expression.contains(" + ");
    let has_text = !is_single_variable && expression.contains(['"', '`']);
    let help = match may_hold_secret(&attribute.name.name) && has_text {
        true => "read the variable with `sys.env(\"NAME\")`, and join strings with `+`".to_owned(),
        false => format!("write `{}`", masked(&expression)),
    };

    let finding = warning(expr, "variables in strings are not expanded, so this text is used as it is");
    warnings.push(finding.with_help(Some(help)).with_fix(Fix::replace(expr.span, expression)));
}

/// Returns whether `text` contains the name of a group of the regular expression in the same body.
fn refers_to_group(text: &str, body: &Body) -> bool {
    let Some((_, regex)) = string_attribute(body, "regex") else { return body.attribute("regex").is_some() };
    let mut group_names = regex.split('<').skip(1).filter_map(|rest| Some(rest.split_once('>')?.0));
    group_names.any(|name| text.contains(name))
}

/// Warns about `a.targets + b.targets`, which fails only once the components run.
fn added_lists(expr: &Expr) -> Option<Diagnostic> {
    let mut operands = Vec::new();
    let mut left = expr;
    while let ExprKind::Binary(binary) = &left.kind
        && binary.operator == BinaryOp::Add
    {
        operands.push(expression_text(&binary.right));
        left = &binary.left;
    }
    if operands.is_empty() {
        return None;
    }

    operands.push(expression_text(left));
    operands.reverse();
    let corrected = format!("array.concat({})", operands.join(", "));
    Some(warning(expr, "`+` cannot join lists").with_replacement(expr.span, Some(&corrected)))
}

fn lint_parts(expr: &Expr, warnings: &mut Vec<Diagnostic>) {
    // Validation reports only that the variable is not set, which hides this error until it is.
    if let Some(correction) = corrections::variable_with_fallback(expr) {
        let mut finding = warning(expr, "`sys.env` has only one argument, so this call fails");
        correction.apply_to(&mut finding);
        warnings.push(finding);
    }

    match &expr.kind {
        ExprKind::Object(fields) => lint_duplicate_keys(fields, warnings),
        ExprKind::Call(function, arguments) => warnings.extend(decorated_variable(function, arguments)),
        _ => {}
    }
    for child in expr.children() {
        lint_parts(child, warnings);
    }
}

fn lint_duplicate_keys(fields: &[ObjectField], warnings: &mut Vec<Diagnostic>) {
    let mut seen = HashSet::new();
    for field in fields.iter().filter(|field| !seen.insert(&field.key.name)) {
        let key = &*field.key.name;
        let help = match key {
            "__address__" | "__path__" => {
                format!("write one object for each target: `[{{ {key} = … }}, {{ … }}]`")
            }
            _ => "remove or rename one of the fields".to_owned(),
        };

        let message = format!("the key {key:?} occurs twice, so its first value is ignored");
        warnings.push(Diagnostic::warning(&field.value.file, field.key.span, message).with_help(Some(help)));
    }
}

/// Warns about `sys.env("$NAME")`.
fn decorated_variable(function: &Expr, arguments: &[Expr]) -> Option<Diagnostic> {
    let [argument] = arguments else { return None };
    let written = argument.string_literal()?;
    let name = written.strip_prefix('$')?.trim_matches(['{', '}']);
    if !matches!(function.dotted_name()?.as_str(), "sys.env" | "env") {
        return None;
    }

    let call = Span::new(function.span.start, argument.span.end);
    let finding = Diagnostic::warning(&argument.file, call, "the name of a variable is written without `$`");
    Some(finding.with_replacement(argument.span, Some(&quoted(name))))
}
