//! Tests that the reference describes every component, argument, block, export and allowed value.

use std::collections::BTreeSet;
use std::path::Path;

use syntax::{Effect, FieldKind, Schema};

use super::{blocks, read_file};
use crate::registry;

/// Texts that satisfy the compiler's `missing_docs` lint without describing anything.
const PLACEHOLDERS: [&str; 6] =
    ["whether it is", "the arguments", "arguments of", "see alloy", "todo", "tbd"];

fn is_placeholder(doc: &str) -> bool {
    let text = doc.trim().trim_end_matches('.').to_lowercase();
    let is_stock_phrase = PLACEHOLDERS
        .iter()
        .any(|phrase| text.strip_prefix(phrase).is_some_and(|rest| rest.split_whitespace().count() <= 1));
    text.is_empty() || is_stock_phrase
}

/// Adds the paths of the undescribed fields below `schema` to `missing`.
fn check(schema: &Schema, path: &str, visited: &mut BTreeSet<*const Schema>, missing: &mut Vec<String>) {
    if !visited.insert(schema) {
        return;
    }
    for field in schema.fields.iter().filter(|field| field.kind != FieldKind::Label) {
        let path = format!("{path} > {}", field.name);
        let nested = field.nested.map(|nested| nested());
        if is_placeholder(nested.map_or(field.doc, |nested| blocks::doc(field, nested))) {
            missing.push(path.clone());
        }
        let choices = field.type_info.iter().flat_map(|info| (info.choices)());
        let undescribed = choices.filter(|choice| is_placeholder(&choice.doc));
        missing.extend(undescribed.map(|choice| format!("{path} = {:?}", choice.name)));
        if let Some(nested) = nested {
            check(nested, &path, visited, missing);
        }
    }
}

#[test]
fn placeholders_are_recognized() {
    for doc in ["", " ", "Whether it is.", "The arguments.", "Arguments of `loki.echo`.", "TODO"] {
        assert!(is_placeholder(doc), "{doc:?}");
    }
    assert!(!is_placeholder("Whether it is allowed to follow redirects."));
}

#[test]
fn everything_has_a_description() {
    let (mut visited, mut missing) = (BTreeSet::new(), Vec::new());
    for registration in registry::all() {
        let arguments = (registration.arguments)();
        if is_placeholder(arguments.doc) {
            missing.push(registration.name.to_owned());
        }
        for schema in [arguments, (registration.exports)()] {
            check(schema, registration.name, &mut visited, &mut missing);
        }
    }
    assert!(missing.is_empty(), "add doc comments for:\n{}", missing.join("\n"));
}

#[test]
fn every_discovery_documents_its_labels() {
    let names = registry::all().into_iter().map(|registration| registration.name);
    for name in names.filter(|name| name.starts_with("discovery.") && *name != "discovery.relabel") {
        let notes = read_file(Path::new(env!("CARGO_MANIFEST_DIR")), &format!("docs/{name}.md"));
        assert!(notes.is_some_and(|notes| notes.contains("## Labels")), "{name} does not list its labels");
    }
}

/// Returns whether a doc comment states that a field has no effect under any condition.
fn denies_effect(doc: &str) -> bool {
    const CONDITIONS: [&str; 7] = [" if ", " unless ", " when ", " while ", " with ", " without ", " on "];
    let text = doc.replace('\n', " ").to_lowercase();
    let is_unconditional = |rest: &str| !CONDITIONS.iter().any(|condition| rest.starts_with(condition));
    text.contains("accepted for compatibility") || text.split("no effect").skip(1).any(is_unconditional)
}

/// Adds the paths of the fields below `schema` that are documented as having no effect but are not marked.
fn check_marks(
    schema: &Schema,
    path: &str,
    visited: &mut BTreeSet<*const Schema>,
    unmarked: &mut Vec<String>,
) {
    if !visited.insert(schema) {
        return;
    }
    for field in schema.fields.iter().filter(|field| field.effect == Effect::Applied) {
        let path = format!("{path} > {}", field.name);
        let nested = field.nested.map(|nested| nested());
        if denies_effect(nested.map_or(field.doc, |nested| blocks::doc(field, nested))) {
            unmarked.push(path);
        } else if let Some(nested) = nested {
            check_marks(nested, &path, visited, unmarked);
        }
    }
}

#[test]
fn fields_without_effect_are_marked() {
    assert!(denies_effect("Has no\neffect: x.") && !denies_effect("Has no effect unless `x` is set."));
    let (mut visited, mut unmarked) = (BTreeSet::new(), Vec::new());
    let registrations = registry::families().iter().flat_map(|family| family.iter());
    for registration in registrations.filter(|registration| registration.alternative.is_none()) {
        check_marks((registration.arguments)(), registration.name, &mut visited, &mut unmarked);
    }
    assert!(
        unmarked.is_empty(),
        "add #[syntax(ignored)] or #[syntax(unsupported)] to:\n{}",
        unmarked.join("\n")
    );
}
