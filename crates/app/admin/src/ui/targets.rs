//! `/targets`: the targets of all nodes, with failures and their causes.

use std::time::Duration;

use node_state::listing::{self, SortOrder, TargetFilter, TargetListing, TargetRow};
use node_state::numbers::{count, number};
use node_state::target_labels::example_id;

use super::page::{
    self, Column, Control, Field, Form, Inline, Line, Page, Part, State, Table, format_duration, link, text,
};
use super::{PageRequest, partial_data_notes, playground, query};
use crate::Api;
use crate::api::dropped::{self, DroppedQuery, DroppedTarget};

/// Rows of a page.
const PAGE_SIZE: usize = 100;
/// The value of the `health` parameter that selects dropped targets.
const DROPPED: &str = "dropped";
/// Jobs that are listed by default.
const MAX_JOBS: usize = 10;
/// Causes that are listed.
const MAX_CAUSES: usize = 20;
/// The maximum number of discovery components listed when there are no targets.
const MAX_SOURCES: usize = 10;
/// The maximum length of a URL or cause in a link.
const MAX_LINK_BYTES: usize = 500;
/// The last reachable page. Further targets require a filter.
const MAX_PAGE: usize = 1_000;

pub(super) async fn page(api: &Api, request: &PageRequest) -> Page {
    let page_number = request.get("page").parse::<usize>().unwrap_or(1).clamp(1, MAX_PAGE);
    if request.get("health") == DROPPED {
        return dropped_page(api, request, page_number);
    }
    let parameter = |name: &str| request.get(name).to_owned();
    let target_filter = TargetFilter {
        q: request.get("q").to_lowercase(),
        job: parameter("job"),
        node: parameter("node"),
        pool: parameter("pool"),
        health: parameter("health"),
        causes: request.get("cause").split_terminator('.').map(str::to_owned).collect(),
        rows: page_number * PAGE_SIZE,
        order: SortOrder::from_param(request.get("sort")).unwrap_or_default(),
        ..TargetFilter::default()
    };
    let (listing, warnings) = listing::cluster_wide(api, &target_filter).await;
    let title = match (listing.found, listing.down) {
        (0, _) if listing.all == 0 && request.query.is_empty() => "No targets".to_owned(),
        (0, _) => "No targets match".to_owned(),
        (found, 0) => format!("{}, none down", count(found, "target")),
        (found, 1) => format!("1 of {} is down", count(found, "target")),
        (found, down) => format!("{} of {} are down", number(down as u64), count(found, "target")),
    };
    let title = if warnings.is_empty() { title } else { format!("{title}, on the nodes that responded") };
    let details = match (request.query.is_empty(), listing.all) {
        (true, 0) => sources(api),
        (true, _) => {
            vec![vec![link(query("/targets", [("health", DROPPED)]), "Show dropped targets")]]
        }
        (false, _) if !target_filter.causes.is_empty() => {
            vec![vec![
                Inline::Text("Only the targets of one problem are listed. ".to_owned()),
                link("/targets", "Show all"),
            ]]
        }
        (false, _) => vec![vec![link("/targets", "Show all")]],
    };
    let details = if listing.found == 0 && !request.get("q").is_empty() {
        let dropped_search = query("/targets", [("health", DROPPED), ("q", request.get("q"))]);
        let explain = query("/explain", [("target", request.get("q"))]);
        let links = [link(explain, "Explain why"), link(dropped_search, "Search dropped targets")];
        details.into_iter().chain([page::join_inlines(links, " · ")]).collect()
    } else {
        details
    };
    let page_number = page_number.min(listing.shown.div_ceil(PAGE_SIZE).max(1));
    let table = Table {
        id: "targets",
        columns: vec![
            Column::text("Target"),
            Column::text("Error and labels"),
            Column::text("Job"),
            Column::text("Scraped by"),
            Column::numeric("Last scrape"),
            Column::numeric("Duration").optional(),
            Column::numeric("Samples"),
            Column::numeric("Failed").optional(),
        ],
        rows: listing.rows.iter().skip((page_number - 1) * PAGE_SIZE).take(PAGE_SIZE).map(row).collect(),
        empty: text("None."),
    };
    let parts = vec![
        Part::Summary { title, details },
        Part::Notes(partial_data_notes(warnings)),
        Part::Form(filter(api, &listing, request)),
        Part::Table(causes(&listing)),
        Part::Section("Jobs", vec![Part::Table(jobs(&listing, request))]),
        Part::Section(
            "Targets",
            vec![Part::Table(table), Part::Pages(pages(page_number, listing.shown, PAGE_SIZE, request))],
        ),
    ];
    Page { title: count(listing.shown, "target"), parts }
}

/// Explains an empty target list with the health of the discovery components.
fn sources(api: &Api) -> Vec<Line> {
    if api.targets.pools().is_empty() {
        return vec![text("No scrape components are configured.")];
    }
    let all =
        api.controller.components().into_iter().filter(|component| component.name.starts_with("discovery."));
    let messages = all.map(|component| {
        vec![page::component(&component.id), Inline::Text(format!(": {}", component.health.message))]
    });
    let dropped = vec![link(query("/targets", [("health", DROPPED)]), "Show dropped targets")];
    messages.take(MAX_SOURCES).chain([dropped]).collect()
}

/// Lists the discovered targets that are not scraped.
fn dropped_page(api: &Api, request: &PageRequest, page_number: usize) -> Page {
    let query = DroppedQuery {
        q: request.get("q").to_owned(),
        limit: PAGE_SIZE,
        after: (page_number - 1) * PAGE_SIZE,
    };
    let (total, all) = dropped::all(api, &query);
    let title = match total {
        0 if !query.q.is_empty() => "No dropped targets match".to_owned(),
        0 => "All discovered targets are scraped".to_owned(),
        _ => format!("{} not scraped", count(total, "discovered target")),
    };
    let row = |dropped_target: DroppedTarget| {
        let reason = match dropped_target.rule {
            Some(rule) => {
                let to = playground::location(&dropped_target.component, &example_id(&dropped_target.labels));
                vec![link(to, format!("rule {rule}")), Inline::Text(format!(": {}", dropped_target.why))]
            }
            None => text(&dropped_target.why),
        };
        let labels = vec![Inline::Muted(dropped_target.labels.to_string())];
        vec![
            vec![Inline::Code(dropped_target.address)],
            vec![page::component(&dropped_target.component)],
            reason,
            labels,
        ]
    };
    let table = Table {
        id: "dropped",
        columns: vec![
            Column::text("Address"),
            Column::text("Dropped by"),
            Column::text("Reason"),
            Column::text("Labels"),
        ],
        rows: all.into_iter().map(row).collect(),
        empty: text("None."),
    };
    let details = vec![vec![link("/targets", "Show active targets")]];
    let pages = Part::Pages(pages(page_number, total, PAGE_SIZE, request));
    let mut filter = filter(api, &TargetListing::default(), request);
    filter.fields.retain(|field| ["q", "health"].contains(&field.name));
    let parts = vec![Part::Summary { title, details }, Part::Form(filter), Part::Table(table), pages];
    Page { title: "Dropped targets".to_owned(), parts }
}

/// Converts a target's health to a state.
pub(super) fn state(health: &str) -> State {
    match health {
        "up" => State::Healthy,
        "down" => State::Unhealthy,
        _ => State::Unknown,
    }
}

fn row(target: &TargetRow) -> Vec<Line> {
    let ago = page::time_from_millis(target.last_ms).map(|time| time.elapsed().unwrap_or_default());
    let url = if target.url.len() <= MAX_LINK_BYTES { &*target.url } else { "" };
    let to = query(&location(target), [("node", &*target.node), ("url", url), ("id", &target.id)]);
    vec![
        vec![
            Inline::StateIcon(state(&target.health)),
            Inline::Link { to, text: target.url.clone(), is_code: true },
        ],
        labels_and_error(target),
        text(&target.job),
        text(&target.node),
        text(ago.map_or("not yet".to_owned(), |ago| format!("{} s ago", ago.as_secs()))),
        text(format_duration(Duration::from_millis(target.took_ms))),
        text(number(target.samples as u64)),
        text(failures(target)),
    ]
}

/// Returns the path of a target's page.
pub(super) fn location(target: &TargetRow) -> String {
    // Pools of replicas end in `#1` and so on.
    format!("/target/{}/{}", target.pool.replace('#', "%23"), target.key)
}

fn labels_and_error(target: &TargetRow) -> Line {
    let error = (!target.error.is_empty()).then(|| Inline::Alert(listing::cause(&target.url, &target.error)));
    page::join_inlines(error.into_iter().chain([Inline::Muted(target.labels.clone())]), " ")
}

/// Formats the failed and all scrapes, such as `3 of 120`. Empty if they are unknown.
pub(super) fn failures(target: &TargetRow) -> String {
    match target.scrapes {
        0 => String::new(),
        scrapes => format!("{} of {}", number(target.failures.into()), number(scrapes.into())),
    }
}

/// Lists the health of the jobs, those with the most failures first.
fn jobs(listing: &TargetListing, request: &PageRequest) -> Table {
    let mut jobs = Vec::from_iter(&listing.job_health);
    jobs.sort_by_key(|(_, health)| std::cmp::Reverse(health.down));
    let limit = if request.get("jobs") == "all" { jobs.len() } else { MAX_JOBS };

    let mut rows: Vec<Vec<Line>> = Vec::new();
    for (job, health) in jobs.iter().take(limit) {
        let filter = if job.len() <= MAX_LINK_BYTES { job.as_str() } else { "" };
        let down = if health.down > 0 { vec![Inline::Alert(number(health.down))] } else { text("0") };
        rows.push(vec![
            vec![link(request.with("job", filter), *job)],
            text(number(health.up)),
            down,
            text(number(health.total)),
        ]);
    }
    if jobs.len() > limit {
        rows.push(vec![vec![link(
            request.with("jobs", "all"),
            format!("Show all {}", count(jobs.len(), "job")),
        )]]);
    }

    let columns =
        vec![Column::text("Job"), Column::numeric("Up"), Column::numeric("Down"), Column::numeric("Total")];
    Table { id: "jobs", columns, rows, empty: text("None.") }
}

/// Failures by job and cause, the commonest first.
pub(super) fn causes(listing: &TargetListing) -> Table {
    let mut causes: Vec<(usize, &String, &String)> = Vec::new();
    for (job, job_causes) in &listing.causes {
        causes.extend(job_causes.iter().map(|(cause, count)| (*count, job, cause)));
    }
    causes.sort_by_key(|(count, ..)| std::cmp::Reverse(*count));
    let row = |(count, job, cause): (usize, &String, &String)| {
        vec![
            vec![link(cause_link(job, cause), job)],
            text(number(count as u64)),
            vec![Inline::Alert(cause.clone())],
            text(listing.advice.get(cause).map_or("", String::as_str)),
        ]
    };
    causes.truncate(MAX_CAUSES);
    let others = listing.down.saturating_sub(causes.iter().map(|(count, ..)| count).sum()) as u64;
    let others = (others > 0).then(|| {
        vec![text("Other causes"), text(number(others)), text("Filter the targets to see these causes.")]
    });
    let rows = causes.into_iter().map(row).chain(others).collect();
    Table {
        id: "causes",
        columns: vec![
            Column::text("Job"),
            Column::numeric("Down"),
            Column::text("Cause"),
            Column::text("Advice"),
        ],
        rows,
        ..Table::default()
    }
}

/// Links to a job's targets with this failure cause, by searching for its longest address-free part.
fn cause_link(job: &str, cause: &str) -> String {
    let search_text = cause.split('…').max_by_key(|part| part.len()).unwrap_or_default();
    let search_text = &search_text[..search_text.floor_char_boundary(MAX_LINK_BYTES)];
    let job = if job.len() <= MAX_LINK_BYTES { job } else { "" };
    query("/targets", [("job", job), ("health", "down"), ("q", search_text.trim_matches([':', ' ']))])
}

fn filter(api: &Api, listing: &TargetListing, request: &PageRequest) -> Form {
    let choice = |name, label, choices: Vec<(String, String)>| {
        let all = (String::new(), "all".to_owned());
        let control = Control::Select(std::iter::once(all).chain(choices).collect());
        Field { name, label, value: request.get(name).to_owned(), control }
    };
    let to_choice = |text: &String| (text.clone(), text.clone());
    let peers = api.cluster.as_ref().map(|cluster| cluster.peers()).unwrap_or_default();
    let states =
        [("up", "up"), ("down", "down"), ("unknown", "not scraped yet"), (DROPPED, "dropped by a rule")];
    let owned = |(value, text): (&str, &str)| (value.to_owned(), text.to_owned());
    let orders =
        [("", "down first"), ("duration", "slowest first"), ("samples", "largest first")].map(owned).into();
    let q = request.get("q").to_owned();
    Form {
        action: None,
        button: "Filter",
        fields: vec![
            Field { name: "q", label: "Address, label, error", value: q, control: Control::Search("") },
            choice("job", "Job", listing.jobs.iter().map(to_choice).collect()),
            choice("node", "Node", peers.iter().map(|peer| to_choice(&peer.name)).collect()),
            choice("pool", "Component", listing.pools.iter().map(to_choice).collect()),
            choice("health", "State", states.map(owned).into()),
            Field {
                name: "sort",
                label: "Sort by",
                value: request.get("sort").to_owned(),
                control: Control::Select(orders),
            },
            Field {
                name: "cause",
                label: "",
                value: request.get("cause").to_owned(),
                control: Control::Hidden,
            },
        ],
    }
}

/// `1 to 100 of 512`, and links to the pages around.
pub(super) fn pages(page_number: usize, total: usize, page_size: usize, request: &PageRequest) -> Line {
    if total == 0 {
        return Line::new();
    }
    let (from, to) = ((page_number - 1) * page_size + 1, (page_number * page_size).min(total));
    let mut line =
        text(format!("{} to {} of {}", number(from as u64), number(to as u64), number(total as u64)));
    for (page, name, exists) in [
        (page_number - 1, "Previous", page_number > 1),
        (page_number + 1, "Next", to < total && page_number < MAX_PAGE),
    ] {
        if exists {
            line.extend([
                Inline::Text(" · ".to_owned()),
                link(request.with("page", &page.to_string()), name),
            ]);
        }
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unlisted_causes_are_counted() {
        let job_causes_of = |job: usize| (job.to_string(), [("refused".to_owned(), 2)].into());
        let rows = causes(&TargetListing {
            down: 60,
            causes: (0..30).map(job_causes_of).collect(),
            ..TargetListing::default()
        })
        .rows;
        assert_eq!((rows.len(), &rows[MAX_CAUSES][1]), (MAX_CAUSES + 1, &text("20")));
    }

    #[test]
    fn pagination_links_to_adjacent_pages() {
        let request = PageRequest::new(&"/targets?job=a".parse().unwrap(), "");
        let link_count = |page_number| pages(page_number, 250, 100, &request).len();
        assert_eq!(
            (link_count(1), link_count(2), link_count(3), pages(1, 0, 100, &request).len()),
            (3, 5, 3, 0)
        );
    }
}
