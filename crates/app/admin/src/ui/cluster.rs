//! `/clustering`: the load distribution, the status of each node, and a scaling simulation.

use std::collections::BTreeMap;

use cluster::ownership::Name;
use cluster::{Cluster, Peer};
use node_state::numbers::{count, number};

use super::page::{
    Column, Control, Field, Form, Inline, Line, OVERLOAD_RATIO, Page, Part, State, Table, component,
    format_duration, link, since, text, time_from_millis,
};
use super::{PageRequest, partial_data_notes, query};
use crate::Api;
use crate::api::moves::{self, TargetMove};
use crate::api::nodes::{self as figures, NodeStats};
use crate::api::simulate;

/// With more nodes than this, the page adds a load chart above the table.
const LOAD_CHART_THRESHOLD: usize = 12;
/// The number of listed moves. The JSON API has more.
const MAX_LISTED_MOVES: usize = 20;
/// The usual consequence of a lost node.
pub(super) const TARGETS_MOVED: &str = "The remaining nodes scrape its targets.";

pub(super) async fn page(api: &Api, request: &PageRequest) -> Page {
    let Some(cluster) = &api.cluster else {
        let command = "collector join --peers 10.0.0.1:12345,10.0.0.2:12345 config.alloy";
        let details = vec![text("This node scrapes all targets. To share them with other nodes, run:")];
        let summary = Part::Summary { title: "Clustering is disabled".to_owned(), details };
        return Page {
            title: "Standalone".to_owned(),
            parts: vec![summary, Part::Code("command", vec![text(command)])],
        };
    };
    let peers = crate::api::configuration::comparable_peers(cluster);
    let mean = peers.iter().map(|peer| peer.load).sum::<u64>() as f64 / peers.len().max(1) as f64;
    let ((stats, warnings), (moves, _), membership) = tokio::join!(
        figures::cluster_wide(api),
        moves::cluster_wide(api),
        super::history::membership_section(api)
    );
    let notes =
        Part::Notes(lost(api, TARGETS_MOVED).into_iter().chain(partial_data_notes(warnings)).collect());
    let mut parts = vec![summary(&peers, &stats, mean), notes];
    let search_field = Field {
        name: "q",
        label: "Find a target",
        value: String::new(),
        control: Control::Search("address, label, job"),
    };
    parts.push(Part::Form(Form { action: Some("/targets"), fields: vec![search_field], button: "Find" }));
    let load_note = "Load is the cost that is balanced across nodes: 1 per sample plus 100 per scrape.";
    let load_note = Part::Text(vec![Inline::Muted(load_note.to_owned())]);
    parts.push(Part::Section("Nodes", vec![Part::Table(nodes(&peers, &stats, mean)), load_note]));
    parts.push(Part::Columns(vec![
        membership,
        Part::Section("Simulate scaling", simulation(cluster, &peers, request).await),
    ]));
    parts.push(Part::Section("Recent moves", vec![Part::Table(moves_table(&moves))]));
    Page { title: count(peers.len(), "node"), parts }
}

/// Describes the nodes that disappeared within the last hour.
pub(super) fn lost(api: &Api, consequence: &str) -> Vec<String> {
    let lost = api.cluster.iter().flat_map(Cluster::lost_nodes);
    lost.map(|lost| format!("{} was lost {} ago. {consequence}", lost.name, format_duration(lost.ago)))
        .collect()
}

fn summary(peers: &[Peer], stats: &BTreeMap<String, NodeStats>, mean: f64) -> Part {
    let busiest = peers.iter().max_by_key(|peer| peer.load);
    let max_ratio = busiest.map_or(0.0, |peer| peer.load as f64 / mean.max(1.0));
    let evenness = if max_ratio > OVERLOAD_RATIO { "unevenly" } else { "evenly" };
    let targets = stats.values().map(|node| node.shared as usize).sum();
    let title = match peers.len() {
        1 => "This is the only node in its cluster".to_owned(),
        nodes if stats.len() < nodes => format!("Only {} of {nodes} nodes responded", stats.len()),
        nodes if targets == 0 => format!("{nodes} nodes, no clustered targets"),
        nodes => format!("{nodes} nodes share {} {evenness}", count(targets, "target")),
    };
    let mut details = Vec::new();
    if let Some(busiest) = busiest.filter(|_| mean > 0.0 && peers.len() > 1) {
        details.push(text(format!(
            "The busiest node, {}, has {max_ratio:.2} times the average load.",
            busiest.name
        )));
    }
    let hashes: std::collections::BTreeSet<&str> =
        peers.iter().map(|peer| &*peer.config_hash).filter(|hash| !hash.is_empty()).collect();
    if hashes.len() > 1 {
        details
            .push(vec![Inline::Alert(format!("The nodes run {} different configurations.", hashes.len()))]);
    }
    if peers.len() > LOAD_CHART_THRESHOLD {
        details.push(vec![Inline::LoadBars(
            peers.iter().map(|peer| peer.load as f64 / mean.max(1.0)).collect(),
        )]);
    }
    Part::Summary { title, details }
}

fn nodes(peers: &[Peer], stats: &BTreeMap<String, NodeStats>, mean: f64) -> Table {
    let row = |peer: &Peer| -> Vec<Line> {
        let mut name = vec![link(query("/targets", [("node", &*peer.name)]), &*peer.name)];
        if peer.is_self {
            name.push(Inline::Muted(" this node".to_owned()));
        }
        let stats = stats.get(&peer.name);
        let (icon_state, state) = match (stats, peer.state.to_string()) {
            (None, _) => (State::Unknown, "no response".to_owned()),
            (_, state) if state == "participant" => (State::Healthy, state),
            (_, state) => (State::Unknown, state),
        };
        let load = peer.load as f64 / mean.max(1.0);
        let clock_skew = peer.clock_ahead_ms.map(|ahead| format!("{ahead:+} ms")).unwrap_or_default();
        vec![
            name,
            vec![Inline::StateIcon(icon_state), Inline::Text(state)],
            text(stats.map(|node| number(node.targets)).unwrap_or_default()),
            match stats.map(|node| node.down) {
                None => Line::new(),
                Some(0) => text("0"),
                Some(down) => {
                    vec![link(query("/targets", [("node", &*peer.name), ("health", "down")]), number(down))]
                }
            },
            text(number(peer.load / 60)),
            text(format!("{load:.2} ×")),
            vec![Inline::LoadBars(vec![load])],
            text(stats.map(|node| format!("{} s", node.behind_seconds)).unwrap_or_default()),
            text(stats.map(|node| format!("{} MiB", number(node.memory_bytes >> 20))).unwrap_or_default()),
            text(clock_skew),
            match stats.map_or(0, |node| node.in_other_zones) {
                0 => text(&peer.zone),
                other_zone_targets => text(format!(
                    "{}, {} in other zones",
                    peer.zone,
                    count(other_zone_targets as usize, "target")
                )),
            },
            vec![Inline::Code(peer.config_hash.chars().take(8).collect())],
            text(&peer.version),
            since(peer.started),
        ]
    };
    Table {
        id: "nodes",
        columns: vec![
            Column::text("Node"),
            Column::text("State"),
            Column::numeric("Targets"),
            Column::numeric("Down"),
            Column::numeric("Load/s"),
            Column::numeric("Load vs. average"),
            Column::CHART,
            Column::numeric("Lag"),
            Column::numeric("Memory"),
            Column::numeric("Clock skew").optional(),
            Column::text("Zone"),
            Column::text("Configuration").optional(),
            Column::text("Version").optional(),
            Column::numeric("Started").optional(),
        ],
        rows: peers.iter().map(row).collect(),
        ..Table::default()
    }
}

/// The last moves of targets between nodes.
fn moves_table(moves: &[TargetMove]) -> Table {
    let row = |target_move: &TargetMove| {
        let missed = match (target_move.missed_scrapes, target_move.unknown) {
            (0, 0) => "none".to_owned(),
            (missed, 0) => number(missed),
            (_, unknown) if unknown == target_move.targets => "unknown".to_owned(),
            (missed, unknown) => format!("{}, unknown for {}", number(missed), number(unknown)),
        };
        vec![
            time_from_millis(target_move.at_ms).map(since).unwrap_or_default(),
            text(number(target_move.targets)),
            text(&target_move.from),
            text(&target_move.to),
            text(&target_move.why),
            text(missed),
            vec![component(&target_move.component)],
        ]
    };
    Table {
        id: "moves",
        columns: vec![
            Column::text("Time"),
            Column::numeric("Targets"),
            Column::text("From"),
            Column::text("To"),
            Column::text("Reason"),
            Column::text("Missed scrapes"),
            Column::text("Component"),
        ],
        rows: moves.iter().take(MAX_LISTED_MOVES).map(row).collect(),
        empty: text("No targets have moved since the nodes started."),
    }
}

/// Renders the simulation of adding or removing nodes.
async fn simulation(cluster: &Cluster, peers: &[Peer], request: &PageRequest) -> Vec<Part> {
    let names = peers.iter().map(|peer| (peer.name.clone(), peer.name.clone()));
    let names = std::iter::once((String::new(), "none".to_owned())).chain(names).collect();
    let form = Form {
        action: Some("/clustering"),
        button: "Simulate",
        fields: vec![
            Field {
                name: "add",
                label: "Add nodes",
                value: request.get("add").to_owned(),
                control: Control::Number,
            },
            Field {
                name: "remove",
                label: "Remove node",
                value: request.get("remove").to_owned(),
                control: Control::Select(names),
            },
        ],
    };
    let mut parts = vec![Part::Form(form)];
    let remove: Vec<String> =
        request.query.iter().filter(|(name, _)| name == "remove").map(|(_, value)| value.clone()).collect();
    let node_names: Vec<String> = peers.iter().map(|peer| peer.name.clone()).collect();
    let add = match simulate::added_nodes(request.get("add"), &node_names) {
        Ok(add) => add,
        Err(error) => {
            parts.push(Part::Text(vec![Inline::Alert(error)]));
            return parts;
        }
    };
    if add.is_empty() && remove.is_empty() {
        parts.push(Part::Text(vec![Inline::Muted(
            "Previews the target distribution with the current loads. The cluster is not changed.".to_owned(),
        )]));
        return parts;
    }
    let forecast = match cluster.forecast(&add, &remove).await {
        Ok(forecast) => forecast,
        Err(error) => {
            parts.push(Part::Text(vec![Inline::Alert(error.to_string())]));
            return parts;
        }
    };
    parts.push(Part::Text(text(format!("{} would move.", count(forecast.moves.len(), "target")))));
    let load_cells = |load: Option<&(usize, u64)>| match load {
        Some((targets, load)) => [number(*targets as u64), number(load / 60)],
        None => ["–".to_owned(), "–".to_owned()],
    };
    let mut names: Vec<_> = forecast.before.keys().chain(forecast.after.keys()).collect();
    names.sort_unstable();
    names.dedup();
    let row = |name: &Name| {
        let [targets, load] = load_cells(forecast.before.get(name));
        let [targets_after, load_after] = load_cells(forecast.after.get(name));
        vec![text(name.to_string()), text(targets), text(targets_after), text(load), text(load_after)]
    };
    parts.push(Part::Table(Table {
        id: "plan",
        columns: vec![
            Column::text("Node"),
            Column::numeric("Targets now"),
            Column::numeric("Targets after"),
            Column::numeric("Load/s now"),
            Column::numeric("Load/s after"),
        ],
        rows: names.into_iter().map(row).collect(),
        ..Table::default()
    }));
    parts
}
