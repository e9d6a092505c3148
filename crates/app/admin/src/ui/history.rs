//! `/history` and its section of the overview: what has happened in the last day.

use std::time::{Duration, UNIX_EPOCH};

use node_state::numbers::count;

use super::page::{Column, Inline, Line, Page, Part, Table, link, text};
use super::partial_data_notes;
use crate::Api;
use crate::api::history;
use crate::timeline::{Event, EventKind, Timeline};

/// The number of events in a section of another page.
const OVERVIEW_EVENTS: usize = 10;
/// The number of recent events among which joins and leaves are searched. It bounds the cost of an update.
const SEARCHED_EVENTS: usize = 100;

pub(super) async fn page(api: &Api) -> Page {
    let (timeline, warnings) = history::cluster_wide(api).await;
    let title = format!("{} in the last day", count(timeline.events.len(), "event"));
    let mut completeness = vec![Inline::Text("Complete since ".to_owned()), time(timeline.complete_since_ms)];
    completeness.extend(text(". A node that crashes loses its events."));

    let parts = vec![
        Part::Summary { title, details: vec![completeness] },
        Part::Notes(partial_data_notes(warnings)),
        table(&timeline),
    ];
    Page { title: "History".to_owned(), parts }
}

/// Returns the section of the overview, which itself reports the nodes that do not respond.
pub(super) async fn section(api: &Api) -> Part {
    let (mut excerpt, _) = history::excerpt(api, OVERVIEW_EVENTS).await;
    let timeline = &mut excerpt.timeline;

    // Old error messages beside the current ones would be mistaken for them.
    timeline.events.iter_mut().for_each(|event| event.detail.clear());

    let completeness = vec![
        Inline::Muted("Complete since ".to_owned()),
        time(timeline.complete_since_ms),
        Inline::Text(" · ".to_owned()),
        link("/history", "Show all events and their details"),
    ];
    Part::Section("Last 24 hours", vec![table(timeline), Part::Text(completeness)])
}

/// Returns the section of the clustering page.
pub(super) async fn membership_section(api: &Api) -> Part {
    let (mut excerpt, _) = history::excerpt(api, SEARCHED_EVENTS).await;
    let timeline = &mut excerpt.timeline;

    timeline.events.retain(|event| event.kind == EventKind::Membership);
    timeline.events.truncate(OVERVIEW_EVENTS);
    Part::Section("Joins and leaves", vec![table(timeline)])
}

fn time(ms: u64) -> Inline {
    Inline::Time(UNIX_EPOCH + Duration::from_millis(ms))
}

fn table(timeline: &Timeline) -> Part {
    Part::Table(Table {
        id: "history",
        columns: ["Start", "End", "Event", "Nodes", "Detail"].map(Column::text).into(),
        rows: timeline.events.iter().map(row).collect(),
        empty: text("No events."),
    })
}

fn row(event: &Event) -> Vec<Line> {
    let end = match event.end_ms {
        None => vec![Inline::Alert("ongoing".to_owned())],
        Some(end) if end == event.start_ms => Line::new(),
        Some(end) => vec![time(end)],
    };
    let what = vec![Inline::Text(format!("{} ", event.what)), Inline::Code(event.component.clone())];

    vec![vec![time(event.start_ms)], end, what, text(event.affected_nodes()), text(&event.detail)]
}
