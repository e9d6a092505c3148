//! The section about dead letters, on the overview and on the page of a writer.

use std::cmp::Reverse;

use component::is_same_or_subcomponent;
use delivery::{DeadLetterGroup, DeadLetterSummary, EndpointId};
use node_state::numbers::{count, number};

use super::PageRequest;
use super::page::{self, Column, Inline, Line, Part, Table, link, text};
use crate::Api;
use crate::api::dead_letters::{self, DeadLetterRequest};

/// The number of listed groups. The API has all of them.
const MAX_ROWS: usize = 20;

/// Lists the dead letters of all components, or of one writer, added up over the nodes.
pub(super) async fn section(api: &Api, component: Option<&str>, page: &PageRequest) -> Option<Part> {
    // Only writers are worth a request to the other nodes.
    if component.is_some_and(|wanted| api.dead_letters.queues().iter().all(|(id, _)| id.component != wanted))
    {
        return None;
    }

    // The page already names the nodes that do not respond.
    let components = Vec::from_iter(component.map(str::to_owned));
    let request = DeadLetterRequest { components, ..DeadLetterRequest::default() };
    let (queues, _) = dead_letters::cluster_wide(api, &request).await;

    let mut groups = Vec::new();
    for nodes in queues.chunk_by(|a, b| a.id == b.id) {
        let summary = DeadLetterSummary::merged(nodes.iter().map(|queue| &queue.groups));
        groups.extend(summary.groups().iter().map(|group| (&nodes[0].id, group.clone())));
    }
    groups.sort_by_key(|(_, group)| Reverse(group.items));

    // The default names of endpoints are hashes.
    let endpoints = api.controller.endpoints();
    let url = |id: &EndpointId| {
        let mut own = endpoints.iter().filter(|(writer, _)| is_same_or_subcomponent(&id.component, writer));
        own.find(|(_, report)| report.name == id.endpoint)
            .map_or(id.endpoint.clone(), |(_, report)| report.url.clone())
    };

    let items = queues.iter().map(|queue| queue.items).sum();
    let in_retry = queues.iter().map(|queue| queue.groups.items_in_retry()).sum();
    let advice = (!groups.is_empty()).then(|| Part::Text(advice(items, in_retry, &page.origin)));
    let table = Table {
        id: "dead-letters",
        columns: vec![
            Column::text("Endpoint"),
            Column::text("Component"),
            Column::text("Source"),
            Column::numeric("Items"),
            Column::text("Last rejected"),
            Column::text("Reason"),
        ],
        rows: groups.iter().take(MAX_ROWS).map(|(id, group)| row(url(id), &id.component, group)).collect(),
        empty: text("No rejected items wait for a replay."),
    };
    Some(Part::Section("Dead letters", advice.into_iter().chain([Part::Table(table)]).collect()))
}

/// Distinguishes the items that need a replay from those that the endpoints still retry.
fn advice(items: u64, in_retry: u64, server: &str) -> Line {
    let mut advice = Line::new();

    if in_retry > 0 {
        let items = count(in_retry as usize, "item");
        advice.push(Inline::Text(format!("{items} will be retried automatically for up to an hour. ")));
    }
    if items > in_retry {
        let items = count((items - in_retry) as usize, "rejected item");
        advice.extend([
            Inline::Text(format!("{items} can be sent again. Correct the backend, then run ")),
            Inline::Code(format!("collector queue replay --server '{server}'")),
            Inline::Text(". ".to_owned()),
        ]);
    }

    advice.push(link("/api/v1/cluster/dead-letters", "View all as JSON"));
    advice
}

fn row(url: String, component: &str, group: &DeadLetterGroup) -> Vec<Line> {
    let mut source = vec![Inline::Code(group.source.clone())];
    source.extend(group.tenant.as_ref().map(|tenant| Inline::Muted(format!(" tenant {tenant}"))));

    vec![
        vec![Inline::Code(url)],
        vec![page::component(component)],
        source,
        text(number(group.items)),
        Vec::from_iter(page::time_from_millis(group.last_rejected_ms).map(Inline::Time)),
        text(&group.reason),
    ]
}
