//! The errors for references that name no block or no export, with their most likely correction.

use std::collections::HashMap;

use parking_lot::Mutex;
use syntax::ast::{Attribute, Body, Expr, ExprKind, LiteralKind, Stmt};
use syntax::{Diagnostic, Fix, Mistake, Reference, Span, closest, closest_dotted, may_hold_secret, quoted};

use super::IdKind;
use super::links::VisibleNames;
use crate::catalog::Catalog;

/// The keywords and functions of other languages, in lowercase, and their equivalents.
const EQUIVALENTS: &[(&[&str], &str)] = &[
    (&["true", "yes", "on"], "true"),
    (&["false", "no", "off"], "false"),
    (&["null", "nil"], "null"),
    (&["getenv", "os.getenv"], "sys.env"),
    (&["jsondecode"], "encoding.from_json"),
    (&["jsonencode"], "encoding.to_json"),
    (&["yamldecode"], "encoding.from_yaml"),
    (&["base64decode"], "encoding.from_base64"),
    (&["base64encode"], "encoding.to_base64"),
    (&["lower"], "string.to_lower"),
    (&["upper"], "string.to_upper"),
    (&["trimspace"], "string.trim_space"),
];

/// The names of exports that serve the same purpose in different components.
const EXPORT_SYNONYMS: [[&str; 2]; 3] = [["targets", "output"], ["receiver", "input"], ["content", "value"]];

/// The maximum number of blocks that a help text lists.
const MAX_LISTED_BLOCKS: usize = 5;

/// The number of different unknown names in a large module that get a correction. Each search visits all
/// blocks.
const MAX_SEARCHES: usize = 10;
/// The number of blocks above which a module is large.
const LARGE_MODULE: usize = 100;

/// The results of searches by name. In a `foreach`, the offset of the reference identifies the template.
#[derive(Default)]
pub(super) struct Searches(Mutex<HashMap<(String, Option<u32>), Candidates>>);

/// The blocks that an unknown name may be meant for.
#[derive(Clone)]
struct Candidates {
    /// The corrected reference.
    similar: Option<String>,
    /// The first IDs of the component that the name starts with.
    ids: Vec<String>,
}

/// Returns the candidates for a name, or `None` after [`MAX_SEARCHES`].
fn search(written: &str, span: Span, component: Option<&str>, names: &VisibleNames) -> Option<Candidates> {
    let is_large = names.scopes().map(|names| names.ids.len()).sum::<usize>() > LARGE_MODULE;
    let mut searches = names.scopes().last()?.searches.0.lock();
    let key = (written.to_owned(), names.outer.as_ref().map(|_| span.start.offset));
    if is_large && searches.len() >= MAX_SEARCHES {
        return searches.get(&key).cloned();
    }

    let candidates = searches.entry(key).or_insert_with(|| {
        let is_of_component = |id: &&str| component.is_some_and(|component| is_prefix(component, id));
        let mut ids: Vec<&str> = referable_ids(names).filter(is_of_component).collect();
        ids.sort_unstable();

        let ids = ids.into_iter().take(MAX_LISTED_BLOCKS).map(str::to_owned).collect();
        Candidates { similar: similar_reference(written, names), ids }
    });
    Some(candidates.clone())
}

/// Returns the error for a reference in `body` that names no block. Its span can include further references.
pub(super) fn unknown_name(
    reference: &Reference,
    body: &Body,
    names: &VisibleNames,
    catalog: &Catalog,
) -> Diagnostic {
    let attribute = enclosing_attribute(body, reference.span());
    let enclosing = attribute.and_then(|attribute| outermost_expression(&attribute.value, reference.span()));
    let is_called = enclosing.is_some_and(|expr| matches!(expr.kind, ExprKind::Call(..)));

    // `my-app` parses as a subtraction.
    let word = enclosing.and_then(|expr| Some((expr.span, unspaced_text(expr)?)));
    let (span, written) = word.unwrap_or_else(|| (reference.span(), reference.dotted()));

    let component = catalog.names().find(|name| is_prefix(name, &written));
    let subject = if component.is_some() || reference.path.len() > 2 { "component" } else { "name" };
    let message = format!("{subject} {written:?} does not exist or is out of scope");
    let error = Diagnostic::error(&reference.file, span, message).with_mistake(Mistake::UnknownName);

    if let Some(corrected) = equivalent(&written) {
        return error.with_replacement(span, Some(&corrected));
    }
    match (search(&written, span, component, names), component) {
        (Some(Candidates { similar: Some(corrected), .. }), _) => {
            return error.with_replacement(span, Some(&corrected));
        }
        (Some(Candidates { ids, .. }), Some(component)) => {
            return unknown_label(error, &written, component, &ids, names);
        }
        (None, Some(_)) => return error,
        (_, None) => {}
    }

    let help = match written.split('.').next().unwrap_or_default() {
        _ if is_called => {
            "there is no such function; the standard library has `sys.env`, `coalesce`, and the functions \
             in `array`, `convert`, `encoding`, `file` and `string`"
        }
        "var" | "local" if reference.path.len() == 2 => {
            "the language has no variables; use `sys.env(\"NAME\")`, or an `argument` of a `declare` block"
        }
        "argument" => "declare it in this module with `argument \"name\" { }`",
        _ if reference.path.len() > 3 => "a reference has the form `component.name.label.export`",
        _ => {
            let is_secret = attribute.is_some_and(|attribute| may_hold_secret(&attribute.name.name));
            return unquoted_text(error, &written, is_secret);
        }
    };
    error.with_help(Some(help))
}

/// Adds the help for a name that is probably text. A password without quotes must not reach the log.
fn unquoted_text(mut error: Diagnostic, written: &str, is_secret: bool) -> Diagnostic {
    let text = quoted(written);
    let mut help = "if this is text, put it in double quotes".to_owned();
    if is_secret {
        error.message = "this name does not exist or is out of scope".to_owned();
    } else {
        help += &format!(": `{text}`");
    }

    let fix = Fix::replace(error.span, text);
    error.with_help(Some(help)).with_fix(fix)
}

/// Returns the error for a reference to an export that its block, which has `exports`, lacks.
pub(super) fn unknown_export(
    reference: &Reference,
    (name, span): (&str, Span),
    exports: &[&str],
) -> Diagnostic {
    let synonyms = EXPORT_SYNONYMS.iter().filter(|pair| pair.contains(&name)).flatten();
    let synonym = synonyms.copied().find(|synonym| exports.contains(synonym));
    let intended = closest(name, exports.iter().copied()).or(synonym);

    let error = Diagnostic::error(&reference.file, span, format!("field {name:?} does not exist"));
    error.with_replacement(span, intended).or_help(|| match exports {
        [] => {
            "this component exports nothing; it sends its data to the receivers in its arguments".to_owned()
        }
        _ => format!("it exports `{}`", exports.join("`, `")),
    })
}

/// Adds the help for a reference to a `component` that has no block with the written label.
fn unknown_label(
    error: Diagnostic,
    written: &str,
    component: &str,
    ids: &[String],
    names: &VisibleNames,
) -> Diagnostic {
    let rest = &written[component.len() + 1..];
    // A single further segment is the export, and the label was omitted.
    let (label, export) = rest.split_once('.').unwrap_or(("default", rest));

    let help = match ids {
        [only] => {
            let span = error.span;
            return error.with_replacement(span, Some(&format!("{only}.{export}")));
        }
        [] if names.module.id().is_empty() => format!("define it with `{component} \"{label}\" {{ … }}`"),
        [] => "a module cannot refer to components outside it; pass the value as an `argument`".to_owned(),
        _ => {
            format!("use the label of an existing block, such as `{}`", ids.join("`, `"))
        }
    };
    error.with_help(Some(help))
}

fn equivalent(written: &str) -> Option<String> {
    let lowercase = written.to_lowercase();
    let (_, equivalent) = EQUIVALENTS.iter().find(|(names, _)| names.contains(&lowercase.as_str()))?;
    Some((*equivalent).to_owned())
}

/// Returns the reference with its leading segments replaced by a similar ID.
fn similar_reference(written: &str, names: &VisibleNames) -> Option<String> {
    let with_id = |id: &str| {
        let replaced = leading_segments(written, id.split('.').count());
        format!("{id}{}", &written[replaced.len()..])
    };

    let candidates: Vec<String> = referable_ids(names).map(with_id).collect();
    closest_dotted(written, candidates.iter().map(String::as_str)).map(str::to_owned)
}

fn referable_ids(names: &VisibleNames) -> impl Iterator<Item = &str> {
    let ids = names.scopes().flat_map(|names| &names.ids);
    ids.filter(|(_, kind)| !matches!(kind, IdKind::Unusable | IdKind::NoExports)).map(|(id, _)| &**id)
}

/// Returns whether the segments of `prefix` start `dotted`, which has more.
fn is_prefix(prefix: &str, dotted: &str) -> bool {
    dotted.strip_prefix(prefix).is_some_and(|rest| rest.starts_with('.'))
}

/// Returns the first `count` segments of a dotted name.
fn leading_segments(dotted: &str, count: usize) -> &str {
    let end = dotted.match_indices('.').nth(count.saturating_sub(1)).map_or(dotted.len(), |(end, _)| end);
    dotted.get(..end).unwrap_or(dotted)
}

fn enclosing_attribute(body: &Body, span: Span) -> Option<&Attribute> {
    match body.statements.iter().find(|statement| statement.span().contains(span))? {
        Stmt::Block(block) => enclosing_attribute(&block.body, span),
        Stmt::Attribute(attribute) => Some(attribute),
    }
}

/// Returns the outermost part of `expr` that starts with the reference at `span`.
fn outermost_expression(mut expr: &Expr, span: Span) -> Option<&Expr> {
    while expr.span.start != span.start {
        expr = expr.children().into_iter().find(|child| child.span.contains(span))?;
    }
    Some(expr)
}

/// Returns the text of an expression that has only names, numbers and operators, and no spaces.
fn unspaced_text(expr: &Expr) -> Option<String> {
    let text = match &expr.kind {
        ExprKind::Binary(binary) => {
            [unspaced_text(&binary.left)?, unspaced_text(&binary.right)?].join(binary.operator.as_str())
        }
        ExprKind::Literal(literal) if literal.kind != LiteralKind::String => literal.text.to_string(),
        _ => expr.dotted_name()?,
    };
    (text.len() == expr.span.range().len()).then_some(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leading_segments_splits_at_dots() {
        assert_eq!(leading_segments("a.b.c", 1), "a");
        assert_eq!(leading_segments("a.b.c", 2), "a.b");
        assert_eq!(leading_segments("a.b.c", 3), "a.b.c");
        assert_eq!(leading_segments("a.b.c", 4), "a.b.c");
    }
}
