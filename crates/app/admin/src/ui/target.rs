//! `/target/{component}/{key}`: a target's owner, last scrape and origin.

use std::time::{Duration, SystemTime};

use diagnosis::TargetRef;
use diagnosis::trace::{self, TraceRequest};
use model::Labels;
use node_state::listing::{self, TargetFilter, TargetRow};
use node_state::numbers::count;
use node_state::origin::{Hop, LabelChange};
use node_state::ownership::compare_zones;

use super::page::{self, Column, Inline, Line, Page, Part, Table, link, text};
use super::{PageRequest, partial_data_notes, playground, query};
use crate::Api;
use crate::api::explain::{self, Explanation};

pub(super) async fn page(api: &Api, location: &str, request: &PageRequest) -> Option<Page> {
    let (pool, key) = location.rsplit_once('/')?;
    // Only the owner knows the target's status, and it may be another node.
    let text_field = |name: &str| request.get(name).to_owned();
    let filter = TargetFilter {
        pool: pool.to_owned(),
        key: key.to_owned(),
        node: text_field("node"),
        url: text_field("url"),
        id: text_field("id"),
        rows: 1,
        ..TargetFilter::default()
    };
    let explained = explain::by_key(api, pool, u64::from_str_radix(key, 16).ok()?, request.get("id"));
    let ((listing_result, mut peer_warnings), explained) =
        tokio::join!(listing::cluster_wide(api, &filter), explained);
    let mut row = listing_result.rows.into_iter().next();
    if row.is_none() && !filter.node.is_empty() {
        // The target may have moved to another node.
        let filter = TargetFilter { node: String::new(), ..filter };
        let (listing_result, warnings) = listing::cluster_wide(api, &filter).await;
        (row, peer_warnings) = (listing_result.rows.into_iter().next(), warnings);
    }
    let row = match (row, &explained) {
        (None, None) if peer_warnings.is_empty() => return None,
        // The target may currently have no owner.
        (row, _) => row.unwrap_or_default(),
    };

    // There is no explanation for a target that only other nodes know.
    let explained = explained.as_ref();
    let target = explained.map(|explained| &*explained.target);
    let path = explained.map_or(&[][..], |explained| &explained.path[..]);

    let local_url = target.map_or("", |target| &*target.url);
    let url = if row.url.is_empty() { local_url } else { &row.url };
    let mut health = match (&*row.health, &row.error) {
        ("down", error) => vec![Inline::Alert(format!("Down: {error}"))],
        ("up", _) => text("Up"),
        _ if !peer_warnings.is_empty() => text("Unknown: its owner may be a node that did not respond"),
        _ => text("Not scraped yet"),
    };
    if let Some(since) = page::time_from_millis(row.since_ms) {
        health.push(Inline::Text(" since ".to_owned()));
        health.extend(page::since(since));
    }
    let mut details = vec![health];
    details.extend(
        (!row.instance.is_empty()).then(|| text(format!("Instance {} of the job {}", row.instance, row.job))),
    );
    details.extend(row.advice.as_deref().map(text));
    details.extend((!row.node.is_empty()).then(|| inspection_links(&row)));

    let title = if url.is_empty() { key } else { url };
    let mut parts = vec![
        Part::Summary { title: title.to_owned(), details },
        Part::Notes(partial_data_notes(peer_warnings)),
    ];
    parts.push(Part::Columns(vec![
        Part::Section("Ownership", vec![Part::List("owner", owner(explained, &row, pool))]),
        Part::Section("Last scrape", vec![Part::List("last", last_scrape(&row, url))]),
        Part::Section(
            "Target labels",
            vec![Part::List("labels", labels(target.map(|target| &target.labels)))],
        ),
    ]));
    if request.get("show") == "metrics" && !row.node.is_empty() {
        parts.extend(metrics(api, &row).await);
    }
    parts.push(Part::Section("Origin", vec![Part::Table(origin_table(path, pool))]));
    parts.push(Part::Section(
        "Discovered labels",
        vec![Part::List("discovered", labels(target.map(|target| target.discovered.labels()).as_ref()))],
    ));
    Some(Page { title: url.to_owned(), parts })
}

/// Links to the views that may send a request to the target.
fn inspection_links(row: &TargetRow) -> Line {
    let owner = [("node", row.node.as_str()), ("url", row.url.as_str()), ("id", row.id.as_str())];
    let metrics = query(&super::targets::location(row), owner.into_iter().chain([("show", "metrics")]));
    let response =
        query("/debug/response", owner.into_iter().chain([("pool", &*row.pool), ("key", &*row.key)]));

    page::join_inlines([link(metrics, "List its metrics"), link(response, "Fetch its response")], " · ")
}

async fn metrics(api: &Api, row: &TargetRow) -> Option<Part> {
    let key = u64::from_str_radix(&row.key, 16).ok()?;
    let id = u64::from_str_radix(&row.id, 16).unwrap_or_default();
    let target = TargetRef { pool: row.pool.clone(), key, url: row.url.clone(), id };

    let trace =
        trace::on_node(api, &row.node, TraceRequest { target, metric: String::new(), may_scrape: true })
            .await;
    Some(super::explain::metric_section(&trace.diagnosis, &row.url))
}

/// Keeps the items with a non-empty value.
fn non_empty(items: Vec<(&str, String)>) -> Vec<(String, Line)> {
    items
        .into_iter()
        .filter(|(_, value)| !value.is_empty())
        .map(|(name, value)| (name.to_owned(), text(value)))
        .collect()
}

fn parse_time(text: &str) -> Option<SystemTime> {
    text.parse::<jiff::Timestamp>().ok()?.try_into().ok()
}

fn owner(explained: Option<&Explanation>, row: &TargetRow, pool: &str) -> Vec<(String, Line)> {
    let node = row.node.as_str();
    let views = explained.map_or(&[][..], |explained| &explained.views[..]);

    let mut list = Vec::new();
    if !node.is_empty() {
        list.push(("Node".to_owned(), vec![link(query("/targets", [("node", node)]), node)]));
    }
    if !node.is_empty() && views.is_empty() {
        let reason = "the target is on the own host, or clustering is disabled for its component, so every node scrapes it";
        list.push(("Reason".to_owned(), text(reason)));
    }
    if let Some(view) = views.iter().find(|view| view.is_held() && view.node == node) {
        let since = view.since.as_deref().and_then(parse_time);
        list.extend(since.map(|at| ("Since".to_owned(), page::since(at))));
        list.extend(non_empty(vec![("Reason", view.reason.clone())]));
    }
    if node.is_empty() {
        list.push(("Node".to_owned(), text("currently unassigned")));
    }

    if let Some(explained) = explained {
        list.extend(placement(explained, node));
        list.extend(schedule(explained));
    }
    list.push(("Component".to_owned(), vec![page::component(pool)]));
    list
}

/// Describes the target's zone and the nodes that would take it over from `owner`.
fn placement(explained: &Explanation, owner: &str) -> Vec<(String, Line)> {
    let Some(placement) = &explained.placement else { return Vec::new() };

    let zones = explained.target.zone().zip(placement.owner_zone.as_deref());
    let zones = zones.map(|(target_zone, owner_zone)| compare_zones(target_zone, owner_zone));

    let is_shared = !explained.views.is_empty();
    let candidates = placement.candidates.iter().map(|candidate| candidate.node.as_str());
    let next: Vec<&str> = candidates.filter(|node| is_shared && *node != owner).take(3).collect();

    non_empty(vec![("Zone", zones.unwrap_or_default()), ("Next candidates", next.join(", then "))])
}

fn schedule(Explanation { target, schedule, .. }: &Explanation) -> Vec<(String, Line)> {
    let interval = syntax::format_duration(target.interval);
    let description = format!("every {interval} at offset {} ms, on any node", schedule.phase_ms);

    let next_scrape = SystemTime::UNIX_EPOCH + Duration::from_millis(schedule.next_ms);
    let remaining = next_scrape.duration_since(SystemTime::now());
    let remaining = remaining.map(|remaining| format!("in {}", page::format_duration(remaining)));

    non_empty(vec![("Schedule", description), ("Next scrape", remaining.unwrap_or_default())])
}

fn last_scrape(row: &TargetRow, url: &str) -> Vec<(String, Line)> {
    let ago = page::time_from_millis(row.last_ms).map(|time| time.elapsed().unwrap_or_default());
    non_empty(vec![
        ("Time", ago.map_or("not yet".to_owned(), |ago| format!("{} ago", page::format_duration(ago)))),
        ("Duration", format!("{} ms", row.took_ms)),
        ("Result", count(row.samples, "sample")),
        ("Failed on this owner", super::targets::failures(row)),
        ("Test command", format!("curl '{}'", url.replace('\'', "%27"))),
    ])
}

fn labels(labels: Option<&Labels>) -> Vec<(String, Line)> {
    let Some(labels) = labels else { return Vec::new() };

    let redacted = scrape::redact_labels(labels);
    redacted.iter().map(|(name, value)| (name.to_owned(), vec![Inline::Code(value.to_owned())])).collect()
}

/// Lists the components that the target passed through, with the changes that their rules made.
fn origin_table(path: &[Hop], pool: &str) -> Table {
    let mut rows: Vec<Vec<Line>> = Vec::new();
    for hop in path {
        let component = vec![page::component(&hop.component)];
        let unused_rules: Vec<String> = hop.ineffective_rules().iter().map(usize::to_string).collect();
        if hop.steps.is_empty() && unused_rules.is_empty() {
            rows.push(vec![component, Line::new(), text("provides the target")]);
            continue;
        }
        for step in &hop.steps {
            let changes = step.changes.iter().map(change);
            rows.push(vec![
                component.clone(),
                text(step.rule.to_string()),
                text(changes.collect::<Vec<_>>().join(", ")),
            ]);
        }
        if !unused_rules.is_empty() {
            rows.push(vec![
                component,
                Line::new(),
                vec![Inline::Muted(format!("no effect: rule {}", unused_rules.join(", ")))],
            ]);
        }
        if let Some(example) = &hop.example {
            let edit = link(playground::location(&hop.component, example), "Try other rules on this target");
            rows.push(vec![vec![page::component(&hop.component)], Line::new(), vec![edit]]);
        }
    }
    rows.push(vec![vec![page::component(pool)], Line::new(), text("scrapes the target")]);
    Table {
        id: "way",
        columns: vec![Column::text("Component"), Column::numeric("Rule"), Column::text("Effect")],
        rows,
        ..Table::default()
    }
}

/// `job: "" → "a"`
fn change(LabelChange { label, before, after }: &LabelChange) -> String {
    format!("{label}: {} → {}", quote(before.as_deref()), quote(after.as_deref()))
}

fn quote(value: Option<&str>) -> String {
    value.map_or_else(|| "none".to_owned(), |value| format!("{value:?}"))
}
