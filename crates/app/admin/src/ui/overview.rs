//! `/`: the overview, with the flow of each signal, the problems and the components.

use std::collections::HashSet;
use std::time::SystemTime;

use node_state::flows;
use node_state::numbers::{count, number};
use runtime::ComponentInfo;

use super::page::{self, Column, Control, Field, Form, Inline, Line, Page, Part, State, Table, link, text};
use super::signals::{self, lost_cell};
use super::targets::pages;
use super::{PageRequest, findings, notices, partial_data_notes};
use crate::Api;
use crate::api::delivery::{self, EndpointStatus};
use crate::api::overview;
use crate::api::overview::report::Overview;

/// Components on a page.
const PAGE_SIZE: usize = 100;

pub(super) async fn page(api: &Api, request: &PageRequest) -> Page {
    let components = api.controller.components();
    let (overview, dead_letters, history) = tokio::join!(
        overview::cluster_wide(api),
        super::dead_letters::section(api, None, request),
        super::history::section(api)
    );
    let without_effect = [api.controller.lints(), api.controller.notices()].concat();

    let mut details = vec![text(match &overview.not_ready {
        Some(reason) => capitalize(reason) + ".",
        None => describe_workload(api),
    })];
    details.extend(notices::hint(&without_effect));
    let unreachable = overview.unreachable_nodes.iter().map(|node| &node.message);
    let titles = match overview.nodes {
        1 => ["Backends", "Components"],
        _ => ["Backends of this node", "Components on this node"],
    };

    let mut left = vec![
        Part::Summary { title: overview.headline.clone(), details },
        Part::Notes(
            partial_data_notes(unreachable)
                .into_iter()
                .chain(super::cluster::lost(api, super::cluster::TARGETS_MOVED))
                .collect(),
        ),
        findings::problem_list(api, &overview.problems),
        findings::warning_list(api, &overview.warnings),
        Part::Section(
            "Signals",
            vec![Part::Table(signals::table(&overview.signals)), Part::Text(signals::periods())],
        ),
        Part::Section(titles[0], vec![Part::Table(endpoints(api, None))]),
    ];
    left.extend(dead_letters);
    left.push(history);
    left.extend(notices::overview_section(&without_effect));
    left.push(super::resources::overview_section(&components));

    let (table, pages) = table(api, &components, &overview, request);
    let right =
        Part::Section(titles[1], vec![Part::Form(filter(request)), Part::Table(table), Part::Pages(pages)]);
    Page { title: "Overview".to_owned(), parts: vec![Part::Split([left, vec![right]])] }
}

/// Capitalizes the first word.
pub(crate) fn capitalize(text: &str) -> String {
    match text.split_once(' ') {
        // IDs stay as they are.
        Some((first, _)) if !first.bytes().all(|byte| byte.is_ascii_lowercase()) => text.to_owned(),
        _ => {
            text.chars().take(1).map(|first| first.to_ascii_uppercase()).chain(text.chars().skip(1)).collect()
        }
    }
}

/// Describes this node's workload.
fn describe_workload(api: &Api) -> String {
    let (targets, _) = api.targets.counts();
    let nodes = api.cluster.as_ref().map(|cluster| cluster.peers().len());
    let shares_targets = api.targets.local_targets().iter().any(|pool| pool.is_shared);

    match nodes {
        Some(nodes) if nodes > 1 && !shares_targets => {
            format!(
                "This node scrapes {}; the {nodes} nodes share no scrape targets.",
                count(targets, "target")
            )
        }
        Some(nodes) if nodes > 1 => {
            format!(
                "This node scrapes {}; {} share the load.",
                count(targets, "target"),
                count(nodes, "node")
            )
        }
        _ if targets == 0 => "Running standalone.".to_owned(), // e.g. it only collects logs
        _ => format!("Running standalone and scraping {}.", count(targets, "target")),
    }
}

fn format_size(bytes: u64) -> String {
    match bytes >> 20 {
        0..10 => format!("{} KiB", number(bytes.div_ceil(1 << 10))),
        mebibytes => format!("{} MiB", number(mebibytes)),
    }
}

/// Adds the signal to an OpenTelemetry endpoint, because its exporter has one endpoint per signal.
fn endpoint_cell(url: &str, items: &str) -> Line {
    let is_otlp = flows::OTLP_ITEM_KINDS.contains(&items);
    let items = if is_otlp { format!(" {items}") } else { String::new() };
    vec![Inline::Code(url.to_owned()), Inline::Muted(items)]
}

fn endpoint_row(endpoint: &EndpointStatus) -> Vec<Line> {
    let report = &endpoint.report;
    let on_disk = match report.disk_bytes {
        0 => Line::new(),
        bytes => text(format_size(bytes)),
    };
    let lag = match report.lag.as_secs() {
        0 if report.delivered == 0 => "nothing sent yet".to_owned(),
        seconds => format!("{seconds} s"),
    };

    vec![
        endpoint_cell(&endpoint.report.url, endpoint.report.items),
        vec![page::component(&endpoint.component)],
        text(number(endpoint.report.pending)),
        on_disk,
        text(lag),
        lost_cell(endpoint.report.lost, endpoint.report.unconfirmed),
    ]
}

/// Removes the endpoints of an OpenTelemetry exporter for signals that it has never had, if it has had others.
fn without_unused_signals(mut endpoints: Vec<EndpointStatus>) -> Vec<EndpointStatus> {
    let is_used = |endpoint: &EndpointStatus| {
        endpoint.report.delivered > 0 || endpoint.report.pending > 0 || endpoint.report.lost > 0
    };
    let in_use: HashSet<String> = endpoints
        .iter()
        .filter(|endpoint| is_used(endpoint))
        .map(|endpoint| endpoint.component.clone())
        .collect();

    endpoints.retain(|endpoint| {
        is_used(endpoint)
            || !flows::OTLP_ITEM_KINDS.contains(&endpoint.report.items)
            || !in_use.contains(&endpoint.component)
    });
    endpoints
}

/// Lists the endpoints of all components, or of one.
pub(super) fn endpoints(api: &Api, component: Option<&str>) -> Table {
    Table {
        id: "endpoints",
        columns: vec![
            Column::text("Endpoint"),
            Column::text("Component"),
            Column::numeric("Pending"),
            Column::numeric("On disk"),
            Column::numeric("Lag"),
            Column::numeric("Lost"),
        ],
        rows: without_unused_signals(delivery::local_endpoints(&api.controller, &api.flows))
            .iter()
            .filter(|endpoint| component.is_none_or(|id| endpoint.component == id))
            .map(endpoint_row)
            .collect(),
        empty: text("No backends."),
    }
}

fn filter(request: &PageRequest) -> Form {
    let states = [("", "all"), ("trouble", "only with problems")];
    Form {
        action: None,
        button: "Filter",
        fields: vec![
            Field {
                name: "q",
                label: "Name or message",
                value: request.get("q").to_owned(),
                control: Control::Search(""),
            },
            Field {
                name: "health",
                label: "Show",
                value: request.get("health").to_owned(),
                control: Control::Select(
                    states.map(|(value, text)| (value.to_owned(), text.to_owned())).into(),
                ),
            },
        ],
    }
}

fn table(
    api: &Api,
    components: &[ComponentInfo],
    overview: &Overview,
    request: &PageRequest,
) -> (Table, Line) {
    let rates = api.rates.current();
    let all = overview.problems.iter().chain(&overview.warnings);
    let local = all.filter(|finding| finding.nodes.iter().any(|node| **node == *api.name));
    let with_problems: HashSet<&String> = local.flat_map(|finding| &finding.components).collect();
    // Alloy's API reports a degraded component as healthy.
    let state = |component: &ComponentInfo| match State::from(&component.health) {
        State::Healthy if with_problems.contains(&component.id) => State::Degraded,
        state => state,
    };
    let search = request.get("q").to_lowercase();
    let matches_filter = |component: &&ComponentInfo| {
        let is_healthy = state(component) == State::Healthy;
        let searchable_text = format!("{} {}", component.id, component.health.message).to_lowercase();
        searchable_text.contains(&search) && (request.get("health").is_empty() || !is_healthy)
    };
    let mut visible: Vec<&ComponentInfo> = components.iter().filter(matches_filter).collect();
    visible.sort_by_cached_key(|component| (state(component), component.id.clone()));
    let page_number =
        request.get("page").parse().unwrap_or(1).clamp(1, visible.len().div_ceil(PAGE_SIZE).max(1));
    let pages = if visible.len() > PAGE_SIZE {
        pages(page_number, visible.len(), PAGE_SIZE, request)
    } else {
        Line::new()
    };
    let row = |component: &ComponentInfo| {
        vec![
            vec![page::component(&component.id)],
            page::state(state(component)),
            text(&component.health.message),
            text(page::rate(rates.get(&component.id))),
            page::since(component.health.since.min(SystemTime::now())),
        ]
    };
    let table = Table {
        id: "components",
        columns: vec![
            Column::text("Component"),
            Column::text("State"),
            Column::text("Message"),
            Column::numeric("Output"),
            Column::numeric("Since"),
        ],
        rows: visible.into_iter().skip((page_number - 1) * PAGE_SIZE).take(PAGE_SIZE).map(row).collect(),
        empty: match components {
            [] => text("None."),
            _ => vec![Inline::Text("No components match. ".to_owned()), link("/", "Show all")],
        },
    };
    (table, pages)
}
