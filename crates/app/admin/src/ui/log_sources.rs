//! `/logs`: the files, containers and other logs that the nodes read, with failing ones first.

use node_state::log_sources::{
    self, LogSource, LogSourceFilter, LogSourceListing, LogSourceState, MAX_LISTED,
};
use node_state::numbers::{count, number};
use node_state::peer_query::MissingNode;

use super::page::{
    self, Column, Control, Field, Form, Inline, Line, Page, Part, State, Table, format_duration, link, text,
};
use super::{PageRequest, targets};
use crate::Api;

/// Rows of a page.
const PAGE_SIZE: usize = 100;
/// The maximum number of components whose health is listed above the table.
const MAX_COMPONENTS: usize = 10;

pub(super) async fn page(api: &Api, request: &PageRequest) -> Page {
    let page_number = request.get("page").parse::<usize>().unwrap_or(1).clamp(1, MAX_LISTED / PAGE_SIZE);
    let filter = LogSourceFilter {
        q: request.get("q").to_owned(),
        component: request.get("component").to_owned(),
        node: request.get("node").to_owned(),
        state: LogSourceState::from_name(request.get("state")),
        rows: page_number * PAGE_SIZE,
    };
    let (listing, missing) = log_sources::cluster_wide(api, &filter).await;

    let reachable = listing.total.min(MAX_LISTED);
    let page_number = page_number.min(reachable.div_ceil(PAGE_SIZE).max(1));
    let table = Table {
        id: "log-sources",
        columns: vec![
            Column::text("Source"),
            Column::text("State"),
            Column::text("Error and labels"),
            Column::text("Component").optional(),
            Column::text("Read by"),
            Column::numeric("Unread bytes"),
            Column::numeric("Last read"),
        ],
        rows: listing.sources.iter().skip((page_number - 1) * PAGE_SIZE).map(row).collect(),
        empty: text("None."),
    };

    let parts = vec![
        Part::Summary { title: title(&listing, request), details: details(api, &listing, request) },
        Part::Notes(super::cluster::lost(api, "The logs that only it could read are not listed.")),
        Part::Notes(notes(&listing, &missing)),
        Part::Form(form(api, request)),
        Part::Table(table),
        Part::Pages(targets::pages(page_number, reachable, PAGE_SIZE, request)),
    ];
    Page { title: "Log sources".to_owned(), parts }
}

fn title(listing: &LogSourceListing, request: &PageRequest) -> String {
    let sources = count(listing.total, "log source");

    let missing = match listing.missing {
        0 => String::new(),
        missing => format!(", {} missing", number(missing as u64)),
    };

    match (listing.total, listing.failed) {
        (0, _) if request.query.is_empty() => "No log sources".to_owned(),
        (0, _) => "No log sources match".to_owned(),
        (_, 0) => format!("{sources}, none failed{missing}"),
        (_, failed) => format!("{} of {sources} failed{missing}", number(failed as u64)),
    }
}

fn details(api: &Api, listing: &LogSourceListing, request: &PageRequest) -> Vec<Line> {
    let components = log_sources::components(api);
    let mut lines = Vec::new();
    if components.is_empty() {
        lines.push(text("No component reads files or the logs of containers."));
    }

    // An invalid target or pattern yields no source, so only the component's health reports it.
    let mut relevant = components
        .iter()
        .filter(|component| listing.total == 0 || State::from(&component.health) != State::Healthy)
        .peekable();
    if listing.total > 0 && relevant.peek().is_some() {
        lines.push(text("These components report a problem, which may not concern a listed source:"));
    }
    lines.extend(relevant.take(MAX_COMPONENTS).map(|component| {
        vec![page::component(&component.id), Inline::Text(format!(": {}", component.health.message))]
    }));

    if !request.query.is_empty() {
        lines.push(vec![link("/logs", "Show all")]);
    }
    lines
}

fn notes(listing: &LogSourceListing, missing: &[MissingNode]) -> Vec<String> {
    let warnings = listing.warnings.iter().cloned().chain(missing.iter().map(MissingNode::to_string));
    let mut notes: Vec<String> = warnings.map(|warning| format!("{warning}.")).collect();

    if listing.total > MAX_LISTED {
        let listed = number(MAX_LISTED as u64);
        notes.push(format!("Only the first {listed} sources are listed. Use the filter to find the others."));
    }
    notes
}

fn form(api: &Api, request: &PageRequest) -> Form {
    let field = |name: &'static str, label: &'static str, control: Control| Field {
        name,
        label,
        value: request.get(name).to_owned(),
        control,
    };
    let select = |values: Vec<String>| {
        let all = (String::new(), "all".to_owned());
        let choices = values.into_iter().map(|value| (value.clone(), value));
        Control::Select(std::iter::once(all).chain(choices).collect())
    };

    let peers = api.cluster.as_ref().map(|cluster| cluster.peers()).unwrap_or_default();
    let nodes = peers.iter().map(|peer| peer.name.clone()).collect();
    let components = log_sources::components(api).into_iter().map(|component| component.id).collect();
    let states = LogSourceState::ALL.iter().map(|state| state.name().to_owned()).collect();

    Form {
        action: None,
        button: "Filter",
        fields: vec![
            field("q", "Path, pod, label, error", Control::Search("")),
            field("component", "Component", select(components)),
            field("node", "Node", select(nodes)),
            field("state", "State", select(states)),
        ],
    }
}

fn row(source: &LogSource) -> Vec<Line> {
    let icon = match source.state {
        LogSourceState::Failed => State::Unhealthy,
        LogSourceState::Missing => State::Degraded,
        LogSourceState::Reading => State::Healthy,
        LogSourceState::Inactive => State::Unknown,
    };
    let error = (!source.error.is_empty()).then(|| Inline::Alert(source.error.clone()));
    let labels = (!source.labels.is_empty()).then(|| Inline::Muted(source.labels.clone()));

    let last_read = match source.last_read_ms.and_then(page::time_from_millis) {
        Some(time) => format!("{} ago", format_duration(time.elapsed().unwrap_or_default())),
        None => "not yet".to_owned(),
    };

    vec![
        vec![Inline::StateIcon(icon), Inline::Code(source.name.clone())],
        text(source.state.name()),
        page::join_inlines(error.into_iter().chain(labels), " "),
        vec![page::component(&source.component)],
        text(&source.node),
        text(source.unread_bytes.map(number).unwrap_or_default()),
        text(last_read),
    ]
}
