//! `/component/{id}`: the details of one component.

use std::collections::HashSet;

use ::cluster::domain_without_rank;
use ::component::is_same_or_subcomponent;
use node_state::listing::{self, TargetFilter};
use node_state::numbers::count;
use runtime::{ComponentDetail, ComponentInfo};
use self_telemetry::logging::LogEntry;
use syntax::Statement;

use super::page::{self, Column, Inline, Line, Page, Part, State, Table, link};
use super::{
    PageRequest, graph, notices, overview, partial_data_notes, playground, query, source, targets, value,
};
use crate::Api;
use crate::api::overview::findings::by_cause;
use crate::api::playground::InputKind;
use crate::api::problems;

/// The maximum number of displayed lines, since a component may have ten thousand targets. The JSON API has
/// all of them.
const MAX_LINES: usize = 200;
/// The maximum number of links to a component's module graphs.
const MAX_GRAPHS: usize = 20;
/// The number of log lines on the page.
const MAX_LOG_LINES: usize = 20;

pub(super) async fn page(api: &Api, id: &str, request: &PageRequest) -> Option<Page> {
    if let Some(location) = value::parse_path(id) {
        return value::page(api, location, request).await;
    }
    if let Some(id) = id.strip_suffix("/log") {
        return log(api, id);
    }
    // A part of a component, such as a job of `prometheus.operator.podmonitors`, shows its parent's page.
    let owning_component = owning_component(api, id)?;
    let id = &*owning_component;
    let component = api.controller.component(id).await?;
    let info = &component.info;
    let ((mut problems, warnings), targets_section, dead_letters) = tokio::join!(
        problems::cluster_wide(api),
        targets_section(api, id),
        super::dead_letters::section(api, Some(id), request)
    );
    problems.retain(|problem| {
        problem
            .component
            .as_deref()
            .is_some_and(|component_id| is_same_or_subcomponent(domain_without_rank(component_id), id))
    });
    let affects_this_node =
        problems.iter().flat_map(|problem| &problem.nodes).any(|node| **node == *api.name);
    let entries = api.logging.component_entries(id);
    let mut left = Vec::new();
    left.extend(notices::component_section(&component.notices));
    if !component.original.is_empty() {
        left.push(Part::Section("Source", vec![Part::Code("original", source::lines(&component))]));
    }
    left.extend(targets_section);
    let endpoints = overview::endpoints(api, Some(id));
    if !endpoints.rows.is_empty() {
        left.push(Part::Section("Backends", vec![Part::Table(endpoints)]));
    }
    left.extend(dead_letters);
    let components = api.controller.components();
    left.extend(nested_components(&components, &info.modules));
    left.extend(connections(&components, info));
    let mut right = Vec::new();
    for (title, location, body) in [
        ("Arguments", "arguments", &component.arguments),
        ("Exports", "exports", &component.exports),
        ("Debug info", "debug", &component.debug_info),
    ] {
        if !body.is_empty() {
            right.push(Part::Section(title, render_body(id, location, body)));
        }
    }
    let mut log = vec![Part::Table(log_table(&entries, MAX_LOG_LINES))];
    if entries.len() > MAX_LOG_LINES {
        log.push(Part::Text(vec![link(format!("/component/{id}/log"), "More lines")]));
    }
    left.push(Part::Section("Log", log));
    let parts = vec![
        summary(api, &component, affects_this_node, &entries),
        Part::Notes(partial_data_notes(warnings)),
        super::findings::problem_list(api, &by_cause(&problems)),
        Part::Split([left, right]),
    ];
    Some(Page { title: id.to_owned(), parts })
}

fn summary(api: &Api, component: &ComponentDetail, has_problems: bool, entries: &[LogEntry]) -> Part {
    let info = &component.info;
    let state = match State::from(&info.health) {
        State::Healthy if has_problems => State::Degraded,
        state => state,
    };
    let node_suffix = if api.cluster.is_some() { format!(" on {}", api.name) } else { String::new() };
    let mut health = page::state(state);
    health.push(Inline::Text(format!("{node_suffix} since ")));
    health.extend(page::since(info.health.since));
    health.push(Inline::Text(format!(": {}", info.health.message)));
    let mut details = vec![health];
    if state == State::Healthy
        && let Some(last) = entries.iter().find(|entry| is_warning_or_error(entry))
    {
        let (before, error) = ("Last error at ".to_owned(), format!(": {}", last.text));
        details.push(vec![Inline::Text(before), Inline::Time(last.at), Inline::Text(error)]);
    }
    let mut location = vec![Inline::Text("Declared in ".to_owned()), Inline::Code(info.location.clone())];
    if !info.module_id.is_empty() {
        location
            .extend([Inline::Text(", inside ".to_owned()), page::component(graph::owner(&info.module_id))]);
    }
    details.push(location);
    details.extend(component.definition.as_ref().map(definition_line));
    details.extend(super::resources::summary_line(&info.id));
    details.push(links(info));
    Part::Summary { title: info.id.clone(), details }
}

/// Summarizes a scraping component's targets on all nodes.
async fn targets_section(api: &Api, id: &str) -> Option<Part> {
    api.targets.pools().iter().find(|pool| is_same_or_subcomponent(domain_without_rank(&pool.pool), id))?;
    let (listing, _) =
        listing::cluster_wide(api, &TargetFilter { pool: id.to_owned(), ..TargetFilter::default() }).await;
    let count_link = |name: &str, targets: usize, health| {
        let to = query("/targets", [("pool", id), ("health", health)]);
        (name.to_owned(), vec![link(to, count(targets, "target"))])
    };
    let counts = vec![count_link("Scraped", listing.found, ""), count_link("Down", listing.down, "down")];
    Some(Part::Section(
        "Targets",
        vec![Part::List("scraped", counts), Part::Table(targets::causes(&listing))],
    ))
}

fn links(ComponentInfo { id, name, modules, live_debugging, .. }: &ComponentInfo) -> Line {
    let links = [
        live_debugging.then(|| link(format!("/debug/{id}"), "Live debugging")),
        InputKind::of_component(name).map(|_| link(playground::location(id, ""), "Relabeling playground")),
        Some(link(query("/graph", [("focus", &**id)]), "Show in graph")),
        // The reference does not cover custom components.
        modules.is_empty().then(|| link(format!("/reference/{name}"), format!("Reference for {name}"))),
        Some(link(format!("/api/v0/web/components/{id}"), "View as JSON")),
    ];
    page::join_inlines(links.into_iter().flatten(), " · ")
}

/// Describes the origin and version of a custom component's definition.
pub(super) fn definition_line(
    runtime::Definition { location, import, version }: &runtime::Definition,
) -> Line {
    let mut line = vec![Inline::Text("Defined in ".to_owned()), Inline::Code(location.clone())];
    line.extend(
        import.iter().flat_map(|import| [Inline::Text(", from ".to_owned()), page::component(import)]),
    );
    line.extend([Inline::Text(", ".to_owned()), Inline::Code(version.clone())]);
    line
}

/// Lists the components inside a custom component or `foreach`, with links to their graphs.
fn nested_components(components: &[ComponentInfo], modules: &[String]) -> Option<Part> {
    if modules.is_empty() {
        return None;
    }
    let module_ids: HashSet<&String> = modules.iter().collect();
    let mut nested_components: Vec<_> =
        components.iter().filter(|component| module_ids.contains(&component.module_id)).collect();
    nested_components.sort_by_key(|component| State::from(&component.health));
    let row = |component: &ComponentInfo| {
        let state = page::state(State::from(&component.health));
        vec![vec![page::component(&component.id)], state, page::text(&component.health.message)]
    };
    let table = Table {
        id: "inside",
        columns: vec![Column::text("Component"), Column::text("State"), Column::text("Message")],
        rows: nested_components.into_iter().map(row).collect(),
        empty: page::text("No nested components."),
    };
    let graphs = modules.iter().take(MAX_GRAPHS).map(|module| {
        let text = format!("Graph of {module}");
        Part::Text(vec![link(query("/graph", [("module", module.as_str())]), text)])
    });
    Some(Part::Section("Nested components", std::iter::once(Part::Table(table)).chain(graphs).collect()))
}

/// The component that an ID belongs to.
fn owning_component(api: &Api, id: &str) -> Option<String> {
    let components = api.controller.components().into_iter().map(|component| component.id);
    components
        .filter(|candidate| is_same_or_subcomponent(domain_without_rank(id), candidate))
        .max_by_key(String::len)
}

/// `/component/{id}/log`: all retained log lines.
fn log(api: &Api, id: &str) -> Option<Page> {
    api.controller.components().iter().find(|component| component.id == id)?;
    let entries = api.logging.component_entries(id);
    let summary = Part::Summary { title: format!("Log of {id}"), details: vec![vec![page::component(id)]] };
    Some(Page { title: id.to_owned(), parts: vec![summary, Part::Table(log_table(&entries, entries.len()))] })
}

fn is_warning_or_error(entry: &LogEntry) -> bool {
    ["warn", "error"].contains(&entry.level)
}

/// The last lines of the log.
fn log_table(entries: &[LogEntry], max: usize) -> Table {
    let row = |entry: &LogEntry| {
        let level = entry.level.to_owned();
        vec![
            vec![Inline::Time(entry.at)],
            vec![if is_warning_or_error(entry) { Inline::Alert(level) } else { Inline::Muted(level) }],
            vec![Inline::Code(entry.text.clone())],
        ]
    };
    Table {
        id: "log",
        columns: vec![Column::text("Time"), Column::text("Level"), Column::text("Message")],
        rows: entries.iter().take(max).map(row).collect(),
        empty: page::text("This component has logged nothing since startup."),
    }
}

/// Lists the components connected to this one, if there are any.
fn connections(components: &[ComponentInfo], info: &ComponentInfo) -> Option<Part> {
    let sources = components.iter().filter(|other| other.data_flow_edges_to.contains(&info.id));
    let sources: Vec<String> = sources.map(|other| other.id.clone()).collect();
    let lists = [
        ("Receives data from", &sources),
        ("Sends data to", &info.data_flow_edges_to),
        ("References", &info.references_to),
        ("Referenced by", &info.referenced_by),
    ];
    let line = |(name, ids): (&str, &Vec<String>)| {
        (name.to_owned(), page::join_inlines(ids.iter().map(|id| page::component(id)), ", "))
    };
    let list: Vec<_> = lists.into_iter().filter(|(_, ids)| !ids.is_empty()).map(line).collect();
    (!list.is_empty()).then(|| Part::Section("Connections", vec![Part::List("neighbours", list)]))
}

/// Renders statements, and links to long lists instead of including them.
fn render_body(id: &str, location: &'static str, body: &[Statement]) -> Vec<Part> {
    let has_pages = location != "debug";
    let inline_statements: Vec<Statement> = body
        .iter()
        .filter(|statement| !has_pages || value::long_list(statement).is_none())
        .cloned()
        .collect();
    let mut parts = Vec::new();
    if !inline_statements.is_empty() {
        parts.push(Part::Code(location, lines(&inline_statements).into_iter().map(page::text).collect()));
    }
    for (name, elements) in body.iter().filter(|_| has_pages).filter_map(value::long_list) {
        let text = format!("{name}: {}", count(elements.len(), "element"));
        parts.push(Part::Text(vec![link(format!("/component/{id}/{location}/{name}"), text)]));
    }
    parts
}

/// Formats statements in configuration syntax, with secrets redacted.
fn lines(body: &[Statement]) -> Vec<String> {
    let text: String = body.iter().map(ToString::to_string).collect();
    // Formatting fails for values without a literal syntax, such as receivers.
    let text = syntax::format("", &text).unwrap_or(text);
    let mut lines: Vec<String> = text.lines().take(MAX_LINES + 1).map(str::to_owned).collect();
    if lines.len() > MAX_LINES {
        lines.truncate(MAX_LINES);
        lines.push("… see the JSON for the rest".to_owned());
    }
    lines
}
