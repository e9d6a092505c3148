//! `/clustering`: the load distribution, the status of each node, and a scaling simulation.

use std::collections::BTreeMap;

use cluster::ownership::Name;
use cluster::{Cluster, Peer};

use super::page::{
    Bit, Control, Field, Form, Line, Page, Part, State, Table, UNEVEN, at, component, count, link, number,
    since, span, text,
};
use super::query;
use super::{Asked, without};
use crate::Api;
use crate::api::moves::{self, Move};
use crate::api::nodes::{self as figures, Figures};
use crate::api::simulate;

/// With more nodes than this, the page adds a load chart above the table.
const FEW: usize = 12;
/// The number of listed moves. The JSON API has more.
const MOVES: usize = 20;

pub(super) async fn page(api: &Api, asked: &Asked) -> Page {
    let Some(cluster) = &api.cluster else {
        let command = "collector join --peers 10.0.0.1:12345,10.0.0.2:12345 config.alloy";
        let more = vec![text("It scrapes all of its targets. To share them with other nodes, run:")];
        let answer = Part::Answer { title: "Clustering is disabled".to_owned(), more };
        return Page {
            title: "Standalone".to_owned(),
            parts: vec![answer, Part::Code("command", vec![text(command)])],
        };
    };
    let peers = cluster.peers();
    let mean = peers.iter().map(|peer| peer.load).sum::<u64>() as f64 / peers.len().max(1) as f64;
    let ((figures, silent), (moves, _)) = tokio::join!(figures::everywhere(api), moves::everywhere(api));
    let notes = Part::Notes(lost(api).into_iter().chain(without(silent)).collect());
    let mut parts = vec![answer(&peers, &figures, mean), notes];
    let find = Field {
        name: "q",
        label: "Find a target",
        value: String::new(),
        control: Control::Search("address, label, job"),
    };
    parts.push(Part::Form(Form { action: Some("/targets"), fields: vec![find], button: "Find" }));
    let work = "Load is the quantity that nodes balance: samples, plus 100 for each scrape.";
    let work = Part::Text(vec![Bit::Soft(work.to_owned())]);
    parts.push(Part::Section("Nodes", vec![Part::Table(nodes(&peers, &figures, mean)), work]));
    let moved = Part::Section("Recent moves", vec![Part::Table(moved(&moves))]);
    parts.push(Part::Split([
        vec![moved],
        vec![Part::Section("Simulate scaling", plan(cluster, &peers, asked).await)],
    ]));
    Page { title: count(peers.len(), "node"), parts }
}

/// Describes the nodes that disappeared within the last hour.
pub(super) fn lost(api: &Api) -> Vec<String> {
    let lost = api.cluster.iter().flat_map(Cluster::lost_nodes);
    lost.map(|lost| {
        format!("{} was lost {} ago. The remaining nodes scrape its targets.", lost.name, span(lost.ago))
    })
    .collect()
}

fn answer(peers: &[Peer], figures: &BTreeMap<String, Figures>, mean: f64) -> Part {
    let busiest = peers.iter().max_by_key(|peer| peer.load);
    let most = busiest.map_or(0.0, |peer| peer.load as f64 / mean.max(1.0));
    let how = if most > UNEVEN { "unevenly" } else { "evenly" };
    let targets = figures.values().map(|of| of.shared as usize).sum();
    let title = match peers.len() {
        1 => "This is the only node in its cluster".to_owned(),
        nodes if figures.len() < nodes => format!("Only {} of {nodes} nodes responded", figures.len()),
        nodes if targets == 0 => format!("{nodes} nodes, no clustered targets"),
        nodes => format!("{nodes} nodes share {} {how}", count(targets, "target")),
    };
    let mut more = Vec::new();
    if let Some(busiest) = busiest.filter(|_| mean > 0.0 && peers.len() > 1) {
        more.push(text(format!("The busiest node, {}, has {most:.2} times the average load.", busiest.name)));
    }
    let hashes: std::collections::BTreeSet<&str> =
        peers.iter().map(|peer| &*peer.config_hash).filter(|hash| !hash.is_empty()).collect();
    if hashes.len() > 1 {
        more.push(vec![Bit::Bad(format!("The nodes run {} different configurations.", hashes.len()))]);
    }
    if peers.len() > FEW {
        more.push(vec![Bit::Loads(peers.iter().map(|peer| peer.load as f64 / mean.max(1.0)).collect())]);
    }
    Part::Answer { title, more }
}

fn nodes(peers: &[Peer], figures: &BTreeMap<String, Figures>, mean: f64) -> Table {
    let row = |peer: &Peer| -> Vec<Line> {
        let mut name = vec![link(query("/targets", [("node", &*peer.name)]), &*peer.name)];
        if peer.is_self {
            name.push(Bit::Soft(" this node".to_owned()));
        }
        let figures = figures.get(&peer.name);
        let (mark, state) = match (figures, peer.state.to_string()) {
            (None, _) => (State::Unknown, "no response".to_owned()),
            (_, state) if state == "participant" => (State::Healthy, state),
            (_, state) => (State::Unknown, state),
        };
        let load = peer.load as f64 / mean.max(1.0);
        let clock = peer.clock_ahead_ms.map(|ahead| format!("{ahead:+} ms")).unwrap_or_default();
        vec![
            name,
            vec![Bit::Mark(mark), Bit::Text(state)],
            text(figures.map(|of| number(of.targets)).unwrap_or_default()),
            match figures.map(|of| of.down) {
                None => Line::new(),
                Some(0) => text("0"),
                Some(down) => {
                    vec![link(query("/targets", [("node", &*peer.name), ("health", "down")]), number(down))]
                }
            },
            text(number(peer.load / 60)),
            text(format!("{load:.2} ×")),
            vec![Bit::Loads(vec![load])],
            text(figures.map(|of| format!("{} s", of.behind_seconds)).unwrap_or_default()),
            text(figures.map(|of| format!("{} MiB", number(of.memory_bytes >> 20))).unwrap_or_default()),
            text(clock),
            match figures.map_or(0, |of| of.in_other_zones) {
                0 => text(&peer.zone),
                others => text(format!("{}, {} in other zones", peer.zone, count(others as usize, "target"))),
            },
            vec![Bit::Code(peer.config_hash.chars().take(8).collect())],
            text(&peer.version),
            since(peer.started),
        ]
    };
    Table {
        id: "nodes",
        columns: &[
            "Node",
            "State",
            "Targets#",
            "Down#",
            "Load/s#",
            "Load vs. average#",
            "~",
            "Lag#",
            "Memory#",
            "~Clock#",
            "Zone",
            "~Configuration",
            "~Version",
            "~Since#",
        ],
        rows: peers.iter().map(row).collect(),
        ..Table::default()
    }
}

/// The last moves of targets between nodes.
fn moved(moves: &[Move]) -> Table {
    let row = |one: &Move| {
        let missed = match (one.missed_scrapes, one.unknown) {
            (0, 0) => "none".to_owned(),
            (missed, 0) => number(missed),
            (_, unknown) if unknown == one.targets => "unknown".to_owned(),
            (missed, unknown) => format!("{}, unknown for {}", number(missed), number(unknown)),
        };
        vec![
            at(one.at_ms).map(since).unwrap_or_default(),
            text(number(one.targets)),
            text(&one.from),
            text(&one.to),
            text(&one.why),
            text(missed),
            vec![component(&one.component)],
        ]
    };
    Table {
        id: "moves",
        columns: &["Time", "Targets#", "From", "To", "Reason", "Missed scrapes", "Component"],
        rows: moves.iter().take(MOVES).map(row).collect(),
        empty: text("No targets have moved since the nodes started."),
    }
}

/// Renders the simulation of adding or removing nodes.
async fn plan(cluster: &Cluster, peers: &[Peer], asked: &Asked) -> Vec<Part> {
    let names = peers.iter().map(|peer| (peer.name.clone(), peer.name.clone()));
    let names = std::iter::once((String::new(), "none".to_owned())).chain(names).collect();
    let form = Form {
        action: Some("/clustering"),
        button: "Simulate",
        fields: vec![
            Field {
                name: "add",
                label: "Add nodes",
                value: asked.get("add").to_owned(),
                control: Control::Number,
            },
            Field {
                name: "remove",
                label: "Remove node",
                value: asked.get("remove").to_owned(),
                control: Control::Choice(names),
            },
        ],
    };
    let mut parts = vec![Part::Form(form)];
    let remove: Vec<String> =
        asked.query.iter().filter(|(name, _)| name == "remove").map(|(_, value)| value.clone()).collect();
    let known: Vec<String> = peers.iter().map(|peer| peer.name.clone()).collect();
    let add = match simulate::added(asked.get("add"), &known) {
        Ok(add) => add,
        Err(error) => {
            parts.push(Part::Text(vec![Bit::Bad(error)]));
            return parts;
        }
    };
    if add.is_empty() && remove.is_empty() {
        parts.push(Part::Text(vec![Bit::Soft(
            "Previews the target distribution with the current loads. The cluster is not changed.".to_owned(),
        )]));
        return parts;
    }
    let forecast = match cluster.forecast(&add, &remove).await {
        Ok(forecast) => forecast,
        Err(error) => {
            parts.push(Part::Text(vec![Bit::Bad(error.to_string())]));
            return parts;
        }
    };
    parts.push(Part::Text(text(format!("{} would move.", count(forecast.moves.len(), "target")))));
    let side = |load: Option<&(usize, u64)>| match load {
        Some((targets, load)) => [number(*targets as u64), number(load / 60)],
        None => ["–".to_owned(), "–".to_owned()],
    };
    let mut names: Vec<_> = forecast.before.keys().chain(forecast.after.keys()).collect();
    names.sort_unstable();
    names.dedup();
    let row = |name: &Name| {
        let [targets, load] = side(forecast.before.get(name));
        let [later, later_load] = side(forecast.after.get(name));
        vec![text(name.to_string()), text(targets), text(later), text(load), text(later_load)]
    };
    parts.push(Part::Table(Table {
        id: "plan",
        columns: &["Node", "Targets now#", "Targets after#", "Load/s now#", "Load/s after#"],
        rows: names.into_iter().map(row).collect(),
        ..Table::default()
    }));
    parts
}
