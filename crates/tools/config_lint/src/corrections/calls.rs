//! Corrections for calls of the standard library. Their arguments can be secrets, so no help quotes them.

use syntax::ast::{Expr, ExprKind};
use syntax::{Diagnostic, expression_text, stdlib};

use super::Correction;

/// Returns the parameters of a function.
fn parameters(function: &str) -> Option<&'static str> {
    Some(match function {
        "array.combine_maps" => "list, list, keys",
        "array.concat" => "list, list, …",
        "array.group_by" => "list, key, drop_missing",
        "convert.nonsensitive" => "secret",
        "encoding.to_json" => "object",
        "file.path_join" => "path, path, …",
        "json_path" => "text, path",
        "string.format" => "format, value, …",
        "string.join" => "list, separator",
        "string.replace" => "text, old, new",
        "string.split" => "text, separator",
        "string.trim" => "text, characters",
        "string.trim_prefix" => "text, prefix",
        "string.trim_suffix" => "text, suffix",
        "sys.env" => "name",
        "string.to_lower" | "string.to_upper" | "string.trim_space" => "text",
        _ if function.starts_with("encoding.") => "text",
        _ => return None,
    })
}

/// Returns the current name of the function that an expression calls, and the arguments.
fn call(expr: &Expr) -> Option<(&'static str, &[Expr])> {
    let ExprKind::Call(function, arguments) = &expr.kind else { return None };
    let name = function.dotted_name()?;

    let current =
        stdlib::replacement(&name).or_else(|| stdlib::function_names().find(|known| *known == name));
    Some((current?, arguments))
}

/// Returns the correction of an error about the number or the type of a call's arguments.
pub(super) fn correct(expr: &Expr, error: &Diagnostic) -> Option<Correction> {
    // An error about the whole call concerns its result.
    if error.help.is_some() || error.span == expr.span {
        return None;
    }

    let (function, arguments) = call(expr)?;
    let signature = Correction::describe(format!("the function is `{function}({})`", parameters(function)?));

    match (function, arguments) {
        // Terraform expects the separator first.
        ("string.join", [separator, list]) if separator.string_literal().is_some() => {
            let swapped = format!("{function}({}, {})", expression_text(list), expression_text(separator));
            Some(signature.with_fix(expr.span, &swapped))
        }
        ("array.concat", _) => {
            let is_item = |argument: &&Expr| {
                argument.span == error.span && matches!(argument.kind, ExprKind::Object(_))
            };
            let Some(item) = arguments.iter().find(is_item) else { return Some(signature) };

            let help = "each argument must be a list; put this item in brackets: `[{ … }]`";
            Some(Correction::describe(help).with_fix(item.span, &format!("[{}]", expression_text(item))))
        }
        _ => variable_with_fallback(expr).or(Some(signature)),
    }
}

/// Corrects `sys.env(name, fallback)`.
pub(crate) fn variable_with_fallback(expr: &Expr) -> Option<Correction> {
    let ("sys.env", [name, fallback]) = call(expr)? else { return None };

    let text = format!("coalesce(sys.env({}), {})", expression_text(name), expression_text(fallback));
    let help = "for a default value, write `coalesce(sys.env(\"NAME\"), default)`";
    Some(Correction::describe(help).with_fix(expr.span, &text))
}
