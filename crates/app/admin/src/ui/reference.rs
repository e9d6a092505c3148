//! `/reference`: the built-in reference of all components' arguments and exports.

use std::collections::{HashSet, VecDeque};

use node_state::listing::contains_all_words;
use node_state::numbers::count;
use syntax::{FieldKind, Schema};

use super::page::{self, Column, Control, Field, Form, Inline, Line, Page, Part, Table, link, text};
use super::{PageRequest, prose, query};
use crate::Api;

/// The components that Alloy does not have.
const ADDITIONAL_COMPONENTS: &[&str] =
    &["otelcol.extension.health_check", "prometheus.aggregate", "prometheus.expose", "prometheus.limit"];

/// The number of matching arguments that a search lists for each component.
const MAX_MATCHES: usize = 5;

pub(super) fn page(api: &Api, name: &str, request: &PageRequest) -> Option<Page> {
    if name.is_empty() {
        return Some(index(api, request));
    }

    let (_, arguments) = schemas(api).into_iter().find(|(known, _)| *known == name)?;
    if !request.get("block").is_empty() {
        return block(name, arguments, request);
    }
    let mut details: Vec<Line> = prose::paragraphs(arguments.doc).collect();
    let instances = api.controller.components();
    let mut instances: Vec<Inline> = instances
        .iter()
        .filter(|instances| instances.name == name)
        .map(|instances| page::component(&instances.id))
        .collect();
    if !instances.is_empty() {
        instances = instances.into_iter().flat_map(|id| [Inline::Text(" ".to_owned()), id]).collect();
        instances.insert(0, Inline::Text("Used in this configuration as".to_owned()));
        details.push(instances);
    }
    let mut parts = vec![Part::Summary { title: name.to_owned(), details }];
    parts.extend(schema_sections(arguments, request));
    let component = api.registrations.iter().find(|component| component.name == name);
    if let Some(table) = component.and_then(|component| attributes((component.exports)(), "exports")) {
        parts.push(Part::Section("Exports", vec![table]));
    }
    let directory = match name.split_once('.') {
        None | Some(("import", _)) => "config-blocks".to_owned(),
        Some((family, _)) => format!("components/{family}"),
    };
    let page = format!("https://grafana.com/docs/alloy/latest/reference/{directory}/{name}/");
    if !ADDITIONAL_COMPONENTS.contains(&name) {
        parts.push(Part::Text(vec![Inline::Muted("Alloy documentation: ".to_owned()), Inline::Code(page)]));
    }
    Some(Page { title: name.to_owned(), parts: parts.into_iter().chain([back_link()]).collect() })
}

/// Returns the arguments of all components and configuration blocks, sorted by name.
fn schemas(api: &Api) -> Vec<(&'static str, &'static Schema)> {
    let mut schemas = runtime::builtin_blocks();
    schemas.extend(api.registrations.iter().map(|component| (component.name, (component.arguments)())));
    schemas.sort_by_key(|(name, _)| *name);
    schemas
}

/// Lists the components whose name, description or argument names contain the words of the search.
fn index(api: &Api, request: &PageRequest) -> Page {
    let search = request.get("q");
    let mut by_name = Vec::new();
    let mut by_content = Vec::new();

    let schemas = schemas(api);
    for &(component, schema) in &schemas {
        let name =
            Inline::Link { to: format!("/reference/{component}"), text: component.to_owned(), is_code: true };
        let mut row = vec![vec![name], prose::line(prose::first_sentence(schema.doc)), Line::new()];

        if contains_all_words(component, search) {
            by_name.push(row);
            continue;
        }

        let matches = matching_fields(component, schema, search);
        if !matches.is_empty() || contains_all_words(&format!("{component} {}", schema.doc), search) {
            row[2] = page::join_inlines(matches, ", ");
            by_content.push(row);
        }
    }

    by_name.append(&mut by_content);
    let total = format!("{} and blocks", count(schemas.len(), "component"));
    let title = if search.is_empty() { total } else { format!("{} of {total}", by_name.len()) };
    let details = vec![text("The components and configuration blocks of this version of the collector.")];

    let control = Control::Search("");
    let field =
        Field { name: "q", label: "Component, argument or description", value: search.to_owned(), control };
    let table = Table {
        id: "all",
        columns: vec![
            Column::text("Component"),
            Column::text("Description"),
            Column::text("Matching arguments"),
        ],
        rows: by_name,
        empty: text("Nothing matches."),
    };

    let form = Form { action: None, button: "Search", fields: vec![field] };
    let parts = vec![Part::Summary { title, details }, Part::Form(form), Part::Table(table)];
    Page { title: "Reference".to_owned(), parts }
}

/// Returns links to the first arguments and blocks that match a search, the outermost first.
fn matching_fields(component: &str, schema: &'static Schema, search: &str) -> Vec<Inline> {
    let mut matches = Vec::new();
    let mut pending = VecDeque::from([(String::new(), schema)]);
    // Blocks can be recursive, such as `stage.match`.
    let mut visited = HashSet::from([std::ptr::from_ref(schema)]);

    while let Some((block, schema)) = pending.pop_front() {
        for field in schema.fields.iter().filter(|field| field.kind != FieldKind::Label) {
            let path = format!("{block}/{}", field.name).trim_start_matches('/').to_owned();

            if contains_all_words(&format!("{component} {path}"), search) {
                let page_block = if field.nested.is_some() { &path } else { &block };
                let to = query(&format!("/reference/{component}"), [("block", &**page_block)]);
                matches.push(Inline::Link { to, text: path.replace('/', " › "), is_code: true });
            }

            let nested = field.nested.map(|nested| nested());
            pending.extend(nested.filter(|nested| visited.insert(*nested)).map(|nested| (path, nested)));
        }
    }

    matches.truncate(MAX_MATCHES);
    matches
}

/// A block without a doc comment of its own has that of its type.
fn block_doc(field: &syntax::Field) -> &'static str {
    field.nested.filter(|_| field.doc.is_empty()).map_or(field.doc, |nested| nested().doc)
}

/// Describes an attribute and each of its allowed values.
fn attribute_doc(field: &syntax::Field) -> Line {
    let choices = field.type_info.iter().flat_map(|info| (info.choices)());
    let choices: String = choices.map(|choice| format!(" `{}`: {}", choice.name, choice.doc)).collect();

    prose::line(&format!("{}{choices}", field.doc))
}

/// Renders a block of a component. The query parameter `block` is its path, such as `endpoint/queue_config`.
fn block(name: &str, mut schema: &Schema, request: &PageRequest) -> Option<Page> {
    let mut doc = "";
    for segment in request.get("block").split('/') {
        let field = schema.fields.iter().find(|field| field.name == segment)?;
        (schema, doc) = (field.nested?(), block_doc(field));
    }
    let title = request.get("block").replace('/', " › ");
    let parent = vec![Inline::Text("Block of ".to_owned()), link(&*request.path, name)];
    let summary = Part::Summary { title, details: prose::paragraphs(doc).chain([parent]).collect() };
    Some(Page {
        title: name.to_owned(),
        parts: std::iter::once(summary).chain(schema_sections(schema, request)).collect(),
    })
}

/// The arguments and blocks of a component or block.
fn schema_sections(schema: &Schema, request: &PageRequest) -> Vec<Part> {
    let mut parts = Vec::new();
    parts.extend(attributes(schema, "arguments").map(|table| Part::Section("Arguments", vec![table])));
    let row = |field: &syntax::Field| {
        let block_path = format!("{}/{}", request.get("block"), field.name);
        let to = request.with("block", block_path.trim_start_matches('/'));
        vec![
            vec![Inline::Link { to, text: field.name.clone(), is_code: true }],
            prose::line(block_doc(field)),
        ]
    };
    let rows: Vec<Vec<Line>> = schema.fields.iter().filter(|field| field.nested.is_some()).map(row).collect();
    if !rows.is_empty() {
        let table = Table {
            id: "blocks",
            columns: vec![Column::text("Block"), Column::text("Description")],
            rows,
            ..Table::default()
        };
        parts.push(Part::Section("Blocks", vec![Part::Table(table)]));
    }
    parts
}

fn back_link() -> Part {
    Part::Text(vec![link("/reference", "All components")])
}

fn attributes(schema: &Schema, id: &'static str) -> Option<Part> {
    let fields = schema.fields.iter().filter(|field| field.kind == FieldKind::Attribute);
    let row = |field: &syntax::Field| {
        vec![
            vec![Inline::Code(field.name.clone())],
            vec![Inline::Code(field.type_name.clone())],
            field.default.iter().cloned().map(Inline::Code).collect(),
            text(if field.required { "yes" } else { "no" }),
            attribute_doc(field),
        ]
    };
    let rows: Vec<Vec<Line>> = fields.map(row).collect();
    let table = Table {
        id,
        columns: vec![
            Column::text("Name"),
            Column::text("Type"),
            Column::text("Default"),
            Column::text("Required"),
            Column::text("Description"),
        ],
        rows,
        ..Table::default()
    };
    (!table.rows.is_empty()).then_some(Part::Table(table))
}

#[cfg(test)]
mod tests {
    use crate::testing::TestNode;

    #[tokio::test]
    async fn descriptions_are_whole_sentences_without_backticks() {
        let page = TestNode::start("").await.get("/reference").await;

        let rows: Vec<&str> = page.lines().filter(|line| line.starts_with("prometheus.")).collect();
        assert!(
            !rows.is_empty() && rows.iter().all(|row| row.ends_with('.') && !row.contains('`')),
            "{page}"
        );
    }

    #[tokio::test]
    async fn configuration_blocks_are_found() {
        let node = TestNode::start("").await;

        for (name, argument) in
            [("foreach", "collection"), ("livedebugging", "enabled"), ("import.file", "filename")]
        {
            assert!(
                node.get(&format!("/reference?q={name}")).await.contains(&format!("\n{name} ")),
                "{name}"
            );
            assert!(node.get(&format!("/reference/{name}")).await.contains(argument), "{name}");
        }
    }

    #[tokio::test]
    async fn search_finds_nested_arguments() {
        let page = TestNode::start("").await.get("/reference?q=remote_write+MAX_SHARDS").await;

        assert!(page.starts_with("1 of ") && page.contains("endpoint › queue_config › max_shards"), "{page}");
    }
}
