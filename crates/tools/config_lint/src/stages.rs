//! The names that the stages of `loki.process` read, extract and set as labels, as far as literals show them.

use syntax::ast::{Block, Body, ExprKind, LiteralKind, ObjectField};
use syntax::{Diagnostic, Span};

use crate::targets::is_false;
use crate::{string_attribute, warning};

/// The stages that read the extracted value in their `source` argument.
const SOURCE_READERS: [&str; 12] = [
    "stage.drop",
    "stage.geoip",
    "stage.json",
    "stage.logfmt",
    "stage.luhn",
    "stage.output",
    "stage.pattern",
    "stage.regex",
    "stage.replace",
    "stage.split_json",
    "stage.tenant",
    "stage.timestamp",
];

/// The stages that add no extracted value.
const NON_EXTRACTING: [&str; 18] = [
    "stage.decolorize",
    "stage.drop",
    "stage.label_drop",
    "stage.label_keep",
    "stage.labels",
    "stage.limit",
    "stage.luhn",
    "stage.metrics",
    "stage.multiline",
    "stage.output",
    "stage.pack",
    "stage.sampling",
    "stage.split_json",
    "stage.static_labels",
    "stage.structured_metadata",
    "stage.structured_metadata_drop",
    "stage.tenant",
    "stage.timestamp",
];

/// An extracted value that a stage reads.
pub(crate) struct Input {
    /// The name of the value.
    pub name: String,
    /// Where the stage names it.
    pub span: Span,
    /// Whether the stage stores the value under the same name.
    pub keeps_name: bool,
}

/// Returns the stages of a pipeline in their order, with the nested stages in place of each `stage.match`.
pub(crate) fn flattened(pipeline: &Body) -> Vec<&Block> {
    let mut stages = Vec::new();
    for block in pipeline.blocks() {
        match block.full_name().as_str() {
            "stage.match" => stages.extend(flattened(&block.body)),
            _ => stages.push(block),
        }
    }
    stages
}

/// Returns the extracted values that a stage is known to read.
pub(crate) fn inputs(stage: &Block) -> Vec<Input> {
    let body = &stage.body;
    let reads_extracted = body
        .attribute("source_type")
        .is_none_or(|source_type| source_type.value.string_literal().as_deref() == Some("extracted"));

    match stage.full_name().as_str() {
        "stage.labels" | "stage.structured_metadata" if reads_extracted => {
            fields(body, "values").unwrap_or_default().iter().filter_map(mapped_input).collect()
        }
        "stage.metrics" => {
            let metrics = body.blocks().filter(|metric| !may_be_true(&metric.body, "match_all"));
            metrics.filter_map(|metric| source(&metric.body)).collect()
        }
        name if SOURCE_READERS.contains(&name) => Vec::from_iter(source(body)),
        _ => Vec::new(),
    }
}

fn source(body: &Body) -> Option<Input> {
    // `stage.drop` accepts several names, separated by commas.
    let (expr, name) = string_attribute(body, "source")?;
    (!name.is_empty() && !name.contains(',')).then_some(Input { name, span: expr.span, keeps_name: false })
}

/// Returns the input of `name = "source"`, where an empty source or `null` stands for the name.
fn mapped_input(field: &ObjectField) -> Option<Input> {
    let source = match &field.value.kind {
        ExprKind::Literal(literal) if literal.kind == LiteralKind::Null => String::new(),
        _ => field.value.string_literal()?,
    };

    let key = &*field.key.name;
    let name = if source.is_empty() { key.to_owned() } else { source };
    Some(Input { keeps_name: name == key, name, span: field.key.span.to(field.value.span) })
}

/// Returns the names that a stage can extract, or `None` if they are unknown.
pub(crate) fn extracted_names(stage: &Block) -> Option<Vec<String>> {
    let body = &stage.body;
    let fixed = |names: &[&str]| Some(names.iter().map(|name| (*name).to_owned()).collect());

    match stage.full_name().as_str() {
        "stage.cri" => fixed(&["content", "flags", "stream", "time"]),
        "stage.docker" => fixed(&["output", "stream", "timestamp"]),
        "stage.truncate" => fixed(&["truncated"]),
        "stage.json" | "stage.logfmt" if body.attribute("regex").is_some() => None,
        "stage.json" => keys(body, "expressions"),
        "stage.logfmt" => keys(body, "mapping"),
        // Without a named group, the intended names are unknown. That mistake has a warning of its own.
        "stage.regex" => group_names(body).filter(|names| !names.is_empty()),
        "stage.replace" => group_names(body),
        "stage.pattern" => {
            let (_, pattern) = string_attribute(body, "pattern")?;
            let captures = pattern.split('<').skip(1).filter_map(|rest| rest.split_once('>'));
            Some(captures.map(|(name, _)| name.to_owned()).collect())
        }
        "stage.template" => Some(vec![string_attribute(body, "source")?.1]),
        name => NON_EXTRACTING.contains(&name).then(Vec::new),
    }
}

/// Returns the labels that a stage can set, or `None` if they are unknown.
pub(crate) fn label_names(stage: &Block) -> Option<Vec<String>> {
    match stage.full_name().as_str() {
        "stage.labels" | "stage.static_labels" => keys(&stage.body, "values"),
        "stage.cri" | "stage.docker" => Some(vec!["stream".to_owned()]),
        _ if may_be_true(&stage.body, "labels_from_groups") => extracted_names(stage),
        _ => Some(Vec::new()),
    }
}

/// Warns about a `stage.regex` without a named group.
pub(crate) fn lint_regex(stage: &Block) -> Option<Diagnostic> {
    let (expr, _) = string_attribute(&stage.body, "expression")?;

    group_names(&stage.body)?.is_empty().then(|| {
        warning(expr, "this expression has no named group, so the stage extracts nothing")
            .with_help(Some("name each part to extract, as in `(?P<level>\\w+)`"))
    })
}

fn group_names(stage: &Body) -> Option<Vec<String>> {
    let (_, expression) = string_attribute(stage, "expression")?;
    let groups = model::re2::translate(&expression).ok()?.group_names;
    Some(groups.into_iter().flatten().map(String::from).collect())
}

fn may_be_true(body: &Body, name: &str) -> bool {
    body.attribute(name).is_some_and(|attribute| !is_false(&attribute.value))
}

/// Returns the fields of an attribute whose value is an object literal.
fn fields<'a>(body: &'a Body, name: &str) -> Option<&'a [ObjectField]> {
    match &body.attribute(name)?.value.kind {
        ExprKind::Object(fields) => Some(fields.as_slice()),
        _ => None,
    }
}

fn keys(body: &Body, name: &str) -> Option<Vec<String>> {
    Some(fields(body, name)?.iter().map(|field| field.key.name.to_string()).collect())
}
