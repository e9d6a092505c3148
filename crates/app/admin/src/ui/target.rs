//! `/target/{component}/{key}`: a target's owner, last scrape and origin.

use std::time::SystemTime;

use serde_json::Value;

use super::page::{self, Inline, Line, Page, Part, Table, link, text};
use super::{PageRequest, partial_data_notes, playground, query};
use crate::api::explain;
use crate::api::listing::{self, TargetFilter, TargetRow};
use crate::{Api, describe_zones};

pub(super) async fn page(api: &Api, location: &str, request: &PageRequest) -> Option<Page> {
    let (pool, key) = location.rsplit_once('/')?;
    // Only the owner knows the target's status, and it may be another node.
    let text_field = |name: &str| request.get(name).to_owned();
    let filter = TargetFilter {
        pool: pool.to_owned(),
        key: key.to_owned(),
        node: text_field("node"),
        url: text_field("url"),
        rows: 1,
        ..TargetFilter::default()
    };
    let explained = explain::by_key(api, pool, u64::from_str_radix(key, 16).ok()?);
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
    let target = explained.unwrap_or_default();
    let local_url = target["scrapeUrl"].as_str().unwrap_or_default();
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
    details.extend(row.advice.as_deref().map(text));

    let title = if url.is_empty() { key } else { url };
    let mut parts = vec![
        Part::Summary { title: title.to_owned(), details },
        Part::Notes(partial_data_notes(peer_warnings)),
    ];
    parts.push(Part::Columns(vec![
        Part::Section("Ownership", vec![Part::List("owner", owner(&target, &row, pool))]),
        Part::Section("Last scrape", vec![Part::List("last", last_scrape(&row, url))]),
        Part::Section("Target labels", vec![Part::List("labels", labels(&target["labels"]))]),
    ]));
    parts.push(Part::Section("Origin", vec![Part::Table(origin_table(&target, pool))]));
    parts.push(Part::Section(
        "Discovered labels",
        vec![Part::List("discovered", labels(&target["discoveredLabels"]))],
    ));
    Some(Page { title: url.to_owned(), parts })
}

/// Keeps the items with a non-empty value.
fn non_empty(items: Vec<(&str, String)>) -> Vec<(String, Line)> {
    items
        .into_iter()
        .filter(|(_, value)| !value.is_empty())
        .map(|(name, value)| (name.to_owned(), text(value)))
        .collect()
}

fn time(value: &Value) -> Option<SystemTime> {
    Some(value.as_str()?.parse::<jiff::Timestamp>().ok()?.into())
}

fn owner(target: &Value, row: &TargetRow, pool: &str) -> Vec<(String, Line)> {
    let text_field = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let node = row.node.clone();
    let views = target["views"].as_array().into_iter().flatten();
    let owner_view = views.filter(|view| view["stands"] == "held").find(|view| view["node"] == node);
    let mut list = Vec::new();
    if !node.is_empty() {
        list.push(("Node".to_owned(), vec![link(query("/targets", [("node", &*node)]), &*node)]));
    }
    if !node.is_empty() && target["views"].as_array().is_none_or(Vec::is_empty) {
        let reason = "clustering is disabled for its component, so every node scrapes all of its targets";
        list.push(("Reason".to_owned(), text(reason)));
    }
    if let Some(owner_view) = owner_view {
        list.extend(time(&owner_view["since"]).map(|at| ("Since".to_owned(), page::since(at))));
        list.extend(non_empty(vec![("Reason", text_field(&owner_view["reason"]))]));
    }
    if node.is_empty() {
        list.push(("Node".to_owned(), text("currently unassigned")));
    }
    let is_shared = target["views"].as_array().is_some_and(|views| !views.is_empty());
    let next = target["candidates"].as_array().into_iter().flatten().map(|next| text_field(&next["node"]));
    let next: Vec<String> = next.filter(|next| is_shared && *next != node).take(3).collect();
    // This node has no schedule for a target that only other nodes know.
    let schedule = target["slots"]["phaseMs"].as_u64().map(|phase| {
        let interval = text_field(&target["scrapeInterval"]);
        format!("every {interval} at offset {phase} ms, on any node")
    });
    let until_next_scrape =
        time(&target["slots"]["next"]).and_then(|at| at.duration_since(SystemTime::now()).ok());
    list.extend(non_empty(vec![
        ("Zone", describe_zones(target).unwrap_or_default()),
        ("Next candidates", next.join(", then ")),
        ("Schedule", schedule.unwrap_or_default()),
        (
            "Next scrape",
            until_next_scrape
                .map(|until_next_scrape| format!("in {}", page::format_duration(until_next_scrape)))
                .unwrap_or_default(),
        ),
    ]));
    list.push(("Component".to_owned(), vec![page::component(pool)]));
    list
}

fn last_scrape(row: &TargetRow, url: &str) -> Vec<(String, Line)> {
    let ago = page::time_from_millis(row.last_ms).map(|time| time.elapsed().unwrap_or_default());
    non_empty(vec![
        ("Time", ago.map_or("not yet".to_owned(), |ago| format!("{} ago", page::format_duration(ago)))),
        ("Duration", format!("{} ms", row.took_ms)),
        ("Result", page::count(row.samples, "sample")),
        ("Test command", format!("curl '{}'", url.replace('\'', "%27"))),
    ])
}

fn labels(labels: &Value) -> Vec<(String, Line)> {
    let labels = labels.as_object().into_iter().flatten();
    labels
        .map(|(name, value)| {
            (name.clone(), vec![Inline::Code(value.as_str().unwrap_or_default().to_owned())])
        })
        .collect()
}

/// Lists the components that the target passed through, with the changes that their rules made.
fn origin_table(target: &Value, pool: &str) -> Table {
    let mut rows: Vec<Vec<Line>> = Vec::new();
    for hop in target["way"].as_array().into_iter().flatten() {
        let component = vec![page::component(hop["component"].as_str().unwrap_or_default())];
        let steps = hop["steps"].as_array().map_or(&[][..], Vec::as_slice);
        let unused_rules: Vec<String> =
            hop["rulesWithoutEffect"].as_array().into_iter().flatten().map(Value::to_string).collect();
        if steps.is_empty() && unused_rules.is_empty() {
            rows.push(vec![component, Line::new(), text("provides the target")]);
            continue;
        }
        for step in steps {
            let changes = step["changes"].as_array().into_iter().flatten().map(change);
            rows.push(vec![
                component.clone(),
                text(step["rule"].to_string()),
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
        if let (Some(id), Some(example)) = (hop["component"].as_str(), hop["example"].as_str()) {
            let edit = link(playground::location(id, example), "Try other rules on this target");
            rows.push(vec![vec![page::component(id)], Line::new(), vec![edit]]);
        }
    }
    rows.push(vec![vec![page::component(pool)], Line::new(), text("scrapes the target")]);
    Table { id: "way", columns: &["Component", "Rule#", "Effect"], rows, ..Table::default() }
}

/// `job: "" → "a"`
fn change(change: &Value) -> String {
    let text_field =
        |field: &str| change[field].as_str().map_or("none".to_owned(), |value| format!("{value:?}"));
    format!(
        "{}: {} → {}",
        change["label"].as_str().unwrap_or_default(),
        text_field("before"),
        text_field("after")
    )
}
